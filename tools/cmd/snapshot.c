/* cairn snapshot create, schedule, hold, remove and ls, and the steps that they share with restore
 * and diff (snapshot.h). `ls` lists either snapshots, or the versions of a file. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/confirm.h"
#include "admin/requests/path.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/snapshot.h"
#include "admin/report/snapshots.h"
#include "tools/snapshot/versions.h"

#include "common/base/banned.h"

/* ---- the subject ---- */

/* Dies with the leader's reason, unless the status is 0. */
static void die_if_failed(const struct subject *s, int status, const struct err_text *why)
{
    if (status != 0)
        die(exit_of(status), "%s: %s", *s->path ? s->path : s->cluster, why->text);
}

/* Fills in the cluster and the path. Prints why it cannot, and returns an exit code. */
static int parse_path(const struct arguments *a, struct subject *s)
{
    struct place *place;
    struct arguments first = *a;
    first.word_count = 1;
    int code = places_parse(&first, 0, &place, s->cluster);
    if (code != EXIT_GOOD)
        return code;
    scratch_defer(free, place);
    s->place = place;
    if (!place->is_remote)
        return complain_text(EXIT_USAGE,
                             "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount",
                             a->words[0]);
    size_t size = 0;
    char *state;
    memcpy(s->path, "/", sizeof "/");
    for (char *name = strtok_r(place->path, "/", &state); name && size < PATH_MAX;
         name = strtok_r(NULL, "/", &state))
        if (strcmp(name, ".") != 0)
            size += (size_t)snprintf(s->path + size, PATH_MAX - size, "/%s", name);
    return EXIT_GOOD;
}

const struct subject *subject_open(const struct arguments *a)
{
    struct subject *s = scratch(sizeof *s);
    exit_if_failed(a->word_count > 0 ? parse_path(a, s) : cluster_of(a, s->cluster));
    s->admin = open_admin(s->cluster);
    return s;
}

struct msg_snapshot_list_r subject_fetch_snapshots(const struct subject *s)
{
    struct msg_snapshot_list_r list;
    struct err_text why = {""};
    die_if_failed(s, snapshots_fetch(s->admin, scratch_bytes(), &list, &why), &why);
    return list;
}

/* The inode of the path's directory, which need not have snapshots. If the directory is gone, only
 * the list may still know it. */
static uint64_t find_dir(const struct subject *s, const struct msg_snapshot_list_r *list)
{
    struct blocking_client *files;
    struct wire_attr attr;
    exit_if_failed(connect_patient(s->cluster, &files));
    int status = blocking_resolve(files, caller_self(), s->path, &attr);
    (void)blocking_stop(files);
    if (status == 0 && inode_is_snapped(attr.inode))
        die(EXIT_USAGE, "%s: specify the directory that contains " SNAP_DIR, s->path);
    uint64_t listed = snapshots_find_dir(list, s->path, status == 0 ? attr.inode : 0);
    if (listed != 0)
        return listed;
    if (status != 0)
        die_of(status, "%s", s->path);
    return attr.inode;
}

/* ---- create, schedule ---- */

/* The end of the path, as much as the leader stores. */
static struct slice shown_path(const struct subject *s)
{
    size_t size = strlen(s->path);
    return slice_str(s->path + (size > QUOTA_PATH_MAX ? size - QUOTA_PATH_MAX : 0));
}

static int complain_not_taken(const struct subject *s, int status, const struct err_text *why)
{
    switch (-status) {
    case ERR_LOCKED:
        return complain_text(
            EXIT_REFUSED,
            "%s: no snapshot was taken; %s\n"
            "  make sure that this client is running and connected; see: cairn client ls",
            s->path, why->text);
    case ERR_EXISTS:
        return complain_text(EXIT_ERROR,
                             "%s: a snapshot with that name already exists\n"
                             "  see: cairn snapshot ls",
                             s->path);
    default:
        return complain_text((enum exit_code)exit_of(status), "%s: %s", s->path, why->text);
    }
}

/* A snapshot leaves out the exports below its directory. packaging/offsite.sh parses these lines.
 */
static void warn_of_exports(const struct subject *s, uint64_t dir)
{
    struct msg_export_find_r r = {.next = 0};
    struct err_text why = {""};
    (void)fflush(stdout);
    do {
        if (ASK(s->admin, &r, &why, export_find, .dir = dir, .from = r.next) != 0) {
            text_print_line(
                stderr, "cairn: exports below this directory are left out; see: cairn client ls");
            return;
        }
        if (r.path.size > 0)
            text_print_line(stderr,
                            "cairn: the export %.*s is left out; it needs snapshots of its own",
                            (int)r.path.size, (const char *)r.path.data);
    } while (r.next != 0);
}

int subject_take_snapshot(const struct subject *s, const struct msg_snapshot_create *m,
                          struct msg_paused_r *ret)
{
    struct err_text why = {""};
    int status = admin_snapshot(s->admin, m, ret, &why);
    if (status != 0)
        return complain_not_taken(s, status, &why);
    if (ret->is_unflushed)
        return complain_text(EXIT_PARTIAL,
                             "%s: the snapshot has not been flushed to the disks yet, because "
                             "servers are down or slow\n"
                             "  it will be discarded if those servers have lost power; check cairn "
                             "health, and later cairn snapshot ls",
                             s->path);
    return EXIT_GOOD;
}

static int run_create(const struct arguments *a)
{
    const char *name = a->words[1];
    if (!*name || strlen(name) > SNAPSHOT_NAME_MAX || strchr(name, '/') || place_is_dots(name))
        die(EXIT_USAGE, "a snapshot name must be a valid file name of 1 to %d bytes",
            SNAPSHOT_NAME_MAX);
    const struct subject *s = subject_open(a);
    struct msg_paused_r reply = {0};
    struct msg_snapshot_create m = {
        .name = slice_str(name), .path = shown_path(s), .token = random_u64() | 1};
    exit_if_failed(place_live_dir(s->cluster, s->path, &m.dir));
    exit_if_failed(subject_take_snapshot(s, &m, &reply));
    text_print_line(stdout, "%s/" SNAP_DIR "/%s: snapshot taken; writes were paused for %s",
                    s->path[1] ? s->path : "", name, fmt_duration(reply.waited_ms));
    warn_of_exports(s, m.dir);
    return EXIT_GOOD;
}

const struct command command_snapshot_create = {
    .name = "create",
    .run = run_create,
    .usage = "DIRECTORY NAME",
    .summary = "take a snapshot of a directory, readable as DIRECTORY/" SNAP_DIR "/NAME",
    .examples = "sudo cairn snapshot create cairn:/home before-upgrade\n",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER},
};

/* A count that is not named stays as it is in `r`. */
static struct retention parse_retention(const struct arguments *a, struct retention r)
{
    static const char *const names[] = {"hourly", "daily", "weekly", "monthly"};
    uint16_t *counts[] = {&r.hourly, &r.daily, &r.weekly, &r.monthly};
    struct err_text why = {""};
    bool is_off = option_given(a, "off");
    for (unsigned i = 0; i < sizeof names / sizeof *names; i++) {
        unsigned count = is_off ? 0 : *counts[i];
        die_if_error(option_number(a, names[i], count, 0, SCHEDULE_KEPT_MAX, &count, &why), &why);
        *counts[i] = (uint16_t)count;
    }
    unsigned kept = retention_total(r);
    if (kept > SCHEDULE_KEPT_MAX || is_off != (kept == 0))
        die(EXIT_USAGE,
            "the retention must total 1 to %d snapshots; to remove the schedule, "
            "specify only --off\n"
            "  try: cairn snapshot schedule %s --hourly 24 --daily 7",
            SCHEDULE_KEPT_MAX, a->words[0]);
    return r;
}

static void confirm_expiry(const struct arguments *a, const char *path, unsigned count)
{
    const char *harm = fmt("%s: the retention policy will permanently delete %u %s.", path, count,
                           text_plural(count, "snapshot", "snapshots"));
    confirm_harm(consent_of(a), count > 0 ? harm : NULL);
}

static int run_schedule(const struct arguments *a)
{
    char text[SCHEDULE_TEXT_SIZE];
    struct err_text why = {""};
    const struct subject *s = subject_open(a);
    struct msg_snapshot_list_r list = subject_fetch_snapshots(s);
    uint64_t dir = find_dir(s, &list);
    bool is_off = option_given(a, "off");
    if (!is_off)
        exit_if_failed(place_live_dir(s->cluster, s->path, &dir));
    struct retention r = parse_retention(a, snapshots_schedule_of(&list, dir));
    confirm_expiry(a, s->path, snapshots_beyond(&list, dir, r));
    int status =
        admin_do(s->admin,
                 MESSAGE(snapshot_schedule, .dir = dir, .path = shown_path(s), .hourly = r.hourly,
                         .daily = r.daily, .weekly = r.weekly, .monthly = r.monthly),
                 &why);
    if (status != 0)
        return complain_not_taken(s, status, &why);
    if (is_off) {
        text_print_line(stdout, "%s: the schedule was removed; existing snapshots are kept",
                        s->path);
        return EXIT_GOOD;
    }
    text_print_line(stdout, "%s: scheduled; retention: %s", s->path, schedule_text(r, text));
    warn_of_exports(s, dir);
    return EXIT_GOOD;
}

const struct command command_snapshot_schedule = {
    .name = "schedule",
    .run = run_schedule,
    .usage =
        "DIRECTORY [--hourly N] [--daily N] [--weekly N] [--monthly N] [--yes] | DIRECTORY --off",
    .summary = "set the snapshot schedule and retention; omitted counts stay unchanged",
    .harm = "delete snapshots",
    .examples = "sudo cairn snapshot schedule cairn:/home --hourly 24 --daily 7 --monthly 6\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"hourly", 0, OPTION_VALUE, "N", "keep N hourly snapshots"},
                {"daily", 0, OPTION_VALUE, "N", "keep N daily snapshots"},
                {"weekly", 0, OPTION_VALUE, "N", "keep N weekly snapshots"},
                {"monthly", 0, OPTION_VALUE, "N", "keep N monthly snapshots"},
                {"off", 0, OPTION_SWITCH, NULL, "remove the schedule, but keep its snapshots"},
                OPTIONS_HARM},
};

/* ---- hold ---- */

static int run_hold(const struct arguments *a)
{
    struct err_text why = {""};
    const struct subject *s = subject_open(a);
    struct msg_snapshot_list_r list = subject_fetch_snapshots(s);
    uint64_t dir = find_dir(s, &list);
    bool is_off = option_given(a, "off");
    unsigned beyond = snapshots_beyond(&list, dir, snapshots_schedule_of(&list, dir));
    confirm_expiry(a, s->path, is_off ? beyond : 0);
    int status = admin_do(s->admin, MESSAGE(snapshot_hold, .dir = dir, .is_held = !is_off), &why);
    if (status == -ERR_NO_ENTRY)
        die(EXIT_NOT_FOUND, "%s has no snapshots\n  see: cairn snapshot ls", s->path);
    die_if_failed(s, status, &why);
    text_print_line(
        stdout, "%s: %s", s->path,
        is_off ? "retention is resumed, so snapshots expire again"
               : "retention is suspended, so no snapshot expires; new snapshots are still taken");
    return EXIT_GOOD;
}

const struct command command_snapshot_hold = {
    .name = "hold",
    .run = run_hold,
    .usage = "DIRECTORY [--off [--yes]]",
    .summary = "suspend retention, so that no snapshot of a directory expires",
    .harm = "let snapshots expire",
    .examples = "sudo cairn snapshot hold cairn:/home\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER, {"off", 0, OPTION_SWITCH, NULL, "resume retention"}, OPTIONS_HARM},
};

/* ---- remove, ls ---- */

static int run_rm(const struct arguments *a)
{
    const char *name = a->words[1];
    struct rec_snapshot_info one;
    struct err_text why = {""};
    const struct subject *s = subject_open(a);
    struct msg_snapshot_list_r list = subject_fetch_snapshots(s);
    uint64_t dir = find_dir(s, &list), number = 0, held_bytes = 0;
    while (rec_snapshot_info_next(&list.snapshots.raw, &one))
        if (one.dir == dir && slice_equal(one.name, slice_str(name))) {
            number = one.number;
            held_bytes = one.held_bytes;
        }
    if (number == 0)
        die(EXIT_NOT_FOUND, "%s has no snapshot %s\n  see: cairn snapshot ls", s->path, name);
    confirm_harm(consent_of(a), fmt("%s: the snapshot %s would be deleted permanently. It holds %s "
                                    "that no file and no newer snapshot has.",
                                    s->path, name, fmt_bytes(held_bytes)));
    die_if_failed(s, admin_do(s->admin, MESSAGE(snapshot_remove, .number = number), &why), &why);
    text_print_line(stdout, "%s: the snapshot %s was removed", s->path, name);
    return EXIT_GOOD;
}

const struct command command_snapshot_rm = {
    .name = "remove",
    .alias = "rm",
    .run = run_rm,
    .usage = "DIRECTORY NAME [--yes]",
    .summary = "permanently delete a snapshot",
    .harm = "delete old versions of files",
    .examples = "sudo cairn snapshot remove cairn:/home before-upgrade\n",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER, OPTIONS_HARM},
};

/* Prints the versions of a file, and returns false if there are none to show. A path in a mount
 * needs no key. An admin sees the snapshots of a directory that has its own, not its versions. */
static bool show_versions(const struct arguments *a)
{
    struct subject s = {.admin = NULL};
    struct blocking_client *files = NULL;
    const char *path = a->words[0];
    if (strncmp(path, "cairn:", 6) == 0) {
        exit_if_failed(parse_path(a, &s));
        if (connect_to(s.cluster, &files) != EXIT_GOOD) /* a key without a session may still list */
            return false;
        path = s.path;
    }
    bool shows_snapshots = (files || geteuid() == 0) && versions_has_own(files, path);
    int status = shows_snapshots ? -ERR_NO_ENTRY : versions_print(files, path, a->is_json);
    if (files)
        (void)blocking_stop(files);
    if (status != 0 && status != -ERR_NO_ENTRY)
        die_of(status, "%s", a->words[0]);
    return status == 0;
}

static int run_ls(const struct arguments *a)
{
    bool has_path = a->word_count > 0;
    if (has_path && show_versions(a))
        return EXIT_GOOD;
    if (has_path && geteuid() != 0 && strncmp(a->words[0], "cairn:", 6) != 0)
        die(EXIT_NOT_FOUND, "none of the snapshots that you can read contains %s", a->words[0]);
    const struct subject *s = subject_open(a);
    struct msg_snapshot_list_r list = subject_fetch_snapshots(s);
    uint64_t dir = has_path ? find_dir(s, &list) : 0;
    if (a->is_json)
        json_print(snapshots_json(&list, dir));
    else
        snapshots_print(stdout, &list, dir);
    return EXIT_GOOD;
}

const struct command command_snapshot_ls = {
    .name = "ls",
    .run = run_ls,
    .usage = "[DIRECTORY | FILE] [-o json]",
    .summary = "list snapshots, their space and schedules; or the versions of a file",
    .examples = "sudo cairn snapshot ls\n"
                "cairn snapshot ls ~/thesis.tex\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

/* cairn snapshot create, schedule, hold, rm, ls. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "tools/cli/confirm.h"
#include "admin/text/text.h"
#include "admin/requests/path.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/snapshot.h"
#include "admin/report/snapshots.h"
#include "tools/snapshot/versions.h"

#include "common/base/banned.h"

int order_fail(const struct order *o, int status)
{
    return complain_text((enum exit_code)exit_of(status), "%s: %s", *o->path ? o->path : o->cluster,
                         o->why.text);
}

static int parse_path(struct order *o)
{
    struct place *place;
    struct arguments first = *o->a;
    first.word_count = 1;
    int code = places_parse(&first, 0, &place, o->cluster);
    if (code != EXIT_GOOD)
        return code;
    if (!place->is_remote)
        code = complain_text(EXIT_USAGE,
                             "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount",
                             first.words[0]);
    size_t size = 0;
    char *state;
    memcpy(o->path, "/", sizeof "/");
    for (char *name = strtok_r(place->path, "/", &state); name && size < PATH_MAX;
         name = strtok_r(NULL, "/", &state))
        if (strcmp(name, ".") != 0)
            size += (size_t)snprintf(o->path + size, PATH_MAX - size, "/%s", name);
    free(place);
    return code;
}

int order_run(const struct arguments *a, order_fn *then)
{
    struct order o = {.a = a};
    int code = a->word_count > 0 ? parse_path(&o) : cluster_of(a, o.cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(o.cluster, &o.admin);
    if (code != EXIT_GOOD)
        return code;
    code = then(&o);
    (void)blocking_stop(o.admin);
    bytes_release(&o.reply);
    return code;
}

/* Fetches the list, and finds the path's directory. That may have no snapshots. */
static int find_listed(struct order *o, struct msg_snapshot_list_r *list, uint64_t *dir)
{
    struct blocking_client *files;
    struct wire_attr attr;
    int status = snapshots_fetch(o->admin, &o->reply, list, &o->why);
    if (status != 0 || !*o->path)
        return status ? order_fail(o, status) : EXIT_GOOD;
    int code = connect_patient(o->cluster, &files);
    if (code != EXIT_GOOD)
        return code;
    status = blocking_resolve(files, caller_self(), o->path, &attr);
    (void)blocking_stop(files);
    if (status == 0 && inode_is_snapped(attr.inode))
        return complain_text(EXIT_USAGE, "%s: specify the directory that contains " SNAP_DIR,
                             o->path);
    *dir = snapshots_find_dir(list, o->path, status == 0 ? attr.inode : 0);
    if (*dir == 0 && status == 0)
        *dir = attr.inode;
    return *dir != 0 ? EXIT_GOOD : complain(status, "%s", o->path);
}

/* ---- create, schedule ---- */

static struct slice shown_path(const struct order *o)
{
    size_t size = strlen(o->path);
    return slice_str(o->path + (size > QUOTA_PATH_MAX ? size - QUOTA_PATH_MAX : 0));
}

static int refused(const struct order *o, int status)
{
    switch (-status) {
    case ERR_LOCKED:
        return complain_text(
            EXIT_REFUSED,
            "%s: no snapshot was taken; %s\n"
            "  make sure that this client is running and connected; see: cairn client ls",
            o->path, o->why.text);
    case ERR_EXISTS:
        return complain_text(EXIT_ERROR,
                             "%s: a snapshot with that name already exists\n"
                             "  see: cairn snapshot ls",
                             o->path);
    default:
        return order_fail(o, status);
    }
}

/* packaging/offsite.sh parses these lines. */
static void name_exports(struct order *o, uint64_t dir)
{
    struct msg_export_find_r r = {.next = 0};
    (void)fflush(stdout);
    do {
        if (admin_ask(o->admin, MESSAGE(export_find, .dir = dir, .from = r.next), MSG_export_find_r,
                      &o->reply, &o->why) != 0 ||
            decode_export_find_r(bytes_slice(&o->reply), &r) != 0) {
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

int order_take(struct order *o, const struct msg_snapshot_create *m, struct msg_paused_r *ret)
{
    int status = admin_snapshot(o->admin, m, ret, &o->why);
    if (status != 0)
        return refused(o, status);
    if (ret->is_unflushed)
        return complain_text(EXIT_PARTIAL,
                             "%s: the snapshot has not been flushed to the disks yet, because "
                             "servers are down or slow\n"
                             "  it will be discarded if those servers have lost power; check cairn "
                             "health, and later cairn snapshot ls",
                             o->path);
    return EXIT_GOOD;
}

static int create(struct order *o)
{
    char waited[TEXT_SIZE];
    const char *name = o->a->words[1];
    struct msg_paused_r r = {0};
    struct msg_snapshot_create m = {
        .name = slice_str(name), .path = shown_path(o), .token = random_u64() | 1};
    int code = place_live_dir(o->cluster, o->path, &m.dir);
    if (code != EXIT_GOOD || (code = order_take(o, &m, &r)) != EXIT_GOOD)
        return code;
    text_print_line(stdout, "%s/" SNAP_DIR "/%s: snapshot taken; writes were paused for %s",
                    o->path[1] ? o->path : "", name, text_duration(r.waited_ms, waited));
    name_exports(o, m.dir);
    return EXIT_GOOD;
}

static int run_create(const struct arguments *a)
{
    const char *name = a->words[1];
    if (!*name || strlen(name) > SNAPSHOT_NAME_MAX || strchr(name, '/') || place_is_dots(name))
        return complain_text(EXIT_USAGE,
                             "a snapshot name must be a valid file name of 1 to %d bytes",
                             SNAPSHOT_NAME_MAX);
    return order_run(a, create);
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
static int parse_schedule(const struct arguments *a, struct retention *r)
{
    static const char *const names[] = {"hourly", "daily", "weekly", "monthly"};
    uint16_t *counts[] = {&r->hourly, &r->daily, &r->weekly, &r->monthly};
    struct err_text why = {""};
    bool is_off = option_given(a, "off");
    for (unsigned i = 0, count; i < sizeof names / sizeof *names; i++) {
        if (option_number(a, names[i], is_off ? 0 : *counts[i], 0, SCHEDULE_KEPT_MAX, &count,
                          &why) != 0)
            return complain_text(EXIT_USAGE, "%s", why.text);
        *counts[i] = (uint16_t)count;
    }
    unsigned kept = retention_total(*r);
    if (kept > SCHEDULE_KEPT_MAX || is_off != (kept == 0))
        return complain_text(EXIT_USAGE,
                             "the retention must total 1 to %d snapshots; to remove the schedule, "
                             "specify only --off\n"
                             "  try: cairn snapshot schedule %s --hourly 24 --daily 7",
                             SCHEDULE_KEPT_MAX, a->words[0]);
    return EXIT_GOOD;
}

static int confirm_loss(const struct order *o, unsigned count)
{
    if (count == 0)
        return EXIT_GOOD;
    text_print_line(stderr, "cairn: %s: the retention policy will permanently delete %u %s",
                    o->path, count, text_plural(count, "snapshot", "snapshots"));
    return confirm_or_refuse(option_given(o->a, "yes"), "Continue?");
}

static int schedule(struct order *o)
{
    struct msg_snapshot_list_r list;
    char text[SCHEDULE_TEXT_SIZE];
    uint64_t dir = 0;
    bool is_off = option_given(o->a, "off");
    int code = find_listed(o, &list, &dir);
    if (code == EXIT_GOOD && !is_off)
        code = place_live_dir(o->cluster, o->path, &dir);
    if (code != EXIT_GOOD)
        return code;
    struct retention r = snapshots_schedule_of(&list, dir);
    code = parse_schedule(o->a, &r);
    if (code == EXIT_GOOD)
        code = confirm_loss(o, snapshots_beyond(&list, dir, r));
    if (code != EXIT_GOOD)
        return code;
    int status =
        admin_do(o->admin,
                 MESSAGE(snapshot_schedule, .dir = dir, .path = shown_path(o), .hourly = r.hourly,
                         .daily = r.daily, .weekly = r.weekly, .monthly = r.monthly),
                 &o->why);
    if (status != 0)
        return refused(o, status);
    if (is_off) {
        text_print_line(stdout, "%s: the schedule was removed; existing snapshots are kept",
                        o->path);
        return EXIT_GOOD;
    }
    text_print_line(stdout, "%s: scheduled; retention: %s", o->path, schedule_text(r, text));
    name_exports(o, dir);
    return EXIT_GOOD;
}

static int run_schedule(const struct arguments *a)
{
    return order_run(a, schedule);
}

const struct command command_snapshot_schedule = {
    .name = "schedule",
    .run = run_schedule,
    .usage =
        "DIRECTORY [--hourly N] [--daily N] [--weekly N] [--monthly N] [--yes] | DIRECTORY --off",
    .summary = "set the snapshot schedule and retention; omitted counts stay unchanged",
    .examples = "sudo cairn snapshot schedule cairn:/home --hourly 24 --daily 7 --monthly 6\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"hourly", 0, OPTION_VALUE, "N", "keep N hourly snapshots"},
                {"daily", 0, OPTION_VALUE, "N", "keep N daily snapshots"},
                {"weekly", 0, OPTION_VALUE, "N", "keep N weekly snapshots"},
                {"monthly", 0, OPTION_VALUE, "N", "keep N monthly snapshots"},
                {"off", 0, OPTION_SWITCH, NULL, "remove the schedule, but keep its snapshots"},
                {"yes", 'y', OPTION_SWITCH, NULL,
                 "do not ask for confirmation if snapshots will expire"}},
};

/* ---- hold ---- */

static int hold(struct order *o)
{
    struct msg_snapshot_list_r list;
    uint64_t dir = 0;
    bool is_off = option_given(o->a, "off");
    int code = find_listed(o, &list, &dir);
    if (code == EXIT_GOOD && is_off)
        code = confirm_loss(o, snapshots_beyond(&list, dir, snapshots_schedule_of(&list, dir)));
    if (code != EXIT_GOOD)
        return code;
    int status =
        admin_do(o->admin, MESSAGE(snapshot_hold, .dir = dir, .is_held = !is_off), &o->why);
    if (status == -ERR_NO_ENTRY)
        return complain_text(EXIT_NOT_FOUND, "%s has no snapshots\n  see: cairn snapshot ls",
                             o->path);
    if (status != 0)
        return order_fail(o, status);
    text_print_line(
        stdout, "%s: %s", o->path,
        is_off ? "retention is resumed, so snapshots expire again"
               : "retention is suspended, so no snapshot expires; new snapshots are still taken");
    return EXIT_GOOD;
}

static int run_hold(const struct arguments *a)
{
    return order_run(a, hold);
}

const struct command command_snapshot_hold = {
    .name = "hold",
    .run = run_hold,
    .usage = "DIRECTORY [--off [--yes]]",
    .summary = "suspend retention, so that no snapshot of a directory expires",
    .examples = "sudo cairn snapshot hold cairn:/home\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"off", 0, OPTION_SWITCH, NULL, "resume retention"},
                {"yes", 'y', OPTION_SWITCH, NULL,
                 "do not ask for confirmation if snapshots will expire"}},
};

/* ---- rm, ls ---- */

static int remove_named(struct order *o)
{
    const char *name = o->a->words[1];
    struct msg_snapshot_list_r list = {.is_sweeping = 0};
    struct rec_snapshot_info s;
    uint64_t dir = 0, number = 0;
    int code = find_listed(o, &list, &dir);
    if (code != EXIT_GOOD)
        return code;
    while (rec_snapshot_info_next(&list.snapshots.raw, &s))
        if (s.dir == dir && slice_equal(s.name, slice_str(name)))
            number = s.number;
    if (number == 0)
        return complain_text(EXIT_NOT_FOUND, "%s has no snapshot %s\n  see: cairn snapshot ls",
                             o->path, name);
    code = confirm_or_refuse(option_given(o->a, "yes"), "Remove the snapshot permanently?");
    if (code != EXIT_GOOD)
        return code;
    int status = admin_do(o->admin, MESSAGE(snapshot_remove, .number = number), &o->why);
    if (status != 0)
        return order_fail(o, status);
    text_print_line(stdout, "%s: the snapshot %s was removed", o->path, name);
    return EXIT_GOOD;
}

static int run_rm(const struct arguments *a)
{
    return order_run(a, remove_named);
}

const struct command command_snapshot_rm = {
    .name = "remove",
    .alias = "rm",
    .run = run_rm,
    .usage = "DIRECTORY NAME [--yes]",
    .summary = "permanently delete a snapshot",
    .examples = "sudo cairn snapshot remove cairn:/home before-upgrade\n",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER, {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};

static int show(struct order *o)
{
    struct msg_snapshot_list_r list;
    uint64_t dir = 0;
    int code = find_listed(o, &list, &dir);
    if (code == EXIT_GOOD && o->a->is_json)
        json_print(snapshots_json(&list, dir));
    else if (code == EXIT_GOOD)
        snapshots_print(stdout, &list, dir);
    return code;
}

/* A path in a mount needs no key. The list of a directory's own snapshots is for its admin.
 * -ERR_NO_ENTRY: it has no versions to show. */
static int show_versions(const struct arguments *a)
{
    struct order o = {.a = a};
    struct blocking_client *files = NULL;
    const char *path = a->words[0];
    if (strncmp(path, "cairn:", 6) == 0) {
        if (parse_path(&o) != EXIT_GOOD || connect_to(o.cluster, &files) != EXIT_GOOD)
            return -ERR_NO_ENTRY;
        path = o.path;
    }
    bool is_admins = (files || geteuid() == 0) && versions_has_own(files, path);
    int status = is_admins ? -ERR_NO_ENTRY : versions_print(files, path, a->is_json);
    if (files)
        (void)blocking_stop(files);
    return status;
}

static int run_ls(const struct arguments *a)
{
    int status = a->word_count > 0 ? show_versions(a) : -ERR_NO_ENTRY;
    if (status != -ERR_NO_ENTRY)
        return status == 0 ? EXIT_GOOD : complain(status, "%s", a->words[0]);
    if (a->word_count > 0 && geteuid() != 0 && strncmp(a->words[0], "cairn:", 6) != 0)
        return complain_text(EXIT_NOT_FOUND, "none of the snapshots that you can read contains %s",
                             a->words[0]);
    return order_run(a, show);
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

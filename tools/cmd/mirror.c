/* cairn mirror follow, status, run, verify, switchover, failover and end: the commands for a second
 * site (docs/guide/second-site.md). This file parses their options and prints their results.
 * tools/mirror changes the roles, and services/mirror copies and compares. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/conf.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"
#include "transfer/transfer.h"
#include "tools/host/join_key.h"
#include "tools/host/join_line.h"
#include "tools/mirror/roles.h"
#include "services/mirror/service.h"
#include "services/mirror/verify.h"
#include "admin/report/mirrors.h"
#include "admin/report/snapshots.h"
#include "admin/text/date.h"
#include "admin/requests/path.h"

#include "common/base/banned.h"

enum {
    EVERY_MAX_S = 31 * 86400,
    LOCK_WAIT_S = 45, /* the session of a killed round lasts 30 s */
};

static void close_site(void *site)
{
    site_close(site);
}

/* Opens the cluster that the command means, until the command ends. */
static struct site *open_own_site(const struct arguments *a)
{
    const char *cluster = command_cluster(a);
    struct site *own = scratch(sizeof *own);
    struct err_text why = {""};
    scratch_defer(close_site, own);
    int status = site_open(own, cluster, &why);
    if (status != 0)
        die(exit_of(status), "%s: %s", cluster, why.text);
    return own;
}

/* ---- follow ---- */

static bool is_within(const char *path, const char *dir)
{
    size_t size = strlen(dir);
    return strncmp(path, dir, size) == 0 && (path[size] == '\0' || path[size] == '/' || size == 1);
}

static bool is_plain_path(const char *path)
{
    size_t size = strlen(path);
    if (*path != '/' || (size > 1 && path[size - 1] == '/') || strchr(path, '\n'))
        return false;
    return !strstr(path, "//") && !strstr(path, "/./") && !strstr(path, "/../") &&
           !place_is_dots(path);
}

/* The directories of --only, one on each line. */
static struct slice parse_paths(const struct arguments *a)
{
    struct bytes *paths = scratch_bytes();
    for (unsigned i = 0; i < a->repeated_count; i++) {
        const char *path = place_without_prefix(a->repeated[i].value);
        if (!is_plain_path(path))
            die(EXIT_USAGE,
                "--only takes a plain path from the root of the cluster, such as /home");
        if (strlen(path) >= QUOTA_PATH_MAX) /* no round would notice that it has moved */
            die(EXIT_USAGE, "--only takes a path of at most %d bytes; name a directory above it",
                QUOTA_PATH_MAX - 1);
        for (unsigned k = 0; k < i; k++) {
            const char *earlier = place_without_prefix(a->repeated[k].value);
            if (is_within(path, earlier) || is_within(earlier, path))
                die(EXIT_USAGE, "%s and %s are nested", earlier, path);
        }
        bytes_append(paths, path, strlen(path));
        put_u8(paths, '\n');
    }
    if (paths->size > MIRROR_PATHS_MAX)
        die(EXIT_USAGE, "the paths are too long");
    return bytes_slice(paths);
}

static uint16_t parse_kept_count(const struct arguments *a, const char *name)
{
    struct err_text why;
    unsigned count;
    die_if_error(option_number(a, name, 0, 0, SCHEDULE_KEPT_MAX, &count, &why), &why);
    return option_given(a, name) ? (uint16_t)count : COUNT_NOT_GIVEN;
}

static struct follow_order parse_follow(const struct arguments *a)
{
    const char *every = option_text(a, "every"), *rate = option_text(a, "bwlimit");
    struct follow_order order = {
        .has_rate = rate != NULL, .adopts = option_given(a, "adopt"), .consent = consent_of(a)};
    struct err_text why;
    uint64_t every_ms = 0;
    if (every && (conf_parse_time(every, &every_ms, &why) != 0 ||
                  every_ms / 1000 < MIRROR_EVERY_MIN_S || every_ms / 1000 > EVERY_MAX_S))
        die(EXIT_USAGE, "--every takes a time from 10s to 31d, such as 15m");
    if (rate && rate_parse(rate, &order.rate_max, &why) != 0)
        die(EXIT_USAGE, "--bwlimit: %s", why.text);
    order.every_s = (uint32_t)(every_ms / 1000);
    order.retention.hourly = parse_kept_count(a, "hourly");
    order.retention.daily = parse_kept_count(a, "daily");
    order.retention.weekly = parse_kept_count(a, "weekly");
    order.retention.monthly = parse_kept_count(a, "monthly");
    order.paths = parse_paths(a);
    return order;
}

static int run_follow(const struct arguments *a)
{
    char line[JOIN_LINE_SIZE];
    if (a->word_count > 0)
        exit_if_failed(join_line_take(a->words[0], line)); /* before any wait */
    struct follow_order order = parse_follow(a);
    order.line = a->word_count > 0 ? line : NULL;
    return mirror_follow(open_own_site(a), &order);
}

const struct command command_mirror_follow = {
    .name = "follow",
    .alias = "failback",
    .run = run_follow,
    .usage = "[LINE|-] [--every TIME] [--hourly N] [--daily N] [--monthly N] [--only DIRECTORY]...",
    .summary = "make this cluster a standby of another; the first step of a failback, too",
    .harm = "replace the files of this cluster, or delete snapshots",
    .examples = "sudo cairn mirror follow -     # then paste the line from: cairn client add NAME "
                "--mirror\n"
                "sudo cairn mirror follow --every 5m --bwlimit 20M\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"every", 0, OPTION_VALUE, "TIME", "time between two rounds (default 15m)"},
                {"hourly", 0, OPTION_VALUE, "N", "keep a snapshot of each of N hours (default 24)"},
                {"daily", 0, OPTION_VALUE, "N", "the same for days (default 30)"},
                {"weekly", 0, OPTION_VALUE, "N", "the same for weeks"},
                {"monthly", 0, OPTION_VALUE, "N", "the same for months (default 12)"},
                {"bwlimit", 0, OPTION_VALUE, "RATE",
                 "limit in bytes per second, e.g. 20M; 0 = none"},
                {"only", 0, OPTION_LIST, "DIRECTORY",
                 "mirror only this directory of the source, e.g. /home"},
                {"adopt", 0, OPTION_SWITCH, NULL,
                 "this cluster has a copy of the files; keep it in a snapshot, and update it"},
                OPTIONS_HARM},
};

/* ---- status ---- */

static int run_status(const struct arguments *a)
{
    struct msg_status_r s;
    struct err_text why = {""};
    struct blocking_client *admin = command_admin(a);
    die_if_error(status_fetch(admin, scratch_bytes(), &s, &why), &why);
    if (a->is_json)
        json_print(mirrors_json(&s));
    else if (mirrors_site(&s).role == SITE_PRIMARY && s.standbys.count == 0)
        (void)printf(
            "primary, without a standby\n  to add one: sudo cairn client add NAME --mirror\n");
    else
        mirrors_print(&s, "");
    return EXIT_GOOD;
}

const struct command command_mirror_status = {
    .name = "status",
    .run = run_status,
    .usage = "[--cluster X] [-o json]",
    .summary = "show this cluster's role, and how old the standby's copy is",
    .examples = "cairn mirror status\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

/* ---- run ---- */

static int tell_round(const struct mirror *m, uint64_t took_ms)
{
    char text[MIRRORS_TEXT_SIZE];
    struct rec_standby copy = mirrors_own_copy(&m->standby.status);
    if (!mirrors_is_complete(&copy))
        return complain_text(EXIT_PARTIAL, "the standby is up to date, %s: %s",
                             mirrors_gaps_text(&copy, text),
                             *m->failure.text ? m->failure.text : "see: cairn health");
    (void)printf("The standby is up to date: %s compared or copied in %s; %s\n",
                 fmt_bytes(m->bytes), fmt_duration(took_ms), mirrors_scope_text(&copy, text));
    return EXIT_GOOD;
}

static int run_once(const char *cluster)
{
    struct mirror m = {.cluster = cluster, .shows_progress = true};
    struct err_text why = {""};
    uint64_t begun_ms = loop_now_ms();
    int status = mirror_open(&m, &why);
    if (status == 0)
        status = mirror_try_round(&m, &why);
    for (unsigned waited_s = 0;
         status == -ERR_LOCKED && waited_s < LOCK_WAIT_S && !run_is_interrupted(); waited_s++) {
        (void)sleep(1);
        status = mirror_round(&m, &why);
    }
    if (m.bytes > 0)
        command_note_change();
    int code = status ? complain_and_repeat(status, "the round has not finished", &why)
                      : tell_round(&m, loop_now_ms() - begun_ms);
    mirror_close(&m);
    return code;
}

static int run_run(const struct arguments *a)
{
    const char *cluster = command_cluster(a);
    run_catch_signals();
    return option_given(a, "once") ? run_once(cluster) : mirror_serve(cluster);
}

const struct command command_mirror_run = {
    .name = "run",
    .run = run_run,
    .usage = "[--once]",
    .summary = "copy the source's changes; the service cairn-mirror runs this",
    .examples = "sudo cairn mirror run --once\n",
    .options = {OPTION_CLUSTER,
                {"once", 0, OPTION_SWITCH, NULL, "run one round now, show its progress, and exit"}},
};

/* ---- verify ---- */

/* Makes the next round compare all files. Returns false if that has failed. */
static bool request_full_comparison(struct site *own)
{
    struct err_text why = {""};
    return site_fetch(own, &why) == 0 && own->role.role == SITE_STANDBY &&
           site_set(own, own->role, (struct msg_site_set){.voids_pairs = 1}, &why) == 0;
}

static int run_verify(const struct arguments *a)
{
    char when[TEXT_SIZE], scope[MIRRORS_TEXT_SIZE];
    struct site *own = open_own_site(a);
    struct mirror m = {.cluster = own->cluster, .shows_progress = true};
    struct verdict_of_mirror v = {.files = 0};
    struct err_text why = {""};
    if (own->role.role != SITE_STANDBY)
        die(EXIT_REFUSED, "this cluster is not a standby\n  see: cairn mirror status");
    run_catch_signals();
    int status = mirror_open(&m, &why);
    if (status == 0)
        status = mirror_open_source(&m, &why);
    if (status == 0)
        status = mirror_verify(&m, own, &v, &why);
    mirror_close(&m);
    if (v.differing > 0) {
        bool will_compare = request_full_comparison(own);
        die(EXIT_MISMATCH, "%s %s from the source%s", fmt_count(v.differing),
            text_plural(v.differing, "file differs", "files differ"),
            will_compare ? "; the next round compares and repairs all files" : "");
    }
    if (status != 0)
        return complain_and_repeat(status, "the comparison has not finished", &why);
    if (v.unread > 0)
        die(EXIT_PARTIAL, "%s %s not be read\n  run at both sites: cairn damage ls",
            fmt_count(v.unread), text_plural(v.unread, "file could", "files could"));
    struct rec_standby copy = {
        .paths = own->role.paths, .share = own->role.share, .missing = own->role.missing};
    if (copy.missing != 0)
        die(EXIT_PARTIAL, "the standby equals its source, %s\n  see: cairn mirror status",
            mirrors_gaps_text(&copy, scope));
    (void)printf("The standby equals its source as of %s: %s %s, %s; %s\n",
                 date_text(v.oldest_ns, when), fmt_count(v.files),
                 text_plural(v.files, "file", "files"), fmt_bytes(v.bytes),
                 mirrors_scope_text(&copy, scope));
    return EXIT_GOOD;
}

const struct command command_mirror_verify = {
    .name = "verify",
    .run = run_verify,
    .usage = "[--cluster X]",
    .summary = "compare the standby's newest copy with the source, by hashes",
    .examples = "sudo cairn mirror verify\n",
    .options = {OPTION_CLUSTER},
};

/* ---- switchover, failover, end ---- */

static int run_switchover(const struct arguments *a)
{
    struct site *own = open_own_site(a);
    if (option_given(a, "undo") && a->word_count > 0)
        die(EXIT_USAGE, "--undo takes no standby, because only one switchover can be under way");
    if (option_given(a, "undo"))
        return mirror_undo_switchover(own, option_given(a, "force"), consent_of(a));
    if (option_given(a, "force"))
        die(EXIT_USAGE, "--force is only for --undo");
    return mirror_switchover(own, a->word_count ? a->words[0] : NULL, consent_of(a));
}

const struct command command_mirror_switchover = {
    .name = "switchover",
    .run = run_switchover,
    .usage = "[STANDBY] | --undo [--force]",
    .summary = "make this primary read-only, so that its standby can fail over without loss",
    .harm = "make two sites diverge, with --undo --force",
    .examples = "sudo cairn mirror switchover\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"undo", 0, OPTION_SWITCH, NULL, "cancel the switchover, and be primary again"},
                {"force", 0, OPTION_SWITCH, NULL,
                 "with --undo: also if the standby may be primary"},
                OPTIONS_HARM},
};

static int run_failover(const struct arguments *a)
{
    struct failover_order order = {.snapshot = option_text(a, "snapshot"),
                                   .is_forced = option_given(a, "force"),
                                   .consent = consent_of(a)};
    return mirror_failover(open_own_site(a), &order);
}

const struct command command_mirror_failover = {
    .name = "failover",
    .run = run_failover,
    .usage = "[--force [--snapshot NAME]] [--dry-run]",
    .summary = "make this standby the primary, after a switchover or a disaster",
    .harm = "lose the source's last changes, and stop its users",
    .examples = "sudo cairn mirror failover            # after cairn mirror switchover\n"
                "sudo cairn mirror failover --force    # the primary is lost\n",
    .options = {OPTION_CLUSTER,
                {"force", 0, OPTION_SWITCH, NULL,
                 "without a switchover; the source's last changes are missing"},
                {"snapshot", 0, OPTION_VALUE, "NAME",
                 "go back to this older snapshot, as after ransomware"},
                OPTIONS_HARM},
};

static int run_end(const struct arguments *a)
{
    return mirror_end(open_own_site(a));
}

const struct command command_mirror_end = {
    .name = "off",
    .run = run_end,
    .usage = "[--cluster X]",
    .summary = "after a failover: go on without a standby, and end the warning about it",
    .examples = "sudo cairn mirror off\n",
    .options = {OPTION_CLUSTER},
};

/* cairn mirror: a second site (docs/guide/second-site.md). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/conf.h"
#include "tools/cmd/commands.h"
#include "transfer/transfer.h"
#include "tools/host/join_key.h"
#include "tools/host/join_line.h"
#include "tools/mirror/roles.h"
#include "services/mirror/service.h"
#include "services/mirror/verify.h"
#include "admin/report/mirrors.h"
#include "admin/report/snapshots.h"

#include "common/base/banned.h"

#define OPTION_YES                                                     \
    {                                                                  \
        "yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation" \
    }

enum {
    EVERY_MAX_S = 31 * 86400,
    LOCK_WAIT_S = 45, /* the session of a killed round lasts 30 s */
};

typedef int site_command_fn(const struct arguments *a, struct site *own);

static int open_own(const struct arguments *a, struct site *own)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    int status = code == EXIT_GOOD ? site_open(own, cluster, &why) : 0;
    return status ? complain_text((enum exit_code)exit_of(status), "%s: %s", cluster, why.text)
                  : code;
}

static int with_site(const struct arguments *a, site_command_fn *then)
{
    struct site own = {.admin = NULL};
    int code = open_own(a, &own);
    if (code == EXIT_GOOD)
        code = then(a, &own);
    site_close(&own);
    return code;
}

/* ---- follow ---- */

static bool is_within(const char *path, const char *dir)
{
    size_t size = strlen(dir);
    return strncmp(path, dir, size) == 0 && (path[size] == '\0' || path[size] == '/' || size == 1);
}

static int parse_paths(const struct arguments *a, struct bytes *ret_paths)
{
    for (unsigned i = 0; i < a->repeated_count; i++) {
        const char *path = a->repeated[i].value;
        size_t size = strlen(path);
        if (*path != '/' || (size > 1 && path[size - 1] == '/') || strchr(path, '\n') ||
            strstr(path, "//") || strstr(path, "/./") || strstr(path, "/../") ||
            place_is_dots(path))
            return complain_text(
                EXIT_USAGE,
                "--only takes a plain path from the root of the cluster, such as /home");
        for (unsigned other = 0; other < i; other++)
            if (is_within(path, a->repeated[other].value) ||
                is_within(a->repeated[other].value, path))
                return complain_text(EXIT_USAGE, "%s and %s are nested", a->repeated[other].value,
                                     path);
        bytes_append(ret_paths, path, size);
        put_u8(ret_paths, '\n');
    }
    return ret_paths->size <= MIRROR_PATHS_MAX
               ? EXIT_GOOD
               : complain_text(EXIT_USAGE, "the paths are too long");
}

static int parse_retention(const struct arguments *a, struct follow_order *o)
{
    static const char *const names[] = {"hourly", "daily", "weekly", "monthly"};
    uint16_t *counts[] = {&o->retention.hourly, &o->retention.daily, &o->retention.weekly,
                          &o->retention.monthly};
    struct err_text why;
    for (unsigned i = 0, count; i < sizeof names / sizeof *names; i++) {
        if (option_number(a, names[i], 0, 0, SCHEDULE_KEPT_MAX, &count, &why) != 0)
            return complain_text(EXIT_USAGE, "%s", why.text);
        *counts[i] = option_given(a, names[i]) ? (uint16_t)count : COUNT_NOT_GIVEN;
    }
    return EXIT_GOOD;
}

static int parse_follow(const struct arguments *a, struct follow_order *o, struct bytes *paths)
{
    const char *every = option_text(a, "every"), *rate = option_text(a, "bwlimit");
    o->has_rate = rate != NULL;
    o->adopts = option_given(a, "adopt");
    o->is_confirmed = option_given(a, "yes");
    struct err_text why;
    uint64_t every_ms = 0;
    if (every && (conf_parse_time(every, &every_ms, &why) != 0 ||
                  every_ms / 1000 < MIRROR_EVERY_MIN_S || every_ms / 1000 > EVERY_MAX_S))
        return complain_text(EXIT_USAGE, "--every takes a time from 10s to 31d, such as 15m");
    if (rate && rate_parse(rate, &o->rate_max, &why) != 0)
        return complain_text(EXIT_USAGE, "--bwlimit: %s", why.text);
    o->every_s = (uint32_t)(every_ms / 1000);
    int code = parse_retention(a, o);
    if (code == EXIT_GOOD)
        code = parse_paths(a, paths);
    o->paths = bytes_slice(paths);
    return code;
}

static int run_follow(const struct arguments *a)
{
    char line[JOIN_LINE_SIZE];
    struct follow_order o = {.line = a->word_count ? line : NULL};
    struct site own = {.admin = NULL};
    struct bytes paths = {0};
    int code = o.line ? join_line_take(a->words[0], line) : EXIT_GOOD; /* before any wait */
    if (code == EXIT_GOOD)
        code = parse_follow(a, &o, &paths);
    if (code == EXIT_GOOD)
        code = open_own(a, &own);
    if (code == EXIT_GOOD)
        code = mirror_follow(&own, &o);
    site_close(&own);
    bytes_release(&paths);
    return code;
}

const struct command command_mirror_follow = {
    .name = "follow",
    .alias = "failback",
    .run = run_follow,
    .usage = "[LINE|-] [--every TIME] [--hourly N] [--daily N] [--monthly N] [--only DIRECTORY]...",
    .summary = "make this cluster a standby of another; the first step of a failback, too",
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
                OPTION_YES},
};

/* ---- status ---- */

static int run_status(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *admin;
    struct msg_status_r s;
    struct bytes bytes = {0};
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    if (code != EXIT_GOOD || (code = connect_admin(cluster, &admin)) != EXIT_GOOD)
        return code;
    int status = status_fetch(admin, &bytes, &s, &why);
    (void)blocking_stop(admin);
    if (status == 0 && a->is_json)
        json_print(mirrors_json(&s));
    else if (status == 0 && mirrors_site(&s).role == SITE_PRIMARY && s.standbys.count == 0)
        (void)printf(
            "primary, without a standby\n  to add one: sudo cairn client add NAME --mirror\n");
    else if (status == 0)
        mirrors_print(&s, "");
    bytes_release(&bytes);
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : EXIT_GOOD;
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
    char bytes[TEXT_SIZE], took[TEXT_SIZE], text[MIRRORS_TEXT_SIZE];
    struct rec_standby copy = mirrors_own_copy(&m->standby.status);
    if (!mirrors_is_complete(&copy))
        return complain_text(EXIT_PARTIAL, "the standby is up to date, %s: %s",
                             mirrors_gaps_text(&copy, text),
                             *m->failure.text ? m->failure.text : "see: cairn health");
    (void)printf("The standby is up to date: %s compared or copied in %s; %s\n",
                 text_bytes(m->bytes, bytes), text_duration(took_ms, took),
                 mirrors_scope_text(&copy, text));
    return EXIT_GOOD;
}

static int run_once(const char *cluster)
{
    struct mirror m = {.cluster = cluster, .shows_progress = true};
    struct err_text why = {""};
    uint64_t begun_ms = loop_now_ms();
    int status = mirror_open(&m, &why);
    status = status ? status : mirror_try_round(&m, &why);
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
    char cluster[CLUSTER_TEXT_MAX];
    int code = cluster_of(a, cluster);
    if (code != EXIT_GOOD)
        return code;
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

static int verify(const struct arguments *a, struct site *own)
{
    char files[TEXT_SIZE], bytes[TEXT_SIZE], when[TEXT_SIZE], scope[MIRRORS_TEXT_SIZE];
    struct mirror m = {.cluster = own->cluster, .shows_progress = true};
    struct verdict_of_mirror v = {.files = 0};
    struct err_text why = {""};
    (void)a;
    if (own->role.role != SITE_STANDBY)
        return complain_text(EXIT_REFUSED,
                             "this cluster is no standby\n  see: cairn mirror status");
    run_catch_signals();
    int status = mirror_open(&m, &why);
    if (status == 0 && (status = mirror_open_source(&m, &why)) == 0)
        status = mirror_verify(&m, own, &v, &why);
    mirror_close(&m);
    if (v.differing > 0) {
        bool will_compare =
            site_fetch(own, &why) == 0 && own->role.role == SITE_STANDBY &&
            site_set(own, own->role, (struct msg_site_set){.voids_pairs = 1}, &why) == 0;
        return complain_text(EXIT_MISMATCH, "%s %s from the source%s",
                             text_count(v.differing, files),
                             text_plural(v.differing, "file differs", "files differ"),
                             will_compare ? "; the next round compares and repairs all files" : "");
    }
    if (status != 0)
        return complain_and_repeat(status, "the comparison has not finished", &why);
    if (v.unread > 0)
        return complain_text(
            EXIT_PARTIAL, "%s %s not be read\n  run at both sites: cairn damage ls",
            text_count(v.unread, files), text_plural(v.unread, "file could", "files could"));
    struct rec_standby copy = {
        .paths = own->role.paths, .share = own->role.share, .missing = own->role.missing};
    if (copy.missing != 0)
        return complain_text(EXIT_PARTIAL,
                             "the standby equals its source, %s\n  see: cairn mirror status",
                             mirrors_gaps_text(&copy, scope));
    (void)printf("The standby equals its source as of %s: %s %s, %s; %s\n",
                 snapshots_time_text(v.oldest_ns, when), text_count(v.files, files),
                 text_plural(v.files, "file", "files"), text_bytes(v.bytes, bytes),
                 mirrors_scope_text(&copy, scope));
    return EXIT_GOOD;
}

static int run_verify(const struct arguments *a)
{
    return with_site(a, verify);
}

const struct command command_mirror_verify = {
    .name = "verify",
    .run = run_verify,
    .usage = "[--cluster X]",
    .summary = "compare the standby's newest copy with the source, by hashes",
    .examples = "sudo cairn mirror verify\n",
    .options = {OPTION_CLUSTER},
};

/* ---- switchover and failover ---- */

static int switchover(const struct arguments *a, struct site *own)
{
    if (option_given(a, "undo"))
        return mirror_undo_switchover(own, option_given(a, "force"), option_given(a, "yes"));
    if (option_given(a, "force"))
        return complain_text(EXIT_USAGE, "--force is only for --undo");
    return mirror_switchover(own, a->word_count ? a->words[0] : NULL);
}

static int run_switchover(const struct arguments *a)
{
    return with_site(a, switchover);
}

const struct command command_mirror_switchover = {
    .name = "switchover",
    .run = run_switchover,
    .usage = "[STANDBY] | --undo [--force]",
    .summary = "make this primary read-only, so that its standby can fail over without loss",
    .examples = "sudo cairn mirror switchover\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"undo", 0, OPTION_SWITCH, NULL, "cancel the switchover, and be primary again"},
                {"force", 0, OPTION_SWITCH, NULL,
                 "with --undo: also if the standby may be primary"},
                OPTION_YES},
};

static int failover(const struct arguments *a, struct site *own)
{
    return mirror_failover(own, &(struct failover_order){.snapshot = option_text(a, "snapshot"),
                                                         .is_forced = option_given(a, "force"),
                                                         .is_confirmed = option_given(a, "yes"),
                                                         .is_dry = option_given(a, "dry-run")});
}

static int run_failover(const struct arguments *a)
{
    return with_site(a, failover);
}

const struct command command_mirror_failover = {
    .name = "failover",
    .run = run_failover,
    .usage = "[--force [--snapshot NAME]] [--dry-run]",
    .summary = "make this standby the primary, after a switchover or a disaster",
    .examples = "sudo cairn mirror failover            # after cairn mirror switchover\n"
                "sudo cairn mirror failover --force    # the primary is lost\n",
    .options = {OPTION_CLUSTER,
                {"force", 0, OPTION_SWITCH, NULL,
                 "without a switchover; the source's last changes are missing"},
                {"snapshot", 0, OPTION_VALUE, "NAME",
                 "go back to this older snapshot, as after ransomware"},
                {"dry-run", 'n', OPTION_SWITCH, NULL, "only show what would be done"},
                OPTION_YES},
};

static int end(const struct arguments *a, struct site *own)
{
    (void)a;
    return mirror_end(own);
}

static int run_end(const struct arguments *a)
{
    return with_site(a, end);
}

const struct command command_mirror_end = {
    .name = "end",
    .run = run_end,
    .usage = "[--cluster X]",
    .summary = "after a failover: go on without a standby, and end the warning about it",
    .examples = "sudo cairn mirror end\n",
    .options = {OPTION_CLUSTER},
};

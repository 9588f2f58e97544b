/* Builds the report of health from the leader's status (health.h).
 *
 * health_judge_with_jobs, at the end of this file, calls all judges. Each judge_* or
 * health_judge_* looks at one subject, and adds a line for each problem. This file has those
 * about shards, chunkservers, clients, jobs and the check of all files. The others are in
 * health/, and in the files about mirrors, gateways, clocks and so on.
 *
 * The first r->cluster_lines lines are about the whole cluster, or are errors. Warnings about
 * single disks follow. A line with HEALTH_OK is only a hint.
 *
 * A *note* in the status records when a periodic duty or an event last happened, and the version
 * of the shard table at that time. A target's `state` is what the leader observes, and its
 * `admin` is what the operator has ordered: active (0), draining or maintenance. */
#include "admin/report/health.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/escape.h"
#include "common/base/wall.h"
#include "admin/text/text.h"
#include "admin/report/clocks.h"
#include "admin/report/job_text.h"
#include "admin/report/gateways.h"
#include "admin/report/mirrors.h"
#include "admin/report/senders.h"
#include "admin/report/tolerances.h"

/* True if the cluster has given up copies since the last check of all files began, because
 * servers have lost power or were forgotten. */
static bool has_forgotten(const struct msg_status_r *s)
{
    return health_note(s, NOTE_FORGOT).table_version >
           health_note(s, NOTE_FILES_CHECKED).table_version;
}

bool health_check_is_due(const struct msg_status_r *s, uint64_t age_ms)
{
    struct health_note checked = health_note(s, NOTE_FILES_CHECKED);
    /* An incomplete check records the table version 0. */
    return has_forgotten(s) || checked.age_ms > age_ms ||
           (checked.is_written && checked.table_version == 0);
}

static void __attribute__((format(printf, 5, 0)))
add_at(struct health_report *r, unsigned at, const char *server, enum health health,
       const char *format, va_list args)
{
    char text[HEALTH_LINE_MAX];
    (void)vsnprintf(text, sizeof text, format, args);
    health_insert(r, at, server, health, text);
}

/* Adds a line about the whole cluster or a job. */
static void __attribute__((format(printf, 3, 4)))
add(struct health_report *r, enum health health, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    add_at(r, r->cluster_lines++, "", health, format, args);
    va_end(args);
}

/* Adds a line about one chunkserver or disk. There may be many, so warnings come last. */
static void __attribute__((format(printf, 4, 5)))
add_single(struct health_report *r, const char *name, enum health health, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    add_at(r, health == HEALTH_ERR ? r->cluster_lines++ : r->line_count, name, health, format,
           args);
    va_end(args);
}

static void add_figures(const struct rec_target_status *t, struct health_report *r)
{
    r->targets++;
    r->targets_up += t->state == TARGET_UP;
    struct wire_figures figures = t->figures;
    if (t->state != TARGET_UP)
        figures.lost_chunks = 0; /* the new heads of its shards count them */
    figures_add(&r->figures, &figures);
}

static void count_servers(const struct msg_status_r *s, struct health_report *r)
{
    struct server_row *rows = servers_of(s, &r->servers);
    for (unsigned i = 0; i < r->servers; i++)
        r->servers_up += rows[i].targets_up > 0;
    free(rows);
}

/* Sums the figures of all targets. True if some are away, and all of those are in maintenance. A
 * drained target does not count: it had no copies, so its absence explains no missing ones. */
static bool sum_targets(const struct msg_status_r *s, struct health_report *r)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    unsigned away = 0, on_purpose = 0;
    while (rec_target_status_next(&cursor, &t)) {
        add_figures(&t, r);
        bool has_failed = t.state == TARGET_FAILED;
        if (t.state == TARGET_UP || (t.admin == TARGET_DRAINING && t.slots == 0 && !has_failed))
            continue;
        away++;
        on_purpose += t.admin == TARGET_MAINTENANCE && !has_failed;
    }
    /* Several targets may report parts of the same lost cold chunk. */
    if (s->lost_repeats < r->figures.lost_chunks)
        r->figures.lost_chunks -= s->lost_repeats;
    return on_purpose > 0 && away == on_purpose;
}

/* The name of the server at `host`; for a client, the address itself. */
static const char *host_name(const struct msg_status_r *s, const char *host,
                             char ret_name[TARGET_NAME_MAX])
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    size_t size = strlen(host);
    while (rec_target_status_next(&cursor, &t))
        if (t.address.size > size && memcmp(t.address.data, host, size) == 0 &&
            t.address.data[size] == ':')
            return server_name(s, &t, ret_name);
    (void)snprintf(ret_name, TARGET_NAME_MAX, "%s", host);
    return ret_name;
}

/* Reports the connections that this target relays. t->relays is a text with "HOST TARGET " for
 * each. */
static void judge_routes(const struct msg_status_r *s, const struct rec_target_status *t,
                         struct health_report *r)
{
    char text[HEALTH_LINE_MAX + 64], from[TARGET_NAME_MAX], to[TARGET_NAME_MAX],
        via[TARGET_NAME_MAX];
    char *at = text, *host, *target;
    (void)snprintf(text, sizeof text, "%.*s", (int)t->relays.size, (const char *)t->relays.data);
    while ((host = strtok_r(at, " ", &at)) && (target = strtok_r(at, " ", &at)))
        add_single(r, target_name(s, (uint32_t)strtoul(target, NULL, 10), to), HEALTH_WARN,
                   "BROKEN_PATH  %s cannot reach %s, so its traffic is relayed by %s; check the "
                   "cable, the switch and the firewall between them",
                   host_name(s, host, from), to, server_name(s, t, via));
}

/* Reports a disk that was rolled back, has lost flushed chunks, or may have corrupt data. */
static void judge_faults(const struct msg_status_r *s, const struct rec_target_status *t,
                         struct health_report *r)
{
    char name[TARGET_NAME_MAX], count[TEXT_SIZE];
    if (!t->faults || t->state == TARGET_OUT || (t->state == TARGET_FAILED && !t->slots_went_back))
        return;
    /* An estimate, from the average size of an unavailable shard. The divisor is at least 1. */
    uint64_t went_back_bytes = s->bytes_unavailable /
                               (s->shards_unavailable + !s->shards_unavailable) *
                               t->slots_went_back;
    (void)target_name(s, t->target, name);
    if (t->slots_went_back > 0)
        add_single(r, name, HEALTH_ERR,
                   "WENT_BACK  %s was rolled back to an older state, so %s is unavailable; start "
                   "the other servers, or put the correct disk back; if both are permanently lost, "
                   "run: cairn disk accept %s --data-loss",
                   name, health_share(s, t->slots_went_back, went_back_bytes, count), name);
    else if (t->faults & DISK_WENT_BACK)
        add_single(r, name, HEALTH_WARN,
                   "WENT_BACK  %s was rolled back to an older state, and is being repaired from "
                   "the other copies; find the cause, then run: cairn disk accept %s",
                   name, name);
    else if (t->faults & DISK_LACKED)
        add_single(r, name, HEALTH_WARN,
                   "DISK_LACKED  %s has lost chunks that it had flushed, and more may be missing; "
                   "run: cairn scrub %s --wait; then run: cairn disk accept %s",
                   name, name, name);
    if (t->faults & DISK_ROTTED)
        add_single(r, name, HEALTH_WARN,
                   "ROTTING  silent corruption (bit rot) was found on %s; run: cairn scrub %s "
                   "--wait; then replace the disk: sudo cairn disk replace %s DIRECTORY; or keep "
                   "it: cairn disk accept %s",
                   name, name, name, name);
    if (t->faults & DISK_UNVERIFIED)
        add_single(r, name, HEALTH_WARN,
                   "TORN_WRITES  %s stopped during an overwrite, and has kept blocks that no "
                   "checksum confirms; check the files that its log names under chunk.unverified; "
                   "then run: cairn disk accept %s",
                   name, name);
}

static bool is_over_90_percent(const struct wire_figures *f)
{
    return f->bytes_total && f->bytes_used > f->bytes_total / 10 * 9;
}

/* A large reserve, or a small disk, ends writes before 90 %. */
static bool is_at_reserve(const struct wire_figures *f)
{
    return f->bytes_total &&
           f->bytes_used + f->bytes_reserve + f->bytes_reserve / 8 > f->bytes_total;
}

bool health_is_full(const struct wire_figures *f)
{
    return is_over_90_percent(f) || is_at_reserve(f) || figures_inodes_percent(f) >= 90;
}

const char *health_of_class(const struct msg_status_r *s, unsigned disk_class,
                            char ret_text[TEXT_SIZE])
{
    (void)snprintf(ret_text, TEXT_SIZE, " of class %s", disk_class_name(disk_class));
    return s->classes.count > 0 || disk_class != CLASS_DEFAULT ? ret_text : "";
}

static void judge_targets(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                          struct health_report *r)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    while (rec_target_status_next(&cursor, &t)) {
        char name[TARGET_NAME_MAX], of_class[TEXT_SIZE];
        (void)snprintf(name, sizeof name, "%.*s", (int)t.name.size, (const char *)t.name.data);
        health_judge_absence(s, jobs, &t, r);
        judge_faults(s, &t, r);
        health_judge_disk(s, &t, r);
        if (t.state != TARGET_UP)
            continue; /* its figures are old */
        judge_routes(s, &t, r);
        if (t.admin != TARGET_DRAINING && is_over_90_percent(&t.figures))
            add_single(r, name, HEALTH_WARN,
                       "NEARLY_FULL  %s is over 90 %% full, and writes to it will fail when only "
                       "its reserved space is left; delete files, or add a disk%s",
                       name, health_of_class(s, t.disk_class, of_class));
        else if (t.admin != TARGET_DRAINING && is_at_reserve(&t.figures))
            add_single(r, name, HEALTH_WARN,
                       "NEARLY_FULL  %s is almost down to its reserved space, and will then accept "
                       "no new data; delete files, or add a disk%s",
                       name, health_of_class(s, t.disk_class, of_class));
        else if (t.admin != TARGET_DRAINING && health_is_full(&t.figures))
            add_single(r, name, HEALTH_WARN,
                       "NEARLY_FULL  %s has less than 10 %% of its inodes free, and each chunk "
                       "needs an inode; delete files, or add a disk%s",
                       name, health_of_class(s, t.disk_class, of_class));
    }
}

/* Counts the blocked items of a job that need no warning. They wait for a writer, which is no
 * problem, or for a repair, whose cause has a line of its own. */
static uint32_t count_waiting(const struct msg_job_list_r *jobs, uint32_t job)
{
    struct slice cursor = jobs->blocked.raw;
    struct rec_job_blocked row;
    uint32_t count = 0;
    while (rec_job_blocked_next(&cursor, &row))
        count += row.job == job && (row.reason == JOB_FILE_OPEN || row.reason == JOB_REPAIR)
                     ? row.slots
                     : 0;
    return count;
}

void health_judge_jobs(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                       struct health_report *report)
{
    struct slice cursor = jobs->jobs.raw;
    struct rec_job_info job;
    char what[TARGETS_TEXT_MAX + 16], name[JOB_NAME_MAX], count[TEXT_SIZE];
    while (rec_job_info_next(&cursor, &job)) {
        uint32_t waiting = count_waiting(jobs, job.job);
        uint32_t blocked = job.slots_blocked > waiting ? job.slots_blocked - waiting : 0;
        if (job.state == JOB_RUNNING && blocked > 0)
            add(report, HEALTH_WARN,
                "JOB_BLOCKED  %s (%.80s): %s %s cannot proceed; to see why, run: cairn job show %s "
                "--blocked",
                job_name(job.kind, job.job, name),
                /* Users choose paths, and one could pass for advice. */
                job.kind != JOB_COPIES  ? job_what(s, &job, what)
                : job.goal >= GOAL_COOL ? "erasure coding"
                : job.goal == GOAL_WARM ? "warming"
                                        : "replicas",
                text_count(blocked, count),
                job.kind != JOB_COPIES  ? text_plural(blocked, "shard", "shards")
                : job.goal >= GOAL_COOL ? text_plural(blocked, "chunk", "chunks")
                                        : text_plural(blocked, "file", "files"),
                name);
    }
}

static void judge_policies(const struct msg_status_r *s, struct health_report *r)
{
    char bytes[TEXT_SIZE];
    if (s->cold_stuck_bytes > 0)
        add(r, HEALTH_WARN,
            "POLICY_UNMET  %s of files cannot be stored as their cold rule asks; to find the "
            "directory, run: cairn storage ls",
            text_bytes(s->cold_stuck_bytes, bytes));
}

/* Reports shards that wait for a target after a full restart (docs/internals/authority.md).
 * judge_faults reports those that wait because of a rolled-back disk. */
static void judge_waiting(const struct msg_status_r *s, struct health_report *r)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    struct bytes awaited = {0};
    char names[TARGETS_TEXT_MAX], count[TEXT_SIZE];
    while (rec_target_status_next(&cursor, &t))
        if (t.slots_awaited > 0)
            put_u32(&awaited, t.target);
    if (awaited.size > 0)
        add(r, HEALTH_ERR,
            "WAITING  %s is unavailable until its copies have been compared; start %.80s, or see "
            "return_wait in: cairn config ls",
            health_share(s, s->shards_waiting, s->bytes_waiting, count),
            targets_text(s, bytes_slice(&awaited), names));
    bytes_release(&awaited);
}

/* Reports the unavailable shards that judge_waiting does not. A forgotten disk (TARGET_OUT)
 * keeps its slots of cold shards until another disk takes them. If no other absent disk has
 * slots, starting a server will not help. */
static void judge_unavailable(const struct msg_status_r *s, struct health_report *r)
{
    struct rec_target_status t;
    char share[TEXT_SIZE];
    bool may_return = false, is_given_up = false;
    for (struct slice cursor = s->targets.raw; rec_target_status_next(&cursor, &t);) {
        is_given_up = is_given_up || (t.slots > 0 && t.state == TARGET_OUT);
        may_return = may_return || (t.slots > 0 && t.state != TARGET_OUT && t.state != TARGET_UP);
    }
    if (s->shards_unavailable > s->shards_waiting)
        add(r, HEALTH_ERR, "UNAVAILABLE  %s %s",
            health_share(s, s->shards_unavailable - s->shards_waiting,
                         s->bytes_unavailable - s->bytes_waiting, share),
            is_given_up && !may_return
                ? "is unavailable, because too many of its erasure-coded parts were on disks that "
                  "were forgotten; add disks; to list the affected files, run: cairn damage ls"
                : "is unavailable, because its last good copy is on a disk that is offline; "
                  "programs that need this data wait, and then fail; start the disk's server, or "
                  "mount the disk again");
}

/* A lower bound, because each replica lists the chunk. The last report of a disk that is away still
 * counts: its replica may be the one that is right. */
static uint64_t differing_chunks(const struct msg_status_r *s)
{
    struct rec_target_status t;
    uint64_t most = 0;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        most = t.differing_chunks > most ? t.differing_chunks : most;
    return most;
}

/* Reports the result of the last check of all files, and whether another is due. The check runs
 * weekly, and one run may fail without a warning. */
static void judge_files(const struct msg_status_r *s, struct health_report *r)
{
    struct health_note checked = health_note(s, NOTE_FILES_CHECKED);
    char age[TEXT_SIZE], count[TEXT_SIZE];
    if (checked.count > 0)
        add(r, HEALTH_ERR,
            "DAMAGED  %s %s lost bytes%s at the last check, %s ago; to list the files, run: cairn "
            "damage ls; restore or delete them, and run the command again; until then, the disks "
            "keep old copies, which use space",
            text_count(checked.count, count), text_plural(checked.count, "file had", "files had"),
            differing_chunks(s) > 0 ? " or differing replicas" : "",
            text_duration(checked.age_ms, age));
    if (health_check_is_due(s, UINT64_MAX))
        add(r, HEALTH_WARN,
            "CHECK_DUE  %s, so data may be missing, and the disks keep old copies, which use "
            "space; to find damaged files, run: cairn damage ls",
            has_forgotten(s) || checked.count == 0
                ? "servers lost power or an index, or were forgotten"
                : "the last check is incomplete or outdated");
    else if (health_check_is_due(s, 2 * CHECK_EVERY_MS + 86400000))
        add(r, HEALTH_WARN,
            "CHECK_DUE  no complete check of all files has run recently; to find damaged files, "
            "run: cairn damage ls");
}

/* A new leader cannot tell yet whether the targets that it has not heard are alive. */
static void judge_new_leader(const struct msg_status_r *s, struct health_report *r)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    unsigned unheard = 0;
    while (rec_target_status_next(&cursor, &t))
        unheard += t.state == TARGET_UP && t.heard_ms == UINT32_MAX; /* never heard */
    if (unheard)
        add(r, HEALTH_WARN,
            "NEW_LEADER  m%u has just become the leader, and does not know yet whether %u %s up; "
            "try again in a few seconds",
            s->leader, unheard, text_plural(unheard, "disk is", "disks are"));
}

static void judge_awaited(const struct msg_status_r *s, struct health_report *r)
{
    enum { LONG_MS = 30000, NAME_SIZE = 64 };
    char name[NAME_SIZE];
    if (s->awaited_ms > LONG_MS)
        add(r, HEALTH_WARN,
            "CLIENT_AWAITED  other clients have waited %llu s for files that the client %s holds; "
            "%sto end its session and discard its unsent changes, run: cairn client evict %llu",
            (unsigned long long)(s->awaited_ms / 1000),
            escape_text(s->awaited_client, name, sizeof name),
            s->space_level >= SPACE_SHORT ? "free some space on the metaservers; or, " : "",
            (unsigned long long)s->awaited_session);
}

static void judge_refused(const struct msg_status_r *s, struct health_report *r)
{
    char name[TABLE_CELL_MAX], release[TEXT_SIZE], more[TEXT_SIZE] = "";
    if (s->clients_refused > 1)
        (void)snprintf(more, sizeof more, " and %u more", s->clients_refused - 1);
    if (s->clients_refused > 0)
        add(r, HEALTH_WARN,
            "CLIENT_REFUSED  the cluster refuses the client %s (%s)%s because of its release; "
            "install the same release as on the servers, and mount again; see: cairn upgrade",
            escape_text(s->refused_client, name, sizeof name),
            escape_text(s->refused_release, release, sizeof release), more);
}

/* Nothing can undo the harm, so the warning just ends after a day. */
static void judge_reverted(const struct msg_status_r *s, struct health_report *r)
{
    enum { DAY_MS = 86400000 };
    char name[TABLE_CELL_MAX];
    struct health_note note = health_note(s, NOTE_REVERTED);
    if (note.is_written && note.age_ms < DAY_MS)
        add(r, HEALTH_WARN,
            "CLIENT_REVERTED  the client %s was reverted to a snapshot, or was cloned while it "
            "ran, and may have overwritten newer data; check the files that it was writing",
            escape_text(note.machine, name, sizeof name));
}

static void judge_clients(const struct msg_status_r *s, struct health_report *r)
{
    judge_awaited(s, r);
    judge_refused(s, r);
    judge_reverted(s, r);
}

/* Only a hint, because the number of shards is fixed, so a warning could never be cleared. Small
 * clusters are exempt, because tests give them few shards on purpose. */
static void judge_shard_count(const struct msg_status_r *s, struct health_report *r)
{
    enum { SLOTS_LEAST = 10, DISKS_LEAST = 32 };
    if (r->targets_up >= DISKS_LEAST &&
        (uint64_t)s->shard_count * s->copies < (uint64_t)r->targets_up * SLOTS_LEAST)
        add(r, HEALTH_OK,
            "FEW_SHARDS  %u shards are too few for %u disks, which will fill unevenly; expand the "
            "cluster with larger disks instead of more disks",
            s->shard_count, r->targets_up);
}

/* One line, for the disk with the most unlocked index. A small amount is harmless, because even
 * a hard disk reads it again within minutes. */
static void judge_index_memory(const struct msg_status_r *s, struct health_report *r)
{
    enum { HARMLESS_BYTES = 64 << 20 };
    struct rec_target_status t, worst = {0};
    char name[TARGET_NAME_MAX], size[TEXT_SIZE];
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state == TARGET_UP && t.index_unlocked_bytes > worst.index_unlocked_bytes)
            worst = t;
    if (worst.index_unlocked_bytes > HARMLESS_BYTES)
        add(r, HEALTH_WARN,
            "INDEX_MEMORY  %s of the index of %.60s are not locked in memory, so resyncs may be "
            "slow; add RAM to its server, or raise the chunkserver's memlock limit",
            text_bytes(worst.index_unlocked_bytes, size),
            escape_text(worst.name, name, sizeof name));
}

static void judge_differences(const struct msg_status_r *s, struct health_report *r)
{
    char text[TEXT_SIZE];
    uint64_t count = differing_chunks(s);
    if (count > 0)
        add(r, HEALTH_ERR,
            "REPLICAS_DIFFER  the scrub has found replicas with different bytes in at least %s %s, "
            "so a read may return wrong data; to list the affected files, run: cairn damage ls",
            text_count(count, text), text_plural(count, "chunk", "chunks"));
}

static struct slice server_of(const struct msg_status_r *s, uint32_t target)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.target == target)
            return t.host;
    return slice_str("?");
}

/* Only a hint, because nothing is at risk, and df shows what fits. It is omitted while a disk is
 * away, because the absence may then be the cause. */
static void judge_unusable(const struct msg_status_r *s, struct health_report *r)
{
    char size[TEXT_SIZE], largest[TARGET_NAME_MAX], smallest[TARGET_NAME_MAX];
    if (r->targets_up < r->targets ||
        s->unusable_bytes <= s->room_total * layout_copies(s->room_layout) / 10)
        return;
    add(r, HEALTH_OK,
        "UNEVEN  %s of raw capacity cannot be used, because %.60s has too large a share of the "
        "total and the %u copies of a file must be in different failure domains; add a disk to "
        "%.60s, or add a server",
        text_bytes(s->unusable_bytes, size),
        escape_text(server_of(s, s->largest_target), largest, sizeof largest),
        layout_copies(s->room_layout),
        escape_text(server_of(s, s->smallest_target), smallest, sizeof smallest));
}

/* Reports a layout whose shards cannot be placed, for lack of servers. */
static void judge_unformed(const struct msg_status_r *s, struct health_report *r)
{
    char of_class[TEXT_SIZE];
    unsigned disk_class = layout_class(s->layout_unformed);
    bool has_class = s->layout_unformed && *health_of_class(s, disk_class, of_class);
    if (has_class)
        add(r, HEALTH_ERR,
            "TOO_FEW_SERVERS  files with %s cannot be written; start or add disks%s, or choose "
            "another class or fewer replicas with: cairn storage set",
            layout_text(s->layout_unformed).text, of_class);
    else if (s->layout_unformed && s->shards_full + s->shards_under > 0)
        add(r, HEALTH_ERR,
            "TOO_FEW_SERVERS  files with %s cannot be written; start or add chunkservers, or set "
            "fewer replicas with: cairn replicas set",
            layout_text(s->layout_unformed).text);
}

static void judge_lost(const struct msg_status_r *s, struct health_report *r)
{
    char count[TEXT_SIZE];
    if (r->figures.lost_chunks)
        add(r, HEALTH_ERR,
            "LOST  %s %s bytes that no %s; to list the affected files, run: cairn damage ls",
            text_count(r->figures.lost_chunks, count),
            text_plural(r->figures.lost_chunks, "chunk has", "chunks have"),
            s->shards_under + s->shards_unavailable > 0
                ? "up-to-date server has, so reading them fails; start all servers first, because "
                  "one of them may have the data"
                : "server has, so reading them fails; restore the files from a backup, or delete "
                  "them and run cairn trash purge");
}

void health_judge_with_jobs(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                            struct health_report *ret_report)
{
    struct health_report *r = ret_report;
    char count[TEXT_SIZE];
    memset(r, 0, sizeof *r);
    health_judge_metas(s, r);
    judge_new_leader(s, r);
    count_servers(s, r);
    bool is_on_purpose = sum_targets(s, r);
    judge_shard_count(s, r);
    judge_unusable(s, r);
    judge_index_memory(s, r);
    judge_differences(s, r);
    if (s->key_changes)
        add(r, HEALTH_WARN,
            "KEY_CHANGES  a key rotation is not finished, so the old key is still valid; to finish "
            "it, run: sudo cairn key change");
    if (s->vanished)
        add(r, HEALTH_WARN,
            "STORM  %u %s offline at the same time, so rebuilding is suspended; start their "
            "servers, or repair the network",
            s->vanished, text_plural(s->vanished, "disk is", "disks are"));
    judge_lost(s, r);
    judge_files(s, r);
    judge_policies(s, r);
    health_judge_tolerances(s, r);
    judge_waiting(s, r);
    judge_unavailable(s, r);
    judge_unformed(s, r);
    if (s->slots_no_room)
        add(r, HEALTH_WARN,
            "NO_ROOM  %s %s missing, and no server that could store %s has free space; delete "
            "files, or add a disk",
            text_count(s->slots_no_room, count),
            text_plural(s->slots_no_room, "copy is", "copies are"),
            text_plural(s->slots_no_room, "it", "them"));
    if (s->shards_too_near)
        add(r, HEALTH_WARN,
            "TOO_NEAR  %s has copies on one server, or in one rack or zone, so one failure can "
            "destroy them all; rebalancing separates the copies if the other servers have free "
            "space%s%s",
            health_share(s, s->shards_too_near, s->bytes_too_near, count),
            s->classes.count > 0 ? " in that class of disks" : "",
            s->holds_deletes && s->cold_bytes > 0
                ? "; cold files wait for: cairn meta restore --finish"
                : "");
    if (s->shards_full + s->shards_under + s->shards_unavailable == 0)
        add(r, HEALTH_WARN,
            "NOT_FORMED  no file can be written until enough chunkservers have joined; start the "
            "chunkservers, or add one with: sudo cairn token");
    if (s->trash_early_ns != 0 && wall_age_ms(s->trash_early_ns, s->time_ns) < 3600000)
        add(r, HEALTH_WARN,
            "TRASH_SHORT  free space is low, so files were purged from the trash early; delete "
            "files, add a disk, or shorten the retention with: cairn config set trash_keep");
    health_judge_backup(s, r);
    health_judge_offsite(s, r);
    health_judge_mirrors(s, r);
    health_judge_senders(s, r);
    health_judge_gateways(s, r);
    judge_clients(s, r);
    health_judge_clocks(s, r);
    health_judge_counters(s, r);
    health_judge_quotas(s, r);
    health_judge_snapshots(s, r);
    judge_targets(s, jobs, r);
    health_judge_copies(s, is_on_purpose, r);
    health_judge_jobs(s, jobs, r);
}

void health_judge(const struct msg_status_r *s, struct health_report *ret_report)
{
    health_judge_with_jobs(s, &(struct msg_job_list_r){.jobs = {.count = 0}}, ret_report);
}

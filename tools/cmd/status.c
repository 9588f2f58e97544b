/* cairn status, health, server ls, target ls. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/json.h"
#include "tools/cluster/admin.h"
#include "tools/cluster/member.h"
#include "tools/cmd/commands.h"
#include "tools/report/health.h"
#include "tools/report/job_text.h"
#include "tools/report/server_text.h"

static json_t *metas_json(const struct msg_status_r *s)
{
    json_t *list = json_array();
    struct slice cursor = s->metas.raw;
    struct rec_meta_status m;
    while (rec_meta_status_next(&cursor, &m))
        json_array_append_new(
            list, json_pack("{s:o s:o s:i s:b s:o s:o s:o}", "release",
                            m.release.size ? json_of_slice(m.release) : json_null(), "address",
                            json_of_slice(m.address), "id", (int)m.node, "up", m.up, "match_index",
                            json_of_number(m.match_index), "skew_ms",
                            m.up ? json_integer(m.skew_ms) : json_null(), "space",
                            json_of_space(m.space_level, m.space_free, m.space_place)));
    return list;
}

/* A last line without a code tells how many more there are. */
static json_t *problem_json(const struct health_line *line)
{
    const char *what = line->text + line->code_size;
    return json_pack("{s:o s:s s:o}", "code",
                     line->code_size ? json_stringn(line->text, line->code_size) : json_null(),
                     "health", health_name(line->health), "text",
                     json_of_text(what + strspn(what, " ")));
}

/* How far the scrubs of the disks that hold data are. */
struct scrub_state {
    unsigned percent;
    uint64_t age_ms; /* since the round that ended first; UINT64_MAX = some disk has had none */
};

static struct scrub_state scrub_state(const struct msg_status_r *s, const struct wire_figures *all)
{
    uint64_t held = all->chunk_bytes + all->stray_bytes, now_s = (uint64_t)s->time_ns / 1000000000;
    uint64_t oldest_s = held > 0 ? now_s : 0;
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    while (rec_target_status_next(&cursor, &t))
        if (t.figures.chunks > 0 && t.figures.scrub_ended_s < oldest_s)
            oldest_s = t.figures.scrub_ended_s;
    return (struct scrub_state){
        .percent = held > 0 ? (unsigned)((double)all->scrub_bytes * 100 / (double)held) : 0,
        .age_ms = oldest_s > 0 ? (now_s - oldest_s) * 1000 : UINT64_MAX};
}

static json_t *checked_json(const struct msg_status_r *s, const struct health_report *r)
{
    struct scrub_state scrub = scrub_state(s, &r->figures);
    struct health_note files = health_note(s, NOTE_FILES_CHECKED);
    return json_pack("{s:i s:o s:o s:o}", "scrub_percent", (int)scrub.percent, "scrub_age_ms",
                     scrub.age_ms == UINT64_MAX ? json_null() : json_of_number(scrub.age_ms),
                     "files_age_ms", files.is_written ? json_of_number(files.age_ms) : json_null(),
                     "damaged_files", json_of_number(files.count));
}

static void print_checked(const struct msg_status_r *s, const struct health_report *r)
{
    struct scrub_state scrub = scrub_state(s, &r->figures);
    struct health_note files = health_note(s, NOTE_FILES_CHECKED);
    char age[TEXT_SIZE], count[TEXT_SIZE];
    (void)printf("checked  blocks: %u %% of this round", scrub.percent);
    if (scrub.age_ms != UINT64_MAX)
        (void)printf(", the last ended %s ago", text_duration(scrub.age_ms, age));
    if (files.is_written)
        (void)printf("   files: %s ago, %s damaged\n", text_duration(files.age_ms, age),
                     text_count(files.count, count));
    else
        (void)printf("   files: not yet\n");
}

static json_t *status_json(const struct msg_status_r *s, const struct health_report *r)
{
    char uuid[UUID_TEXT_SIZE];
    json_t *problems = json_array();
    uuid_format(&s->cluster, uuid);
    for (unsigned i = 0; i < r->line_count; i++)
        json_array_append_new(problems, problem_json(&r->lines[i]));
    json_t *meta = json_pack(
        "{s:i s:o s:o s:o s:o s:o s:i s:o s:o s:o s:o s:s}", "leader", (int)s->leader, "term",
        json_of_number(s->term), "commit_index", json_of_number(s->commit_index), "applied_index",
        json_of_number(s->applied_index), "checkpoint_index", json_of_number(s->checkpoint_index),
        "checkpoint_age_ms",
        s->checkpoint_age_ms == UINT64_MAX ? json_null() : json_of_number(s->checkpoint_age_ms),
        "checkpoint_ms", (int)s->checkpoint_ms, "checkpoint_error",
        json_of_slice(s->checkpoint_error), "files", json_of_number(s->file_count), "directories",
        json_of_number(s->directory_count), "bytes", json_of_number(s->metadata_bytes), "space",
        space_level_name(s->space_level));
    json_t *replicas =
        json_pack("{s:i s:i s:i s:i s:i s:i s:o}", "wanted", s->copies, "shards",
                  (int)s->shard_count, "full", (int)s->shards_full, "under", (int)s->shards_under,
                  "last_copy", (int)s->shards_last_copy, "unavailable", (int)s->shards_unavailable,
                  "lost_chunks", json_of_number(r->figures.lost_chunks));
    json_t *repair =
        json_pack("{s:o s:o s:o s:o}", "resync_bytes", json_of_number(r->figures.resync_bytes),
                  "resync_chunks", json_of_number(r->figures.resync_chunks), "crc_errors",
                  json_of_number(r->figures.crc_errors), "blocks_repaired",
                  json_of_number(r->figures.blocks_repaired));
    return json_pack("{s:i s:i s:s s:s s:o s:o s:o s:o s:o s:o s:o s:i}", "version", 1, "level",
                     s->level, "cluster", uuid, "health", health_name(r->health), "problems",
                     problems, "meta", meta, "metaservers", metas_json(s), "replicas", replicas,
                     "repair", repair, "servers", servers_json(s), "deletes_pending",
                     json_of_number(s->deletes_pending), "clients", (int)s->session_count);
}

/* "4m12s ago (1.9 s)", "none yet", "FAILED, the last good one 2h05m ago" */
static void checkpoint_text(const struct msg_status_r *s, char ret_text[4 * TEXT_SIZE])
{
    char age[TEXT_SIZE], took[TEXT_SIZE];
    bool none = s->checkpoint_age_ms == UINT64_MAX;
    if (!none)
        (void)text_duration(s->checkpoint_age_ms, age);
    if (s->checkpoint_error.size)
        (void)snprintf(ret_text, 4 * TEXT_SIZE, "FAILED, %s%s%s",
                       none ? "there is none" : "the last good one ", none ? "" : age,
                       none ? "" : " ago");
    else if (none)
        (void)snprintf(ret_text, 4 * TEXT_SIZE, "none yet");
    else if (s->checkpoint_ms == 0)
        (void)snprintf(ret_text, 4 * TEXT_SIZE, "%s ago", age);
    else
        (void)snprintf(ret_text, 4 * TEXT_SIZE, "%s ago (%s)", age,
                       text_duration(s->checkpoint_ms, took));
}

struct releases {
    struct slice first, other; /* of the servers that were heard; `other` is empty if all agree */
    unsigned level_max;
};

static void note_release(struct releases *r, struct slice release, unsigned level_max)
{
    if (r->first.size == 0)
        r->first = release;
    else if (release.size != 0 && !slice_equal(release, r->first))
        r->other = release;
    if (level_max > r->level_max)
        r->level_max = level_max;
}

static void print_releases(const struct msg_status_r *s)
{
    struct releases r = {slice_str(""), slice_str(""), 0};
    struct rec_meta_status m;
    struct rec_target_status t;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        note_release(&r, m.release, m.level_max);
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        note_release(&r, t.release, t.level_max);
    (void)printf("release  %.*s%s%.*s   level %u%s\n", (int)r.first.size,
                 (const char *)r.first.data, r.other.size ? " and " : "", (int)r.other.size,
                 (const char *)r.other.data, s->level,
                 r.level_max > s->level ? "   an upgrade is not finished; see: cairn upgrade" : "");
}

static void print_status(const struct msg_status_r *s, const struct health_report *r)
{
    const struct wire_figures *f = &r->figures;
    uint64_t ours = f->chunk_bytes + f->stray_bytes;
    char uuid[UUID_TEXT_SIZE], a[TEXT_SIZE], b[TEXT_SIZE], c[TEXT_SIZE], d[TEXT_SIZE];
    char checkpoint[4 * TEXT_SIZE];
    uuid_format(&s->cluster, uuid);
    (void)printf("cluster  %s   %s\n", uuid, health_name(r->health));
    checkpoint_text(s, checkpoint);
    (void)printf("meta     %u/%u up   leader m%u (term %llu)   checkpoint %s\n", r->metas_up,
                 r->metas, s->leader, (unsigned long long)s->term, checkpoint);
    (void)printf(
        "         %s %s   %s %s   metadata %s   commit lag %llu\n", text_count(s->file_count, a),
        text_plural(s->file_count, "file", "files"), text_count(s->directory_count, b),
        text_plural(s->directory_count, "directory", "directories"),
        text_bytes(s->metadata_bytes, c), (unsigned long long)(s->commit_index - s->applied_index));
    (void)printf("data     %u/%u %s up   %u/%u %s up   %s in chunks\n", r->servers_up, r->servers,
                 text_plural(r->servers, "server", "servers"), r->targets_up, r->targets,
                 text_plural(r->targets, "disk", "disks"), text_bytes(ours, a));
    (void)printf("         disks: %s free of %s, %s used by others\n",
                 text_bytes(f->bytes_total - f->bytes_used, a), text_bytes(f->bytes_total, b),
                 text_bytes(f->bytes_used > ours ? f->bytes_used - ours : 0, c));
    (void)printf("replicas %u   shards: full %u  under %u  last-copy %u  unavailable %u  "
                 "lost chunks %llu\n",
                 s->copies, s->shards_full, s->shards_under, s->shards_last_copy,
                 s->shards_unavailable, (unsigned long long)f->lost_chunks);
    (void)printf("repair   resynced %s in %s %s   checksum errors %s   repaired %s\n",
                 text_bytes(f->resync_bytes, a), text_count(f->resync_chunks, b),
                 text_plural(f->resync_chunks, "chunk", "chunks"), text_count(f->crc_errors, c),
                 text_count(f->blocks_repaired, d));
    print_checked(s, r);
    (void)printf("clients  %u   deletes pending %llu\n", s->session_count,
                 (unsigned long long)s->deletes_pending);
    print_releases(s);
}

enum what { WHAT_STATUS, WHAT_SERVERS, WHAT_TARGETS, WHAT_HEALTH };

/* The leader's status says nothing of the checkpoints of others. Those that do not answer are in it
 * already, and are not waited for. */
static void judge_members(const char *cluster, const struct msg_status_r *s,
                          struct health_report *r)
{
    struct client_cluster named;
    struct rec_meta_status m;
    struct err_text why = {""};
    struct slice cursor = s->metas.raw;
    if (client_cluster_parse(cluster, &named, &why) != 0)
        return;
    while (rec_meta_status_next(&cursor, &m)) {
        char address[CLIENT_ADDRESS_SIZE];
        struct msg_meta_member_r said;
        struct bytes bytes = {0};
        (void)snprintf(address, sizeof address, "%.*s", (int)m.address.size,
                       (const char *)m.address.data);
        if (m.up && member_fetch(&named.key, address, &bytes, &said, &why) == 0)
            health_judge_member(&said, m.node == s->leader, r);
        bytes_release(&bytes);
    }
}

/* The answers that all of it is made of. */
struct state {
    struct bytes status_bytes, job_bytes;
    struct msg_status_r status;
    struct msg_job_list_r jobs; /* none when they cannot be had */
    struct health_report report;
};

static void fetch_jobs(struct blocking_client *client, struct state *s)
{
    struct err_text why = {""};
    if (admin_jobs(client, &s->job_bytes, &s->jobs, &why) != 0)
        s->jobs = (struct msg_job_list_r){.jobs = {.count = 0}};
}

static void show_state(const struct state *s, enum what what, bool json)
{
    const struct health_report *r = &s->report;
    if (json) {
        json_t *all = status_json(&s->status, r);
        json_object_set_new(all, "jobs", jobs_json(&s->status, &s->jobs));
        json_object_set_new(all, "checked", checked_json(&s->status, r));
        json_print(all);
    } else if (what == WHAT_STATUS) {
        print_status(&s->status, r);
        jobs_print_running(&s->status, &s->jobs);
        for (unsigned i = 0; i < r->line_count; i++)
            (void)printf("%s     %s\n", i == 0 ? "note" : "    ", r->lines[i].text);
    } else {
        (void)printf("%s\n", health_name(r->health));
        for (unsigned i = 0; i < r->line_count; i++)
            (void)printf("%s\n", r->lines[i].text);
    }
}

static void show_servers(const struct msg_status_r *s, enum what what, bool json)
{
    if (json)
        json_print(what == WHAT_SERVERS ? servers_json(s) : targets_json(s));
    else if (what == WHAT_SERVERS)
        servers_print(s);
    else
        targets_print(s);
}

static int show_once(struct blocking_client *client, const char *cluster, enum what what, bool json)
{
    struct state *s = calloc(1, sizeof *s);
    struct err_text why = {""};
    int code = EXIT_GOOD;
    int status = s ? status_fetch(client, &s->status_bytes, &s->status, &why) : -ERR_NO_MEMORY;
    if (status != 0) {
        code = complain(status, "no status from %s (%s)", cluster, why.text);
    } else if (what == WHAT_SERVERS || what == WHAT_TARGETS) {
        show_servers(&s->status, what, json);
    } else {
        fetch_jobs(client, s);
        health_judge(&s->status, &s->report);
        health_judge_jobs(&s->status, &s->jobs, &s->report);
        judge_members(cluster, &s->status, &s->report);
        show_state(s, what, json);
        if (what == WHAT_HEALTH)
            code = (int)s->report.health;
    }
    if (s) {
        bytes_release(&s->status_bytes);
        bytes_release(&s->job_bytes);
    }
    free(s);
    return code;
}

static int show(const struct arguments *a, enum what what)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *client;
    struct err_text why = {""};
    unsigned every = 0;
    bool json = a->is_json;
    int code = cluster_of(a, cluster);
    if (code != EXIT_GOOD)
        return code;
    if (what != WHAT_HEALTH && option_given(a, "watch") &&
        option_number(a, "watch", 2, 1, 3600, &every, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    code = connect_admin(cluster, &client);
    if (code != EXIT_GOOD)
        return code;
    do {
        if (every && isatty(STDOUT_FILENO))
            (void)printf("\033[H\033[2J");
        (void)fflush(stdout);
        code = show_once(client, cluster, what, json);
        (void)fflush(stdout);
        if (every)
            (void)sleep(every);
    } while (every);
    (void)blocking_stop(client);
    return code;
}

static int run_status(const struct arguments *a)
{
    return show(a, WHAT_STATUS);
}

const struct command command_status = {
    .name = "status",
    .run = run_status,
    .usage = "[--cluster X] [-o json] [-w [SECONDS]]",
    .summary = "show servers, space, replication, repair and problems",
    .examples = "cairn status --cluster ~/cairn-dev",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT, WATCH_OPTION},
};

static int run_health(const struct arguments *a)
{
    return show(a, WHAT_HEALTH);
}

const struct command command_health = {
    .name = "health",
    .run = run_health,
    .usage = "[--cluster X] [-o json]",
    .summary = "list problems; exit 0 = OK, 1 = WARN, 2 = ERR, 5 = no leader",
    .examples = "cairn health --cluster ~/cairn-dev || mail -s cairn root",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

static int run_server_ls(const struct arguments *a)
{
    return show(a, WHAT_SERVERS);
}

const struct command command_server_ls = {
    .name = "ls",
    .run = run_server_ls,
    .usage = "[--cluster X] [-o json]",
    .summary = "list the chunkservers",
    .examples = "cairn server ls --cluster ~/cairn-dev\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT, WATCH_OPTION},
};

static int run_target_ls(const struct arguments *a)
{
    return show(a, WHAT_TARGETS);
}

const struct command command_target_ls = {
    .name = "ls",
    .run = run_target_ls,
    .usage = "[--cluster X] [-o json]",
    .summary = "list the targets (the disks of the chunkservers)",
    .examples = "cairn target ls --cluster ~/cairn-dev\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT, WATCH_OPTION},
};

/* Takes one look at a cluster, and turns it into JSON (survey.h).
 *
 * survey_fetch gets the status and the jobs, and judges the health. It then adds what the status
 * lacks: the checkpoints of each metaserver, and the largest users if a disk is nearly full. The
 * rest of the file builds the parts of `cairn status -o json`. A figure that is not known is
 * null. */
#include "admin/report/survey.h"

#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "admin/text/json.h"
#include "admin/requests/admin.h"
#include "admin/requests/member.h"
#include "admin/report/job_text.h"
#include "admin/report/mirrors.h"
#include "admin/report/owners.h"
#include "admin/report/rebuild.h"
#include "admin/report/senders.h"
#include "admin/report/server_text.h"
#include "admin/report/tolerances.h"
#include "common/base/wall.h"

#include "common/base/banned.h"

/* Asks each metaserver that is up about its checkpoints, because the status has only the
 * leader's. Those that are down already have a line, and would only delay the answer. */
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

/* Answers "who is filling the disks?" in the first line about a full one. A key that may not see
 * names gets no answer. */
static void name_largest_users(struct blocking_client *client, struct health_report *r)
{
    enum { NAMED_MAX = 3 };
    struct owner_list list = {.count = 0};
    struct health_line *line = r->lines;
    while (line < r->lines + r->line_count && strncmp(line->text, "NEARLY_FULL ", 12) != 0)
        line++;
    if (line == r->lines + r->line_count)
        return;
    bool is_known = owners_fetch(client, OWNERS_WATCHED_MAX, &list, &(struct err_text){""}) == 0;
    owners_sort_by_usage(&list);
    for (size_t i = 0; is_known && list.is_complete && i < list.count && i < NAMED_MAX; i++) {
        char name[OWNER_TEXT_SIZE], bytes[TEXT_SIZE];
        const struct rec_owner_info *o = &list.items[i];
        size_t size = strlen(line->text);
        if (owner_kind(o->owner) == OWNER_USER && o->stored_bytes > 0)
            (void)snprintf(line->text + size, sizeof line->text - size, "%s%.40s (%s)",
                           i == 0 ? "; the largest users are " : ", ",
                           owner_text(&list, o->owner, name), text_bytes(o->stored_bytes, bytes));
    }
    owners_release(&list);
}

int survey_fetch(struct blocking_client *client, const char *cluster, struct survey *s,
                 struct err_text *why)
{
    struct err_text ignored = {""};
    int status = status_fetch(client, &s->status_bytes, &s->status, why);
    if (status != 0)
        return status;
    if (admin_jobs(client, &s->job_bytes, &s->jobs, &ignored) != 0)
        s->jobs = (struct msg_job_list_r){.jobs = {.count = 0}};
    health_judge_with_jobs(&s->status, &s->jobs, &s->report);
    judge_members(cluster, &s->status, &s->report);
    name_largest_users(client, &s->report);
    return 0;
}

void survey_release(struct survey *s)
{
    bytes_release(&s->status_bytes);
    bytes_release(&s->job_bytes);
    health_release(&s->report);
}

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

json_t *problems_json(const struct health_report *r)
{
    json_t *list = json_array();
    for (unsigned i = 0; i < r->line_count; i++) {
        const struct health_line *line = &r->lines[i];
        const char *what = line->text + line->code_size;
        json_array_append_new(
            list,
            json_pack("{s:o s:s s:b s:o s:o}", "code", json_stringn(line->text, line->code_size),
                      "health", health_name(line->health), "at_risk", line->is_at_risk, "server",
                      line->server[0] ? json_of_text(line->server) : json_null(), "text",
                      json_of_text(what + strspn(what, " "))));
    }
    return list;
}

struct scrub_state scrub_state(const struct msg_status_r *s, const struct wire_figures *all)
{
    uint64_t held = all->chunk_bytes + all->stray_bytes;
    uint64_t oldest_ms = held > 0 ? 0 : UINT64_MAX;
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    while (rec_target_status_next(&cursor, &t)) {
        int64_t ended_ns;
        bool has_ended = t.figures.scrub_ended_s != 0 &&
                         !ckd_mul(&ended_ns, t.figures.scrub_ended_s, 1000000000);
        uint64_t age_ms = has_ended ? wall_age_ms(ended_ns, s->time_ns) : UINT64_MAX;
        if (t.figures.chunks > 0 && age_ms > oldest_ms)
            oldest_ms = age_ms;
    }
    return (struct scrub_state){
        .percent = held > 0 ? (unsigned)((double)all->scrub_bytes * 100 / (double)held) : 0,
        .age_ms = oldest_ms};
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

uint64_t trash_age_ms(const struct msg_status_r *s)
{
    int64_t age_ns = s->trash_names > 0 ? s->time_ns - s->trash_oldest_ns : 0;
    return age_ns > 0 ? (uint64_t)age_ns / 1000000 : 0;
}

static json_t *trash_json(const struct msg_status_r *s)
{
    return json_pack(
        "{s:o s:o s:o s:o}", "names", json_of_number(s->trash_names), "bytes",
        json_of_number(s->trash_bytes), "oldest_age_ms", json_of_number(trash_age_ms(s)), "keep_ms",
        s->trash_keep_ms == UINT64_MAX ? json_null() : json_of_number(s->trash_keep_ms));
}

static json_t *cold_json(const struct msg_status_r *s)
{
    return json_pack("{s:o s:o s:o s:o s:o s:o}", "bytes", json_of_number(s->cold_bytes),
                     "due_bytes", json_of_number(s->cold_due_bytes), "blocked_bytes",
                     json_of_number(s->cold_stuck_bytes), "part_bytes",
                     json_of_number(s->cold_part_bytes), "replica_bytes",
                     json_of_number(s->cold_replica_bytes), "spare_disks",
                     s->cold_bytes ? json_integer(s->cold_spare) : json_null());
}

/* Null while the space of that layout's class is not known. */
static json_t *space_json(const struct msg_status_r *s, uint8_t layout, uint64_t bytes)
{
    return s->unknown_classes >> layout_class(layout) & 1 ? json_null() : json_of_number(bytes);
}

static json_t *classes_json(const struct msg_status_r *s)
{
    json_t *list = json_array();
    struct rec_class_room c;
    for (struct slice at = s->classes.raw; rec_class_room_next(&at, &c);)
        json_array_append_new(
            list, json_pack("{s:s s:o s:o s:o}", "class", disk_class_name(layout_class(c.layout)),
                            "total_bytes", space_json(s, c.layout, c.total), "free_bytes",
                            space_json(s, c.layout, c.free), "needs",
                            c.needs.size > 0 ? json_of_slice(c.needs) : json_null()));
    return list;
}

static json_t *room_json(const struct msg_status_r *s)
{
    return json_pack("{s:i s:o s:o s:o s:s s:o}", "replicas", layout_copies(s->room_layout),
                     "total_bytes", space_json(s, s->room_layout, s->room_total), "free_bytes",
                     space_json(s, s->room_layout, s->room_free), "unusable_bytes",
                     json_of_number(s->unusable_bytes), "class",
                     disk_class_name(layout_class(s->room_layout)), "classes", classes_json(s));
}

static json_t *backups_json(const struct msg_status_r *s)
{
    struct health_note metadata = health_note(s, NOTE_BACKUP);
    uint64_t offsite_ms = 0;
    bool has_offsite = health_offsite_age(s, &offsite_ms);
    return json_pack("{s:o s:o}", "metadata_age_ms",
                     metadata.is_written ? json_of_number(metadata.age_ms) : json_null(),
                     "offsite_age_ms", has_offsite ? json_of_number(offsite_ms) : json_null());
}

static json_t *snapshot_sums_json(const struct msg_status_r *s)
{
    return json_pack("{s:o s:o s:o}", "count", json_of_number(s->snapshot_count), "held_bytes",
                     json_of_number(s->snapshot_bytes), "schedules_late",
                     json_of_number(s->schedules_late));
}

static json_t *status_json(const struct msg_status_r *s, const struct health_report *r)
{
    char uuid[UUID_TEXT_SIZE];
    uuid_format(&s->cluster, uuid);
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
                     problems_json(r), "meta", meta, "metaservers", metas_json(s), "replicas",
                     replicas, "repair", repair, "servers", servers_json(s), "deletes_pending",
                     json_of_number(s->deletes_pending), "clients", (int)s->session_count);
}

json_t *survey_json(const struct survey *s)
{
    json_t *all = status_json(&s->status, &s->report);
    json_object_set_new(all, "jobs", jobs_json(&s->status, &s->jobs));
    json_object_set_new(all, "rebuild", rebuild_status_json(&s->status));
    json_object_set_new(all, "checked", checked_json(&s->status, &s->report));
    json_object_set_new(all, "room", room_json(&s->status));
    json_object_set_new(all, "cold", cold_json(&s->status));
    json_object_set_new(all, "bundles",
                        json_pack("{s:o s:o s:o}", "count", json_of_number(s->status.bundle_count),
                                  "files", json_of_number(s->status.packed_count), "dead_bytes",
                                  json_of_number(s->status.bundle_dead_bytes)));
    json_object_set_new(all, "tolerance", tolerances_json(&s->status));
    json_object_set_new(all, "trash", trash_json(&s->status));
    json_object_set_new(all, "snapshots", snapshot_sums_json(&s->status));
    json_object_set_new(all, "backups", backups_json(&s->status));
    json_object_set_new(all, "mirror", mirrors_json(&s->status));
    json_object_set_new(all, "alert_senders", senders_json(&s->status));
    return all;
}

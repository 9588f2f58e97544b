/* The metrics of `cairn web`. docs/reference/metrics.md explains them.
 *
 * What is not known now is left out, so that Prometheus takes no old figure for a new one.
 *
 * A *family* is one Prometheus metric with all its samples, which must be written together. The
 * *watch* holds the last *look*, the result of one query of the cluster. Health is always
 * written; all other families need a current look. A disk or session whose `heard_ms` is
 * UINT32_MAX has not reported to this leader yet, so it has no figures. */
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/escape.h"
#include "common/base/xalloc.h"
#include "admin/report/job_text.h"
#include "admin/report/mirrors.h"
#include "services/web/exposition.h"
#include "services/web/replies.h"

#include "common/base/banned.h"

/* A family with one sample for each row of a table; `offset` is of a uint64_t in the row. */
struct column {
    const char *name, *type, *help;
    size_t offset;
};

#define FIGURE(name) offsetof(struct wire_figures, name)
static const struct column disk_columns[] = {
    {"disk_size_bytes", "gauge", "Size of the disk.", FIGURE(bytes_total)},
    {"disk_used_bytes", "gauge", "Space used on the disk, including data of other programs.",
     FIGURE(bytes_used)},
    {"disk_reserve_bytes", "gauge",
     "Reserved space. A disk with less free space accepts no new data.", FIGURE(bytes_reserve)},
    {"disk_inodes", "gauge", "Total inodes of the disk; 0 means no limit.", FIGURE(inodes_total)},
    {"disk_free_inodes", "gauge", "Free inodes of the disk. Each chunk needs one inode.",
     FIGURE(inodes_free)},
    {"disk_chunks", "gauge", "Chunks that the disk stores, excluding stray chunks.",
     FIGURE(chunks)},
    {"disk_chunk_bytes", "gauge", "Space used by the disk's chunks, excluding stray chunks.",
     FIGURE(chunk_bytes)},
    {"disk_lost_chunks", "gauge", "Chunks with bytes that no server has.", FIGURE(lost_chunks)},
    {"disk_stray_chunks", "gauge",
     "Stray chunks: old copies of data that has moved to another disk.", FIGURE(stray_chunks)},
    {"disk_stray_bytes", "gauge", "Space used by stray chunks.", FIGURE(stray_bytes)},
    {"disk_read_bytes_total", "counter", "Bytes read from the disk.", FIGURE(read_bytes)},
    {"disk_written_bytes_total", "counter", "Bytes written to the disk.", FIGURE(write_bytes)},
    {"disk_resync_bytes_total", "counter", "Bytes copied by rebuilds, drains and rebalancing.",
     FIGURE(resync_bytes)},
    {"disk_resync_chunks_total", "counter", "Chunks copied by rebuilds, drains and rebalancing.",
     FIGURE(resync_chunks)},
    {"disk_checksum_errors_total", "counter", "Blocks that failed their checksum.",
     FIGURE(crc_errors)},
    {"disk_repaired_blocks_total", "counter", "Corrupt blocks that were repaired.",
     FIGURE(blocks_repaired)},
    {"disk_scrubbed_bytes", "gauge", "Bytes read by the current scrub pass.", FIGURE(scrub_bytes)},
    {"disk_scrub_end_timestamp_seconds", "gauge", "When the last scrub pass ended; 0 means never.",
     FIGURE(scrub_ended_s)},
    {"disk_moved_bytes", "gauge",
     "Estimated size of the old copies of moved data, which are kept for a day.",
     FIGURE(moved_bytes)},
};
enum { DISK_COLUMNS = sizeof disk_columns / sizeof disk_columns[0] };
static_assert(DISK_COLUMNS * sizeof(uint64_t) == sizeof(struct wire_figures),
              "each of TARGET_FIGURES needs a row");

#define LOAD(name) offsetof(struct wire_load, name)
static const struct column session_columns[] = {
    {"session_read_bytes_total", "counter", "Bytes read through the mount.", LOAD(read_bytes)},
    {"session_written_bytes_total", "counter", "Bytes written through the mount.",
     LOAD(write_bytes)},
    {"session_errors_total", "counter", "Operations that failed because of a cluster error.",
     LOAD(errors)},
};

#define OWNER(name) offsetof(struct rec_owner_info, name)
static const struct column owner_columns[] = {
    {"owner_used_bytes", "gauge", "Total size of the files of a user or group.", OWNER(bytes)},
    {"owner_limit_bytes", "gauge", "Size limit of a user or group; 0 means no limit.",
     OWNER(bytes_max)},
    {"owner_used_files", "gauge", "Number of files and directories of a user or group.",
     OWNER(files)},
    {"owner_limit_files", "gauge", "File limit of a user or group; 0 means no limit.",
     OWNER(files_max)},
    {"owner_disk_bytes", "gauge", "Disk space that the files of a user or group take.",
     OWNER(stored_bytes)},
};

#define QUOTA(name) offsetof(struct rec_quota_info, name)
static const struct column quota_columns[] = {
    {"quota_used_bytes", "gauge", "Total size of the files below the directory.", QUOTA(bytes)},
    {"quota_limit_bytes", "gauge", "Size limit of the quota; 0 means no limit.", QUOTA(bytes_max)},
    {"quota_used_files", "gauge", "Number of files and directories below the directory.",
     QUOTA(files)},
    {"quota_limit_files", "gauge", "File limit of the quota; 0 means no limit.", QUOTA(files_max)},
};

static double value_at(const void *row, size_t offset)
{
    uint64_t value;
    memcpy(&value, (const char *)row + offset, sizeof value);
    return (double)value;
}

static void single(struct exposition *e, const char *name, const char *type, const char *help,
                   double value)
{
    expose_family(e, name, type, help);
    expose(e, NULL, value);
}

/* One sample with one label. */
static void labelled(struct exposition *e, const char *label, const char *text, double value)
{
    struct bytes labels = {0};
    label_add(&labels, label, slice_str(text));
    expose(e, &labels, value);
    bytes_release(&labels);
}

static const char *meta_name(uint32_t node, char ret_name[TEXT_SIZE])
{
    (void)snprintf(ret_name, TEXT_SIZE, "m%u", node);
    return ret_name;
}

static void release_labels(struct bytes *take_labels, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        bytes_release(&take_labels[i]);
    free(take_labels);
}

/* ---- also without a leader ---- */

static bool is_same_problem(const struct health_line *a, const struct health_line *b)
{
    return a->health == b->health && strncmp(a->text, b->text, a->code_size + 1) == 0 &&
           strcmp(a->server, b->server) == 0;
}

/* Equal problems have equal labels, so they make one sample, whose value is their number. */
static void write_problems(struct exposition *e, const struct health_report *r)
{
    static const char *const severities[] = {"info", "warning", "critical"};
    struct bytes labels = {0};
    single(e, "health", "gauge", "0 is HEALTH_OK, 1 HEALTH_WARN, 2 HEALTH_ERR.", r->health);
    expose_family(e, "problem", "gauge",
                  "Number of problems in cairn health with this code and server.");
    for (unsigned i = 0; i < r->line_count; i++) {
        const struct health_line *line = &r->lines[i];
        unsigned earlier = 0, count = 0;
        for (unsigned k = 0; k < r->line_count; k++) {
            bool is_same = is_same_problem(line, &r->lines[k]);
            count += is_same;
            earlier += is_same && k < i;
        }
        bytes_clear(&labels);
        label_add(&labels, "code", slice_of(line->text, line->code_size));
        label_add(&labels, "server", slice_str(line->server));
        label_add(&labels, "severity", slice_str(severities[line->health]));
        if (earlier == 0)
            expose(e, &labels, count);
    }
    bytes_release(&labels);
}

static void write_watch(struct exposition *e, const struct watch *w)
{
    char name[TEXT_SIZE];
    single(e, "up", "gauge", "1 if the leader responds. Otherwise most other metrics are absent.",
           watch_current(w) != NULL);
    if (w->last)
        single(e, "status_age_seconds", "gauge", "Time since the leader last responded.",
               (double)(loop_now_ms() - w->last->at_ms) / 1000);
    write_problems(e, watch_health(w));
    expose_family(e, "metaserver_up", "gauge", "1 if the metaserver responds.");
    for (const struct probe_meta *m = w->metas.items; m < w->metas.items + w->metas.count; m++)
        labelled(e, "server", m->node ? meta_name(m->node, name) : m->address, m->is_up);
}

/* ---- by the leader ---- */

/* The next three functions give one figure of a standby's copy, for write_copies. A negative
 * value is left out. */
static double age_of_copy(const struct msg_status_r *s, const struct rec_standby *copy)
{
    return copy->complete_ns != 0 ? (double)mirrors_age_ms(s, copy->complete_ns) / 1000 : -1;
}

static double completeness_of_copy(const struct msg_status_r *s, const struct rec_standby *copy)
{
    (void)s;
    return mirrors_is_complete(copy);
}

static double share_of_copy(const struct msg_status_r *s, const struct rec_standby *copy)
{
    (void)s;
    return mirrors_share(copy);
}

/* Writes one sample for each standby's copy. On a standby, its own copy has an empty label. */
static void write_copies(struct exposition *e, const struct msg_status_r *s,
                         double (*value)(const struct msg_status_r *, const struct rec_standby *))
{
    char name[TABLE_CELL_MAX];
    struct rec_standby one = mirrors_own_copy(s);
    if (mirrors_site(s).role == SITE_STANDBY && value(s, &one) >= 0)
        labelled(e, "standby", "", value(s, &one));
    for (struct slice at = s->standbys.raw; rec_standby_next(&at, &one);)
        if (value(s, &one) >= 0)
            labelled(e, "standby", escape_text(one.name, name, sizeof name), value(s, &one));
}

static void write_mirrors(struct exposition *e, const struct msg_status_r *s)
{
    struct rec_site site = mirrors_site(s);
    if (site.role == SITE_PRIMARY && s->standbys.count == 0)
        return;
    single(e, "mirror_primary", "gauge", "1 if this cluster accepts writes, 0 if it does not.",
           site.role == SITE_PRIMARY);
    expose_family(e, "mirror_age_seconds", "gauge", "Age of a standby's newest copy.");
    write_copies(e, s, age_of_copy);
    expose_family(e, "mirror_complete", "gauge",
                  "1 if each mirrored file can be read in that copy.");
    write_copies(e, s, completeness_of_copy);
    expose_family(e, "mirror_share_ratio", "gauge",
                  "Share of the primary's data that is mirrored.");
    write_copies(e, s, share_of_copy);
}

static void write_cluster(struct exposition *e, const struct msg_status_r *s)
{
    struct health_note backup = health_note(s, NOTE_BACKUP);
    struct health_note offsite = health_note(s, NOTE_OFFSITE);
    struct health_note checked = health_note(s, NOTE_FILES_CHECKED);
    single(e, "level", "gauge",
           "Version of the cluster's data formats, which cairn upgrade finish raises.", s->level);
    single(e, "files", "gauge", "Files in the cluster.", (double)s->file_count);
    single(e, "directories", "gauge", "Directories in the cluster.", (double)s->directory_count);
    single(e, "trash_names", "gauge", "Files and directories in the trash.",
           (double)s->trash_names);
    single(e, "trash_bytes", "gauge", "Space used by the trash, including all replicas.",
           (double)s->trash_bytes);
    single(e, "trash_oldest_age_seconds", "gauge", "Age of the oldest entry in the trash.",
           (double)trash_age_ms(s) / 1000);
    if (s->cold_bytes > 0) {
        single(e, "cold_bytes", "gauge", "Size of the erasure-coded (cold) data.",
               (double)s->cold_bytes);
        single(e, "cold_part_bytes", "gauge", "Raw space used by cold data.",
               (double)s->cold_part_bytes);
        single(e, "cold_spare_disks", "gauge",
               "Further disk failures that the weakest stripe survives.", (double)s->cold_spare);
    }
    single(e, "bundles", "gauge", "Bundles of small files.", (double)s->bundle_count);
    single(e, "packed_files", "gauge", "Small files in bundles.", (double)s->packed_count);
    single(e, "bundle_dead_bytes", "gauge",
           "Size of the removed files that bundles hold until they are compacted.",
           (double)s->bundle_dead_bytes);
    single(e, "cold_due_bytes", "gauge", "Size of the files whose cold rule has yet to be applied.",
           (double)s->cold_due_bytes);
    single(e, "cold_blocked_bytes", "gauge",
           "Size of the files to which their cold rule cannot be applied.",
           (double)s->cold_stuck_bytes);
    single(e, "snapshots", "gauge", "Snapshots of all directories.", s->snapshot_count);
    single(e, "snapshot_held_bytes", "gauge",
           "Space that only snapshots use, including all replicas.", (double)s->snapshot_bytes);
    single(e, "snapshot_schedules_late", "gauge", "Schedules whose last snapshot has failed.",
           s->schedules_late);
    single(e, "metadata_bytes", "gauge", "Size of the metadata.", (double)s->metadata_bytes);
    single(e, "sessions", "gauge", "Client sessions: mounts and running tools.", s->session_count);
    single(e, "pending_deletes", "gauge",
           "Deletions that the chunkservers have not yet carried out.", (double)s->deletes_pending);
    single(e, "raft_term", "gauge", "Raft term, which increases with each leader election.",
           (double)s->term);
    single(e, "raft_committed_entries_total", "counter", "Committed entries of the Raft log.",
           (double)s->commit_index);
    expose_family(e, "shards", "gauge", "Shards by replication state.");
    labelled(e, "state", "full", s->shards_full);
    labelled(e, "state", "under_replicated", s->shards_under);
    labelled(e, "state", "unavailable", s->shards_unavailable);
    single(e, "last_copy_shards", "gauge", "Degraded shards with no redundancy left.",
           s->shards_last_copy);
    if (s->checkpoint_age_ms != UINT64_MAX)
        single(e, "checkpoint_age_seconds", "gauge", "Time since the leader's last checkpoint.",
               (double)s->checkpoint_age_ms / 1000);
    write_mirrors(e, s);
    if (offsite.is_written && offsite.count > 0)
        single(e, "offsite_age_seconds", "gauge", "Time since the last complete off-site backup.",
               (double)offsite.age_ms / 1000);
    if (backup.is_written)
        single(e, "backup_age_seconds", "gauge", "Time since the last backup of the metadata.",
               (double)backup.age_ms / 1000);
    if (!checked.is_written)
        return;
    single(e, "file_check_age_seconds", "gauge", "Time since cairn damage ls last ran.",
           (double)checked.age_ms / 1000);
    single(e, "damaged_files", "gauge", "Damaged files found by the last file check.",
           (double)checked.count);
}

static void write_classes(struct exposition *e, const struct msg_status_r *s)
{
    struct rec_class_room c;
    if (s->classes.count == 0)
        return;
    expose_family(e, "class_room_bytes", "gauge",
                  "Usable capacity of a class of disks, as df shows it.");
    for (struct slice at = s->classes.raw; rec_class_room_next(&at, &c);)
        if (!(s->unknown_classes >> layout_class(c.layout) & 1))
            labelled(e, "class", disk_class_name(layout_class(c.layout)), (double)c.total);
    expose_family(e, "class_room_free_bytes", "gauge", "Usable free space of a class of disks.");
    for (struct slice at = s->classes.raw; rec_class_room_next(&at, &c);)
        if (!(s->unknown_classes >> layout_class(c.layout) & 1))
            labelled(e, "class", disk_class_name(layout_class(c.layout)), (double)c.free);
}

static void write_metas(struct exposition *e, const struct msg_status_r *s)
{
    struct rec_meta_status m;
    char name[TEXT_SIZE];
    expose_family(e, "metaserver_leader", "gauge", "1 for the leader.");
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        labelled(e, "server", meta_name(m.node, name), m.node == s->leader);
    expose_family(e, "metaserver_lag_entries", "gauge",
                  "Committed log entries that the metaserver has not received yet.");
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        labelled(e, "server", meta_name(m.node, name),
                 m.match_index < s->commit_index ? (double)(s->commit_index - m.match_index) : 0);
    expose_family(e, "metaserver_free_bytes", "gauge",
                  "Free space for metadata on the metaserver.");
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (m.up && m.space_level < SPACE_UNHEARD)
            labelled(e, "server", meta_name(m.node, name), (double)m.space_free);
}

/* Returns the labels of each disk. They include its number, because a replaced disk and its
 * replacement have the same name. */
static struct bytes *label_disks(const struct look *l, const struct server_row *servers)
{
    struct bytes *labels = xcalloc(l->disk_count + 1, sizeof *labels);
    for (unsigned i = 0; i < l->disk_count; i++) {
        char number[TEXT_SIZE];
        const struct server_row *server = servers;
        while (!is_same_server(&server->sum, &l->disks[i]))
            server++;
        (void)snprintf(number, sizeof number, "%u", l->disks[i].target);
        label_add(&labels[i], "server", slice_str(server->name));
        label_add(&labels[i], "disk", l->disks[i].name);
        label_add(&labels[i], "id", slice_str(number));
        if (l->survey.status.classes.count > 0)
            label_add(&labels[i], "class", slice_str(disk_class_name(l->disks[i].disk_class)));
    }
    return labels;
}

static bool is_heard(const struct rec_target_status *t)
{
    return t->state == TARGET_UP && t->heard_ms != UINT32_MAX;
}

static void write_disks(struct exposition *e, const struct look *l)
{
    unsigned server_count;
    struct server_row *servers = servers_of(&l->survey.status, &server_count);
    struct bytes *labels = label_disks(l, servers);
    free(servers);
    expose_family(e, "disk_up", "gauge", "1 if the disk is up.");
    for (unsigned i = 0; i < l->disk_count; i++)
        expose(e, &labels[i], l->disks[i].state == TARGET_UP);
    for (const struct column *c = disk_columns; c < disk_columns + DISK_COLUMNS; c++) {
        expose_family(e, c->name, c->type, c->help);
        for (unsigned i = 0; i < l->disk_count; i++)
            if (is_heard(&l->disks[i]))
                expose(e, &labels[i], value_at(&l->disks[i].figures, c->offset));
    }
    expose_family(e, "disk_operation_duration_seconds", "histogram", "Latency of disk operations.");
    for (unsigned i = 0; i < l->disk_count; i++)
        if (is_heard(&l->disks[i]))
            expose_latency(e, &labels[i], &l->disks[i].disk_latency);
    expose_family(e, "disk_clock_skew_seconds", "gauge",
                  "Clock of the disk's host minus the leader's clock.");
    for (unsigned i = 0; i < l->disk_count; i++)
        if (is_heard(&l->disks[i]))
            expose(e, &labels[i], (double)l->disks[i].skew_ms / 1000);
    expose_family(e, "disk_info", "gauge",
                  "Always 1; the labels give the disk's condition and release.");
    for (unsigned i = 0; i < l->disk_count; i++) {
        label_add(&labels[i], "condition", slice_str(target_condition(&l->disks[i])));
        label_add(&labels[i], "release", l->disks[i].release);
        expose(e, &labels[i], 1);
    }
    release_labels(labels, l->disk_count);
}

static void write_clients(struct exposition *e, const struct wire_load *total)
{
    single(e, "client_read_bytes_total", "counter", "Bytes read by all clients.",
           (double)total->read_bytes);
    single(e, "client_written_bytes_total", "counter", "Bytes written by all clients.",
           (double)total->write_bytes);
    single(e, "client_errors_total", "counter",
           "Operations that failed because of a cluster error.", (double)total->errors);
    expose_family(e, "client_call_duration_seconds", "histogram",
                  "Latency of the operations of all clients.");
    expose_latency(e, NULL, &total->latency);
}

/* Only mounts: each run of a tool would make new series. The totals have the tools, too. */
static void write_sessions(struct exposition *e, const struct look *l)
{
    struct bytes *labels = xcalloc(l->session_count + 1, sizeof *labels);
    for (unsigned i = 0; i < l->session_count; i++) {
        const struct rec_session_info *s = &l->sessions[i];
        char number[TEXT_SIZE];
        if (s->mount.size == 0 || s->heard_ms == UINT32_MAX)
            continue;
        (void)snprintf(number, sizeof number, "%llu", (unsigned long long)s->session);
        label_add(&labels[i], "name", s->name);
        label_add(&labels[i], "mount", s->mount);
        label_add(&labels[i], "session", slice_str(number));
    }
    for (size_t c = 0; c < sizeof session_columns / sizeof session_columns[0]; c++) {
        expose_family(e, session_columns[c].name, session_columns[c].type, session_columns[c].help);
        for (unsigned i = 0; i < l->session_count; i++)
            if (labels[i].size > 0)
                expose(e, &labels[i], value_at(&l->sessions[i].load, session_columns[c].offset));
    }
    expose_family(e, "session_call_duration_seconds", "histogram",
                  "Latency of the operations of one mount.");
    for (unsigned i = 0; i < l->session_count; i++)
        if (labels[i].size > 0)
            expose_latency(e, &labels[i], &l->sessions[i].load.latency);
    release_labels(labels, l->session_count);
}

/* Prometheus keeps the label `job` for itself. */
static void write_jobs(struct exposition *e, const struct msg_job_list_r *jobs)
{
    struct rec_job_info job;
    char name[JOB_NAME_MAX];
    expose_family(e, "job_progress_ratio", "gauge",
                  "Progress of a running or paused job, from 0 to 1.");
    for (struct slice at = jobs->jobs.raw; rec_job_info_next(&at, &job);)
        if (job.state == JOB_RUNNING || job.state == JOB_PAUSED)
            labelled(e, "id", job_name(job.kind, job.job, name),
                     progress_of(&job).permille / 1000.0);
}

static void write_quotas(struct exposition *e, struct slice quotas)
{
    struct rec_quota_info q;
    struct bytes labels = {0};
    for (size_t i = 0; i < sizeof quota_columns / sizeof *quota_columns; i++) {
        const struct column *c = &quota_columns[i];
        expose_family(e, c->name, c->type, c->help);
        for (struct slice at = quotas; rec_quota_info_next(&at, &q); bytes_clear(&labels)) {
            label_add(&labels, "path", q.path);
            expose(e, &labels, value_at(&q, c->offset));
        }
    }
    bytes_release(&labels);
}

static void write_owners(struct exposition *e, const struct owner_list *list)
{
    enum { SERIES_MAX = 1000 }; /* of each kind: the largest */
    struct bytes labels = {0};
    for (size_t i = 0; i < sizeof owner_columns / sizeof *owner_columns; i++) {
        const struct column *c = &owner_columns[i];
        unsigned counts[OWNER_KINDS] = {0};
        expose_family(e, c->name, c->type, c->help);
        for (size_t n = 0; n < list->count; n++, bytes_clear(&labels)) {
            const struct rec_owner_info *o = &list->items[n];
            char id[TEXT_SIZE], export_id[TEXT_SIZE];
            if (!owner_is_used(o) || counts[owner_kind(o->owner)]++ >= SERIES_MAX)
                continue;
            (void)snprintf(id, sizeof id, "%u", owner_id(o->owner));
            (void)snprintf(export_id, sizeof export_id, "%u", owner_export(o->owner));
            label_add(&labels, "kind",
                      slice_str(owner_kind(o->owner) == OWNER_USER ? "user" : "group"));
            label_add(&labels, "id", slice_str(id));
            label_add(&labels, "export_id", slice_str(export_id));
            expose(e, &labels, value_at(o, c->offset));
        }
    }
    bytes_release(&labels);
}

void metrics_write(const struct watch *w, struct bytes *out)
{
    struct exposition e = {.out = out};
    const struct look *look = watch_current(w);
    write_watch(&e, w);
    if (!look)
        return;
    write_cluster(&e, &look->survey.status);
    write_classes(&e, &look->survey.status);
    write_metas(&e, &look->survey.status);
    write_disks(&e, look);
    write_clients(&e, &look->session_list.total);
    write_sessions(&e, look);
    write_jobs(&e, &look->survey.jobs);
    write_quotas(&e, bytes_slice(&look->quotas));
    write_owners(&e, &look->owners);
}

/* The last known space of each disk (last_figures.h).
 *
 * The leader takes it from heartbeats, and sends it to the other metaservers. Each keeps it in the
 * file disks.figures, so it outlives a change of leader and a power cut. It is not in the log,
 * because it changes all the time, and no command depends on it.
 *
 * Two facts travel with the space, because a new leader needs them, too. The *progress* of each
 * disk's process shows if its machine is reverted (H8). `has_met_all` ends the wait for disks
 * that could show a rollback of the metaservers (rollback_wait.h). Only a running metaserver can
 * pass it on, never the file.
 *
 * Files can be removed while their disks are away. The figures follow that, or a program that
 * removes files until enough is free would never stop.
 *
 * So `known` can show less use than the disk itself reports. A disk passes through these states:
 *   1. While it is away, follow_deletes takes its share of all removals off `known`.
 *   2. After its return it is *behind*: it still has the removed chunks. Only what it gains counts,
 *      until it is in sync and has made the queued deletes (keep_deletes, follow_returns).
 *   3. Its resync has moved some of those chunks to its directory trash/. These bytes are
 *      *quarantined*, and count as free until the disk purges them (keep_quarantined).
 *
 * For example, a disk goes down with 100 GB used, and its share of the removals is then 30 GB.
 * `known` says 70 GB. It returns and reports 100 GB, and `known` stays at 70 GB. After 5 GB of new
 * writes `known` says 75 GB. So df does not take back space that it has shown as free.
 *
 * The last section gives df the figures of all disks, and estimates those that are not known. */
#include "config.h"
#include "metaserver/targets/last_figures.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"
#include "common/wire/prim.h"
#include "metaserver/cluster/summary.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/store/log_files.h"
#include "metaserver/targets/rollback_wait.h"

#include "common/base/banned.h"

#define FILE_NAME "disks.figures"

enum {
    SEND_EVERY_MS = 5000,
    STEPS = 1000,       /* the file is written when a disk's use has changed by one such part */
    MEASURED_MS = 2000, /* a delete shows in the heartbeats within this time */
    DELETES_MAX_MS = 600000,    /* garbage that stays for longer waits for other disks */
    TRASH_MEASURED_MS = 120000, /* and so does the size of the disk's trash/ */
    CRC_BYTES = 4,
    FILE_BYTES_MAX = 512 * TARGET_COUNT_MAX, /* a record has less than half of that */
};

struct disk {
    struct rec_disk_figures known;
    /* The rest is the leader's. A disk is *behind* from its absence until it has made the deletes
     * that `known` already shows. */
    struct wire_figures heard; /* in its last heartbeat; zero = none in this term */
    bool is_behind;
    uint64_t unsynced_ms;  /* when it was last away or out of sync */
    uint64_t garbage_made; /* the deletes that the cluster had ever queued by then */
    uint64_t deleting_ms;  /* when one of those deletes was last seen in the queue */
    uint64_t quarantined;  /* of the bytes that df has shown as free: still in its trash/ */
};

struct last_figures {
    const char *directory;
    struct map disks;              /* target -> struct disk */
    uint64_t deleted[CLASS_COUNT]; /* leader: the part of fs_freed that `disks` has followed */
    uint64_t send_at_ms;
    struct work_pool *pool;
    struct work work;
    struct bytes file; /* not empty: the worker is writing it */
    uint32_t outline;  /* of the file; 0 = it must be written */
    bool has_failed;   /* the last write */
    bool has_met_all;  /* as in meta_disks */
};

/* ---- the file ---- */

static int open_directory(const struct last_figures *all)
{
    int fd = open(all->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 ? err_from_errno(errno) : fd;
}

static void write_run(struct work *work)
{
    struct last_figures *all = CONTAINER_OF(work, struct last_figures, work);
    int fd = open_directory(all);
    work->status = fd < 0 ? fd : log_file_replace(fd, FILE_NAME, all->file.data, all->file.size);
    if (fd >= 0)
        (void)close(fd);
}

static void write_done(struct work *work)
{
    struct last_figures *all = CONTAINER_OF(work, struct last_figures, work);
    bytes_release(&all->file);
    if (work->status != 0 && !all->has_failed)
        log_error("meta.figures", "error=%s: cannot write %s/" FILE_NAME "; check that disk",
                  err_name(work->status), all->directory);
    all->has_failed = work->status != 0;
    all->outline = all->has_failed ? 0 : all->outline;
}

/* A checksum that ignores small changes of space, so that a quiet cluster writes nothing. */
static uint32_t outline_of(struct slice list)
{
    struct rec_disk_figures d;
    uint32_t crc = 1;
    while (rec_disk_figures_next(&list, &d)) {
        const struct wire_figures *f = &d.figures;
        uint64_t rough[] = {d.target, f->bytes_total, f->bytes_used / (f->bytes_total / STEPS + 1),
                            f->inodes_free / (f->inodes_total / STEPS + 1), d.write_bytes};
        crc = checksum_crc32(crc, rough, sizeof rough);
    }
    return crc;
}

/* While a write is under way, the next report tries again. */
static void save(struct last_figures *all, const struct msg_meta_disks *report)
{
    uint32_t outline = outline_of(report->disks.raw);
    if (outline == all->outline || all->file.size > 0)
        return;
    all->outline = outline;
    encode_meta_disks(&all->file, report);
    put_u32(&all->file, checksum_crc32(0, all->file.data, all->file.size));
    if (work_submit(all->pool, &all->work) != 0)
        UNREACHABLE("one work at a time");
}

static void put_disk(struct last_figures *all, const struct rec_disk_figures *d)
{
    if (!map_get(&all->disks, d->target))
        (void)map_put(&all->disks, d->target, xcalloc(1, sizeof(struct disk)));
    ((struct disk *)map_get(&all->disks, d->target))->known = *d;
}

static void replace_all(struct last_figures *all, struct slice list)
{
    struct rec_disk_figures d;
    map_release_and_free(&all->disks);
    map_init(&all->disks, 0);
    while (rec_disk_figures_next(&list, &d))
        put_disk(all, &d);
}

static void load(struct last_figures *all)
{
    struct msg_meta_disks report;
    size_t size = 0;
    int fd = open_directory(all);
    if (fd < 0)
        return;
    uint8_t *bytes = xmalloc(FILE_BYTES_MAX);
    if (log_file_load(fd, FILE_NAME, bytes, FILE_BYTES_MAX, &size) == 0 && size >= CRC_BYTES &&
        size <= FILE_BYTES_MAX &&
        load_u32(bytes + size - CRC_BYTES) == checksum_crc32(0, bytes, size - CRC_BYTES) &&
        decode_meta_disks(slice_of(bytes, size - CRC_BYTES), &report) == 0)
        replace_all(all, report.disks.raw);
    free(bytes);
    (void)close(fd);
}

struct last_figures *last_figures_create(struct metaserver *m)
{
    struct last_figures *all = xcalloc(1, sizeof *all);
    all->directory = m->options.data;
    all->pool = work_pool_create(m->loop, 1, 1);
    all->work = (struct work){.run = write_run, .done = write_done};
    map_init(&all->disks, 0);
    load(all);
    return all;
}

void last_figures_destroy(struct last_figures *all)
{
    if (!all)
        return;
    work_pool_destroy(all->pool);
    map_release_and_free(&all->disks);
    free(all);
}

void last_figures_on_report(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_disks report;
    if (!m->is_leader && decode_meta_disks(take_request->body, &report) == 0) {
        replace_all(m->last_figures, report.disks.raw);
        save(m->last_figures, &report);
        m->last_figures->has_met_all = m->last_figures->has_met_all || report.has_met_all;
    }
    rpc_request_drop(take_request);
}

/* ---- the leader ---- */

/* The figures have no age, so a new leader's replace all others. Therefore a metaserver must have
 * the current ones before it can lead. For that it needs the log, so the leader sends the figures
 * ahead of the log on each new connection, and at the start of its term. */
void last_figures_on_peer(const struct metaserver *m, struct rpc_peer *peer)
{
    struct msg_meta_disks report = {.has_met_all = m->last_figures->has_met_all};
    struct bytes rows = {0}, body = {0};
    if (!m->is_leader || m->last_figures->disks.count == 0)
        return;
    MAP_EACH(e, &m->last_figures->disks) {
        put_rec_disk_figures(&rows, &((const struct disk *)e->value)->known);
        report.disks.count++;
    }
    report.disks.raw = bytes_slice(&rows);
    encode_meta_disks(&body, &report);
    (void)rpc_peer_send(
        peer, &(struct rpc_call_options){.code = MSG_meta_disks, .body = bytes_slice(&body)});
    bytes_release(&body);
    bytes_release(&rows);
}

/* NULL if nothing is known. The uuid must match, because after a restore another disk may have the
 * target's number. */
static struct disk *find_disk(const struct metaserver *m, const struct target *t)
{
    struct disk *d = map_get(&m->last_figures->disks, t->id);
    bool is_its = d && memcmp(&d->known.uuid, &t->uuid, sizeof t->uuid) == 0;
    return is_its && t->state != TARGET_OUT ? d : NULL;
}

const struct wire_figures *last_figures_of(const struct metaserver *m, const struct target *t)
{
    const struct disk *d = find_disk(m, t);
    return d ? &d->known.figures : NULL;
}

bool last_figures_are_ahead(const struct metaserver *m, const struct target *t,
                            const struct msg_heartbeat *ask)
{
    const struct disk *d = find_disk(m, t);
    if (!d || d->known.incarnation != ask->incarnation)
        return false;
    return ask->lease_count < d->known.lease_count ||
           ask->figures.write_bytes < d->known.write_bytes;
}

bool last_figures_has_met_all(const struct metaserver *m)
{
    return m->last_figures->has_met_all;
}

static uint64_t scaled(uint64_t amount, double factor)
{
    double product = (double)amount * factor;
    return product < (double)INT64_MAX ? (uint64_t)product : INT64_MAX;
}

/* Takes the fraction `part`, from 0 to 1, of the disk's chunks off its figures. */
static void delete_part(struct wire_figures *f, double part)
{
    uint64_t bytes = scaled(f->chunk_bytes, part), chunks = f->chunks - scaled(f->chunks, 1 - part);
    bytes = bytes < f->chunk_bytes ? bytes : f->chunk_bytes;
    f->chunk_bytes -= bytes;
    f->bytes_used -= bytes < f->bytes_used ? bytes : f->bytes_used;
    f->chunks -= chunks;
    f->inodes_free += chunks;
}

/* Takes the bytes that have become garbage since the last call off the disks of one class. Each
 * disk is taken to lose the same fraction of its chunks. Its next heartbeat corrects that. */
static void follow_deletes(struct metaserver *m, unsigned disk_class)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    const struct target *end = table->targets + table->target_count;
    uint64_t deleted = fs_freed(m->fs)->deleted[disk_class];
    uint64_t *followed = &m->last_figures->deleted[disk_class];
    double bytes = deleted > *followed ? (double)(deleted - *followed) : 0, kept = 0;
    *followed = deleted;
    if (bytes == 0 || fs_config(m->fs, CONFIG_hold_deletes))
        return;
    for (const struct target *t = table->targets; t < end; t++) {
        const struct disk *disk = t->disk_class == disk_class ? find_disk(m, t) : NULL;
        kept += disk ? (double)disk->known.figures.chunk_bytes : 0;
    }
    for (const struct target *t = table->targets; t < end; t++) {
        struct disk *disk = t->disk_class == disk_class ? find_disk(m, t) : NULL;
        if (disk)
            delete_part(&disk->known.figures, bytes < kept ? bytes / kept : 1);
    }
}

/* Follows only the deletes from now on. Earlier ones may be a replay of the log, which the figures
 * already show. */
void last_figures_start(struct metaserver *m)
{
    struct last_figures *all = m->last_figures;
    memcpy(all->deleted, fs_freed(m->fs)->deleted, sizeof all->deleted);
    all->send_at_ms = 0;
}

/* The new value of one figure of a disk that is behind, which has reported `before` and then `now`.
 * A rise is added to `known`. A fall is not subtracted, because follow_deletes has done so. The
 * result never exceeds what the disk reports. */
static uint64_t without_deletes(uint64_t known, uint64_t before, uint64_t now)
{
    known += now > before ? now - before : 0;
    return known < now ? known : now;
}

/* Adjusts the figures `f` of a heartbeat of a disk that is behind. */
static void keep_deletes(const struct disk *d, struct wire_figures *f)
{
    const struct wire_figures *known = &d->known.figures;
    struct wire_figures before = d->heard.bytes_total != 0 ? d->heard : *f;
    uint64_t chunks = without_deletes(known->chunks, before.chunks, f->chunks);
    f->bytes_used = without_deletes(known->bytes_used, before.bytes_used, f->bytes_used);
    f->chunk_bytes = without_deletes(known->chunk_bytes, before.chunk_bytes, f->chunk_bytes);
    f->inodes_free += f->chunks - chunks;
    f->chunks = chunks;
}

/* Counts the quarantined bytes as free. What a resync deletes stays in trash/ for an hour or more
 * (D4). They shrink with the reported size of trash/, once that has had time to be measured. */
static void keep_quarantined(struct disk *d, uint64_t in_trash, struct wire_figures *f)
{
    if (loop_now_ms() >= d->deleting_ms + TRASH_MEASURED_MS && in_trash < d->quarantined)
        d->quarantined = in_trash;
    f->bytes_used -= d->quarantined < f->bytes_used ? d->quarantined : f->bytes_used;
}

void last_figures_on_heartbeat(struct metaserver *m, const struct target *t,
                               const struct msg_heartbeat *ask)
{
    const struct wire_figures *figures = &ask->figures;
    struct disk *d = find_disk(m, t);
    struct rec_disk_figures now = {.target = t->id,
                                   .uuid = t->uuid,
                                   .incarnation = ask->incarnation,
                                   .lease_count = ask->lease_count,
                                   .write_bytes = figures->write_bytes,
                                   .figures = {.bytes_total = figures->bytes_total,
                                               .bytes_used = figures->bytes_used,
                                               .bytes_reserve = figures->bytes_reserve,
                                               .inodes_total = figures->inodes_total,
                                               .inodes_free = figures->inodes_free,
                                               .chunks = figures->chunks,
                                               .chunk_bytes = figures->chunk_bytes,
                                               .stray_bytes = figures->stray_bytes}};
    if (figures->bytes_total == 0) /* it has not measured yet */
        return;
    if (!d)
        m->last_figures->send_at_ms = 0; /* a new disk: tell the followers at once */
    else if (d->is_behind)
        keep_deletes(d, &now.figures);
    else
        keep_quarantined(d, figures->moved_bytes, &now.figures);
    put_disk(m->last_figures, &now);
    ((struct disk *)map_get(&m->last_figures->disks, t->id))->heard = *figures;
}

/* A disk that returns makes the deletes that it has missed in its resync, or from the queue of
 * garbage. Until then, its heartbeats would take back space that df has shown as free.
 *
 * A disk becomes behind if it is not heard, and its figures were adjusted or it has sent none in
 * this term. That ends MEASURED_MS after it is in sync and the earlier deletes have left the queue,
 * or at the latest DELETES_MAX_MS after it is in sync. What it then reports beyond `known` is
 * quarantined. */
static void follow_returns(struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    struct slot_counts *slots = NULL;
    struct fs_status counts;
    uint64_t now_ms = loop_now_ms();
    fs_get_status(m->fs, &counts);
    for (unsigned i = 0; i < table->target_count; i++) {
        struct disk *d = find_disk(m, &table->targets[i]);
        bool is_heard = targets_is_heard(m, &table->targets[i]);
        if (d && !is_heard && d->known.figures.chunk_bytes != d->heard.chunk_bytes)
            d->is_behind = true;
        if (!d || !d->is_behind)
            continue;
        if (is_heard && !slots)
            slots = cluster_count_slots(m->census, table, (struct layout_set){0});
        if (!is_heard || slots[i].in_sync < slots[i].slots) {
            d->garbage_made = counts.garbage_made;
            d->unsynced_ms = d->deleting_ms = now_ms;
        }
        if (counts.garbage_made - counts.garbage_count < d->garbage_made)
            d->deleting_ms = now_ms;
        d->is_behind =
            now_ms < d->deleting_ms + MEASURED_MS && now_ms < d->unsynced_ms + DELETES_MAX_MS;
        uint64_t shown = d->known.figures.bytes_used;
        d->quarantined = d->heard.bytes_used > shown ? d->heard.bytes_used - shown : 0;
    }
    free(slots);
}

void last_figures_tick(struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    struct last_figures *all = m->last_figures;
    struct msg_meta_disks report = {0};
    struct bytes rows = {0};
    for (unsigned disk_class = 0; disk_class < CLASS_COUNT; disk_class++)
        follow_deletes(m, disk_class);
    follow_returns(m);
    if (!all->has_met_all && rollback_wait_is_over(m)) {
        all->has_met_all = true;
        all->send_at_ms = 0;
    }
    report.has_met_all = all->has_met_all;
    if (loop_now_ms() < all->send_at_ms || all->file.size > 0)
        return;
    all->send_at_ms = loop_now_ms() + SEND_EVERY_MS;
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++)
        if (find_disk(m, t)) {
            put_rec_disk_figures(&rows, &find_disk(m, t)->known);
            report.disks.count++;
        }
    report.disks.raw = bytes_slice(&rows);
    if (report.disks.count > 0) {
        raft_driver_broadcast(m->driver, MESSAGE_OF(meta_disks, &report));
        save(all, &report);
    }
    bytes_release(&rows);
}

/* ---- disks that are away ---- */

/* NULL unless the leader hears the disk now. Otherwise the figures of its last heartbeat, or
 * `known` if that is adjusted, or if there was no heartbeat yet. */
static const struct wire_figures *present_figures(const struct metaserver *m,
                                                  const struct target *t)
{
    const struct target_report *h = targets_report(m, t->id);
    if (!h || !targets_is_heard(m, t))
        return NULL;
    const struct disk *d = find_disk(m, t);
    bool is_adjusted = d && (d->is_behind || d->quarantined > 0);
    return is_adjusted || (d && !h->has_figures) ? &d->known.figures : &h->figures;
}

static bool has_table(const struct shard_table *table, unsigned disk_class)
{
    TABLE_EACH_OF(disk_class, layout)
        if (table->shards[layout])
            return true;
    return false;
}

/* A disk whose slots have all gone to others is no part of the capacity any more, so it is not
 * away. But before its class has a shard table, no disk has slots, and all count. `slots` is filled
 * when it is first needed, and the caller frees it. */
static bool is_away(struct metaserver *m, const struct target *t, struct slot_counts **slots)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    if (t->state == TARGET_OUT || present_figures(m, t))
        return false;
    if (!*slots)
        *slots = cluster_count_slots(m->census, table, (struct layout_set){0});
    return (*slots)[t - table->targets].slots > 0 || !has_table(table, t->disk_class);
}

bool last_figures_any_is_away(struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    struct slot_counts *slots = NULL;
    bool is_any = false;
    for (unsigned i = 0; i < table->target_count && !is_any; i++)
        is_any = is_away(m, &table->targets[i], &slots);
    free(slots);
    return is_any;
}

/* Gives figures to the disks that have none. The log has their sizes, as weights, and the placement
 * fills all disks alike. False if no disk can serve as a model. */
static bool derive_from_weights(const struct shard_table *table, struct leader_view *look)
{
    struct target_view *end = look->targets + look->view.target_count;
    struct wire_figures sum = {0};
    double weights = 0;
    for (const struct target_view *v = look->targets; v < end; v++) {
        uint32_t weight = target_ring_weight(shard_table_target(table, v->target));
        if (v->figures.bytes_total == 0 || weight == 0)
            continue;
        weights += weight;
#define X(name, since) sum.name += v->figures.name;
        TARGET_FIGURES(X)
#undef X
    }
    for (struct target_view *v = look->targets; v < end && weights > 0; v++) {
        if (v->figures.bytes_total != 0)
            continue;
        double part = target_ring_weight(shard_table_target(table, v->target)) / weights;
#define X(name, since) v->figures.name = scaled(sum.name, part);
        TARGET_FIGURES(X)
#undef X
    }
    return weights > 0;
}

/* True if a shard of this layout is unavailable. */
static bool lacks_shards(const struct metaserver *m, unsigned layout)
{
    struct layout_set ignored = fs_layouts_empty(m->fs);
    TABLE_EACH(other)
        if (other != layout)
            layout_set_add(&ignored, other);
    return cluster_summarize(m->census, fs_shard_table(m->fs), ignored).unavailable > 0;
}

struct absence last_figures_look(struct metaserver *m, unsigned layout,
                                 struct leader_view *ret_look)
{
    unsigned disk_class = layout_class(layout);
    const struct shard_table *table = fs_shard_table(m->fs);
    struct target_view *views = xcalloc(table->target_count + 1, sizeof *views);
    struct slot_counts *slots = NULL;
    struct absence absence = {.is_any = false};
    unsigned count = 0;
    follow_deletes(m, disk_class);
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        const struct wire_figures *f = present_figures(m, t);
        /* Of the absent disks, only those count that are away and not being drained (weight 0).
         * What a drained disk had is rebuilt, so it would count twice. */
        if (t->disk_class != disk_class ||
            (!f && (target_ring_weight(t) == 0 || !is_away(m, t, &slots))))
            continue;
        absence.is_any |= !f;
        f = f ? f : last_figures_of(m, t);
        absence.lacks_figures |= !f;
        views[count++] =
            (struct target_view){.target = t->id, .figures = f ? *f : (struct wire_figures){0}};
    }
    free(slots);
    *ret_look = (struct leader_view){
        .targets = views,
        .view = {.table = table, .census = m->census, .targets = views, .target_count = count}};
    /* While all shards of the layout work, no call may wait for a disk that is down (P5). So
     * missing figures are then estimated. */
    absence.is_unknown =
        absence.lacks_figures && (lacks_shards(m, layout) || !derive_from_weights(table, ret_look));
    return absence;
}

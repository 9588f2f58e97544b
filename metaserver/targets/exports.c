/* Adds up the space that each export takes on the targets, and gives each target its share of what
 * is left below the export's limit (exports.h). The targets enforce their shares themselves
 * (chunkserver/target/serve/ceilings.c).
 *
 * The limit is approximate. The sums are renewed every SUM_EVERY_MS, and count only the targets
 * that are up and that this leader has heard. So an export seems smaller while a target is down,
 * and for a moment after a change of leader.
 *
 * A limit comes from the keys of the clients that are bound to the export. An operator may set it
 * on a key (`space`), and the lowest one holds. Without that, an export with a quota gets an
 * *unexplained* limit, which only a client that ignores the quota can reach (add_limit).
 *
 * The *room* is a target's share. For example, with a limit of 100 GB, 70 GB used and 6 targets,
 * each target may add 5 GB until its next heartbeat. */
#include "metaserver/targets/exports.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

enum { SUM_EVERY_MS = 500 };

struct export
{
    uint64_t used, limit; /* limit 0: none */
    bool is_unexplained;  /* no operator has set the limit */
    uint64_t rows_over;   /* the bytes of its metadata, if they are above their own limit; else 0 */
    char client[FS_CLIENT_NAME_MAX + 1]; /* the key from which the limit comes */
};

struct exports {
    struct map reports; /* target -> struct bytes: the list of its last heartbeat */
    struct map by_id;   /* struct export */
    struct bytes rooms; /* as in heartbeat_r */
    uint32_t room_count;
    uint64_t summed_ms;
};

void exports_init(struct metaserver *m)
{
    m->exports = xcalloc(1, sizeof *m->exports);
    map_init(&m->exports->reports, 0);
    map_init(&m->exports->by_id, 0);
    map_init(&m->tight_exports, 0);
    map_init(&m->export_spaces, 0);
}

void exports_release(struct metaserver *m)
{
    if (!m->exports)
        return;
    MAP_EACH(e, &m->exports->reports)
        bytes_release(e->value);
    map_release_and_free(&m->exports->reports);
    map_release_and_free(&m->exports->by_id);
    map_release(&m->tight_exports);
    map_release_and_free(&m->export_spaces);
    bytes_release(&m->exports->rooms);
    free(m->exports);
}

/* Finds the value, or adds a zeroed one of `size` bytes. */
static void *value_of(struct map *map, uint64_t key, size_t size)
{
    if (!map_get(map, key))
        (void)map_put(map, key, xcalloc(1, size));
    return map_get(map, key);
}

struct disks {
    uint64_t count;
    uint64_t bytes_free; /* in the class that has least: a hostile client writes into any */
};

/* Adds the last reports of all targets that are up to each export's `used`. */
static struct disks add_reports(struct metaserver *m)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct disks up = {0};
    struct disks of_class[CLASS_COUNT] = {{0}};
    struct rec_export_bytes sum;
    for (const struct target *one = t->targets; one < t->targets + t->target_count; one++) {
        const struct target_report *h = targets_report(m, one->id);
        const struct bytes *list = map_get(&m->exports->reports, one->id);
        if (one->state != TARGET_UP || !h || !h->has_figures || !list)
            continue;
        of_class[one->disk_class].count++;
        of_class[one->disk_class].bytes_free += h->figures.bytes_total - h->figures.bytes_used;
        for (struct slice at = bytes_slice(list); rec_export_bytes_next(&at, &sum);)
            ((struct export *)value_of(&m->exports->by_id, sum.export_id, sizeof(struct export)))
                ->used += sum.bytes;
    }
    for (const struct disks *d = of_class; d < of_class + CLASS_COUNT; d++) {
        if (d->count > 0 && (up.count == 0 || d->bytes_free < up.bytes_free))
            up.bytes_free = d->bytes_free;
        up.count += d->count;
    }
    return up;
}

/* The most bytes that honest clients can store on the targets under the quota of the directory
 * `root`; 0 if it has no quota of bytes. It allows two extra blocks for each file, the highest
 * number of replicas, and all of the cluster's trash and snapshots. */
static uint64_t explained_by(struct metaserver *m, uint64_t root)
{
    struct fs_quota q;
    struct fs_status all;
    if (fs_next_quota(meta_view(m), root - 1, &q) != 0 || q.dir != root || q.limit.bytes == 0 ||
        q.limit.bytes > UINT64_MAX / 4 / COPIES_MAX)
        return 0;
    fs_get_status(m->fs, &all);
    return (q.limit.bytes + (q.used.files + all.trash_files) * 2 * BLOCK_SIZE) * COPIES_MAX +
           all.trash_bytes + all.snapshot_bytes;
}

/* Applies the key `c` to its export. A limit that is set on the key replaces a higher or an
 * unexplained one. A key without one gives an export that has no limit yet the unexplained limit.
 * That is what its quota explains, but at least half of the sum of its bytes and the free bytes. So
 * an export may go beyond its quota only while it takes less than is free. Without a quota there is
 * no limit. */
static void add_limit(struct metaserver *m, const struct fs_client *c, uint64_t bytes_free)
{
    struct export *e = value_of(&m->exports->by_id, export_of(c->root), sizeof *e);
    if (c->space != 0) {
        if (e->limit != 0 && !e->is_unexplained && e->limit <= c->space)
            return;
        e->limit = c->space;
    } else {
        if (e->limit != 0)
            return;
        uint64_t explained = explained_by(m, c->root), half = (e->used + bytes_free) / 2;
        e->limit = explained == 0 || explained > half ? explained : half;
    }
    e->is_unexplained = c->space == 0;
    memcpy(e->client, c->name, sizeof e->client);
}

/* In a cluster that has been a standby, raises each operator's limit by the bytes of the snapshots
 * that the mirror has made. That history is the standby's own, so it does not count towards a limit
 * that was set at the source. */
static void add_inherited(struct metaserver *m)
{
    for (struct fs_snapshot s = {0}; fs_next_snapshot(meta_view(m), s.number, &s) == 0;) {
        struct export *e = map_get(&m->exports->by_id, export_of(s.dir));
        if (e && e->limit != 0 && !e->is_unexplained && s.token == SNAPSHOT_RECEIVED &&
            e->limit < UINT64_MAX - s.held_bytes)
            e->limit += s.held_bytes;
    }
}

/* Notes an export whose metadata takes more than `ceiling` bytes of the database. This is only for
 * status: sessions/export_ceiling.c enforces it. */
static void note_rows(struct metaserver *m, const struct fs_client *c, uint64_t ceiling)
{
    struct export *e = map_get(&m->exports->by_id, export_of(c->root));
    uint64_t bytes = fs_export_row_bytes(meta_view(m), export_of(c->root));
    e->rows_over = bytes > ceiling ? bytes : 0;
}

/* Renews m->export_spaces. Users see an unexplained limit only while it stops them. */
static void publish_space(struct metaserver *m, uint64_t export_id, const struct export *e)
{
    struct export_space *space = value_of(&m->export_spaces, export_id, sizeof *space);
    bool is_shown = e->limit != 0 && (!e->is_unexplained || e->used >= e->limit);
    *space = is_shown ? (struct export_space){e->used, e->limit} : (struct export_space){0};
}

/* Renews the sums, the limits and the rooms. A room is what is left below the limit, divided by the
 * number of targets and rounded up, so it is 0 only for a full export. Exports at three quarters of
 * their limit go into the set m->tight_exports. */
static void sum_up(struct metaserver *m)
{
    struct exports *all = m->exports;
    struct fs_client c;
    MAP_EACH(e, &all->by_id)
        *(struct export *)e->value = (struct export){0};
    struct disks up = add_reports(m);
    uint64_t ceiling = space_export_ceiling(m);
    struct rec_site site = fs_site(meta_view(m));
    for (bool is_first = true; fs_next_client(meta_view(m), is_first ? NULL : &c.id, &c) == 0;
         is_first = false)
        if (c.root != 0 && site.role != SITE_STANDBY) { /* no limit stops a standby's mirror */
            add_limit(m, &c, up.bytes_free);
            note_rows(m, &c, ceiling);
        }
    if (site.work != 0) /* this cluster has received a mirror */
        add_inherited(m);
    bytes_clear(&all->rooms);
    all->room_count = 0;
    MAP_EACH(entry, &all->by_id) {
        const struct export *e = entry->value;
        uint64_t room =
            e->limit > e->used ? (e->limit - e->used - 1) / (up.count + !up.count) + 1 : 0;
        publish_space(m, entry->key, e);
        (void)map_remove(&m->tight_exports, entry->key);
        if (e->limit == 0)
            continue;
        if (e->used >= e->limit / 4 * 3)
            (void)map_put(&m->tight_exports, entry->key, m);
        put_rec_export_bytes(&all->rooms, &(struct rec_export_bytes){
                                              .export_id = (uint16_t)entry->key, .bytes = room});
        all->room_count++;
    }
}

void exports_on_heartbeat(struct metaserver *m, const struct msg_heartbeat *ask,
                          struct msg_heartbeat_r *r)
{
    struct exports *all = m->exports;
    struct bytes *list = value_of(&all->reports, ask->target, sizeof *list);
    bytes_clear(list);
    bytes_append(list, ask->exports.raw.data, ask->exports.raw.size);
    if (loop_now_ms() >= all->summed_ms + SUM_EVERY_MS) {
        all->summed_ms = loop_now_ms();
        sum_up(m);
    }
    r->rooms = (struct wire_list){.count = all->room_count, .raw = bytes_slice(&all->rooms)};
}

uint64_t exports_used(const struct metaserver *m, uint16_t export_id)
{
    const struct export *e = map_get(&m->exports->by_id, export_id);
    return e ? e->used : 0;
}

bool exports_is_full(const struct metaserver *m, uint16_t export_id)
{
    const struct export *e = map_get(&m->exports->by_id, export_id);
    return e && e->limit != 0 && e->used >= e->limit;
}

void exports_report(const struct metaserver *m, struct msg_status_r *r)
{
    MAP_EACH(entry, &m->exports->by_id) {
        const struct export *e = entry->value;
        if (e->rows_over > r->crowded_bytes) {
            r->crowded_client = slice_str(e->client);
            r->crowded_bytes = e->rows_over;
        }
        if (e->limit == 0 || e->used < e->limit)
            continue;
        r->exports_full++;
        if (e->used < r->full_bytes)
            continue;
        r->full_client = slice_str(e->client);
        r->full_bytes = e->used;
        r->full_unexplained = e->is_unexplained;
    }
}

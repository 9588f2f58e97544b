/* Computes the room of one class of disks: how many more bytes and files fit (room.h).
 *
 * The sum of the free space would be too high, because the copies of a shard must stay apart. For
 * example, servers with 900, 150 and 150 GB free hold only 300 GB with two copies. placement_room
 * computes this bound from the `free` value of each disk. The code sets `free` anew for each
 * question: to bytes, to inodes, or to the size of the disk.
 *
 * The room in bytes is the larger of two estimates (fit_bytes):
 * - No slot moves. Each disk gets its slots' part of the new data, until the first disk is full.
 * - Disks that fill early give slots away, until the others are PERCENT_FULL. */
#include "metaserver/cluster/room.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "metaserver/cluster/plan_private.h"
#include "common/base/banned.h"

#define SUM_MAX ((uint64_t)1 << 58) /* half of what placement_room takes: the trash is added */
/* The weight that gives a target one point on the ring. */
enum { ONE_POINT = RING_WEIGHT_MEAN / RING_POINTS_PER_WEIGHT + 1 };

/* The targets of one class that take new data. */
struct takers {
    const struct shard_table *table;
    const struct census *census;
    unsigned disk_class;
    unsigned *by_id; /* by target id: its index in the arrays below, plus 1; 0 = no taker */
    uint32_t id_end;
    struct ring *ring;
    unsigned count;
    const struct target_view **seen;
    const char **host;
    struct placement_disk *disks;
    uint64_t bytes_max;     /* of one disk, so that no report overflows the sums */
    uint64_t kept, leaving; /* bytes of chunks: on all targets, and on those that are drained */
    uint64_t kept_up;       /* on those that are up */
};

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t kept_by(const struct takers *all, const struct target_view *v)
{
    return least(v->figures.chunk_bytes + v->figures.stray_bytes, all->bytes_max);
}

static void takers_init(struct takers *all, const struct cluster_view *view, unsigned disk_class)
{
    const struct shard_table *table = view->table;
    size_t size = table->target_count + 1;
    uint32_t *weights = xcalloc(size, sizeof *weights);
    uint32_t id_end = size > 1 ? table->targets[size - 2].id + 1 : 1;
    *all = (struct takers){.table = table,
                           .census = view->census,
                           .disk_class = disk_class,
                           .bytes_max = SUM_MAX / size,
                           .by_id = xcalloc(id_end, sizeof *all->by_id),
                           .id_end = id_end,
                           .seen = xcalloc(size, sizeof *all->seen),
                           .host = xcalloc(size, sizeof *all->host),
                           .disks = xcalloc(size, sizeof *all->disks)};
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        const struct target_view *v = plan_view_of(view, t->id);
        if (t->disk_class != disk_class || !v || v->figures.bytes_total == 0)
            continue;
        all->kept += kept_by(all, v);
        all->kept_up += t->state == TARGET_UP ? kept_by(all, v) : 0;
        if (target_ring_weight(t) == 0) {
            all->leaving += least(v->figures.chunk_bytes, all->bytes_max);
            continue;
        }
        weights[i] = ONE_POINT; /* only its domains matter, and such a ring is quick to make */
        all->seen[all->count] = v;
        all->host[all->count] = t->host;
        all->disks[all->count++].id = t->id;
        all->by_id[t->id] = all->count;
    }
    all->ring = shard_table_ring(table, disk_class, weights);
    free(weights);
}

static void takers_release(struct takers *all)
{
    ring_destroy(all->ring);
    free(all->by_id);
    free(all->seen);
    free(all->host);
    free(all->disks);
}

/* How much fits into the disks' current `free` values. While there are too few targets, files get
 * as many copies as there are targets. */
static uint64_t fit(const struct takers *all, unsigned copies)
{
    unsigned stored = copies < all->count ? copies : all->count;
    return stored == 0 ? 0 : placement_room(all->ring, stored, all->disks, all->count);
}

/* Disk i's part of `amount` bytes of trash, taken to be in proportion to the data that it keeps. */
static uint64_t part_of(const struct takers *all, unsigned i, uint64_t amount)
{
    return all->kept == 0 ? 0
                          : (uint64_t)((double)amount *
                                       ((double)kept_by(all, all->seen[i]) / (double)all->kept));
}

/* Sets what each disk has free, without the last `percent` of its size. */
static void set_free(const struct takers *all, uint64_t trash_bytes, unsigned percent)
{
    for (unsigned i = 0; i < all->count; i++) {
        uint64_t bytes =
            least(target_view_free(all->seen[i]), all->bytes_max) + part_of(all, i, trash_bytes);
        all->disks[i].free =
            bytes - least(all->seen[i]->figures.bytes_total / 100 * percent, bytes);
    }
}

/* How much fits until the first disk is full, if no slot moves. A disk with s slots gets s /
 * shard_count of all new data. No bound if the table is not formed. slots[0] collects the targets
 * that are no takers. */
static uint64_t fit_in_slots(const struct takers *all, unsigned copies)
{
    unsigned layout = layout_of(all->disk_class, copies);
    const struct shard *shards = all->table->shards[layout];
    uint32_t *slots = xcalloc(all->count + 1, sizeof *slots);
    uint64_t bytes = 2 * SUM_MAX;
    for (unsigned i = 0; i < all->table->target_count; i++)
        slots[all->by_id[all->table->targets[i].id]] += census_stable_slots(all->census, layout, i);
    CENSUS_EACH_BUSY(n, all->census, layout)
        for (const struct slot *slot = shards[n].slot; slot < shards[n].slot + copies; slot++)
            slots[slot->target < all->id_end ? all->by_id[slot->target] : 0]++;
    for (unsigned i = 0; i < all->count; i++) {
        double scaled = (double)all->disks[i].free * all->table->shard_count;
        if (scaled < (double)bytes * slots[i + 1])
            bytes = (uint64_t)(scaled / slots[i + 1]);
    }
    free(slots);
    return bytes;
}

/* The larger of the two estimates, less the data that must still leave drained disks. */
static uint64_t fit_bytes(const struct takers *all, unsigned copies, uint64_t trash_bytes)
{
    set_free(all, trash_bytes, 100 - PERCENT_FULL);
    uint64_t with_moves = fit(all, copies);
    set_free(all, trash_bytes, 0);
    uint64_t without = least(fit_in_slots(all, copies), fit(all, copies));
    uint64_t bytes = with_moves > without ? with_moves : without;
    return bytes - least(all->leaving / copies, bytes);
}

static uint64_t size_of_host(const struct takers *all, unsigned of)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < all->count; i++)
        bytes += strcmp(all->host[i], all->host[of]) == 0 ? all->disks[i].free : 0;
    return bytes;
}

/* Finds the raw bytes that no file can ever use, and the servers to name for it. It goes by the
 * sizes of the disks, not by their free space, which a balance evens out. */
static void find_unusable(const struct takers *all, unsigned copies, struct room *room)
{
    uint64_t sum = 0, largest = 0, smallest = UINT64_MAX;
    for (unsigned i = 0; i < all->count; i++) {
        all->disks[i].free =
            least(target_view_free(all->seen[i]) + kept_by(all, all->seen[i]), all->bytes_max);
        sum += all->disks[i].free;
    }
    uint64_t usable = fit(all, copies) * copies;
    if (all->count < copies || sum - usable < copies)
        return;
    room->unusable_bytes = sum - usable;
    for (unsigned i = 0; i < all->count; i++) {
        uint64_t bytes = size_of_host(all, i);
        if (all->disks[i].has_spare && bytes > largest) {
            largest = bytes;
            room->largest = all->disks[i].id;
        } else if (!all->disks[i].has_spare && bytes < smallest) {
            smallest = bytes;
            room->smallest = all->disks[i].id;
        }
    }
}

/* Estimates the bytes of chunks on all targets. The figures of a target that is down lack what was
 * written since. So each of its slots is taken to hold the mean of the slots that are up, if there
 * are any. */
static uint64_t kept_with_absent(const struct takers *all, unsigned layout)
{
    const struct shard *shards = all->table->shards[layout];
    uint64_t slots = (uint64_t)all->table->shard_count * layout_copies(layout), present = slots;
    CENSUS_EACH_BUSY(n, all->census, layout)
        for (unsigned i = 0; i < layout_copies(layout); i++) {
            const struct target *t = shard_table_target(all->table, shards[n].slot[i].target);
            present -= t && t->state != TARGET_UP;
        }
    if (present == 0 || present == slots)
        return all->kept;
    double bytes = (double)all->kept_up * (double)slots / (double)present;
    return bytes < (double)SUM_MAX ? (uint64_t)bytes : SUM_MAX;
}

struct room room_of(const struct cluster_view *view, unsigned layout, struct room_trash trash)
{
    unsigned copies = layout_copies(layout);
    struct takers all;
    struct room room = {.files = 0};
    census_update(view->census, view->table);
    takers_init(&all, view, layout_class(layout));
    uint64_t kept = kept_with_absent(&all, layout);
    room.used_bytes = (kept - least(trash.bytes, kept)) / copies;
    trash.bytes = least(trash.bytes, all.kept);
    for (unsigned n = 1; n <= COPIES_MAX; n++)
        room.bytes[n] = fit_bytes(&all, n, trash.bytes);
    for (unsigned i = 0; i < all.count; i++)
        all.disks[i].free = least(figures_inodes_free(&all.seen[i]->figures), UINT32_MAX);
    room.files = fit(&all, copies) + trash.files;
    find_unusable(&all, copies, &room);
    takers_release(&all);
    return room;
}

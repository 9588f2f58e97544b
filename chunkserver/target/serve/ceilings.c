/* Enforces the space limit of an *export*, a directory tree to which the clients of one tenant are
 * confined (docs/internals/quotas.md). Clients write to the targets directly, and a modified client
 * could ignore its quota. So the targets must be able to refuse it.
 *
 * No target knows the export's total, so the leader divides what is left. Each heartbeat reports
 * the bytes that each export has on this disk. The reply gives this target a share of the space
 * below the limit. What the export has here at that moment, plus this share, is its *ceiling*. A
 * write that needs new space then meets one of three cases (ceilings_check):
 *   - The export is below its ceiling, or has no limit: the write proceeds.
 *   - It has reached the ceiling: the client tries again, and the next reply brings a new share.
 *   - The share was zero, so the export is full: the write fails with "no space".
 *
 * Overwrites of existing blocks always proceed (checks.c). The copy that an overwrite of a packed
 * file needs may overdraw a full export a little (E45). The limit is not exact, since writes
 * that are under way are not counted. Reservations are, because a small request can take a whole
 * chunk. Ceilings are kept only in memory, and each reply replaces them all. */
#include "chunkserver/target/serve/serve.h"

#include "common/base/banned.h"

/* A value of dt->ceilings is a number of bytes, and one of these flags. */
#define HAS_SHARE (UINT64_C(1) << 62)
#define IS_FULL   (UINT64_C(1) << 63) /* the bytes are then the limit of its overdraft */
enum { OVERDRAFT_BYTES = 16 << 20 };  /* enough until compaction has freed the old members */

void ceilings_report(struct disk_target *dt, struct bytes *list, struct msg_heartbeat *m)
{
    for (unsigned id = 1, end = store_export_end(dt->store); id < end; id++) {
        struct rec_export_bytes sum = {.export_id = (uint16_t)id,
                                       .bytes = store_export_bytes(dt->store, (uint16_t)id)};
        if (sum.bytes == 0)
            continue;
        put_rec_export_bytes(list, &sum);
        m->exports.count++;
    }
    m->exports.raw = bytes_slice(list);
}

/* The overdraft counts from the moment when the export became full, so it cannot creep upwards. */
void ceilings_take(struct disk_target *dt, const struct msg_heartbeat_r *m)
{
    struct rec_export_bytes room;
    struct map old = dt->ceilings;
    map_init(&dt->ceilings, 0);
    for (struct slice at = m->rooms.raw; rec_export_bytes_next(&at, &room);) {
        uint64_t here = store_export_bytes(dt->store, room.export_id);
        uint64_t before = old.count ? (uintptr_t)map_get(&old, room.export_id) : 0;
        uint64_t share = room.bytes < HAS_SHARE / 2 ? room.bytes : HAS_SHARE / 2;
        uint64_t value;
        if (share != 0)
            value = HAS_SHARE | (here + share);
        else if (before & IS_FULL)
            value = before;
        else
            value = IS_FULL | (here + OVERDRAFT_BYTES);
        (void)map_put(&dt->ceilings, room.export_id, (void *)(uintptr_t)value);
    }
    map_release(&old);
}

/* The most that the export's other accepted reservations may still take. */
static uint64_t bytes_being_reserved(const struct pending *p)
{
    uint64_t count = 0;
    LIST_EACH_OF(const struct pending, other, &p->dt->pendings, node)
        count += other != p && other->reserves && other->export_id == p->export_id &&
                 other->over_limit == 0;
    return count * CHUNK_SIZE;
}

int ceilings_check(const struct pending *p, bool may_overdraw)
{
    const struct disk_target *dt = p->dt;
    uint64_t value = dt->ceilings.count ? (uintptr_t)map_get(&dt->ceilings, p->export_id) : 0;
    if (value == 0)
        return 0;
    uint64_t coming = p->reserves ? bytes_being_reserved(p) : 0;
    bool is_below = store_export_bytes(dt->store, p->export_id) + coming < value % HAS_SHARE;
    if (value & IS_FULL)
        return may_overdraw && is_below ? 0 : -ERR_NO_SPACE;
    return is_below ? 0 : -ERR_BUSY;
}

/* The limits of exports (docs/internals/quotas.md). The leader adds up what all targets store, and
 * gives each a share of the room that is left. */
#include "chunkserver/target/serve/serve.h"

#include "common/base/banned.h"

enum { FULL = 1 };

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

void ceilings_take(struct disk_target *dt, const struct msg_heartbeat_r *m)
{
    struct rec_export_bytes room;
    map_release(&dt->ceilings);
    map_init(&dt->ceilings, 0);
    for (struct slice at = m->rooms.raw; rec_export_bytes_next(&at, &room);) {
        uint64_t ceiling =
            room.bytes ? store_export_bytes(dt->store, room.export_id) + room.bytes : 0;
        (void)map_put(&dt->ceilings, room.export_id, (void *)(uintptr_t)(ceiling + FULL));
    }
}

int ceilings_check(const struct disk_target *dt, uint64_t inode)
{
    uint64_t ceiling = dt->ceilings.count ? (uintptr_t)map_get(&dt->ceilings, export_of(inode)) : 0;
    if (ceiling <= FULL)
        return ceiling == FULL ? -ERR_NO_SPACE : 0;
    return store_export_bytes(dt->store, export_of(inode)) < ceiling - FULL ? 0 : -ERR_BUSY;
}

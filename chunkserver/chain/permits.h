/* Write permits: the chunks that the leader has allowed this head to change
 * (docs/internals/snapshots.md, "Write permits"). A cache of a fixed size: a permit that is gone is
 * asked for again. The chain (chain.h) borrows it, and checks it when it orders a write. One
 * thread. */
#ifndef CAIRN_CHUNKSERVER_CHAIN_PERMITS_H
#define CAIRN_CHUNKSERVER_CHAIN_PERMITS_H

#include "common/wire/codec.h"

/* While it is all zero, no write needs a permit. */
struct permits {
    uint64_t from; /* as permits_from in heartbeat_r */
    uint64_t seed; /* of the hash; the owner sets it, so that no client can aim at an entry */
    struct permit_cache *cache;
};
void permits_release(struct permits *p);

/* Takes `permits_from` of a heartbeat reply. It never falls. */
void permits_hear(struct permits *p, uint64_t from);
/* Keeps the leader's answer to a permit request, given at this log index. */
void permits_take(struct permits *p, uint64_t index, const struct rec_permit_request *request,
                  const struct rec_permit *permit);
/* True if the change needs no permit, or has one that is not void. */
bool permits_allow(const struct permits *p, const struct rec_permit_request *request);

#endif

/* Who is slow? A heartbeat is small, and comes through where nothing else does. So when a client
 * waits for a chain, the leader sends 64 KiB there and back to its servers and to others. Who does
 * not bring them back in time is tried once more, through two that did: neither a bad route of the
 * leader nor one bad witness is held against anybody (B2). What follows is for the planner
 * (cluster/aside.c). On the loop of the leader. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_SLOW_H
#define CAIRN_METASERVER_CHUNKSERVERS_SLOW_H

#include "metaserver/node/metaserver.h"

/* A disk that has completed nothing for so long hangs. Its chains then wait for its lease (3.5 s),
 * and no call shall take 8 s. */
enum { SLOW_HANG_MS = 3000 };

void slow_on_late(struct metaserver *m, struct rpc_request *take_request);
/* One accuses the other of acknowledging nothing (B13). True when both were quick a moment ago;
 * else it is looked at, and the accusation comes again. */
bool slow_may_accuse(struct metaserver *m, uint32_t reporter, uint32_t target);
/* Looks again at those that were slow: after a minute at first, later after up to an hour (B5). */
void slow_tick(struct metaserver *m);
void slow_stop(struct metaserver *m);

#endif

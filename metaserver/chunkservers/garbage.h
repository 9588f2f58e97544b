/* The leader tells chunkservers to delete chunks that no file has. garbage.c sends those that the
 * state has queued. dead_chunks.c finds others in the targets' inventories. On the loop. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_GARBAGE_H
#define CAIRN_METASERVER_CHUNKSERVERS_GARBAGE_H

#include "metaserver/node/metaserver.h"
#include "metaserver/chunkservers/targets.h"

/* ---- garbage.c ---- */
struct garbage *garbage_create(void);
void garbage_destroy(struct garbage *c); /* NULL is allowed */
void garbage_tick(struct metaserver *m);
/* Puts the target's pending batch of deletes into its heartbeat reply. */
void garbage_fill(struct metaserver *m, const struct target_report *heard,
                  struct msg_heartbeat_r *r);

/* ---- dead_chunks.c ---- */
/* Replies to an inventory_check with those of its chunks that are dead. */
void dead_chunks_on_check(struct metaserver *m, struct rpc_request *take_request);

#endif

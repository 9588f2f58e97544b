/* The only calls from a lower room of the target to a higher one. Each reports an event that the
 * lower room sees first. Do not add to them: move the code. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_UPCALLS_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_UPCALLS_H

#include "chunkserver/target/serve/state.h"

/* ---- to requests.c and heartbeat.c ---- */

/* Serves a request; `arg` is the target. A request that has waited comes here again. */
void requests_dispatch(void *arg, struct rpc_request *take_request);
void heartbeat_now(struct disk_target *dt);
void heartbeat_soon(struct disk_target *dt);        /* now, but not twice within some ms */
void heartbeat_table_taken(struct disk_target *dt); /* a lease may have waited for it */
/* Call it with the status of a store call. -ERR_TARGET_FAILED ends this target. */
void store_status_note(struct disk_target *dt, int status);

/* ---- to repair/ ---- */

/* CHAIN_WORK_STORE_RESOLVE and CHAIN_WORK_STORE_REPAIR. */
void repair_start(struct disk_target *dt, const struct chain_work *item);
/* Repairs a bad block that this target has found. Does nothing if too many repairs are running. */
void repair_block(struct disk_target *dt, const struct chunk_id *id,
                  const struct wire_shardref *shard, uint32_t block);
/* True: a shard in this answer is being removed here. The removal is stopped, and the table fetched
 * again when it has. */
bool stray_holds_table(struct disk_target *dt, const struct msg_shard_table_r *m);

#endif

/* What a target checks before it serves a client: the session, the write permit, and the limit of
 * the export. Part of state.h; on the target's loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_ADMISSION_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_ADMISSION_H

#include "chunkserver/chain/permits.h"
#include "common/base/list.h"
#include "common/net/rpc_server.h"

struct disk_target;
struct pending;

/* The changes that wait for a write permit (permit_requests.c). */
struct permit_requests {
    struct permits permits;
    struct list waiting; /* the oldest first */
    struct rec_permit_request asked[PERMIT_REQUESTS_MAX];
    uint32_t asked_count;
    bool is_asking;
    uint64_t logged_ms; /* of the last refusal */
};

/* ---- session_check.c ---- */

/* True if the request may be served. False: it was refused, or waits for a newer allowlist. */
bool session_check_admit(struct disk_target *dt, struct rpc_request *q);
/* Serves or refuses the waiting requests, after a heartbeat has ended or the lease has run out. */
void session_check_resume(struct disk_target *dt);
void session_check_drop(struct disk_target *dt); /* without an answer */
/* As rpc_server_options.knows: the client has a session. `arg` is the disk_target. */
bool session_check_knows(void *arg, const struct uuid *client);
/* True if the ring puts this chunk into another shard. Any thread. */
bool session_check_is_misplaced(const struct disk_target *dt, uint32_t shard_count,
                                const struct chunk_id *id, uint32_t shard);

/* ---- permit_requests.c ---- */

/* True if the request may be served. False: it was refused, or waits for its write permit, and then
 * comes to requests_dispatch again. */
bool permit_requests_admit(struct disk_target *dt, struct rpc_request *q);
void permit_requests_release(struct disk_target *dt); /* without answers */

/* ---- ceilings.c: the limits of exports ---- */

/* Fills in m->exports, which borrows from `list`. */
void ceilings_report(struct disk_target *dt, struct bytes *list, struct msg_heartbeat *m);
void ceilings_take(struct disk_target *dt, const struct msg_heartbeat_r *m);
/* May this write take new space? -ERR_NO_SPACE: its export is full. -ERR_BUSY: that has used up
 * this target's share, until the next heartbeat. With `may_overdraw`, a full export may grow by
 * some MiB more. */
int ceilings_check(const struct pending *p, bool may_overdraw);

#endif

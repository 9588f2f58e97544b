/* A *draft* is a new chunk that a target has not finished writing. Its version tells a restore not
 * to use it (F7). Only one request is under way at a time, and one without a reply ends the draft,
 * so that no write can land later. Call these from a coroutine (serve/co.h). */
#ifndef CAIRN_CHUNKSERVER_TARGET_COPY_DRAFT_H
#define CAIRN_CHUNKSERVER_TARGET_COPY_DRAFT_H

#include "chunkserver/target/copy/copy.h"

/* Results besides 0 and the errors. START_OVER: the shard has changed its epoch since the first
 * write, so its members may have lost writes. */
enum { TRY_AGAIN = 1, START_OVER };

struct draft {
    struct co *co;
    struct chunk_id id;
    uint8_t layout;
    bool is_cow;    /* a client gets the error, and must not blame the old chunk */
    bool unpacks;   /* its writes have CHUNK_WRITE_UNPACKS */
    bool is_synced; /* a sync has covered all its changes, so it may be finished */
    uint64_t epoch; /* of its shard, at its first acknowledged write; 0 = none yet */
    uint64_t bytes; /* written */
};

/* The retries of one request. The caller sets the first field, and zeroes the rest. */
struct retries {
    uint64_t patience_ms; /* from the first failure */
    uint64_t deadline_ms, pause_ms;
};
/* Returns TRY_AGAIN after a pause, or `status` if the request has failed for too long. */
int retries_pause(struct co *co, struct retries *r, int status);

bool draft_may_be_lost(const struct draft *d); /* see START_OVER */
/* Call it first if the draft cannot start over. The first write to a degraded shard raises its
 * epoch, so this sends an empty one. Errors as of draft_write. */
int draft_begin(struct draft *d);
/* Completes `m`, and sends it. `data` may be NULL. Errors are those of a write, and of co_status.
 */
int draft_write(struct draft *d, struct msg_chunk_write m, const struct net_slice *data);
/* These two may also return START_OVER. */
int draft_change(struct draft *d, enum chunk_change_kind kind, uint32_t offset, uint32_t length);
int draft_sync(struct draft *d);
/* After draft_sync: gives the chunk an ordinary version. */
int draft_finish(struct draft *d);

#endif

/* Fetches a peer's blocks for a repair. A chunk can have thousands of lost blocks in a row, so the
 * peer is asked for ever longer *runs* of them. The repair still proves each block by itself. In a
 * coroutine. */
#ifndef CAIRN_CHUNKSERVER_TARGET_REPAIR_PEER_RUN_H
#define CAIRN_CHUNKSERVER_TARGET_REPAIR_PEER_RUN_H

#include "chunkserver/target/serve/co.h"

/* A whole chunk takes 260 round trips, and all repairs of a target hold at most 48 MiB. */
enum { RUN_BLOCKS_MAX = 64 };

/* The last reply of a peer that has sent blocks. Begin with a zeroed one. */
struct peer_run {
    uint32_t target, first, count; /* target 0 = none; the blocks that it was asked for */
    struct buf *data;              /* may be NULL */
    uint32_t sent_count;           /* the blocks in `data` and `crcs` */
    uint32_t crcs[RUN_BLOCKS_MAX];
    uint32_t chunk_length;              /* of the peer's copy */
    struct chunk_version version;       /* of the peer's copy */
    struct chunk_version found_version; /* of the local copy, before the peer was asked */
};

struct wanted_block {
    struct chunk_id id;
    struct wire_shardref shard;
    uint32_t target, block;
    uint32_t count_max;                 /* of a run from `block` on; at least 1 */
    struct chunk_version found_version; /* of the local copy, when the block was found bad */
    bool is_last_chance;                /* as in repair_read */
};

struct peer_block {
    const uint8_t *data; /* NULL = the peer has sent none. Valid until the run's next use */
    uint32_t crc;
    struct chunk_version version; /* of the peer's copy */
};

/* Takes the block from the run, or first asks the peer for a new run. Errors are those of co_call,
 * and co->reply has the details. */
int peer_run_get(struct co *co, struct peer_run *run, const struct wanted_block *w,
                 struct peer_block *ret_block);
void peer_run_release(struct peer_run *run);

#endif

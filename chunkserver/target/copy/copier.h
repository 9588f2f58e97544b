/* The two ways to copy a chunk into a new one. Layout changes (copy_tasks.c) and copy-on-write
 * (cow.c) call them from a coroutine (serve/co.h). */
#ifndef CAIRN_CHUNKSERVER_TARGET_COPY_COPIER_H
#define CAIRN_CHUNKSERVER_TARGET_COPY_COPIER_H

#include "chunkserver/target/copy/copy.h"

enum { COPIER_PIECE_SIZE = 1 << 20 }; /* a copier holds one piece in memory */

struct copier_order {
    struct chunk_id id, new_id;
    uint8_t layout, new_layout; /* their tables */
    struct cold cold;           /* if the old chunk is cold: any target can copy it then */
    /* Unless the second is 0, the old chunk is packed: `id` and `cold` are then of its bundle. */
    uint32_t base, packed_length;
    uint32_t length;       /* at most so many bytes are copied; up to CHUNK_SIZE */
    uint32_t known_length; /* a shorter copy has lost its end; up to `length` */
    bool keeps_damage;     /* losses are copied, if no server can undo them */
    bool frees_source;     /* of a copy-on-write: nothing else has the old chunk */
    bool is_cow;           /* a client gets the error */
    struct bucket *bucket; /* limits the rate; NULL = no limit */
};

/* False if the request has a bad place in a bundle, or lacks one. */
static inline bool copier_source_is_valid(const struct chunk_id *id, uint32_t base,
                                          uint32_t packed_length)
{
    struct packed p = {id->inode, (uint8_t)id->index, base / BLOCK_SIZE, packed_length, 0};
    return chunk_id_is_bundle(id)
               ? packed_is_valid(&p) && p.index == id->index && base % BLOCK_SIZE == 0
               : base == 0 && packed_length == 0;
}

/* Copies a chunk that is cold, or in sync here. 0: all replicas of the new chunk are synced. Adds
 * what it writes to `*bytes`, also if it fails. Errors:
 *   -ERR_LOST_CHUNK   the old chunk is missing or short here, or has a lost block. With
 *                     `keeps_damage`: another member has more of it
 *   -ERR_CORRUPT      it has a bad block or header here; the repair has started
 *   -ERR_UNAVAILABLE  an absent server may have what is lost; or a copy-on-write's chain has failed
 * and those of a read, of a write, and of co_status. */
int copy_chunk(struct co *co, const struct copier_order *order, uint64_t *bytes);

/* The new chunk is absent or empty, and no change of it is on its way. So copy_chunk may begin. */
enum { CLONE_DECLINED = 1 };

/* Has each member fill the new chunk from its own copy, so that no bytes cross the network. Returns
 * 0 as copy_chunk does, CLONE_DECLINED, -ERR_UNAVAILABLE, or co_status. */
int clone_chunk(struct co *co, const struct copier_order *order);

#endif

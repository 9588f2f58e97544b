/* The geometry of a *cold* chunk (docs/internals/cold.md). Pure; any thread.
 *
 * The chunk is cut into k *pieces* of whole blocks, and m pieces of parity follow. A *part* is one
 * piece behind a *head*, which has the CRCs of all blocks of the chunk. The k + m parts are its
 * *stripe*. Block r of all pieces is *row* r, and any k blocks of a row give the others. */
#ifndef CAIRN_BASE_STRIPE_H
#define CAIRN_BASE_STRIPE_H

#include "common/base/chunk.h"
#include "common/base/layout.h"

enum {
    COLD_BYTES_MIN = 1 << 20, /* a smaller file keeps its replicas */
    COLD_DIGEST_BITS = 29,
    HEAD_BLOCKS_MAX = CHUNK_BLOCK_COUNT * 4 / BLOCK_SIZE,
    PART_SHIFT = 20, /* of a part's number in the index of its id; no file has such an index */
};

/* Says where a cold chunk is, and which bytes it has. All zero: the chunk is warm. */
struct cold {
    uint8_t layout;      /* of its parts */
    uint8_t warm_layout; /* of the replicas that it had */
    uint32_t length;     /* bytes */
    uint32_t digest;     /* of its block CRCs */
    uint64_t seq;        /* of the version of its replicas */
};

bool cold_is_valid(const struct cold *c);
bool cold_equal(const struct cold *a, const struct cold *b);

/* `crcs` has one for each block of a chunk of this length. */
uint32_t cold_digest(const uint32_t *crcs, uint32_t length);

/* The version that all parts of the chunk have in the store. It holds all of `c` but the layout,
 * so a disk's index alone describes the chunk. */
struct chunk_version cold_version(const struct cold *c);
/* The reverse. The result is not valid if no part can have this version. */
struct cold cold_of_version(uint8_t layout, struct chunk_version version);

/* These three count blocks, and take a valid `c`. */
static inline uint32_t cold_blocks(const struct cold *c)
{
    return (c->length + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

static inline uint32_t cold_piece_blocks(const struct cold *c)
{
    return (cold_blocks(c) + layout_needed(c->layout) - 1u) / layout_needed(c->layout);
}

static inline uint32_t cold_head_blocks(const struct cold *c)
{
    return (cold_blocks(c) * 4 + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

/* Of one part, before compression. */
static inline uint32_t cold_part_bytes(const struct cold *c)
{
    return (cold_head_blocks(c) + cold_piece_blocks(c)) * BLOCK_SIZE;
}

/* The part that a slot of the shard holds, and the reverse. Chunks take turns, so that all disks
 * get the same share of data and of parity. */
unsigned stripe_part_at(const struct chunk_id *id, unsigned layout, unsigned slot);
unsigned stripe_slot_of(const struct chunk_id *id, unsigned layout, unsigned part);

/* The id under which a store keeps a part. It names the code, so that the parts of two tables never
 * replace each other. */
struct chunk_id part_id(const struct chunk_id *chunk, unsigned layout, unsigned part);

static inline bool chunk_id_is_part(const struct chunk_id *id)
{
    return id->index >> PART_SHIFT != 0;
}

static inline struct chunk_id part_chunk(const struct chunk_id *part)
{
    return (struct chunk_id){part->inode, part->index & ((1u << PART_SHIFT) - 1), part->generation};
}

static inline unsigned part_number(const struct chunk_id *part)
{
    return part->index >> PART_SHIFT & 0xf;
}

#endif

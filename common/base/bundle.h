/* The ids and limits of *bundles*: chunks that hold many small chunks, their *members*
 * (docs/internals/bundles.md). Pure; any thread. */
#ifndef CAIRN_BASE_BUNDLE_H
#define CAIRN_BASE_BUNDLE_H

#include "common/base/chunk.h"

enum {
    BUNDLE_MEMBERS_MAX = 1024,
    BUNDLE_BLOCKS = (16 << 20) / BLOCK_SIZE, /* a bundle takes no further member beyond this */
    MEMBER_BYTES_MAX = 1 << 20,
    PUT_BUNDLE_BLOCKS = (1 << 20) / BLOCK_SIZE, /* of a client's bundle, which is one write */
};

/* The index in the id of a chunk with generation 0. */
enum bundle_index {
    BUNDLE_OF_SERVER,
    BUNDLE_CONTENTS, /* the table of contents of that bundle */
    BUNDLE_OF_CLIENT,
};

/* Says where a *packed* chunk is. All zero: it is not packed. */
struct packed {
    uint64_t bundle; /* the inode in the bundle's id */
    uint8_t index;   /* enum bundle_index */
    uint32_t block;  /* the first one */
    uint32_t length; /* bytes */
};

/* True also for a table of contents, and for a part of a bundle. No slot has generation 0. */
static inline bool chunk_id_is_bundle(const struct chunk_id *id)
{
    return id->generation == 0;
}

/* True if only servers may change the chunk. */
static inline bool chunk_id_is_servers(const struct chunk_id *id)
{
    return chunk_id_is_bundle(id) && id->index != BUNDLE_OF_CLIENT;
}

static inline struct chunk_id packed_bundle(const struct packed *p)
{
    return (struct chunk_id){p->bundle, p->index, 0};
}

static inline struct chunk_id bundle_contents_id(uint64_t bundle)
{
    return (struct chunk_id){bundle, BUNDLE_CONTENTS, 0};
}

static inline uint32_t member_blocks(uint32_t length)
{
    return (length + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

static inline bool packed_is_valid(const struct packed *p)
{
    return p->bundle != 0 && (p->index == BUNDLE_OF_SERVER || p->index == BUNDLE_OF_CLIENT) &&
           p->length != 0 && p->length <= MEMBER_BYTES_MAX &&
           p->block <= CHUNK_BLOCK_COUNT - member_blocks(p->length);
}

#endif

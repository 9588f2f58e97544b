/* The ids and limits of *bundles*: chunks that hold sealed chunks, their *members*
 * (docs/internals/bundles.md). A *single* has one member of any size, and the others small ones.
 * Pure; any thread. */
#ifndef CAIRN_BASE_BUNDLE_H
#define CAIRN_BASE_BUNDLE_H

#include "common/base/chunk.h"
#include "common/base/layout.h"

enum {
    BUNDLE_MEMBERS_MAX = 1024,
    BUNDLE_BLOCKS = (16 << 20) / BLOCK_SIZE,    /* a bundle takes no further member beyond this */
    MEMBER_BYTES_MAX = 1 << 20,                 /* unless it is in a single */
    PUT_BUNDLE_BLOCKS = (1 << 20) / BLOCK_SIZE, /* of a client's bundle, which is one write */
};

/* The index in the id of a chunk with generation 0. */
enum bundle_index {
    BUNDLE_OF_SERVER,
    BUNDLE_CONTENTS, /* the table of contents of a server's bundle, or of a warm single */
    BUNDLE_OF_CLIENT,
    BUNDLE_SINGLE,
};

/* Says where a *packed* chunk is. All zero: it is not packed. */
struct packed {
    uint64_t bundle; /* the inode in the bundle's id */
    uint8_t index;   /* enum bundle_index */
    uint32_t block;  /* the first one */
    uint32_t length; /* bytes */
    /* The table of a warm single, which may differ from its file's; else 0. No row has it. */
    uint8_t layout;
};

/* True also for a table of contents, and for a part of a bundle. No slot has generation 0. */
static inline bool chunk_id_is_bundle(const struct chunk_id *id)
{
    return id->generation == 0;
}

/* True also for a part of it, whose number lies in higher bits of the index. */
static inline bool chunk_id_is_single(const struct chunk_id *id)
{
    return chunk_id_is_bundle(id) && (uint16_t)id->index == BUNDLE_SINGLE;
}

/* True if only servers may change the chunk. */
static inline bool chunk_id_is_servers(const struct chunk_id *id)
{
    return chunk_id_is_bundle(id) && id->index != BUNDLE_OF_CLIENT;
}

/* E37: such a chunk frees the space of removed members, so it may use the reserve. */
static inline bool chunk_id_compacts(const struct chunk_id *id)
{
    return chunk_id_is_servers(id) && !chunk_id_is_single(id);
}

static inline bool packed_is_single(const struct packed *p)
{
    return p->bundle != 0 && p->index == BUNDLE_SINGLE;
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
    if (packed_is_single(p))
        return p->block == 0 && p->length != 0 && p->length <= CHUNK_SIZE &&
               (p->layout == 0 || layout_is_valid(p->layout));
    return p->bundle != 0 && p->layout == 0 &&
           (p->index == BUNDLE_OF_SERVER || p->index == BUNDLE_OF_CLIENT) && p->length != 0 &&
           p->length <= MEMBER_BYTES_MAX &&
           p->block <= CHUNK_BLOCK_COUNT - member_blocks(p->length);
}

#endif

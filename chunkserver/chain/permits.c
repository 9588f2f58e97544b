/* The cache of write permits. It has two direct-mapped tables, in which a new permit replaces
 * whatever has the same hash:
 *   - A *chunk permit* covers one chunk.
 *   - A *block permit* covers new files of one session. A session gets inode numbers in blocks of 1
 *     << NUMBERS_SHIFT, and the permit covers those from `first` to the end of the block, which the
 *     leader knew to be unused. So the writes to new files need no request each. It also covers
 *     PERMIT_GENERATIONS further generations, because a client may truncate a private file without
 *     telling the leader.
 *
 * Each permit has the log index at which it was given, and is void if that is below permits.from.
 * While `from` is 0, no write needs a permit. */
#include "chunkserver/chain/permits.h"

#include <stdlib.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { CHUNK_BITS = 14, BLOCK_BITS = 10 };

struct permit_cache {
    struct chunk_permit {
        uint64_t index; /* of the log; 0 = unused */
        struct chunk_id id;
        uint8_t layout;
    } chunks[1 << CHUNK_BITS];
    struct block_permit {
        uint64_t index, session, first;
        uint32_t generation;
        uint8_t disk_class; /* a target that changes its class is in the tables of two */
    } blocks[1 << BLOCK_BITS];
};

static size_t place_of(const struct permits *p, uint64_t a, uint64_t b, unsigned bits)
{
    const uint64_t odd = 0x9e3779b97f4a7c15u;
    uint64_t hash = (a ^ p->seed) * odd;
    return (size_t)((hash ^ hash >> 32 ^ b) * odd >> (64 - bits));
}

static struct chunk_permit *chunk_place(const struct permits *p, const struct chunk_id *id)
{
    uint64_t rest = (uint64_t)id->generation << 32 | id->index;
    return &p->cache->chunks[place_of(p, id->inode, rest, CHUNK_BITS)];
}

static struct block_permit *block_place(const struct permits *p,
                                        const struct rec_permit_request *request)
{
    uint64_t rest =
        (request->id.inode >> NUMBERS_SHIFT) * CLASS_COUNT + layout_class(request->layout);
    return &p->cache->blocks[place_of(p, request->session, rest, BLOCK_BITS)];
}

void permits_release(struct permits *p)
{
    free(p->cache);
    p->cache = NULL;
}

void permits_hear(struct permits *p, uint64_t from)
{
    if (from > p->from)
        p->from = from;
}

void permits_take(struct permits *p, uint64_t index, const struct rec_permit_request *request,
                  const struct rec_permit *permit)
{
    if (!p->cache)
        p->cache = xcalloc(1, sizeof *p->cache);
    if (permit->error == 0)
        *chunk_place(p, &request->id) = (struct chunk_permit){index, request->id, request->layout};
    if (permit->unused != 0)
        *block_place(p, request) =
            (struct block_permit){index, request->session, permit->unused, permit->generation,
                                  layout_class(request->layout)};
}

static bool block_allows(const struct block_permit *b, const struct rec_permit_request *request)
{
    const struct chunk_id *id = &request->id;
    return b->session == request->session && b->disk_class == layout_class(request->layout) &&
           id->inode >= b->first && id->inode >> NUMBERS_SHIFT == b->first >> NUMBERS_SHIFT &&
           id->generation <= (uint64_t)b->generation + PERMIT_GENERATIONS;
}

bool permits_allow(const struct permits *p, const struct rec_permit_request *request)
{
    if (p->from == 0 || !p->cache)
        return p->from == 0;
    const struct chunk_permit *c = chunk_place(p, &request->id);
    const struct block_permit *b = block_place(p, request);
    return (c->index >= p->from && c->layout == request->layout &&
            chunk_id_equal(&c->id, &request->id)) ||
           (b->index >= p->from && block_allows(b, request));
}

/* The versions, slots and ids of the parts of a cold chunk (stripe.h). A store knows only chunk
 * ids and versions, so this file packs what describes a part into them: a struct cold into the
 * version, and the erasure code and the part's number into the high bits of the id's index. */
#include "common/base/stripe.h"

#include "common/base/checksum.h"

/* The epoch of a part's version, from the lowest bit: length - 1, warm layout, digest, and a 1. */
enum { LAYOUT_AT = 26, DIGEST_AT = LAYOUT_AT + 8, MARK_AT = DIGEST_AT + COLD_DIGEST_BITS };
enum { DIGEST_MASK = (1u << COLD_DIGEST_BITS) - 1 };
static_assert(CHUNK_SIZE == 1u << LAYOUT_AT && MARK_AT == 63, "the fields must fill an epoch");

bool cold_is_valid(const struct cold *c)
{
    return layout_is_cold(c->layout) && layout_is_valid(c->warm_layout) && c->length > 0 &&
           c->length <= CHUNK_SIZE && c->digest <= DIGEST_MASK;
}

bool cold_equal(const struct cold *a, const struct cold *b)
{
    return a->layout == b->layout && a->warm_layout == b->warm_layout && a->length == b->length &&
           a->digest == b->digest && a->seq == b->seq;
}

uint32_t cold_digest(const uint32_t *crcs, uint32_t length)
{
    size_t count = (length + BLOCK_SIZE - 1) / BLOCK_SIZE;
    return checksum_crc32(0, crcs, count * sizeof *crcs) & DIGEST_MASK;
}

struct chunk_version cold_version(const struct cold *c)
{
    uint64_t epoch = UINT64_C(1) << MARK_AT | (uint64_t)c->digest << DIGEST_AT |
                     (uint64_t)c->warm_layout << LAYOUT_AT | (c->length - 1);
    return (struct chunk_version){epoch, c->seq};
}

struct cold cold_of_version(uint8_t layout, struct chunk_version version)
{
    if (version.epoch >> MARK_AT == 0)
        return (struct cold){0};
    return (struct cold){.layout = layout,
                         .warm_layout = (uint8_t)(version.epoch >> LAYOUT_AT),
                         .length = (uint32_t)(version.epoch % CHUNK_SIZE) + 1,
                         .digest = (uint32_t)(version.epoch >> DIGEST_AT) & DIGEST_MASK,
                         .seq = version.seq};
}

static unsigned rotation_of(const struct chunk_id *id, unsigned layout)
{
    return (unsigned)((id->inode + id->index) % layout_copies(layout));
}

unsigned stripe_part_at(const struct chunk_id *id, unsigned layout, unsigned slot)
{
    return (slot + rotation_of(id, layout)) % layout_copies(layout);
}

unsigned stripe_slot_of(const struct chunk_id *id, unsigned layout, unsigned part)
{
    return (part + layout_copies(layout) - rotation_of(id, layout)) % layout_copies(layout);
}

struct chunk_id part_id(const struct chunk_id *chunk, unsigned layout, unsigned part)
{
    uint32_t code = layout & ((1u << LAYOUT_CLASS_SHIFT) - 1); /* a target is in one class */
    return (struct chunk_id){chunk->inode, chunk->index | (code << 4 | part) << PART_SHIFT,
                             chunk->generation};
}

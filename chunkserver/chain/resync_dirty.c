/* The bitmaps of a chunk that is being resynced to a peer (resync_copy.c), with one bit for each
 * block:
 *   - `dirty`: the peer may lack the block. At first these are all blocks that are not holes on
 *     both sides (copy_mark_written), and each change by a client adds its blocks (copy_mark).
 *   - `comparable`: a dirty block that both sides have written, and that has not changed during the
 *     copy. It is compared by a hash before it is sent.
 *   - `sending`: the block is in flight.
 *
 * A block is *due* if it is dirty and not in flight. copy_take_run clears the dirty bits before the
 * blocks are read, so a write during the send makes them dirty again. Ranges of blocks go from
 * `first` up to, but not including, `end`. In the CRC lists of both sides, 0 is a hole. */
#include "chunkserver/chain/chain_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/banned.h"

bool copy_is_comparable(const struct chunk_copy *copy, uint32_t block)
{
    return copy->comparable[block / 64] >> block % 64 & 1;
}

static void set_comparable(struct chunk_copy *copy, uint32_t block, bool is_comparable)
{
    if (copy_is_comparable(copy, block) == is_comparable)
        return;
    copy->comparable[block / 64] ^= 1ull << block % 64;
    copy->comparable_count += is_comparable ? 1 : -1u;
}

void copy_clear_dirty(struct chunk_copy *copy)
{
    CHECK(!copy->chunk->exists); /* the peer is about to delete its copy */
    memset(copy->dirty, 0, sizeof copy->dirty);
    memset(copy->comparable, 0, sizeof copy->comparable);
    copy->dirty_count = copy->comparable_count = 0;
}

void copy_mark_dirty(struct chunk_copy *copy, uint32_t first, uint32_t end)
{
    if (end > CHUNK_BLOCK_COUNT)
        end = CHUNK_BLOCK_COUNT;
    for (uint32_t block = first; block < end; block++) {
        uint64_t bit = 1ull << block % 64;
        set_comparable(copy, block, false);
        if (!(copy->dirty[block / 64] & bit)) {
            copy->dirty[block / 64] |= bit;
            copy->dirty_count++;
        }
    }
}

/* The largest length, in blocks, that the chunk is known to have had on either side. */
uint32_t copy_blocks_known(const struct chunk_copy *copy)
{
    uint32_t count = copy->own_count > copy->peer_count ? copy->own_count : copy->peer_count;
    return copy->grown_count > count ? copy->grown_count : count;
}

/* Marks the truncated blocks, because the peer must not keep their old bytes if the chunk grows
 * again. Until both lengths are known, it only records the position for copy_mark_written. */
static void mark_truncated(struct chunk_copy *copy, uint32_t block)
{
    if (copy->own_known && copy->peer_known)
        copy_mark_dirty(copy, block, copy_blocks_known(copy));
    else if (block < copy->truncated_block)
        copy->truncated_block = block;
}

/* For a write without bytes: the number of blocks, from block 0 on, that it changes. That is 0
 * unless it commits a clone, whose description travels in place of the CRCs. */
static uint32_t blocks_committed(const struct chain_op *op)
{
    const struct chunk_clone *clone = (const void *)op->crcs;
    if (!(op->flags & CHUNK_WRITE_CLONE) || op->crcs_size != sizeof *clone || !clone->is_commit)
        return 0;
    return ((clone->end < CHUNK_SIZE ? clone->end : CHUNK_SIZE) + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

/* Marks the blocks that a change touches. `grown_count` follows the end of the writes during this
 * copy, and `written_blocks` counts the blocks that changes have made dirty. */
void copy_mark(struct chunk_copy *copy, const struct chain_op *op)
{
    if (copy->state == COPY_LOADING || copy->state == COPY_HEALING)
        return; /* its CRCs are read later */
    uint32_t end = (op->offset + op->length + BLOCK_SIZE - 1) / BLOCK_SIZE;
    uint32_t dirty_before = copy->dirty_count;
    switch (op->kind) {
    case CHAIN_WRITE:
        end = op->length > 0 ? end : blocks_committed(op);
        if (end > copy->grown_count)
            copy->grown_count = end;
        copy_mark_dirty(copy, op->length > 0 ? op->offset / BLOCK_SIZE : 0, end);
        break;
    case CHAIN_ZERO:
        if ((op->flags & CHAIN_ZERO_LOSES) && end > copy->grown_count)
            copy->grown_count = end; /* these blocks are no holes any more */
        copy_mark_dirty(copy, op->offset / BLOCK_SIZE, op->length ? end : 0);
        break;
    case CHAIN_TRUNCATE:
        mark_truncated(copy, op->length / BLOCK_SIZE);
        break;
    default:
        break;
    }
    copy->written_blocks += copy->dirty_count - dirty_before;
}

/* Sets the first dirty blocks, once both CRC lists are known, and frees the lists. */
void copy_mark_written(struct chunk_copy *copy)
{
    CHECK(copy->own_known && copy->peer_known && copy->inflight == 0);
    /* The peer's blocks beyond the local end are sent too, as holes. The final truncation may not
     * remove them, because a write may extend the chunk before then. */
    uint32_t count = copy->own_count > copy->peer_count ? copy->own_count : copy->peer_count;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t own = i < copy->own_count ? copy->own_crcs[i] : 0;
        uint32_t peer = i < copy->peer_count ? copy->peer_crcs[i] : 0;
        bool has_changed = copy->dirty[i / 64] >> i % 64 & 1;
        if (own != 0 || peer != 0)
            copy_mark_dirty(copy, i, i + 1);
        if (own != 0 && peer != 0 && !has_changed)
            set_comparable(copy, i, true);
    }
    copy_mark_dirty(copy, copy->truncated_block, copy_blocks_known(copy));
    free(copy->own_crcs);
    free(copy->peer_crcs);
    copy->own_crcs = copy->peer_crcs = NULL;
}

void copy_set_sending(struct chunk_copy *copy, uint32_t offset, uint32_t length, bool is_sending)
{
    for (uint32_t i = offset / BLOCK_SIZE; i < (offset + length) / BLOCK_SIZE; i++) {
        uint64_t bit = 1ull << i % 64;
        CHECK(((copy->sending[i / 64] & bit) != 0) != is_sending); /* never in flight twice */
        copy->sending[i / 64] =
            is_sending ? copy->sending[i / 64] | bit : copy->sending[i / 64] & ~bit;
    }
}

/* The dirty blocks that are not in flight. If a block were in flight twice, its old bytes could
 * arrive last. */
static uint64_t due(const struct chunk_copy *copy, uint32_t word)
{
    return copy->dirty[word] & ~copy->sending[word];
}

/* Finds the next block to compare or send, usually the first due one. But while clients write, the
 * comparable blocks go first. The copy cannot finish before all comparisons, so a block that is
 * written again and again must not keep them waiting. */
bool copy_has_due(const struct chunk_copy *copy, uint32_t *ret_first)
{
    bool only_compares = copy->comparable_count > 0 && copy->written_blocks > 0;
    for (uint32_t word = 0; copy->dirty_count > 0 && word < CHUNK_BLOCK_COUNT / 64; word++) {
        uint64_t blocks = due(copy, word) & (only_compares ? copy->comparable[word] : UINT64_MAX);
        if (blocks) {
            *ret_first = word * 64 + (uint32_t)__builtin_ctzll(blocks);
            return true;
        }
    }
    return false;
}

/* Takes consecutive due blocks off the dirty ones, and returns their end. Either all of them are
 * comparable, or none. */
uint32_t copy_take_run(struct chunk_copy *copy, uint32_t first, uint32_t blocks_max)
{
    bool is_comparable = copy_is_comparable(copy, first);
    uint32_t end = first;
    while (end < CHUNK_BLOCK_COUNT && end - first < blocks_max &&
           (due(copy, end / 64) >> end % 64 & 1) &&
           copy_is_comparable(copy, end) == is_comparable) {
        set_comparable(copy, end, false);
        copy->dirty[end / 64] &= ~(1ull << end % 64);
        copy->dirty_count--;
        end++;
    }
    CHECK(end > first && copy->comparable_count <= copy->dirty_count);
    return end;
}

/* The hashes of a span (span.h). */
#include "common/base/span.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/checksum.h"

#include "common/base/banned.h"

/* Each block that is not all zeros counts with its position in the piece. */
static struct span_piece piece_of(const uint8_t *data, const bool *has_data, uint32_t count)
{
    static const uint8_t zeros[BLOCK_SIZE], positions[SPAN_PIECE_BLOCKS] = {0, 1, 2, 3};
    struct span_piece piece = {.data_blocks = 0};
    struct slice parts[2 * SPAN_PIECE_BLOCKS];
    uint8_t digest[SHA256_SIZE];
    size_t part_count = 0;
    for (uint32_t i = 0; i < count; i++, data += BLOCK_SIZE) {
        bool is_zero = (has_data && !has_data[i]) || memcmp(data, zeros, BLOCK_SIZE) == 0;
        piece.data_blocks |= (uint8_t)((has_data ? has_data[i] : !is_zero) << i);
        if (is_zero)
            continue;
        parts[part_count++] = slice_of(&positions[i], 1);
        parts[part_count++] = slice_of(data, BLOCK_SIZE);
    }
    if (part_count > 0) {
        checksum_sha256(parts, part_count, digest);
        memcpy(piece.hash, digest, sizeof piece.hash);
    }
    return piece;
}

void span_hash(const uint8_t *data, const bool *has_data, uint32_t block_count,
               struct span_hashes *ret_hashes)
{
    CHECK(block_count <= SPAN_BLOCKS);
    memset(ret_hashes, 0, sizeof *ret_hashes);
    for (uint32_t at = 0; at < block_count; at += SPAN_PIECE_BLOCKS)
        ret_hashes->pieces[at / SPAN_PIECE_BLOCKS] =
            piece_of(data + (size_t)at * BLOCK_SIZE, has_data ? has_data + at : NULL,
                     block_count - at < SPAN_PIECE_BLOCKS ? block_count - at : SPAN_PIECE_BLOCKS);
}

void span_set_unknown(struct span_hashes *ret_hashes)
{
    for (unsigned i = 0; i < SPAN_PIECES; i++)
        ret_hashes->pieces[i] =
            (struct span_piece){.data_blocks = (1 << SPAN_PIECE_BLOCKS) - 1, .is_unknown = 1};
}

bool span_pieces_match(const struct span_piece *a, const struct span_piece *b, bool minds_holes)
{
    return !a->is_unknown && !b->is_unknown && memcmp(a->hash, b->hash, sizeof a->hash) == 0 &&
           (!minds_holes || a->data_blocks == b->data_blocks);
}

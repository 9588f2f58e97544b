/* Hashes by which two copies of a file are compared without sending them. A *span* is 1 MiB of a
 * file, and has one hash for each *piece* of 16 KiB. Pure; any thread.
 *
 * The hashes are the first 128 bits of SHA-256 (FIPS 180-4). Equal CRCs prove nothing (D59). */
#ifndef CAIRN_BASE_SPAN_H
#define CAIRN_BASE_SPAN_H

#include "common/base/chunk.h"

enum {
    SPAN_BYTES = 1 << 20,
    SPAN_BLOCKS = SPAN_BYTES / BLOCK_SIZE,
    SPAN_PIECE_BLOCKS = 4,
    SPAN_PIECES = SPAN_BLOCKS / SPAN_PIECE_BLOCKS,
    SPAN_HASH_SIZE = 16,
};

/* It has only bytes, so it is its own wire format. All zero: the span is one hole. */
struct span_hashes {
    struct span_piece {
        uint8_t hash[SPAN_HASH_SIZE]; /* all zero if the piece reads as zeros */
        uint8_t data_blocks;          /* a bit for each block that is no hole */
        uint8_t is_unknown;           /* 1: it could not be read, and equals no other piece */
    } pieces[SPAN_PIECES];
};

/* Hashes the first `block_count` blocks of a span. The rest is a hole. `has_data` has a flag for
 * each of these blocks, and the bytes of a hole are ignored. With NULL, zeros count as holes. */
void span_hash(const uint8_t *data, const bool *has_data, uint32_t block_count,
               struct span_hashes *ret_hashes);
/* Makes all pieces unknown, and all blocks data. */
void span_set_unknown(struct span_hashes *ret_hashes);
/* True if both read the same. With `minds_holes`, they must also have the same holes. */
bool span_pieces_match(const struct span_piece *a, const struct span_piece *b, bool minds_holes);

static inline bool span_has_data(const struct span_hashes *h, uint32_t block)
{
    return h->pieces[block / SPAN_PIECE_BLOCKS].data_blocks >> block % SPAN_PIECE_BLOCKS & 1;
}

#endif

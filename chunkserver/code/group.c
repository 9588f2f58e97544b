/* Compresses and decompresses the groups of an erasure-coded part. group.h describes the format. */
#include "chunkserver/code/group.h"

#include <stdlib.h>
#include <string.h>
#include <zlib.h>

#include "common/base/xalloc.h"

enum { ZLIB_LEVEL = 3 }; /* higher levels take twice the time, and gain little on text */

static const uint8_t zeros[BLOCK_SIZE];

static uint8_t *block_at(const struct part_blocks *b, uint32_t i)
{
    return b->data + (size_t)i * BLOCK_SIZE;
}

static uint32_t crc_at(const struct part_blocks *b, uint32_t i)
{
    return chunk_block_crc(&b->id, b->first + i, block_at(b, i));
}

uint32_t blocks_verify(const struct part_blocks *b)
{
    uint32_t bad = 0;
    for (uint32_t i = 0; i < b->count; i++) {
        if (b->crcs[i] == 0)
            memset(block_at(b, i), 0, BLOCK_SIZE);
        b->good[i] = b->crcs[i] == 0 || crc_at(b, i) == b->crcs[i];
        bad += !b->good[i];
    }
    return bad;
}

void blocks_checksum(const struct part_blocks *b)
{
    for (uint32_t i = 0; i < b->count; i++) {
        if (!b->good[i]) {
            memset(block_at(b, i), 0, BLOCK_SIZE);
            b->crcs[i] = crc_at(b, i) == 2 ? 3 : 2; /* any wrong value but 0, which is a hole */
        } else {
            b->crcs[i] = memcmp(block_at(b, i), zeros, BLOCK_SIZE) == 0 ? 0 : crc_at(b, i);
        }
    }
}

/* The store returns UINT32_MAX in place of a CRC that it has lost. */
enum group_form group_form_of(const uint32_t *crcs, uint32_t count)
{
    if (crcs[count - 1] == UINT32_MAX)
        return GROUP_UNKNOWN;
    return crcs[count - 1] == 0 && crcs[0] != 0 ? GROUP_PACKED : GROUP_PLAIN;
}

/* Avoids the cost of deflate for data that looks random, such as video. It counts the pairs of
 * equal bytes in a sample (Friedman's index of coincidence). Random data has about taken^2 / (2 *
 * 256) such pairs, and the result is true above 5/4 of that. */
static bool looks_compressible(const uint8_t *data, size_t size)
{
    enum { SAMPLES = 4096 };
    uint32_t counts[256] = {0};
    uint64_t equal_pairs = 0;
    size_t step = (size / SAMPLES - 1) | 1, taken = 0;
    for (size_t at = 0; at < size && taken < SAMPLES; at += step, taken++)
        equal_pairs += counts[data[at]]++;
    return equal_pairs * 256 * 2 * 4 > (uint64_t)taken * taken * 5;
}

/* Counts the blocks that are not holes. */
static uint32_t count_stored(const struct part_blocks *b)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < b->count; i++)
        count += b->crcs[i] != 0;
    return count;
}

/* Replaces the data with its zlib stream, padded with zeros. Returns false and changes nothing if
 * the stream needs more than `blocks_max` blocks. */
static bool deflate_group(const struct part_blocks *g, uint32_t blocks_max)
{
    size_t size = (size_t)g->count * BLOCK_SIZE;
    uLongf packed_size = (uLongf)blocks_max * BLOCK_SIZE;
    uint8_t *packed = xcalloc(1, size);
    bool fits = compress2(packed, &packed_size, g->data, size, ZLIB_LEVEL) == Z_OK;
    if (fits)
        memcpy(g->data, packed, size);
    free(packed);
    return fits;
}

void group_pack(const struct part_blocks *g, bool compresses)
{
    blocks_checksum(g);
    uint32_t stored = count_stored(g), last = g->count - 1;
    if (compresses && stored > 1 && !memchr(g->good, 0, g->count) &&
        looks_compressible(g->data, (size_t)g->count * BLOCK_SIZE) && deflate_group(g, stored - 1))
        blocks_checksum(g);
    else if (stored > 0 && g->crcs[last] == 0)
        g->crcs[last] = crc_at(g, last); /* store the zeros, or the group could look packed */
}

void group_unpack(const struct part_blocks *g)
{
    size_t size = (size_t)g->count * BLOCK_SIZE;
    uLongf plain_size = size;
    uint8_t *plain = xmalloc(size);
    bool is_good = blocks_verify(g) == 0 && uncompress(plain, &plain_size, g->data, size) == Z_OK &&
                   plain_size == size;
    if (is_good)
        memcpy(g->data, plain, size);
    memset(g->good, is_good, g->count);
    blocks_checksum(g);
    free(plain);
}

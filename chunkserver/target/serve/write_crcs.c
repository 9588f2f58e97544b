/* The CRCs of a write as they travel: one for each block that it touches. Any thread. */
#include <string.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/banned.h"

/* A block covered in part: its bytes as if the rest were zeros. */
static bool edge_is_good(const struct chunk_id *id, uint32_t block, uint32_t from, uint32_t to,
                         const uint8_t *data, uint32_t crc)
{
    uint8_t page[BLOCK_SIZE];
    memset(page, 0, sizeof page);
    CHECK(data != NULL);
    memcpy(page + from, data, to - from);
    return chunk_block_crc(id, block, page) == crc;
}

int write_crcs_check(const struct chunk_id *id, uint32_t offset, struct slice data,
                     const uint32_t *crcs, uint32_t crc_count)
{
    if (offset > CHUNK_SIZE || data.size > CHUNK_SIZE - offset)
        return -ERR_INVALID;
    uint32_t end = offset + (uint32_t)data.size, at = offset;
    uint32_t first = offset / BLOCK_SIZE, last = (end + BLOCK_SIZE - 1) / BLOCK_SIZE;
    if (data.size > 0 && crc_count != last - first)
        return -ERR_INVALID;
    while (at < end) {
        uint32_t block = at / BLOCK_SIZE, start = block * BLOCK_SIZE;
        uint32_t to = end - start < BLOCK_SIZE ? end - start : BLOCK_SIZE;
        const uint8_t *bytes = data.data + (at - offset);
        bool whole = at == start && to == BLOCK_SIZE;
        bool good = whole ? chunk_block_crc(id, block, bytes) == crcs[block - first]
                          : edge_is_good(id, block, at - start, to, bytes, crcs[block - first]);
        if (!good)
            return -ERR_CORRUPT;
        at = start + to;
    }
    return 0;
}

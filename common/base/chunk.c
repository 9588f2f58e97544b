/* Chunk names, versions and block CRCs. */
#include "common/base/chunk.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/err.h"

int chunk_id_compare(const struct chunk_id *a, const struct chunk_id *b)
{
    if (a->inode != b->inode)
        return a->inode < b->inode ? -1 : 1;
    if (a->index != b->index)
        return a->index < b->index ? -1 : 1;
    if (a->generation != b->generation)
        return a->generation < b->generation ? -1 : 1;
    return 0;
}

int chunk_version_compare(const struct chunk_version *a, const struct chunk_version *b)
{
    if (a->epoch != b->epoch)
        return a->epoch < b->epoch ? -1 : 1;
    if (a->seq != b->seq)
        return a->seq < b->seq ? -1 : 1;
    return 0;
}

static void put_little_endian(uint8_t *at, uint64_t value, unsigned size)
{
    for (unsigned i = 0; i < size; i++)
        at[i] = (uint8_t)(value >> (8 * i));
}

static uint32_t id_seed(const struct chunk_id *id)
{
    uint8_t name[16];
    put_little_endian(name, id->inode, 8);
    put_little_endian(name + 8, id->index, 4);
    put_little_endian(name + 12, id->generation, 4);
    return checksum_crc32(0, name, sizeof name);
}

static uint32_t plain_crc(uint32_t seed, uint32_t block, const void *data)
{
    uint8_t number[4];
    put_little_endian(number, block, 4);
    return checksum_crc32(checksum_crc32(seed, number, sizeof number), data, BLOCK_SIZE);
}

static uint32_t block_crc(uint32_t seed, uint32_t block, const void *data)
{
    uint32_t crc = plain_crc(seed, block, data);
    return crc == 0 ? 1 : crc;
}

uint32_t chunk_block_crc(const struct chunk_id *id, uint32_t block, const void *data)
{
    return block_crc(id_seed(id), block, data);
}

uint32_t chunk_block_crc_padded(const struct chunk_id *id, uint32_t block, const void *data,
                                size_t size)
{
    uint8_t whole[BLOCK_SIZE];
    CHECK(size <= BLOCK_SIZE);
    memcpy(whole, data, size);
    memset(whole + size, 0, BLOCK_SIZE - size);
    return chunk_block_crc(id, block, whole);
}

void chunk_block_crcs(const struct chunk_id *id, uint32_t first_block, const void *data,
                      uint32_t count, uint32_t *ret_crcs)
{
    uint32_t seed = id_seed(id);
    for (uint32_t i = 0; i < count; i++)
        ret_crcs[i] =
            block_crc(seed, first_block + i, (const uint8_t *)data + (size_t)i * BLOCK_SIZE);
}

/* A CRC is affine in its seed. So the CRCs of the same block under two ids differ by the same
 * bits (`change`) for all blocks, whatever their data. A result of 0 is stored as 1, as in
 * block_crc. */
void chunk_convert_crcs(const struct chunk_id *from, const struct chunk_id *to, uint32_t *crcs,
                        uint32_t count)
{
    static const uint8_t zeros[BLOCK_SIZE];
    uint32_t change = plain_crc(id_seed(from), 0, zeros) ^ plain_crc(id_seed(to), 0, zeros);
    for (uint32_t i = 0; i < count; i++) {
        CHECK(crcs[i] != CRC_AMBIGUOUS);
        if (crcs[i] != 0)
            crcs[i] = crcs[i] == change ? 1 : crcs[i] ^ change;
    }
}

uint32_t chunk_block_crc_of_loss(const struct chunk_id *id, uint32_t block, uint32_t crc)
{
    static const uint8_t zeros[BLOCK_SIZE];
    if (crc != chunk_block_crc(id, block, zeros))
        return crc;
    return crc == 1 ? 2 : 1; /* any other, but not that of a hole */
}

bool chunk_block_corrects(const uint8_t good[BLOCK_SIZE], const uint8_t bad[BLOCK_SIZE])
{
    unsigned differing = 0, nonzero = 0;
    for (size_t i = 0; i < BLOCK_SIZE; i++) {
        differing += good[i] != bad[i];
        nonzero += bad[i] != 0;
    }
    return differing == 1 && nonzero > 0;
}

void chunk_id_format(const struct chunk_id *id, char ret_text[CHUNK_ID_TEXT_SIZE])
{
    (void)snprintf(ret_text, CHUNK_ID_TEXT_SIZE, "%" PRIx64 ".%" PRIx32 ".%" PRIx32, id->inode,
                   id->index, id->generation);
}

static const char *parse_hex(const char *at, unsigned digits_max, uint64_t *ret_value)
{
    uint64_t value = 0;
    unsigned digits = 0;
    for (; digits < digits_max; at++, digits++) {
        if (*at >= '0' && *at <= '9')
            value = value << 4 | (uint64_t)(*at - '0');
        else if (*at >= 'a' && *at <= 'f')
            value = value << 4 | (uint64_t)(*at - 'a' + 10);
        else
            break;
    }
    if (digits == 0)
        return NULL;
    *ret_value = value;
    return at;
}

int chunk_id_parse(const char *text, struct chunk_id *ret_id)
{
    uint64_t inode, index, generation;
    char canonical[CHUNK_ID_TEXT_SIZE];
    const char *at = parse_hex(text, 16, &inode);
    at = at && *at == '.' ? parse_hex(at + 1, 8, &index) : NULL;
    at = at && *at == '.' ? parse_hex(at + 1, 8, &generation) : NULL;
    if (!at || *at != '\0')
        return -ERR_INVALID;
    struct chunk_id id = {inode, (uint32_t)index, (uint32_t)generation};
    chunk_id_format(&id, canonical);
    if (strcmp(canonical, text) != 0)
        return -ERR_INVALID;
    *ret_id = id;
    return 0;
}

void block_map_set(struct block_map *map, uint32_t first, uint32_t end, bool is_in)
{
    for (uint32_t block = first; block < end; block++) {
        uint8_t bit = (uint8_t)(1u << block % 8), *byte = &map->bits[block / 8];
        *byte = (uint8_t)(is_in ? *byte | bit : *byte & ~bit);
    }
}

bool block_map_is_empty(const struct block_map *map)
{
    static const struct block_map none;
    return memcmp(map, &none, sizeof none) == 0;
}

bool block_map_next_run(const struct block_map *map, uint32_t from, uint32_t *ret_first,
                        uint32_t *ret_end)
{
    while (from < CHUNK_BLOCK_COUNT && !block_map_has(map, from))
        from++;
    *ret_first = from;
    while (from < CHUNK_BLOCK_COUNT && block_map_has(map, from))
        from++;
    *ret_end = from;
    return *ret_first < from;
}

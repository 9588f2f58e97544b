/* The layout of a pack, and the head of a record: pack and unpack. Pure; any thread. Byte by byte
 * in docs/reference/disk-formats.md. */
#ifndef CAIRN_CHUNKSERVER_STORE_STORE_HEAD_H
#define CAIRN_CHUNKSERVER_STORE_STORE_HEAD_H

#include "chunkserver/store/store.h"

enum {
    HEAD_SIZE = 128,        /* divides a sector, so no power cut tears a head */
    PACKED_BLOCKS_MAX = 16, /* their CRCs fill the head */
    PACKED_SIZE_MAX = PACKED_BLOCKS_MAX * BLOCK_SIZE,
    PACK_RECORDS = 1024, /* a full pack is at most as large as a full chunk */
    /* The table has two equal halves. A page and its twin are a pair. */
    PAIR_RECORDS = BLOCK_SIZE / HEAD_SIZE,
    HALF_BLOCKS = PACK_RECORDS / PAIR_RECORDS,
    TABLE_BLOCKS = 2 * HALF_BLOCKS,
    PACK_BLOCKS_MAX = TABLE_BLOCKS + PACK_RECORDS * PACKED_BLOCKS_MAX,
};

/* A place names a record: its pack, its row of the table, and its first block in the file. A later
 * record has a higher place. None has 0. */
static inline uint64_t place_of(uint32_t pack, uint32_t row, uint32_t block)
{
    return (uint64_t)pack << 32 | row << 16 | block;
}

static inline uint32_t place_pack(uint64_t place)
{
    return (uint32_t)(place >> 32);
}

static inline uint32_t place_row(uint64_t place)
{
    return (uint32_t)place >> 16;
}

static inline uint32_t place_block(uint64_t place)
{
    return (uint16_t)place;
}

struct head {
    struct store_entry entry; /* its only flag is STORE_ENTRY_SUSPECT */
    uint64_t generation;      /* of the intent log, when the record was written */
    uint32_t crcs[PACKED_BLOCKS_MAX];
};

void head_pack(const struct head *h, uint8_t ret_raw[HEAD_SIZE]);
/* False: it is erased or damaged, belongs elsewhere, or breaks a bound. */
bool head_unpack(const uint8_t raw[HEAD_SIZE], uint32_t pack, uint32_t row, struct head *ret_head);

#endif

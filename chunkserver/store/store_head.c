/* The head of a record: pack and unpack. */
#include "chunkserver/store/store_head.h"

#include "chunkserver/store/store_header.h"
#include "common/base/banned.h"

enum { CRCS_AT = 60, HEAD_CRC_AT = HEAD_SIZE - 4, HEAD_FORMAT = 1 };

void head_pack(const struct head *h, uint8_t ret_raw[HEAD_SIZE])
{
    const struct store_entry *e = &h->entry;
    put_u64(ret_raw, e->id.inode);
    put_u32(ret_raw + 8, e->id.index);
    put_u32(ret_raw + 12, e->id.generation);
    put_u64(ret_raw + 16, e->version.epoch);
    put_u64(ret_raw + 24, e->version.seq);
    put_u64(ret_raw + 32, e->place);
    put_u64(ret_raw + 40, h->generation);
    put_u32(ret_raw + 48, e->length);
    put_u32(ret_raw + 52, e->shard | (uint32_t)e->copies << 16 | (uint32_t)e->flags << 24);
    put_u32(ret_raw + 56, HEAD_FORMAT);
    for (size_t i = 0; i < PACKED_BLOCKS_MAX; i++)
        put_u32(ret_raw + CRCS_AT + 4 * i, h->crcs[i]);
    put_u32(ret_raw + HEAD_CRC_AT, checksum_crc32(0, ret_raw, HEAD_CRC_AT));
}

bool head_unpack(const uint8_t raw[HEAD_SIZE], uint32_t pack, uint32_t row, struct head *ret_head)
{
    if (get_u32(raw + 56) != HEAD_FORMAT ||
        get_u32(raw + HEAD_CRC_AT) != checksum_crc32(0, raw, HEAD_CRC_AT))
        return false;
    struct store_entry e = {.id = {get_u64(raw), get_u32(raw + 8), get_u32(raw + 12)},
                            .version = {get_u64(raw + 16), get_u64(raw + 24)},
                            .place = get_u64(raw + 32),
                            .length = get_u32(raw + 48),
                            .shard = (uint16_t)get_u32(raw + 52),
                            .copies = raw[54],
                            .flags = raw[55]};
    uint32_t first = place_block(e.place);
    if (e.place != place_of(pack, row, first) || first < TABLE_BLOCKS ||
        first > PACK_BLOCKS_MAX - PACKED_BLOCKS_MAX || e.length == 0 ||
        e.length > PACKED_SIZE_MAX || e.copies == 0 || e.copies > STORE_COPIES_MAX ||
        e.flags > STORE_ENTRY_SUSPECT)
        return false;
    e.blocks = (uint16_t)((e.length + BLOCK_SIZE - 1) / BLOCK_SIZE);
    *ret_head = (struct head){.entry = e, .generation = get_u64(raw + 40)};
    for (size_t i = 0; i < PACKED_BLOCKS_MAX; i++)
        ret_head->crcs[i] = get_u32(raw + CRCS_AT + 4 * i);
    return true;
}

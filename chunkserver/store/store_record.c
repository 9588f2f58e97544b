/* Keys and records of the index. LMDB has no checksums; each record has one, of its key, too. */
#include "chunkserver/store/store_record.h"

#include "chunkserver/store/store_header.h"
#include "common/base/checksum.h"
#include "common/base/banned.h"

static void put_big_endian(uint8_t *at, uint64_t value, unsigned size)
{
    for (unsigned i = 0; i < size; i++)
        at[i] = (uint8_t)(value >> (8 * (size - 1 - i)));
}

static uint64_t get_big_endian(const uint8_t *at, unsigned size)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < size; i++)
        value = value << 8 | at[i];
    return value;
}

void pack_id(const struct chunk_id *id, uint8_t key[ID_KEY_SIZE])
{
    put_big_endian(key, id->inode, 8);
    put_big_endian(key + 8, id->index, 4);
    put_big_endian(key + 12, id->generation, 4);
}

void pack_shard_key(uint8_t layout, uint32_t shard, const struct chunk_id *id,
                    uint8_t key[SHARD_KEY_SIZE])
{
    key[0] = layout;
    put_big_endian(key + 1, shard, 2);
    pack_id(id, key + 3);
}

static uint32_t record_crc(const void *id, const uint8_t *record)
{
    return checksum_crc32(checksum_crc32(0, id, ID_KEY_SIZE), record, RECORD_CRC_AT);
}

void pack_record(const struct store_entry *e, const uint8_t id[ID_KEY_SIZE],
                 uint8_t record[RECORD_SIZE])
{
    put_u64(record, e->version.epoch);
    put_u64(record + 8, e->version.seq);
    put_u32(record + 16, e->length);
    record[20] = (uint8_t)e->shard;
    record[21] = (uint8_t)(e->shard >> 8);
    record[22] = e->layout;
    record[23] = e->flags;
    record[24] = (uint8_t)e->blocks;
    record[25] = (uint8_t)(e->blocks >> 8);
    put_u32(record + RECORD_CRC_AT, record_crc(id, record));
}

bool unpack_record(const MDB_val *key, const MDB_val *value, struct store_entry *ret_entry)
{
    if (key->mv_size != ID_KEY_SIZE || value->mv_size != RECORD_SIZE)
        return false;
    const uint8_t *id = key->mv_data, *r = value->mv_data;
    if (get_u32(r + RECORD_CRC_AT) != record_crc(id, r))
        return false;
    *ret_entry = (struct store_entry){
        .id = {get_big_endian(id, 8), (uint32_t)get_big_endian(id + 8, 4),
               (uint32_t)get_big_endian(id + 12, 4)},
        .version = {get_u64(r), get_u64(r + 8)},
        .length = get_u32(r + 16),
        .shard = (uint32_t)r[20] | (uint32_t)r[21] << 8,
        .blocks = (uint16_t)(r[24] | r[25] << 8),
        .layout = r[22],
        .flags = r[23],
    };
    return true;
}

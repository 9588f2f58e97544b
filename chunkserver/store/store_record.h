/* Keys and records of the index, byte by byte in docs/reference/disk-formats.md. */
#ifndef CAIRN_CHUNKSERVER_STORE_STORE_RECORD_H
#define CAIRN_CHUNKSERVER_STORE_STORE_RECORD_H

#include <lmdb.h>

#include "chunkserver/store/store.h"

enum {
    ID_KEY_SIZE = 16,
    SHARD_KEY_SIZE = 3 + ID_KEY_SIZE,
    RECORD_CRC_AT = 26,
    RECORD_SIZE = RECORD_CRC_AT + 4
};

void pack_id(const struct chunk_id *id, uint8_t key[ID_KEY_SIZE]);
void pack_shard_key(uint8_t layout, uint32_t shard, const struct chunk_id *id,
                    uint8_t key[SHARD_KEY_SIZE]);
void pack_record(const struct store_entry *e, const uint8_t id[ID_KEY_SIZE],
                 uint8_t record[RECORD_SIZE]);
/* False: this is not what was written under this key. */
bool unpack_record(const MDB_val *key, const MDB_val *value, struct store_entry *ret_entry);

#endif

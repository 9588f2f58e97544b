/* A record of the chunk index is refused, or it packs to the same key and value.
 * Input: the size of the key (1 byte), the key, the value. Its CRC is repaired. */
#include "chunkserver/store/store_record.h"
#include "common/base/checksum.h"
#include "tests/fuzz/fuzz.h"

void fuzz_target(struct slice in)
{
    struct slice id = fuzz_take_bytes(&in, fuzz_take(&in, 1));
    uint8_t *key = fuzz_copy(id), *value = fuzz_copy(in);
    uint8_t key_again[ID_KEY_SIZE], value_again[RECORD_SIZE];
    struct store_entry entry;
    if (in.size >= RECORD_SIZE) {
        uint32_t crc = checksum_crc32(checksum_crc32(0, key, id.size), value, RECORD_CRC_AT);
        memcpy(value + RECORD_CRC_AT, &crc, sizeof crc);
    }
    if (unpack_record(&(MDB_val){id.size, key}, &(MDB_val){in.size, value}, &entry)) {
        fuzz_note_accepted();
        pack_id(&entry.id, key_again);
        pack_record(&entry, key_again, value_again);
        CHECK(slice_equal(id, slice_of(key_again, sizeof key_again)));
        CHECK(slice_equal(slice_of(value, in.size), slice_of(value_again, sizeof value_again)));
    }
    free(key);
    free(value);
}

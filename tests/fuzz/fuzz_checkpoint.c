/* A checkpoint file is refused, or it gives the stream that was written, unless CRCs are forged.
 * Input: some blocks, each behind its size; changes of the file; whether the CRCs are repaired; how
 * much of its end is lost. */
#include <zlib.h>

#include "common/wire/prim.h"
#include "metaserver/store/checkpoint_format.h"
#include "tests/fuzz/fuzz.h"

enum { BLOCKS_MAX = 3, PACKED_MAX = 512 /* of a block of up to 255 bytes */ };

static void write_block(struct bytes *file, struct slice raw)
{
    uint8_t header[CHECKPOINT_BLOCK_HEADER_SIZE], packed[PACKED_MAX];
    uLongf size = raw.size ? sizeof packed : 0;
    CHECK(raw.size == 0 || compress2(packed, &size, raw.data, raw.size, 1) == Z_OK);
    checkpoint_block_pack((uint32_t)raw.size, packed, (uint32_t)size, header);
    bytes_append(file, header, sizeof header);
    bytes_append(file, packed, size);
}

static void write_file(struct slice *in, struct bytes *file, struct bytes *stream)
{
    uint8_t header[CHECKPOINT_HEADER_SIZE], trailer[CHECKPOINT_TRAILER_SIZE];
    struct checkpoint_trailer sum = {0};
    checkpoint_header_pack(&(struct checkpoint_header){.version = CHECKPOINT_VERSION}, header);
    bytes_append(file, header, sizeof header);
    for (; sum.block_count < BLOCKS_MAX; sum.block_count++) {
        struct slice raw = fuzz_take_bytes(in, fuzz_take(in, 1));
        if (raw.size == 0)
            break;
        write_block(file, raw);
        bytes_append(stream, raw.data, raw.size);
    }
    write_block(file, slice_of("", 0));
    sum.raw_bytes = stream->size;
    sum.raw_crc = checksum_crc32(0, stream->data, stream->size);
    checkpoint_trailer_pack(&sum, trailer);
    bytes_append(file, trailer, sizeof trailer);
}

static void repair_crcs(struct bytes *file)
{
    size_t at = CHECKPOINT_HEADER_SIZE, end = file->size - CHECKPOINT_TRAILER_SIZE;
    fuzz_checksum(file->data, CHECKPOINT_HEADER_SIZE);
    fuzz_checksum(file->data + end, CHECKPOINT_TRAILER_SIZE);
    while (at + CHECKPOINT_BLOCK_HEADER_SIZE <= end) {
        uint8_t *block = file->data + at, *packed = block + CHECKPOINT_BLOCK_HEADER_SIZE;
        at += CHECKPOINT_BLOCK_HEADER_SIZE + (size_t)load_u32(block + 4);
        if (at <= end)
            checkpoint_block_pack(load_u32(block), packed, load_u32(block + 4), block);
    }
}

static int consume(void *arg, struct slice piece)
{
    CHECK(piece.size <= CHECKPOINT_BLOCK_SIZE);
    bytes_append(arg, piece.data, piece.size);
    return 0;
}

void fuzz_target(struct slice in)
{
    struct bytes file = {0}, written = {0}, loaded = {0};
    struct checkpoint_facts facts;
    struct err_text why;
    write_file(&in, &file, &written);
    fuzz_spoil(&in, file.data, file.size);
    bool is_forged = fuzz_take(&in, 1) % 2;
    if (is_forged)
        repair_crcs(&file);
    file.size -= fuzz_take(&in, 1) % file.size;
    if (checkpoint_file_scan(fuzz_file(bytes_slice(&file)), &facts, consume, &loaded, &why) == 0) {
        fuzz_note_accepted();
        CHECK(facts.file_bytes == file.size && facts.raw_bytes == loaded.size);
        CHECK(is_forged || slice_equal(bytes_slice(&written), bytes_slice(&loaded)));
    }
    bytes_release(&file);
    bytes_release(&written);
    bytes_release(&loaded);
}

/* A frame header is refused, or its sizes are within the limits and it packs to the same bytes.
 * Input: the header. Its CRC is repaired. */
#include "common/wire/frame.h"
#include "tests/fuzz/fuzz.h"

void fuzz_target(struct slice in)
{
    uint8_t bytes[FRAME_HEADER_SIZE] = {0}, again[FRAME_HEADER_SIZE];
    struct frame_header header;
    struct slice given = fuzz_take_bytes(&in, sizeof bytes);
    memcpy(bytes, given.data, given.size);
    fuzz_checksum(bytes, sizeof bytes);
    if (frame_unpack(bytes, &header) != 0)
        return;
    fuzz_note_accepted();
    CHECK(header.body_size <= FRAME_BODY_MAX && header.payload_size <= FRAME_PAYLOAD_MAX);
    frame_pack(&header, again);
    CHECK(memcmp(bytes, again, sizeof bytes) == 0);
}

/* Packs and checks frame headers. frame.h has the layout. */
#include "common/wire/frame.h"

#include "common/base/checksum.h"
#include "common/base/err.h"
#include "common/wire/prim.h"

enum { FRAME_FORMAT = 2 }; /* 1 was before messages described themselves */
static const uint8_t magic[4] = {'C', 'R', 'N', '1'};

void frame_pack(const struct frame_header *h, uint8_t b[FRAME_HEADER_SIZE])
{
    memset(b, 0, FRAME_HEADER_SIZE);
    memcpy(b, magic, sizeof magic);
    b[4] = FRAME_FORMAT;
    /* What a reply grants: a metadata lease, and the mode of a delegation. */
    b[5] = (uint8_t)((h->is_leased ? 1 : 0) | h->deleg_mode << 1);
    store_u16(b + 6, h->code);
    store_u64(b + 8, h->request_id);
    store_u32(b + 16, h->body_size);
    store_u32(b + 20, h->payload_size);
    store_u16(b + 24, h->status);
    store_u64(b + 32, h->table_version);
    store_u32(b + 40, h->body_crc);
    store_u32(b + 44, checksum_crc32(0, b, 44));
}

int frame_unpack(const uint8_t b[FRAME_HEADER_SIZE], struct frame_header *ret_header)
{
    static const uint8_t zeros[6];
    if (memcmp(b, magic, sizeof magic) != 0 || load_u32(b + 44) != checksum_crc32(0, b, 44))
        return -ERR_PROTOCOL;
    struct frame_header h = {
        .is_leased = (b[5] & 1) != 0,
        .deleg_mode = b[5] >> 1,
        .code = load_u16(b + 6),
        .request_id = load_u64(b + 8),
        .body_size = load_u32(b + 16),
        .payload_size = load_u32(b + 20),
        .status = load_u16(b + 24),
        .table_version = load_u64(b + 32),
        .body_crc = load_u32(b + 40),
    };
    if (b[4] != FRAME_FORMAT || h.deleg_mode > DELEG_MODE_WRITE ||
        memcmp(b + 26, zeros, sizeof zeros) != 0)
        return -ERR_PROTOCOL;
    if (h.body_size > FRAME_BODY_MAX || h.payload_size > FRAME_PAYLOAD_MAX)
        return -ERR_PROTOCOL;
    *ret_header = h;
    return 0;
}

uint32_t frame_body_crc(struct slice body)
{
    return body.size ? checksum_crc32(0, body.data, body.size) : 0;
}

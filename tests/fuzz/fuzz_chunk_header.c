/* The header of a chunk file is refused, or it is within its bounds and packs to the same header.
 * Its table of CRCs is whole after one check (D23).
 * Input: changes of the fields, which then get their CRC; changes of the page, which do not. */
#include "chunkserver/store/store_header.h"
#include "common/base/checksum.h"
#include "tests/fuzz/fuzz.h"

/* The CRC begins with the chunk's id and the number of the sector. */
static void repair_crc(uint8_t *page)
{
    enum { ID_AT = 16, ID_SIZE = 16 }; /* docs/reference/disk-formats.md */
    uint8_t place[ID_SIZE + 4] = {[ID_SIZE + 3] = 0x80};
    memcpy(place, page + ID_AT, ID_SIZE);
    put_u32(page + SECTOR_CRC_AT,
            checksum_crc32(checksum_crc32(0, place, sizeof place), page, SECTOR_CRC_AT));
}

void fuzz_target(struct slice in)
{
    static uint8_t page[HEADER_SIZE], again[HEADER_SIZE], last[HEADER_SIZE], tail[TAIL_SIZE];
    struct chunk_header h = {.id = {2, 0, 1}, .layout = 1, .length = BLOCK_SIZE};
    memset(page, 0, sizeof page);
    header_pack(&h, page);
    header_checksum(&h.id, page, NULL, 0, HEADER_CRC_COUNT - 1);
    fuzz_spoil(&in, page, SECTOR_CRC_AT);
    repair_crc(page);
    fuzz_spoil(&in, page, sizeof page);
    if (header_unpack(page, &h) != 0)
        return;
    fuzz_note_accepted();
    CHECK(h.length <= CHUNK_SIZE);
    header_pack(&h, again);
    CHECK(header_unpack(again, &h) == 0);
    header_pack(&h, last);
    CHECK(memcmp(again, last, SECTOR_SIZE) == 0);
    if (h.tail_pages) {
        memset(tail, 0, sizeof tail);
        fuzz_spoil(&in, tail, sizeof tail);
        header_settle_tail_page(&h.id, 0, tail);
    }
    (void)header_check_crcs(&h, page, h.tail_pages ? tail : NULL);
    CHECK(header_check_crcs(&h, page, h.tail_pages ? tail : NULL) == 0);
}

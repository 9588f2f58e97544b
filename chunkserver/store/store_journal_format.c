/* Packs and unpacks the pages of the journal. The constants that end in _AT are byte offsets. */
#include "chunkserver/store/store_journal_format.h"

#include "chunkserver/store/store_header.h"
#include "common/base/banned.h"

/* "CAIRNJNL" read as a little-endian number. */
#define JOURNAL_MAGIC UINT64_C(0x4c4e4a4e52494143)
enum {
    JOURNAL_FORMAT = 1,
    DISK_PARTS = 1024, /* an area takes one of them */
    DIGEST_AT = 104,
    PLACES_AT = DIGEST_AT + SHA256_SIZE,
};
static_assert(PLACES_AT + 4 * RECORD_IMAGES_MAX <= (int)SECTOR_CRC_AT, "one sector holds it");
static_assert((int)JOURNAL_PAGE == (int)HEADER_SIZE && (int)JOURNAL_PAGE == (int)BLOCK_SIZE,
              "an image is a header page, a page of CRCs, or a block");
static_assert(RECORD_IMAGES_MAX == 1 + TAIL_PAGE_COUNT + RECORD_BLOCKS_MAX, "all may be needed");

uint32_t journal_area_pages(uint64_t disk_bytes)
{
    uint64_t pages = disk_bytes / DISK_PARTS / JOURNAL_PAGE;
    if (pages < JOURNAL_AREA_PAGES_MIN)
        return JOURNAL_AREA_PAGES_MIN;
    return pages < JOURNAL_AREA_PAGES_MAX ? (uint32_t)pages : JOURNAL_AREA_PAGES_MAX;
}

void journal_pack_first_page(const struct journal_shape *shape, uint8_t ret_page[JOURNAL_PAGE])
{
    memset(ret_page, 0, JOURNAL_PAGE);
    put_u64(ret_page, JOURNAL_MAGIC);
    put_u32(ret_page + 8, JOURNAL_FORMAT);
    put_u32(ret_page + 12, shape->area_pages);
    memcpy(ret_page + 16, shape->secret.bytes, UUID_SIZE);
}

void journal_pack(const struct journal_shape *shape, const struct journal_descriptor *d,
                  uint8_t ret_page[JOURNAL_PAGE])
{
    uint8_t *at = ret_page;
    memset(at, 0, JOURNAL_PAGE);
    memcpy(at, shape->secret.bytes, UUID_SIZE);
    put_u64(at + 16, d->incarnation);
    put_u64(at + 24, d->generation);
    put_u64(at + 32, d->number);
    put_u64(at + 40, d->durable);
    put_u64(at + 48, d->oldest_live);
    put_u32(at + 56, d->page);
    at[60] = (uint8_t)d->kind;
    at[61] = d->layout;
    at[62] = (uint8_t)d->image_count;
    put_u32(at + 64, d->shard);
    put_u64(at + 72, d->id.inode);
    put_u32(at + 80, d->id.index);
    put_u32(at + 84, d->id.generation);
    put_u64(at + 88, d->base.epoch);
    put_u64(at + 96, d->base.seq);
    memcpy(at + DIGEST_AT, d->digest, SHA256_SIZE);
    for (uint32_t i = 0; i < d->image_count; i++)
        put_u32(at + PLACES_AT + (size_t)i * 4, d->places[i]);
    put_u32(at + SECTOR_CRC_AT, checksum_crc32(0, at, SECTOR_CRC_AT));
}

static bool is_within_bounds(const struct journal_shape *shape, const struct journal_descriptor *d)
{
    uint32_t area = journal_area_at(shape, d->generation);
    bool is_in_area = d->page >= area && d->page + d->image_count < area + shape->area_pages;
    bool has_order = d->durable < d->number && d->oldest_live - 1 <= d->number;
    if (!is_in_area || !has_order)
        return false;
    if (d->kind == JOURNAL_VOID)
        return d->image_count == 0;
    bool is_record = d->kind == JOURNAL_CHANGE || d->kind == JOURNAL_CREATION;
    bool has_header = d->image_count > 0 && d->places[0] == 0;
    return is_record && has_header && d->layout != 0 && d->shard <= UINT16_MAX;
}

bool journal_unpack(const struct journal_shape *shape, const uint8_t page[JOURNAL_PAGE],
                    uint32_t at, struct journal_descriptor *ret_descriptor)
{
    if (memcmp(page, shape->secret.bytes, UUID_SIZE) != 0 ||
        get_u32(page + SECTOR_CRC_AT) != checksum_crc32(0, page, SECTOR_CRC_AT))
        return false;
    struct journal_descriptor d = {
        .incarnation = get_u64(page + 16),
        .generation = get_u64(page + 24),
        .number = get_u64(page + 32),
        .durable = get_u64(page + 40),
        .oldest_live = get_u64(page + 48),
        .page = get_u32(page + 56),
        .kind = (enum journal_kind)page[60],
        .layout = page[61],
        .image_count = page[62],
        .shard = get_u32(page + 64),
        .id = {get_u64(page + 72), get_u32(page + 80), get_u32(page + 84)},
        .base = {get_u64(page + 88), get_u64(page + 96)},
    };
    if (d.page != at || d.image_count > RECORD_IMAGES_MAX)
        return false;
    memcpy(d.digest, page + DIGEST_AT, SHA256_SIZE);
    for (uint32_t i = 0; i < d.image_count; i++) {
        uint32_t place = get_u32(page + PLACES_AT + (size_t)i * 4);
        if (place >= RESERVED_MAP_AT / JOURNAL_PAGE)
            return false;
        d.places[i] = (uint16_t)place;
    }
    if (!is_within_bounds(shape, &d))
        return false;
    *ret_descriptor = d;
    return true;
}

void journal_digest(const uint8_t *images, uint32_t count, uint8_t ret_digest[SHA256_SIZE])
{
    struct slice all = slice_of(images, (size_t)count * JOURNAL_PAGE);
    checksum_sha256(&all, 1, ret_digest);
}

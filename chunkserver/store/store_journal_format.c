/* Packs and unpacks the pages of the journal. The constants that end in _AT are byte offsets. */
#include "chunkserver/store/store_journal_format.h"

#include "chunkserver/store/store_header.h"
#include "common/base/checksum.h"
#include "common/base/banned.h"

/* "CAIRNJNL" read as a little-endian number. */
#define JOURNAL_MAGIC UINT64_C(0x4c4e4a4e52494143)
enum {
    JOURNAL_FORMAT = 2,
    DISK_PARTS = 1024, /* an area takes one of them */
    PLACES_AT = 104,
    PAGE_SECTORS = JOURNAL_PAGE / SECTOR_SIZE,
    TRAILER_SIZE = 8, /* the tag and the CRC */
    TRAILER_AT = SECTOR_SIZE - TRAILER_SIZE,
    DISPLACED_PER_SECTOR = TRAILER_AT / TRAILER_SIZE,
    BLANK_TAG = 0,
};
static_assert(PLACES_AT + 4 * RECORD_IMAGES_MAX <= (int)TRAILER_AT, "one sector holds it");
static_assert(RECORD_IMAGES_MAX * PAGE_SECTORS <= (PAGE_SECTORS - 1) * DISPLACED_PER_SECTOR,
              "the rest of the descriptor's page holds all displaced bytes");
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

/* ---- sectors; each function takes the pages from number `at` on, and an index into them ---- */

/* Entries of one process differ in their tags, and those of two nearly always. None is blank. */
static uint32_t tag_of(const struct journal_descriptor *d)
{
    uint8_t incarnation[8];
    put_u64(incarnation, d->incarnation);
    return (checksum_crc32(0, incarnation, sizeof incarnation) + (uint32_t)d->number) | 1u << 31;
}

/* The seed binds the sector to this journal and to its place. */
static uint32_t sector_crc(const struct journal_shape *shape, const uint8_t *pages, uint32_t at,
                           size_t sector)
{
    uint32_t seed = get_u32(shape->secret.bytes) + at * PAGE_SECTORS + (uint32_t)sector;
    return checksum_crc32(seed, pages + sector * SECTOR_SIZE, SECTOR_CRC_AT);
}

static bool is_sector_damaged(const struct journal_shape *shape, const uint8_t *pages, uint32_t at,
                              size_t sector)
{
    return get_u32(pages + sector * SECTOR_SIZE + SECTOR_CRC_AT) !=
           sector_crc(shape, pages, at, sector);
}

static void put_trailers(const struct journal_shape *shape, uint8_t *pages, uint32_t at,
                         size_t sector_count, uint32_t tag)
{
    for (size_t sector = 0; sector < sector_count; sector++) {
        put_u32(pages + sector * SECTOR_SIZE + TRAILER_AT, tag);
        put_u32(pages + sector * SECTOR_SIZE + SECTOR_CRC_AT, sector_crc(shape, pages, at, sector));
    }
}

/* Where an entry keeps the bytes that the trailer of this sector of an image displaces. */
static uint8_t *displaced_bytes(uint8_t *pages, size_t sector)
{
    size_t i = sector - PAGE_SECTORS;
    return pages + (1 + i / DISPLACED_PER_SECTOR) * SECTOR_SIZE +
           i % DISPLACED_PER_SECTOR * TRAILER_SIZE;
}

static size_t sector_count_of(const struct journal_descriptor *d)
{
    return (1 + (size_t)d->image_count) * PAGE_SECTORS;
}

/* ---- pages and entries ---- */

void journal_pack_first_page(const struct journal_shape *shape, uint8_t ret_page[JOURNAL_PAGE])
{
    memset(ret_page, 0, JOURNAL_PAGE);
    put_u64(ret_page, JOURNAL_MAGIC);
    put_u32(ret_page + 8, JOURNAL_FORMAT);
    put_u32(ret_page + 12, shape->area_pages);
    memcpy(ret_page + 16, shape->secret.bytes, UUID_SIZE);
}

void journal_pack_blank_page(const struct journal_shape *shape, uint32_t at,
                             uint8_t ret_page[JOURNAL_PAGE])
{
    memset(ret_page, 0, JOURNAL_PAGE);
    put_trailers(shape, ret_page, at, PAGE_SECTORS, BLANK_TAG);
}

void journal_pack(const struct journal_shape *shape, const struct journal_descriptor *d,
                  uint8_t *pages)
{
    uint8_t *at = pages;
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
    for (uint32_t i = 0; i < d->image_count; i++)
        put_u32(at + PLACES_AT + (size_t)i * 4, d->places[i]);
    for (size_t sector = PAGE_SECTORS; sector < sector_count_of(d); sector++)
        memcpy(displaced_bytes(pages, sector), pages + sector * SECTOR_SIZE + TRAILER_AT,
               TRAILER_SIZE);
    put_trailers(shape, pages, d->page, sector_count_of(d), tag_of(d));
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
    if (memcmp(page, shape->secret.bytes, UUID_SIZE) != 0 || is_sector_damaged(shape, page, at, 0))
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

bool journal_is_page_damaged(const struct journal_shape *shape, const uint8_t page[JOURNAL_PAGE],
                             uint32_t at)
{
    return is_sector_damaged(shape, page, at, 0);
}

enum journal_images journal_unpack_images(const struct journal_shape *shape,
                                          const struct journal_descriptor *d, uint8_t *pages)
{
    uint32_t tag = tag_of(d);
    bool has_damage = false;
    for (size_t sector = 0; sector < sector_count_of(d); sector++) {
        if (is_sector_damaged(shape, pages, d->page, sector))
            has_damage = true;
        else if (get_u32(pages + sector * SECTOR_SIZE + TRAILER_AT) != tag)
            return IMAGES_TORN;
    }
    if (has_damage)
        return IMAGES_DAMAGED;
    for (size_t sector = PAGE_SECTORS; sector < sector_count_of(d); sector++)
        memcpy(pages + sector * SECTOR_SIZE + TRAILER_AT, displaced_bytes(pages, sector),
               TRAILER_SIZE);
    return IMAGES_WHOLE;
}

/* The bytes of a target's journal: pack and unpack. Pure; any thread. store_journal.c explains the
 * journal, and docs/reference/disk-formats.md lists the fields.
 *
 * Each sector of the two areas ends in a *trailer*, from the file's creation on: the tag of the
 * entry that has written it, and a CRC. A power cut leaves each sector with its old or its new
 * contents, and both have a right CRC. So a foreign tag proves that an entry was never durable, and
 * a wrong CRC proves damage (D81). The bytes of an image that the trailers displace lie in the
 * descriptor's page. */
#ifndef CAIRN_CHUNKSERVER_STORE_STORE_JOURNAL_FORMAT_H
#define CAIRN_CHUNKSERVER_STORE_STORE_JOURNAL_FORMAT_H

#include "common/base/chunk.h"
#include "common/base/checksum.h"

#define JOURNAL_FILE "journal"

enum {
    JOURNAL_PAGE = 4096,
    /* 128 KiB. For more, writing the bytes twice costs more than the flushes that it saves. */
    RECORD_BLOCKS_MAX = 32,
    RECORD_IMAGES_MAX = 1 + 16 + RECORD_BLOCKS_MAX, /* the header, the tail table, blocks */
    JOURNAL_AREA_PAGES_MIN = 128,                   /* the largest record fits twice */
    JOURNAL_AREA_PAGES_MAX = 8192, /* 32 MiB; a start may have to read and write both areas */
};

/* What the label says of the journal. */
struct journal_shape {
    uint32_t area_pages; /* 0 = there is no journal */
    /* Random, and in each descriptor, so that no client's block can pass for one (P8). */
    struct uuid secret;
};

enum journal_kind {
    JOURNAL_CHANGE = 1,   /* a record of some pages of a file that is on the disk */
    JOURNAL_CREATION = 2, /* a record of all pages of a new file */
    JOURNAL_VOID = 3,     /* ends the chunk's earlier records; it has no images */
};

/* The first sector of an entry, which is whole or absent. */
struct journal_descriptor {
    uint64_t incarnation; /* of the process; each start ends the entries of the one before */
    uint64_t generation;  /* of the intent log */
    uint64_t number;      /* of the entry, from 1 in each process */
    uint64_t durable;     /* entries up to this number were durable when this one was appended */
    uint64_t oldest_live; /* no record below this number was live then; at most number + 1 */
    uint32_t page;        /* where it lies in the file */
    enum journal_kind kind;
    struct chunk_id id;
    uint32_t shard;
    uint8_t layout;
    struct chunk_version base; /* of the chunk's file on the disk: its version at the last flush */
    uint32_t image_count;
    uint16_t places[RECORD_IMAGES_MAX]; /* the page of the chunk's file for each; the first is 0 */
};

/* The size of an area on a file system of this size. */
uint32_t journal_area_pages(uint64_t disk_bytes);
/* Page 0, and two areas. */
static inline uint32_t journal_file_pages(const struct journal_shape *shape)
{
    return 1 + 2 * shape->area_pages;
}
/* The first page of the area that this generation fills. */
static inline uint32_t journal_area_at(const struct journal_shape *shape, uint64_t generation)
{
    return 1 + (uint32_t)(generation % 2) * shape->area_pages;
}

/* Page 0 names the format, so that a start can replace a foreign file. */
void journal_pack_first_page(const struct journal_shape *shape, uint8_t ret_page[JOURNAL_PAGE]);
/* What page number `at` of a new file holds, for `at` above 0. */
void journal_pack_blank_page(const struct journal_shape *shape, uint32_t at,
                             uint8_t ret_page[JOURNAL_PAGE]);

/* Makes an entry as it lies in the file, in place. `pages` has one page of any contents, and then
 * the d->image_count images. */
void journal_pack(const struct journal_shape *shape, const struct journal_descriptor *d,
                  uint8_t *pages);
/* Reads the first sector of page number `at` of the file. False unless that is a whole descriptor
 * of this journal, in its own place, and within all bounds. */
bool journal_unpack(const struct journal_shape *shape, const uint8_t page[JOURNAL_PAGE],
                    uint32_t at, struct journal_descriptor *ret_descriptor);
/* True if the first sector of page number `at` is none that this journal has ever written there. */
bool journal_is_page_damaged(const struct journal_shape *shape, const uint8_t page[JOURNAL_PAGE],
                             uint32_t at);

enum journal_images {
    IMAGES_WHOLE,
    IMAGES_TORN,    /* a sector still has its former contents, so the record was never durable */
    IMAGES_DAMAGED, /* a sector is damaged, and none proves that the record is torn */
};
/* Undoes journal_pack, in place: `pages` has all pages of the entry. Only with IMAGES_WHOLE are the
 * images then behind its first page. */
enum journal_images journal_unpack_images(const struct journal_shape *shape,
                                          const struct journal_descriptor *d, uint8_t *pages);

#endif

/* The table of a pack: reads, writes, mends and erases the two heads of a record. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_pack.h"
#include "common/base/banned.h"

void pack_name(uint32_t pack, char ret_name[FILE_NAME_SIZE])
{
    (void)snprintf(ret_name, FILE_NAME_SIZE, PACK_DIR "/%08x", pack);
}

int pack_open(struct store *s, uint32_t pack, int *ret_fd)
{
    char name[FILE_NAME_SIZE];
    pack_name(pack, name);
    return load_open(s, name, ret_fd);
}

static uint64_t page_at(uint32_t row, unsigned side)
{
    return (uint64_t)(side * HALF_BLOCKS + row / PAIR_RECORDS) * BLOCK_SIZE;
}

static size_t in_page(uint32_t row)
{
    return (size_t)(row % PAIR_RECORDS) * HEAD_SIZE;
}

int pair_read(struct store *s, int fd, uint32_t pack, uint32_t row, struct pair *ret_pair)
{
    unsigned bad_count = 0;
    ret_pair->pack = pack;
    for (unsigned side = 0; side < 2; side++) {
        uint8_t *page = ret_pair->pages[side];
        size_t size = 0;
        int status = store_read_place(s, fd, page, BLOCK_SIZE, page_at(row, side), &size);
        if (status == -ERR_IO)
            return status;
        memset(page + size, 0, BLOCK_SIZE - size);
        bad_count += status != 0;
    }
    return bad_count == 2 ? -ERR_CORRUPT : 0;
}

bool pair_head(const struct pair *p, uint32_t row, struct head *ret_head)
{
    return head_unpack(p->pages[0] + in_page(row), p->pack, row, ret_head) ||
           head_unpack(p->pages[1] + in_page(row), p->pack, row, ret_head);
}

bool pair_agrees(const struct pair *p, uint32_t row)
{
    return memcmp(p->pages[0] + in_page(row), p->pages[1] + in_page(row), HEAD_SIZE) == 0;
}

bool pair_is_erased(const struct pair *p, uint32_t row)
{
    static const uint8_t zeros[HEAD_SIZE];
    return memcmp(p->pages[0] + in_page(row), zeros, HEAD_SIZE) == 0 ||
           memcmp(p->pages[1] + in_page(row), zeros, HEAD_SIZE) == 0;
}

/* The kernel cannot change a part of a page that it cannot read. A whole page, made from its twin,
 * lets the disk remap the sector. Returns an errno. */
static int write_side(int fd, uint32_t row, unsigned side, const uint8_t raw[HEAD_SIZE])
{
    int error = io_write(fd, raw, HEAD_SIZE, page_at(row, side) + in_page(row));
    if (error != EIO)
        return error;
    uint8_t page[BLOCK_SIZE] = {0};
    size_t size;
    error = io_read(fd, page, sizeof page, page_at(row, 1 - side), &size);
    memcpy(page + in_page(row), raw, HEAD_SIZE);
    return error == 0 ? io_write(fd, page, sizeof page, page_at(row, side)) : error;
}

int heads_write(struct store *s, int fd, uint64_t place, const struct head *h)
{
    uint8_t raw[HEAD_SIZE] = {0};
    int error = 0;
    if (h)
        head_pack(h, raw);
    for (unsigned side = 0; side < 2 && error == 0; side++)
        error = write_side(fd, place_row(place), side, raw);
    return error == 0 ? 0 : store_write_error(s, "write to the table of a pack", error);
}

int heads_mend(struct store *s, int fd, const struct head *h)
{
    lock_mutex(&s->packs.lock);
    int status = heads_write(s, fd, h->entry.place, h);
    unlock_mutex(&s->packs.lock);
    return status == -ERR_NO_SPACE ? 0 : status;
}

static int pair_open(struct store *s, uint64_t place, int *ret_fd, struct pair *ret_pair)
{
    int fd, status = pack_open(s, place_pack(place), &fd);
    if (status != 0)
        return status;
    status = pair_read(s, fd, place_pack(place), place_row(place), ret_pair);
    if (status == 0)
        *ret_fd = fd;
    else
        (void)close(fd);
    return status;
}

int record_load(struct store *s, const struct store_entry *entry, int *ret_fd,
                struct chunk_header *ret_header, uint8_t page[HEADER_SIZE])
{
    struct head h;
    struct pair pair;
    uint32_t row = place_row(entry->place);
    int fd, status = pair_open(s, entry->place, &fd, &pair);
    if (status != 0)
        return status;
    if (!pair_head(&pair, row, &h) || h.entry.place != entry->place ||
        !chunk_id_equal(&h.entry.id, &entry->id)) {
        (void)close(fd);
        return -ERR_CORRUPT;
    }
    *ret_fd = fd;
    if (!pair_agrees(&pair, row)) {
        COUNT(s, bad_heads);
        (void)heads_mend(s, *ret_fd, &h); /* a failure ends the store, which the next call says */
    }
    *ret_header = (struct chunk_header){.id = h.entry.id,
                                        .version = h.entry.version,
                                        .shard = h.entry.shard,
                                        .copies = h.entry.copies,
                                        .flags = h.entry.flags ? HEADER_SUSPECT : 0u,
                                        .length = h.entry.length,
                                        .generation = h.generation};
    memset(page, 0, HEADER_SIZE);
    for (uint32_t block = 0; block < h.entry.blocks; block++)
        header_set_crc(page, NULL, block, h.crcs[block]);
    return 0;
}

/* The kernel tells a failed write once to each open file. So this flush has one of its own, and
 * takes no error away from packs_flush. */
int record_erase(struct store *s, uint64_t place, bool durably)
{
    struct head h;
    struct pair pair;
    uint32_t row = place_row(place);
    int fd, status = pair_open(s, place, &fd, &pair);
    if (status != 0)
        return status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT ? 0 : status;
    lock_mutex(&s->packs.lock);
    /* The page of a missing head may be a hole. A full disk must refuse before the other goes. */
    if (!pair_agrees(&pair, row) && pair_head(&pair, row, &h))
        status = heads_write(s, fd, place, &h);
    if (status == 0)
        status = heads_write(s, fd, place, NULL);
    if (!durably)
        (void)map_put(&s->packs.erased, place_pack(place), s);
    unlock_mutex(&s->packs.lock);
    if (status == 0 && durably && fdatasync(fd) != 0)
        status = store_fail(s, "flush of a pack", errno);
    (void)close(fd);
    return status;
}

int packs_flush_erases(struct store *s)
{
    lock_mutex(&s->flushing);
    lock_mutex(&s->packs.lock);
    struct map erased = s->packs.erased;
    map_init(&s->packs.erased, erased.seed);
    unlock_mutex(&s->packs.lock);
    bool by_syncfs = erased.count >= SYNCFS_FROM;
    MAP_EACH(e, &erased) {
        if (by_syncfs)
            break;
        int fd, status = pack_open(s, (uint32_t)e->key, &fd);
        by_syncfs = status != 0 && status != -ERR_LOST_CHUNK;
        if (status != 0)
            continue;
        if (fdatasync(fd) != 0)
            (void)store_fail(s, "flush of a pack", errno);
        (void)close(fd);
    }
    if (by_syncfs && syncfs(s->root) != 0)
        (void)store_fail(s, "syncfs", errno);
    unlock_mutex(&s->flushing);
    map_release(&erased);
    return store_failed(s, NULL);
}

/* Reservations: disk space for blocks that may be written later. Their map lies behind the chunk
 * file's CRC table.
 *
 * The map has a bit for each reserved block, and header.has_reserved says that it exists. A block
 * *has a place* if it is written (its CRC is not 0) or reserved. store_reserve allocates the wanted
 * blocks that have no place, and then writes the map and the header. If the allocation fails, it
 * frees them all again. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "chunkserver/store/store_blocks.h"
#include "common/base/checksum.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { MARGIN = 4 /* times what is asked for */ };

/* ---- the map ---- */

struct stored_map {
    struct block_map map;
    uint8_t crc[4];
};

/* A torn or unreadable map counts as empty. That loses only reservations, no data. */
void reserved_load(struct chunk *c)
{
    struct stored_map stored;
    size_t size = 0;
    if (!c->header.has_reserved)
        return;
    if (io_read(c->fd, &stored, sizeof stored, RESERVED_MAP_AT, &size) != 0 ||
        size != sizeof stored ||
        get_u32(stored.crc) != checksum_crc32(0, &stored.map, sizeof stored.map)) {
        c->header.has_reserved = false;
        return;
    }
    c->reserved = xmalloc(sizeof *c->reserved);
    *c->reserved = stored.map;
}

/* The caller writes the header. */
static int set_map(struct store *s, struct chunk *c, const struct block_map *map)
{
    struct stored_map stored = {*map, {0}};
    bool is_empty = block_map_is_empty(map);
    intent_assert_covered(s, c);
    put_u32(stored.crc, checksum_crc32(0, map, sizeof *map));
    int error = is_empty ? 0 : io_write(c->fd, &stored, sizeof stored, RESERVED_MAP_AT);
    if (error != 0)
        return store_write_error(s, "write of a map of reserved blocks", error);
    free(c->reserved);
    c->reserved = is_empty ? NULL : malloc(sizeof *map);
    CHECK(is_empty || c->reserved != NULL);
    if (c->reserved)
        *c->reserved = *map;
    c->header.has_reserved = !is_empty;
    chunk_count_blocks(c, CHUNK_BLOCK_COUNT);
    return 0;
}

/* Removes the blocks [first, end) from the map. The caller frees their space, and writes the
 * header. */
int reserved_drop(struct store *s, struct chunk *c, uint32_t first, uint32_t end)
{
    if (!c->reserved)
        return 0;
    struct block_map map = *c->reserved;
    block_map_set(&map, first, end, false);
    if (memcmp(&map, c->reserved, sizeof map) == 0)
        return 0;
    int status = set_map(s, c, &map);
    /* A file system that copies on write may have no space for the new map. It cannot keep
     * reservations anyway, so drop them all. */
    return status == -ERR_NO_SPACE ? set_map(s, c, &(struct block_map){0}) : status;
}

/* ---- places ---- */

/* The blocks of `map` that have no place yet; returns how many. */
static uint32_t find_unplaced(const struct chunk *c, const struct block_map *map,
                              struct block_map *ret_unplaced)
{
    uint32_t count = 0;
    *ret_unplaced = (struct block_map){0};
    for (uint32_t block = 0; block < CHUNK_BLOCK_COUNT; block++)
        if (block_map_has(map, block) && !chunk_has_place(c, block)) {
            block_map_set(ret_unplaced, block, block + 1, true);
            count++;
        }
    return count;
}

static void punch_all(const struct chunk *c, const struct block_map *map)
{
    for (uint32_t first, end = 0; block_map_next_run(map, end, &first, &end);) {
        CHECK(chunk_crc(c, first) == 0 && chunk_crc(c, end - 1) == 0);
        blocks_punch(c, first, end - 1);
    }
}

/* Reservations must not fill the disk. So beyond the disk's reserve, a request must leave MARGIN
 * times its own size free, or a second reserve if that is less. A small request is probably written
 * soon, and so needs less. */
int store_check_room(struct store *s, uint64_t bytes)
{
    struct store_space space;
    int status = store_space(s, &space);
    if (status != 0)
        return status;
    uint64_t left = MARGIN * bytes < space.bytes_reserve ? MARGIN * bytes : space.bytes_reserve;
    return space.bytes_free >= bytes + left ? 0 : -ERR_NO_SPACE;
}

/* Extends the file's size, which is not the chunk's length. ext4 punches no holes beyond the size,
 * so space there could not be freed. Without fallocate, store_check_room is the only guarantee. */
static int allocate(struct store *s, struct chunk *c, uint32_t first, uint32_t end)
{
    off_t from = (off_t)(DATA_AT + (uint64_t)first * BLOCK_SIZE);
    int status = chunk_want_tail(s, c, (struct block_range){first, end - 1});
    if (status != 0 || fallocate(c->fd, 0, from, (off_t)(end - first) * BLOCK_SIZE) == 0)
        return status;
    return errno == EOPNOTSUPP ? 0 : store_write_error(s, "reserving space for a chunk", errno);
}

static int release_reservations(struct store *s, struct chunk *c)
{
    struct block_map was = c->reserved ? *c->reserved : (struct block_map){0}, unwritten;
    int status = reserved_drop(s, c, 0, CHUNK_BLOCK_COUNT);
    if (status == 0)
        status = chunk_write_header(s, c, (struct block_range){0, 0});
    if (status == 0 && find_unplaced(c, &was, &unwritten) > 0)
        punch_all(c, &unwritten);
    return status;
}

int store_reserve(struct store *s, const struct chunk_id *id, const struct block_map *wanted)
{
    struct chunk *c;
    struct block_map unplaced;
    int status = edit_begin(s, id, &c, NULL);
    if (status != 0)
        return status;
    if (!wanted)
        return edit_end(s, c, release_reservations(s, c));
    uint32_t count = find_unplaced(c, wanted, &unplaced);
    if (count == 0) {
        chunk_let_go(s, c, false);
        return 0;
    }
    struct block_map all = c->reserved ? *c->reserved : (struct block_map){0};
    status = store_check_room(s, (uint64_t)count * BLOCK_SIZE);
    for (uint32_t first, end = 0;
         status == 0 && block_map_next_run(&unplaced, end, &first, &end);) {
        block_map_set(&all, first, end, true);
        status = allocate(s, c, first, end);
    }
    if (status == 0)
        status = set_map(s, c, &all);
    if (status == 0)
        status = chunk_write_header(s, c, (struct block_range){0, 0});
    else
        punch_all(c, &unplaced);
    return edit_end(s, c, status);
}

/* Moves whole blocks between memory and a chunk's file, and writes its CRCs and header back.
 *
 * The file has a header page with the CRCs of the first blocks, then the data, and then the *tail
 * table* with the remaining CRCs. Both are kept in memory, as `page` and `tail`. header.tail_pages
 * has a bit for each page of that table that is in use. (The `tail` of a struct block_source is
 * something else: the last block of a write.)
 *
 * A block whose CRC is 0 is a *hole*, whatever the file holds there. A block *has a place* if it is
 * written or reserved, so that a write to it needs no free space. The *pieces* of an uncommitted
 * clone are data that lies under the holes of an empty chunk (store_clone.c).
 *
 * A write calls chunk_want_tail, source_write, chunk_set_crcs and chunk_write_header, in that
 * order. So a full disk refuses it before any content has changed. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#include "chunkserver/store/store_blocks.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

static uint64_t data_at(uint32_t block)
{
    return DATA_AT + (uint64_t)block * BLOCK_SIZE;
}

static void add_part(struct iovec *parts, int *count, const uint8_t *data, uint32_t blocks)
{
    parts[(*count)++] = (struct iovec){(void *)(uintptr_t)data, (size_t)blocks * BLOCK_SIZE};
}

int source_parts(const struct block_source *source, uint32_t first, uint32_t last,
                 struct iovec *ret_parts)
{
    int count = 0;
    uint32_t from = first, to = last + 1;
    if (source->head && first == source->first) {
        add_part(ret_parts, &count, source->head, 1);
        from++;
    }
    bool tail = source->tail && last == source->last && to > from;
    if (tail)
        to--;
    if (to > from)
        add_part(ret_parts, &count,
                 source->middle + (size_t)(from - source->middle_first) * BLOCK_SIZE, to - from);
    if (tail)
        add_part(ret_parts, &count, source->tail, 1);
    return count;
}

const uint8_t *source_block(const struct block_source *source, uint32_t block)
{
    struct iovec parts[3];
    CHECK(source_parts(source, block, block, parts) == 1);
    return parts[0].iov_base;
}

/* Frees the space that a failed write has taken in holes. */
static void punch_unplaced(const struct chunk *c, uint32_t first, uint32_t last)
{
    for (uint32_t block = first; block <= last; block++)
        if (!chunk_has_place(c, block))
            blocks_punch(c, block, block);
}

/* Writes the runs of blocks that are holes, or those that are not. */
static int write_runs(struct store *s, struct chunk *c, const struct block_source *source,
                      bool holes)
{
    for (uint32_t first = source->first, next; first <= source->last; first = next) {
        bool hole = chunk_crc(c, first) == 0;
        for (next = first + 1; next <= source->last && (chunk_crc(c, next) == 0) == hole;)
            next++;
        if (hole != holes)
            continue;
        struct iovec parts[3];
        int count = source_parts(source, first, next - 1, parts);
        int error = io_writev(c->fd, parts, count, data_at(first));
        if (error == 0)
            continue;
        if (holes)
            punch_unplaced(c, source->first, next - 1);
        /* A full disk cannot refuse blocks that have their place. If it does, the old content is
         * gone and the CRCs no longer tell. */
        return holes ? store_write_error(s, "write of a chunk", error)
                     : store_fail(s, "overwrite of a chunk", error);
    }
    return 0;
}

int source_write(struct store *s, struct chunk *c, const struct block_source *source)
{
    CHECK(c->state == CHUNK_PRESENT);
    CHECK(source->first <= source->last && source->last < CHUNK_BLOCK_COUNT);
    intent_assert_covered(s, c);
    int status = write_runs(s, c, source, true);
    return status == 0 ? write_runs(s, c, source, false) : status;
}

void blocks_punch(const struct chunk *c, uint32_t first, uint32_t last)
{
    CHECK(last < CHUNK_BLOCK_COUNT); /* the CRC table lies behind the data */
    if (last >= first)
        (void)fallocate(c->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)data_at(first),
                        (off_t)(last - first + 1) * BLOCK_SIZE);
}

void chunk_punch_holes(const struct chunk *c)
{
    for (uint32_t first = 0, end; first < CHUNK_BLOCK_COUNT; first = end + 1) {
        for (end = first; end < CHUNK_BLOCK_COUNT && !chunk_has_place(c, end);)
            end++;
        if (end > first)
            blocks_punch(c, first, end - 1);
    }
}

void chunk_drop_pieces(struct chunk *c)
{
    if (c->pieces)
        chunk_punch_holes(c);
    free(c->pieces);
    c->pieces = NULL;
}

/* Counts a block that fails its CRC, describes it in `ret_fault`, and returns -ERR_CORRUPT. */
int chunk_bad_block(struct store *s, const struct chunk *c, uint32_t block,
                    struct store_fault *ret_fault)
{
    if (ret_fault)
        *ret_fault = (struct store_fault){.suspect = (c->header.flags & HEADER_SUSPECT) != 0,
                                          .was_lost = header_is_lost(&c->header, block),
                                          .block = block};
    COUNT(s, crc_errors);
    return -ERR_CORRUPT;
}

int chunk_read_block(struct store *s, struct chunk *c, uint32_t block, uint8_t *into,
                     struct store_fault *ret_fault)
{
    int status = chunk_read_place(s, c, block, into);
    uint32_t wanted = chunk_crc(c, block);
    if (status == 0 && chunk_block_crc(&c->id, block, into) != wanted)
        status = -ERR_CORRUPT;
    return status == -ERR_CORRUPT ? chunk_bad_block(s, c, block, ret_fault) : status;
}

/* Allocates memory and disk space for the CRCs of these blocks, so that writing them cannot fail
 * for lack of space. A page counts as in use only once chunk_set_crcs has put something in it. */
int chunk_want_tail(struct store *s, struct chunk *c, struct block_range range)
{
    int page = header_tail_page(range.last);
    if (page < 0)
        return 0;
    if (!c->tail) {
        c->tail = xcalloc(1, TAIL_SIZE);
    }
    int first = header_tail_page(range.first);
    for (int i = first < 0 ? 0 : first; i <= page; i++)
        if (!(c->header.tail_pages & 1u << i) &&
            fallocate(c->fd, FALLOC_FL_KEEP_SIZE, (off_t)(TAIL_AT + (uint64_t)i * HEADER_SIZE),
                      HEADER_SIZE) != 0 &&
            errno != EOPNOTSUPP)
            return store_write_error(s, "allocation of a CRC page", errno);
    return 0;
}

void chunk_count_blocks(struct chunk *c, uint32_t end)
{
    c->placed_blocks = 0;
    for (uint32_t block = 0; block < end; block++)
        c->placed_blocks += chunk_has_place(c, block);
}

/* Sets CRCs in memory only. The first CRC in a page of the tail table brings that page into use.
 * The header records the generation of the intent log for it, so that a recovery knows which pages
 * may not have reached the disk. */
void chunk_set_crcs(struct chunk *c, uint32_t first, uint32_t count, const uint32_t *crcs)
{
    CHECK(first <= CHUNK_BLOCK_COUNT && count <= CHUNK_BLOCK_COUNT - first);
    for (uint32_t i = 0; i < count; i++) {
        int page = header_tail_page(first + i);
        CHECK(page < 0 || crcs[i] == 0 || c->tail); /* or the block would stay a hole */
        if (page >= 0 && crcs[i] != 0 && !(c->header.tail_pages & 1u << page)) {
            uint32_t start = HEADER_CRC_COUNT + (uint32_t)page * TAIL_PAGE_CRC_COUNT;
            c->header.tail_pages |= 1u << page;
            c->header.tail_generation[page] = c->intent_generation;
            header_checksum(&c->id, c->page, c->tail, start, start + TAIL_PAGE_CRC_COUNT - 1);
        }
        c->placed_blocks -= chunk_has_place(c, first + i);
        header_set_crc(c->page, c->tail, first + i, crcs[i]);
        c->placed_blocks += chunk_has_place(c, first + i);
    }
    if (count > 0)
        header_checksum(&c->id, c->page, c->tail, first, first + count - 1);
}

/* Writes the pages of the tail table that are in use and hold CRCs of the changed blocks. */
static int write_tail(struct store *s, struct chunk *c, struct block_range changed)
{
    int first = header_tail_page(changed.first), last = header_tail_page(changed.last);
    for (int page = first < 0 ? 0 : first; page <= last; page++) {
        int end = page;
        while (end <= last && (c->header.tail_pages & 1u << end))
            end++;
        if (end == page)
            continue;
        size_t at = (size_t)page * HEADER_SIZE, size = (size_t)(end - page) * HEADER_SIZE;
        int error = io_write(c->fd, c->tail + at, size, TAIL_AT + at);
        if (error != 0)
            return store_fail(s, "write of block CRCs", error);
        page = end;
    }
    return 0;
}

/* Writes the CRCs of the `changed` blocks, and then the header page. It does not flush. */
int chunk_write_header(struct store *s, struct chunk *c, struct block_range changed)
{
    CHECK(chunk_id_equal(&c->header.id, &c->id));
    CHECK(changed.first <= changed.last && changed.last < CHUNK_BLOCK_COUNT);
    if (c->state == CHUNK_PRESENT) /* else it is the draft of an import */
        intent_assert_covered(s, c);
    /* Only an empty chunk can commit a clone, so the pieces would now just take space (F32). */
    if (c->header.length > 0)
        chunk_drop_pieces(c);
    lost_settle(c, changed);
    int status = write_tail(s, c, changed);
    if (status != 0)
        return status;
    c->header.generation = c->intent_generation;
    header_pack(&c->header, c->page);
    int error = io_write(c->fd, c->page, HEADER_SIZE, 0);
    return error == 0 ? 0 : store_write_error(s, "write of a header", error);
}

static bool log_has_room(struct store *s)
{
    return atomic_load(&s->intents.used) < INTENT_HIGH_WATER && changes_count(s) < CHANGES_MAX;
}

int store_intent_room(struct store *s)
{
    if (log_has_room(s))
        return 0;
    lock_mutex(&s->chores);
    int status = log_has_room(s) ? 0 : store_checkpoint(s);
    unlock_mutex(&s->chores);
    /* On a full disk the index may refuse its pending changes for a long time. */
    return status == 0 && changes_count(s) >= CHANGES_MAX ? -ERR_LIMIT : status;
}

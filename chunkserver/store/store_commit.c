/* Commits: makes a chunk's writes durable by a record in the journal if that is possible, and
 * otherwise by a flush. store_journal.c has the terms, and the rules that make this correct.
 *
 * A record must be complete. So each change counts as one that no record can hold, and forbids
 * records until the chunk's next flush (chunk_publish). Only a successful write of few blocks is an
 * exception: it *notes* its blocks (chunk_publish_write). A record has the header page, the noted
 * blocks, and the pages of the tail table that hold their CRCs. Such a write changes no other page.
 *
 * A synced overwrite is recorded *ahead* of its write. It then needs no overwrite entry in the
 * intent log, and so no second flush: no page changes before the record is durable, and afterwards
 * a replay restores the blocks, or a void proves them flushed.
 */
#include <stdlib.h>

#include "chunkserver/store/store_blocks.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

/* ---- noted blocks ---- */

bool noted_add(struct noted_blocks *noted, uint32_t first, uint32_t count)
{
    for (uint32_t block = first; block < first + count; block++) {
        uint32_t i = 0;
        while (i < noted->count && noted->blocks[i] != block)
            i++;
        if (i == RECORD_BLOCKS_MAX)
            return false;
        noted->blocks[i] = (uint16_t)block;
        noted->count += i == noted->count;
    }
    return true;
}

/* ---- records ---- */

/* What a record is made of. */
struct record_source {
    const uint8_t *page, *tail; /* as in struct chunk */
    const struct noted_blocks *noted;
    const struct block_source *ahead; /* those of them that are not in the file yet; or NULL */
};

/* Returns where the image of this page of the chunk's file belongs. */
static uint8_t *add_image(struct journal_descriptor *d, uint8_t *images, uint64_t offset)
{
    CHECK(d->image_count < RECORD_IMAGES_MAX && offset < RESERVED_MAP_AT);
    d->places[d->image_count] = (uint16_t)(offset / JOURNAL_PAGE);
    return images + (size_t)d->image_count++ * JOURNAL_PAGE;
}

/* False if the block is not as it was written. After a failed write-out the kernel may have dropped
 * it, and only a flush reports that. */
static bool copy_block(const struct chunk *c, const struct record_source *source, uint32_t block,
                       uint8_t *into)
{
    const struct block_source *ahead = source->ahead;
    size_t size;
    if (ahead && block >= ahead->first && block <= ahead->last) {
        memcpy(into, source_block(ahead, block), BLOCK_SIZE);
        return true;
    }
    int error = io_read(c->fd, into, BLOCK_SIZE, DATA_AT + (uint64_t)block * BLOCK_SIZE, &size);
    return error == 0 && size == BLOCK_SIZE &&
           chunk_block_crc(&c->id, block, into) == header_crc(source->page, source->tail, block);
}

static bool copy_images(const struct chunk *c, const struct record_source *source,
                        struct journal_descriptor *d, uint8_t *images)
{
    uint32_t tail_pages = 0;
    memcpy(add_image(d, images, 0), source->page, HEADER_SIZE);
    for (uint32_t i = 0; i < source->noted->count; i++) {
        uint32_t block = source->noted->blocks[i];
        uint8_t *image = add_image(d, images, DATA_AT + (uint64_t)block * BLOCK_SIZE);
        if (!copy_block(c, source, block, image))
            return false;
        if (header_tail_page(block) >= 0)
            tail_pages |= 1u << header_tail_page(block);
    }
    for (size_t page = 0; page < TAIL_PAGE_COUNT; page++)
        if (tail_pages & 1u << page)
            // NOLINTNEXTLINE(*.NonNullParamChecker) copy_block has read a CRC in this tail
            memcpy(add_image(d, images, TAIL_AT + page * HEADER_SIZE),
                   source->tail + page * HEADER_SIZE, HEADER_SIZE);
    return true;
}

/* Under the write lock. -ERR_BUSY: nothing was appended, and the chunk needs a flush. */
static int add_record(struct store *s, struct chunk *c, const struct record_source *source)
{
    struct journal_descriptor d = {
        .id = c->id, .shard = c->header.shard, .layout = c->header.layout};
    lock_mutex(&s->cache.lock);
    CHECK(c->bar_count == 0 && c->synced_count >= c->unrecordable_count);
    bool is_name_dirty = c->created_count > c->name_synced_count;
    d.base = c->flushed_version;
    unlock_mutex(&s->cache.lock);
    d.kind = is_name_dirty && !journal_has_records(s, c) ? JOURNAL_CREATION : JOURNAL_CHANGE;
    /* The descriptor, the header, and for each block perhaps a page of CRCs. */
    uint8_t *pages = xmalloc((2 + 2 * (size_t)source->noted->count) * JOURNAL_PAGE);
    int status = copy_images(c, source, &d, pages + JOURNAL_PAGE) ? 0 : -ERR_BUSY;
    if (status == 0)
        status = journal_add_record(s, c, &d, pages);
    free(pages);
    return status;
}

/* ---- commits ---- */

/* What a commit has to do. */
enum commit_way {
    COMMIT_IS_RECORDED, /* wait for the chunk's last entry */
    COMMIT_BY_RECORD,
    COMMIT_IS_BARRED, /* a record would do, but a flush is under way */
    COMMIT_BY_FLUSH,
};

/* Under the write lock: how the changes since the last record can become durable. */
static enum commit_way way_for_changes(struct store *s, const struct chunk *c)
{
    lock_mutex(&s->cache.lock);
    bool is_recordable = c->synced_count >= c->unrecordable_count;
    bool is_barred = c->bar_count > 0;
    unlock_mutex(&s->cache.lock);
    if (!atomic_load(&s->journal.is_ready) || c->state != CHUNK_PRESENT || !is_recordable)
        return COMMIT_BY_FLUSH;
    return is_barred ? COMMIT_IS_BARRED : COMMIT_BY_RECORD;
}

static void note_recorded(struct chunk *c)
{
    c->recorded_count = c->write_count;
    c->noted.count = 0;
}

/* Appends a record if one is needed and possible. Returns what is left to do. */
static enum commit_way try_record(struct store *s, struct chunk *c)
{
    CHECK(pthread_rwlock_wrlock(&c->lock) == 0);
    enum commit_way way = way_for_changes(s, c);
    if (c->recorded_count == c->write_count || !chunk_is_dirty(s, c))
        way = COMMIT_IS_RECORDED;
    if (way == COMMIT_BY_RECORD) {
        struct record_source source = {.page = c->page, .tail = c->tail, .noted = &c->noted};
        way = COMMIT_BY_FLUSH; /* also after a failure, which the flush reports */
        if (add_record(s, c, &source) == 0) {
            note_recorded(c);
            way = COMMIT_IS_RECORDED;
        }
    }
    chunk_unlock(c);
    return way;
}

int chunk_commit(struct store *s, struct chunk *c)
{
    if (!atomic_load(&s->journal.is_ready))
        return chunk_flush(s, c);
    enum commit_way way = try_record(s, c);
    /* Wait for the other flush, and try again. Otherwise two committers could bar each other with
     * their flushes for ever. */
    if (way == COMMIT_IS_BARRED) {
        lock_mutex(&c->flushing);
        way = try_record(s, c);
        unlock_mutex(&c->flushing);
    }
    return way == COMMIT_IS_RECORDED ? journal_wait(s, c) : chunk_flush(s, c);
}

int store_commit(struct store *s, const struct chunk_id *id)
{
    return chunk_sync_by(s, id, chunk_commit);
}

/* ---- ahead of the write ---- */

/* Appends a record of the chunk as it will be. Its memory stays as it is. */
static int add_record_ahead(struct store *s, struct chunk *c, const struct block_source *source,
                            const uint32_t *crcs, const struct chunk_header *header,
                            const struct noted_blocks *noted)
{
    uint8_t page[HEADER_SIZE];
    uint8_t *tail = c->tail ? memcpy(xmalloc(TAIL_SIZE), c->tail, TAIL_SIZE) : NULL;
    memcpy(page, c->page, sizeof page);
    for (uint32_t block = source->first; block <= source->last; block++) {
        CHECK(chunk_crc(c, block) != 0); /* a write into a hole could still be refused */
        header_set_crc(page, tail, block, crcs[block - source->first]);
    }
    header_checksum(&c->id, page, tail, source->first, source->last);
    header_pack(header, page);
    int status = add_record(s, c, &(struct record_source){page, tail, noted, source});
    free(tail);
    return status;
}

int chunk_record_ahead(struct store *s, struct chunk *c, const struct block_source *source,
                       const uint32_t *crcs, struct chunk_header header)
{
    struct noted_blocks noted = c->noted;
    uint64_t covered_generation = c->intent_generation;
    if (!chunk_is_dirty(s, c))
        noted.count = 0;
    if (way_for_changes(s, c) != COMMIT_BY_RECORD ||
        !noted_add(&noted, source->first, source->last - source->first + 1))
        return -ERR_BUSY;
    /* Until these are durable, the record names the chunk. A kill needs them as for any overwrite,
     * because no replay follows it. */
    int status = intent_cover(s, c, false);
    if (status == 0)
        status = intent_begin_overwrite(s, c, (struct block_range){source->first, source->last});
    header.generation = c->intent_generation;
    if (status == 0)
        status = add_record_ahead(s, c, source, crcs, &header, &noted);
    if (status == 0)
        return journal_wait(s, c);
    c->intent_generation = covered_generation; /* nothing durable names it in the new one */
    return status;
}

void chunk_publish_recorded(struct store *s, struct chunk *c)
{
    chunk_publish_write(s, c, 0, 0);
    note_recorded(c);
}

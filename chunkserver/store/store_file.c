/* Writes to a chunk, and creates it at its first write. store_write takes these steps:
 *   1. make_plan computes the new blocks and their CRCs in memory. An *edge* is a block that the
 *      write covers only in part: its old bytes are read, checked and merged.
 *   2. create_chunk makes the file of a new (`fresh`) chunk.
 *   3. write_plan checks the space, and makes the entries in the *intent log*, which tell a start
 *      after a crash what may be torn. It then writes the data, the pages of CRCs, and the header
 *      page. For a small synced overwrite, write_ahead uses the journal in place of those entries.
 *   4. With the chunk unlocked, it commits (store_commit.c), or starts the write-out of a completed
 * window.
 *
 * A block whose CRC is 0 is a *hole*. Holes are written before blocks that have content: only holes
 * can meet a full disk, and then no content has changed yet. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "chunkserver/store/store_blocks.h"
#include "chunkserver/store/store_private.h"
#include "common/base/write_out.h"
#include "common/base/banned.h"

enum { CRCS_INLINE = 258 }; /* a write of 1 MiB needs no memory of its own */

enum {
    STREAM_WRITE_MIN = 256 << 10, /* smaller writes are likely to hit their pages again */
    STREAM_WINDOW = 8 << 20,      /* long enough for a rotating disk to hide its seek */
};

struct plan {
    const struct store_write *w;
    struct block_source source;
    uint32_t whole_first, whole_count;
    uint32_t *crcs; /* of all blocks first..last */
    uint32_t crcs_inline[CRCS_INLINE];
    uint8_t edge[2][BLOCK_SIZE]; /* the merged first and last block */
};

/* One block covered in part: what it held, or zeros, under the new bytes. */
static int merge_edge(struct store *s, struct chunk *c, const struct plan *p, uint32_t block,
                      uint8_t *into, struct store_fault *ret_fault)
{
    const struct store_write *w = p->w;
    uint64_t block_at = (uint64_t)block * BLOCK_SIZE, end = (uint64_t)w->offset + w->data.size;
    uint64_t from = w->offset > block_at ? w->offset : block_at;
    uint64_t to = end < block_at + BLOCK_SIZE ? end : block_at + BLOCK_SIZE;
    CHECK(from < to && to - from < BLOCK_SIZE);
    memset(into, 0, BLOCK_SIZE);
    if (c->state == CHUNK_PRESENT && chunk_crc(c, block) != 0 &&
        !lost_is_covered(c, block, w->offset, (uint32_t)end)) {
        int status = chunk_read_block(s, c, block, into, ret_fault);
        if (status != 0)
            return status;
    }
    memcpy(into + (from - block_at), w->data.data + (from - w->offset), to - from);
    return 0;
}

/* Fills in the CRCs of the blocks that the write covers wholly. Checks the writer's CRCs against
 * the data, unless the caller has done that. 0 would mark a hole, so it is never a valid CRC. */
static int take_whole_crcs(struct store *s, struct plan *p, struct store_fault *ret_fault)
{
    const struct store_write *w = p->w;
    uint32_t first = p->source.first;
    uint32_t *crcs = p->crcs + (p->whole_first - first);
    const uint8_t *data = w->data.data + ((uint64_t)p->whole_first * BLOCK_SIZE - w->offset);
    if (w->crcs && (w->flags & STORE_WRITE_CRCS_CHECKED)) {
        memcpy(crcs, w->crcs, p->whole_count * sizeof *crcs);
        for (uint32_t i = 0; i < p->whole_count; i++)
            if (crcs[i] == 0)
                return -ERR_INVALID;
        return 0;
    }
    chunk_block_crcs(&w->id, p->whole_first, data, p->whole_count, crcs);
    for (uint32_t i = 0; w->crcs && i < p->whole_count; i++) {
        if (crcs[i] == w->crcs[i])
            continue;
        if (ret_fault)
            *ret_fault = (struct store_fault){.block = p->whole_first + i};
        COUNT(s, crc_errors);
        return -ERR_CORRUPT;
    }
    return 0;
}

/* Everything that can refuse the write for its data, before anything is changed. */
static int make_plan(struct store *s, struct chunk *c, struct plan *p,
                     struct store_fault *ret_fault)
{
    const struct store_write *w = p->w;
    uint64_t end = (uint64_t)w->offset + w->data.size;
    struct block_source *source = &p->source;
    source->first = w->offset / BLOCK_SIZE;
    source->last = (uint32_t)((end - 1) / BLOCK_SIZE);
    p->whole_first = (w->offset + BLOCK_SIZE - 1) / BLOCK_SIZE;
    uint32_t whole_end = (uint32_t)(end / BLOCK_SIZE);
    p->whole_count = whole_end > p->whole_first ? whole_end - p->whole_first : 0;
    uint32_t count = source->last - source->first + 1;
    p->crcs = count <= CRCS_INLINE ? p->crcs_inline : malloc(count * sizeof *p->crcs);
    CHECK(p->crcs != NULL);

    int status = 0;
    if (source->first < p->whole_first || p->whole_count == 0) {
        status = merge_edge(s, c, p, source->first, p->edge[0], ret_fault);
        p->crcs[0] = chunk_block_crc(&w->id, source->first, p->edge[0]);
        source->head = p->edge[0];
    }
    if (status == 0 && end % BLOCK_SIZE != 0 && (source->last != source->first || !source->head)) {
        status = merge_edge(s, c, p, source->last, p->edge[1], ret_fault);
        p->crcs[count - 1] = chunk_block_crc(&w->id, source->last, p->edge[1]);
        source->tail = p->edge[1];
    }
    if (status == 0 && p->whole_count > 0) {
        source->middle = w->data.data + ((uint64_t)p->whole_first * BLOCK_SIZE - w->offset);
        source->middle_first = p->whole_first;
        status = take_whole_crcs(s, p, ret_fault);
    }
    return status;
}

int store_make_dir(struct store *s, const char *name)
{
    char dir[DIR_NAME_SIZE];
    (void)store_split_name(name, dir);
    lock_mutex(&s->root_lock);
    s->has_new_dir = true;
    int error = mkdirat(s->root, dir, 0700) == 0 ? 0 : errno;
    unlock_mutex(&s->root_lock);
    return error == 0 || error == EEXIST ? 0 : store_write_error(s, "mkdir of a shard", error);
}

static int open_new(struct store *s, const char *name, int *ret_fd)
{
    int flags = O_RDWR | O_CREAT | O_EXCL, error = names_open(s, name, flags, ret_fd);
    if (error == ENOENT) {
        int status = store_make_dir(s, name);
        if (status != 0)
            return status;
        error = names_open(s, name, flags, ret_fd);
    }
    /* A file that the index does not know is not this chunk, and must not come back (D14). */
    if (error == EEXIST) {
        int status = store_move_to_trash(s, "", name);
        if (status != 0)
            return status;
        error = names_open(s, name, flags, ret_fd);
    }
    if (error == EEXIST || store_lacks_descriptor(error))
        return error == EEXIST ? -ERR_CORRUPT : cache_shed_descriptors(s);
    return error == 0 ? 0 : store_write_error(s, "create of a chunk", error);
}

/* From absent to an empty chunk in memory and an empty file; the header is not written yet. */
static int create_chunk(struct store *s, struct chunk *c, const struct store_write *w)
{
    struct store_entry e = {.id = w->id, .shard = w->shard, .layout = w->layout};
    char name[FILE_NAME_SIZE];
    CHECK(c->entry_known && !c->entry_present); /* a file of its name goes to trash/ */
    CHECK(c->fd < 0 && !c->tail && !c->reserved && !c->pieces);
    c->header = (struct chunk_header){.id = w->id, .shard = w->shard, .layout = w->layout};
    c->intent_generation = 0; /* an earlier entry may name another directory */
    int status = store_take_space_for(s, w, 2 * (uint64_t)HEADER_SIZE);
    if (status == 0)
        status = intent_cover(s, c, false);
    if (status != 0)
        return status;
    store_file_name(&e, name);
    status = open_new(s, name, &c->fd);
    if (status != 0)
        return status;
    mark_file(c->fd);
    memset(c->page, 0, sizeof c->page);
    c->placed_blocks = 0;
    header_checksum(&c->id, c->page, NULL, 0, HEADER_CRC_COUNT - 1);
    c->state = CHUNK_PRESENT;
    lock_mutex(&s->cache.lock);
    /* The flush that covers the coming write must also flush the file's name. */
    c->created_count = c->write_count + 1;
    c->flushed_version = c->header.version;
    unlock_mutex(&s->cache.lock);
    return 0;
}

static void undo_create(struct store *s, struct chunk *c)
{
    struct store_entry e = {.id = c->id, .shard = c->header.shard, .layout = c->header.layout};
    char name[FILE_NAME_SIZE];
    CHECK(!c->entry_present && c->created_count > c->write_count); /* it was never published */
    store_file_name(&e, name);
    (void)names_remove(s, name);
    chunk_forget_file(c);
    c->state = CHUNK_ABSENT;
}

/* The write in one system call: header page and data lie next to each other. The header may then
 * reach the file before the data; the intent log covers that like any torn write. */
static int write_joined(struct store *s, struct chunk *c, const struct plan *p)
{
    struct iovec parts[4] = {{c->page, HEADER_SIZE}};
    int count = 1 + source_parts(&p->source, p->source.first, p->source.last, parts + 1);
    CHECK(p->source.first == 0 && p->source.last < HEADER_CRC_COUNT);
    intent_assert_covered(s, c);
    int error = io_writev(c->fd, parts, count, 0);
    return error == 0 ? 0 : store_write_error(s, "write of a chunk", error);
}

static void apply_plan_to_header(struct chunk_header *h, const struct store_write *w)
{
    uint32_t end = w->offset + (uint32_t)w->data.size;
    if (w->data.size > 0 && end > h->length)
        h->length = end;
    h->version = w->version;
}

static void apply_plan_in_memory(struct chunk *c, const struct plan *p)
{
    if (p->w->data.size > 0)
        chunk_set_crcs(c, p->source.first, p->source.last - p->source.first + 1, p->crcs);
    apply_plan_to_header(&c->header, p->w);
}

/* Step 3. Counts the blocks that are holes, and those that need new space because they are neither
 * written nor reserved. If holes <= range.last - range.first, at least one block has content, so
 * the write is an overwrite, up to `last_written`. */
static int write_plan(struct store *s, struct chunk *c, const struct plan *p, bool fresh)
{
    const struct block_source *source = &p->source;
    struct block_range range = {source->first, source->last};
    uint32_t holes = 0, unplaced = 0, last_written = 0;
    int status = 0;
    if (p->w->data.size == 0) {
        apply_plan_in_memory(c, p);
        return chunk_write_header(s, c, (struct block_range){0, 0});
    }
    for (uint32_t block = range.first; block <= range.last; block++) {
        holes += chunk_crc(c, block) == 0;
        last_written = chunk_crc(c, block) != 0 ? block : last_written;
        unplaced += !chunk_has_place(c, block);
    }
    if (unplaced > 0)
        status = store_take_space_for(s, p->w, (uint64_t)unplaced * BLOCK_SIZE);
    if (status == 0 && holes <= range.last - range.first)
        status = chunk_check_shared(s, c, range, RESERVE_QUARTER);
    /* After a crash, a bad block counts as torn only if the log names it as overwritten, or if it
     * is all zeros (D35). So an overwrite names its blocks, and a write into holes names only the
     * chunk. A suspect may have old bytes under its holes, so each write to it names all its
     * blocks. A fresh chunk is named already. */
    if (status == 0 && (c->header.flags & HEADER_SUSPECT))
        status = intent_cover_overwrite(s, c, range);
    else if (status == 0 && holes <= range.last - range.first)
        status = intent_cover_overwrite(s, c, (struct block_range){range.first, last_written});
    else if (status == 0 && !fresh)
        status = intent_cover(s, c, true);
    if (status == 0)
        status = chunk_want_tail(s, c, range);
    if (status != 0)
        return status;
    if (holes <= range.last - range.first)
        intent_assert_overwrite(c, (struct block_range){range.first, last_written});
    /* One system call is enough if the data follows the header page, and that page has all its
     * CRCs. That path changes the header first, so a full disk must be harmless: the chunk is fresh
     * and can be removed, or the write needs no space. It also cannot update the record of lost
     * blocks. */
    if (range.first == 0 && range.last < HEADER_CRC_COUNT && (fresh || holes == 0) &&
        !header_has_losses(&c->header)) {
        apply_plan_in_memory(c, p);
        c->header.generation = c->intent_generation;
        header_pack(&c->header, c->page);
        status = write_joined(s, c, p);
        /* An overwrite needs no space. If it fails anyway, memory and disk differ. */
        return status != 0 && !fresh ? store_fail(s, "overwrite of a chunk", ENOSPC) : status;
    }
    status = source_write(s, c, source);
    if (status != 0)
        return status;
    apply_plan_in_memory(c, p);
    return chunk_write_header(s, c, range);
}

/* True for a small synced write that changes only existing blocks and their CRCs. */
static bool is_plain_synced_overwrite(const struct chunk *c, const struct plan *p)
{
    bool is_plain = !(c->header.flags & HEADER_SUSPECT) && !header_has_losses(&c->header);
    bool is_small = p->w->data.size > 0 && p->source.last - p->source.first < RECORD_BLOCKS_MAX;
    if (!is_plain || !is_small || !(p->w->flags & STORE_WRITE_SYNC))
        return false;
    for (uint32_t block = p->source.first; block <= p->source.last; block++)
        if (chunk_crc(c, block) == 0)
            return false;
    return true;
}

/* Makes such a write durable in the journal, and then in the file's pages, and publishes it.
 * -ERR_BUSY: the journal cannot take it; nothing was changed. */
static int write_ahead(struct store *s, struct chunk *c, const struct plan *p)
{
    struct block_range range = {p->source.first, p->source.last};
    struct chunk_header header = c->header;
    apply_plan_to_header(&header, p->w);
    int status = chunk_check_shared(s, c, range, RESERVE_QUARTER);
    if (status == 0)
        status = chunk_record_ahead(s, c, &p->source, p->crcs, header);
    if (status == -ERR_BUSY)
        return status;
    if (status == 0) {
        CHECK(c->inflight != 0 && journal_has_records(s, c));
        status = source_write(s, c, &p->source);
    }
    if (status == 0) {
        apply_plan_in_memory(c, p);
        status = chunk_write_header(s, c, range);
    }
    if (status == 0)
        chunk_publish_recorded(s, c);
    else
        chunk_publish(s, c, true);
    return status;
}

static bool is_misplaced(const struct chunk *c, const struct store_write *w)
{
    bool is_in_place = c->header.shard == w->shard && c->header.layout == w->layout;
    return c->state != CHUNK_ABSENT && (w->flags & STORE_WRITE_CREATE) && !is_in_place;
}

/* A chunk belongs to one shard for ever. So if a write would create it, a file of that id in
 * another shard is not this chunk, and goes to trash/ (D14). */
static int trash_misplaced(struct store *s, struct chunk *c, const struct store_write *w)
{
    int status = is_misplaced(c, w) ? chunk_settle(s, c) : 0;
    if (status != 0 || !is_misplaced(c, w)) /* it may have changed meanwhile */
        return status;
    struct store_entry e = {.id = c->id, .shard = c->header.shard, .layout = c->header.layout};
    char name[FILE_NAME_SIZE];
    CHECK(journal_is_settled(s, c));
    /* In two tables, either chunk may be the file's real one, so the first keeps the id (S29). */
    if (e.layout != w->layout)
        return -ERR_STALE_HANDLE;
    status = intent_cover(s, c, true);
    store_file_name(&e, name);
    if (status == 0)
        status = store_move_to_trash(s, "", name);
    if (status == 0) {
        chunk_forget_file(c);
        c->state = CHUNK_ABSENT;
        chunk_publish_gone(s, c);
    }
    return status;
}

/* Steps 2 and 3. Publishes the change, also after a failure. */
static int change_chunk(struct store *s, struct chunk *c, const struct plan *p, bool fresh)
{
    const struct block_source *source = &p->source;
    bool is_empty = p->w->data.size == 0;
    bool has_pieces = c->pieces != NULL; /* the write punches them, which no record can hold */
    int status = fresh ? create_chunk(s, c, p->w) : 0;
    if (status != 0)
        return status;
    if (is_empty && !fresh)
        status = intent_cover(s, c, true);
    if (status == 0)
        status = write_plan(s, c, p, fresh);
    if (status != 0 && fresh)
        undo_create(s, c);
    if (status != 0 || has_pieces)
        chunk_publish(s, c, true);
    else
        chunk_publish_write(s, c, source->first, is_empty ? 0 : source->last - source->first + 1);
    return status;
}

static int write_locked(struct store *s, struct chunk *c, const struct store_write *w,
                        struct store_fault *ret_fault)
{
    struct plan p = {.w = w};
    int status = trash_misplaced(s, c, w);
    if (status != 0)
        return status;
    bool fresh = c->state == CHUNK_ABSENT && (w->flags & STORE_WRITE_CREATE);
    status = fresh ? 0 : chunk_usable(c, ret_fault);
    if (status == 0 && w->data.size > 0)
        status = make_plan(s, c, &p, ret_fault);
    if (status == 0) {
        bool may_go_ahead = !fresh && is_plain_synced_overwrite(c, &p);
        status = may_go_ahead ? write_ahead(s, c, &p) : -ERR_BUSY;
        if (status == -ERR_BUSY)
            status = change_chunk(s, c, &p, fresh);
    }
    if (p.crcs != p.crcs_inline)
        free(p.crcs);
    return status;
}

/* Waits until the disk has taken the chunk's dirty pages, or those of a completed window. The
 * header and the CRCs would cost a seek each, so a window goes without them. The chunk is
 * referenced, not locked. The kernel reports an error only once, so no flush may run before it has
 * failed the target (R19). */
static int write_out_gently(struct store *s, struct chunk *c, const struct store_write *w)
{
    bool is_window = (w->flags & STORE_WRITE_MORE) != 0;
    uint64_t from = w->offset - w->offset % STORE_COPY_WINDOW;
    uint64_t to = (w->offset + w->data.size) / STORE_COPY_WINDOW * STORE_COPY_WINDOW;
    lock_mutex(&s->cache.lock);
    c->written_gently = true;
    unlock_mutex(&s->cache.lock);
    if (is_window && to == from)
        return 0;
    lock_mutex(&c->flushing);
    CHECK(pthread_rwlock_rdlock(&c->lock) == 0);
    int fd = fcntl(c->fd, F_DUPFD_CLOEXEC, 0);
    chunk_unlock(c);
    int error = 0;
    if (fd >= 0) { /* else it was deleted, or is left to the flush */
        error =
            is_window ? wait_for_range(fd, DATA_AT + from, to - from) : wait_for_range(fd, 0, 0);
        (void)close(fd);
    }
    int status = error == 0 ? 0 : store_fail(s, "write of a chunk to the disk", error);
    unlock_mutex(&c->flushing);
    return status;
}

/* Starts write-out of the window that a large write has completed, so that network and disk work at
 * the same time. That may wait for the disk's queue, so the chunk is referenced, not locked. */
static int write_window_out(struct store *s, struct chunk *c, const struct store_write *w)
{
    uint64_t from = w->offset - w->offset % STREAM_WINDOW;
    uint64_t to = (w->offset + w->data.size) / STREAM_WINDOW * STREAM_WINDOW;
    if (w->data.size < STREAM_WRITE_MIN || to == from)
        return 0;
    CHECK(pthread_rwlock_rdlock(&c->lock) == 0);
    int fd = fcntl(c->fd, F_DUPFD_CLOEXEC, 0);
    chunk_unlock(c);
    if (fd < 0)
        return 0; /* deleted meanwhile, or left to the flush */
    int error = write_out(fd, DATA_AT + from, to - from, false);
    (void)close(fd);
    return error == 0 ? 0 : store_fail(s, "write of a chunk to the disk", error);
}

int store_write(struct store *s, const struct store_write *w, struct store_fault *ret_fault)
{
    struct chunk *c;
    CHECK_OBJ(s, STORE_MAGIC);
    if (w->offset > CHUNK_SIZE || w->data.size > CHUNK_SIZE - w->offset || w->layout == 0 ||
        w->shard > STORE_SHARD_MAX)
        return -ERR_INVALID;
    int status = store_intent_room(s);
    if (status == 0)
        status = chunk_acquire(s, &w->id, CHUNK_WRITE, &c);
    if (status != 0)
        return status;
    status = write_locked(s, c, w, ret_fault);
    chunk_unlock(c);
    if (status == 0 && (w->flags & STORE_WRITE_SYNC))
        status = chunk_commit(s, c);
    else if (status == 0 && (w->flags & STORE_WRITE_GENTLY))
        status = write_out_gently(s, c, w);
    else if (status == 0)
        status = write_window_out(s, c, w);
    chunk_unref(s, c);
    if (status == 0)
        COUNT(s, writes);
    return status;
}

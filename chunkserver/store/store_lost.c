/* Losses: blocks, or whole chunks, of which no member has the bytes any more. The chunk stays, with
 * its length and a CRC for each lost block that nothing here matches, so that reading one fails for
 * ever, through restarts and copies, and the others are as good as before. The header remembers
 * where they are.
 *
 *   - The header has one bit for each *group* of LOST_GROUP blocks. So header_is_lost only says
 *     that the group has a loss, and is_good tells whether a block itself is sound. A CRC of 0 is a
 *     hole, and CRC_LOST stands for an unknown CRC.
 *   - header.lost_version is the version whose bytes belong into the lost blocks, so that a peer
 *     with that version can restore them. Zero means unknown.
 *   - A change that covers only a part of a lost block is refused, because no CRC could be computed
 *     for the result.
 *   - A chunk without a usable file is replaced by one in which all blocks are lost. That file is
 *     built as a *draft* in trash/, and then renamed. Imports use the same functions. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/store/store_blocks.h"
#include "chunkserver/store/store_private.h"
#include "common/base/kernel.h"
#include "common/base/banned.h"

enum { CRC_BATCH = 64 };

/* Checks a block without counting a CRC error: a known loss is not a new one. */
static bool is_good(const struct chunk *c, uint32_t block)
{
    uint8_t data[BLOCK_SIZE];
    size_t size;
    if (chunk_crc(c, block) == 0)
        return true;
    if (io_read(c->fd, data, BLOCK_SIZE, DATA_AT + (uint64_t)block * BLOCK_SIZE, &size) != 0)
        return false;
    memset(data + size, 0, BLOCK_SIZE - size);
    return chunk_block_crc(&c->id, block, data) == chunk_crc(c, block);
}

/* Before a header is written: clears the bit of each changed group whose blocks are all good
 * again. */
void lost_settle(struct chunk *c, struct block_range changed)
{
    if (!header_has_losses(&c->header))
        return;
    uint32_t first = changed.first / LOST_GROUP * LOST_GROUP;
    for (uint32_t group = first; group <= changed.last; group += LOST_GROUP) {
        uint32_t block = group;
        while (header_is_lost(&c->header, group) && block < group + LOST_GROUP && is_good(c, block))
            block++;
        if (block == group + LOST_GROUP)
            header_set_lost(&c->header, group, false);
    }
}

/* True if a write of [offset, end) replaces all bytes of a lost block, up to the chunk's end. */
bool lost_is_covered(const struct chunk *c, uint32_t block, uint32_t offset, uint32_t end)
{
    return header_is_lost(&c->header, block) && offset <= block * BLOCK_SIZE &&
           end >= c->header.length;
}

/* True if [offset, end) begins or ends within a lost block, and leaves some of its bytes. */
static bool cuts_lost_block(const struct chunk *c, uint32_t offset, uint32_t end)
{
    uint32_t edges[] = {offset, end};
    for (unsigned i = 0; c->state == CHUNK_PRESENT && offset < end && i < 2; i++) {
        uint32_t block = edges[i] / BLOCK_SIZE;
        if (edges[i] % BLOCK_SIZE != 0 && header_is_lost(&c->header, block) &&
            !lost_is_covered(c, block, offset, end) && !is_good(c, block))
            return true;
    }
    return false;
}

/* -ERR_LOST_CHUNK if a write, or with `clears` a zeroing, would cover only a part of a lost
 * block. */
static int check_edges(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size,
                       bool clears)
{
    struct chunk *c;
    if (offset > CHUNK_SIZE || size > CHUNK_SIZE - offset)
        return -ERR_INVALID;
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    bool changes_nothing = clears && offset >= c->header.length;
    if (!changes_nothing && cuts_lost_block(c, offset, offset + size))
        status = -ERR_LOST_CHUNK;
    chunk_let_go(s, c, false);
    return status;
}

int store_merge_check(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size)
{
    return check_edges(s, id, offset, size, false);
}

int store_clear_check(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size)
{
    return check_edges(s, id, offset, size, true);
}

/* ---- blocks ---- */

/* Adopts another member's losses: the blocks get its CRCs, and no bytes. Refuses if one of them is
 * good here. */
static int take_losses(struct store *s, struct chunk *c, uint32_t first, uint32_t count,
                       const uint32_t *crcs)
{
    int status = chunk_want_tail(s, c, (struct block_range){first, first + count - 1});
    for (uint32_t i = 0; status == 0 && i < count; i++)
        if (crcs[i] == 0)
            status = -ERR_INVALID;
        else if (chunk_crc(c, first + i) != 0 && is_good(c, first + i))
            status = -ERR_REFUSED;
    for (uint32_t i = 0; status == 0 && i < count; i++) {
        blocks_punch(c, first + i, first + i);
        chunk_set_crcs(c, first + i, 1, &crcs[i]);
    }
    uint32_t end = (first + count) * BLOCK_SIZE;
    if (status == 0 && end > c->header.length)
        c->header.length = end;
    return status;
}

int store_lose_blocks(struct store *s, const struct chunk_id *id, uint32_t first, uint32_t count,
                      const uint32_t *crcs, uint32_t *ret_new_count)
{
    struct chunk *c;
    uint32_t new_count = 0;
    if (count == 0 || first >= CHUNK_BLOCK_COUNT || count > CHUNK_BLOCK_COUNT - first)
        return -ERR_INVALID;
    int status = edit_begin(s, id, &c, NULL);
    if (status != 0)
        return status;
    if (crcs)
        status = take_losses(s, c, first, count, crcs);
    for (uint32_t i = first; status == 0 && i < first + count; i++) {
        if (header_is_lost(&c->header, i) || is_good(c, i))
            continue;
        header_set_lost(&c->header, i, true);
        new_count++;
    }
    /* The lost bytes are those of the present version, even if later changes raise the version. */
    if (new_count > 0 && !crcs)
        c->header.lost_version = c->header.version;
    if (status == 0 && (crcs || new_count > 0))
        status = chunk_write_header(s, c, (struct block_range){first, first + count - 1});
    if (status == 0)
        *ret_new_count = new_count;
    return edit_end(s, c, status);
}

int store_lose_range(struct store *s, const struct chunk_id *id, struct chunk_version version,
                     uint32_t offset, uint32_t size)
{
    static const uint32_t unknown = CRC_LOST;
    struct chunk *c;
    if (offset > CHUNK_SIZE || size > CHUNK_SIZE - offset)
        return -ERR_INVALID;
    int status = edit_begin(s, id, &c, NULL);
    if (status != 0)
        return status;
    uint32_t end = offset + size < c->header.length ? offset + size : c->header.length;
    struct block_range range = {0, 0};
    if (offset < end)
        range = (struct block_range){offset / BLOCK_SIZE, (end - 1) / BLOCK_SIZE};
    status = chunk_want_tail(s, c, range);
    if (status != 0)
        return edit_end(s, c, status);
    for (uint32_t block = range.first; offset < end && block <= range.last; block++) {
        header_set_lost(&c->header, block, true);
        chunk_set_crcs(c, block, 1, &unknown);
        c->header.lost_version = (struct chunk_version){0};
    }
    c->header.version = version;
    return edit_end(s, c, chunk_write_header(s, c, range));
}

int store_lost_block(struct store *s, const struct chunk_id *id, uint32_t block, bool *ret_lost)
{
    struct chunk *c;
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    *ret_lost = c->state == CHUNK_PRESENT && header_is_lost(&c->header, block);
    chunk_let_go(s, c, false);
    return 0;
}

int store_lost_version(struct store *s, const struct chunk_id *id,
                       struct chunk_version *ret_version)
{
    struct chunk *c;
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    bool has_losses = c->state == CHUNK_PRESENT && header_has_losses(&c->header);
    *ret_version = has_losses ? c->header.lost_version : (struct chunk_version){0};
    chunk_let_go(s, c, false);
    return 0;
}

/* ---- a chunk as a whole ---- */

/* In memory: all blocks lost, none of their CRCs known. */
static void fill_lost(struct chunk *c, const struct chunk_header *was)
{
    uint32_t unknown[CRC_BATCH], count = (c->header.length + BLOCK_SIZE - 1) / BLOCK_SIZE;
    memset(unknown, 0xff, sizeof unknown);
    memset(c->page, 0, sizeof c->page);
    c->placed_blocks = 0;
    header_checksum(&c->id, c->page, NULL, 0, HEADER_CRC_COUNT - 1);
    for (uint32_t block = 0; block < count; block += CRC_BATCH)
        chunk_set_crcs(c, block, count - block < CRC_BATCH ? count - block : CRC_BATCH, unknown);
    for (uint32_t block = 0; block < count; block += LOST_GROUP)
        header_set_lost(&c->header, block, true);
    if (!(was->flags & HEADER_SUSPECT))
        c->header.lost_version = was->version;
}

/* Creates a file in trash/ that will become the chunk file `name`. `ret_made` is its name there. */
int store_open_draft(struct store *s, const char *name, char ret_made[TRASH_NAME_SIZE], int *ret_fd)
{
    *ret_fd = -1;
    if (!names_ensure_trash(s))
        return -ERR_NO_SPACE;
    store_trash_name("", name, ret_made);
    size_t size = strlen(ret_made);
    CHECK(size + 1 < TRASH_NAME_SIZE);
    memcpy(ret_made + size, "+", 2); /* no other file there is called so */
    *ret_fd = openat(s->trash, ret_made, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    int error = *ret_fd < 0 ? errno : 0;
    if (error == 0)
        mark_file(*ret_fd);
    if (store_lacks_descriptor(error))
        return cache_shed_descriptors(s);
    /* A damaged trash/ on a disk that otherwise works counts as full. */
    if (error != 0 && names_is_bad_inode(s, error))
        error = ENOSPC;
    return error == 0 ? 0 : store_write_error(s, "create of a chunk", error);
}

/* Flushes the draft, and renames it over the chunk file. The old file is first linked into trash/,
 * with `prefix`. The name thus never vanishes: after a power cut, the chunk would seem never to
 * have existed. */
int store_take_name(struct store *s, int fd, const char *made, const char *name, const char *prefix)
{
    char kept[TRASH_NAME_SIZE];
    store_trash_name(prefix, name, kept);
    int error = linkat(s->root, name, s->trash, kept, 0) == 0 ? 0 : errno;
    if (error == ENOSPC || error == EDQUOT || names_is_bad_trash(s, name, error))
        return -ERR_NO_SPACE; /* it may be all that is left of the chunk */
    if (kernel_fdatasync(fd) != 0)
        return store_fail(s, "flush of a chunk", errno);
    error = names_from_trash(s, made, name);
    if (error == ENOENT) { /* its directory is gone, too */
        int status = store_make_dir(s, name);
        if (status != 0)
            return status;
        error = names_from_trash(s, made, name);
    }
    if (error == ENOENT) /* a purge of trash/ has taken the draft; the disk is good */
        return -ERR_BUSY;
    return error == 0 ? 0 : store_write_error(s, "rename from trash", error);
}

/* The name has the time of the file's last change, so that each call arrives at the same one. */
int store_keep(struct store *s, const struct chunk_id *id)
{
    char name[FILE_NAME_SIZE], dir[DIR_NAME_SIZE], kept[TRASH_NAME_SIZE];
    struct store_entry e;
    struct stat st;
    int status = store_stat(s, id, &e);
    if (status != 0)
        return status;
    store_file_name(&e, name);
    if (fstatat(s->root, name, &st, 0) != 0)
        return -ERR_IO;
    if (!names_ensure_trash(s))
        return -ERR_NO_SPACE;
    const char *file = store_split_name(name, dir);
    (void)snprintf(kept, sizeof kept, TRASH_KEPT "%llu.%s.%s", (unsigned long long)st.st_mtime, dir,
                   file);
    int error = linkat(s->root, name, s->trash, kept, 0) == 0 ? 0 : errno;
    if (error != 0 && error != EEXIST)
        return error == ENOSPC || error == EDQUOT ? -ERR_NO_SPACE : -ERR_IO;
    return fsync(s->trash) == 0 ? 0 : store_fail(s, "flush of trash/", errno);
}

/* Replaces a damaged chunk, which is locked. On failure its state in memory is as before. */
static int make_lost(struct store *s, struct chunk *c)
{
    struct store_entry e = {.id = c->id, .shard = c->header.shard, .layout = c->header.layout};
    char name[FILE_NAME_SIZE], made[TRASH_NAME_SIZE];
    struct chunk_header was = c->header;
    enum chunk_state state = c->state;
    bool known = was.version.epoch != 0 && !(was.flags & HEADER_SUSPECT);
    CHECK(c->entry_present && (c->entry.flags & STORE_ENTRY_DAMAGED) && c->fd < 0);
    store_file_name(&e, name);
    int status = intent_cover(s, c, true);
    if (status == 0)
        status = store_open_draft(s, name, made, &c->fd);
    if (status != 0)
        return status;
    /* An unknown length becomes the maximum, or lost bytes beyond the end would read as zeros. */
    c->header = (struct chunk_header){.id = c->id,
                                      .version = was.version,
                                      .shard = was.shard,
                                      .layout = was.layout,
                                      .length = known ? was.length : CHUNK_SIZE};
    struct block_range all = {0, (c->header.length + BLOCK_SIZE - 1) / BLOCK_SIZE};
    all.last -= all.last > 0;
    status = chunk_want_tail(s, c, all);
    fill_lost(c, &was);
    c->state = CHUNK_PRESENT;
    if (status == 0)
        status = chunk_write_header(s, c, all);
    if (status == 0)
        status = store_take_name(s, c->fd, made, name, TRASH_KEPT);
    if (status == 0)
        return 0;
    (void)unlinkat(s->trash, made, 0);
    chunk_forget_file(c);
    c->header = was;
    c->state = state;
    return status;
}

/* Unlocks and unrefs the chunk. With `status` 0 a draft has replaced its file, so the change is
 * published, and flushed with its new name. */
int chunk_end_renamed(struct store *s, struct chunk *c, int status)
{
    if (status == 0) {
        lock_mutex(&s->cache.lock);
        c->created_count = c->write_count + 1;
        unlock_mutex(&s->cache.lock);
        chunk_publish(s, c, true);
    }
    chunk_unlock(c);
    if (status == 0)
        status = chunk_flush(s, c);
    chunk_unref(s, c);
    return status;
}

int store_give_up(struct store *s, const struct chunk_id *id, bool *ret_given_up)
{
    struct chunk *c;
    CHECK_OBJ(s, STORE_MAGIC);
    int status = store_intent_room(s);
    if (status == 0)
        status = chunk_acquire(s, id, CHUNK_WRITE, &c);
    if (status != 0)
        return status;
    bool is_damaged = c->state == CHUNK_DAMAGED || c->state == CHUNK_LOST;
    if (is_damaged) {
        status = chunk_end_renamed(s, c, make_lost(s, c));
    } else {
        status = c->state == CHUNK_ABSENT ? -ERR_LOST_CHUNK : 0;
        chunk_let_go(s, c, false);
    }
    if (status == 0)
        *ret_given_up = is_damaged;
    return status;
}

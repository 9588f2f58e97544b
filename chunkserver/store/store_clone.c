/* Fills a chunk from another generation of it. XFS and btrfs share the blocks, and all other file
 * systems get a copy. A shared block needs space when it is overwritten, in either chunk (F30).
 *
 * A clone has two phases, so that all members of a chain end with the same content:
 *   1. store_clone adds one *piece*, a range of the source, to an empty chunk. The data goes into
 *      the file, but its CRCs stay in memory (chunk.pieces). A block whose CRC in the header is 0
 *      is a hole, so no read sees the piece, and a member may refuse a piece without harm.
 *   2. store_commit_clone moves these CRCs into the header, which makes the pieces the content.
 *
 * A shared block is not read. Its CRC is seeded with the chunk's id, and a CRC is linear, so one
 * XOR with `delta` gives the CRC for the new id. A block that has rotted thus stays bad. Because 0
 * marks a hole, a computed CRC of 0 is stored as 1.
 *
 * The file begins with the checks that keep enough space free for overwrites of shared blocks. */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>
#undef BLOCK_SIZE /* of linux/fs.h */

#include "chunkserver/store/store_blocks.h"
#include "common/base/write_out.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { RUN_BLOCKS = 64 }; /* copied at a time */

static uint64_t data_at(uint32_t block)
{
    return DATA_AT + (uint64_t)block * BLOCK_SIZE;
}

/* ---- shared blocks ---- */

bool disk_may_share(int root)
{
    struct statfs f;
    return fstatfs(root, &f) == 0 &&
           (f.f_type == XFS_SUPER_MAGIC || (uint32_t)f.f_type == BTRFS_SUPER_MAGIC);
}

/* The flags of the block's extent. A hole counts as unwritten. If the file system does not say, the
 * block counts as written and shared. */
static uint32_t extent_flags(const struct chunk *c, uint32_t block)
{
    uint32_t flags = FIEMAP_EXTENT_SHARED;
    struct fiemap *map = xcalloc(1, sizeof *map + sizeof *map->fm_extents);
    *map = (struct fiemap){.fm_start = data_at(block), .fm_length = BLOCK_SIZE};
    map->fm_extent_count = 1;
    if (ioctl(c->fd, FS_IOC_FIEMAP, map) == 0)
        flags = map->fm_mapped_extents > 0 ? map->fm_extents[0].fe_flags : FIEMAP_EXTENT_UNWRITTEN;
    free(map);
    return flags;
}

static bool is_shared(const struct chunk *c, uint32_t block)
{
    return (extent_flags(c, block) & FIEMAP_EXTENT_SHARED) != 0;
}

bool store_is_unwritten(struct store *s, const struct chunk_id *id, uint32_t block)
{
    struct chunk *c;
    if (chunk_acquire(s, id, CHUNK_READ, &c) != 0)
        return false;
    bool is = (extent_flags(c, block) & FIEMAP_EXTENT_UNWRITTEN) != 0;
    chunk_let_go(s, c, false);
    return is;
}

/* -ERR_NO_SPACE if the range has a shared block, and an overwrite would leave less than 1 / `keep`
 * of the reserve. It measures the disk each time, because an overwrite that the disk refuses
 * halfway fails the target. */
int chunk_check_shared(struct store *s, const struct chunk *c, struct block_range range,
                       enum reserve_part keep)
{
    struct store_space space;
    uint64_t bytes = (uint64_t)(range.last - range.first + 1) * BLOCK_SIZE;
    if (!s->shares_blocks || store_space(s, &space) != 0 ||
        space.bytes_unused >= bytes + space.bytes_reserve / keep)
        return 0;
    for (uint32_t block = range.first; block <= range.last; block++)
        if (chunk_crc(c, block) != 0 && is_shared(c, block))
            return store_write_error(s, "overwrite of a shared block", ENOSPC);
    return 0;
}

/* The same for the blocks that the bytes [from, to) cover only in part. */
int chunk_check_shared_edges(struct store *s, const struct chunk *c, uint32_t from, uint32_t to,
                             enum reserve_part keep)
{
    const uint32_t edges[] = {from, to};
    int status = 0;
    for (unsigned i = 0; i < 2 && status == 0 && from < to; i++) {
        uint32_t block = edges[i] / BLOCK_SIZE;
        if (edges[i] % BLOCK_SIZE != 0)
            status = chunk_check_shared(s, c, (struct block_range){block, block}, keep);
    }
    return status;
}

bool store_has_room_to_clear(struct store *s, const struct chunk_id *id, uint32_t offset,
                             uint32_t size)
{
    struct chunk *c;
    if (offset > CHUNK_SIZE || size > CHUNK_SIZE - offset ||
        chunk_acquire(s, id, CHUNK_READ, &c) != 0)
        return true; /* the change will tell what is wrong */
    bool has_room = c->state != CHUNK_PRESENT ||
                    chunk_check_shared_edges(s, c, offset, offset + size, RESERVE_HALF) == 0;
    chunk_let_go(s, c, false);
    return has_room;
}

/* ---- the clone ---- */

struct cloning {
    struct store *store;
    struct chunk *from, *to;
    uint32_t first, end; /* blocks */
    uint32_t cut;        /* the bytes to keep of the last block; 0 = all */
    uint32_t delta;      /* a CRC is linear, so the new id changes each by the same bits */
    bool has_copied;
    uint32_t *crcs; /* the new ones */
};

/* False if the block must be read to compute its new CRC: a stored 1 may stand for 0, CRC_LOST is
 * no real CRC, and the last block changes if its end is cut off. */
static bool can_derive_crc(const struct cloning *k, uint32_t block)
{
    uint32_t crc = chunk_crc(k->from, block);
    return crc != 1 && crc != CRC_LOST && !(k->cut != 0 && block == k->end - 1);
}

static void derive_crc(struct cloning *k, uint32_t block)
{
    uint32_t crc = chunk_crc(k->from, block) ^ k->delta;
    k->crcs[block] = crc != 0 ? crc : 1;
}

/* The XOR of the CRCs that one block has under the two ids. Any block will do, unless one of its
 * CRCs is the ambiguous 1. */
static uint32_t delta_of(const struct chunk_id *a, const struct chunk_id *b)
{
    static const uint8_t zeros[BLOCK_SIZE];
    for (uint32_t block = 0;; block++) {
        uint32_t of_a = chunk_block_crc(a, block, zeros), of_b = chunk_block_crc(b, block, zeros);
        if (of_a != 1 && of_b != 1)
            return of_a ^ of_b;
    }
}

static bool share_run(struct cloning *k, uint32_t first, uint32_t end)
{
    struct file_clone_range range = {.src_fd = k->from->fd,
                                     .src_offset = data_at(first),
                                     .src_length = (uint64_t)(end - first) * BLOCK_SIZE,
                                     .dest_offset = data_at(first)};
    if (!k->store->shares_blocks || ioctl(k->to->fd, FICLONERANGE, &range) != 0)
        return false;
    for (uint32_t block = first; block < end; block++)
        derive_crc(k, block);
    return true;
}

static int copy_blocks(struct cloning *k, uint32_t first, uint32_t count, uint8_t *data)
{
    size_t size = (size_t)count * BLOCK_SIZE, got = 0;
    int status = store_read_place(k->store, k->from->fd, data, size, data_at(first), &got);
    if (status != 0 || got != size)
        return status != 0 ? status : -ERR_CORRUPT;
    for (uint32_t block = first; block < first + count; block++) {
        uint8_t *bytes = data + (size_t)(block - first) * BLOCK_SIZE;
        if (chunk_block_crc(&k->from->id, block, bytes) != chunk_crc(k->from, block))
            return -ERR_CORRUPT;
        if (k->cut != 0 && block == k->end - 1)
            memset(bytes + k->cut, 0, BLOCK_SIZE - k->cut);
        if (can_derive_crc(k, block))
            derive_crc(k, block);
        else
            k->crcs[block] = chunk_block_crc(&k->to->id, block, bytes);
    }
    k->has_copied = true;
    int error = io_write(k->to->fd, data, size, data_at(first));
    return error == 0 ? 0 : store_write_error(k->store, "write of a chunk", error);
}

static int copy_run(struct cloning *k, uint32_t first, uint32_t end)
{
    uint8_t *data = xmalloc((size_t)RUN_BLOCKS * BLOCK_SIZE);
    int status = 0;
    for (; status == 0 && first < end; first += RUN_BLOCKS)
        status = copy_blocks(k, first, end - first < RUN_BLOCKS ? end - first : RUN_BLOCKS, data);
    free(data);
    return status;
}

/* Shares each run of written blocks if possible, and copies it otherwise. Skips holes, because the
 * source's file may have old bytes there. */
static int take_runs(struct cloning *k)
{
    int status = 0;
    for (uint32_t first = k->first, end; status == 0 && first < k->end; first = end) {
        bool can_derive = can_derive_crc(k, first);
        end = first + 1;
        if (chunk_crc(k->from, first) == 0)
            continue;
        while (end < k->end && chunk_crc(k->from, end) != 0 && can_derive_crc(k, end) == can_derive)
            end++;
        status = chunk_want_tail(k->store, k->to, (struct block_range){first, end - 1});
        if (status == 0 && !(can_derive && share_run(k, first, end)))
            status = copy_run(k, first, end);
    }
    return status;
}

/* The source must be a sound copy of the requested version, in the same shard. Otherwise the
 * members could clone different bytes (F28). */
static bool is_source_fit(const struct chunk *from, const struct chunk *to,
                          const struct chunk_clone *ask)
{
    const struct chunk_header *h = &from->header;
    if (from->state != CHUNK_PRESENT || h->layout != to->header.layout ||
        h->shard != to->header.shard)
        return false;
    if ((h->flags & HEADER_SUSPECT) || header_has_losses(h))
        return false;
    if (chunk_version_compare(&h->version, &ask->version) != 0)
        return false;
    return h->length >= ask->end;
}

/* True if the piece is the first of an empty chunk, or continues the last piece with the very next
 * version. Any other change in between may have written or punched the blocks of earlier pieces. */
static bool is_next_piece(const struct chunk *to, const struct chunk_clone *ask)
{
    const struct pieces *p = to->pieces;
    if (ask->offset == 0)
        return to->header.length == 0;
    return p && p->end == ask->offset && p->version.epoch == to->header.version.epoch &&
           p->version.seq + 1 == to->header.version.seq;
}

/* A shared block counts like a copy (F31). */
static int take_space(const struct cloning *k, uint32_t block_count)
{
    uint64_t bytes = (uint64_t)block_count * BLOCK_SIZE;
    int status = store_check_room(k->store, bytes);
    return status == 0 ? store_take_space(k->store, bytes) : status;
}

static int fill(struct cloning *k, uint32_t length)
{
    struct chunk *c = k->to;
    uint32_t block_count = 0;
    CHECK(c->header.length == 0); /* a piece lies only under holes (F29) */
    CHECK(k->first < k->end && k->first * BLOCK_SIZE == c->pieces->end);
    intent_assert_covered(k->store, c);
    for (uint32_t block = k->first; block < k->end; block++)
        block_count += chunk_crc(k->from, block) != 0;
    int status = take_space(k, block_count);
    if (status != 0)
        return status;
    status = take_runs(k);
    if (status != 0) {
        blocks_punch(c, k->first, k->end - 1);
        return status;
    }
    c->pieces->version = c->header.version;
    c->pieces->end = length;
    c->pieces->block_count += block_count;
    if (!k->has_copied)
        return 0;
    int error = write_out(c->fd, data_at(k->first), data_at(k->end) - data_at(k->first), false);
    return error == 0 ? 0 : store_fail(k->store, "write of a chunk to the disk", error);
}

static int clone_locked(struct store *s, struct chunk *from, struct chunk *to,
                        const struct chunk_clone *ask)
{
    if (!is_source_fit(from, to, ask) || !is_next_piece(to, ask))
        return -ERR_REFUSED;
    if (ask->offset == 0) {
        chunk_drop_pieces(to);
        to->pieces = xcalloc(1, sizeof *to->pieces);
    }
    struct cloning k = {.store = s,
                        .from = from,
                        .to = to,
                        .first = ask->offset / BLOCK_SIZE,
                        .end = (ask->end + BLOCK_SIZE - 1) / BLOCK_SIZE,
                        .cut = ask->end < from->header.length ? ask->end % BLOCK_SIZE : 0,
                        .delta = delta_of(&from->id, &to->id),
                        .crcs = to->pieces->crcs};
    return fill(&k, ask->end);
}

int store_clone(struct store *s, const struct chunk_id *id, const struct chunk_clone *ask)
{
    const struct chunk_id source = {id->inode, id->index, ask->generation};
    struct chunk *from, *to;
    if (ask->generation == id->generation || ask->offset % BLOCK_SIZE != 0 ||
        ask->offset >= ask->end || ask->end > CHUNK_SIZE)
        return -ERR_INVALID;
    int status = chunk_acquire(s, &source, CHUNK_READ, &from);
    if (status != 0)
        return status;
    chunk_unlock(from); /* no thread may wait for one chunk while it has locked another */
    status = edit_begin(s, id, &to, NULL);
    if (status == 0 && pthread_rwlock_tryrdlock(&from->lock) != 0) {
        status = edit_end(s, to, -ERR_BUSY);
    } else if (status == 0) {
        status = edit_end(s, to, clone_locked(s, from, to, ask));
        chunk_unlock(from);
    }
    chunk_unref(s, from);
    return status;
}

/* The commit counts only if the last piece was the chunk's last change. Otherwise the pieces are
 * dropped, and only the version changes. That depends on versions alone, so all members decide
 * alike (F29). */
static int commit_locked(struct store *s, struct chunk *c, struct chunk_version version,
                         const struct chunk_clone *ask, bool *ret_is_done)
{
    const struct chunk_version last = {version.epoch, ask->after_seq};
    const struct pieces *p = c->pieces;
    struct block_range blocks = {0, 0};
    *ret_is_done = chunk_version_compare(&c->header.version, &last) == 0;
    if (*ret_is_done) {
        if (!p || p->end != ask->end || chunk_version_compare(&p->version, &last) != 0)
            return -ERR_REFUSED;
        CHECK(c->header.length == 0); /* the pieces replace no content */
        blocks.last = (p->end - 1) / BLOCK_SIZE;
        chunk_set_crcs(c, 0, blocks.last + 1, p->crcs);
        c->header.length = p->end;
        free(c->pieces);
        c->pieces = NULL;
    }
    chunk_drop_pieces(c);
    c->header.version = version;
    return chunk_write_header(s, c, blocks);
}

int store_commit_clone(struct store *s, const struct chunk_id *id, struct chunk_version version,
                       const struct chunk_clone *ask, bool *ret_is_done)
{
    const struct chunk_id source = {id->inode, id->index, ask->generation};
    struct block_map reserved;
    struct chunk *c;
    int status = edit_begin(s, id, &c, NULL);
    if (status == 0)
        status = edit_end(s, c, commit_locked(s, c, version, ask, ret_is_done));
    if (status == 0 && *ret_is_done && store_reserved(s, &source, &reserved) &&
        store_reserve(s, id, &reserved) == -ERR_TARGET_FAILED)
        return -ERR_TARGET_FAILED;
    return status;
}

/* Reads a chunk's blocks with their stored CRCs, and answers other queries about one chunk.
 *
 * A block whose CRC is 0 is a hole, and reads as zeros. A read takes all its blocks with one system
 * call. If that fails, it reads them one by one, so that a bad sector costs only its own block. Two
 * kinds of prefetch save seeks: of a whole window for a reader that copies the chunk, and of the
 * neighbours of a small file in a bundle. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/uio.h>

#include "chunkserver/store/store_private.h"
#include "common/base/bundle.h"
#include "common/base/banned.h"

/* True if a read through the page cache would probably go to a known bad sector again, because it
 * shares a folio with it. Each such try may take seconds. */
static bool is_near_bad_sector(const struct chunk *c, uint32_t offset, uint32_t size)
{
    constexpr uint32_t folio_max = 2 << 20;
    uint32_t end = c->bad_sector_end;
    return end != 0 && offset < end + folio_max && end < offset + size + folio_max;
}

/* Reads through the page cache until that fails, and then past it. */
static bool try_read(struct chunk *c, uint32_t offset, uint32_t size, uint8_t *into,
                     size_t *ret_size)
{
    if (!is_near_bad_sector(c, offset, size)) {
        if (io_read_cached(c->fd, into, size, DATA_AT + offset, ret_size) == 0)
            return true;
        c->bad_sector_end = offset + size;
    }
    return io_read_direct(c->fd, into, size, DATA_AT + offset, ret_size);
}

int chunk_read_place(struct store *s, struct chunk *c, uint32_t block, uint8_t *into)
{
    uint32_t offset = block * BLOCK_SIZE;
    size_t size = 0;
    int status = 0;
    if (!try_read(c, offset, BLOCK_SIZE, into, &size))
        status = store_read_place(s, c->fd, into, BLOCK_SIZE, DATA_AT + offset, &size);
    memset(into + size, 0, BLOCK_SIZE - size);
    return status;
}

static int read_bytes(struct chunk *c, uint32_t offset, uint32_t size, bool nowait, uint8_t *into)
{
    size_t done = 0;
    if (nowait && is_near_bad_sector(c, offset, size))
        return -ERR_BUSY;
    if (nowait) {
        struct iovec part = {into, size};
        ssize_t n = preadv2(c->fd, &part, 1, (off_t)(DATA_AT + offset), RWF_NOWAIT);
        /* Short may mean "not in memory" or "end of the file", and what fails needs a look that
         * takes long: a worker finds out. */
        return n == (ssize_t)size ? 0 : -ERR_BUSY;
    }
    if (!try_read(c, offset, size, into, &done))
        return -ERR_IO;
    memset(into + done, 0, size - done);
    return 0;
}

/* The size of one prefetch request. The kernel cuts a request to the device's read-ahead, so a
 * larger range needs several. They reach the disk together. */
enum { PIECE = 128 << 10 };

/* If a STORE_COPY_WINDOW begins in this range, prefetches all of that window. */
static void read_ahead(const struct chunk *c, uint32_t offset, uint32_t size)
{
    uint32_t from = (offset + STORE_COPY_WINDOW - 1) / STORE_COPY_WINDOW * STORE_COPY_WINDOW;
    if (from >= offset + size)
        return;
    for (uint32_t at = from; at < from + STORE_COPY_WINDOW && at < c->header.length; at += PIECE)
        (void)posix_fadvise(c->fd, (off_t)(DATA_AT + at), PIECE, POSIX_FADV_WILLNEED);
}

struct blocks {
    uint32_t first, count;
    uint8_t *data;
    uint32_t *crcs;
};

static int verify(struct store *s, const struct chunk *c, const struct blocks *b,
                  struct store_fault *ret_fault)
{
    for (uint32_t i = 0; i < b->count; i++)
        if (b->crcs[i] != 0 &&
            chunk_block_crc(&c->id, b->first + i, b->data + (size_t)i * BLOCK_SIZE) != b->crcs[i])
            return chunk_bad_block(s, c, b->first + i, ret_fault);
    return 0;
}

/* Reads block by block. With STORE_READ_VERIFY, the first bad block is an error. Otherwise an
 * unreadable block is returned as zeros, with a CRC that these do not match. */
static int read_singly(struct store *s, struct chunk *c, const struct blocks *b, unsigned flags,
                       struct store_fault *ret_fault)
{
    for (uint32_t i = 0; i < b->count; i++) {
        uint8_t *data = b->data + (size_t)i * BLOCK_SIZE;
        int status = b->crcs[i] == 0 ? 0 : chunk_read_place(s, c, b->first + i, data);
        if (status == 0)
            continue;
        if (status != -ERR_CORRUPT)
            return status;
        if (flags & STORE_READ_VERIFY) { /* each bad sector may take seconds: no further */
            struct blocks before = {b->first, i, b->data, b->crcs};
            status = verify(s, c, &before, ret_fault);
            return status == 0 ? chunk_bad_block(s, c, b->first + i, ret_fault) : status;
        }
        b->crcs[i] = chunk_block_crc_of_loss(&c->id, b->first + i, b->crcs[i]);
    }
    return 0;
}

static int read_locked(struct store *s, struct chunk *c, uint32_t offset, uint32_t size,
                       unsigned flags, uint8_t *into, uint32_t *ret_crcs,
                       struct store_read *ret_read, struct store_fault *ret_fault)
{
    uint32_t length = c->header.length, first = offset / BLOCK_SIZE;
    uint32_t end = (length + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    uint32_t available = offset < end ? end - offset : 0;
    uint32_t filled = size < available ? size : available;
    /* `data_count` leaves out the holes at the end, which need no read. */
    uint32_t count = filled / BLOCK_SIZE, data_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        ret_crcs[i] = chunk_crc(c, first + i);
        data_count = into && ret_crcs[i] != 0 ? i + 1 : data_count;
    }
    int status = data_count == 0 ? 0
                                 : read_bytes(c, offset, data_count * BLOCK_SIZE,
                                              (flags & STORE_READ_NOWAIT) != 0, into);
    struct blocks blocks = {first, data_count, into, ret_crcs};
    if (status == -ERR_IO)
        status = read_singly(s, c, &blocks, flags, ret_fault);
    if (status != 0)
        return status;
    /* A hole's place in the file may hold the bytes of a write that never completed. */
    for (uint32_t i = 0; into && i < count; i++)
        if (ret_crcs[i] == 0)
            memset(into + (size_t)i * BLOCK_SIZE, 0, BLOCK_SIZE);
    if (flags & STORE_READ_VERIFY)
        status = verify(s, c, &blocks, ret_fault);
    if (status != 0)
        return status;
    *ret_read = (struct store_read){.version = c->header.version,
                                    .length = length,
                                    .size = filled,
                                    .has_losses = header_has_losses(&c->header)};
    for (uint32_t i = 0; (flags & STORE_READ_VERIFY) && i < count; i++)
        // NOLINTNEXTLINE(*.NullPointerArithm) a read that verifies has a buffer
        ret_read->may_be_old |= chunk_may_be_old(s, c, first + i, into + (size_t)i * BLOCK_SIZE);
    return 0;
}

/* A program that reads one file of a bundle mostly reads its neighbours, too, but in any order. On
 * a hard disk they cost a sixth of the seek that is due anyway. */
static void read_neighbours(const struct chunk *c, uint32_t offset)
{
    enum { WINDOW = 2 * PIECE };
    uint32_t from = offset / WINDOW * WINDOW;
    for (uint32_t at = from; at < from + WINDOW; at += PIECE)
        (void)posix_fadvise(c->fd, (off_t)(DATA_AT + at), PIECE, POSIX_FADV_WILLNEED);
}

int store_read(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size,
               unsigned flags, void *into, uint32_t *ret_crcs, struct store_read *ret_read,
               struct store_fault *ret_fault)
{
    struct chunk *c;
    CHECK_OBJ(s, STORE_MAGIC);
    if (offset % BLOCK_SIZE != 0 || size % BLOCK_SIZE != 0 || offset > CHUNK_SIZE ||
        size > CHUNK_SIZE - offset)
        return -ERR_INVALID;
    int status = flags & STORE_READ_NOWAIT ? chunk_try_acquire(s, id, &c)
                                           : chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    status = chunk_usable(c, ret_fault);
    if (status == 0 && (flags & STORE_READ_AHEAD))
        read_ahead(c, offset, size);
    if (status == 0 && into && chunk_id_is_bundle(id) && !chunk_id_is_single(id) &&
        !(flags & STORE_READ_NOWAIT))
        read_neighbours(c, offset);
    if (status == 0)
        status = read_locked(s, c, offset, size, flags, into, ret_crcs, ret_read, ret_fault);
    chunk_let_go(s, c, false);
    if (status == 0)
        COUNT(s, reads);
    return status;
}

int store_crcs(struct store *s, const struct chunk_id *id, uint32_t *ret_crcs, uint32_t *ret_count,
               struct chunk_version *ret_version)
{
    struct chunk *c;
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    status = chunk_usable(c, NULL);
    if (status == 0) {
        uint32_t count = (c->header.length + BLOCK_SIZE - 1) / BLOCK_SIZE;
        for (uint32_t block = 0; block < count; block++)
            ret_crcs[block] = chunk_crc(c, block);
        *ret_count = count;
        *ret_version = c->header.version;
    }
    chunk_let_go(s, c, false);
    return status;
}

int store_block_crc(struct store *s, const struct chunk_id *id, uint32_t block, uint32_t *ret_crc,
                    struct chunk_version *ret_version)
{
    struct chunk *c;
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    status = chunk_usable(c, NULL);
    if (status == 0) {
        *ret_crc = (uint64_t)block * BLOCK_SIZE < c->header.length ? chunk_crc(c, block) : 0;
        *ret_version = c->header.version;
    }
    chunk_let_go(s, c, false);
    return status;
}

uint32_t store_placed_blocks(struct store *s, const struct chunk_id *id)
{
    struct chunk *c;
    if (chunk_acquire(s, id, CHUNK_READ, &c) != 0)
        return 0;
    uint32_t count = c->state == CHUNK_PRESENT ? c->placed_blocks : 0;
    chunk_let_go(s, c, false);
    return count;
}

bool store_reserved(struct store *s, const struct chunk_id *id, struct block_map *ret_map)
{
    struct chunk *c;
    if (chunk_acquire(s, id, CHUNK_READ, &c) != 0)
        return false;
    bool has_some = c->state == CHUNK_PRESENT && c->reserved;
    if (has_some && ret_map)
        *ret_map = *c->reserved;
    chunk_let_go(s, c, false);
    return has_some;
}

bool store_has_place(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size)
{
    struct chunk *c;
    if (offset > CHUNK_SIZE || size > CHUNK_SIZE - offset ||
        chunk_acquire(s, id, CHUNK_READ, &c) != 0)
        return false;
    bool has_place = c->state == CHUNK_PRESENT;
    uint32_t end = (offset + size + BLOCK_SIZE - 1) / BLOCK_SIZE;
    for (uint32_t block = offset / BLOCK_SIZE; has_place && block < end; block++)
        has_place = chunk_has_place(c, block);
    struct block_range range = {offset / BLOCK_SIZE, end - 1};
    if (has_place && size > 0)
        has_place = chunk_check_shared(s, c, range, RESERVE_HALF) == 0;
    chunk_let_go(s, c, false);
    return has_place;
}

int store_label(struct store *s, const struct chunk_id *part, struct chunk_id *ret_label)
{
    struct chunk *c;
    int status = chunk_acquire(s, part, CHUNK_READ, &c);
    if (status != 0)
        return status;
    status = c->state == CHUNK_PRESENT ? 0 : -ERR_LOST_CHUNK;
    *ret_label = c->header.label;
    chunk_let_go(s, c, false);
    return status;
}

int store_stat(struct store *s, const struct chunk_id *id, struct store_entry *ret_entry)
{
    bool present;
    struct store_entry e;
    if (atomic_load(&s->failed))
        return -ERR_TARGET_FAILED;
    if (cache_peek(s, id, &present, &e)) {
        if (!present)
            return -ERR_LOST_CHUNK;
        *ret_entry = e;
        return 0;
    }
    return index_get(s, id, ret_entry);
}

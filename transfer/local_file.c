/* This machine as one end (*side*) of a copy: file contents. side.h documents each operation.
 *
 * The operations run in coroutines on the client's loop. Worker threads (task_block) do the
 * large reads and writes, so that a slow disk does not stall the client's connections.
 *
 * local_finish does not sync. Instead, the engine later *settles* many files at once, which
 * makes them durable: a few with fsync, and more with one syncfs for each file system. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/kernel.h"
#include "common/base/write_out.h"
#include "common/base/xalloc.h"
#include "transfer/local.h"
#include "transfer/local_dirs.h"

enum {
    INLINE_MAX = 64 << 10, /* up to this, a worker costs more than the I/O */
    FSYNCS_MAX = 8,        /* for more files, one syncfs is quicker */
};

static int open_file(struct dir *d, const char *name, int flags, struct side_file **ret_file,
                     struct entry *ret_now)
{
    struct stat st;
    int at = local_fd(d);
    int fd =
        at < 0 ? at : local_opened(openat(at, name, flags | O_NOFOLLOW | O_CLOEXEC, 0600), &st);
    if (fd < 0)
        return fd;
    struct side_file *f = calloc(1, sizeof *f);
    CHECK(f);
    *f = (struct side_file){.side = d->side, .fd = fd, .device = st.st_dev, .inode = st.st_ino};
    local_entry(&st, ret_now);
    *ret_file = f;
    return 0;
}

int local_open(struct dir *d, const char *name, const struct entry *entry,
               struct side_file **ret_file, struct entry *ret_now)
{
    (void)entry;
    int status = open_file(d, name, O_RDONLY | O_NONBLOCK | O_NOCTTY, ret_file, ret_now);
    if (status != 0)
        return status;
    if (S_ISREG(ret_now->mode))
        return 0;
    local_close(*ret_file); /* it was a file when the directory was listed */
    return -ERR_INVALID;
}

/* Opens an existing file for writing. -ERR_STALE_HANDLE: it is not the file of `entry`. */
int local_edit(struct dir *d, const char *name, const struct entry *entry,
               struct side_file **ret_file, struct entry *ret_now)
{
    int status = open_file(d, name, O_RDWR | O_NONBLOCK | O_NOCTTY, ret_file, ret_now);
    if (status != 0)
        return status;
    (*ret_file)->end = ret_now->size;
    if (ret_now->inode == entry->inode && ret_now->device == entry->device)
        return 0;
    local_close(*ret_file);
    return -ERR_STALE_HANDLE;
}

int local_create(struct dir *d, const char *name, uint8_t layout, struct side_file **ret_file,
                 struct entry *ret_made)
{
    (void)layout;
    return open_file(d, name, O_RDWR | O_CREAT | O_EXCL, ret_file, ret_made);
}

int local_look_again(struct side_file *f, struct entry *ret_now)
{
    struct stat st;
    int status = local_status(fstat(f->fd, &st));
    if (status == 0)
        local_entry(&st, ret_now);
    /* Files in /proc, and some in cloud drives, have contents although their size is 0. */
    if (status == 0 && st.st_size == 0 && pread(f->fd, &(char){0}, 1, 0) == 1)
        ret_now->size = 1;
    return status;
}

/* ---- data ---- */

struct transfer {
    int fd;
    uint8_t *data;
    size_t size, moved;
    uint64_t offset;
};

static int read_piece(void *arg)
{
    struct transfer *t = arg;
    while (t->moved < t->size) {
        ssize_t n =
            pread(t->fd, t->data + t->moved, t->size - t->moved, (off_t)(t->offset + t->moved));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return local_error(errno);
        if (n == 0)
            break;
        t->moved += (size_t)n;
    }
    return 0;
}

static int write_piece(void *arg)
{
    struct transfer *t = arg;
    while (t->moved < t->size) {
        ssize_t n =
            pwrite(t->fd, t->data + t->moved, t->size - t->moved, (off_t)(t->offset + t->moved));
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? local_error(errno) : -ERR_IO;
        t->moved += (size_t)n;
    }
    return 0;
}

static int run(struct side *side, task_block_fn *fn, struct transfer *t)
{
    return t->size <= INLINE_MAX ? fn(t) : task_block(side->tasks, fn, t);
}

int local_read(struct side_file *f, uint64_t offset, size_t size, struct buf *into,
               size_t *ret_size)
{
    struct transfer t = {.fd = f->fd, .data = into->data, .size = size, .offset = offset};
    int status = run(f->side, read_piece, &t);
    *ret_size = t.moved;
    return status;
}

int local_write(struct side_file *f, uint64_t offset, struct buf *take_block, size_t size)
{
    struct transfer t = {.fd = f->fd, .data = take_block->data, .size = size, .offset = offset};
    int status = run(f->side, write_piece, &t);
    buf_unref(take_block);
    if (status == 0 && offset + size > f->end)
        f->end = offset + size;
    return status;
}

int local_next_data(struct side_file *f, uint64_t offset, uint64_t size, uint64_t *ret_begin,
                    uint64_t *ret_end)
{
    off_t begin = lseek(f->fd, (off_t)offset, SEEK_DATA);
    *ret_begin = offset;
    *ret_end = size;
    if (begin < 0 && errno == ENXIO) { /* nothing more */
        *ret_begin = size;
        return 0;
    }
    if (begin < 0)
        return errno == EINVAL ? 0 : local_error(errno); /* it cannot tell: all is data */
    off_t end = lseek(f->fd, begin, SEEK_HOLE);
    *ret_begin = (uint64_t)begin;
    if (end > begin && (uint64_t)end < size)
        *ret_end = (uint64_t)end;
    return 0;
}

struct hashing {
    struct transfer read;
    struct span_hashes *hashes;
};

static int hash_span(void *arg)
{
    struct hashing *h = arg;
    int status = read_piece(&h->read);
    span_hash(h->read.data, NULL, (uint32_t)((h->read.moved + BLOCK_SIZE - 1) / BLOCK_SIZE),
              h->hashes);
    return status;
}

/* Hashes the *span* of SPAN_BYTES at `offset`, as a chunkserver would. *ret_next is where the
 * next data may begin. A span that is one hole gets empty hashes. */
int local_hashes(struct side_file *f, uint64_t offset, struct span_hashes *ret_hashes,
                 uint64_t *ret_next)
{
    uint64_t end;
    int status = local_next_data(f, offset, UINT64_MAX, ret_next, &end);
    *ret_hashes = (struct span_hashes){0};
    if (status != 0 || *ret_next >= offset + SPAN_BYTES)
        return status;
    struct hashing h = {
        {.fd = f->fd, .data = xcalloc(1, SPAN_BYTES), .size = SPAN_BYTES, .offset = offset},
        ret_hashes};
    status = task_block(f->side->tasks, hash_span, &h);
    free(h.read.data);
    *ret_next = offset + SPAN_BYTES;
    return status;
}

int local_resize(struct side_file *f, uint64_t size)
{
    f->end = size;
    return local_status(ftruncate(f->fd, (off_t)size));
}

/* Punches a hole, or writes zeros if the file system cannot. */
int local_punch(struct side_file *f, uint64_t offset, size_t size)
{
    CHECK(offset < f->end);
    if (fallocate(f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)size) ==
        0)
        return 0;
    size = size < f->end - offset ? size : (size_t)(f->end - offset);
    struct buf *zeros = buf_create(size);
    memset(zeros->data, 0, size);
    return local_write(f, offset, zeros, size);
}

int local_finish(struct side_file *f, uint64_t size)
{
    return f->end < size ? local_status(ftruncate(f->fd, (off_t)size)) : 0;
}

void local_close(struct side_file *f)
{
    (void)close(f->fd); /* finish and settle have reported any error */
    free(f);
}

/* ---- safe from a power cut ---- */

static int sync_file(void *arg)
{
    const int *fd = arg;
    return local_status(fsync(*fd));
}

/* Syncs the whole file system. syncfs succeeds even on a file system that an error has stopped
 * (D64), so an fsync follows. */
static int sync_all(void *arg)
{
    const int *fd = arg;
    return local_status(syncfs(*fd) != 0 ? -1 : fsync(*fd));
}

struct batch {
    struct side_file *const *files;
    unsigned count;
};

/* Asks each file for its own write error, because an earlier syncfs may have consumed the report
 * of the file system. */
static int check_files(void *arg)
{
    const struct batch *b = arg;
    int status = 0;
    for (unsigned i = 0; i < b->count && status == 0; i++) {
        int fd = b->files[i]->fd;
        if (!kernel_syncfs_reports_errors(fd))
            status = local_status(fsync(fd));
        else if ((errno = write_out(fd, 0, 0, true)) != 0)
            status = local_error(errno);
    }
    return status;
}

static int settle_devices(struct side_file *const *files, unsigned count)
{
    int status = 0;
    for (unsigned i = 0; i < count && status == 0; i++) {
        bool is_first = true; /* of its file system */
        for (unsigned other = 0; other < i && is_first; other++)
            is_first = files[other]->device != files[i]->device;
        if (is_first)
            status = task_block(files[i]->side->tasks, sync_all, &files[i]->fd);
    }
    struct batch batch = {files, count};
    return status != 0 ? status : task_block(files[0]->side->tasks, check_files, &batch);
}

int local_settle(struct side_file *const *files, unsigned count)
{
    int status = 0;
    if (count > FSYNCS_MAX)
        return settle_devices(files, count);
    for (unsigned i = 0; i < count && status == 0; i++)
        status = task_block(files[i]->side->tasks, sync_file, &files[i]->fd);
    return status;
}

/* Makes the names in a directory durable; with `all`, everything in its file system. */
int local_settle_names(struct dir *d, bool all)
{
    int at = local_fd(d);
    int fd = at < 0 ? at : openat(at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return at < 0 ? at : local_error(errno);
    int status = task_block(d->side->tasks, all ? sync_all : sync_file, &fd);
    (void)close(fd);
    return status;
}

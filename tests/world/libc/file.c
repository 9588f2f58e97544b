/* Calls on an open file. */
#include "tests/world/libc/sys.h"

#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/file.h>

#include "tests/world/path.h"

enum {
    CALL_US_MAX = 40,    /* of a call that only reaches the page cache */
    UNCACHED_ONE_IN = 4, /* of the reads that must not wait, so many would have to */
};

int sys_reach_disk(enum disk_call_kind kind, const struct inode *i, const char *name,
                   uint64_t offset, uint64_t size)
{
    struct disk *d = i->disk;
    int error = 0;
    if (d->fault && (kind != DISK_QUERY || d->fails_queries)) {
        char path[PATH_MAX];
        size_t at = path_of(i, path);
        if (S_ISDIR(i->mode))
            (void)snprintf(path + at, sizeof path - at, "/%s", name ? name : "");
        error = d->fault(d->fault_arg, &(struct disk_call){kind, d, path, offset, size});
    }
    if (kind == DISK_FLUSH)
        world_sleep_us(world_between(1, d->flush_us / 2 + 1));
    else if (kind != DISK_OPEN && kind != DISK_QUERY)
        world_sleep_us(world_between(1, CALL_US_MAX));
    return -error;
}

/* ---- the description ---- */

/* Keeps the file open while the call waits: another thread may close the descriptor. */
static struct open_file *use(struct open_file *f)
{
    if (f) {
        f->description.references++;
        thread_self->in_use = &f->description;
    }
    return f;
}

static struct open_file *use_fd(int fd)
{
    return use(sys_description(fd, &open_file_ops));
}

static ssize_t finish(ssize_t result)
{
    if (thread_self->in_use)
        description_unref(thread_self->in_use);
    thread_self->in_use = NULL;
    return result;
}

static int reach(struct open_file *f, enum disk_call_kind kind, uint64_t offset, uint64_t size)
{
    bool changes = kind == DISK_WRITE || kind == DISK_RESIZE;
    if (!f || (changes && (f->flags & O_ACCMODE) == O_RDONLY))
        return -EBADF;
    int status = sys_reach_disk(kind, f->inode, NULL, offset, size);
    if (status == 0 && changes)
        f->inode->changed_us = host_wall_us(sys_process()->host);
    return status;
}

/* What is written during the second half of a flush is not flushed. */
static int flush(struct open_file *f, bool is_whole_disk)
{
    int status = reach(f, DISK_FLUSH, 0, 0);
    if (status != 0 && f)
        inode_fail_flush(f->inode);
    if (status != 0)
        return status;
    if (is_whole_disk)
        disk_flush(f->inode->disk);
    else if (S_ISDIR(f->inode->mode))
        directory_flush(f->inode);
    else
        inode_flush(f->inode);
    world_sleep_us(world_between(1, f->inode->disk->flush_us / 2 + 1));
    return 0;
}

static ssize_t read_now(const struct open_file *f, const struct iovec *parts, int count,
                        uint64_t offset)
{
    size_t done = 0;
    if (S_ISDIR(f->inode->mode))
        return -EISDIR;
    for (int i = 0; i < count; i++)
        done += inode_read(f->inode, offset + done, parts[i].iov_base, parts[i].iov_len);
    return (ssize_t)done;
}

/* What a call transfers after DISK_SHORT. */
static struct iovec shorten(const struct iovec *parts, int count)
{
    size_t size = parts_size(parts, count), half = (size + 1) / 2;
    if (size > DISK_PAGE)
        half = (half + DISK_PAGE - 1) / DISK_PAGE * DISK_PAGE;
    return (struct iovec){parts->iov_base, half < parts->iov_len ? half : parts->iov_len};
}

static ssize_t read_at(struct open_file *f, const struct iovec *parts, int count, uint64_t offset)
{
    int status = reach(f, DISK_READ, offset, parts_size(parts, count));
    if (status == -DISK_SHORT)
        return read_now(f, (struct iovec[]){shorten(parts, count)}, 1, offset);
    return status != 0 ? status : read_now(f, parts, count, offset);
}

static ssize_t write_at(struct open_file *f, const struct iovec *parts, int count, uint64_t offset)
{
    size_t size = parts_size(parts, count), done = 0, wanted = 0;
    struct iovec half;
    int status = reach(f, DISK_WRITE, offset, size);
    if (status == -DISK_SHORT) {
        half = shorten(parts, count);
        parts = &half;
        count = 1;
    } else if (status != 0) {
        return status;
    }
    if (f->flags & O_APPEND)
        offset = f->inode->size;
    for (int i = 0; i < count && done == wanted; wanted += parts[i++].iov_len)
        done += inode_write(f->inode, offset + done, parts[i].iov_base, parts[i].iov_len);
    if (parts == &half)
        world_sleep_us(DISK_SHORT_US);
    if (done == 0 && size > 0)
        return -ENOSPC;
    status = f->flags & O_DSYNC ? flush(f, false) : 0;
    return status != 0 ? status : (ssize_t)done;
}

static ssize_t advance(struct open_file *f, ssize_t result)
{
    if (result > 0)
        f->position += (uint64_t)result;
    return finish(result);
}

static ssize_t read_next(struct description *d, const struct iovec *parts, int count)
{
    struct open_file *f = use((struct open_file *)d);
    return advance(f, read_at(f, parts, count, f->position));
}

static ssize_t write_next(struct description *d, const struct iovec *parts, int count)
{
    struct open_file *f = use((struct open_file *)d);
    return advance(f, write_at(f, parts, count, f->position));
}

static void close_file(struct description *d)
{
    struct open_file *f = (struct open_file *)d;
    if (f->inode->locker == f)
        f->inode->locker = NULL;
    inode_count_users(f->inode, 0, -1);
    free(f);
}

const struct description_ops open_file_ops = {
    .read = read_next, .write = write_next, .close = close_file};

int open_file_install(struct inode *i, int flags)
{
    struct open_file *f = xmalloc(sizeof *f);
    *f = (struct open_file){.inode = i, .flags = flags};
    description_init(&f->description, &open_file_ops);
    inode_count_users(i, 0, 1);
    return process_install(sys_process(), &f->description);
}

/* ---- contents ---- */

SYS(pread);
ssize_t sys_pread(int fd, void *into, size_t size, off_t offset)
{
    return sys_result(finish(read_at(use_fd(fd), &(struct iovec){into, size}, 1, offset)));
}

/* A disk that may have a fault has nothing in its cache. */
SYS(preadv2);
ssize_t sys_preadv2(int fd, const struct iovec *parts, int count, off_t offset, int flags)
{
    const struct open_file *f = sys_description(fd, &open_file_ops);
    CHECK(f && flags == RWF_NOWAIT);
    if (f->inode->disk->fault || world_one_in(UNCACHED_ONE_IN))
        return sys_result(-EAGAIN);
    return sys_result(read_now(f, parts, count, offset));
}
ssize_t sys_preadvv2(int, const struct iovec *, int, off_t, int) /* preadv64v2 without its 64 */
    __attribute__((alias("sys_preadv2")));

SYS(pwritev);
ssize_t sys_pwritev(int fd, const struct iovec *parts, int count, off_t offset)
{
    return sys_result(finish(write_at(use_fd(fd), parts, count, offset)));
}

SYS(pwrite);
ssize_t sys_pwrite(int fd, const void *data, size_t size, off_t offset)
{
    return sys_pwritev(fd, &(struct iovec){(void *)(uintptr_t)data, size}, 1, offset);
}

off_t sys_lseek(int fd, off_t offset, int whence)
{
    struct open_file *f = sys_description(fd, &open_file_ops);
    if (!f)
        return sys_result(-ESPIPE);
    uint64_t size = f->inode->size, at = (uint64_t)offset;
    if (whence == SEEK_DATA || whence == SEEK_HOLE) {
        at = inode_seek(f->inode, at, whence == SEEK_DATA);
        if ((uint64_t)offset >= size || (whence == SEEK_DATA && at == size))
            return sys_result(-ENXIO);
    } else if (whence != SEEK_SET) {
        at += whence == SEEK_END ? size : f->position;
    }
    f->position = at;
    return (off_t)at;
}

SYS(ftruncate);
int sys_ftruncate(int fd, off_t size)
{
    struct open_file *f = use_fd(fd);
    int status = reach(f, DISK_RESIZE, size, 0);
    if (status == 0)
        inode_resize(f->inode, size);
    return (int)sys_result(finish(status));
}

SYS(fallocate);
int sys_fallocate(int fd, int mode, off_t offset, off_t size)
{
    struct open_file *f = use_fd(fd);
    int status = reach(f, DISK_RESIZE, offset, size);
    CHECK((mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE)) == 0);
    if (status == 0 && mode & FALLOC_FL_PUNCH_HOLE)
        inode_punch(f->inode, offset, size);
    else if (status == 0)
        status = inode_allocate(f->inode, offset, size);
    if (status == 0 && mode == 0 && (uint64_t)(offset + size) > f->inode->size)
        inode_resize(f->inode, offset + size);
    return (int)sys_result(finish(status));
}

SYS(posix_fallocate);
int sys_posix_fallocate(int fd, off_t offset, off_t size)
{
    return sys_fallocate(fd, 0, offset, size) == 0 ? 0 : errno;
}

static int clone_range(struct open_file *f, const struct file_clone_range *r)
{
    uint8_t page[DISK_PAGE];
    int status = reach(f, DISK_WRITE, r->dest_offset, r->src_length);
    const struct open_file *from = sys_description((int)r->src_fd, &open_file_ops);
    for (uint64_t at = 0; status == 0 && at < r->src_length; at += sizeof page) {
        if (!from || inode_read(from->inode, r->src_offset + at, page, sizeof page) < sizeof page)
            return -EINVAL;
        if (inode_write(f->inode, r->dest_offset + at, page, sizeof page) < sizeof page)
            return -ENOSPC;
    }
    return status;
}

int sys_file_ioctl(int fd, unsigned long request, void *arg)
{
    struct open_file *f = sys_description(fd, &open_file_ops);
    if (f && request == FS_IOC_FIEMAP) { /* no block is shared */
        struct fiemap *map = arg;
        uint64_t data_at = inode_seek(f->inode, map->fm_start, true);
        map->fm_mapped_extents =
            data_at < f->inode->size && data_at < map->fm_start + map->fm_length;
        map->fm_extents[0].fe_flags = 0;
        return 0;
    }
    if (!f || request != FICLONERANGE)
        return -ENOTTY;
    return f->inode->disk->clones ? (int)finish(clone_range(use(f), arg)) : -EOPNOTSUPP;
}

/* ---- flushes ---- */

SYS(fsync);
int sys_fsync(int fd)
{
    return (int)sys_result(finish(flush(use_fd(fd), false)));
}

SYS(fdatasync);
int sys_fdatasync(int fd)
{
    return sys_fsync(fd);
}

SYS(syncfs);
int sys_syncfs(int fd)
{
    return (int)sys_result(finish(flush(use_fd(fd), true)));
}

SYS(sync_file_range);
int sys_sync_file_range(int fd, off_t offset, off_t size, unsigned flags)
{
    (void)flags;
    return (int)sys_result(finish(reach(use_fd(fd), DISK_WRITE_OUT, offset, size)));
}

SYS(posix_fadvise);
int sys_posix_fadvise(int fd, off_t offset, off_t size, int advice)
{
    const struct open_file *f = sys_description(fd, &open_file_ops);
    (void)offset, (void)size;
    if (f && advice == POSIX_FADV_DONTNEED)
        inode_evict(f->inode);
    return f ? 0 : EBADF;
}

/* ---- attributes and locks ---- */

SYS(fchmod);
int sys_fchmod(int fd, mode_t mode)
{
    struct open_file *f = sys_description(fd, &open_file_ops);
    if (f)
        f->inode->mode = (f->inode->mode & S_IFMT) | mode;
    return sys_status(f ? 0 : -EBADF);
}

SYS_DOES_NOTHING(fchown)
SYS_DOES_NOTHING(futimens)
SYS_DOES_NOTHING(utimensat)

SYS(flock);
int sys_flock(int fd, int operation)
{
    struct open_file *f = sys_description(fd, &open_file_ops);
    CHECK(f && operation & LOCK_EX);
    for (; f->inode->locker && f->inode->locker != f; world_sleep_us(10 * MS))
        if (operation & LOCK_NB)
            return sys_status(-EWOULDBLOCK);
    f->inode->locker = f;
    return 0;
}

/* The libc calls that faults.h bends; each ends in the system call itself. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/faults.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/banned.h"

enum { PART_SIZE = 160, STEP_US = 2000, INODES_MAX = 4, PAGE = 4096, FOLIO = 64 * PAGE };

/* Set while nobody calls: a flag is raised last. */
static char held_part[PART_SIZE], bad_part[PART_SIZE];
static uint64_t bad_from, bad_end;
static atomic_bool has_large_folios;
static atomic_bool holding, spoilt, killed, immutable;
static _Atomic ino_t bad_inodes[INODES_MAX];
static atomic_uint bad_inode_count, refusals_left;
static atomic_bool full, fails_write_out, lacks_shm;
static atomic_uint held_count, flushes_to_fail, flushes_to_pass;

static bool is_under(int fd, const char *part)
{
    char link[40], path[512];
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, path, sizeof path - 2);
    if (size < 0)
        return false;
    path[size] = '/';
    path[size + 1] = '\0';
    return strstr(path, part) != NULL;
}

void disk_hold(const char *part)
{
    (void)snprintf(held_part, sizeof held_part, "%s", part);
    atomic_store(&holding, true);
}

void disk_let_go(void)
{
    atomic_store(&holding, false);
}

bool disk_holds_somebody(void)
{
    return atomic_load(&held_count) > 0;
}

void disk_fail_flush_after(unsigned good_count)
{
    atomic_store(&flushes_to_pass, good_count);
    disk_fail_flushes(1);
}

void disk_fail_flushes(unsigned count)
{
    atomic_store(&flushes_to_fail, count);
}

void disk_spoil(const char *part, uint64_t at, uint64_t size)
{
    (void)snprintf(bad_part, sizeof bad_part, "%s", part);
    bad_from = at;
    bad_end = at + size;
    atomic_store(&spoilt, true);
}

void disk_use_large_folios(void)
{
    atomic_store(&has_large_folios, true);
}

void disk_kill(const char *part)
{
    (void)snprintf(bad_part, sizeof bad_part, "%s", part);
    atomic_store(&killed, true);
}

void disk_make_immutable(const char *part)
{
    (void)snprintf(bad_part, sizeof bad_part, "%s", part);
    atomic_store(&immutable, true);
}

void disk_repair(void)
{
    atomic_store(&has_large_folios, false);
    atomic_store(&immutable, false);
    atomic_store(&spoilt, false);
    atomic_store(&killed, false);
    atomic_store(&full, false);
    atomic_store(&lacks_shm, false);
    atomic_store(&bad_inode_count, 0);
    atomic_store(&refusals_left, 0);
}

static void wait_while(const atomic_bool *held, int fd)
{
    if (!atomic_load(held) || !is_under(fd, held_part))
        return;
    (void)atomic_fetch_add(&held_count, 1);
    while (atomic_load(held))
        (void)usleep(STEP_US);
    (void)atomic_fetch_sub(&held_count, 1);
}

/* Before a change or a flush. False: it fails. */
static bool may_change(int fd)
{
    wait_while(&holding, fd);
    if (!atomic_load(&killed) || !is_under(fd, bad_part))
        return true;
    errno = EIO;
    return false;
}

/* A disk puts another sector in the place of a bad one when it is written. */
static ssize_t written(int fd, uint64_t at, ssize_t size)
{
    if (size > 0 && atomic_load(&spoilt) && at <= bad_from && at + (uint64_t)size >= bad_end &&
        is_under(fd, bad_part))
        atomic_store(&spoilt, false);
    return size;
}

ssize_t pread(int fd, void *into, size_t size, off_t offset)
{
    uint64_t at = (uint64_t)offset, end = at + size;
    if (atomic_load(&has_large_folios) && !(fcntl(fd, F_GETFL) & O_DIRECT)) {
        at = at / FOLIO * FOLIO;
        end = (end + FOLIO - 1) / FOLIO * FOLIO;
    }
    bool is_bad = atomic_load(&killed) || (atomic_load(&spoilt) && at < bad_end && end > bad_from);
    if (is_bad && is_under(fd, bad_part)) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, fd, into, size, offset);
}

/* The kernel must read a page to change a part of it. */
static bool needs_bad_page(int fd, uint64_t at, uint64_t size)
{
    uint64_t end = at + size;
    if (!atomic_load(&spoilt) || !is_under(fd, bad_part))
        return false;
    if ((at % PAGE == 0 || at / PAGE != bad_from / PAGE) &&
        (end % PAGE == 0 || end / PAGE != bad_from / PAGE))
        return false;
    errno = EIO;
    return true;
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t offset)
{
    if (!may_change(fd) || needs_bad_page(fd, (uint64_t)offset, size))
        return -1;
    return written(fd, (uint64_t)offset, syscall(SYS_pwrite64, fd, data, size, offset));
}

ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset)
{
    if (!may_change(fd))
        return -1;
    return written(fd, (uint64_t)offset, syscall(SYS_pwritev, fd, parts, count, offset, 0L));
}

int fdatasync(int fd)
{
    if (!may_change(fd))
        return -1;
    if (atomic_load(&flushes_to_pass) > 0) {
        (void)atomic_fetch_sub(&flushes_to_pass, 1);
    } else if (atomic_load(&flushes_to_fail) > 0) {
        (void)atomic_fetch_sub(&flushes_to_fail, 1);
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fdatasync, fd);
}

void disk_fail_write_out(void)
{
    atomic_store(&fails_write_out, true);
}

static atomic_uint write_outs_awaited;

unsigned disk_write_outs_awaited(void)
{
    return atomic_load(&write_outs_awaited);
}

int sync_file_range(int fd, off_t offset, off_t size, unsigned flags)
{
    if (flags & SYNC_FILE_RANGE_WAIT_AFTER)
        atomic_fetch_add(&write_outs_awaited, 1);
    if (is_under(fd, "/index") || !atomic_exchange(&fails_write_out, false))
        return (int)syscall(SYS_sync_file_range, fd, offset, size, flags);
    errno = EIO;
    return -1;
}

int fsync(int fd)
{
    return may_change(fd) ? (int)syscall(SYS_fsync, fd) : -1;
}

void disk_hide_shm(void)
{
    atomic_store(&lacks_shm, true);
}

/* ---- an inode that cannot be read ---- */

bool disk_lose_inode(const char *path)
{
    struct stat st;
    unsigned count = atomic_load(&bad_inode_count);
    if (count == INODES_MAX || stat(path, &st) != 0)
        return false;
    atomic_store(&bad_inodes[count], st.st_ino);
    atomic_store(&bad_inode_count, count + 1);
    return true;
}

void disk_find_inodes_after(unsigned refusals)
{
    atomic_store(&refusals_left, refusals);
}

static bool is_lost(int dir, const char *name)
{
    struct stat st;
    unsigned count = atomic_load(&bad_inode_count), i = 0;
    if (count == 0 || syscall(SYS_newfstatat, dir, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    while (i < count && atomic_load(&bad_inodes[i]) != st.st_ino)
        i++;
    if (i < count && atomic_load(&refusals_left) > 0 && atomic_fetch_sub(&refusals_left, 1) == 1)
        atomic_store(&bad_inode_count, 0);
    errno = EIO;
    return i < count;
}

static bool is_immutable(int dir)
{
    if (!atomic_load(&immutable) || !is_under(dir, bad_part))
        return false;
    errno = EIO;
    return true;
}

int openat(int dir, const char *name, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(more, mode_t) : 0;
    va_end(more);
    if (is_lost(dir, name) || (flags & O_CREAT && is_immutable(dir)))
        return -1;
    if (atomic_load(&lacks_shm) && strstr(name, "/dev/shm") == name)
        name = "";
    return (int)syscall(SYS_openat, dir, name, flags, mode);
}

int renameat(int from, const char *name, int to, const char *new_name)
{
    if (is_lost(from, name) || is_lost(to, new_name) || is_immutable(from) || is_immutable(to))
        return -1;
    return (int)syscall(SYS_renameat2, from, name, to, new_name, 0);
}

int linkat(int from, const char *name, int to, const char *new_name, int flags)
{
    if (is_lost(from, name) || is_immutable(to))
        return -1;
    return (int)syscall(SYS_linkat, from, name, to, new_name, flags);
}

int unlinkat(int dir, const char *name, int flags)
{
    if (is_lost(dir, name) || is_immutable(dir))
        return -1;
    return (int)syscall(SYS_unlinkat, dir, name, flags);
}

/* ---- a full disk ---- */

void disk_fill(void)
{
    atomic_store(&full, true);
}

int fstatvfs(int fd, struct statvfs *ret_disk)
{
    int (*real)(int, struct statvfs *) = (int (*)(int, struct statvfs *))dlsym(RTLD_NEXT, __func__);
    int result = real(fd, ret_disk);
    if (result == 0 && atomic_load(&full))
        ret_disk->f_bavail = ret_disk->f_bfree = ret_disk->f_favail = 0;
    return result;
}

/* The libc calls that faults.h bends; each ends in the system call itself. */
#include "tests/unit/metaserver/faults.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/check.h"

static struct faults own;
struct faults *faults = &own;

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

static bool take_one(_Atomic uint32_t *left)
{
    uint32_t now = atomic_load(left);
    while (now > 0)
        if (atomic_compare_exchange_weak(left, &now, now - 1))
            return true;
    return false;
}

/* True when this call is to fail. */
static bool sync_fails(int fd)
{
    bool is_armed = atomic_load(&faults->sync_errors) || atomic_load(&faults->sync_inode);
    if (!is_armed || !is_under(fd, "/log/"))
        return false;
    if (take_one(&faults->sync_skip))
        return false;
    struct stat file;
    CHECK(fstat(fd, &file) == 0);
    bool fails = take_one(&faults->sync_errors);
    if (fails)
        atomic_store(&faults->sync_inode, file.st_ino);
    if (atomic_load(&faults->sync_inode) == file.st_ino)
        (void)atomic_fetch_add(&faults->sync_count, 1);
    return fails;
}

static int sync_by(long number, int fd)
{
    if (sync_fails(fd)) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(number, fd);
}

int fdatasync(int fd)
{
    return sync_by(SYS_fdatasync, fd);
}

int fsync(int fd)
{
    return sync_by(SYS_fsync, fd);
}

int posix_fallocate(int fd, off_t offset, off_t size)
{
    int failed = atomic_load(&faults->fallocate_errno);
    if (failed != 0)
        return failed;
    return syscall(SYS_fallocate, fd, 0, offset, size) == 0 ? 0 : errno;
}

/* Delays the calls on the files of one directory, for a program that it is preloaded into.
 *
 *   SLOW_DISK_DIR      an absolute path; only calls on it and below it are delayed
 *   SLOW_DISK_CONTROL  a file that begins with the delay in milliseconds, as a native u32. A test
 *                      may overwrite that at any time
 *
 * Descriptors are looked up in /proc, but only while the delay is not 0. */
#undef _FILE_OFFSET_BITS /* each name is defined here by itself, with and without 64 */
#undef _FORTIFY_SOURCE
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

static const char *dir;
static const atomic_uint *delay_ms; /* NULL until the library has started */

__attribute__((constructor)) static void begin(void)
{
    const char *control = getenv("SLOW_DISK_CONTROL");
    dir = getenv("SLOW_DISK_DIR");
    int fd = dir && control ? open(control, O_RDONLY | O_CLOEXEC) : -1;
    void *page = mmap(NULL, sizeof *delay_ms, PROT_READ, MAP_SHARED, fd, 0);
    if (page == MAP_FAILED) { /* or a test would pass without its delays */
        (void)dprintf(2, "slow_disk: needs SLOW_DISK_DIR, and the file SLOW_DISK_CONTROL\n");
        _exit(99);
    }
    (void)close(fd);
    delay_ms = page;
}

/* The call is on `path` if that is absolute, and else on or below the descriptor. */
static void delay(int fd, const char *path)
{
    char link[64], found[PATH_MAX] = "";
    int saved = errno;
    unsigned ms = delay_ms ? *delay_ms : 0;
    if (ms == 0)
        return;
    if (path[0] != '/') {
        (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        path = readlink(link, found, sizeof found - 1) > 0 ? found : "";
    }
    size_t size = strlen(dir);
    if (strncmp(path, dir, size) == 0 && (path[size] == '\0' || path[size] == '/'))
        (void)usleep(ms * 1000);
    errno = saved;
}

#define CALL_NEXT(name, on_fd, on_path, ...)       \
    static typeof(name) *next;                     \
    if (!next)                                     \
        *(void **)&next = dlsym(RTLD_NEXT, #name); \
    delay(on_fd, on_path);                         \
    return next(__VA_ARGS__)

#define SLOW(type, name, parameters, on_fd, on_path, ...) \
    type name parameters                                  \
    {                                                     \
        CALL_NEXT(name, on_fd, on_path, __VA_ARGS__);     \
    }

#define SLOW_OPEN(name, parameters, on_fd, ...)                                 \
    int name parameters                                                         \
    {                                                                           \
        va_list args;                                                           \
        va_start(args, flags);                                                  \
        mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(args, mode_t) : 0; \
        va_end(args);                                                           \
        CALL_NEXT(name, on_fd, path, __VA_ARGS__, flags, mode);                 \
    }

// clang-format off
SLOW_OPEN(open, (const char *path, int flags, ...), AT_FDCWD, path)
SLOW_OPEN(open64, (const char *path, int flags, ...), AT_FDCWD, path)
SLOW_OPEN(openat, (int fd, const char *path, int flags, ...), fd, fd, path)
SLOW_OPEN(openat64, (int fd, const char *path, int flags, ...), fd, fd, path)
SLOW(DIR *, opendir, (const char *path), AT_FDCWD, path, path)
SLOW(struct dirent *, readdir, (DIR *d), dirfd(d), "", d)
SLOW(struct dirent64 *, readdir64, (DIR *d), dirfd(d), "", d)
SLOW(int, mkdir, (const char *path, mode_t mode), AT_FDCWD, path, path, mode)
SLOW(int, mkdirat, (int fd, const char *path, mode_t mode), fd, path, fd, path, mode)
SLOW(int, rename, (const char *path, const char *to), AT_FDCWD, path, path, to)
SLOW(int, renameat, (int fd, const char *path, int to_fd, const char *to), fd, path, fd, path, to_fd, to)
SLOW(int, unlink, (const char *path), AT_FDCWD, path, path)
SLOW(int, unlinkat, (int fd, const char *path, int flags), fd, path, fd, path, flags)
SLOW(int, rmdir, (const char *path), AT_FDCWD, path, path)
SLOW(ssize_t, read, (int fd, void *data, size_t size), fd, "", fd, data, size)
SLOW(ssize_t, write, (int fd, const void *data, size_t size), fd, "", fd, data, size)
SLOW(ssize_t, writev, (int fd, const struct iovec *parts, int count), fd, "", fd, parts, count)
SLOW(ssize_t, pread, (int fd, void *data, size_t size, off_t at), fd, "", fd, data, size, at)
SLOW(ssize_t, pread64, (int fd, void *data, size_t size, off64_t at), fd, "", fd, data, size, at)
SLOW(ssize_t, pwrite, (int fd, const void *data, size_t size, off_t at), fd, "", fd, data, size, at)
SLOW(ssize_t, pwrite64, (int fd, const void *data, size_t size, off64_t at), fd, "", fd, data, size, at)
SLOW(int, fsync, (int fd), fd, "", fd)
SLOW(int, fdatasync, (int fd), fd, "", fd)
SLOW(int, syncfs, (int fd), fd, "", fd)
SLOW(int, fallocate, (int fd, int mode, off_t at, off_t size), fd, "", fd, mode, at, size)
SLOW(int, fallocate64, (int fd, int mode, off64_t at, off64_t size), fd, "", fd, mode, at, size)
SLOW(int, posix_fallocate, (int fd, off_t at, off_t size), fd, "", fd, at, size)
SLOW(int, posix_fallocate64, (int fd, off64_t at, off64_t size), fd, "", fd, at, size)
SLOW(int, ftruncate, (int fd, off_t size), fd, "", fd, size)
SLOW(int, ftruncate64, (int fd, off64_t size), fd, "", fd, size)
SLOW(int, statvfs, (const char *path, struct statvfs *ret), AT_FDCWD, path, path, ret)
SLOW(int, statvfs64, (const char *path, struct statvfs64 *ret), AT_FDCWD, path, path, ret)
SLOW(int, fstatvfs, (int fd, struct statvfs *ret), fd, "", fd, ret)
SLOW(int, fstatvfs64, (int fd, struct statvfs64 *ret), fd, "", fd, ret)
SLOW(int, fstatfs, (int fd, struct statfs *ret), fd, "", fd, ret)
// clang-format on

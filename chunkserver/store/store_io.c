/* Whole reads and writes at an offset.
 *
 * The kernel reads a folio of its page cache whole or not at all, and a folio may have 2 MiB. So a
 * read that fails is repeated past the cache, where a bad sector costs only its own block. */
#define _GNU_SOURCE /* O_DIRECT */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/banned.h"

/* Other threads use `fd`, so its flags must stay, and the file is opened again. */
bool io_read_direct(int fd, void *into, size_t size, uint64_t offset, size_t *ret_size)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int direct = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (direct < 0)
        return false;
    size_t before = offset % BLOCK_SIZE;
    size_t whole = (before + size + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    uint8_t *blocks = aligned_alloc(BLOCK_SIZE, whole);
    CHECK(blocks != nullptr);
    ssize_t n = pread(direct, blocks, whole, (off_t)(offset - before));
    (void)close(direct);
    if (n >= 0) {
        size_t found = (size_t)n > before ? (size_t)n - before : 0;
        *ret_size = found < size ? found : size;
        memcpy(into, blocks + before, *ret_size);
    }
    free(blocks);
    return n >= 0;
}

int io_read_cached(int fd, void *into, size_t size, uint64_t offset, size_t *ret_size)
{
    size_t done = 0;
    while (done < size) {
        ssize_t n = pread(fd, (uint8_t *)into + done, size - done, (off_t)(offset + done));
        if (n == 0)
            break;
        if (n > 0)
            done += (size_t)n;
        else if (errno != EINTR)
            return errno;
    }
    *ret_size = done;
    return 0;
}

int io_read(int fd, void *into, size_t size, uint64_t offset, size_t *ret_size)
{
    int error = io_read_cached(fd, into, size, offset, ret_size);
    return error == EIO && io_read_direct(fd, into, size, offset, ret_size) ? 0 : error;
}

int io_write(int fd, const void *data, size_t size, uint64_t offset)
{
    size_t done = 0;
    while (done < size) {
        ssize_t n = pwrite(fd, (const uint8_t *)data + done, size - done, (off_t)(offset + done));
        if (n > 0)
            done += (size_t)n;
        else if (n == 0)
            return EIO;
        else if (errno != EINTR)
            return errno;
    }
    return 0;
}

int io_writev(int fd, struct iovec *parts, int count, uint64_t offset)
{
    while (count > 0) {
        ssize_t n = pwritev(fd, parts, count, (off_t)offset);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? errno : EIO;
        offset += (uint64_t)n;
        size_t left = (size_t)n;
        while (count > 0 && left >= parts->iov_len) {
            left -= parts->iov_len;
            parts++;
            count--;
        }
        if (count > 0) {
            parts->iov_base = (uint8_t *)parts->iov_base + left;
            parts->iov_len -= left;
        }
    }
    return 0;
}

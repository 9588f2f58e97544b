/* Small files in a target's directory that are replaced as a whole. Each has a magic and a CRC. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

enum { HEADER_SIZE = 12 }; /* the magic, and a CRC of the rest */

int small_file_write(int dir, const struct small_file *file, struct slice contents)
{
    uint8_t header[HEADER_SIZE];
    store_u64(header, file->magic);
    store_u32(header + 8, checksum_crc32(0, contents.data, contents.size));
    CHECK(strcmp(file->fresh_name, file->name) != 0); /* it is truncated, and may be removed */
    int fd = openat(dir, file->fresh_name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return err_from_errno(errno);
    errno = ENOSPC; /* of a short write */
    bool is_good = write(fd, header, sizeof header) == (ssize_t)sizeof header &&
                   write(fd, contents.data, contents.size) == (ssize_t)contents.size &&
                   fdatasync(fd) == 0 && renameat(dir, file->fresh_name, dir, file->name) == 0 &&
                   fsync(dir) == 0;
    int status = is_good ? 0 : err_from_errno(errno);
    (void)close(fd);
    if (!is_good)
        (void)unlinkat(dir, file->fresh_name, 0);
    return status;
}

void small_file_read(int dir, const struct small_file *file, struct bytes *out)
{
    struct stat st;
    int fd = openat(dir, file->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (fstat(fd, &st) == 0 && st.st_size > HEADER_SIZE && st.st_size <= BLOB_SIZE_MAX) {
        size_t size = (size_t)st.st_size - HEADER_SIZE;
        uint8_t *data = xmalloc((size_t)st.st_size);
        if (read(fd, data, (size_t)st.st_size) == st.st_size && load_u64(data) == file->magic &&
            load_u32(data + 8) == checksum_crc32(0, data + HEADER_SIZE, size))
            bytes_append(out, data + HEADER_SIZE, size);
        free(data);
    }
    (void)close(fd);
}

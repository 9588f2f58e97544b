#include "tests/unit/metaserver/fs/spoil.h"

#include <fcntl.h>
#include <lmdb.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"

/* As LMDB lays pages out. In 1.0, the offsets of rows count from the end of the header. */
enum {
    PAGE = 4096,
    SECTOR = 512,
    PAGE_HEADER = MDB_VERSION_MAJOR ? 24 : 16,
    BASE = MDB_VERSION_MAJOR ? PAGE_HEADER : 0,
    ROW_HEADER = 8,
    FLAGS_AT = PAGE_HEADER - 6,
    LOWER_AT = PAGE_HEADER - 4,
    LEAF = 2
};

static uint16_t number_at(const uint8_t *page, size_t at)
{
    uint16_t number;
    CHECK(at + 2 <= PAGE);
    memcpy(&number, page + at, 2);
    return number;
}

static bool read_page(const char *file, unsigned page, uint8_t ret[PAGE])
{
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    CHECK(fd >= 0);
    ssize_t size = pread(fd, ret, PAGE, (off_t)page * PAGE);
    (void)close(fd);
    return size == PAGE;
}

void spoil_page(const char *file, unsigned page, unsigned sector)
{
    static const uint8_t zeros[SECTOR];
    int fd = open(file, O_WRONLY | O_CLOEXEC);
    CHECK(fd >= 0 && sector >= 1 && sector < PAGE / SECTOR);
    CHECK(pwrite(fd, zeros, SECTOR, (off_t)page * PAGE + sector * SECTOR) == SECTOR);
    (void)close(fd);
}

int spoil_is_leaf(const char *file, unsigned page)
{
    uint8_t bytes[PAGE];
    if (!read_page(file, page, bytes))
        return -1;
    return number_at(bytes, FLAGS_AT) == LEAF && BASE + number_at(bytes, LOWER_AT) > PAGE_HEADER;
}

static bool has_only(const uint8_t *page, enum table table)
{
    for (size_t at = PAGE_HEADER; at < (size_t)BASE + number_at(page, LOWER_AT); at += 2)
        if (page[BASE + number_at(page, at) + ROW_HEADER] != (uint8_t)table)
            return false;
    return true;
}

unsigned spoil_table(const char *file, enum table table, unsigned sector)
{
    uint8_t bytes[PAGE];
    unsigned count = 0;
    int is_leaf;
    for (unsigned page = 2; (is_leaf = spoil_is_leaf(file, page)) >= 0; page++)
        if (is_leaf && read_page(file, page, bytes) && has_only(bytes, table)) {
            spoil_page(file, page, sector);
            count++;
        }
    return count;
}

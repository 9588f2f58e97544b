/* The file database.state, the *mark*: it says whether a start may trust the database, which is
 * written without fsync. Without a valid mark, the database is rebuilt from checkpoint and log.
 *
 * - "closed": the last process has flushed and closed the database. The mark holds the checksum
 *   of the whole file, so that a start finds damage before it serves.
 * - "open": a process was using the database, so its latest pages may be only in the page cache.
 *   The mark names the boot, the mount and the file. It is valid if these are still the same,
 *   and if the kernel has not failed to write a page (is_written, has_stayed_cached).
 * - "building": a rebuild or a compaction is under way. This mark is never valid.
 *
 * Release 0.3.0 would misread this database, and writes another format. "form=2" makes the marks
 * of the two formats differ. */
#include "config.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/kernel.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/store/log_files.h"
#include "metaserver/node/metaserver.h"

enum {
    PATH_SIZE = 4096,
    MARK_SIZE = 250,
    PIECE_SIZE = 1 << 20,
};

/* The largest database that gets a checksum. Reading it takes up to ten seconds from a slow disk,
 * at the stop and again at the start. Damage in a larger one shows when its rows are read. */
#define SUM_BYTES_MAX (4ull << 30)

#define DATABASE_FILE "database/data.mdb"

static int open_file(const struct metaserver *m, const char *name, int flags)
{
    char path[PATH_SIZE];
    int size = snprintf(path, PATH_SIZE, "%s/%s", m->options.data, name);
    CHECK(size > 0 && size < PATH_SIZE);
    return open(path, flags | O_CLOEXEC, 0640);
}

int meta_open_database_file(const struct metaserver *m)
{
    return open_file(m, DATABASE_FILE, O_RDONLY);
}

static void make_mark(const struct metaserver *m, const char *word, char ret_mark[MARK_SIZE])
{
    char boot[64] = "?";
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : read(fd, boot, sizeof boot - 1);
    if (fd >= 0)
        (void)close(fd);
    boot[size > 0 ? size - 1 : 0] = '\0';
    /* The mark names the database file too, so a copy that was taken while it was written, and put
     * back here, is not trusted. */
    struct statx file = {0};
    fd = meta_open_database_file(m);
    (void)statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &file);
    unsigned long long mount_id = kernel_mount_number(fd);
    if (fd >= 0)
        (void)close(fd);
    (void)snprintf(ret_mark, MARK_SIZE, "%s form=2 boot=%s mount=%llx file=%llx.%llx.%x\n", word,
                   boot, mount_id, (unsigned long long)file.stx_ino,
                   (unsigned long long)file.stx_btime.tv_sec, (unsigned)file.stx_btime.tv_nsec);
}

static int write_mark(const struct metaserver *m, const char *mark)
{
    /* Overwrites in place: a start on a full disk must not need a new block (R21). A mark that a
     * crash has cut short matches nothing, so the database is rebuilt. */
    int fd = open_file(m, META_MARK_NAME, O_WRONLY | O_CREAT);
    if (fd < 0)
        return err_from_errno(errno);
    size_t size = strlen(mark);
    int status = log_write_all(fd, mark, size, 0);
    if (status == 0 && (ftruncate(fd, (off_t)size) != 0 || fsync(fd) != 0))
        status = err_from_errno(errno);
    (void)close(fd);
    return status;
}

/* Tags the database's inode in memory, so that has_stayed_cached can tell whether the kernel has
 * evicted the inode since. The kernel forgets a failed write at an eviction, and also forgets
 * the tag. The tag is a write hint that changes no placement (chunkserver/store/store_kill.c
 * does the same). */
static void set_hint(const struct metaserver *m)
{
    uint64_t hint = RWH_WRITE_LIFE_NONE;
    int fd = meta_open_database_file(m);
    if (fd < 0)
        return;
    (void)fcntl(fd, F_SET_RW_HINT, &hint);
    (void)close(fd);
}

static bool has_stayed_cached(const struct metaserver *m)
{
    uint64_t hint = 0;
    int fd = meta_open_database_file(m);
    if (fd < 0)
        return false;
    (void)fcntl(fd, F_GET_RW_HINT, &hint);
    (void)close(fd);
    return hint == RWH_WRITE_LIFE_NONE;
}

int meta_mark_database(const struct metaserver *m, const char *word, struct err_text *why)
{
    char mark[MARK_SIZE];
    set_hint(m);
    make_mark(m, word, mark);
    int status = write_mark(m, mark);
    return status == 0 ? 0
                       : err_set((enum err) - status, why, "%.160s/" META_MARK_NAME ": %s",
                                 m->options.data, err_text(status));
}

/* False if the kernel has failed to write pages of the database. This flush hears of each such
 * error that database_writeback.c has not met. */
static bool is_written(const struct metaserver *m)
{
    int fd = meta_open_database_file(m);
    bool is_good = fd >= 0 && fdatasync(fd) == 0;
    if (fd >= 0)
        (void)close(fd);
    return is_good;
}

/* ---- the checksum ---- */

struct sum {
    uint64_t size;
    uint32_t crc;
};

/* size 0: the database is too large for it. */
static int sum_up(const struct metaserver *m, struct sum *ret_sum)
{
    struct sum sum = {0, 0};
    struct stat st = {0};
    ssize_t size = -1;
    int fd = meta_open_database_file(m);
    uint8_t *piece = xmalloc(PIECE_SIZE);
    if (fd >= 0 && fstat(fd, &st) == 0 && (uint64_t)st.st_size > SUM_BYTES_MAX)
        size = 0;
    else if (fd >= 0) {
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
        while ((size = read(fd, piece, PIECE_SIZE)) > 0) {
            sum.crc = checksum_crc32(sum.crc, piece, (size_t)size);
            sum.size += (uint64_t)size;
        }
    }
    free(piece);
    if (fd >= 0)
        (void)close(fd);
    if (size == 0)
        *ret_sum = sum;
    return size == 0 ? 0 : -ERR_IO;
}

#define CLEAN "closed "
#define SUM   "sum="

/* True if the database has the checksum and size that a "closed" mark gives. The mark of a large
 * database has no checksum, and passes. */
static bool is_as_vouched(const struct metaserver *m, const char *mark)
{
    struct sum sum;
    const char *text = mark + strlen(CLEAN);
    if (strncmp(text, SUM, strlen(SUM)) != 0)
        return true;
    char *end;
    uint64_t crc = strtoull(text + strlen(SUM), &end, 16);
    uint64_t size = *end == '.' ? strtoull(end + 1, NULL, 16) : 0;
    if (sum_up(m, &sum) == 0 && sum.crc == crc && sum.size == size)
        return true;
    log_error("meta.database",
              "error=ERR_CORRUPT: %s/" DATABASE_FILE
              " has changed since the last shutdown; check the disk",
              m->options.data);
    return false;
}

bool meta_has_mark(const struct metaserver *m)
{
    int fd = open_file(m, META_MARK_NAME, O_RDONLY);
    if (fd >= 0)
        (void)close(fd);
    return fd >= 0;
}

bool meta_may_trust_database(const struct metaserver *m)
{
    char found[MARK_SIZE] = "", same[MARK_SIZE];
    int fd = open_file(m, META_MARK_NAME, O_RDONLY);
    ssize_t size = fd < 0 ? -1 : read(fd, found, sizeof found - 1);
    if (fd >= 0)
        (void)close(fd);
    found[size > 0 ? size : 0] = '\0';
    if (strncmp(found, CLEAN, strlen(CLEAN)) == 0)
        return is_as_vouched(m, found);
    make_mark(m, "open", same);
    if (strstr(same, "boot=?") || strstr(same, " mount=0 "))
        return false; /* the machine may have rebooted since, or the disk was mounted again */
    /* Only the first line counts: a kill in write_mark can leave the end of a longer mark. */
    if (strncmp(found, same, strlen(same)) != 0)
        return false;
    if (is_written(m) && has_stayed_cached(m)) /* in this order: an eviction may come in between */
        return true;
    /* The kernel reports a failed write only once, and this start may end without a rebuild. */
    meta_distrust_database();
    return false;
}

/* Everything that the process wrote is on the disk: the database needs no log to be right. */
static int sync_data(const struct metaserver *m)
{
    int fd = open(m->options.data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int result = fd < 0 ? -1 : kernel_syncfs(fd);
    if (fd >= 0)
        (void)close(fd);
    return result == 0 ? 0 : -ERR_IO;
}

/* Call it after closing the database. Flushes the file, and writes the mark "closed". If that
 * flush or the checksum fails, removes the mark. */
void meta_vouch_for_database(const struct metaserver *m)
{
    char word[64] = "closed";
    struct sum sum = {0, 0};
    if (sync_data(m) != 0 || !is_written(m) || sum_up(m, &sum) != 0) {
        meta_distrust_database();
        return;
    }
    if (sum.size > 0)
        (void)snprintf(word, sizeof word, CLEAN SUM "%08x.%llx", sum.crc,
                       (unsigned long long)sum.size);
    (void)meta_mark_database(m, word, NULL);
}

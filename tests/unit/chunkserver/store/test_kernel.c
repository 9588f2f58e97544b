/* What the store asks of the kernel (common/base/kernel.h), on file systems in loop files. */
#define _GNU_SOURCE /* syncfs */
#include "tests/unit/chunkserver/store/suites.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/kernel.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "tests/unit/chunkserver/store/loop_disk.h"
#include "common/base/banned.h"

/* D64: syncfs alone succeeds. */
static void a_stopped_disk_fails_its_flush(void)
{
    if (!disk_setup("64M"))
        return;
    uint32_t how = EXT4_SHUTDOWN_NO_LOG;
    int root = open(f.path, O_RDONLY | O_DIRECTORY);
    CU_ASSERT_EQUAL(kernel_syncfs(root), 0);
    CHECK(ioctl(root, EXT4_SHUTDOWN, &how) == 0);
    CU_ASSERT_EQUAL(kernel_syncfs(root), -1);
    close(root);
    disk_teardown();
}

static uint64_t cache_flush_count(int fd)
{
    enum { FLUSH_FIELD = 16 };
    struct stat st;
    char path[64], line[400], *at = line;
    uint64_t count = 0;
    CHECK(fstat(fd, &st) == 0);
    (void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u/stat", major(st.st_dev),
                   minor(st.st_dev));
    FILE *file = fopen(path, "re");
    CHECK(file && fgets(line, sizeof line, file) && fclose(file) == 0);
    for (int i = 0; i < FLUSH_FIELD; i++)
        count = strtoull(at, &at, 10);
    return count;
}

/* D64: syncfs alone leaves it in the disk's cache, if another file's fsync has committed its time.
 */
static void an_overwrite_leaves_the_cache(void)
{
    if (!disk_setup_by("mkfs.xfs -q", "300M"))
        return;
    int root = open(mounted, O_RDONLY | O_DIRECTORY);
    int file = openat(root, "file", O_RDWR | O_CREAT, 0600);
    CHECK(write(file, "old", 3) == 3 && syncfs(root) == 0 && pwrite(file, "x", 1, 0) == 1);
    CHECK(mkdirat(root, "other", 0700) == 0 && fsync(root) == 0);
    uint64_t count = cache_flush_count(root);
    CU_ASSERT_EQUAL(kernel_syncfs(root), 0);
    CU_ASSERT(cache_flush_count(root) > count);
    close(file);
    close(root);
    disk_teardown();
}

static uint64_t mount_number(void)
{
    int root = open(mounted, O_RDONLY | O_DIRECTORY);
    uint64_t number = kernel_mount_number(root);
    close(root);
    return number;
}

/* D53: before Linux 6.8 it has the same mount id. */
static void a_new_mount_has_a_new_number(void)
{
    static const char *const kinds[] = {"mkfs.ext4 -q", "mkfs.xfs -q", "mkfs.btrfs -q"};
    bool has_btrfs = run("modprobe -q btrfs; grep -qw btrfs /proc/filesystems") &&
                     run("command -v mkfs.btrfs > /dev/null");
    for (unsigned i = 0; i < 2u + has_btrfs && disk_setup_by(kinds[i], "300M"); i++) {
        uint64_t number = mount_number();
        CU_ASSERT(number != 0 && number == mount_number());
        CHECK(store_close(f.store) == 0 && run("umount '%s'", mounted));
        f.store = NULL;
        attach();
        CU_ASSERT(mount_number() != 0 && mount_number() != number);
        disk_teardown();
    }
}

#define TESTS(T)                      \
    T(a_stopped_disk_fails_its_flush) \
    T(an_overwrite_leaves_the_cache)  \
    T(a_new_mount_has_a_new_number)
CU_TestInfo store_kernel_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

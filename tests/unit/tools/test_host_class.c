/* The kind of disk that `cairn join` sees, in a tree that is shaped like /sys. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/tools/test_tools.h"
#include "tools/host/host_class.h"

#include "common/base/banned.h"

enum { PATH_SIZE = 128 };

/* Makes a disk with one partition, and returns the class of the disk or of that partition. As in
 * /sys/dev/block, a symbolic link leads there. `rotational` is NULL if the kernel does not say. */
static enum disk_class class_of(const char *disk, const char *rotational, bool asks_partition)
{
    enum { DISK, PARTITION, QUEUE, FLAG, LINK, PATHS };
    char top[] = "/tmp/test-tools-XXXXXX", paths[PATHS][PATH_SIZE];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(top));
    (void)snprintf(paths[DISK], PATH_SIZE, "%s/%s", top, disk);
    (void)snprintf(paths[PARTITION], PATH_SIZE, "%s/%s/%sp1", top, disk, disk);
    (void)snprintf(paths[QUEUE], PATH_SIZE, "%s/%s/queue", top, disk);
    (void)snprintf(paths[FLAG], PATH_SIZE, "%s/%s/queue/rotational", top, disk);
    (void)snprintf(paths[LINK], PATH_SIZE, "%s/8:0", top);
    for (unsigned i = DISK; i <= QUEUE; i++)
        CU_ASSERT_EQUAL(mkdir(paths[i], 0700), 0);
    if (rotational) {
        FILE *flag = fopen(paths[FLAG], "w");
        CU_ASSERT(flag && fputs(rotational, flag) >= 0 && fclose(flag) == 0);
    }
    CU_ASSERT_EQUAL(symlink(paths[asks_partition ? PARTITION : DISK], paths[LINK]), 0);
    enum disk_class found = class_of_device(paths[LINK]);
    for (unsigned i = PATHS; i-- > 0;)
        (void)remove(paths[i]);
    CU_ASSERT_EQUAL(rmdir(top), 0);
    return found;
}

static void a_disk_and_its_partition_have_one_kind(void)
{
    for (int asks_partition = 0; asks_partition < 2; asks_partition++) {
        CU_ASSERT_EQUAL(class_of("sda", "1\n", asks_partition), CLASS_HDD);
        CU_ASSERT_EQUAL(class_of("sda", "0\n", asks_partition), CLASS_SSD);
        CU_ASSERT_EQUAL(class_of("nvme0n1", "0\n", asks_partition), CLASS_NVME);
        CU_ASSERT_EQUAL(class_of("nvme0n1", NULL, asks_partition), CLASS_DEFAULT);
    }
}

CU_TestInfo tests_host_class[] = {
    {"a_disk_and_its_partition_have_one_kind", a_disk_and_its_partition_have_one_kind},
    CU_TEST_INFO_NULL};

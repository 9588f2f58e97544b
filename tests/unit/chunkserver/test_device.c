/* A disk is named by what /sys has about it, also from one of its partitions. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/target/serve/device.h"
#include "tests/unit/chunkserver/suites.h"

#include "common/base/banned.h"

#define DISK "/var/tmp/sdb"

static void put_file(const char *path, const char *bytes, size_t size)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0644);
    CU_ASSERT_EQUAL(write(fd, bytes, size), (ssize_t)size);
    CU_ASSERT_EQUAL(close(fd), 0);
}

static void serial_and_model(void)
{
    static const char page[] = "\0\x80\0\x14     WD-WCC4E1234567", model[] = "WDC WD40EFRX  \n";
    char text[DEVICE_TEXT_SIZE];
    CU_ASSERT_FATAL(mkdir(DISK, 0755) == 0 && mkdir(DISK "/device", 0755) == 0 &&
                    mkdir(DISK "/sdb1", 0755) == 0);
    device_describe_at(DISK, text);
    CU_ASSERT_STRING_EQUAL(text, "sdb");
    put_file(DISK "/device/vpd_pg80", page, sizeof page - 1);
    put_file(DISK "/device/model", model, sizeof model - 1);
    device_describe_at(DISK "/sdb1", text);
    CU_ASSERT_STRING_EQUAL(text, "sdb1, serial WD-WCC4E1234567, model WDC WD40EFRX");
    device_describe_at(DISK "/sdb2", text);
    CU_ASSERT_STRING_EQUAL(text, "");
}

CU_TestInfo device_tests[] = {{"serial_and_model", serial_and_model}, CU_TEST_INFO_NULL};

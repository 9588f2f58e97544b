/* What /sys says about a block device. */
#include "chunkserver/target/device.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/base/banned.h"

/* virtio, NVMe, and SCSI or SATA; then the same above a partition. */
static const struct {
    const char *name;
    off_t offset;
} serial_files[] = {
    {"serial", 0},    {"device/serial", 0},    {"device/vpd_pg80", 4},
    {"../serial", 0}, {"../device/serial", 0}, {"../device/vpd_pg80", 4},
};

void device_describe(int fd, char ret_text[DEVICE_TEXT_SIZE])
{
    char link[64], path[PATH_MAX], text[DEVICE_TEXT_SIZE] = "";
    struct stat st;
    ssize_t size = 0;
    ret_text[0] = '\0';
    if (fstat(fd, &st) != 0)
        return;
    (void)snprintf(link, sizeof link, "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    for (size_t i = 0; size <= 0 && i < sizeof serial_files / sizeof serial_files[0]; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", link, serial_files[i].name);
        int file = open(path, O_RDONLY | O_CLOEXEC);
        if (file < 0)
            continue;
        size = pread(file, text, sizeof text - 1, serial_files[i].offset);
        (void)close(file);
    }
    char *serial = text + strspn(text, " ");
    serial[strcspn(serial, " \n")] = '\0';
    if (realpath(link, path))
        (void)snprintf(ret_text, DEVICE_TEXT_SIZE, "%.16s%s%.36s", strrchr(path, '/') + 1,
                       *serial ? ", serial " : "", serial);
}

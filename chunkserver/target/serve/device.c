/* What /sys says about a block device. */
#include "chunkserver/target/serve/device.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/base/banned.h"

enum { FACT_SIZE = 41 }; /* the longest model of ATA and NVMe, and its NUL */

/* Reads a file of the disk, which may be above a partition. Drops the blanks that pad the text. */
static bool read_fact(const char *directory, const char *name, off_t offset,
                      char ret_text[FACT_SIZE])
{
    char path[PATH_MAX], text[2 * FACT_SIZE] = "";
    int file = -1;
    for (unsigned up = 0; file < 0 && up < 2; up++) {
        (void)snprintf(path, sizeof path, "%s/%s%s", directory, up ? "../" : "", name);
        file = open(path, O_RDONLY | O_CLOEXEC);
    }
    if (file >= 0 && pread(file, text, sizeof text - 1, offset) < 0)
        text[0] = '\0';
    if (file >= 0)
        (void)close(file);
    size_t size = 0;
    const char *from = text + strspn(text, " ");
    while (size < FACT_SIZE - 1 && from[size] >= ' ' && from[size] <= '~')
        size++;
    while (size > 0 && from[size - 1] == ' ')
        size--;
    (void)snprintf(ret_text, FACT_SIZE, "%.*s", (int)size, from);
    return size > 0;
}

void device_describe_at(const char *directory, char ret_text[DEVICE_TEXT_SIZE])
{
    char path[PATH_MAX], serial[FACT_SIZE], model[FACT_SIZE];
    ret_text[0] = '\0';
    if (!realpath(directory, path))
        return;
    bool has_serial = read_fact(path, "serial", 0, serial) ||        /* virtio */
                      read_fact(path, "device/serial", 0, serial) || /* NVMe */
                      read_fact(path, "device/vpd_pg80", 4, serial); /* SCSI and SATA */
    bool has_model = read_fact(path, "device/model", 0, model);
    (void)snprintf(ret_text, DEVICE_TEXT_SIZE, "%.16s%s%s%s%s", strrchr(path, '/') + 1,
                   has_serial ? ", serial " : "", serial, has_model ? ", model " : "", model);
}

void device_describe(int fd, char ret_text[DEVICE_TEXT_SIZE])
{
    char link[64];
    struct stat st;
    ret_text[0] = '\0';
    if (fstat(fd, &st) != 0)
        return;
    (void)snprintf(link, sizeof link, "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    device_describe_at(link, ret_text);
}

/* The kernel's settings for a mount. */
#include "fuse/process/tuning.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/err.h"

#include "common/base/banned.h"

enum {
    PATH_SIZE = 128,
    KERNEL_BACKGROUND = 12, /* the kernel's default */
    OOM_SCORE = -900,       /* as for dbus. With -1000, a leak would end all other processes */
};

static int write_number(const char *path, long number)
{
    FILE *file = fopen(path, "we");
    if (!file)
        return err_from_errno(errno);
    int written = fprintf(file, "%ld\n", number);
    int closed = fclose(file);
    return written > 0 && closed == 0 ? 0 : -ERR_IO;
}

static long read_number(const char *path, long otherwise)
{
    char text[32];
    FILE *file = fopen(path, "re");
    if (!file)
        return otherwise;
    long number = fgets(text, sizeof text, file) ? strtol(text, NULL, 10) : otherwise;
    (void)fclose(file);
    return number;
}

int tuning_set_read_ahead(const uint32_t device[2], unsigned read_ahead_kb)
{
    char path[PATH_SIZE];
    (void)snprintf(path, sizeof path, "/sys/class/bdi/%u:%u/read_ahead_kb", device[0], device[1]);
    return write_number(path, read_ahead_kb);
}

/* The major number of a FUSE mount is 0. */
static void background_path(const uint32_t device[2], char ret_path[PATH_SIZE])
{
    (void)snprintf(ret_path, PATH_SIZE, "/sys/fs/fuse/connections/%u/max_background", device[1]);
}

void tuning_raise_background(const uint32_t device[2], unsigned count)
{
    char path[PATH_SIZE];
    background_path(device, path);
    if (read_number(path, count) < count)
        (void)write_number(path, count);
}

/* Without CAP_SYS_ADMIN, INIT gets max_user_bgreq at most. */
unsigned tuning_background(const uint32_t device[2])
{
    char path[PATH_SIZE];
    background_path(device, path);
    long count = read_number(path, 0);
    if (count > 0)
        return (unsigned)count;
    count = read_number("/sys/module/fuse/parameters/max_user_bgreq", KERNEL_BACKGROUND);
    return count < TUNING_BACKGROUND ? (unsigned)count : TUNING_BACKGROUND;
}

void tuning_avoid_oom_killer(void)
{
    if (read_number("/proc/self/oom_score_adj", -1) == 0)
        (void)write_number("/proc/self/oom_score_adj", OOM_SCORE);
}

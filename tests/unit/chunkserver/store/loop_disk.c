/* The fixture's target on a small file system in a loop file. */
#include "tests/unit/chunkserver/store/loop_disk.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "tests/unit/chunkserver/store/suites.h"
#include "common/base/banned.h"

char image[300], mounted[300];

bool run(const char *format, ...)
{
    char line[800];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    return system(line) == 0;
}

void attach(void)
{
    CHECK(run("mount -o loop '%s' '%s'", image, mounted));
}

bool disk_setup_by(const char *mkfs, const char *size)
{
    if (geteuid() != 0) {
        tap_skip("needs root to mount a loop file");
        return false;
    }
    fixture_setup();
    CHECK(store_close(f.store) == 0);
    fixture_remove(f.path);
    (void)snprintf(image, sizeof image, "%s/image", f.base);
    (void)snprintf(mounted, sizeof mounted, "%s/disk", f.base);
    CHECK(mkdir(mounted, 0700) == 0);
    if (!run("truncate -s %s '%s'", size, image) || !run("%s '%s'", mkfs, image) ||
        !run("mount -o loop '%s' '%s' 2>/dev/null", image, mounted)) {
        tap_skip("no such file system or no loop device here");
        (void)rmdir(mounted);
        return false;
    }
    (void)snprintf(f.path, sizeof f.path, "%s/disk/target", f.base);
    CHECK(mkdir(f.path, 0700) == 0);
    struct store_options o = {.cluster = f.cluster,
                              .init = true,
                              .reserve_per_mille = 1,
                              .open_chunks_max = 64,
                              .boot_id = f.boot_id};
    CHECK(store_open(f.path, &o, &f.store, &f.info, &f.why) == 0);
    return true;
}

bool disk_setup(const char *size)
{
    return disk_setup_by("mkfs.ext4 -q -F -m 0", size);
}

void disk_teardown(void)
{
    (void)store_close(f.store);
    f.store = NULL;
    (void)run("umount '%s'", mounted);
    (void)rmdir(mounted);
    (void)unlink(image);
}

/* How much memory this process may use. */
#include "common/base/memory.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/banned.h"

/* A file that is missing, or that says "max", sets no limit. */
static uint64_t lower_by_file(uint64_t bytes, const char *root, const char *group, const char *name)
{
    char path[PATH_MAX + 64], text[32] = "";
    (void)snprintf(path, sizeof path, "%s%s/%s", root, group, name);
    FILE *file = fopen(path, "re");
    if (!file)
        return bytes;
    uint64_t limit = fgets(text, sizeof text, file) ? strtoull(text, NULL, 10) : 0;
    (void)fclose(file);
    return limit != 0 && limit < bytes ? limit : bytes;
}

/* Lowers `bytes` to the limits of the cgroup in `line`, a line of /proc/self/cgroup, and of all
 * groups above it. That includes the root group, which has the limit in a container. It modifies
 * `line`. */
static uint64_t lower_by_groups(uint64_t bytes, char *line)
{
    char *version_1 = strstr(line, ":memory:");
    if (!version_1 && strncmp(line, "0::", 3) != 0)
        return bytes;
    char *group = version_1 ? version_1 + strlen(":memory:") : line + 3;
    for (char *end = group + strcspn(group, "\n"); end; end = strrchr(group, '/')) {
        *end = '\0';
        if (version_1) {
            bytes = lower_by_file(bytes, "/sys/fs/cgroup/memory", group, "memory.limit_in_bytes");
        } else {
            bytes = lower_by_file(bytes, "/sys/fs/cgroup", group, "memory.max");
            bytes = lower_by_file(bytes, "/sys/fs/cgroup", group, "memory.high");
        }
    }
    return bytes;
}

uint64_t memory_limit_bytes(void)
{
    char line[PATH_MAX];
    long pages = sysconf(_SC_PHYS_PAGES);
    if (pages <= 0)
        return 0;
    uint64_t bytes = (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
    FILE *groups = fopen("/proc/self/cgroup", "re");
    if (!groups)
        return bytes;
    while (fgets(line, sizeof line, groups))
        bytes = lower_by_groups(bytes, line);
    (void)fclose(groups);
    return bytes;
}

uint64_t memory_share_bytes(unsigned divisor, uint64_t most)
{
    uint64_t share = memory_limit_bytes() / divisor;
    return share != 0 && share < most ? share : most;
}

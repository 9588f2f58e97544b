/* What /proc says of the thread that waits for a request. */
#include "fuse/ops/caller.h"

#include <linux/capability.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/banned.h"

enum { LINE_SIZE = 128 };

/* What stands behind `key` in its status; "" when there is no such thread or line. */
static const char *status_of(pid_t pid, const char *key, char space[LINE_SIZE])
{
    const char *value = "";
    (void)snprintf(space, LINE_SIZE, "/proc/%d/status", (int)pid);
    FILE *status = fopen(space, "re");
    if (!status)
        return value;
    while (!value[0] && fgets(space, LINE_SIZE, status))
        if (strncmp(space, key, strlen(key)) == 0)
            value = space + strlen(key);
    (void)fclose(status);
    return value;
}

static bool has_kill(pid_t pid, const char *key)
{
    char space[LINE_SIZE];
    return (strtoull(status_of(pid, key, space), NULL, 16) >> (SIGKILL - 1) & 1) != 0;
}

/* True if a signal has killed the thread, and it is now closing its files. An exiting thread sets
 * its exit code, drops its memory (VmSize), and then closes its files. The code is field 52 of its
 * stat, which must not be read earlier: that read waits while the process execs. */
static bool exits_by_signal(pid_t pid)
{
    enum { STAT_SIZE = 1536, FIELD_NAME = 2, FIELD_EXIT_CODE = 52 };
    char line[STAT_SIZE];
    if (status_of(pid, "VmSize:\t", line)[0])
        return false;
    (void)snprintf(line, sizeof line, "/proc/%d/stat", (int)pid);
    FILE *file = fopen(line, "re");
    if (!file)
        return false;
    line[fread(line, 1, sizeof line - 1, file)] = '\0';
    (void)fclose(file);
    const char *at = strrchr(line, ')');
    for (unsigned field = FIELD_NAME; at && field < FIELD_EXIT_CODE; field++)
        at = strchr(at + 1, ' ');
    int code = at ? (int)strtol(at, NULL, 10) : 0;
    return WIFSIGNALED(code);
}

bool caller_is_dying(pid_t pid)
{
    return has_kill(pid, "SigPnd:\t") || has_kill(pid, "ShdPnd:\t") || exits_by_signal(pid);
}

bool caller_shares_pids(pid_t pid)
{
    char space[LINE_SIZE], own[LINE_SIZE]; /* one id for each level of namespaces, with tabs */
    const char *ids = status_of(pid, "NSpid:\t", space);
    return ids[0] && !strchr(ids, '\t') && !strchr(status_of(getpid(), "NSpid:\t", own), '\t');
}

pid_t caller_process(pid_t pid)
{
    char space[LINE_SIZE];
    return (pid_t)strtol(status_of(pid, "Tgid:\t", space), NULL, 10);
}

/* Not from /proc/PID/stat: that waits while the process execs, perhaps a program of this mount. */
struct caller_family caller_family(pid_t pid)
{
    char line[LINE_SIZE];
    struct caller_family family = {.name = ""};
    (void)snprintf(line, sizeof line, "/proc/%d/status", (int)pid);
    FILE *status = fopen(line, "re");
    if (!status)
        return family;
    while (family.parent == 0 && fgets(line, sizeof line, status)) {
        line[strcspn(line, "\n")] = '\0';
        if (strncmp(line, "Name:\t", 6) == 0)
            (void)snprintf(family.name, sizeof family.name, "%.15s", line + 6);
        else if (strncmp(line, "Tgid:\t", 6) == 0)
            family.process = (pid_t)strtol(line + 6, NULL, 10);
        else if (strncmp(line, "PPid:\t", 6) == 0)
            family.parent = (pid_t)strtol(line + 6, NULL, 10);
    }
    (void)fclose(status);
    return family;
}

bool caller_is_named(pid_t pid, const char *name)
{
    char space[LINE_SIZE];
    const char *own = status_of(pid, "Name:\t", space);
    return strncmp(own, name, strlen(name)) == 0 && own[strlen(name)] == '\n';
}

/* Maps an id of the host into the thread's user namespace; -1 = unmapped. See
 * user_namespaces(7). */
static int64_t id_inside(pid_t pid, const char *map, uint32_t id)
{
    char line[LINE_SIZE];
    int64_t found = -1;
    (void)snprintf(line, sizeof line, "/proc/%d/%s", (int)pid, map);
    FILE *ranges = fopen(line, "re");
    if (!ranges)
        return found;
    while (found < 0 && fgets(line, sizeof line, ranges)) {
        char *rest = line;
        int64_t inside = strtoll(rest, &rest, 10), outside = strtoll(rest, &rest, 10);
        if (id >= outside && id - outside < strtoll(rest, NULL, 10))
            found = inside + id - outside;
    }
    (void)fclose(ranges);
    return found;
}

bool caller_maps(pid_t pid, const char *map, uint32_t id)
{
    return id_inside(pid, map, id) >= 0;
}

struct caller_rights caller_rights(pid_t pid, uint32_t uid)
{
    char space[LINE_SIZE];
    uint64_t held = id_inside(pid, "uid_map", uid) == 0
                        ? UINT64_MAX
                        : strtoull(status_of(pid, "CapEff:\t", space), NULL, 16);
    return (struct caller_rights){.over_owners = (held & (1u << CAP_FOWNER | 1u << CAP_CHOWN)) != 0,
                                  .over_groups = (held & 1u << CAP_FSETID) != 0};
}

/* Root is confined if it lacks CAP_DAC_OVERRIDE, or runs in a user namespace of its own. Such a
 * namespace gives all capabilities, but none over the ids that it does not map. Uid 1 stands for
 * the other users in that test. */
bool caller_is_confined_root(pid_t pid, uint32_t uid)
{
    char space[LINE_SIZE];
    const char *held = uid == 0 ? status_of(pid, "CapEff:\t", space) : "";
    if (!held[0])
        return false;
    return !(strtoull(held, NULL, 16) & 1u << CAP_DAC_OVERRIDE) ||
           caller_maps(pid, "uid_map", 1) != caller_maps(getpid(), "uid_map", 1);
}

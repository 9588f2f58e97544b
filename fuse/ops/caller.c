/* What /proc says of the thread behind a request. caller.h says which thread may be asked how. */
#define _GNU_SOURCE /* getdents64, sem_clockwait */
#include "fuse/ops/caller.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"
#include "common/base/banned.h"

enum {
    LINE_SIZE = 128,
    HELPER_WAIT_S = 1, /* a read takes 50 us, but an overloaded host may start the helper late */
};

/* ---- a thread that waits ---- */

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

pid_t caller_parent(pid_t pid)
{
    char space[LINE_SIZE];
    return (pid_t)strtol(status_of(pid, "PPid:\t", space), NULL, 10);
}

/* ---- any thread ---- */

/* The list of a process's threads begins with the one whose id is that of the process. */
pid_t caller_process(pid_t pid)
{
    alignas(struct dirent64) char entries[LINE_SIZE]; /* ".", "..", and a few threads */
    (void)snprintf(entries, sizeof entries, "/proc/%d/task", (int)pid);
    int fd = open(entries, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t size = getdents64(fd, entries, sizeof entries);
    (void)close(fd);
    pid_t process = 0;
    for (ssize_t at = 0; process == 0 && at < size;) {
        unsigned short entry_size;
        memcpy(&entry_size, entries + at + offsetof(struct dirent64, d_reclen), sizeof entry_size);
        process = (pid_t)strtol(entries + at + offsetof(struct dirent64, d_name), NULL, 10);
        at += entry_size;
    }
    return process;
}

void caller_name(pid_t pid, char ret_name[CALLER_NAME_SIZE])
{
    char path[LINE_SIZE];
    (void)snprintf(path, sizeof path, "/proc/%d/comm", (int)pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    memset(ret_name, 0, CALLER_NAME_SIZE);
    if (fd < 0)
        return;
    ssize_t size = read(fd, ret_name, CALLER_NAME_SIZE);
    (void)close(fd);
    if (size > 0)
        ret_name[size - 1] = '\0'; /* the newline, or the cut of a kernel thread's long name */
}

bool caller_is_named(pid_t pid, const char *name)
{
    char own[CALLER_NAME_SIZE];
    caller_name(pid, own);
    return strcmp(own, name) == 0;
}

/* One read of a status by a helper thread. The helper and its starter each own a reference. */
struct status_read {
    atomic_uint references;
    sem_t has_text;
    pid_t pid;
    char *text; /* NULL if there is no such thread */
};

static void status_read_unref(struct status_read *take_read)
{
    if (atomic_fetch_sub(&take_read->references, 1) > 1)
        return;
    (void)sem_destroy(&take_read->has_text);
    free(take_read->text);
    free(take_read);
}

static void *read_status(void *arg)
{
    struct status_read *r = arg;
    char path[LINE_SIZE], *text = NULL;
    size_t size = 0;
    (void)snprintf(path, sizeof path, "/proc/%d/status", (int)r->pid);
    FILE *status = fopen(path, "re");
    if (status && getdelim(&text, &size, '\0', status) > 0)
        r->text = text;
    else
        free(text);
    if (status)
        (void)fclose(status);
    CHECK(sem_post(&r->has_text) == 0);
    status_read_unref(r);
    return NULL;
}

/* The status of a thread that may be exiting, which the caller frees. NULL if there is no such
 * thread, if no helper can be started, or if the helper hangs. Such a helper ends by itself, once
 * the loop has served the exit. */
static char *status_by_helper(pid_t pid)
{
    struct status_read *r = xcalloc(1, sizeof *r);
    pthread_t helper;
    sigset_t before;
    char *text = NULL;
    r->references = 2;
    r->pid = pid;
    CHECK(sem_init(&r->has_text, 0, 0) == 0);
    work_block_signals(&before);
    if (pthread_create(&helper, NULL, read_status, r) == 0) {
        struct timespec end;
        CHECK(pthread_detach(helper) == 0 && clock_gettime(CLOCK_MONOTONIC, &end) == 0);
        end.tv_sec += HELPER_WAIT_S;
        if (sem_clockwait(&r->has_text, CLOCK_MONOTONIC, &end) == 0) {
            text = r->text;
            r->text = NULL;
        }
    } else {
        r->references = 1;
    }
    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
    status_read_unref(r);
    return text;
}

/* What stands behind `key` in the text of a status, which may be NULL. "" without such a line. */
static char *value_in(char *status, const char *key)
{
    static char none[] = "";
    char *line = status ? strstr(status, key) : NULL;
    return line ? line + strlen(key) : none;
}

/* Not from /proc/PID/stat: that waits while the process execs, perhaps a program of this mount. */
pid_t caller_parent_of_any(pid_t pid)
{
    char *status = status_by_helper(pid);
    pid_t parent = (pid_t)strtol(value_in(status, "\nPPid:\t"), NULL, 10);
    free(status);
    return parent;
}

unsigned caller_groups_of_any(pid_t pid, uint32_t *ret_groups, unsigned count_max)
{
    char *status = status_by_helper(pid), *at = value_in(status, "\nGroups:\t");
    unsigned count = 0;
    for (; isdigit((unsigned char)*at) && count < count_max; at += *at == ' ')
        ret_groups[count++] = (uint32_t)strtoul(at, &at, 10);
    bool has_more = isdigit((unsigned char)*at);
    free(status);
    return has_more ? 0 : count;
}

/* ---- rights ---- */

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
    return (struct caller_rights){
        .over_owners = (held & (1u << CAP_FOWNER | 1u << CAP_CHOWN)) != 0,
        .over_groups = (held & 1u << CAP_FSETID) != 0,
        .over_modes = (held & (1u << CAP_DAC_OVERRIDE | 1u << CAP_DAC_READ_SEARCH)) != 0};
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

/* ---- mounts ---- */

/* A line of mountinfo begins with the id of the mount, that of its parent, and its device. */
bool caller_has_mounts_in(pid_t pid, const uint32_t device[2])
{
    char path[LINE_SIZE], wanted[LINE_SIZE], *line = NULL;
    size_t capacity = 0;
    struct map own = {0}, parents = {0};
    bool has_one = false;
    /* Any user can make gigabytes of that text in a user namespace, which then lacks our root. */
    if (pid != 0 && caller_maps(pid, "uid_map", 0) != caller_maps(getpid(), "uid_map", 0))
        return true;
    (void)snprintf(path, sizeof path, "/proc/%d/mountinfo", (int)pid);
    (void)snprintf(wanted, sizeof wanted, " %u:%u ", device[0], device[1]);
    FILE *mounts = fopen(path, "re");
    if (!mounts)
        return false;
    while (!has_one && getline(&line, &capacity, mounts) > 0) {
        char *at;
        uint64_t id = strtoull(line, &at, 10), parent = strtoull(at, &at, 10);
        bool is_own = strncmp(at, wanted, strlen(wanted)) == 0;
        has_one = map_get(&own, parent) || (is_own && map_get(&parents, id));
        (void)map_put(&parents, parent, mounts);
        if (is_own)
            (void)map_put(&own, id, mounts);
    }
    map_release(&own);
    map_release(&parents);
    free(line);
    (void)fclose(mounts);
    return has_one;
}

bool caller_names_only(pid_t pid, const char *path)
{
    char words[PATH_MAX];
    (void)snprintf(words, sizeof words, "/proc/%d/cmdline", (int)pid);
    int fd = open(words, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, words, sizeof words);
    (void)close(fd);
    if (size <= 0 || size == sizeof words || words[size - 1] != '\0')
        return false;
    size_t length = strlen(path);
    bool is_named = false;
    for (const char *at = strchr(words, '\0') + 1; at < words + size; at = strchr(at, '\0') + 1) {
        if (*at == '-')
            continue;
        is_named = strncmp(at, path, length) == 0 && (!at[length] || strcmp(at + length, "/") == 0);
        if (!is_named)
            return false;
    }
    return is_named;
}

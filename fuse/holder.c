/* Whether a process holds a lock. */
#define _GNU_SOURCE /* statx */
#include "fuse/holder.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "fuse/caller.h"

#include "common/base/banned.h"

enum {
    ANCESTORS_MAX = 64, /* those beyond are not looked at */
    PARENT_FIELD = 4,   /* of /proc/PID/stat, see proc(5) */
    START_FIELD = 22,
};

struct process {
    pid_t id, parent;
    uint64_t started_ms; /* rounded down to a tick */
};

uint64_t holder_now_ms(void)
{
    struct timespec now;
    CHECK(clock_gettime(CLOCK_BOOTTIME, &now) == 0);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static uint64_t tick_ms(void)
{
    return 1000 / (uint64_t)sysconf(_SC_CLK_TCK);
}

static bool read_process(pid_t id, struct process *ret)
{
    char text[1024];
    (void)snprintf(text, sizeof text, "/proc/%d/stat", (int)id);
    int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, text, sizeof text - 1);
    close(fd);
    text[size > 0 ? size : 0] = '\0';
    const char *at = strrchr(text, ')'); /* the end of field 2, which may have any character */
    pid_t parent = 0;
    for (unsigned field = 3; at && (at = strchr(at + 1, ' ')) != NULL; field++) {
        if (field == PARENT_FIELD)
            parent = (pid_t)strtol(at, NULL, 10);
        if (field == START_FIELD) {
            *ret = (struct process){id, parent, strtoull(at, NULL, 10) * tick_ms()};
            return true;
        }
    }
    return false;
}

uint64_t holder_started_ms(pid_t thread)
{
    struct process p;
    return read_process(thread, &p) ? p.started_ms : UINT64_MAX;
}

/* 0 if the thread has ended. */
static pid_t process_of(struct holder_thread thread)
{
    return holder_started_ms(thread.id) <= thread.at_ms ? caller_process(thread.id) : 0;
}

/* True if the process can have inherited the lock's descriptor. */
static bool is_later(const struct process *p, const struct holder_lock *lock)
{
    return p->started_ms + tick_ms() > lock->opener.at_ms;
}

/* With AT_STATX_DONT_SYNC the kernel asks no file system. */
static bool has_open(pid_t process, uint64_t inode, const uint32_t device[2])
{
    char path[32];
    bool is_found = false;
    (void)snprintf(path, sizeof path, "/proc/%d/fd", (int)process);
    DIR *descriptors = opendir(path);
    if (!descriptors)
        return false;
    for (const struct dirent *e; !is_found && (e = readdir(descriptors)) != NULL;) {
        struct statx st;
        is_found = statx(dirfd(descriptors), e->d_name, AT_STATX_DONT_SYNC, STATX_INO, &st) == 0 &&
                   st.stx_ino == inode && st.stx_dev_major == device[0] &&
                   st.stx_dev_minor == device[1];
    }
    (void)closedir(descriptors);
    return is_found;
}

/* True if line[0] has opened the file anew, or can have inherited such a descriptor. */
static bool has_other(const struct process *line, unsigned count, const struct holder_lock *lock)
{
    for (unsigned other = 0; other < lock->other_count; other++) {
        pid_t opener = process_of(lock->others[other]);
        for (unsigned i = 0; i < count; i++)
            if (line[i].id == opener &&
                (i == 0 || line[i - 1].started_ms + tick_ms() > lock->others[other].at_ms))
                return true;
    }
    return false;
}

bool holder_holds(pid_t thread, const struct holder_lock *lock, const uint32_t device[2])
{
    struct process line[ANCESTORS_MAX]; /* the thread's process, its parent, and so on */
    unsigned count = 0;
    if (thread == 0)
        return lock->locker.id == 0;
    for (pid_t id = caller_process(thread);
         count < ANCESTORS_MAX && read_process(id, &line[count]);)
        id = line[count++].parent;
    if (count == 0)
        return true;
    pid_t locker = process_of(lock->locker);
    /* A fcntl lock that outlives its locker is one of an open file description. */
    bool is_passed_on = lock->is_flock || locker == 0;
    pid_t opener = is_passed_on ? process_of(lock->opener) : 0;
    for (unsigned i = 0; i < count; i++) {
        if (line[i].id == locker || line[i].id == opener)
            return true;
        if (!is_later(&line[i], lock))
            return false;
        if (has_open(line[i].id, lock->inode, device) && !has_other(line + i, count - i, lock))
            return true;
        if (!is_passed_on)
            return false;
    }
    return false;
}

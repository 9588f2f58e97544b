/* Finds out whether a process holds a lock, by the rules in holder.h.
 *
 * The *locker* is the process that took the lock, and the *opener* the one that opened its
 * descriptor. A process's *line* is the process, its parent, and so on, and `holds` walks up that
 * line.
 *
 * /proc does not show which descriptor has a lock, so this file counts. The mount knows who has
 * made each open of the file. If a process has more opens than it can have made or inherited
 * without the lock's, it has the lock's, too. For example, a process has two opens of the file. It
 * has made one itself, and its ancestors have made no other than the lock's. So the second is the
 * lock's.
 *
 * A program may lose thousands of locks at once. So a *survey* remembers what /proc has said, and
 * one question reads the descriptors of each process only once. */
#define _GNU_SOURCE /* statx */
#include "fuse/ops/holder.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "fuse/ops/caller.h"

#include "common/base/banned.h"

enum {
    ANCESTORS_MAX = 64, /* those beyond are not looked at */
    OPENS_MAX = 32,     /* of one file in one process; likewise */
    PARENT_FIELD = 4,   /* of /proc/PID/stat, see proc(5) */
    START_FIELD = 22,
};

struct process {
    pid_t id, parent;
    uint64_t started_ms; /* rounded down to a tick */
};

/* One descriptor for each open of a file that a process has. */
struct opens {
    pid_t process;
    int fds[OPENS_MAX];
    unsigned count;
    const struct opens *apart_from; /* the last with which it was found to share no open */
};

/* What /proc has said of one thread or process. */
struct task {
    uint64_t started_ms;
    pid_t process;
    bool is_listed;   /* `files` is filled */
    struct map files; /* st_ino -> struct opens, for the files of this mount */
};

/* It grows with the lost locks, and with the descriptors of the processes that it has seen. */
struct survey {
    const uint32_t *device;
    struct map tasks; /* id -> struct task */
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

static struct task *task_of(struct survey *s, pid_t id)
{
    struct task *t = map_get(&s->tasks, (uint64_t)id);
    if (t)
        return t;
    t = xmalloc(sizeof *t);
    *t = (struct task){.started_ms = holder_started_ms(id), .process = caller_process(id)};
    (void)map_put(&s->tasks, (uint64_t)id, t);
    return t;
}

static void survey_release(struct survey *s)
{
    MAP_EACH(e, &s->tasks)
        map_release_and_free(&((struct task *)e->value)->files);
    map_release_and_free(&s->tasks);
}

/* 0 if the thread has ended. */
static pid_t process_of(struct survey *s, struct holder_thread thread)
{
    const struct task *t = task_of(s, thread.id);
    return t->started_ms <= thread.at_ms ? t->process : 0;
}

/* True if the process can have inherited the lock's descriptor. */
static bool may_have_inherited(const struct process *p, const struct holder_lock *lock)
{
    return p->started_ms + tick_ms() > lock->opener.at_ms;
}

/* 0 = the same open file, above 0 = two, below 0 = the kernel does not tell. */
static long compare(pid_t one, int one_fd, pid_t other, int other_fd)
{
    return syscall(SYS_kcmp, one, other, KCMP_FILE, one_fd, other_fd);
}

/* 0 if the file is not of this mount. With AT_STATX_DONT_SYNC the kernel asks no file system. */
static uint64_t inode_behind(DIR *descriptors, const struct dirent *e, const uint32_t device[2])
{
    struct statx st;
    bool is_ours = statx(dirfd(descriptors), e->d_name, AT_STATX_DONT_SYNC, STATX_INO, &st) == 0 &&
                   st.stx_dev_major == device[0] && st.stx_dev_minor == device[1];
    return is_ours ? st.stx_ino : 0;
}

static void add_open(struct map *files, uint64_t inode, pid_t process, int fd)
{
    struct opens *found = map_get(files, inode);
    if (!found) {
        found = xmalloc(sizeof *found);
        *found = (struct opens){.process = process};
        (void)map_put(files, inode, found);
    }
    bool is_new = found->count < OPENS_MAX;
    for (unsigned i = 0; is_new && i < found->count; i++)
        is_new = compare(process, fd, process, found->fds[i]) > 0;
    if (is_new)
        found->fds[found->count++] = fd;
}

static void list_files(pid_t process, const uint32_t device[2], struct map *files)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/%d/fd", (int)process);
    DIR *descriptors = opendir(path);
    if (!descriptors)
        return;
    for (const struct dirent *e; (e = readdir(descriptors)) != NULL;) {
        uint64_t inode = inode_behind(descriptors, e, device);
        if (inode != 0)
            add_open(files, inode, process, (int)strtol(e->d_name, NULL, 10));
    }
    (void)closedir(descriptors);
}

/* NULL if the process does not have the file open. */
static struct opens *opens_of(struct survey *s, pid_t process, uint64_t inode)
{
    struct task *t = task_of(s, process);
    if (!t->is_listed)
        list_files(process, s->device, &t->files);
    t->is_listed = true;
    return map_get(&t->files, inode);
}

/* True if the two surely share no open file. */
static bool are_apart(struct opens *one, const struct opens *other)
{
    if (one->apart_from == other)
        return true;
    for (unsigned i = 0; i < one->count; i++)
        for (unsigned j = 0; j < other->count; j++)
            if (compare(one->process, one->fds[i], other->process, other->fds[j]) <= 0)
                return false;
    one->apart_from = other;
    return true;
}

/* How many opens of the file, besides the lock's, line[0] has made or can have inherited. It can
 * inherit an ancestor's open if that ancestor's child in the line was started after the open. */
static unsigned count_others(struct survey *s, const struct process *line, unsigned count,
                             const struct holder_lock *lock)
{
    unsigned found = 0;
    bool has_met_own = false;
    for (unsigned at = 0; at < lock->opener_count; at++) {
        struct holder_thread other = lock->openers[at];
        if (!has_met_own && other.id == lock->opener.id && other.at_ms == lock->opener.at_ms) {
            has_met_own = true;
            continue;
        }
        pid_t opener = process_of(s, other);
        for (unsigned i = 0; i < count; i++)
            found += line[i].id == opener &&
                     (i == 0 || line[i - 1].started_ms + tick_ms() > other.at_ms);
    }
    return found;
}

/* True if line[0] has the lock's descriptor. `witness` is a process that had it; 0 = none is left.
 * A process that shares no open with the witness does not have it. */
static bool has_descriptor(struct survey *s, const struct process *line, unsigned count,
                           pid_t witness, const struct holder_lock *lock)
{
    struct opens *own = opens_of(s, line->id, lock->shown_inode);
    if (!own)
        return false;
    const struct opens *theirs = opens_of(s, witness, lock->shown_inode);
    if (theirs && are_apart(own, theirs))
        return false;
    return own->count > count_others(s, line, count, lock);
}

/* True if line[0] is a holder: by itself, or through an ancestor where children count. They count
 * for flock, for a lock that has outlived its locker, and for a new lock in the file. The walk ends
 * at the first process that is older than the lock's descriptor. */
static bool holds(struct survey *s, const struct process *line, unsigned count,
                  const struct holder_lock *lock)
{
    pid_t locker = process_of(s, lock->locker);
    /* A fcntl lock that outlives its locker is one of an open file description. */
    bool is_passed_on = lock->is_flock || locker == 0;
    pid_t opener = is_passed_on ? process_of(s, lock->opener) : 0;
    for (unsigned i = 0; i < count; i++) {
        if (line[i].id == locker || line[i].id == opener)
            return true;
        /* An earlier process can have received the descriptor through a socket. But init keeps
         * descriptors for services, and must not make holders of all its children. */
        bool is_earlier = !may_have_inherited(&line[i], lock);
        if (is_earlier && ((i > 0 && line[i].id == 1) || line[i].id == process_of(s, lock->opener)))
            return false;
        if (has_descriptor(s, line + i, count - i, locker ? locker : opener, lock))
            return true;
        if (is_earlier)
            return false;
        if (!is_passed_on && !lock->counts_children)
            return false;
    }
    return false;
}

bool holder_has_open(pid_t thread, const struct holder_lock *locks, unsigned lock_count,
                     const uint32_t device[2])
{
    struct survey s = {.device = device};
    bool is_open = false;
    for (unsigned i = 0; !is_open && i < lock_count; i++)
        is_open = opens_of(&s, thread, locks[i].shown_inode) != NULL;
    survey_release(&s);
    return is_open;
}

bool holder_holds(pid_t thread, const struct holder_lock *locks, unsigned lock_count,
                  const uint32_t device[2])
{
    struct process line[ANCESTORS_MAX]; /* the thread's process, its parent, and so on */
    unsigned count = 0;
    for (pid_t id = caller_process(thread);
         count < ANCESTORS_MAX && read_process(id, &line[count]);)
        id = line[count++].parent;
    struct survey s = {.device = device};
    bool is_holder = false;
    /* Thread 0 is invisible from here, and counts as the holder of each lock whose locker is
     * invisible. A thread without a line has ended, and counts as a holder. */
    for (const struct holder_lock *lock = locks; !is_holder && lock < locks + lock_count; lock++)
        is_holder = thread == 0 ? lock->locker.id == 0 : count == 0 || holds(&s, line, count, lock);
    survey_release(&s);
    return is_holder;
}

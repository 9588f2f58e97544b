/* Syncs a whole mount (mount_sync.h). The wait runs on a thread of its own, because no signal
 * handler runs while a call waits for a mount. */
#define _GNU_SOURCE /* O_PATH, pthread_clockjoin_np */
#include "common/base/mount_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "common/base/dir.h"

#include "common/base/banned.h"

enum { SLOW_S = 3 }; /* longer than most elections */

struct task {
    const char *path;
    struct mount_sync result;
};

/* The kernel would pass an attribute's name to another user's mount, which need never reply. */
static bool is_own_and_alive(const char *path)
{
    uid_t owner;
    int fd = open(path, O_PATH | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_own = dir_is_in_cairn(fd, &owner) && owner == geteuid();
    (void)close(fd);
    return is_own && getxattr(path, "system.cairn.options", nullptr, 0) >= 0;
}

static struct mount_sync sync_root(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) /* any other error comes from a mount that may hold data */
        return (struct mount_sync){errno,
                                   errno == ENOTCONN || errno == ECONNABORTED || errno == EACCES};
    struct mount_sync result = {.error = fsync(fd) == 0 ? 0 : errno};
    (void)close(fd);
    return result;
}

/* A mount of release 0.9.1 lacks the attribute. */
static void *run(void *arg)
{
    struct task *t = arg;
    int error = ENODATA;
    if (is_own_and_alive(t->path))
        error = getxattr(t->path, MOUNT_SYNC_XATTR, nullptr, 0) < 0 ? errno : 0;
    t->result = error == ENODATA ? sync_root(t->path) : (struct mount_sync){.error = error};
    return nullptr;
}

struct mount_sync mount_sync(const char *path, void (*on_slow)(const char *path))
{
    struct task t = {.path = path};
    struct timespec limit;
    pthread_t thread;
    if (clock_gettime(CLOCK_MONOTONIC, &limit) != 0 ||
        pthread_create(&thread, nullptr, run, &t) != 0) {
        (void)run(&t);
        return t.result;
    }
    limit.tv_sec += SLOW_S;
    if (pthread_clockjoin_np(thread, nullptr, CLOCK_MONOTONIC, &limit) != 0) {
        on_slow(path);
        (void)pthread_join(thread, nullptr);
    }
    return t.result;
}

/* A parent process that starts a successor when the mount's process has died. */
#include "fuse/process/supervisor.h"

#include <errno.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/net/loop.h"
#include "fuse/process/title.h"

#include "common/base/banned.h"

/* So many early failures in a row have a cause that a new process does not cure. Calls then fail,
 * instead of waiting for ever. */
enum { FAILURES_MAX = 6, EARLY_MS = 10000 };

struct failures {
    unsigned count;   /* early ones in a row */
    bool is_of_start; /* the last child has exited early: it lacks a library or its key, say */
};

/* Exits, unless the child shall have a successor. */
static void await_death(pid_t child, const struct anchor *anchor, const char *path,
                        struct failures *f)
{
    uint64_t started_ms = loop_now_ms();
    int status = 0;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR)
        ;
    if (!anchor_is_full(anchor))
        _exit(0);
    int number = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    f->count = loop_now_ms() >= started_ms + EARLY_MS ? 0 : f->count + (number != SIGKILL);
    f->is_of_start = f->count > 0 && number == 0;
    log_error("mount.crashed", "path=%s signal=%d exit=%d: %s", path, number, WEXITSTATUS(status),
              f->count == FAILURES_MAX
                  ? "it crashes too often; calls fail until it is mounted again"
                  : "locks and unsent writes are lost; a new process goes on");
    if (f->count == FAILURES_MAX)
        _exit(1);
    if (f->is_of_start)
        (void)sleep(1u << (f->count - 1)); /* a package manager may be at work */
}

bool supervisor_run(const struct anchor *anchor, const struct supervisor_options *o)
{
    struct failures failures = {0};
    (void)signal(SIGHUP, SIG_IGN); /* as the mount does */
    title_set("cairn-watcher", o->mount_point);
    for (unsigned count = 0;; count++) {
        pid_t child = fork();
        CHECK(child >= 0);
        if (child == 0)
            break;
        if (count == 0)
            o->detach(o->arg);
        await_death(child, anchor, o->mount_point, &failures);
    }
    title_restore();
    return failures.is_of_start;
}

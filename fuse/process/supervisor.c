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

/* Exits, unless the child shall have a successor. Returns the new number of early failures. */
static unsigned await_death(pid_t child, const struct anchor *anchor, const char *path,
                            unsigned failures)
{
    uint64_t started_ms = loop_now_ms();
    int status = 0;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR)
        ;
    if (!anchor_is_full(anchor))
        _exit(0);
    int number = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    failures = loop_now_ms() >= started_ms + EARLY_MS ? 0 : failures + (number != SIGKILL);
    log_error("mount.crashed", "path=%s signal=%d: %s", path, number,
              failures == FAILURES_MAX
                  ? "it crashes too often; calls fail until it is mounted again"
                  : "locks and unsent writes are lost; a new process goes on");
    if (failures == FAILURES_MAX)
        _exit(1);
    return failures;
}

void supervisor_run(const struct anchor *anchor, const struct supervisor_options *o)
{
    unsigned failures = 0;
    (void)signal(SIGHUP, SIG_IGN); /* as the mount does */
    title_set("cairn-watcher", o->mount_point);
    for (unsigned count = 0;; count++) {
        pid_t child = fork();
        CHECK(child >= 0);
        if (child == 0)
            break;
        if (count == 0)
            o->detach(o->arg);
        failures = await_death(child, anchor, o->mount_point, failures);
    }
    title_restore();
}

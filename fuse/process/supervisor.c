/* A parent process that starts the mount again when it has crashed. */
#include "fuse/process/supervisor.h"

#include <errno.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/net/loop.h"
#include "fuse/process/title.h"

#include "common/base/banned.h"

/* A mount that crashes more often has a cause that a new one does not cure. */
enum { RESTARTS_MAX = 5, RESTARTS_MS = 600000 };

struct supervised *supervised_create(void)
{
    void *shared = mmap(NULL, sizeof(struct supervised), PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(shared != MAP_FAILED);
    return shared;
}

/* SIGKILL is no crash: its sender may be about to mount again. */
static bool is_crash(int status)
{
    int number = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    return number == SIGSEGV || number == SIGABRT || number == SIGBUS || number == SIGILL ||
           number == SIGFPE || number == SIGTRAP || number == SIGSYS;
}

/* Exits, unless the child shall have a successor. `oldest_ms`: the restart RESTARTS_MAX ago, or 0.
 */
static void await_crash(pid_t child, const struct supervised *supervised, const char *path,
                        uint64_t oldest_ms)
{
    int status = 0;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR)
        ;
    if (!supervised->was_mounted || !is_crash(status))
        _exit(0);
    bool gives_up = oldest_ms != 0 && loop_now_ms() < oldest_ms + RESTARTS_MS;
    log_error("mount.crashed", "path=%s signal=%d: files that are open there fail; %s", path,
              WTERMSIG(status),
              gives_up ? "it crashes too often, and is not mounted again" : "mounting again");
    if (gives_up)
        _exit(1);
}

void supervisor_run(const struct supervised *supervised, const struct supervisor_options *o)
{
    uint64_t restarts_ms[RESTARTS_MAX] = {0};
    (void)signal(SIGHUP, SIG_IGN);  /* as the mount does */
    (void)signal(SIGCHLD, SIG_DFL); /* if it was inherited as ignored, waitpid would tell nothing */
    title_set("cairn-watcher", o->mount_point);
    for (unsigned count = 0;; count++) {
        pid_t child = fork();
        CHECK(child >= 0);
        if (child == 0)
            break;
        if (count == 0)
            o->detach(o->arg);
        await_crash(child, supervised, o->mount_point, restarts_ms[count % RESTARTS_MAX]);
        restarts_ms[count % RESTARTS_MAX] = loop_now_ms();
    }
    title_restore();
}

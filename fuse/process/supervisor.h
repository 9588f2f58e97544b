/* The supervisor: a process that starts a successor when the mount's process has died. `ps` shows
 * it as cairn-supervise. The mount in turn replaces a supervisor that has died.
 *
 * The *anchor* (anchor.h) is a socket pair that both processes share. While it is *full*, it keeps
 * /dev/fuse open, so the kernel queues requests for the successor. A mount that ends on purpose
 * empties it first. That is how the supervisor tells a crash from an unmount. */
#ifndef CAIRN_FUSE_PROCESS_SUPERVISOR_H
#define CAIRN_FUSE_PROCESS_SUPERVISOR_H

#include "common/net/loop.h"
#include "fuse/process/inheritance.h"

struct supervisor_options {
    /* Runs once in the supervisor, when it has forked its first child. It lets go of terminal and
     * pipes. May be NULL. */
    void (*detach)(void *arg);
    void *arg;
};

/* Makes the caller the mount's only supervisor, or exits. With `inheritance->watched` it then waits
 * until that process has ended, and exits unless a successor is needed. Call it before any thread
 * starts. The inheritance must live as long as the process. */
void supervisor_begin(const struct inheritance *inheritance);
/* Forks, and returns in the child only: once at the start, and again whenever a child ends and
 * leaves the anchor full. The calling process stays as the supervisor. It exits when the anchor is
 * empty, or its children keep failing. True: the last child has failed to start, or several have
 * crashed at once. */
bool supervisor_run(const struct inheritance *inheritance,
                    const struct supervisor_options *options);

/* The mount's side. On its loop. */
struct supervisor_watch {
    const struct inheritance *inheritance; /* borrowed */
    struct loop_timer timer;
    pid_t child;     /* a supervisor that this process has started; or 0 */
    bool was_absent; /* at the last look */
};

void supervisor_watch_init(struct supervisor_watch *w, struct loop *loop,
                           const struct inheritance *inheritance);
/* From now on a supervisor that dies is replaced, unless SIGTERM has ended it. */
void supervisor_watch_start(struct supervisor_watch *w);
void supervisor_watch_stop(struct supervisor_watch *w);

#endif

/* The supervisor: a parent process that starts a successor when the mount's process has died. `ps`
 * shows it as cairn-watcher. main.c calls this before it starts any thread. */
#ifndef CAIRN_FUSE_PROCESS_SUPERVISOR_H
#define CAIRN_FUSE_PROCESS_SUPERVISOR_H

#include "fuse/process/anchor.h"

struct supervisor_options {
    const char *mount_point;
    void (*detach)(void *arg); /* runs once in the supervisor: it lets go of terminal and pipes */
    void *arg;
};

/* Forks, and returns in the child only: once at the start, and again whenever a child ends and
 * leaves the anchor full. The calling process stays as the supervisor. It exits when the anchor is
 * empty, or its children keep failing. True: the last child has failed to start. */
bool supervisor_run(const struct anchor *anchor, const struct supervisor_options *options);

#endif

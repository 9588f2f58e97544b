/* The supervisor: a parent process that starts the mount again when it has crashed. `ps` shows it
 * as cairn-watcher. main.c calls this before it starts any thread. */
#ifndef CAIRN_FUSE_PROCESS_SUPERVISOR_H
#define CAIRN_FUSE_PROCESS_SUPERVISOR_H

#include <stdbool.h>

/* What a mount process leaves to the next one. */
struct supervised {
    bool was_mounted;
    unsigned long flags; /* MS_RDONLY and so on, as of the last remount */
};

struct supervisor_options {
    const char *mount_point;
    void (*detach)(void *arg); /* runs once in the supervisor: it lets go of terminal and pipes */
    void *arg;
};

/* Memory that the supervisor and all its children share. Lives as long as the process. */
struct supervised *supervised_create(void);
/* Forks, and returns in the child only: once at the start, and again after each crash. The calling
 * process stays as the supervisor, and exits when a child ends in any other way, or crashes too
 * often.
 */
void supervisor_run(const struct supervised *supervised, const struct supervisor_options *options);

#endif

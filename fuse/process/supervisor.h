/* A parent process that starts the mount again when it has crashed. Before any thread. */
#ifndef CAIRN_FUSE_PROCESS_SUPERVISOR_H
#define CAIRN_FUSE_PROCESS_SUPERVISOR_H

#include <stdbool.h>

/* What a mount process leaves to the next one. */
struct watched {
    bool was_mounted;
    unsigned long flags; /* MS_RDONLY and so on, as of the last remount */
};

struct watcher_options {
    const char *mount_point;
    void (*detach)(void *arg); /* runs once in the watcher: it lets go of terminal and pipes */
    void *arg;
};

/* Memory that the watcher and all its children share. Lives as long as the process. */
struct watched *watched_create(void);
/* Forks, and returns in the child only: once at the start, and again after each crash. The calling
 * process stays as the watcher, and exits when a child ends in any other way, or crashes too often.
 */
void watcher_run(const struct watched *watched, const struct watcher_options *options);

#endif

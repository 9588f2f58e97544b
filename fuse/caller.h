/* What /proc says of the thread that waits for a request. Any thread; it reads one small file. */
#ifndef CAIRN_FUSE_CALLER_H
#define CAIRN_FUSE_CALLER_H

#include <stdbool.h>
#include <sys/types.h>

/* SIGKILL is pending. The kernel turns each signal that ends a process without a core into that.
 * False for a thread that is not to be seen from here (pid 0). */
bool caller_is_dying(pid_t pid);
/* Its program has this name. */
bool caller_is_named(pid_t pid, const char *name);

#endif

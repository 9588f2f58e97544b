/* Work in other processes. They inherit no descriptors, and die with the driver. Any thread; the
 * functions block. */
#ifndef CAIRN_SERVICES_CSI_CHILD_H
#define CAIRN_SERVICES_CSI_CHILD_H

#include <stddef.h>

#include "common/base/err.h"

/* Runs fn(state) in a child, and copies `state` back; size <= PIPE_BUF. The other threads may hold
 * locks, so `fn` may only make system calls. False if the time is up, as with a mount that hangs.
 * The child is then killed, and so makes no further call. */
bool child_call(void (*fn)(void *state), void *state, size_t size, unsigned limit_ms);

/* Runs a program of the PATH, and returns its exit status, or -1. `why` gets its first message.
 * `variable` is "NAME=VALUE" for the program's environment, or NULL. */
int child_run(const char *const *argv, const char *variable, struct err_text *why);

#endif

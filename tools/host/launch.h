/* Programs that go on in the background: starting one and waiting until it serves, finding it again
 * by its pid file, stopping it. One thread. Every function that can fail says why. */
#ifndef CAIRN_TOOLS_HOST_LAUNCH_H
#define CAIRN_TOOLS_HOST_LAUNCH_H

#include <sys/types.h>

#include "common/base/err.h"

struct launch {
    const char *name;    /* for people: m1 */
    const char *program; /* a path, or a name to be looked for in PATH */
    const char *const *argv;
    const char *mark; /* the word of argv by which the process is known */
    const char *log, *pid_file;
    uid_t user; /* it runs as these; 0: as the caller */
    gid_t group;
    bool (*is_ready)(void *arg); /* NULL: wait for READY=1 on NOTIFY_SOCKET */
    void *arg;
};

/* The process id, or 0 when it is not running: a left-over pid file does not count. */
pid_t launch_pid(const struct launch *l);
/* Starts the program, which must not be running, and waits until it serves. On failure `why` has
 * the last line of its log. */
int launch_start(const struct launch *l, struct err_text *why);
/* Sends the signal and waits until the process is gone, at most limit_ms (-ERR_TIMEOUT). */
int launch_stop(const struct launch *l, int signal_number, unsigned limit_ms, struct err_text *why);
/* Unsets all CAIRN_ variables. Call it before the exec of a daemon, so that they do not override
 * its configuration file. */
void launch_forget_environment(void);

#endif

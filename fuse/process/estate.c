/* Passes ledger and anchor from one program to the next. */
#include "fuse/process/estate.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* An argument, because a release without succession refuses that. It would overlook a variable, and
 * wait for its own mount point. */
#define FOLLOW "--follow="

static void set_inherited(const struct estate *e, int served, bool is_inherited)
{
    const int fds[] = {e->ledger_fd, e->anchor.holder, e->anchor.lifeline, served};
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        if (fds[i] >= 0)
            (void)fcntl(fds[i], F_SETFD, is_inherited ? 0 : FD_CLOEXEC);
}

bool estate_init(struct estate *e, int argc, char **argv)
{
    int *const fds[] = {&e->ledger_fd, &e->anchor.holder, &e->anchor.lifeline, &e->served};
    char *last = argv[argc - 1];
    *e = (struct estate){.argc = argc, .argv = argv, .served = -1};
    if (argc < 2 || strncmp(last, FOLLOW, strlen(FOLLOW)) != 0)
        return false;
    char *at = last + strlen(FOLLOW);
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        *fds[i] = (int)strtol(at, &at, 10);
    memset(last, 0, strlen(last)); /* `ps` shows the mount as before */
    e->argc--;
    set_inherited(e, e->served, false);
    return true;
}

int estate_create(struct estate *e)
{
    (void)!readlink("/proc/self/exe", e->process.program, sizeof e->process.program - 1);
    e->ledger_fd = ledger_make(SUCCESSION_FORMAT);
    return e->ledger_fd < 0 ? e->ledger_fd : anchor_create(&e->anchor);
}

bool estate_open(struct estate *e)
{
    struct ledger_record record;
    e->ledger = ledger_open(e->ledger_fd, SUCCESSION_FORMAT);
    if (e->ledger && ledger_find(e->ledger, KEPT_PROCESS, 0, &record))
        ledger_head(&record, &e->process, sizeof e->process);
    return e->ledger != NULL;
}

void estate_keep(const struct estate *e)
{
    LEDGER_PUT(e->ledger, KEPT_PROCESS, 0, &e->process);
}

void estate_clear(const struct estate *e)
{
    for (unsigned kind = KEPT_PROCESS + 1; kind < LEDGER_KINDS; kind++)
        ledger_drop_all(e->ledger, kind);
}

pid_t estate_start_trial(const struct estate *e)
{
    char format[16], origin[24];
    (void)snprintf(format, sizeof format, "%d", SUCCESSION_FORMAT);
    (void)snprintf(origin, sizeof origin, "%" PRIu64, e->process.origin);
    pid_t child = fork();
    if (child != 0)
        return child;
    int log = open(e->process.log_file, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (log >= 0)
        (void)dup2(log, STDERR_FILENO);
    execl(e->process.program, "cairn-trial", ESTATE_TRIAL, format, origin, e->process.cluster,
          (char *)NULL);
    _exit(127);
}

int estate_exec(const struct estate *e, int served)
{
    char follow[64], **argv = xcalloc((size_t)e->argc + 2, sizeof *argv);
    (void)snprintf(follow, sizeof follow, FOLLOW "%d %d %d %d", e->ledger_fd, e->anchor.holder,
                   e->anchor.lifeline, served);
    memcpy(argv, e->argv, (size_t)e->argc * sizeof *argv);
    argv[e->argc] = follow;
    set_inherited(e, served, true);
    execv(e->process.program, argv);
    int error = errno;
    set_inherited(e, served, false);
    free(argv);
    return error;
}

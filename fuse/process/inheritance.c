/* Passes the ledger and the anchor from one program to the next. The anchor is a pair of sockets
 * that keeps the kernel's connection open (anchor.h).
 *
 * This file starts three kinds of process:
 *   - A *trial* of the installed program before a handover, with a small ledger of its own.
 *   - A successor, by exec. It gets the original arguments, and a last one with the numbers of the
 *     inherited descriptors: "--follow=LEDGER HOLDER LIFELINE SERVED".
 *   - A new supervisor, in the same way with "--supervise=". */
#include "fuse/process/inheritance.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* The descriptors are in an argument, because a release without succession then refuses to start.
 * It would overlook an environment variable, and wait for its own mount point. */
#define FOLLOW "--follow="
/* Like FOLLOW, but the last descriptor is a pidfd of the mount's process. The mount point follows,
 * because the supervisor cannot read it from a ledger that is in use. */
#define SUPERVISE "--supervise="

static void set_inherited(const struct inheritance *e, int served, bool is_inherited)
{
    const int fds[] = {e->ledger_fd, e->anchor.holder, e->anchor.lifeline, served};
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        if (fds[i] >= 0)
            (void)fcntl(fds[i], F_SETFD, is_inherited ? 0 : FD_CLOEXEC);
}

bool inheritance_init(struct inheritance *e, int argc, char **argv)
{
    char *last = argv[argc - 1];
    bool supervises = strncmp(last, SUPERVISE, strlen(SUPERVISE)) == 0;
    int *own = supervises ? &e->watched : &e->served;
    int *const fds[] = {&e->ledger_fd, &e->anchor.holder, &e->anchor.lifeline, own};
    *e = (struct inheritance){.argc = argc, .argv = argv, .served = -1, .watched = -1};
    if (argc < 2 || (!supervises && strncmp(last, FOLLOW, strlen(FOLLOW)) != 0))
        return false;
    char *at = strchr(last, '=') + 1;
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        *fds[i] = (int)strtol(at, &at, 10);
    if (supervises)
        (void)snprintf(e->process.mount_point, sizeof e->process.mount_point, "%s", at);
    memset(last, 0, strlen(last)); /* `ps` shows the mount as before */
    e->argc--;
    set_inherited(e, *own, false);
    return true;
}

int inheritance_create(struct inheritance *e)
{
    (void)!readlink("/proc/self/exe", e->process.program, sizeof e->process.program - 1);
    e->ledger_fd = ledger_make(SUCCESSION_FORMAT);
    return e->ledger_fd < 0 ? e->ledger_fd : anchor_create(&e->anchor);
}

bool inheritance_open(struct inheritance *e)
{
    struct ledger_record record;
    e->ledger = ledger_open(e->ledger_fd, SUCCESSION_FORMAT);
    if (e->ledger && ledger_find(e->ledger, KEPT_PROCESS, 0, &record))
        ledger_head(&record, &e->process, sizeof e->process);
    return e->ledger != NULL;
}

void inheritance_keep(const struct inheritance *e)
{
    LEDGER_PUT(e->ledger, KEPT_PROCESS, 0, &e->process);
}

void inheritance_clear(const struct inheritance *e)
{
    for (unsigned kind = KEPT_PROCESS + 1; kind < LEDGER_KINDS; kind++)
        if (kind != KEPT_KEY)
            ledger_drop_all(e->ledger, kind);
}

/* The trial cannot read a ledger that is in use. So it gets one of its own, with the records that
 * lead to the cluster, and with the mount's arguments. Returns its descriptor, or -errno. */
static int make_trial_ledger(const struct inheritance *e)
{
    static const unsigned kinds[] = {KEPT_ADDRESSES, KEPT_KEY};
    struct ledger_record record;
    int fd = ledger_make(SUCCESSION_FORMAT);
    struct ledger *copy = fd < 0 ? NULL : ledger_open(fd, SUCCESSION_FORMAT);
    if (!copy)
        return fd;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        if (ledger_find(e->ledger, kinds[i], 0, &record))
            ledger_put(copy, kinds[i], 0, record.head, record.tail);
    for (int i = 0; i < e->argc; i++)
        ledger_put(copy, KEPT_PROCESS, (uint64_t)i + 1, slice_of(NULL, 0),
                   slice_of(e->argv[i], strlen(e->argv[i]) + 1));
    ledger_close(copy);
    return fd;
}

struct ledger *inheritance_trial_ledger(void)
{
    return ledger_open(STDIN_FILENO, SUCCESSION_FORMAT);
}

char **inheritance_trial_arguments(struct ledger *ledger, int *ret_count)
{
    struct ledger_record record;
    char **words = NULL;
    int count = 0;
    while (ledger_find(ledger, KEPT_PROCESS, (uint64_t)count + 1, &record)) {
        words = xrealloc(words, ((size_t)count + 1) * sizeof *words);
        words[count++] = xstrdup((const char *)record.tail.data);
    }
    *ret_count = count;
    return words;
}

pid_t inheritance_start_trial(const struct inheritance *e)
{
    char format[16], origin[24];
    (void)snprintf(format, sizeof format, "%d", SUCCESSION_FORMAT);
    (void)snprintf(origin, sizeof origin, "%" PRIu64, e->process.origin);
    int ledger_fd = make_trial_ledger(e);
    pid_t child = fork();
    if (child != 0 && ledger_fd >= 0)
        close(ledger_fd);
    if (child != 0)
        return child;
    if (ledger_fd >= 0)
        (void)dup2(ledger_fd, STDIN_FILENO);
    int log = open(e->process.log_file, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (log >= 0)
        (void)dup2(log, STDERR_FILENO);
    execl(e->process.program, "cairn-trial", INHERITANCE_TRIAL, format, origin, e->process.cluster,
          (char *)NULL);
    _exit(127);
}

/* The caller frees the array. */
static char **arguments_with(const struct inheritance *e, char *last)
{
    char **argv = xcalloc((size_t)e->argc + 2, sizeof *argv);
    memcpy(argv, e->argv, (size_t)e->argc * sizeof *argv);
    argv[e->argc] = last;
    return argv;
}

int inheritance_exec(const struct inheritance *e, int served)
{
    char follow[64] = "", **argv = arguments_with(e, follow);
    (void)snprintf(follow, sizeof follow, FOLLOW "%d %d %d %d", e->ledger_fd, e->anchor.holder,
                   e->anchor.lifeline, served);
    set_inherited(e, served, true);
    execv(e->process.program, argv);
    int error = errno;
    set_inherited(e, served, false);
    free(argv);
    return error;
}

/* It runs /proc/self/exe, because the installed program may be broken, or older. */
pid_t inheritance_start_supervisor(const struct inheritance *e)
{
    char last[64 + OPTIONS_PATH_SIZE];
    sigset_t none;
    int self = (int)syscall(SYS_pidfd_open, getpid(), 0);
    if (self < 0)
        return -1;
    (void)snprintf(last, sizeof last, SUPERVISE "%d %d %d %d%s", e->ledger_fd, e->anchor.holder,
                   e->anchor.lifeline, self, e->process.mount_point);
    char **argv = arguments_with(e, last);
    pid_t child = fork();
    if (child == 0) {
        (void)sigemptyset(&none);
        (void)sigprocmask(SIG_SETMASK, &none, NULL);
        set_inherited(e, self, true);
        execv("/proc/self/exe", argv);
        _exit(127);
    }
    free(argv);
    close(self);
    return child;
}

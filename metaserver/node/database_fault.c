/* The end of a process whose database can no longer be believed (R31): it executes its program
 * again, and that start rebuilds the database. Nothing is lost: checkpoint and log are the truth.
 *
 * The store says when it finds damage. But LMDB may crash or loop before it returns. And it reads
 * through a mapping, so a page that the disk does not give arrives as SIGBUS.
 *
 * A thread of its own does the restart. The one that met the damage may be in a signal handler or
 * in an endless loop, or have a priority that the new process must not inherit.
 *
 * kv_lmdb_steps is a counter of each thread that is odd while the thread is inside a call of
 * LMDB. So a crash with an odd counter is LMDB's. And if the loop's counter stays at one odd
 * value for CALL_CPU_MAX_MS of processor time, LMDB is in an endless loop.
 *
 * A process whose write has found the disk full restarts in the same way (R21). RESTART_VARIABLE
 * tells the next start that it follows a restart, so that it keeps trying while space is short.
 *
 * The *mark* is the file that lets the next start trust the database. Removing it forces the
 * rebuild. */
#include "config.h"
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/log.h"
#include "metaserver/fs/db/kv.h"
#include "metaserver/node/metaserver.h"

enum {
    PATH_SIZE = 4096,
    CALL_CPU_MAX_MS = 5000, /* of one call of LMDB; the largest commit takes under a second */
    LIFE_MIN_MS = 500,      /* a disk that spoils each new database must not cause a busy loop */
    SPACE_PAUSE_MS = 2000,  /* as RestartSec of the service */
    EXIT_DISK = 3,          /* systemd does not start it again */
};

#define RESTART_VARIABLE "_CAIRN_RESTARTED"

static const char no_space[] = "the disk is full";
static const int crashes[] = {SIGBUS, SIGSEGV, SIGFPE, SIGILL, SIGABRT};
enum { CRASH_COUNT = sizeof crashes / sizeof crashes[0] };

/* What the handler needs: there is one metaserver in a process. */
static struct {
    char mark[PATH_SIZE], dir[PATH_SIZE], program[PATH_SIZE];
    char **argv;
    struct sigaction before[CRASH_COUNT];
    const _Atomic uint64_t *loop_steps;
    clockid_t loop_clock;
    uint64_t began_ms;
    atomic_bool may_restart;
    bool has_restarted;
    const char *_Atomic what;
    sem_t found;
} fault;

void meta_distrust_database(void)
{
    (void)unlink(fault.mark); /* without it the database is not trusted */
}

void meta_restart_by_damage(bool may_restart)
{
    fault.may_restart = may_restart;
}

/* ---- the thread that restarts ---- */

static uint64_t clock_ms(clockid_t clock)
{
    struct timespec now = {0};
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Returns the text for the log when a thread reports damage, or when the loop hangs in LMDB. A
 * hang is measured in processor time, so a call that waits for a slow disk does not count. */
static const char *wait_for_damage(void)
{
    for (uint64_t seen = 0, since_ms = 0;;) {
        struct timespec until;
        (void)clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec++;
        if (sem_clockwait(&fault.found, CLOCK_MONOTONIC, &until) == 0)
            return fault.what;
        uint64_t steps = *fault.loop_steps, now_ms = clock_ms(fault.loop_clock);
        if (steps != seen || steps % 2 == 0) {
            seen = steps;
            since_ms = now_ms;
        } else if (now_ms - since_ms > CALL_CPU_MAX_MS)
            return "error=ERR_CORRUPT: a database operation is hanging";
    }
}

/* Returns when the process may restart because of damage, and ends it if it may not. */
static void report_damage(const char *what)
{
    bool restarts = fault.may_restart;
    meta_distrust_database();
    log_error("meta.database",
              "%s, in %s: %s rebuilds the database from the checkpoint and the log", what,
              fault.dir, restarts ? "restarting, which" : "exiting; the next start");
    if (!restarts)
        _exit(EXIT_DISK);
}

/* The loop's signals stay blocked across execv, and a start that fails again never reads them. */
static void exit_if_told_to_stop(void)
{
    sigset_t pending;
    CHECK(sigpending(&pending) == 0);
    if (sigismember(&pending, SIGTERM) != 1 && sigismember(&pending, SIGINT) != 1)
        return;
    log_info("meta.stopped", "clean=0");
    _exit(0);
}

static void *watch(void *arg)
{
    const char *what = wait_for_damage();
    if (what == no_space)
        log_error("meta.space", "%s under %s: restarting until you free some space", what,
                  fault.dir);
    else
        report_damage(what);
    uint64_t life_min_ms = what == no_space ? SPACE_PAUSE_MS : LIFE_MIN_MS;
    uint64_t life_ms = clock_ms(CLOCK_MONOTONIC) - fault.began_ms;
    if (life_ms < life_min_ms)
        (void)usleep((useconds_t)(life_min_ms - life_ms) * 1000);
    meta_distrust_database(); /* another thread may have written the mark meanwhile */
    exit_if_told_to_stop();
    (void)execv(fault.program, fault.argv);
    (void)execv("/proc/self/exe", fault.argv); /* an upgrade has removed it */
    log_error("meta.database", "cannot execute %s: %s: exiting", fault.program, strerror(errno));
    _exit(1);
    return arg;
}

/* ---- the thread that meets the damage ---- */

/* Wakes the thread that restarts, and never returns. */
[[noreturn]] static void end(const char *what)
{
    fault.what = what;
    (void)sem_post(&fault.found);
    for (;;)
        (void)pause();
}

/* A crash elsewhere, or a signal of another process, takes its usual course. But LMDB may have
 * overwritten the heap and returned, so no crash leaves the database trusted. */
static void on_crash(int signal_number, siginfo_t *info, void *context)
{
    (void)context;
    /* A positive si_code means that the kernel has raised the signal for a fault of this thread. */
    bool is_own = info->si_code > 0 || info->si_pid == getpid();
    if (is_own && signal_number == SIGBUS)
        end("error=SIGBUS: cannot read a database page");
    if (is_own && *kv_lmdb_steps() % 2 == 1)
        end("error=ERR_CORRUPT: a database operation crashed");
    if (is_own)
        meta_distrust_database();
    for (unsigned i = 0; i < CRASH_COUNT; i++)
        (void)sigaction(crashes[i], &fault.before[i], NULL);
    if (info->si_code <= 0) /* a fault comes again by itself */
        (void)raise(signal_number);
}

void meta_end_by_damage(void)
{
    end("error=ERR_CORRUPT: the database is corrupt");
}

void meta_restart_for_space(void)
{
    end(no_space);
}

bool meta_has_restarted(void)
{
    return fault.has_restarted;
}

/* Ends the process if a request has met damage, unless this process has already rebuilt the
 * database. Then the damage is in the checkpoint or the log too, and restarts would never end. */
void meta_note_status(const struct metaserver *m, int status)
{
    if (status == -ERR_CORRUPT && !m->is_built_anew)
        meta_end_by_damage();
}

void meta_catch_faults(const char *data, char **argv)
{
    pthread_t thread;
    struct sigaction action = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO};
    int mark = snprintf(fault.mark, sizeof fault.mark, "%s/" META_MARK_NAME, data);
    int dir = snprintf(fault.dir, sizeof fault.dir, "%s/database", data);
    CHECK(mark < PATH_SIZE && dir < PATH_SIZE);
    if (readlink("/proc/self/exe", fault.program, sizeof fault.program - 1) < 0)
        (void)snprintf(fault.program, sizeof fault.program, "%s", argv[0]);
    fault.argv = argv;
    fault.has_restarted = getenv(RESTART_VARIABLE) != nullptr;
    CHECK(setenv(RESTART_VARIABLE, "1", 1) == 0);
    fault.began_ms = clock_ms(CLOCK_MONOTONIC);
    fault.loop_steps = kv_lmdb_steps();
    CHECK(pthread_getcpuclockid(pthread_self(), &fault.loop_clock) == 0);
    CHECK(sem_init(&fault.found, 0, 0) == 0);
    CHECK(pthread_create(&thread, NULL, watch, NULL) == 0 && pthread_detach(thread) == 0);
    kv_lmdb_catch_damage(meta_end_by_damage);
    for (unsigned i = 0; i < CRASH_COUNT; i++)
        CHECK(sigaction(crashes[i], &action, &fault.before[i]) == 0);
}

void meta_end_diverged(const struct metaserver *m, uint64_t index)
{
    meta_distrust_database();
    log_error("meta.diverged",
              "index=%llu: this metaserver's state has diverged from the others; the next start "
              "rebuilds it from the checkpoint and the log. If the metaserver exits again, move %s "
              "aside and restart it to resync from the others",
              (unsigned long long)index, m->options.data);
    checkpointer_drop_newest(m); /* only the older one has been compared */
    abort();
}

#include "config.h"
#include "tests/sim/cluster/points.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"

#define LASTING_US                                                                \
    (12 * SECOND) /* longer than any call may wait while the others have a quorum \
                   */
#define REACTION_US (2 * SECOND)
enum { SAMPLE_STRIDE = 61, SECOND_KILL_CALLS_MAX = 50, INTERRUPTIONS_MAX = 5, ERRORS_MAX = 8 };

enum harm { HARM_KILL, HARM_TEAR, HARM_ERROR, HARMS };

static const int errors_of[][ERRORS_MAX] = {
    [DISK_OPEN] = {EIO, ENOSPC, EROFS, EDQUOT, EINTR, EMFILE, ENOMEM},
    [DISK_READ] = {EIO, DISK_SHORT, EINTR, ENOMEM},
    [DISK_WRITE] = {EIO, ENOSPC, EROFS, EDQUOT, DISK_SHORT, EINTR, ENOMEM},
    [DISK_RESIZE] = {EIO, ENOSPC, EROFS, EDQUOT, EINTR},
    [DISK_NAME] = {EIO, ENOSPC, EROFS, EDQUOT, EINTR, EMFILE, ENOMEM},
    [DISK_WRITE_OUT] = {EIO, ENOSPC, ENOMEM},
    [DISK_FLUSH] = {EIO, ENOSPC, EROFS, EDQUOT, EINTR, ENOMEM},
    [DISK_QUERY] = {EIO, EINTR, ENOMEM},
};

static struct {
    struct story *story;
    struct daemon *victim;
    char directory[TEXT_SIZE];
    unsigned count, chosen_count;
    bool has_ended, has_struck;
    unsigned calls_until_kill; /* 0 = no kill is due */
    struct world_timer kill;
} points;

/* The error that a child suffers. */
static struct {
    struct process *process;
    enum disk_call_kind kind;
    int number;
    unsigned calls_left;
    bool lasts;
    bool must_end, must_be_logged; /* the process, and the error */
} error;

/* ---- kills ---- */

static bool changes(const struct disk_call *call)
{
    return call->kind == DISK_WRITE || call->kind == DISK_RESIZE || call->kind == DISK_NAME ||
           call->kind == DISK_FLUSH;
}

static void on_kill(void *process)
{
    process_signal(process, SIGKILL);
}

static void kill_caller_after(uint64_t delay_us)
{
    points.kill.fn = on_kill;
    points.kill.arg = process_self();
    world_timer_start(&points.kill, world_now_us() + delay_us);
}

static void kill_caller(void)
{
    kill_caller_after(0);
    world_sleep_us(MS);
}

/* ---- errors ---- */

/* R19: after a failed flush of the log, nothing tells what the disk holds. */
static bool flushes_the_log(const struct disk_call *call)
{
    const char *name = strrchr(call->path, '/');
    return call->kind == DISK_FLUSH &&
           (strncmp(name, "/log-", 5) == 0 || strcmp(name, "/vote") == 0);
}

static bool names_the_directory(const char *output)
{
    for (const char *at = output; (at = strstr(at, points.directory)) != NULL; at++) {
        const char *line = at;
        while (line > output && line[-1] != '\n')
            line--;
        if (strncmp(line, "cairn-metaserver: ", 18) == 0 ||
            memmem(line, (size_t)(at - line), " error ", 7))
            return true;
    }
    return false;
}

static void judge_survivor(const struct daemon *d)
{
    if (error.must_end)
        world_fail("the metaserver goes on after a failed flush of its log");
    if (error.must_be_logged && !daemon_has_logged(d, " log.spare_failed ") &&
        !daemon_has_logged(d, " checkpoint.failed ") && !daemon_has_logged(d, " meta.figures ") &&
        !daemon_has_logged(d, " snapshot.fetch_failed "))
        world_fail("the metaserver does not log a failed flush");
}

/* The daemon cannot withdraw its trust in the database if it cannot remove a file. */
static void judge_exit(const struct daemon *d, int status)
{
    if (status == 0 || !names_the_directory(process_output(d->process)))
        world_fail("the metaserver exits with status %d, and no error names its directory: %s",
                   status, process_output(d->process));
    if (!daemon_has_logged(d, " meta.disk_failed ") || error.kind == DISK_NAME)
        return;
    for (uint64_t started_us = d->started_us; d->started_us == started_us;)
        world_sleep_us(MS);
    while (daemon_runs(d) && !daemon_has_logged(d, " meta.start "))
        world_sleep_us(MS);
    if (daemon_runs(d) && !daemon_has_logged(d, " database.rebuild "))
        world_fail("the metaserver trusts the database on a disk that has failed");
}

/* R21: after a lack of space the process executes itself, which must be as good as an exit. */
static void judge_restart(const struct daemon *d)
{
    while (d->process == error.process && daemon_runs(d)) {
        const char *after = strstr(process_output(d->process), " meta.disk_failed ");
        if (!strstr(after, " meta.start ")) {
            world_sleep_us(MS);
            continue;
        }
        if (error.kind != DISK_NAME && !strstr(after, " database.rebuild "))
            world_fail("the metaserver trusts the database on a disk that was full");
        return;
    }
}

/* A drill may stop or kill the process meanwhile. */
static void attend_error(void *arg)
{
    struct daemon *d = arg;
    int status = process_wait(error.process, error.calls_left > 0 ? LASTING_US : MS);
    error.calls_left = 0;
    if (status == PROCESS_RUNS)
        status = process_wait(error.process, REACTION_US);
    d->may_exit = false;
    bool lacks_space = error.number == ENOSPC || error.number == EDQUOT;
    if (status == PROCESS_RUNS && lacks_space && daemon_has_logged(d, " meta.disk_failed "))
        judge_restart(d);
    else if (status == PROCESS_RUNS)
        judge_survivor(d);
    else if (d->is_wanted)
        judge_exit(d, status);
    error.lasts = false;
}

/* A recovery gets one error, and its drill judges the outcome. Callers may repeat an interrupted
 * call for ever. */
static int begin_error(const struct disk_call *call)
{
    struct daemon *d = points.victim;
    while (error.number == 0)
        error.number = errors_of[call->kind][world_below(ERRORS_MAX)];
    world_note("the error is %s", error.number == DISK_SHORT ? "SHORT" : strerror(error.number));
    if (process_self() != d->process)
        return error.number;
    error.process = d->process;
    error.kind = call->kind;
    error.calls_left = !world_one_in(3) ? 0 : error.number == EINTR ? INTERRUPTIONS_MAX : UINT_MAX;
    error.must_end = flushes_the_log(call);
    /* A lack of space is logged only if it lasts. A lost mark only costs a rebuild. */
    error.must_be_logged = call->kind == DISK_FLUSH && error.number != ENOSPC &&
                           error.number != EDQUOT && daemon_has_logged(d, " meta.start ") &&
                           !strstr(call->path, "/database.state");
    error.lasts = d->may_exit = true;
    world_spawn(attend_error, d);
    return error.number;
}

/* ---- points ---- */

static bool is_chosen(void)
{
    struct story *story = points.story;
    unsigned stride = story->stride != 0 ? story->stride : SAMPLE_STRIDE;
    points.count++;
    if (story->cut == 0 && (points.count + story->seed) % stride == 0) {
        points.chosen_count++;
        story->cut = points.count;
        if (story_fork())
            story->cut = 0;
    }
    return points.count == story->cut;
}

static int strike(enum harm harm, const struct disk_call *call)
{
    world_note("POINT %u: harm %d, call of kind %d to %s", points.count, harm, call->kind,
               call->path);
    points.has_struck = true;
    if (harm == HARM_ERROR)
        return begin_error(call);
    if (world_one_in(2))
        points.calls_until_kill = (unsigned)world_between(1, SECOND_KILL_CALLS_MAX);
    if (harm == HARM_TEAR) {
        kill_caller_after(DISK_SHORT_US / 2);
        return DISK_SHORT;
    }
    kill_caller();
    return 0;
}

static int go_on_harming(const struct disk_call *call)
{
    if (!points.has_ended && points.kill.place == 0 && points.calls_until_kill > 0 &&
        changes(call) && --points.calls_until_kill == 0)
        kill_caller();
    if (error.calls_left == 0 || call->kind != error.kind)
        return 0;
    error.calls_left--;
    error.must_end |= flushes_the_log(call);
    return error.number;
}

static int on_disk_call(void *arg, const struct disk_call *call)
{
    const bool applies[HARMS] = {[HARM_KILL] = changes(call),
                                 [HARM_TEAR] = call->kind == DISK_WRITE && call->size > DISK_PAGE,
                                 [HARM_ERROR] = true};
    (void)arg;
    if (strncmp(call->path, points.directory, strlen(points.directory)) != 0)
        return 0;
    if (points.has_struck)
        return go_on_harming(call);
    for (enum harm harm = 0; harm < HARMS && !points.has_ended; harm++)
        if (applies[harm] && is_chosen())
            return strike(harm, call);
    return 0;
}

void points_init(struct story *story)
{
    points.story = story;
}

void points_begin(struct machine *server)
{
    points.victim = &server->daemons[METASERVER];
    (void)snprintf(points.directory, sizeof points.directory, "/var/lib/cairn/m%u",
                   server->meta_id);
    server->system.disk->fault = on_disk_call;
    server->system.disk->fails_queries = true;
}

void points_end(void)
{
    points.has_ended = true;
    if (points.chosen_count == 0 && !points.has_struck)
        world_fail("none of the %u points was chosen", points.count);
}

bool points_have_struck(void)
{
    return points.has_struck;
}

bool points_error_lasts(void)
{
    return error.lasts;
}

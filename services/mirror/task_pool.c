/* Runs jobs that work on both clusters of a mirror (task_pool.h). A *task* is a coroutine on the
 * loop of the standby's client (common/net/task.h).
 *
 * task_pool_run blocks while the loop does this:
 * 1. `start` creates the tasks' shared state, and a timer.
 * 2. first_task connects to the source, and runs c->main. Each job that is added starts another
 *    worker task, up to TASKS_MAX. A worker ends when the stack of jobs is empty.
 * 3. `end` destroys the tasks, and lets task_pool_run return.
 *
 * Meanwhile the timer notices signals, shows the progress, and reports it to the standby's
 * leader. */
#include "services/mirror/task_pool.h"

#include <unistd.h>

#include "common/base/check.h"
#include "admin/text/text.h"

#include "common/base/banned.h"

enum {
    TASKS_MAX = 128,
    TICK_MS = 200,
    SHOW_MS = 500,
    REPORT_MS = 10000, /* also between the lines in a log */
};

/* ---- jobs ---- */

static void work(void *arg)
{
    struct task_pool *c = arg;
    while (!list_empty(&c->jobs)) {
        struct task_pool_job *job = CONTAINER_OF(c->jobs.next, struct task_pool_job, node);
        list_remove(&job->node);
        job->run(c, job);
    }
    if (--c->running == 0)
        task_wake(c->main_task);
}

void task_pool_add(struct task_pool *c, struct task_pool_job *take_job)
{
    list_prepend(&c->jobs, &take_job->node);
    if (c->running < TASKS_MAX) {
        c->running++;
        task_start(c->tasks, work, c);
    }
}

int task_pool_wait(struct task_pool *c)
{
    CHECK(task_self(c->tasks) == c->main_task); /* a job would wait for itself */
    while (c->running > 0)
        task_wait(c->tasks);
    CHECK(list_empty(&c->jobs));
    return task_pool_stopped_by(c);
}

/* ---- progress ---- */

static void on_reported(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    (void)arg, (void)status, (void)code, (void)body, (void)detail; /* another report follows */
}

static void report(struct task_pool *c, uint64_t now_ms)
{
    const struct copy_counts *n = c->counts;
    uint64_t ms = now_ms - c->rate.samples[0].at_ms;
    struct bytes body = {0};
    message_encode(
        &body,
        MESSAGE(mirror_progress, .bytes_done = n->bytes_done,
                .bytes_found = n->bytes_found > n->bytes_done ? n->bytes_found : n->bytes_done + 1,
                .bytes_per_s = ms ? (n->bytes_done - c->rate.samples[0].bytes) / ms * 1000 : 0));
    client_leader_call(c->to.client, MSG_mirror_progress, bytes_slice(&body), on_reported, NULL);
    bytes_release(&body);
    c->reported_ms = now_ms;
}

static void on_tick(void *arg)
{
    struct task_pool *c = arg;
    char text[REPORT_SIZE];
    uint64_t now_ms = loop_now_ms();
    unsigned columns = text_terminal_width(STDERR_FILENO);
    if (run_is_interrupted())
        copy_stop(c->copy, -ERR_INTERRUPTED);
    report_sample(&c->rate, c->counts, now_ms);
    if (c->reports_progress && now_ms >= c->reported_ms + REPORT_MS)
        report(c, now_ms);
    if (c->shows_progress && now_ms >= c->shown_ms + (columns ? SHOW_MS : REPORT_MS)) {
        report_progress(c->counts, &c->rate, now_ms, columns > 1 ? columns - 1 : REPORT_SIZE, text);
        report_show(text);
        c->shown_ms = now_ms;
    }
    loop_timer_start_ms(&c->tick, TICK_MS);
}

/* ---- start and end ---- */

/* Once the last task has left its stack. */
static void end(void *arg)
{
    struct task_pool *c = arg;
    loop_timer_stop(&c->tick);
    tasks_destroy(c->tasks);
    blocking_done(c->call, c->status);
}

/* The source's client has no cache, because a mirror's key sees the roots of exports in
 * snapshots, unlike other clients. It does not read ahead, because transfer/patch.c limits the
 * bytes in flight to what the link can take. */
static void first_task(void *arg)
{
    struct task_pool *c = arg;
    struct client_options options = {.cluster = c->source, .no_cache = true, .read_ahead_bytes = 1};
    c->main_task = task_self(c->tasks);
    c->status = side_cluster_connect(&c->from, &c->to, &options, &c->why);
    if (c->status == 0) {
        c->main(c);
        c->status = task_pool_stopped_by(c);
    }
    CHECK(c->running == 0); /* no job changes the tree after task_pool_run has returned */
    side_cluster_disconnect(&c->from);
    loop_post(client_loop(c->to.client), end, c);
}

static void start(struct blocking_call *call, struct client *standby, void *arg)
{
    static const struct client_caller root = {.uid = 0};
    struct task_pool *c = arg;
    c->tasks = tasks_create(client_loop(standby), 0);
    c->call = call;
    c->shown_ms = c->reported_ms = loop_now_ms();
    c->rate.count = 0;
    list_init(&c->jobs);
    side_cluster_init(&c->to, c->tasks, standby, &root);
    c->copy = copy_create(c->tasks, c->rate_max);
    c->counts = copy_progress(c->copy);
    loop_timer_init(&c->tick, client_loop(standby), on_tick, c);
    loop_timer_start_ms(&c->tick, TICK_MS);
    task_start(c->tasks, first_task, c);
}

int task_pool_run(struct task_pool *c, struct blocking_client *standby)
{
    int status = blocking_run(standby, start, c);
    if (c->shows_progress)
        report_show("");
    c->bytes_done = c->counts->bytes_done;
    copy_destroy(c->copy);
    c->copy = NULL;
    c->counts = NULL;
    return status;
}

/* Tasks that work on both clusters of a mirror at once, on the loop of the standby's client. They
 * take their jobs from a stack, so a walk goes depth first. */
#ifndef CAIRN_SERVICES_MIRROR_TASK_POOL_H
#define CAIRN_SERVICES_MIRROR_TASK_POOL_H

#include "client/api/blocking.h"
#include "transfer/transfer.h"

struct task_pool;
struct task_pool_job {
    struct list node;
    void (*run)(struct task_pool *c,
                struct task_pool_job *take_job); /* also after the pool has stopped */
};

struct task_pool {
    /* The caller's. */
    const char *source;                    /* cluster */
    uint64_t rate_max;                     /* bytes a second; 0 = no limit */
    bool shows_progress, reports_progress; /* on standard error; to the standby's leader */
    void (*main)(struct task_pool *c);     /* the first task. It ends with task_pool_wait */

    /* For the tasks. */
    struct side from, to;
    struct tasks *tasks;
    struct bulk_copy *copy;     /* has the rate limit, and the error that stops the pool */
    struct copy_counts *counts; /* of `copy` */
    struct err_text why;        /* of that error; may be empty */

    /* After task_pool_run: its result, and the bytes that it has compared or copied. */
    int status;
    uint64_t bytes_done;

    /* task_pool.c's. */
    struct blocking_call *call;
    struct task *main_task;
    struct list jobs;
    unsigned running;
    struct loop_timer tick;
    struct report_rate rate;
    uint64_t shown_ms, reported_ms;
};

/* Connects to the source, and runs c->main. Blocks. Returns the error that has ended the work; a
 * signal gives -ERR_INTERRUPTED after run_catch_signals. */
int task_pool_run(struct task_pool *c, struct blocking_client *standby);

/* ---- in the tasks ---- */

void task_pool_add(struct task_pool *c, struct task_pool_job *take_job);
/* Only in c->main: waits until all jobs have ended. Returns task_pool_stopped_by. */
int task_pool_wait(struct task_pool *c);

/* The error that has stopped the pool (copy_stop); 0 = it continues. */
static inline int task_pool_stopped_by(const struct task_pool *c)
{
    return copy_stopped_by(c->copy);
}

#endif

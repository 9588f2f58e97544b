/* Bulk jobs (bulk.h), on a worker pool that belongs to the loop.
 *
 * The pool cannot take a work back. So it gets a *ticket*, which points to the job, and may outlive
 * it. Whoever runs the job holds the ticket's lock meanwhile. So once the loop has that lock, the
 * job has either ended or not begun, and the loop can run it itself, or cut the ticket off. The
 * loop never waits for a job that is only queued. */
#define _GNU_SOURCE /* sched_getaffinity */
#include "common/net/bulk.h"

#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/clamp.h"
#include "common/base/xalloc.h"
#include "common/net/loop_internal.h"
#include "common/net/work.h"
#include "common/base/banned.h"

enum {
    THREADS_MIN = 4, /* a preempted worker must not hold up the jobs of other connections */
    THREADS_MAX = 8, /* one loop cannot feed more */
    JOBS_MAX = 64,   /* under way; then the loop does the work itself, and so accepts less */
    RETRY_MS = 1000, /* after no thread could be started */
    CORES_AMPLE = 4, /* for the loop, a worker, the program and the kernel */
};

/* A hand-off costs 10 to 20 us of CPU time. Each of these sizes takes about 60 us. */
static const uint32_t bytes_min[BULK_KINDS] = {[BULK_CIPHER] = 128 << 10,
                                               [BULK_SOCKET] = 256 << 10,
                                               [BULK_CRC] = 512 << 10,
                                               [BULK_REPLY] = 256 << 10};

struct bulk {
    unsigned core_count;             /* that this process may use */
    struct work_pool *pool;          /* NULL until the first job */
    uint64_t retry_ms;               /* no attempt to start the pool before this time */
    struct list tickets[BULK_KINDS]; /* whose jobs may not have run yet, the oldest first */
};

struct bulk_ticket {
    struct work work;
    struct list node;     /* in bulk.tickets; the loop's */
    pthread_mutex_t lock; /* of the rest. Only the loop changes `job` */
    struct bulk_job *job; /* NULL: it was cancelled */
    bool has_run;
};

static unsigned count_cores(void)
{
    cpu_set_t cores;
    if (sched_getaffinity(0, sizeof cores, &cores) != 0)
        return CPU_SETSIZE; /* the machine has more than the set can hold */
    return (unsigned)CPU_COUNT(&cores);
}

static struct bulk *bulk_of(struct loop *loop)
{
    CHECK(loop_is_here(loop));
    if (loop->bulk)
        return loop->bulk;
    struct bulk *bulk = loop->bulk = xcalloc(1, sizeof *bulk);
    bulk->core_count = count_cores();
    for (unsigned kind = 0; kind < BULK_KINDS; kind++)
        list_init(&bulk->tickets[kind]);
    return bulk;
}

void bulk_destroy(struct bulk *take_bulk)
{
    if (take_bulk && take_bulk->pool)
        work_pool_destroy(take_bulk->pool);
    free(take_bulk);
}

/* With few cores, only encryption makes the loop the bottleneck. Without it the cores are busy
 * with the programs, and hand-offs would slow them down. So only a cipher job starts the pool. */
static bool has_cores_for(const struct bulk *bulk, enum bulk_kind kind)
{
    if (bulk->core_count >= CORES_AMPLE)
        return true;
    bool encrypts = kind == BULK_CIPHER || bulk->pool;
    return bulk->core_count > 1 && encrypts;
}

/* False if the process may have no further thread: then the loop does the work (B27). */
static bool ensure_pool(struct loop *loop, struct bulk *bulk)
{
    if (!bulk->pool && loop_now_ms() >= bulk->retry_ms) {
        unsigned thread_count = (unsigned)clamp_u64(bulk->core_count, THREADS_MIN, THREADS_MAX);
        bulk->pool = work_pool_try_create(loop, thread_count, UINT_MAX);
        bulk->retry_ms = loop_now_ms() + RETRY_MS;
    }
    return bulk->pool != NULL;
}

bool bulk_is_worth(struct loop *loop, enum bulk_kind kind, uint64_t bytes)
{
    if (bytes < bytes_min[kind])
        return false;
    struct bulk *bulk = bulk_of(loop);
    bool is_full = bulk->pool && work_pool_pending(bulk->pool) >= JOBS_MAX;
    return !is_full && has_cores_for(bulk, kind) && ensure_pool(loop, bulk);
}

/* On a worker, or on the loop. */
static void run_once(struct work *work)
{
    struct bulk_ticket *ticket = CONTAINER_OF(work, struct bulk_ticket, work);
    CHECK(pthread_mutex_lock(&ticket->lock) == 0);
    if (ticket->job && !ticket->has_run)
        ticket->job->run(ticket->job);
    ticket->has_run = true;
    CHECK(pthread_mutex_unlock(&ticket->lock) == 0);
}

static void on_done(struct work *work)
{
    struct bulk_ticket *ticket = CONTAINER_OF(work, struct bulk_ticket, work);
    struct bulk_job *job = ticket->job;
    list_remove(&ticket->node);
    (void)pthread_mutex_destroy(&ticket->lock);
    free(ticket);
    if (!job)
        return;
    job->ticket = NULL;
    job->done(job);
}

void bulk_start(struct loop *loop, struct bulk_job *job)
{
    struct bulk *bulk = bulk_of(loop);
    CHECK(bulk->pool && !job->ticket && job->run && job->done);
    struct bulk_ticket *ticket = job->ticket = xmalloc(sizeof *ticket);
    *ticket = (struct bulk_ticket){.work = {.run = run_once, .done = on_done}, .job = job};
    CHECK(pthread_mutex_init(&ticket->lock, NULL) == 0);
    list_append(&bulk->tickets[job->kind], &ticket->node);
    if (job->kind == BULK_CRC)
        CHECK(work_submit_ordered(bulk->pool, BULK_CRC, &ticket->work) == 0);
    else
        CHECK(work_submit(bulk->pool, &ticket->work) == 0);
}

void bulk_cancel(struct bulk_job *job)
{
    struct bulk_ticket *ticket = job->ticket;
    if (!ticket)
        return;
    CHECK(pthread_mutex_lock(&ticket->lock) == 0);
    ticket->job = NULL;
    CHECK(pthread_mutex_unlock(&ticket->lock) == 0);
    job->ticket = NULL;
}

void bulk_await(struct loop *loop, enum bulk_kind kind)
{
    CHECK(loop_is_here(loop));
    if (!loop->bulk)
        return;
    LIST_EACH_OF(struct bulk_ticket, ticket, &loop->bulk->tickets[kind], node) {
        run_once(&ticket->work);
        list_remove(&ticket->node);
    }
}

void bulk_await_all(struct loop *loop)
{
    for (enum bulk_kind kind = 0; kind < BULK_KINDS; kind++)
        bulk_await(loop, kind);
}

/* The worker pool (work.h). A work moves from `ready` to a worker thread, and then to `done`.
 * One post to the loop (on_done) completes all works that are done by then.
 *
 * A *strand* orders the works that have the same key: only one of them is ready or running, and
 * the others wait in the strand. A pool that is *behind* runs at a lower priority.
 *
 * No thread wakes another while it holds the pool's lock. The woken thread often preempts its
 * waker, and would at once have to sleep again for that lock. */
#include "common/net/work.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    WORK_POOL_MAGIC = 0x776f726b,
    STRAND_COUNT = 1024, /* 8 threads at work collide on a strand about once in 40 submissions */
    NO_STRAND = STRAND_COUNT,
    NICE_BEHIND = 10,
};

struct strand {
    bool is_busy;        /* a work of it is ready or running */
    struct list waiting; /* works behind that one */
};

struct work_pool {
    uint32_t magic;
    struct loop *loop;
    unsigned thread_count, queue_limit;
    bool is_behind;
    pthread_t *threads;
    unsigned started; /* threads started; loop thread only, like `pending` */
    unsigned pending;
    uint64_t moved_ms; /* when a work last ended, or was submitted to an idle pool */

    pthread_mutex_t lock; /* of everything below */
    pthread_cond_t available;
    pthread_cond_t drained;    /* unfinished_count has reached 0 */
    unsigned unfinished_count; /* works that are submitted, and have not yet run */
    unsigned idle_count, ready_count;
    bool is_closing;
    bool done_posted; /* on_done will run on the loop */
    struct list ready, done;
    struct strand strands[STRAND_COUNT];
};

static void lock(struct work_pool *pool)
{
    CHECK(pthread_mutex_lock(&pool->lock) == 0);
}

static void unlock(struct work_pool *pool)
{
    CHECK(pthread_mutex_unlock(&pool->lock) == 0);
}

static void on_done(void *arg)
{
    struct work_pool *pool = arg;
    struct list batch;
    list_init(&batch);
    lock(pool);
    pool->done_posted = false;
    while (!list_empty(&pool->done)) {
        struct list *node = pool->done.next;
        list_remove(node);
        list_append(&batch, node);
    }
    unlock(pool);
    while (!list_empty(&batch)) {
        struct work *work = CONTAINER_OF(batch.next, struct work, node);
        list_remove(&work->node);
        pool->pending--;
        pool->moved_ms = loop_now_ms();
        work->done(work);
    }
}

/* Queues the work for `done`, and readies the next work of its strand. The caller holds the
 * lock. */
static void finish(struct work_pool *pool, struct work *work)
{
    uint32_t strand_index = work->strand;
    list_append(&pool->done, &work->node);
    if (--pool->unfinished_count == 0)
        CHECK(pthread_cond_signal(&pool->drained) == 0);
    if (strand_index == NO_STRAND)
        return;
    struct strand *strand = &pool->strands[strand_index];
    if (list_empty(&strand->waiting)) {
        strand->is_busy = false;
        return;
    }
    struct list *next = strand->waiting.next;
    list_remove(next);
    list_append(&pool->ready, next);
    pool->ready_count++;
}

static void *worker_main(void *arg)
{
    struct work_pool *pool = arg;
    if (pool->is_behind)
        (void)setpriority(PRIO_PROCESS, 0, NICE_BEHIND); /* on Linux: of this thread */
    lock(pool);
    CHECK(pthread_cond_signal(&pool->available) == 0); /* for await_idle */
    for (;;) {
        while (list_empty(&pool->ready) && !pool->is_closing) {
            pool->idle_count++;
            CHECK(pthread_cond_wait(&pool->available, &pool->lock) == 0);
            pool->idle_count--;
        }
        if (list_empty(&pool->ready))
            break;
        struct work *work = CONTAINER_OF(pool->ready.next, struct work, node);
        list_remove(&work->node);
        pool->ready_count--;
        unlock(pool);
        work->run(work);
        lock(pool);
        finish(pool, work);
        if (!pool->done_posted) {
            pool->done_posted = true;
            unlock(pool);
            loop_post(pool->loop, on_done, pool);
            lock(pool);
        }
    }
    unlock(pool);
    return NULL;
}

void work_block_signals(sigset_t *ret_before)
{
    static const int faults[] = {SIGBUS, SIGSEGV, SIGFPE, SIGILL};
    sigset_t all;
    (void)sigfillset(&all);
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        (void)sigdelset(&all, faults[i]);
    CHECK(pthread_sigmask(SIG_SETMASK, &all, ret_before) == 0);
}

/* It may fail. A pool can do without all threads but its first. */
static void start_thread(struct work_pool *pool)
{
    sigset_t before;
    work_block_signals(&before);
    bool good = pthread_create(&pool->threads[pool->started], NULL, worker_main, pool) == 0;
    pool->started += good;
    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
}

/* Waits until the first thread has started. A starting thread holds locks of the allocator, and
 * the caller may fork next. Not every allocator unlocks them in the child; that of ASan does
 * not. */
static void await_idle(struct work_pool *pool)
{
    lock(pool);
    while (pool->idle_count == 0)
        CHECK(pthread_cond_wait(&pool->available, &pool->lock) == 0);
    unlock(pool);
}

/* NULL if no thread can be started. */
static struct work_pool *create(struct loop *loop, unsigned thread_count, unsigned queue_limit,
                                bool is_behind)
{
    CHECK(loop_is_here(loop) && thread_count > 0 && queue_limit > 0);
    struct work_pool *pool = xcalloc(1, sizeof *pool);
    *pool = (struct work_pool){.magic = WORK_POOL_MAGIC,
                               .loop = loop,
                               .thread_count = thread_count,
                               .queue_limit = queue_limit,
                               .is_behind = is_behind};
    CHECK(pthread_mutex_init(&pool->lock, NULL) == 0);
    CHECK(pthread_cond_init(&pool->available, NULL) == 0);
    CHECK(pthread_cond_init(&pool->drained, NULL) == 0);
    list_init(&pool->ready);
    list_init(&pool->done);
    for (unsigned i = 0; i < STRAND_COUNT; i++)
        list_init(&pool->strands[i].waiting);

    pool->threads = xcalloc(thread_count, sizeof pool->threads[0]);
    start_thread(pool);
    if (pool->started == 0) {
        work_pool_destroy(pool);
        return NULL;
    }
    if (!is_behind) /* a thread of low priority may start late on a busy machine */
        await_idle(pool);
    return pool;
}

struct work_pool *work_pool_try_create(struct loop *loop, unsigned thread_count,
                                       unsigned queue_limit)
{
    return create(loop, thread_count, queue_limit, false);
}

struct work_pool *work_pool_create(struct loop *loop, unsigned thread_count, unsigned queue_limit)
{
    struct work_pool *pool = create(loop, thread_count, queue_limit, false);
    CHECK(pool != NULL);
    return pool;
}

struct work_pool *work_pool_create_behind(struct loop *loop, unsigned thread_count,
                                          unsigned queue_limit)
{
    struct work_pool *pool = create(loop, thread_count, queue_limit, true);
    CHECK(pool != NULL);
    return pool;
}

void work_pool_drain(struct work_pool *pool)
{
    CHECK_OBJ(pool, WORK_POOL_MAGIC);
    CHECK(loop_is_here(pool->loop));
    lock(pool);
    while (pool->unfinished_count > 0)
        CHECK(pthread_cond_wait(&pool->drained, &pool->lock) == 0);
    unlock(pool);
    on_done(pool); /* the workers' own post will find nothing to do */
    CHECK(pool->pending == 0);
}

void work_pool_destroy(struct work_pool *pool)
{
    work_pool_drain(pool);
    lock(pool);
    pool->is_closing = true;
    CHECK(pthread_cond_broadcast(&pool->available) == 0);
    unlock(pool);
    for (unsigned i = 0; i < pool->started; i++)
        CHECK(pthread_join(pool->threads[i], NULL) == 0);
    /* Not before the join: a worker posts after its work has counted as finished. */
    loop_post_cancel(pool->loop, on_done, pool);
    (void)pthread_cond_destroy(&pool->available);
    (void)pthread_cond_destroy(&pool->drained);
    (void)pthread_mutex_destroy(&pool->lock);
    free(pool->threads);
    pool->magic = 0;
    free(pool);
}

static int submit(struct work_pool *pool, uint32_t strand_index, struct work *work)
{
    CHECK_OBJ(pool, WORK_POOL_MAGIC);
    CHECK(loop_is_here(pool->loop) && work->run && work->done);
    if (pool->pending >= pool->queue_limit)
        return -ERR_LIMIT;
    bool is_short = false, wakes = false;
    if (pool->pending++ == 0)
        pool->moved_ms = loop_now_ms();
    work->status = 0;
    work->strand = strand_index;
    lock(pool);
    CHECK(!pool->is_closing);
    pool->unfinished_count++;
    struct strand *strand = strand_index == NO_STRAND ? NULL : &pool->strands[strand_index];
    if (strand && strand->is_busy) {
        list_append(&strand->waiting, &work->node);
    } else {
        if (strand)
            strand->is_busy = true;
        list_append(&pool->ready, &work->node);
        pool->ready_count++;
        wakes = pool->idle_count > 0;
        /* Threads that were signalled and have not woken yet still count as idle. */
        is_short = pool->ready_count > pool->idle_count;
    }
    unlock(pool);
    if (wakes)
        CHECK(pthread_cond_signal(&pool->available) == 0);
    if (is_short && pool->started < pool->thread_count)
        start_thread(pool);
    return 0;
}

int work_submit(struct work_pool *pool, struct work *work)
{
    return submit(pool, NO_STRAND, work);
}

int work_submit_ordered(struct work_pool *pool, uint64_t strand_key, struct work *work)
{
    uint64_t hash = strand_key * 0x9e3779b97f4a7c15u; /* Fibonacci hashing, Knuth 6.4 */
    return submit(pool, (uint32_t)(hash >> 54), work);
}

unsigned work_pool_pending(const struct work_pool *pool)
{
    return pool->pending;
}

uint64_t work_pool_silent_ms(const struct work_pool *pool)
{
    return pool->pending > 0 ? loop_now_ms() - pool->moved_ms : 0;
}

/* The worker pool and its strands. */
#define _GNU_SOURCE /* sched_setaffinity */
#include <dirent.h>
#include <fcntl.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/net/rpc_leader.h"
#include "common/net/work.h"
#include "tests/unit/common/net/fixture.h"

enum { THREADS = 4, WORKS = 4000, KEYS = 10 };

static struct item {
    struct work work;
    unsigned key, number;
} items[WORKS];
static unsigned run_next[KEYS]; /* touched by one worker at a time, or TSan complains */
static unsigned done_next[KEYS], done_count, disordered_done;
static atomic_uint disordered_runs, runs, running, running_most;

static void run_item(struct work *work)
{
    struct item *item = CONTAINER_OF(work, struct item, work);
    if (run_next[item->key] != item->number)
        atomic_fetch_add(&disordered_runs, 1);
    run_next[item->key] = item->number + 1;
    work->status = -(int)item->key - 1;
}

static void item_done(struct work *work)
{
    struct item *item = CONTAINER_OF(work, struct item, work);
    disordered_done += done_next[item->key] != item->number;
    done_next[item->key] = item->number + 1;
    CU_ASSERT_EQUAL(work->status, -(int)item->key - 1);
    done_count++;
}

/* Works with one key run one at a time, in order, and are done in that order. */
static void strands_keep_order(void)
{
    struct work_pool *pool = work_pool_create(f.loop, THREADS, WORKS);
    memset(run_next, 0, sizeof run_next);
    memset(done_next, 0, sizeof done_next);
    done_count = disordered_done = 0;
    atomic_store(&disordered_runs, 0);
    for (unsigned i = 0; i < WORKS; i++) {
        items[i] = (struct item){
            .work = {.run = run_item, .done = item_done}, .key = i % KEYS, .number = i / KEYS};
        CU_ASSERT_EQUAL(work_submit_ordered(pool, 1000 + i % KEYS, &items[i].work), 0);
    }
    CU_ASSERT(wait_for(&done_count, WORKS));
    CU_ASSERT_EQUAL(disordered_done, 0);
    CU_ASSERT_EQUAL(atomic_load(&disordered_runs), 0);
    CU_ASSERT_EQUAL(work_pool_pending(pool), 0);
    work_pool_destroy(pool);
}

/* Ends when all threads are in here at once, or after five seconds. */
static void run_together(struct work *work)
{
    struct timespec pause = {.tv_nsec = 1000000};
    unsigned now = atomic_fetch_add(&running, 1) + 1;
    (void)work;
    for (unsigned most = atomic_load(&running_most); now > most;)
        if (atomic_compare_exchange_weak(&running_most, &most, now))
            break;
    for (int i = 0; i < 5000 && atomic_load(&running_most) < THREADS; i++)
        (void)nanosleep(&pause, NULL);
    atomic_fetch_sub(&running, 1);
    atomic_fetch_add(&runs, 1);
}

static void count_done(struct work *work)
{
    (void)work;
    done_count++;
}

/* Slow works without a key overlap; the queue limit refuses; destroy finishes what was taken. */
static void limit_and_destroy(void)
{
    struct work_pool *pool = work_pool_create(f.loop, THREADS, 8);
    struct work works[9];
    done_count = 0;
    atomic_store(&runs, 0);
    atomic_store(&running_most, 0);
    for (int i = 0; i < 9; i++) {
        works[i] = (struct work){.run = run_together, .done = count_done};
        CU_ASSERT_EQUAL(work_submit(pool, &works[i]), i < 8 ? 0 : -ERR_LIMIT);
    }
    work_pool_destroy(pool);
    CU_ASSERT_EQUAL(done_count, 8);
    CU_ASSERT_EQUAL(atomic_load(&runs), 8);
    CU_ASSERT_EQUAL(atomic_load(&running_most), THREADS);
}

/* B27: a drain finishes what was taken, and the pool then takes more. */
static void drain_keeps_the_pool(void)
{
    struct work_pool *pool = work_pool_create(f.loop, THREADS, THREADS);
    struct work works[THREADS];
    for (unsigned round = 0; round < 2; round++) {
        done_count = 0;
        atomic_store(&running_most, 0);
        for (int i = 0; i < THREADS; i++) {
            works[i] = (struct work){.run = run_together, .done = count_done};
            CU_ASSERT_EQUAL(work_submit(pool, &works[i]), 0);
        }
        work_pool_drain(pool);
        CU_ASSERT(done_count == THREADS && work_pool_pending(pool) == 0);
    }
    work_pool_destroy(pool);
}

static unsigned thread_count(void)
{
    unsigned count = 0;
    DIR *dir = opendir("/proc/self/task");
    CU_ASSERT_PTR_NOT_NULL_FATAL(dir);
    while (readdir(dir))
        count++;
    (void)closedir(dir);
    return count - 2;
}

/* A pool at rest has one thread; as many works as it may have threads run together, also when some
 * of these were there before. Threads of earlier tests may still be counted, never ours too few. */
static void threads_come_when_needed(void)
{
    unsigned before = thread_count();
    struct work_pool *pool = work_pool_create(f.loop, THREADS, WORKS);
    struct work works[THREADS], single = {.run = run_together, .done = count_done};
    CU_ASSERT(thread_count() <= before + 1);
    done_count = 0;
    atomic_store(&running_most, THREADS); /* this one does not wait */
    CU_ASSERT_EQUAL(work_submit(pool, &single), 0);
    CU_ASSERT(wait_for(&done_count, 1));
    for (unsigned round = 0; round < 2; round++) {
        done_count = 0;
        atomic_store(&running_most, 0);
        for (int i = 0; i < THREADS; i++) {
            works[i] = (struct work){.run = run_together, .done = count_done};
            CU_ASSERT_EQUAL(work_submit(pool, &works[i]), 0);
        }
        CU_ASSERT(wait_for(&done_count, THREADS));
        CU_ASSERT_EQUAL(atomic_load(&running_most), THREADS);
        CU_ASSERT(thread_count() <= before + THREADS);
    }
    work_pool_destroy(pool);
}

static void run_priority(struct work *work)
{
    work->status = getpriority(PRIO_PROCESS, 0);
}

/* Works that nobody waits for run with a lower priority, others, and the loop, do not. */
static void threads_behind_are_nice(void)
{
    struct work_pool *pools[2] = {work_pool_create(f.loop, 1, 1),
                                  work_pool_create_behind(f.loop, 1, 1)};
    struct work works[2];
    int own = getpriority(PRIO_PROCESS, 0);
    done_count = 0;
    for (int i = 0; i < 2; i++) {
        works[i] = (struct work){.run = run_priority, .done = count_done};
        CU_ASSERT_EQUAL(work_submit(pools[i], &works[i]), 0);
    }
    CU_ASSERT(wait_for(&done_count, 2));
    CU_ASSERT_EQUAL(works[0].status, own);
    CU_ASSERT_EQUAL(works[1].status, 10);
    CU_ASSERT_EQUAL(getpriority(PRIO_PROCESS, 0), own);
    for (int i = 0; i < 2; i++)
        work_pool_destroy(pools[i]);
}

/* Without a leader a worker reads the file of metaservers. Here that is a FIFO, which stays empty.
 */
static void a_blocked_list_file_holds_up_no_end(void)
{
    char path[64];
    int writer = -1;
    (void)snprintf(path, sizeof path, "/tmp/cairn-list-%d", (int)getpid());
    CU_ASSERT_EQUAL_FATAL(mkfifo(path, 0600), 0);
    struct rpc_leader *leader = rpc_leader_create(
        f.loop, &(struct rpc_leader_options){.addresses = (const char *[]){"127.0.0.1:1"},
                                             .address_count = 1,
                                             .identity = &f.client_identity,
                                             .follow = true,
                                             .list_file = path});
    for (unsigned i = 0; i < 500 && (writer = open(path, O_WRONLY | O_NONBLOCK)) < 0; i++)
        run_for_ms(20);
    rpc_leader_destroy(leader);
    CU_ASSERT(writer >= 0 && close(writer) == 0 && unlink(path) == 0);
}

static struct work_pool *series_pool;
static long worker_sleeps;

static void note_sleeps(struct work *)
{
    struct rusage usage;
    worker_sleeps = getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_nvcsw : -1;
}

static void submit_again(struct work *work)
{
    if (++done_count < WORKS)
        CU_ASSERT_EQUAL(work_submit(series_pool, work), 0);
}

/* On one core a woken thread often preempts its waker. Returns the former affinity. */
static cpu_set_t use_one_core(void)
{
    cpu_set_t all, one = {};
    CPU_SET((unsigned)sched_getcpu(), &one);
    CU_ASSERT_FATAL(sched_getaffinity(0, sizeof all, &all) == 0);
    CU_ASSERT(sched_setaffinity(0, sizeof one, &one) == 0);
    return all;
}

/* A woken thread does not sleep again for the pool's lock. */
static void a_work_costs_one_sleep(void)
{
    enum { WORKS_AND_SLACK = WORKS + WORKS / 20 };
    struct work work = {.run = note_sleeps, .done = submit_again};
    struct rusage before, after;
    cpu_set_t all = use_one_core();
    series_pool = work_pool_create(f.loop, 1, 1);
    done_count = 0;
    CU_ASSERT(getrusage(RUSAGE_THREAD, &before) == 0 && work_submit(series_pool, &work) == 0);
    CU_ASSERT(wait_for(&done_count, WORKS));
    CU_ASSERT(getrusage(RUSAGE_THREAD, &after) == 0);
    printf("# sleeps for %d works: %ld of the loop, %ld of the worker\n", WORKS,
           after.ru_nvcsw - before.ru_nvcsw, worker_sleeps);
    CU_ASSERT(after.ru_nvcsw - before.ru_nvcsw <= WORKS_AND_SLACK);
    CU_ASSERT(worker_sleeps >= 0 && worker_sleeps <= WORKS_AND_SLACK);
    work_pool_destroy(series_pool);
    CU_ASSERT(sched_setaffinity(0, sizeof all, &all) == 0);
}

static void do_nothing(struct work *)
{
}

static void count_post(void *count)
{
    ++*(unsigned *)count;
}

/* The worker posts after it has woken the destroying thread. If that post survived, the loop would
 * lock a mutex that is destroyed and freed, and so end the test. */
static void no_post_outlives_its_pool(void)
{
    enum { ROUNDS = 200 };
    cpu_set_t all = use_one_core();
    unsigned turns = 0;
    done_count = 0;
    for (unsigned round = 1; round <= ROUNDS; round++) {
        struct work work = {.run = do_nothing, .done = count_done};
        struct work_pool *pool = work_pool_create(f.loop, 1, 1);
        CU_ASSERT_EQUAL(work_submit(pool, &work), 0);
        work_pool_destroy(pool);
        loop_post(f.loop, count_post, &turns);
        CU_ASSERT(wait_for(&turns, round));
    }
    CU_ASSERT_EQUAL(done_count, ROUNDS);
    CU_ASSERT(sched_setaffinity(0, sizeof all, &all) == 0);
}

#define TESTS(T)                           \
    T(a_blocked_list_file_holds_up_no_end) \
    T(a_work_costs_one_sleep)              \
    T(no_post_outlives_its_pool)           \
    T(strands_keep_order)                  \
    T(limit_and_destroy)                   \
    T(drain_keeps_the_pool)                \
    T(threads_come_when_needed)            \
    T(threads_behind_are_nice)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
extern CU_SuiteInfo suite_work;
CU_SuiteInfo suite_work = {"net/work", NULL, NULL, fixture_setup, fixture_teardown, tests};

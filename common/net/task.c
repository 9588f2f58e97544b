/* Implements tasks (task.h) with ucontext: the loop's thread switches between their stacks.
 *
 * A task is running (`current`), ready, waiting or idle. The loop's hook run_ready switches to
 * each ready task with `enter`, and the task switches back with `leave` when it waits or ends.
 * An idle task has ended, and keeps its stack for the next task_start. `is_woken` remembers a
 * wake that came before the wait. `count` is the number of tasks that are not idle. */
#include "common/net/task.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "common/base/asan.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"

#if HAS_ASAN
#include <sanitizer/asan_interface.h>
#else /* the sanitizer wants to know on which stack the thread is */
#define __sanitizer_start_switch_fiber(keep, bottom, size)  ((void)(keep))
#define __sanitizer_finish_switch_fiber(kept, bottom, size) ((void)(kept))
#define __asan_unpoison_memory_region(memory, size)         ((void)(memory))
#endif

#include "common/base/banned.h"

/* Only what is touched takes memory. The deepest calls, into the client core, take some 20 KiB; a
 * page that cannot be touched below the stack ends the process before anything is overwritten. */
enum { STACK_SIZE = 512 << 10, GUARD_SIZE = 4096, WORKS_MAX = 4096 };

struct task {
    struct list node;  /* tasks->ready, or tasks->idle */
    struct list place; /* in a line */
    struct tasks *tasks;
    ucontext_t context;
    uint8_t *stack;
    void *sanitizer;
    task_fn *fn; /* NULL: the stack is about to be freed */
    void *arg;
    bool is_woken, is_waiting;
};

struct tasks {
    struct loop *loop;
    struct work_pool *pool;
    struct loop_defer run;
    struct list ready, idle; /* idle: ended ones, whose stacks are used again */
    struct task *current;
    ucontext_t loop_context;
    void *loop_sanitizer;
    const void *loop_bottom;
    size_t loop_size;
    unsigned count, stack_count;
};

/* ---- changing stacks ---- */

static void enter(struct task *t)
{
    struct tasks *tasks = t->tasks;
    tasks->current = t;
    __sanitizer_start_switch_fiber(&tasks->loop_sanitizer, t->stack + GUARD_SIZE,
                                   STACK_SIZE - GUARD_SIZE);
    CHECK(swapcontext(&tasks->loop_context, &t->context) == 0);
    __sanitizer_finish_switch_fiber(tasks->loop_sanitizer, NULL, NULL);
    tasks->current = NULL;
}

static void leave(struct task *t)
{
    struct tasks *tasks = t->tasks;
    __sanitizer_start_switch_fiber(t->fn ? &t->sanitizer : NULL, tasks->loop_bottom,
                                   tasks->loop_size);
    CHECK(swapcontext(&t->context, &tasks->loop_context) == 0);
    __sanitizer_finish_switch_fiber(t->sanitizer, &tasks->loop_bottom, &tasks->loop_size);
}

/* The arguments of makecontext are of type int: a pointer needs two. */
static void run_task(unsigned high, unsigned low)
{
    struct task *t = (struct task *)((uintptr_t)high << 32 | low);
    struct tasks *tasks = t->tasks;
    __sanitizer_finish_switch_fiber(NULL, &tasks->loop_bottom, &tasks->loop_size);
    while (t->fn) {
        t->fn(t->arg);
        tasks->count--;
        list_append(&tasks->idle, &t->node);
        leave(t); /* comes back when the stack is given to another task */
    }
    leave(t); /* for the last time, so that the sanitizer frees what it keeps for this stack */
}

static void run_ready(void *arg)
{
    struct tasks *tasks = arg;
    struct list now;
    list_take_all(&now, &tasks->ready);
    while (!list_empty(&now)) { /* those that they wake come in the next round */
        struct task *t = CONTAINER_OF(now.next, struct task, node);
        list_remove(&t->node);
        enter(t);
    }
}

/* ---- life ---- */

struct tasks *tasks_create(struct loop *loop, unsigned worker_count)
{
    struct tasks *tasks = xcalloc(1, sizeof *tasks);
    tasks->loop = loop;
    tasks->pool = worker_count > 0 ? work_pool_create(loop, worker_count, WORKS_MAX) : NULL;
    loop_defer_init(&tasks->run, loop, run_ready, tasks);
    list_init(&tasks->ready);
    list_init(&tasks->idle);
    return tasks;
}

void tasks_finish(struct tasks *tasks)
{
    CHECK(!tasks->current);
    while (!list_empty(&tasks->ready))
        run_ready(tasks);
}

void tasks_trim(struct tasks *tasks, unsigned kept_count)
{
    CHECK(!tasks->current);
    while (tasks->stack_count - tasks->count > kept_count) {
        struct task *t = CONTAINER_OF(tasks->idle.next, struct task, node);
        list_remove(&t->node);
        t->fn = NULL;
        enter(t);
        __asan_unpoison_memory_region(t->stack, STACK_SIZE);
        CHECK(munmap(t->stack, STACK_SIZE) == 0);
        free(t);
        tasks->stack_count--;
    }
}

unsigned tasks_stack_count(const struct tasks *tasks)
{
    return tasks->stack_count;
}

void tasks_destroy(struct tasks *tasks)
{
    CHECK(tasks->count == 0);
    loop_defer_cancel(&tasks->run);
    tasks_trim(tasks, 0);
    if (tasks->pool)
        work_pool_destroy(tasks->pool);
    free(tasks);
}

static struct task *task_new(struct tasks *tasks)
{
    struct task *t = xcalloc(1, sizeof *t);
    t->tasks = tasks;
    tasks->stack_count++;
    list_init(&t->place);
    t->stack = mmap(NULL, STACK_SIZE, PROT_READ | PROT_WRITE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    CHECK(t->stack != MAP_FAILED && mprotect(t->stack, GUARD_SIZE, PROT_NONE) == 0);
    CHECK(getcontext(&t->context) == 0);
    t->context.uc_stack.ss_sp = t->stack + GUARD_SIZE;
    t->context.uc_stack.ss_size = STACK_SIZE - GUARD_SIZE;
    uintptr_t p = (uintptr_t)t;
    makecontext(&t->context, (void (*)(void))run_task, 2, (unsigned)(p >> 32), (unsigned)p);
    return t;
}

static void make_ready(struct task *t)
{
    list_append(&t->tasks->ready, &t->node);
    loop_defer_schedule(&t->tasks->run);
}

void task_start(struct tasks *tasks, task_fn *fn, void *arg)
{
    struct task *t;
    if (list_empty(&tasks->idle)) {
        t = task_new(tasks);
    } else {
        t = CONTAINER_OF(tasks->idle.previous, struct task, node);
        list_remove(&t->node);
    }
    t->fn = fn;
    t->arg = arg;
    t->is_woken = false;
    tasks->count++;
    make_ready(t);
}

struct task *task_self(const struct tasks *tasks)
{
    return tasks->current;
}

/* ---- waiting ---- */

void task_wait(struct tasks *tasks)
{
    struct task *t = tasks->current;
    CHECK(t != NULL);
    if (!t->is_woken) {
        t->is_waiting = true;
        leave(t);
    }
    t->is_woken = false;
}

void task_wake(struct task *t)
{
    t->is_woken = true;
    if (!t->is_waiting)
        return;
    t->is_waiting = false;
    make_ready(t);
}

struct sleep {
    struct task *task;
    bool is_over;
};

static void on_slept(void *arg)
{
    struct sleep *s = arg;
    s->is_over = true;
    task_wake(s->task);
}

void task_sleep_ms(struct tasks *tasks, uint64_t ms)
{
    struct sleep s = {.task = tasks->current};
    struct loop_timer timer;
    loop_timer_init(&timer, tasks->loop, on_slept, &s);
    loop_timer_start_ms(&timer, ms);
    while (!s.is_over)
        task_wait(tasks);
}

struct blocked {
    struct work work;
    task_block_fn *fn;
    void *arg;
    struct task *task;
    bool is_over;
};

static void run_blocked(struct work *work)
{
    struct blocked *b = CONTAINER_OF(work, struct blocked, work);
    work->status = b->fn(b->arg);
}

static void on_blocked(struct work *work)
{
    struct blocked *b = CONTAINER_OF(work, struct blocked, work);
    b->is_over = true;
    task_wake(b->task);
}

int task_block(struct tasks *tasks, task_block_fn *fn, void *arg)
{
    struct blocked b = {.work = {.run = run_blocked, .done = on_blocked},
                        .fn = fn,
                        .arg = arg,
                        .task = tasks->current};
    while (work_submit(tasks->pool, &b.work) != 0)
        task_sleep_ms(tasks, 1);
    while (!b.is_over)
        task_wait(tasks);
    return b.work.status;
}

/* ---- lines ---- */

void task_line_init(struct task_line *line)
{
    list_init(&line->waiting);
}

void task_line_wait(struct tasks *tasks, struct task_line *line)
{
    struct task *t = tasks->current;
    list_append(&line->waiting, &t->place);
    while (!list_empty(&t->place))
        task_wait(tasks);
}

void task_line_call(struct task_line *line)
{
    while (!list_empty(&line->waiting)) {
        struct task *t = CONTAINER_OF(line->waiting.next, struct task, place);
        list_remove(&t->place);
        task_wake(t);
    }
}

/* Threads: each is a fiber with a timer, and runs when that fires. */
#include "tests/world/thread.h"

#include <errno.h>

#include "common/base/xalloc.h"
#include "tests/world/process_private.h"

enum { WAKE_US_MAX = 30 }; /* a futex wake takes so long; the lot varies the order of threads */

struct thread *thread_self;

static void enter(void)
{
    struct thread *t = thread_self;
    t->result = t->fn(t->arg);
    t->fn = NULL;
    thread_halt();
}

static void bury(struct thread *t)
{
    fiber_destroy(t->fiber);
    t->fiber = NULL;
    world_wake_all(&t->joiners);
    if (t->is_detached)
        thread_destroy(t);
}

/* All threads of a program share the real thread's variables. So each brings its own values. */
static void run(void *arg)
{
    struct thread *t = arg;
    const struct image *image = t->process ? t->process->image : NULL;
    t->is_held = image && t->process->is_stopped;
    if (t->is_held)
        return;
    list_remove(&t->queue_node);
    world_mix(world_now_us() << 16 ^ t->id);
    if (image)
        image_copy(image->locals, t->locals, image->locals_size);
    thread_self = t;
    fiber_resume(t->fiber);
    thread_self = NULL;
    if (image)
        image_copy(t->locals, image->locals, image->locals_size);
    if (image && t->process->is_exiting)
        process_end(t->process);
    else if (!t->fn)
        bury(t);
}

struct thread *thread_create(struct process *process, void *(*fn)(void *arg), void *arg)
{
    static uint32_t last_id = 1 << 20; /* above those of processes */
    struct thread *t = xmalloc(sizeof *t);
    *t = (struct thread){.process = process,
                         .fiber = fiber_create(enter),
                         .timer = {.fn = run, .arg = t},
                         .id = ++last_id,
                         .fn = fn,
                         .arg = arg};
    list_init(&t->node);
    list_init(&t->queue_node);
    if (process)
        list_append(&process->threads, &t->node);
    thread_continue(t);
    return t;
}

void thread_destroy(struct thread *t)
{
    CHECK(t != thread_self);
    world_timer_stop(&t->timer);
    list_remove(&t->node);
    list_remove(&t->queue_node);
    if (t->in_use)
        description_unref(t->in_use);
    if (t->fiber)
        fiber_destroy(t->fiber);
    free(t);
}

void thread_continue(struct thread *t)
{
    t->is_held = false;
    world_timer_start(&t->timer, world_now_us() + world_between(1, WAKE_US_MAX));
}

void thread_halt(void)
{
    fiber_yield(thread_self->fiber);
    UNREACHABLE("a thread that has ended runs again");
}

/* ---- threads of the test ---- */

struct spawned {
    world_fn *fn;
    void *arg;
};

static void *run_spawned(void *take_spawned)
{
    struct spawned spawned = *(struct spawned *)take_spawned;
    free(take_spawned);
    spawned.fn(spawned.arg);
    return NULL;
}

void world_spawn(world_fn *fn, void *arg)
{
    struct spawned *spawned = xmalloc(sizeof *spawned);
    *spawned = (struct spawned){fn, arg};
    thread_create(NULL, run_spawned, spawned)->is_detached = true;
}

/* ---- waiting ---- */

bool world_wait(struct list *queue, uint64_t until_us)
{
    struct thread *t = thread_self;
    int error = errno;
    CHECK(t != NULL);
    if (queue && !queue->next)
        list_init(queue);
    if (queue)
        list_append(queue, &t->queue_node);
    if (until_us != NEVER)
        world_timer_start(&t->timer, until_us);
    t->is_woken = false;
    fiber_yield(t->fiber);
    errno = error;
    return t->is_woken;
}

void world_sleep_us(uint64_t duration_us)
{
    (void)world_wait(NULL, world_now_us() + duration_us);
}

void world_wake_one(struct list *queue)
{
    if (!queue->next || list_empty(queue))
        return;
    struct thread *t = CONTAINER_OF(queue->next, struct thread, queue_node);
    list_remove(&t->queue_node);
    t->is_woken = true;
    thread_continue(t);
}

void world_wake_all(struct list *queue)
{
    while (queue->next && !list_empty(queue))
        world_wake_one(queue);
}

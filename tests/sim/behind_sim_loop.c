/* The loop of all clients and of their leader, and the clocks of this process: time goes on when
 * everybody waits. */
#include "tests/sim/behind_sim.h"

#include <sys/random.h>
#include <time.h>

enum { BEGIN_MS = 1000000000 };

struct loop {
    struct loop_timer **timers;
    uint32_t count, capacity;
    uint64_t now_ms, order;
    struct list defers;
};

static struct loop loop;
static struct prng random_bits;
struct loop *const the_loop = &loop;
struct prng chance;

void loop_begin(uint64_t seed)
{
    CHECK(loop.count == 0);
    loop.now_ms = BEGIN_MS;
    loop.order = 0;
    list_init(&loop.defers);
    prng_init(&chance, seed);
    prng_init(&random_bits, seed + 1);
}

bool loop_next(void)
{
    struct loop_timer *next = NULL;
    for (uint32_t i = 0; i < loop.count; i++) {
        struct loop_timer *t = loop.timers[i];
        if (!next || t->expires_ms < next->expires_ms ||
            (t->expires_ms == next->expires_ms && t->queued_ms < next->queued_ms))
            next = t;
    }
    if (!next)
        return false;
    if (next->expires_ms > loop.now_ms)
        loop.now_ms = next->expires_ms;
    loop_timer_stop(next);
    next->fn(next->arg);
    while (!list_empty(&loop.defers)) {
        struct loop_defer *defer = CONTAINER_OF(loop.defers.next, struct loop_defer, node);
        list_remove(&defer->node);
        defer->fn(defer->arg);
    }
    mounts_check();
    return true;
}

struct once {
    struct loop_timer timer;
    loop_fn *fn;
    void *arg;
};

static void on_once(void *arg)
{
    struct once once = *(struct once *)arg;
    free(arg);
    once.fn(once.arg);
}

void after_ms(uint64_t ms, loop_fn *fn, void *arg)
{
    struct once *once = calloc(1, sizeof *once);
    CHECK(once != NULL);
    once->fn = fn;
    once->arg = arg;
    loop_timer_init(&once->timer, the_loop, on_once, once);
    loop_timer_start_ms(&once->timer, ms);
}

/* ---- common/net/loop.h ---- */

uint64_t loop_now_ms(void)
{
    return loop.now_ms;
}

uint64_t loop_now_us(void)
{
    return loop_now_ms() * 1000;
}

void loop_timer_init(struct loop_timer *timer, struct loop *of, loop_fn *fn, void *arg)
{
    *timer = (struct loop_timer){.loop = of, .fn = fn, .arg = arg};
}

/* `queued_ms` is its place among those of the same time. */
void loop_timer_start_at_ms(struct loop_timer *timer, uint64_t at_ms)
{
    timer->expires_ms = at_ms > loop.now_ms ? at_ms : loop.now_ms + 1;
    timer->queued_ms = ++loop.order;
    if (timer->place != 0)
        return;
    if (loop.count == loop.capacity) {
        loop.capacity = loop.capacity ? 2 * loop.capacity : 256;
        loop.timers = realloc(loop.timers, loop.capacity * sizeof(struct loop_timer *));
        CHECK(loop.timers != NULL);
    }
    loop.timers[loop.count++] = timer;
    timer->place = loop.count;
}

void loop_timer_start_ms(struct loop_timer *timer, uint64_t delay_ms)
{
    loop_timer_start_at_ms(timer, loop.now_ms + delay_ms);
}

void loop_timer_stop(struct loop_timer *timer)
{
    if (timer->place == 0)
        return;
    struct loop_timer *last = loop.timers[--loop.count];
    loop.timers[timer->place - 1] = last;
    last->place = timer->place;
    timer->place = 0;
}

bool loop_timer_is_running(const struct loop_timer *timer)
{
    return timer->place != 0;
}

void loop_defer_init(struct loop_defer *defer, struct loop *of, loop_fn *fn, void *arg)
{
    *defer = (struct loop_defer){.loop = of, .fn = fn, .arg = arg};
    list_init(&defer->node);
}

void loop_defer_schedule(struct loop_defer *defer)
{
    if (list_empty(&defer->node))
        list_append(&loop.defers, &defer->node);
}

void loop_defer_cancel(struct loop_defer *defer)
{
    list_remove(&defer->node);
}

/* ---- clocks and chance of the process: a seed always leads to the same ---- */

int clock_gettime(clockid_t clock, struct timespec *ret_now)
{
    (void)clock;
    ret_now->tv_sec = (time_t)(loop.now_ms / 1000);
    ret_now->tv_nsec = (long)(loop.now_ms % 1000) * 1000000;
    return 0;
}

ssize_t getrandom(void *into, size_t size, unsigned flags)
{
    uint8_t *bytes = into;
    (void)flags;
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)prng_next(&random_bits);
    return (ssize_t)size;
}

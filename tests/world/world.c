/* The clock, its heap of timers, chance, and the trace. */
#include "config.h"
#include "tests/world/world.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>
#ifdef WITH_COVERAGE
#include <gcov.h>
#endif

#include "common/base/prng.h"
#include "common/base/xalloc.h"
#include "tests/world/process_private.h"
#include "tests/world/thread.h"

enum { TEXT_SIZE = 4096, HARSH_SEEDS_FROM = 1000 };

struct entry {
    uint64_t due_us, order;
    struct world_timer *timer;
};

static struct {
    uint64_t seed, now_us, hash, timers_started;
    struct prng prng;
    bool traces, is_harsh, is_over;
    world_fn *first;
    struct entry *heap; /* from index 1 */
    uint32_t count, capacity;
    void (*on_failure)(const char *why);
} world;

/* ---- timers ---- */

static bool is_before(const struct entry *a, const struct entry *b)
{
    return a->due_us != b->due_us ? a->due_us < b->due_us : a->order < b->order;
}

static void put(uint32_t place, struct entry entry)
{
    world.heap[place] = entry;
    entry.timer->place = place;
}

/* Fills the free `place` with the entry, which moves up or down as far as it must. */
static void settle(uint32_t place, struct entry entry)
{
    for (; place > 1 && is_before(&entry, &world.heap[place / 2]); place /= 2)
        put(place, world.heap[place / 2]);
    for (uint32_t child; (child = 2 * place) <= world.count; place = child) {
        child += child < world.count && is_before(&world.heap[child + 1], &world.heap[child]);
        if (!is_before(&world.heap[child], &entry))
            break;
        put(place, world.heap[child]);
    }
    put(place, entry);
}

void world_timer_start(struct world_timer *timer, uint64_t at_us)
{
    if (world.count + 1 >= world.capacity) {
        world.capacity = 2 * world.capacity + 64;
        world.heap = xrealloc(world.heap, world.capacity * sizeof *world.heap);
    }
    timer->due_us = at_us;
    settle(timer->place ? timer->place : ++world.count,
           (struct entry){at_us, world.timers_started++, timer});
}

void world_timer_stop(struct world_timer *timer)
{
    if (timer->place == 0)
        return;
    struct entry last = world.heap[world.count--];
    if (last.timer != timer)
        settle(timer->place, last);
    timer->place = 0;
}

/* ---- the run ---- */

uint64_t world_now_us(void)
{
    return world.now_us;
}

void world_tick(void)
{
    world.now_us++;
}

static void run_first(void *arg)
{
    world.first(arg);
    world.is_over = true;
}

void world_run(uint64_t seed, world_fn *fn, void *arg)
{
    const char *trace = getenv("TRACE");
    CHECK(!world.first && setenv("TZ", "UTC", 1) == 0);
    world.seed = seed;
    world.traces = trace && strcmp(trace, "1") == 0;
    world.is_harsh = seed >= HARSH_SEEDS_FROM && seed % 2 == 1;
    world.first = fn;
    prng_init(&world.prng, seed);
    world_spawn(run_first, arg);
    while (!world.is_over) {
        if (world.count == 0)
            world_fail("all threads wait for ever");
        struct world_timer *timer = world.heap[1].timer;
        world_timer_stop(timer);
        if (timer->due_us > world.now_us)
            world.now_us = timer->due_us;
        timer->fn(timer->arg);
    }
}

/* ---- chance ---- */

/* By multiplication: its bias is far below what a test can notice. */
uint64_t world_below(uint64_t limit)
{
    CHECK(limit > 0);
    return (uint64_t)((unsigned __int128)prng_next(&world.prng) * limit >> 64);
}

uint64_t world_between(uint64_t low, uint64_t high)
{
    return low + world_below(high - low + 1);
}

bool world_one_in(uint64_t count)
{
    return world_below(count) == 0;
}

bool world_is_harsh(void)
{
    return world.is_harsh;
}

void world_set_harsh(bool is_harsh)
{
    world.is_harsh = is_harsh;
}

/* ---- the trace ---- */

uint64_t world_hash(void)
{
    return world.hash;
}

void world_mix(uint64_t value)
{
    world.hash = (world.hash ^ value) * 0x9e3779b97f4a7c15u;
    world.hash ^= world.hash >> 32;
}

void world_note(const char *format, ...)
{
    if (!world.traces)
        return;
    const struct process *p = thread_self ? thread_self->process : NULL;
    va_list args;
    (void)printf("# %10.6f %-4s %-11s ", (double)world.now_us / SECOND, p ? p->host->name : "",
                 p ? p->image->name : "");
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    (void)putchar('\n');
}

void world_on_failure(void (*handler)(const char *why))
{
    world.on_failure = handler;
}

void world_fail(const char *format, ...)
{
    char why[TEXT_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, sizeof why, format, args);
    va_end(args);
    if (world.on_failure)
        world.on_failure(why);
    else
        (void)printf("not ok world seed=%" PRIu64 " at %.6f s: %s\n", world.seed,
                     (double)world.now_us / SECOND, why);
    world_exit(1);
}

void world_exit(int status)
{
    (void)fflush(stdout);
#ifdef WITH_COVERAGE
    __gcov_dump();
#endif
    _exit(status);
}

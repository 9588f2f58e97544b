/* sim-deleg: mounts that read, write, append to and map one file at once (L4 to L7, L16, L18, L24),
 * with processes that stop or die, slow writes and new leaders. A read sees every write that had
 * returned before it began, appends are all there and whole, and nothing waits for ever.
 *
 * Environment: SEEDS, EVENTS (operations of each), SEED (first; alone: only this one), TRACE=1. */
#include "tests/sim/deleg_sim.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "tests/lib/setting.h"

enum { LAST_US = 120000000 };

uint64_t now_us;
struct prng chance;
uint32_t stored[UNITS], stored_size;
uint64_t reads_judged, appends_kept;
static bool has_failed, is_traced;

uint64_t between(uint64_t low, uint64_t high)
{
    return prng_between(&chance, low, high);
}

bool one_in(unsigned count)
{
    return prng_below(&chance, count) == 0;
}

void trace(const char *format, ...)
{
    va_list args;
    if (!is_traced)
        return;
    printf("%10.3f ", (double)now_us / 1000);
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    printf("\n");
}

void fail(const char *format, ...)
{
    va_list args;
    if (has_failed)
        return;
    has_failed = true;
    printf("# at %.3f ms: ", (double)now_us / 1000);
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    printf("\n");
}

/* ---- memory ---- */

struct piece {
    struct piece *next;
    max_align_t data[];
};
static struct piece *pieces;

void *alloc(size_t size)
{
    struct piece *p = calloc(1, sizeof *p + size);
    CHECK(p);
    p->next = pieces;
    pieces = p;
    return p->data;
}

static void alloc_release(void)
{
    for (struct piece *p = pieces, *next; p; p = next) {
        next = p->next;
        free(p);
    }
    pieces = NULL;
}

/* ---- events ---- */

struct event {
    uint64_t at_us, order, life;
    int mount;
    event_fn *fn;
    void *arg;
    uint64_t number;
};

static struct event *heap;
static size_t heap_count, heap_capacity;
static uint64_t event_count, lives[MOUNTS];

static bool is_before(const struct event *a, const struct event *b)
{
    return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

void after_us(uint64_t us, int mount, event_fn *fn, void *arg, uint64_t number)
{
    if (heap_count == heap_capacity) {
        heap_capacity = heap_capacity ? 2 * heap_capacity : 256;
        heap = realloc(heap, heap_capacity * sizeof *heap);
        CHECK(heap);
    }
    struct event e = {now_us + us, event_count++, mount < 0 ? 0 : lives[mount], mount, fn,
                      arg,         number};
    size_t at = heap_count++;
    for (; at > 0 && is_before(&e, &heap[(at - 1) / 2]); at = (at - 1) / 2)
        heap[at] = heap[(at - 1) / 2];
    heap[at] = e;
}

static void next_event(void)
{
    struct event first = heap[0], last = heap[--heap_count];
    size_t at = 0;
    for (size_t child; (child = 2 * at + 1) < heap_count; at = child) {
        if (child + 1 < heap_count && is_before(&heap[child + 1], &heap[child]))
            child++;
        if (!is_before(&heap[child], &last))
            break;
        heap[at] = heap[child];
    }
    heap[at] = last;
    now_us = first.at_us;
    if (first.mount < 0 || first.life == lives[first.mount])
        first.fn(first.arg, first.number);
}

/* ---- what must be true ---- */

struct op {
    uint64_t began_us, ended_us; /* 0 = not returned */
    uint32_t from, count, stored;
    int mount;
    bool is_append, is_lost; /* it may be gone: its process has died, or its session */
};

static struct op ops[OPS];
static uint32_t op_count, latest[UNITS], size_returned;
static uint64_t lost_us;

uint32_t op_begin(int mount, enum op_kind kind, uint32_t count)
{
    CHECK(op_count + 1 < OPS);
    ops[++op_count] = (struct op){
        .began_us = now_us, .count = count, .mount = mount, .is_append = kind == OP_APPEND};
    return op_count;
}

void op_end(uint32_t number, uint32_t from)
{
    struct op *o = &ops[number];
    o->ended_us = now_us;
    o->from = from;
    trace("mount %d: op %u is at %u, %u units", o->mount, number, from, o->count);
    o->is_lost = o->is_lost || client_is_doubtful(o->mount);
    if (o->is_lost || o->count == 0)
        return;
    for (uint32_t i = from; i < from + o->count; i++)
        if (ops[latest[i]].began_us < o->began_us)
            latest[i] = number;
    if (from + o->count > size_returned)
        size_returned = from + o->count;
}

void oracle_floor(struct floor *ret, uint32_t from, uint32_t count)
{
    ret->asked_us = now_us;
    ret->size = size_returned;
    for (uint32_t i = 0; i < count; i++)
        ret->began_us[i] = from + i < UNITS ? ops[latest[from + i]].began_us : 0;
}

void oracle_read(const struct floor *floor, uint32_t from, uint32_t count, const uint32_t *values,
                 uint32_t seen_size)
{
    if (floor->asked_us <= lost_us)
        return;
    reads_judged++;
    if (seen_size < from + count && seen_size < floor->size)
        fail("a read sees %u units, but there were %lu when it began", seen_size, floor->size);
    for (uint32_t i = 0; i < count && from + i < seen_size; i++) {
        const struct op *o = &ops[values[i]];
        if (!o->is_lost && (values[i] == 0 || o->ended_us != 0) && o->ended_us < floor->began_us[i])
            fail("a read of unit %u sees write %u, which was replaced before", from + i, values[i]);
    }
}

void oracle_lost(int mount)
{
    lost_us = now_us;
    size_returned = stored_size;
    for (uint32_t i = 0; i < UNITS; i++)
        if (ops[latest[i]].mount == mount)
            latest[i] = 0;
    for (uint32_t i = 1; i <= op_count; i++)
        if (ops[i].mount == mount && ops[i].stored < ops[i].count)
            ops[i].is_lost = true;
}

void oracle_end(void)
{
    for (uint32_t i = 1; i <= op_count; i++) {
        const struct op *o = &ops[i];
        if (!o->is_append || o->is_lost || o->ended_us == 0)
            continue;
        appends_kept++;
        for (uint32_t at = o->from; at < o->from + o->count; at++)
            if (stored[at] != i)
                fail("append %u of mount %d is not whole: unit %u is of %u", i, o->mount, at,
                     stored[at]);
    }
}

bool chunks_write(int mount, uint64_t session, const uint32_t *units, uint32_t size)
{
    if (!chunks_is_allowed(mount, session))
        return false;
    for (uint32_t i = 0; i < size; i++) {
        if (units[i] == 0 || units[i] == stored[i])
            continue;
        stored[i] = units[i];
        ops[units[i]].stored++;
    }
    stored_size = size > stored_size ? size : stored_size;
    return true;
}

/* ---- a life ---- */

static bool is_calm; /* nothing goes wrong any more */

static void on_restart(void *arg, uint64_t mount)
{
    (void)arg;
    lives[mount]++; /* the leader's messages to the dead process may have caused events */
    leader_forget((int)mount);
    client_start((int)mount);
    kernel_start((int)mount);
}

static void on_continue(void *arg, uint64_t mount)
{
    (void)arg;
    client_stop((int)mount);
}

/* Each mount has its own chain of trouble, so it never dies while it is stopped. */
static void on_trouble(void *arg, uint64_t mount)
{
    (void)arg;
    uint64_t pause_us = one_in(2) ? between(1000, 100000) : between(100000, 20000000);
    uint64_t kind = between(0, 3);
    if (is_calm)
        return;
    if (kind == 0) {
        trace("a new leader");
        leader_change();
    } else if (kind == 1) {
        trace("mount %lu dies", mount);
        lives[mount]++;
        kernel_die((int)mount);
        client_die((int)mount);
        oracle_lost((int)mount);
        uint64_t dead_us = between(6000000, 20000000);
        after_us(dead_us, -1, on_restart, NULL, mount);
        pause_us += dead_us;
    } else if (kind == 2) {
        trace("mount %lu stops", mount);
        uint64_t stopped_us = one_in(2) ? between(1000, 3000000) : between(3000000, 12000000);
        client_stop((int)mount);
        after_us(stopped_us, -1, on_continue, NULL, mount);
        pause_us += stopped_us;
    }
    after_us(pause_us, -1, on_trouble, NULL, mount);
}

static bool is_idle(void)
{
    for (int i = 0; i < MOUNTS; i++)
        if (!kernel_is_idle(i) || !client_is_idle(i))
            return false;
    return true;
}

static bool live(uint64_t seed, uint64_t events)
{
    prng_init(&chance, seed);
    now_us = 1000; /* for the table, 0 ms means never */
    heap_count = 0;
    has_failed = is_calm = false;
    op_count = size_returned = stored_size = 0;
    lost_us = 0;
    memset(latest, 0, sizeof latest);
    memset(stored, 0, sizeof stored);
    stored_size = size_returned = PLACES;
    leader_start();
    kernel_finish(false);
    for (int i = 0; i < MOUNTS; i++) {
        client_start(i);
        kernel_start(i);
        if (seed % 2 == 0)
            after_us(between(0, 10000000), -1, on_trouble, NULL, (uint64_t)i);
    }
    uint64_t first = operations;
    while (!has_failed && operations < first + events && op_count + MOUNTS * THREADS + 1 < OPS)
        next_event();
    uint64_t end_us = now_us + LAST_US;
    is_calm = true;
    kernel_finish(true);
    while (!has_failed && !is_idle() && now_us < end_us)
        next_event();
    if (!has_failed && !is_idle())
        fail("a call waits for ever");
    kernel_close();
    for (end_us = now_us + LAST_US; !has_failed && now_us < end_us;)
        next_event();
    if (!has_failed)
        oracle_end();
    leader_stop();
    alloc_release();
    return !has_failed;
}

int main(void)
{
    uint64_t first = setting("SEED", 0, 0), events = setting("EVENTS", 20000, 1);
    uint64_t count = setting("SEEDS", first ? 1 : 200, 1);
    is_traced = setting("TRACE", 0, 0) != 0;
    first += first == 0;
    for (uint64_t seed = first; seed < first + count; seed++) {
        if (live(seed, events))
            continue;
        printf("not ok sim/deleg seed=%lu\n"
               "SEED=%lu SEEDS=1 EVENTS=%lu TRACE=1 build/release/tests/sim/sim-deleg | less\n",
               seed, seed, events);
        return EXIT_FAILURE;
    }
    printf("# %lu operations, %lu reads judged, %lu appends kept, %lu sessions ended\n", operations,
           reads_judged, appends_kept, sessions_ended);
    printf("ok sim/deleg %lu seeds\n", count);
    return EXIT_SUCCESS;
}

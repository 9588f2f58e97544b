/* The world: hosts, disks, a network and processes, in one real process and on a virtual clock.
 * docs/internals/testing.md explains it.
 *
 * THREAD. There is one real thread. A thread of the world runs until it waits, so nothing here
 * needs a lock. Time stands still while a thread runs, and jumps when all threads wait.
 *
 * A seed decides everything. So a test must take time and chance only from here. All times are in
 * microseconds since the world began. */
#ifndef CAIRN_TESTS_WORLD_WORLD_H
#define CAIRN_TESTS_WORLD_WORLD_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/list.h"

#define MS     ((uint64_t)1000)
#define SECOND (1000 * MS)
#define MINUTE (60 * SECOND)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
#define NEVER  UINT64_MAX

typedef void world_fn(void *arg);

/* Runs fn(arg) as the test's first thread, and returns when it does. Once in a real process. With
 * TRACE=1 in the environment, notes and the output of processes are printed. */
void world_run(uint64_t seed, world_fn *fn, void *arg);
/* Starts a further thread of the test. It belongs to no host, so no fault reaches it. */
void world_spawn(world_fn *fn, void *arg);

/* ---- time ---- */

uint64_t world_now_us(void);
/* Any thread of the world, but no timer's callback. */
void world_sleep_us(uint64_t duration_us);
/* Sleeps in the queue until it is woken, or until that time. Returns whether it was woken. A zeroed
 * list is an empty queue. */
bool world_wait(struct list *queue, uint64_t until_us);
void world_wake_one(struct list *queue); /* the thread that has waited longest, if there is one */
void world_wake_all(struct list *queue);

/* Embedded in the caller's struct, which must not move while the timer runs. `fn` runs outside of
 * all threads: it must not wait, and it may end any process. */
struct world_timer {
    world_fn *fn;
    void *arg;
    uint64_t due_us;
    uint32_t place; /* in the heap, from 1; 0 = not running */
};
/* One shot; a running timer is restarted. Timers of one moment fire in the order of their start. */
void world_timer_start(struct world_timer *timer, uint64_t at_us);
void world_timer_stop(struct world_timer *timer); /* harmless when not running */

/* ---- chance ---- */

uint64_t world_below(uint64_t limit);                /* 0 <= result < limit */
uint64_t world_between(uint64_t low, uint64_t high); /* both ends included */
bool world_one_in(uint64_t count);

/* True in a *harsh* run. Event loops then take their ready events in an order that the seed draws,
 * and a program that does not read holds up its peer's bytes in the peer's own buffer. The odd
 * seeds above 1,000 are harsh. The lower ones are not, because checks and plants name them. */
bool world_is_harsh(void);
void world_set_harsh(bool is_harsh); /* for the tests of the world itself */

/* ---- the trace ---- */

/* A hash of all that has happened: each turn of a thread, each message's size, each line. */
uint64_t world_hash(void);
void world_mix(uint64_t value);
/* Adds a line to the trace, under the name of the running process. */
__attribute__((format(printf, 1, 2))) void world_note(const char *format, ...);
/* Ends the real process with status 1. The handler prints the reason; the default one prints
 * "not ok", the seed and the time. */
[[noreturn]] __attribute__((format(printf, 1, 2))) void world_fail(const char *format, ...);
/* Ends the real process. It flushes the output and the counters of gcov, but skips LeakSanitizer,
 * which would blame the world for its hosts and the test for its model. */
[[noreturn]] void world_exit(int status);
void world_on_failure(void (*handler)(const char *why));

#endif

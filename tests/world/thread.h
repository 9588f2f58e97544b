/* Threads of the world, as processes and libc/ see them. */
#ifndef CAIRN_TESTS_WORLD_THREAD_H
#define CAIRN_TESTS_WORLD_THREAD_H

#include "tests/world/fiber.h"
#include "tests/world/world.h"

enum { THREAD_LOCALS_MAX = 128 }; /* bytes of a program's thread-local variables */

struct thread {
    struct list node;        /* in its process */
    struct list queue_node;  /* in the queue in which it waits */
    struct process *process; /* NULL: a thread of the test */
    struct fiber *fiber;     /* NULL when it has ended */
    struct world_timer timer;
    uint32_t id;
    bool is_woken;
    bool is_held; /* it is due, and its process is stopped */
    bool is_detached;
    void *(*fn)(void *arg);
    void *arg, *result;
    struct list joiners;
    struct description *in_use; /* referenced for the call that waits; or NULL */
    uint8_t locals[THREAD_LOCALS_MAX];
};

/* The thread that runs; NULL in a timer's callback. */
extern struct thread *thread_self;

/* Starts fn(arg). A detached thread is freed when it ends, another one by thread_destroy. */
struct thread *thread_create(struct process *process, void *(*fn)(void *arg), void *arg);
/* Frees a thread that does not run, wherever it has stopped. */
void thread_destroy(struct thread *t);
/* Lets a held thread run. */
void thread_continue(struct thread *t);
/* The calling thread never runs again. */
[[noreturn]] void thread_halt(void);

/* Moves the clock by one step, so that a loop which only reads the clock ends. */
void world_tick(void);

#endif

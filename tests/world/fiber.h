/* Fibers: stacks that take turns on the one real thread. The sanitizers are told of each switch. */
#ifndef CAIRN_TESTS_WORLD_FIBER_H
#define CAIRN_TESTS_WORLD_FIBER_H

#include "common/base/slice.h"

struct fiber;

/* Makes a fiber that calls `entry` when it first runs. `entry` must not return. The caller owns the
 * fiber. */
struct fiber *fiber_create(void (*entry)(void));
/* Frees a fiber that does not run, wherever it has stopped. */
void fiber_destroy(struct fiber *f);
/* Runs the fiber until it yields. Only on the real stack. */
void fiber_resume(struct fiber *f);
/* Returns to the caller of fiber_resume. Only on the fiber itself. */
void fiber_yield(struct fiber *f);
/* The used part of the stack of a fiber that does not run. */
struct slice fiber_stack(const struct fiber *f);

#endif

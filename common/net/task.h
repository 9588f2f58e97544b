/* Tasks are coroutines on one event loop.
 *
 * A task is a function with a stack of its own. Where it would wait for an answer it calls
 * task_wait, and the loop goes on with other things; the callback that gets the answer calls
 * task_wake. So a job reads from top to bottom, its clean-up included, while hundreds are under
 * way.
 *
 * Everything here is called on the loop's thread; only what task_block runs is not. Between two
 * waits nothing else runs, so tasks share their state without locks. */
#ifndef CAIRN_NET_TASK_H
#define CAIRN_NET_TASK_H

#include <stddef.h>
#include <stdint.h>

#include "common/net/loop.h"

struct tasks; /* all of one loop */
struct task;  /* one of them, from task_start until its function returns */

typedef void task_fn(void *arg);

/* worker_count threads for task_block, started as they are needed; 0 if task_block is not used. The
 * loop is borrowed. */
struct tasks *tasks_create(struct loop *loop, unsigned worker_count);
/* Runs the tasks that are ready until none is, without the loop. Not from a task. */
void tasks_finish(struct tasks *tasks);
/* The stacks of ended tasks are kept for the next ones. This frees all but `kept_count` of them.
 * Not from a task. */
void tasks_trim(struct tasks *tasks, unsigned kept_count);
/* The number of stacks, used or kept. */
unsigned tasks_stack_count(const struct tasks *tasks);
/* All tasks must have ended. */
void tasks_destroy(struct tasks *tasks);

/* Begins fn(arg) at the end of this iteration of the loop. */
void task_start(struct tasks *tasks, task_fn *fn, void *arg);
/* The task that is running; NULL outside of tasks. */
struct task *task_self(const struct tasks *tasks);

/* Only in a task: returns after a task_wake that came since the last return, at once if there was
 * one already. Several wakes may count as one: the caller looks whether what it waits for is there.
 */
void task_wait(struct tasks *tasks);
/* From a task or a callback of the loop. */
void task_wake(struct task *task);
void task_sleep_ms(struct tasks *tasks, uint64_t ms);

/* Runs fn(arg) on a worker thread, where it may block, and returns its result. fn touches nothing
 * but its arguments. */
typedef int task_block_fn(void *arg);
int task_block(struct tasks *tasks, task_block_fn *fn, void *arg);

/* ---- a line of waiting tasks: a condition variable; task_line_call wakes all ---- */
struct task_line {
    struct list waiting; /* of struct task */
};
void task_line_init(struct task_line *line);
/* Only in a task: until the next task_line_call. */
void task_line_wait(struct tasks *tasks, struct task_line *line);
void task_line_call(struct task_line *line);

#endif

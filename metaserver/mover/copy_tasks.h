/* The unfinished copy tasks of all layout jobs, by the target that runs them. Uses no I/O and no
 * clock. */
#ifndef CAIRN_METASERVER_MOVER_COPY_TASKS_H
#define CAIRN_METASERVER_MOVER_COPY_TASKS_H

#include "common/base/map.h"
#include "metaserver/fs/fs.h"
#include "metaserver/fs/servers/job.h"

enum {
    COPY_TASKS_MAX = 64, /* of one target: several round trips of work with small files */
    COPY_AHEAD_S = 10,   /* seconds of work issued under a rate limit, so a change soon acts */
    RUN_OF_PACKER = JOBS_RUNNING_MAX,
    RUNS_END,
};
#define COPY_TASK_BYTES_MAX ((uint64_t)128 << 20) /* of one target; it may always have one task */

/* The order to copy one chunk of `file`. */
struct copy_task {
    struct rec_copy_task ask;
    unsigned run; /* the job's index in layout_jobs.runs, or RUN_OF_PACKER */
    uint64_t file;
    unsigned absent_max; /* replicas that a new bundle may lack (rewrite.h); else 0 */
};

/* A target with its unfinished tasks. */
struct copier {
    uint32_t target;
    uint64_t incarnation; /* of the process that got the tasks */
    unsigned count;
    uint64_t bytes;
    unsigned by_run[RUNS_END];
    struct copy_task tasks[COPY_TASKS_MAX]; /* ascending numbers */
};

struct copy_tasks {
    struct map copiers; /* target -> struct copier; those without tasks are not there */
    unsigned copiers_of[RUNS_END];
    uint64_t last; /* the last task number that was issued */
};

/* Drops all tasks, for a new term. New task numbers differ from those of earlier terms. */
void copy_tasks_begin(struct copy_tasks *t, uint64_t term);
void copy_tasks_release(struct copy_tasks *t);
/* Assigns the task to the least loaded in-sync target of the chunk that is up, and sets the task's
 * number. `rate` is the job's limit in bytes a second; 0 = none. -ERR_BUSY: these targets have
 * enough work. -ERR_UNAVAILABLE: none is up. Only rewrite.c calls this function and the next. */
int copy_tasks_give(struct copy_tasks *t, const struct shard_table *table, struct copy_task *task,
                    uint64_t rate);
/* Gives each member of the new cold shard the task to make its part. `turn` chooses the replica
 * that they read. Errors as above, and -ERR_NOT_SYNCED: that shard is not whole. */
int copy_tasks_give_parts(struct copy_tasks *t, const struct shard_table *table,
                          const struct copy_task *task, unsigned turn, uint64_t rate);

/* Removes a finished task, and returns it. False if this process of the target has no such task. */
bool copy_tasks_take(struct copy_tasks *t, uint32_t target, uint64_t incarnation, uint64_t number,
                     struct copy_task *ret_task);
/* Removes all tasks of one file. */
void copy_tasks_drop(struct copy_tasks *t, uint64_t file);
/* The unfinished tasks of one file. It looks at all tasks, as copy_tasks_drop does. */
unsigned copy_tasks_count(const struct copy_tasks *t, uint64_t file);
/* A file with a task on a target that is no longer up, or has restarted; 0 = none. */
uint64_t copy_tasks_find_lost(const struct copy_tasks *t, const struct shard_table *table);
/* The tasks of this process of the target; NULL = none. */
const struct copier *copy_tasks_of(const struct copy_tasks *t, uint32_t target,
                                   uint64_t incarnation);
/* Bytes a second that the jobs allow the target; 0 = no limit. Each job divides its rate equally
 * among its copiers. `rates` is indexed by run. */
uint64_t copy_tasks_rate(const struct copy_tasks *t, uint32_t target,
                         const uint64_t rates[RUNS_END]);

#endif

/* The leader's side of layout jobs, which change the layout of files
 * (docs/internals/replicas.md). The leader walks the tree, has chunkservers copy each file's chunks
 * into the shard table of the new layout, and then switches the file to them with one log entry.
 *
 *   layout_job.c       starts and ends jobs, and walks their trees
 *   layout_job_file.c  takes one file from layout_job_begin to layout_job_end
 *   cooling.c          takes the chunks of a job that cools from cold_seal to cold_commit
 *   copy_tasks.c       assigns each chunk to a target that copies it
 *
 * This state is not replicated: the next leader begins a new walk. Runs on the loop. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_LAYOUT_JOB_H
#define CAIRN_METASERVER_CHUNKSERVERS_LAYOUT_JOB_H

#include "metaserver/fs/chunks/layout_job_walk.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/node/metaserver.h"

/* ---- copy_tasks.c: independent of struct metaserver ---- */

enum {
    COPY_TASKS_MAX = 64, /* of one target: several round trips of work with small files */
    COPY_AHEAD_S = 10,   /* seconds of work issued under a rate limit, so a change soon acts */
};
#define COPY_TASK_BYTES_MAX ((uint64_t)128 << 20) /* of one target; it may always have one task */

/* The order to copy one chunk of `file`. */
struct copy_task {
    struct rec_copy_task ask;
    unsigned run; /* the job's index in layout_jobs.runs */
    uint64_t file;
};

/* A target with its unfinished tasks. */
struct copier {
    uint32_t target;
    uint64_t incarnation; /* of the process that got the tasks */
    unsigned count;
    uint64_t bytes;
    unsigned by_run[JOBS_RUNNING_MAX];
    struct copy_task tasks[COPY_TASKS_MAX]; /* ascending numbers */
};

struct copy_tasks {
    struct map copiers; /* target -> struct copier; those without tasks are not there */
    unsigned copiers_of[JOBS_RUNNING_MAX];
    uint64_t last; /* the last task number that was issued */
};

/* Drops all tasks, for a new term. New task numbers exceed those of all earlier terms. */
void copy_tasks_begin(struct copy_tasks *t, uint64_t term);
void copy_tasks_release(struct copy_tasks *t);
/* Assigns the task to the least loaded in-sync target of the chunk that is up, and sets the task's
 * number. `rate` is the job's limit in bytes a second; 0 = none. -ERR_BUSY: these targets have
 * enough work. -ERR_UNAVAILABLE: none is up, or the new chunk's shard has no in-sync target. */
int copy_tasks_give(struct copy_tasks *t, const struct shard_table *table, struct copy_task *task,
                    uint64_t rate);
/* Gives each member of the chunk's cold shard the task to make its part. `turn` chooses the replica
 * that they read. Errors as above, and -ERR_NOT_SYNCED: that shard is not whole. */
int copy_tasks_give_parts(struct copy_tasks *t, const struct shard_table *table,
                          const struct copy_task *task, unsigned turn, uint64_t rate);

/* Removes a finished task, and returns it. False if this process of the target has no such task. */
bool copy_tasks_take(struct copy_tasks *t, uint32_t target, uint64_t incarnation, uint64_t number,
                     struct copy_task *ret_task);
/* Removes all tasks of one file. */
void copy_tasks_drop(struct copy_tasks *t, uint64_t file);
/* A file with a task on a target that is no longer up, or has restarted; 0 = none. */
uint64_t copy_tasks_find_lost(const struct copy_tasks *t, const struct shard_table *table);
/* The tasks of this process of the target; NULL = none. */
const struct copier *copy_tasks_of(const struct copy_tasks *t, uint32_t target,
                                   uint64_t incarnation);
/* Bytes a second that the jobs allow the target; 0 = no limit. Each job divides its rate equally
 * among its copiers. `rates` is indexed by run. */
uint64_t copy_tasks_rate(const struct copy_tasks *t, uint32_t target,
                         const uint64_t rates[JOBS_RUNNING_MAX]);

/* ---- layout_job_set.c ---- */

/* Handles meta_set_copies. */
void layout_job_on_set(struct metaserver *m, struct rpc_request *take_request);
/* -ERR_REFUSED if the table that the request gives this inode cannot be formed. */
int layout_job_check_request(struct metaserver *m, uint64_t inode, struct layout_request request,
                             struct err_text *why);
/* -ERR_REFUSED if a job gives some of these files another layout. The two would undo each other. */
int layout_job_check_jobs(struct metaserver *m, const struct job_copies *wanted,
                          struct err_text *why);

/* ---- layout_job_assert.c ---- */

/* Aborts if an invariant of the layout jobs does not hold. For tests: it reads everything. */
void layout_job_assert(const struct metaserver *m);

/* ---- layout_job.c ---- */

struct layout_jobs *layout_job_create(struct metaserver *m);
void layout_job_destroy(struct metaserver *m); /* no proposal may be pending */
void layout_job_start(struct metaserver *m);   /* a new term as leader */
void layout_job_tick(struct metaserver *m);
/* Takes the results of tasks from the heartbeat of a target that is up. */
void layout_job_on_heartbeat(struct metaserver *m, const struct msg_heartbeat *ask);
/* True if a layout job runs, and is not paused. */
bool layout_job_any_running(const struct metaserver *m);
/* Puts the target's unfinished tasks and their rate limit into a heartbeat reply. The reply points
 * into `list`. */
void layout_job_fill(struct metaserver *m, const struct msg_heartbeat *ask,
                     struct msg_heartbeat_r *r, struct rec_copy_task list[COPY_TASKS_MAX]);
/* Fills in the progress of a running job. Its "slots" are files. */
void layout_job_info(const struct metaserver *m, uint32_t job, struct rec_job_info *ret);
/* Appends to the `count` rows one for each reason why files of the job wait, and adds these files
 * to *ret_files. Returns the new count. */
unsigned layout_job_blocked(const struct metaserver *m, uint32_t job, struct rec_job_blocked *rows,
                            unsigned count, uint32_t *ret_files);

#endif

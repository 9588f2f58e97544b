/* Jobs of copies as the leader carries them out: it walks the tree, has the chunks of files copied
 * by the chunkservers that hold them, and proposes what changes the files
 * (docs/internals/replicas.md). All of this belongs to a term: the next leader begins with a new
 * walk.
 *
 *   copies.c      walks and jobs              copies_file.c  files whose chunks are copied
 *   copy_tasks.c  which target copies which chunk
 *
 * The loop's thread. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_COPIES_H
#define CAIRN_METASERVER_CHUNKSERVERS_COPIES_H

#include "metaserver/fs/copies_walk.h"
#include "metaserver/fs/job.h"
#include "metaserver/node/metaserver.h"

/* ---- copy_tasks.c: needs no daemon ---- */

enum {
    COPY_TASKS_MAX = 64, /* of one target: several round trips of work with small files */
    COPY_AHEAD_S = 10,   /* so much of a limited rate is given out, so that a change is soon felt */
};
#define COPY_TASK_BYTES_MAX ((uint64_t)128 << 20) /* given to one target, but always one task */

struct copy_task {
    struct rec_copy_task ask;
    unsigned run; /* of the job: < JOBS_RUNNING_MAX */
    uint64_t file;
};

/* What a target copies now. */
struct copier {
    uint32_t target;
    uint64_t incarnation; /* of its process: another one knows nothing of these */
    unsigned count;
    uint64_t bytes;
    unsigned by_run[JOBS_RUNNING_MAX];
    struct copy_task tasks[COPY_TASKS_MAX]; /* ascending numbers */
};

struct copy_tasks {
    struct map copiers; /* target -> struct copier; those without tasks are not there */
    unsigned copiers_of[JOBS_RUNNING_MAX];
    uint64_t last; /* number that was given out */
};

/* Numbers are greater than all that a leader of an earlier term gave out. */
void copy_tasks_begin(struct copy_tasks *t, uint64_t term);
void copy_tasks_release(struct copy_tasks *t);
/* Chooses an in-sync member that is up and has least to do; fills in the number. -ERR_BUSY: they
 * have enough. -ERR_UNAVAILABLE: there is none, or nobody could take the new chunk. `rate`: of the
 * job, 0 = no limit. */
int copy_tasks_give(struct copy_tasks *t, const struct shard_table *table, struct copy_task *task,
                    uint64_t rate);
/* It has ended: no longer there. False when this process of the target was not given it. */
bool copy_tasks_take(struct copy_tasks *t, uint32_t target, uint64_t incarnation, uint64_t number,
                     struct copy_task *ret_task);
/* All of one file. */
void copy_tasks_drop(struct copy_tasks *t, uint64_t file);
/* A file whose copier is not there any more, or is another process; 0 = none. */
uint64_t copy_tasks_find_lost(const struct copy_tasks *t, const struct shard_table *table);
/* NULL: nothing, or another process of the target copies. */
const struct copier *copy_tasks_of(const struct copy_tasks *t, uint32_t target,
                                   uint64_t incarnation);
/* Bytes a second that the jobs allow the target; 0 = no limit. Each shares its rate equally. */
uint64_t copy_tasks_rate(const struct copy_tasks *t, uint32_t target,
                         const uint64_t rates[JOBS_RUNNING_MAX]);

/* ---- copies.c ---- */

struct copies *copies_create(struct metaserver *m);
void copies_destroy(struct metaserver *m); /* no proposal is under way */
void copies_begin(struct metaserver *m);   /* a new term as leader */
void copies_tick(struct metaserver *m);
/* From a heartbeat of a target that is up, and for its answer. */
void copies_heard(struct metaserver *m, const struct msg_heartbeat *ask);
/* `take_list` gets the tasks, which the answer points to. */
bool copies_are_running(const struct metaserver *m);
void copies_fill(struct metaserver *m, const struct msg_heartbeat *ask, struct msg_heartbeat_r *r,
                 struct rec_copy_task list[COPY_TASKS_MAX]);
/* How far a running job is. */
void copies_info(const struct metaserver *m, uint32_t job, struct rec_job_info *ret);
/* Files that wait, by reason, appended to the rows; returns how many rows there are now. */
unsigned copies_blocked(const struct metaserver *m, uint32_t job, struct rec_job_blocked *rows,
                        unsigned count, uint32_t *ret_files);

#endif

/* The leader's side of layout jobs, which change the layout of files
 * (docs/internals/replicas.md). The leader walks the tree, has chunkservers copy each file's chunks
 * into the shard table of the new layout, and then switches the file to them with one log entry.
 *
 * This state is not replicated: the next leader begins a new walk. Runs on the loop. */
#ifndef CAIRN_METASERVER_JOBS_LAYOUT_JOB_H
#define CAIRN_METASERVER_JOBS_LAYOUT_JOB_H

#include "metaserver/mover/copy_tasks.h"
#include "metaserver/node/metaserver.h"

/* Aborts if an invariant of the layout jobs does not hold. For tests: it reads everything. */
void layout_job_assert(const struct metaserver *m);

struct layout_jobs *layout_job_create(struct metaserver *m);
void layout_job_destroy(struct metaserver *m); /* no proposal may be pending */
void layout_job_start(struct metaserver *m);   /* a new term as leader */
void layout_job_tick(struct metaserver *m);
/* Takes the results of tasks from the heartbeat of a target that is up. */
void layout_job_on_heartbeat(struct metaserver *m, const struct msg_heartbeat *ask);
/* True if a layout job runs and is not paused, or if the packer is making a bundle. */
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

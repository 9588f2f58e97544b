/* Takes one file of a layout job from layout_job_begin to layout_job_end. On the loop. */
#ifndef CAIRN_METASERVER_JOBS_LAYOUT_JOB_FILE_H
#define CAIRN_METASERVER_JOBS_LAYOUT_JOB_FILE_H

#include "metaserver/mover/layout_run.h"

/* Puts a file into the run's hand, in the state MOVING_WAITING. */
struct moving *moving_add(struct layout_jobs *c, struct layout_job_run *run, uint64_t inode);
/* Removes a file that is finished or no longer wanted, with its pin, tasks and unused new
 * chunks. The caller must not use `f` afterwards. */
void moving_drop(struct metaserver *m, struct moving *f);
/* Abandons this try because of `status`, and schedules the next. The file keeps its old chunks.
 * Drops `f` instead if the file is removed, or the error says that the job no longer applies to
 * it. */
void moving_put_off(struct metaserver *m, struct moving *f, int status);
/* Call it before a try. Bars the writers of a small file that they have kept busy for a while. */
void moving_insist(struct metaserver *m, struct moving *f, const struct layout_job_item *item);
/* Proposes layout_job_begin. The caller has taken the file's pin, and `f` owns it from now on. */
void moving_begin(struct metaserver *m, struct moving *f, const struct layout_job_item *item);
/* Proposes layout_job_end, which switches the file to its new chunks. Call it when all tasks are
 * done. May put the file off instead. */
void moving_end(struct metaserver *m, struct moving *f);
/* Issues tasks for the hungry files, as far as targets have room. */
void moving_feed(struct metaserver *m);
/* Takes the result of one of a file's tasks, which copy_tasks_take has returned. */
void moving_on_result(struct metaserver *m, const struct copy_task *task,
                      const struct rec_copy_result *result);

#endif

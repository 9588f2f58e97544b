/* Takes the chunks of a job that cools from cold_seal to cold_commit. On the loop. */
#ifndef CAIRN_METASERVER_JOBS_COOLING_H
#define CAIRN_METASERVER_JOBS_COOLING_H

#include "metaserver/jobs/layout_run.h"

struct cooling *cooling_create(struct layout_job_run *run, const struct job *job);
void cooling_destroy(struct metaserver *m, struct cooling *take_cooling); /* NULL is allowed */
/* Counts the work, and takes further chunks in hand. True if nothing is left; `end` has the counts.
 */
bool cooling_go_on(struct metaserver *m, struct cooling *c, unsigned looks,
                   struct msg_job_end *end);
/* Advances the chunks in hand. */
void cooling_tend(struct metaserver *m, struct cooling *c);
/* A task has ended, or its target is gone. False: the task is of a moving file. */
bool cooling_on_result(struct metaserver *m, const struct copy_task *task,
                       const struct rec_copy_result *result);
bool cooling_on_lost_task(struct metaserver *m, uint64_t key);
/* Adds the chunks in hand to `blocked`, by their reason. Returns how many are being made. */
uint32_t cooling_count(const struct metaserver *m, const struct cooling *c,
                       uint32_t blocked[JOB_REASONS_END]);
/* Starts the job for all rules, once a day. */
void cooling_start_daily(struct metaserver *m);

#endif

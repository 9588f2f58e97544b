/* Jobs at the leader: the checks before they start, their progress, their rate limits and their
 * end. What must outlive a leader is in the replicated state (metaserver/fs/servers/job.h). The
 * state here lasts for one term. Runs on the loop.
 *
 * Each file of this room calls only those that follow it here:
 *
 *   job_requests.c     plans, starts and lists jobs; removes targets
 *   jobs_text.c        the texts of refusals
 *   jobs.c             ends drains and maintenances
 *   layout_job_set.c   changes the layout of one inode without a job
 *   layout_job.c       starts and ends layout jobs, and walks their trees
 *   layout_job_file.c  takes one file from layout_job_begin to layout_job_end
 *   cooling.c          gives the chunks of a rule's job to the mover (mover.h)
 *   layout_run.c       the state that the three files above share
 *   copy_tasks.c       assigns each chunk to a target that copies it
 *   job_rates.c        rates, measured and allowed */
#ifndef CAIRN_METASERVER_JOBS_JOBS_H
#define CAIRN_METASERVER_JOBS_JOBS_H

#include "metaserver/node/metaserver.h"

void jobs_init(struct metaserver *m);
void jobs_release(struct metaserver *m); /* also without jobs_init */
void jobs_begin(struct metaserver *m);   /* a new term as leader */
void jobs_tick(struct metaserver *m);
/* Sets both rate limits of a heartbeat reply. Call it after layout_job_fill, whose copy_rate it may
 * lower. */
void jobs_fill_rates(struct metaserver *m, uint32_t target, struct msg_heartbeat_r *r);
/* The time until the target's maintenance expires. 0: it has none, or one without an end. */
uint64_t jobs_maintenance_left_ms(const struct metaserver *m, uint32_t target);

#endif

/* Jobs at the leader: the checks before they start, their progress, their rate limits and their
 * end. What must outlive a leader is in the replicated state (metaserver/fs/servers/job.h). The
 * state here lasts for one term. Runs on the loop.
 *
 *   jobs.c       requests and proposals
 *   job_rates.c  rates, measured and allowed
 *   jobs_text.c  the texts of refusals */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_JOBS_H
#define CAIRN_METASERVER_CHUNKSERVERS_JOBS_H

#include "metaserver/cluster/drain_plan.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/node/metaserver.h"

/* ---- job_rates.c ---- */

enum { PACE_WINDOW_S = 30 };

/* The rate of a running job. Sources report their resync bytes in heartbeats. If a source also
 * sends for other purposes, its bytes are divided by the number of shards. */
struct pace_run {
    uint32_t job; /* 0 = free */
    uint64_t rate_max;
    unsigned sources; /* targets that send for it now */
    uint64_t sent_bytes;
    struct {
        uint64_t at_ms, sent_bytes;
    } samples[PACE_WINDOW_S + 1]; /* one a second; a ring */
    unsigned sample_count, newest;
};

/* A source of resyncs. */
struct pace_source {
    uint32_t target;
    uint32_t sends;                   /* running resyncs */
    uint32_t shares;                  /* the last value of `sends` that was not 0 */
    uint32_t moves[JOBS_RUNNING_MAX]; /* how many of `shares` belong to each run */
    bool is_copying;                  /* it has tasks of layout jobs */
};

struct pace {
    struct pace_run runs[JOBS_RUNNING_MAX];
    struct pace_source *sources; /* ascending targets */
    unsigned source_count;
    uint64_t table_version; /* of the table that `sources` was made from */
};

void pace_release(struct pace *p);
/* Updates runs and sources from the present jobs and shard table. */
void pace_look(struct pace *p, const struct fs *fs, uint64_t now_ms);
/* Credits bytes that the target has sent for resyncs to their jobs. */
void pace_sent(struct pace *p, uint32_t target, uint64_t bytes);
/* Bytes a second over the last PACE_WINDOW_S at most; 0 for a job that does not run. */
uint64_t pace_rate(const struct pace *p, uint32_t job, uint64_t now_ms);
/* Bytes a second that the target may send for resyncs; 0 = no limit. A job's sources share its rate
 * equally. A source that also repairs has only the cluster's limit, so that a slow drain does not
 * delay the rebuilding of a missing copy. */
uint64_t pace_allowed(const struct pace *p, const struct fs *fs, uint32_t target);
/* The same for the target's tasks of layout jobs, whose own limit is `by_jobs`. A target that does
 * both has half of the cluster's limit for each. */
uint64_t pace_allowed_copies(struct pace *p, const struct fs *fs, uint32_t target, bool is_copying,
                             uint64_t by_jobs);
/* Credits copied bytes to a layout job. */
void pace_copied(struct pace *p, uint32_t job, uint64_t bytes);

/* ---- jobs_text.c ---- */

/* Explains why a drain with this plan is refused: each failed check, and what to do. */
void jobs_explain(const struct shard_table *table, const struct drain_plan *plan,
                  struct err_text *ret_why);
/* Returns 0 if the target may be removed, or is already gone. Else -ERR_REFUSED with the reason. */
int jobs_may_remove(const struct shard_table *table, uint32_t target, bool data_loss,
                    struct err_text *ret_why);

/* ---- jobs.c ---- */

struct jobs *jobs_create(void);
void jobs_destroy(struct jobs *j);     /* NULL is allowed */
void jobs_begin(struct metaserver *m); /* a new term as leader */
void jobs_tick(struct metaserver *m);
/* The handlers of job_plan, job_list, job_start and target_remove. */
void jobs_on_plan(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_list(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_code_plan(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_start(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_remove(struct metaserver *m, struct rpc_request *take_request);
/* Record bytes that a heartbeat reports, as pace_sent and pace_copied do. */
void jobs_sent(struct metaserver *m, uint32_t target, uint64_t bytes);
void jobs_copied(struct metaserver *m, uint32_t job, uint64_t bytes);
/* Sets both rate limits of a heartbeat reply. Call it after layout_job_fill, whose copy_rate it may
 * lower. */
void jobs_fill_rates(struct metaserver *m, uint32_t target, struct msg_heartbeat_r *r);
/* The time until the target's maintenance expires. 0: it has none, or one without an end. */
uint64_t jobs_maintenance_left_ms(const struct metaserver *m, uint32_t target);

#endif

/* Measures the rates of jobs, and computes each target's rate limits. Uses no I/O and no clock. */
#ifndef CAIRN_METASERVER_MOVER_JOB_RATES_H
#define CAIRN_METASERVER_MOVER_JOB_RATES_H

#include "metaserver/cluster/census.h"
#include "metaserver/fs/fs.h"
#include "metaserver/fs/servers/job.h"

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
    struct census *census;  /* NULL before the first look */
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

#endif

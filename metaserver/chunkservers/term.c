/* Begins, ticks and ends the leader's work on the chunkservers (chunkservers.h). */
#include "metaserver/background/dead_chunks.h"
#include "metaserver/background/expiry.h"
#include "metaserver/background/garbage.h"
#include "metaserver/background/planning.h"
#include "metaserver/background/restoring.h"
#include "metaserver/background/returns.h"
#include "metaserver/background/unflushed_tails.h"
#include "metaserver/chunkservers/allowlist.h"
#include "metaserver/chunkservers/chunkservers.h"
#include "metaserver/jobs/first_replicas.h"
#include "metaserver/jobs/jobs.h"
#include "metaserver/jobs/layout_job.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/targets/ample.h"
#include "metaserver/targets/last_figures.h"
#include "metaserver/targets/slow.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

void chunkservers_start(struct metaserver *m)
{
    m->plan_at_ms = 0;
    m->is_data_ample = false; /* until all targets have reported */
    m->is_rolled_back = false;
    last_figures_start(m);
    unflushed_tails_start(m);
    dead_chunks_begin(m);
    restoring_start(m);
    jobs_begin(m);
    layout_job_start(m);
}

void chunkservers_tick(struct metaserver *m)
{
    slow_tick(m);
    returns_tick(m);
    last_figures_tick(m);
    m->is_data_ample = targets_have_ample_space(m, sessions_count(m));
    if (targets_lack_shards(m))
        sessions_await_shards(m);
    planning_tick(m);
    restoring_tick(m);
    unflushed_tails_tick(m);
    first_replicas_tick(m);
    jobs_tick(m);
    layout_job_tick(m);
    expiry_tick(m);
    garbage_tick(m);
}

void chunkservers_stop(struct metaserver *m)
{
    slow_stop(m);
    allowlist_stop(m);
    dead_chunks_stop(m);
    map_release_and_free(&m->target_reports);
}

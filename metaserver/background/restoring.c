/* Counts the degraded shards that become whole again (restoring.h). A rebuild is not a job, so the
 * log has no account of it. The leader instead looks at the number of degraded shards each second.
 *
 * A *count* runs while that number falls. A further failure, which raises the number, begins a new
 * count, and so does a new leader. Its clock starts with its first progress, because the leader
 * waits for a disk to return before it rebuilds anything. */
#include "metaserver/background/restoring.h"

#include "metaserver/cluster/summary.h"

#include "common/base/banned.h"

enum { LOOK_MS = 1000 }; /* a look visits each degraded shard */

static void note_degraded(struct metaserver *m, uint32_t degraded)
{
    if (degraded == 0 || degraded > m->restoring.last)
        m->restoring.first = degraded;
    m->restoring.last = degraded;
    m->restoring.looked_ms = loop_now_ms();
    if (degraded == m->restoring.first)
        m->restoring.began_ms = m->restoring.looked_ms;
}

void restoring_start(struct metaserver *m)
{
    note_degraded(m, 0);
}

void restoring_tick(struct metaserver *m)
{
    if (loop_now_ms() < m->restoring.looked_ms + LOOK_MS)
        return;
    note_degraded(
        m, cluster_summarize(m->census, fs_shard_table(m->fs), fs_layouts_empty(m->fs)).under);
}

void restoring_report(struct metaserver *m, struct msg_status_r *r)
{
    note_degraded(m, r->shards_under);
    r->shards_restored = m->restoring.first - m->restoring.last;
    r->restoring_ms = m->restoring.looked_ms - m->restoring.began_ms;
}

/* Ends the wait for disks that could show a rollback (rollback_wait.h).
 *
 * The wait must end without an operator, because disks die in power cuts, and because it stops the
 * compaction that gives writers the space of removed files. So a disk counts as dead after
 * down_out, as it does for the planner. But the disks that were heard must then stand for the
 * cluster: a few that have missed the lost history would agree with an old state. */
#include "config.h"
#include "metaserver/targets/rollback_wait.h"

#include <stdlib.h>

#include "metaserver/cluster/summary.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

struct attendance {
    unsigned heard, missing;
};

/* A disk is not missed if the operator has drained or removed it, or if its slots have all gone to
 * other disks. */
static struct attendance count_disks(struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    struct slot_counts *slots = cluster_count_slots(m->census, table, (struct layout_set){});
    struct attendance disks = {};
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        const struct target_report *report = targets_report(m, t->id);
        bool is_given_up = t->state == TARGET_OUT || t->admin == TARGET_DRAINING;
        bool is_rebuilt = t->state != TARGET_UP && slots[i].slots == 0;
        if (report && report->heard_ms != 0)
            disks.heard++;
        else if (!is_given_up && !is_rebuilt)
            disks.missing++;
    }
    free(slots);
    return disks;
}

/* True if each shard that has data is served by disks that this leader has heard. */
static bool has_heard_each_shard(struct metaserver *m)
{
    return !targets_first_unheard(m) &&
           cluster_summarize(m->census, fs_shard_table(m->fs), fs_layouts_empty(m->fs))
                   .unavailable == 0;
}

bool rollback_wait_is_over(struct metaserver *m)
{
    struct attendance disks = count_disks(m);
    if (disks.missing == 0)
        return true;
    if (loop_now_ms() < m->leader_ready_ms + fs_config(m->fs, CONFIG_down_out))
        return false;
    return disks.heard >= disks.missing || has_heard_each_shard(m);
}

/* Settles the number of replicas of a new cluster (first_replicas.h).
 *
 * Servers join one after the other, and a cluster must also work with two. So it begins with two
 * replicas, and the leader decides once, when the third server has a disk. The decision is a job
 * for the root directory, which either raises all files to three replicas, or changes nothing. That
 * job is also the record of the decision, for all later leaders (fs_replicas_are_unchosen). */
#include "config.h"
#include "metaserver/jobs/first_replicas.h"

#include <string.h>

#include "common/base/check.h"
#include "metaserver/fs/servers/default_replicas.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

/* A cluster with more data is in use, and its operator counts on its capacity. */
static constexpr uint64_t NEW_CLUSTER_BYTES_MAX = UINT64_C(1) << 30;

static bool has_three_servers(const struct metaserver *m, unsigned disk_class)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    const char *first = nullptr, *second = nullptr;
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        if (t->disk_class != disk_class || target_ring_weight(t) == 0 || !targets_is_heard(m, t))
            continue;
        if (!first || strcmp(t->host, first) == 0)
            first = t->host;
        else if (!second || strcmp(t->host, second) == 0)
            second = t->host;
        else
            return true;
    }
    return false;
}

/* True if the cluster is new, all its files have the first number, and all can get three. */
static bool may_raise(const struct metaserver *m)
{
    struct layout_set wanted = fs_layouts_wanted(m->fs), unused = fs_layouts_unused(m->fs);
    struct fs_status counts;
    TABLE_EACH(layout) {
        if (!layout_set_has(wanted, layout) || layout_set_has(unused, layout))
            continue;
        if (layout_is_cold(layout) || layout_copies(layout) != REPLICAS_AT_FIRST ||
            !has_three_servers(m, layout_class(layout)))
            return false;
    }
    fs_get_status(m->fs, &counts);
    return counts.file_bytes + counts.snapshot_bytes < NEW_CLUSTER_BYTES_MAX;
}

/* If the job was refused, a later tick decides again. */
static void on_settled(struct metaserver *m, void *, int)
{
    m->is_init_under_way = false;
    m->plan_at_ms = 0; /* the new number needs a shard table */
}

static void propose(struct metaserver *m, struct msg_job_start job)
{
    CHECK(job.copies >= fs_default_replicas(m->fs, meta_view(m))); /* it lowers no redundancy */
    job.kind = JOB_COPIES;
    job.inode = ROOT_INODE;
    job.path = slice_str("/");
    job.by = slice_str("the cluster");
    m->is_init_under_way = true;
    changes_propose(m, MESSAGE_OF(job_start, &job), on_settled, nullptr);
}

static void keep_number(struct metaserver *m)
{
    propose(m, (struct msg_job_start){.copies = fs_default_replicas(m->fs, meta_view(m))});
}

/* False while a user's choice may be on its way, or while the state may be an old one. */
static bool may_decide(struct metaserver *m)
{
    return !m->is_init_under_way && !changes_is_pending(m, MSG_meta_set_copies) &&
           !changes_is_pending(m, MSG_job_start) && !m->is_rolled_back &&
           !fs_config(m->fs, CONFIG_hold_deletes) && space_of_cluster(m) != SPACE_NONE;
}

void first_replicas_tick(struct metaserver *m)
{
    struct fs_status counts;
    if (!fs_replicas_are_unchosen(m->fs) || !may_decide(m))
        return;
    fs_get_status(m->fs, &counts);
    if (!has_three_servers(m, layout_class(counts.layout)))
        return;
    if (fs_default_replicas(m->fs, meta_view(m)) == REPLICAS_AT_FIRST && may_raise(m))
        propose(m, (struct msg_job_start){.copies = REPLICAS_DEFAULT, .recursive = 1});
    else
        keep_number(m);
}

/* Any other number shows in the layouts that are in use. */
void first_replicas_on_set(struct metaserver *m, uint8_t replicas)
{
    if (replicas == REPLICAS_AT_FIRST && fs_replicas_are_unchosen(m->fs))
        keep_number(m);
}

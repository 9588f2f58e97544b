/* Enforces the two rules for rewrites (rewrite.h).
 *
 * Rule 1: never lower the redundancy. All replicas of the new chunk must be in sync when its task
 * is issued, and again just before its commit. These two checks suffice: a task ends only when all
 * in-sync members of the new shard have flushed its chunk, and a member that joins later becomes in
 * sync only with that chunk. So a shard that is whole just before the commit has all replicas,
 * whatever has happened in between.
 *
 * Rule 2: compare before deleting. Replicas may differ although their CRCs are valid, and the
 * rewrite keeps only one of them. So the target compares the old replicas first, and the leader
 * issues no task while an absent replica is expected back. */
#include "metaserver/mover/rewrite.h"

#include "common/base/bundle.h"
#include "common/base/check.h"
#include "common/ring/ring.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

static uint32_t shard_of(const struct shard_table *t, const struct chunk_id *id)
{
    return ring_shard_of_chunk(id->inode, id->index, t->shard_count);
}

static unsigned absent_in(const struct shard_table *t, uint8_t layout, uint32_t shard)
{
    const struct shard *s = shard_table_shard(t, layout, shard);
    unsigned all = layout_copies(layout);
    unsigned present = s && layout_is_cold(layout)
                           ? shard_cold_in_sync(s, layout)
                           : shard_table_chain(t, layout, shard).insync_count;
    return present < all ? all - present : 0;
}

unsigned rewrite_absent_count(const struct metaserver *m, uint8_t layout, const struct chunk_id *id)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    return absent_in(t, layout, shard_of(t, id));
}

/* ---- rule 1 ---- */

static int check_chunk(const struct metaserver *m, uint8_t layout, struct chunk_id id,
                       unsigned absent_max)
{
    unsigned absent = rewrite_absent_count(m, layout, &id);
    return absent == layout_copies(layout) ? -ERR_UNAVAILABLE
           : absent > absent_max           ? -ERR_NOT_SYNCED
                                           : 0;
}

int rewrite_check(const struct metaserver *m, const struct copy_task *task)
{
    const struct rec_copy_task *ask = &task->ask;
    struct chunk_id id = copy_task_new_id(ask);
    bool is_bundle = ask->contents_layout != 0;
    CHECK(!layout_is_cold(ask->new_layout) && (is_bundle || task->absent_max == 0));
    int status = check_chunk(m, ask->new_layout, id, task->absent_max);
    return status == 0 && is_bundle ? check_chunk(m, ask->contents_layout,
                                                  bundle_contents_id(id.inode), task->absent_max)
                                    : status;
}

bool rewrite_is_whole(const struct metaserver *m, uint8_t layout, uint64_t inode, uint32_t end)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    bool takes_all = end >= t->shard_count;
    for (uint32_t i = 0; i < end && i < t->shard_count; i++)
        if (absent_in(t, layout, takes_all ? i : shard_of(t, &(struct chunk_id){inode, i, 0})) > 0)
            return false;
    return true;
}

/* ---- rule 2 ---- */

/* True if the slot's replica is absent, but worth a wait: it is being resynced, is in maintenance,
 * or its down_out has not passed. A replica that the planner has given up is never read again, with
 * or without this rewrite. To wait for it would also block each move off a class with a dead
 * disk. */
static bool is_expected_back(const struct metaserver *m, const struct slot *slot)
{
    const struct target *t = shard_table_target(fs_shard_table(m->fs), slot->target);
    if (slot->state == SLOT_INSYNC || slot->state == SLOT_LEAVING || slot->instead_of != 0 || !t)
        return false;
    return slot->state == SLOT_SYNCING || t->admin == TARGET_MAINTENANCE ||
           targets_rebuild_in_ms(m, t) > 0;
}

/* Says in the task which replicas its target must compare. Parts need no comparison. */
static int plan_comparison(const struct metaserver *m, struct rec_copy_task *ask)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    const struct shard *s = shard_table_shard(t, ask->layout, shard_of(t, &ask->id));
    if (ask->cold.layout != 0)
        return 0;
    unsigned absent = rewrite_absent_count(m, ask->layout, &ask->id);
    if (absent == layout_copies(ask->layout))
        return -ERR_UNAVAILABLE;
    ask->compares_all = absent == 0;
    for (unsigned i = 0; absent > 0 && i < layout_copies(ask->layout); i++)
        if (is_expected_back(m, &s->slot[i]))
            return -ERR_NOT_SYNCED;
    return 0;
}

/* ---- tasks ---- */

/* The members of a bundle lie in many shards, so its target leaves out those that it cannot
 * compare.
 */
int rewrite_give(struct metaserver *m, struct copy_task *task, uint64_t rate)
{
    int status = rewrite_check(m, task);
    CHECK((task->ask.members.size > 0 || copy_task_makes_single(&task->ask)) ==
          (task->ask.contents_layout != 0));
    if (task->ask.members.size > 0)
        task->ask.compares_all = task->absent_max == 0;
    else if (status == 0)
        status = plan_comparison(m, &task->ask);
    return status != 0 ? status
                       : copy_tasks_give(&m->layout_jobs->tasks, fs_shard_table(m->fs), task, rate);
}

/* copy_tasks_give_parts and the commit both demand a whole cold shard (E2). */
int rewrite_give_parts(struct metaserver *m, struct copy_task *task, unsigned turn, uint64_t rate)
{
    CHECK(task->ask.members.size == 0 && task->ask.base == 0); /* of a chunk from its start */
    int status = plan_comparison(m, &task->ask);
    return status != 0 ? status
                       : copy_tasks_give_parts(&m->layout_jobs->tasks, fs_shard_table(m->fs), task,
                                               turn, rate);
}

/* The two commands that cool a chunk. cold_seal makes it unchangeable. Then the members of its cold
 * shard make their parts, and cold_commit gives up the replicas. The leader proposes them
 * (metaserver/jobs/cooling.c), and each checks its conditions again. */
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/cold/cold.h"
#include "metaserver/fs/snapshots/shared.h"
#include "metaserver/fs/state.h"

bool slot_may_cool(const struct rec_chunk_slot *slot)
{
    return slot->index < FILE_CHUNKS_MAX && slot->length >= COLD_BYTES_MIN &&
           2 * (uint64_t)slot->blocks >= blocks_of(slot->length);
}

/* E13: after a restore, a newer backup may still be restored over this one. */
static int check_job(const struct op *o, uint32_t number)
{
    const struct job *j = fs_job(o->fs, number);
    if (!j || !job_is_running(j) || !job_cools(j))
        return -ERR_CANCELLED;
    return fs_config(o->fs, CONFIG_hold_deletes) ? -ERR_REFUSED : 0;
}

/* -ERR_FILE_OPEN: the file has changed since the leader found all its writes flushed. */
int op_cold_seal(struct op *o, const struct msg_cold_seal *m)
{
    struct inode i;
    struct rec_chunk_slot slot;
    int status = layout_is_cold(m->layout) ? check_job(o, m->job) : -ERR_INVALID;
    if (status == 0)
        status = inode_get(o->view, m->inode, &i);
    if (status == 0)
        status = S_ISREG(i.mode) ? chunk_get(o->view, &i, m->index, &slot) : -ERR_INVALID;
    if (status != 0)
        return status;
    if (i.data_version != m->data_version ||
        unflushed_state_of(o->view, i.number) != UNFLUSHED_NONE)
        return -ERR_FILE_OPEN;
    if (!slot_may_cool(&slot) || i.chunk_generation > GENERATION_OF_JOBS_MAX)
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    struct chunk_id id = slot_chunk(i.number, &slot);
    if (!slot_is_frozen(&i, &slot)) {
        generation_raise(&i, FS_MOVE_STEP - 1); /* so that a restore still knows a later move */
        inode_freeze(o, &i);
        inode_put(o->fs, &i);
    }
    if (!chunk_is_sealed(o->view, &id))
        chunk_seal(o->fs, &id);
    layout_use(o->fs, m->layout);
    return reply_done(o);
}

/* E2: in a whole shard of the tasks' epoch, exactly the targets that have made the parts are the
 * members. Each later member finds the row in its backfill. -ERR_STALE: the shard has changed. */
int op_cold_commit(struct op *o, const struct msg_cold_commit *m)
{
    const struct shard_table *t = &o->fs->table;
    const struct shard *s = shard_table_shard(
        t, m->cold.layout, ring_shard_of_chunk(m->id.inode, m->id.index, t->shard_count));
    int status = cold_is_valid(&m->cold) ? check_job(o, m->job) : -ERR_INVALID;
    if (status != 0)
        return status;
    if (!chunk_is_sealed(o->view, &m->id) || fs_chunk_cold(o->view, &m->id).layout != 0)
        return -ERR_NO_ENTRY;
    if (!shard_cold_is_whole(s, m->cold.layout) || s->epoch != m->epoch)
        return -ERR_STALE;
    if (o->check_only)
        return 0;
    struct rec_cold_chunk row = {.id = m->id, .cold = m->cold, .compresses = m->compresses};
    struct job *j = job_of(o->fs, m->job);
    chunk_make_cold(o->fs, &row);
    garbage_put(o->fs, m->id, m->cold.warm_layout);
    j->slots_done++;
    j->chunks_done++;
    j->bytes_done += m->cold.length;
    job_put(o->fs, j);
    return reply_done(o);
}

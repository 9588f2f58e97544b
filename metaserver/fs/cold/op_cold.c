/* The commands that encode a chunk. cold_seal makes it unchangeable. Then the members of its new
 * shard make their parts, and cold_commit gives up the replicas or the old parts; or cold_abort the
 * new ones. The leader proposes them (metaserver/jobs/conversion.c), and each checks its conditions
 * again. */
#include "metaserver/fs/chunks/footprint.h"
#include "common/base/check.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/cold/cold.h"
#include "metaserver/fs/snapshots/shared.h"
#include "metaserver/fs/state.h"

bool slot_may_cool(const struct rec_chunk_slot *slot)
{
    return slot->index < FILE_CHUNKS_MAX && slot->length > 0;
}

/* E13: after a restore, a newer backup may still be restored over this one. */
int cooling_job_check(const struct op *o, uint32_t number)
{
    const struct job *j = fs_job(o->fs, number);
    if (!j || !job_is_running(j) || !job_cools(j))
        return -ERR_CANCELLED;
    return fs_config(o->fs, CONFIG_hold_deletes) ? -ERR_REFUSED : 0;
}

void cooling_job_count(struct op *o, uint32_t number, uint32_t bytes)
{
    struct job *j = job_of(o->fs, number);
    j->slots_done++;
    j->chunks_done++;
    j->bytes_done += bytes;
    job_put(o->fs, j);
}

int slot_seal(struct op *o, struct inode *i, const struct rec_chunk_slot *slot,
              uint64_t data_version)
{
    struct chunk_id id = slot_chunk(i->number, slot);
    if (i->data_version != data_version || unflushed_state_of(o->view, i->number) != UNFLUSHED_NONE)
        return -ERR_FILE_OPEN;
    if (i->chunk_generation > GENERATION_OF_JOBS_MAX)
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    if (!slot_is_frozen(i, slot)) {
        generation_raise(i, FS_MOVE_STEP - 1); /* so that a restore still knows a later move */
        inode_freeze(o, i);
        inode_put(o->fs, i);
    }
    if (!chunk_is_sealed(o->view, &id))
        sealed_put(o->fs, &(struct sealed){.id = id});
    return 0;
}

/* -ERR_FILE_OPEN: the file has changed since the leader found all its writes flushed. */
int op_cold_seal(struct op *o, const struct msg_cold_seal *m)
{
    struct inode i;
    struct rec_chunk_slot slot;
    int status = layout_is_cold(m->layout) ? cooling_job_check(o, m->job) : -ERR_INVALID;
    if (status == 0)
        status = inode_get(o->view, m->inode, &i);
    if (status == 0)
        status = S_ISREG(i.mode) ? chunk_get(o->view, &i, m->index, &slot) : -ERR_INVALID;
    if (status != 0)
        return status;
    struct chunk_id id = slot_chunk(i.number, &slot);
    if (fs_chunk_cold(o->view, &id).layout != 0) {
        if (!o->check_only)
            layout_use(o->fs, m->layout);
        return reply_done(o);
    }
    status = slot_may_cool(&slot) || i.data_version != m->data_version ||
                     unflushed_state_of(o->view, i.number) != UNFLUSHED_NONE
                 ? slot_seal(o, &i, &slot, m->data_version)
                 : -ERR_INVALID;
    if (status != 0 || o->check_only)
        return status;
    layout_use(o->fs, m->layout);
    return reply_done(o);
}

/* Queues the chunk's parts in this table for deletion, and notes that in *s (E25). */
static void discard_parts(struct fs *fs, struct sealed *s, uint8_t layout)
{
    CHECK(layout_is_cold(layout) && layout != s->cold.layout && s->packed.bundle == 0);
    s->garbage = fs->state.garbage_next + 1;
    garbage_put(fs, s->id, layout);
}

/* E2: in a whole shard of the tasks' epoch, exactly the targets that have made the parts are the
 * members. Each later member finds the row in its backfill. -ERR_STALE: the shard has changed, the
 * parts may have been deleted (E25), or another file has cloned the chunk (E26). */
static int commit_check(struct op *o, const struct msg_cold_commit *m, struct sealed *ret_old)
{
    const struct shard_table *t = &o->fs->table;
    const struct shard *s = shard_table_shard(
        t, m->cold.layout, ring_shard_of_chunk(m->id.inode, m->id.index, t->shard_count));
    struct shared z;
    int status = cold_is_valid(&m->cold) ? cooling_job_check(o, m->job) : -ERR_INVALID;
    if (status != 0)
        return status;
    if (!fs_sealed(o->view, &m->id, ret_old) || ret_old->packed.bundle != 0)
        return -ERR_NO_ENTRY;
    struct cold same_bytes = ret_old->cold;
    same_bytes.layout = m->cold.layout;
    if (ret_old->cold.layout != 0 &&
        (!cold_equal(&same_bytes, &m->cold) ||
         (ret_old->cold.layout == m->cold.layout && ret_old->compresses == (m->compresses != 0))))
        return -ERR_NO_ENTRY;
    if (!shard_cold_is_whole(s, m->cold.layout) || s->epoch != m->epoch)
        return -ERR_STALE;
    if (ret_old->garbage != m->garbage || fs_sealed_has_garbage(o->view, ret_old))
        return -ERR_STALE;
    return m->slots != 0 && shared_get(o->view, m->id, &z) && z.slots > m->slots ? -ERR_STALE : 0;
}

int op_cold_commit(struct op *o, const struct msg_cold_commit *m)
{
    struct sealed old;
    int status = commit_check(o, m, &old);
    if (status != 0 || o->check_only)
        return status;
    CHECK(cold_is_valid(&m->cold) && old.packed.bundle == 0);
    CHECK(old.garbage == m->garbage); /* E25: no delete has met the new parts */
    struct sealed row = {.id = m->id,
                         .cold = m->cold,
                         .compresses = m->compresses != 0,
                         .garbage = old.garbage,
                         .data_blocks = m->data_blocks,
                         .stored_blocks = m->stored_blocks};
    row.recoded_index = old.recoded_index;
    if (old.cold.layout != 0 && old.cold.layout != m->cold.layout) {
        row.recoded_index = o->index;
        discard_parts(o->fs, &row, old.cold.layout);
    }
    sealed_put(o->fs, &row);
    if (old.cold.layout == 0)
        garbage_put(o->fs, m->id, m->cold.warm_layout);
    cooling_job_count(o, m->job, m->cold.length);
    footprint_renew_file(o->fs, m->id.inode);
    if (m->inode != m->id.inode) /* no row leads to further clones */
        footprint_renew_file(o->fs, m->inode);
    return reply_done(o);
}

/* Does nothing if the try has been committed after all. A row names only one garbage row, so it
 * also leaves the parts to the inventory while there is another. */
int op_cold_abort(struct op *o, const struct msg_cold_abort *m)
{
    struct sealed s;
    if (!layout_is_cold(m->layout))
        return -ERR_INVALID;
    bool is_sealed = fs_sealed(o->view, &m->id, &s);
    if (o->check_only || s.cold.layout == m->layout || s.packed.bundle != 0 ||
        fs_sealed_has_garbage(o->view, &s) || !layout_set_has(fs_layouts_wanted(o->fs), m->layout))
        return reply_done(o);
    if (is_sealed) {
        discard_parts(o->fs, &s, m->layout);
        sealed_put(o->fs, &s);
    } else if (fs_find_chunk(o->view, &m->id) == -ERR_NO_ENTRY) {
        garbage_put(o->fs, m->id, m->layout);
    }
    return reply_done(o);
}

/* The commands by which a leader below level 8 has encoded or copied one chunk. No release proposes
 * them any more, but the log of an outdated metaserver may hold them.
 *
 * There are two sequences, each of which ends with a commit or an abort:
 * - Encoding makes the parts of a chunk under the chunk's own id. cold_seal seals the chunk, the
 *   targets make the parts, and cold_commit records them and queues the old copies for deletion.
 *   After a failure, cold_abort queues the new parts for deletion instead.
 * - Copying replaces a frozen chunk by a copy, like a copy-on-write without a write.
 *   chunk_copy_begin reserves a generation, a target copies the chunk under it, and chunk_copy_end
 *   makes the slot name the copy. After a failure, chunk_copy_abort deletes the copy.
 *
 * Each try of an encoding uses the same id, so a late delete of an earlier try could remove the new
 * parts (E25). The chunk's sealed row therefore remembers its last delete in `garbage`. A commit
 * counts only if that delete is done, and no other was queued since the try began. */
#include "metaserver/migrate/replay.h"

#include "common/base/check.h"
#include "metaserver/fs/chunks/footprint.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/places/cold.h"
#include "metaserver/fs/snapshots/shared.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* True while a delete of earlier parts of the chunk is still queued. s->garbage is 1 more than the
 * number of that row in the queue, or 0 if there has been none. */
static bool has_garbage(struct fs_view *v, const struct sealed *s)
{
    struct slice value;
    return s->garbage != 0 &&
           row_get(v, key_of_u64(TABLE_DELETED, s->garbage - 1), &value) != -ERR_NO_ENTRY;
}

/* ---- encoding under the chunk's own id ---- */

/* A chunk that is already cold is sealed, and only needs the table of its new code. -ERR_FILE_OPEN:
 * the file has changed since the leader found all its writes flushed. */
int replay_cold_seal(struct op *o, const struct msg_cold_seal *m)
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
        layout_use(o->fs, m->layout);
        return reply_done(o);
    }
    /* A chunk that cannot cool is invalid. But if the file has changed, slot_seal reports that
     * instead, with -ERR_FILE_OPEN. */
    if (!slot_may_cool(&slot) && i.data_version == m->data_version &&
        unflushed_state_of(o->view, i.number) == UNFLUSHED_NONE)
        return -ERR_INVALID;
    status = slot_seal(o, &i, &slot, m->data_version);
    if (status != 0)
        return status;
    layout_use(o->fs, m->layout);
    return reply_done(o);
}

/* Queues the chunk's parts in this table for deletion, and remembers that delete in s->garbage. */
static void discard_parts(struct fs *fs, struct sealed *s, uint8_t layout)
{
    CHECK(layout_is_cold(layout) && layout != s->cold.layout && s->packed.bundle == 0);
    s->garbage = fs->state.garbage_next + 1;
    garbage_put(fs, s->id, layout);
}

/* Reads the chunk's sealed row into *ret_old.
 *
 * -ERR_NO_ENTRY: the chunk is gone or packed. Or it is cold, and either has other bytes than the
 * new parts, or has their form already.
 *
 * -ERR_STALE has three causes:
 * - The cold shard is not whole, or has changed since its targets made the parts. So some parts may
 *   be missing, and the replicas must stay (E2).
 * - A delete may have met the new parts (E25).
 * - Another file has cloned the chunk, and has not agreed to the code (E26). */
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
    bool has_that_form =
        ret_old->cold.layout == m->cold.layout && ret_old->compresses == (m->compresses != 0);
    if (ret_old->cold.layout != 0 && (!cold_equal(&same_bytes, &m->cold) || has_that_form))
        return -ERR_NO_ENTRY;
    if (!shard_cold_is_whole(s, m->cold.layout) || s->epoch != m->epoch)
        return -ERR_STALE;
    if (ret_old->garbage != m->garbage || has_garbage(o->view, ret_old))
        return -ERR_STALE;
    return m->slots != 0 && shared_get(o->view, m->id, &z) && z.slots > m->slots ? -ERR_STALE : 0;
}

int replay_cold_commit(struct op *o, const struct msg_cold_commit *m)
{
    struct sealed old;
    int status = commit_check(o, m, &old);
    if (status != 0)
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

/* Queues the parts of a failed try for deletion, unless the try has been committed after all. A
 * sealed row can remember only one delete. So while an earlier one is pending, this leaves the
 * parts to the inventories of the targets. */
int replay_cold_abort(struct op *o, const struct msg_cold_abort *m)
{
    struct sealed s;
    if (!layout_is_cold(m->layout))
        return -ERR_INVALID;
    bool is_sealed = fs_sealed(o->view, &m->id, &s);
    if (s.cold.layout == m->layout || s.packed.bundle != 0 || has_garbage(o->view, &s) ||
        !layout_set_has(fs_layouts_wanted(o->fs), m->layout))
        return reply_done(o);
    if (is_sealed) {
        discard_parts(o->fs, &s, m->layout);
        sealed_put(o->fs, &s);
    } else if (fs_find_chunk(o->view, &m->id) == -ERR_NO_ENTRY) {
        garbage_put(o->fs, m->id, m->layout);
    }
    return reply_done(o);
}

/* ---- copying ---- */

/* Reads the file and the slot that `copy` is to replace. `job` is 0 for a copy that no job has
 * asked for, but the packer of small files. */
static int get_slot(struct op *o, uint32_t job, const struct chunk_id *copy, struct inode *ret_file,
                    struct rec_chunk_slot *ret)
{
    int status = 0;
    /* Nothing is copied while deletes are held, as they are after a restore (E13). */
    if (job != 0)
        status = cooling_job_check(o, job);
    else if (fs_config(o->fs, CONFIG_hold_deletes))
        status = -ERR_REFUSED;
    if (status == 0)
        status = inode_get(o->view, copy->inode, ret_file);
    if (status != 0)
        return status;
    return S_ISREG(ret_file->mode) ? chunk_get(o->view, ret_file, copy->index, ret) : -ERR_INVALID;
}

/* -ERR_FILE_OPEN: the file has changed since the leader read it. */
int replay_chunk_copy_begin(struct op *o, const struct msg_chunk_copy_begin *m)
{
    struct inode i;
    struct rec_chunk_slot slot;
    int status = get_slot(o, m->job, &(struct chunk_id){m->inode, m->index, 0}, &i, &slot);
    if (status != 0)
        return status;
    if (i.chunk_generation > GENERATION_OF_JOBS_MAX ||
        (!slot_is_frozen(&i, &slot) && !inode_is_due(o->view, &o->fs->state.history, &i)))
        return -ERR_INVALID;
    if (m->generation != i.chunk_generation + 1)
        return -ERR_FILE_OPEN;
    inode_note_copy(o, &i);
    inode_renew(o, &i);
    CHECK(i.chunk_generation == m->generation && i.moving_layout == 0);
    inode_put(o->fs, &i);
    return reply_done(o);
}

/* An unchanged generation and data_version prove that the slot is still the one that was copied. */
int replay_chunk_copy_end(struct op *o, const struct msg_chunk_copy_end *m)
{
    struct inode i;
    struct rec_chunk_slot slot;
    int status =
        m->inode == m->copy.inode ? get_slot(o, m->job, &m->copy, &i, &slot) : -ERR_INVALID;
    if (status != 0)
        return status;
    if (i.chunk_generation != m->copy.generation || i.data_version != m->data_version)
        return -ERR_FILE_OPEN;
    slot_relocate(o, &i, &slot, m->copy.generation);
    inode_relocated(o, &i);
    CHECK(i.moved_generation >= m->copy.generation && i.data_version == o->index);
    inode_put(o->fs, &i);
    /* Under a code the copy is only a step, and the chunk counts when it is encoded. */
    if (m->job != 0 && fs_cold_rule_at(o->view, fs_job(o->fs, m->job)->of_copies.inode).layout == 0)
        cooling_job_count(o, m->job, slot.length);
    return reply_done(o);
}

int replay_chunk_copy_abort(struct op *o, const struct msg_chunk_copy_abort *m)
{
    if (!layout_is_valid(m->layout))
        return -ERR_INVALID;
    if (layout_set_has(fs_layouts_wanted(o->fs), m->layout) &&
        fs_find_chunk(o->view, &m->copy) == -ERR_NO_ENTRY)
        garbage_add(o->fs, m->copy, m->layout);
    return reply_done(o);
}

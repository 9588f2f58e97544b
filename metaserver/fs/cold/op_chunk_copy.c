/* The commands by which the leader gives one slot a warm chunk of its own: a copy-on-write without
 * a write (docs/internals/cold.md, "Copying"). The file is pinned for each of them.
 *
 * chunk_copy_begin raises the file's generation, and the copy is made under that. No client can
 * make a chunk with this id: the slot is frozen, so a writer would raise the generation again
 * (F1). For the same reason an unchanged generation proves that the slot is unchanged. */
#include "metaserver/fs/cold/cold.h"
#include "common/base/check.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

static int get_slot(struct op *o, uint32_t job, const struct chunk_id *copy, struct inode *ret_file,
                    struct rec_chunk_slot *ret)
{
    int status = 0;
    if (job != 0)
        status = cooling_job_check(o, job);
    else if (fs_config(o->fs, CONFIG_hold_deletes)) /* E13, for the packer */
        status = -ERR_REFUSED;
    if (status == 0)
        status = inode_get(o->view, copy->inode, ret_file);
    if (status != 0)
        return status;
    return S_ISREG(ret_file->mode) ? chunk_get(o->view, ret_file, copy->index, ret) : -ERR_INVALID;
}

/* -ERR_FILE_OPEN: the file has changed since the leader read it. */
int op_chunk_copy_begin(struct op *o, const struct msg_chunk_copy_begin *m)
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
    if (o->check_only)
        return 0;
    inode_note_copy(o, &i);
    inode_renew(o, &i);
    CHECK(i.chunk_generation == m->generation && i.moving_layout == 0);
    inode_put(o->fs, &i);
    return reply_done(o);
}

int op_chunk_copy_end(struct op *o, const struct msg_chunk_copy_end *m)
{
    struct inode i;
    struct rec_chunk_slot slot;
    int status =
        m->inode == m->copy.inode ? get_slot(o, m->job, &m->copy, &i, &slot) : -ERR_INVALID;
    if (status != 0)
        return status;
    if (i.chunk_generation != m->copy.generation || i.data_version != m->data_version)
        return -ERR_FILE_OPEN;
    if (o->check_only)
        return 0;
    slot_relocate(o, &i, &slot, m->copy.generation);
    inode_relocated(o, &i);
    CHECK(i.moved_generation >= m->copy.generation && i.data_version == o->index);
    inode_put(o->fs, &i);
    /* Under a code the copy is only a step, and the chunk counts when it is encoded. */
    if (m->job != 0 && fs_cold_rule_at(o->view, fs_job(o->fs, m->job)->of_copies.inode).layout == 0)
        cooling_job_count(o, m->job, slot.length);
    return reply_done(o);
}

int op_chunk_copy_abort(struct op *o, const struct msg_chunk_copy_abort *m)
{
    if (!layout_is_valid(m->layout))
        return -ERR_INVALID;
    if (!o->check_only && layout_set_has(fs_layouts_wanted(o->fs), m->layout) &&
        fs_find_chunk(o->view, &m->copy) == -ERR_NO_ENTRY)
        garbage_add(o->fs, m->copy, m->layout);
    return reply_done(o);
}

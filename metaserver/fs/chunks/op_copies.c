/* Records which layouts are in use, and changes the layout of an inode that has no chunks to copy.
 * op_layout_job.c handles files with chunks (docs/internals/replicas.md).
 *
 * A layout is *wanted* if the planner should keep a shard table for it. The cluster's own layout,
 * state.layout, always is. Each other one is in state.layouts_used, and has a LAYOUTS row. A
 * *layout request* names a number of replicas, a class of disks, or both, and leaves the rest as it
 * is. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* ---- which tables are wanted ---- */

/* Marks the layout as wanted. `wanted_index` keeps an earlier decision of the leader from removing
 * its table. */
void layout_use(struct fs *fs, uint8_t layout)
{
    struct fs_state *s = &fs->state;
    s->by_layout[table_index(layout)].wanted_index = s->applied_index;
    if (layout == s->layout || layout_set_has(s->layouts_used, layout))
        return;
    layout_set_add(&s->layouts_used, layout);
    row_put(fs, key_of_layout(layout), slice_of("", 0));
}

int layouts_read(struct fs_view *v, struct layout_set *ret_used)
{
    struct slice key, value;
    struct row_key from = key_of_table(TABLE_LAYOUTS);
    struct layout_set used = {0};
    int status = row_seek(v, from, 1, &key, &value);
    for (; status == 0; status = row_next(v, from, 1, &key, &value)) {
        if (key.size != 2 || !layout_is_table(key.data[1]))
            return -ERR_CORRUPT;
        layout_set_add(&used, key.data[1]);
    }
    if (status != -ERR_NO_ENTRY)
        return status;
    *ret_used = used;
    return 0;
}

struct layout_set layouts_wanted(const struct fs_state *s)
{
    struct layout_set wanted = s->layouts_used;
    if (s->layout != 0)
        layout_set_add(&wanted, s->layout);
    return wanted;
}

struct layout_set fs_layouts_wanted(const struct fs *fs)
{
    return layouts_wanted(&fs->state);
}

/* ---- set ---- */

/* Only root may choose a class of disks. */
int layout_request_check(struct layout_request request, uint32_t uid)
{
    if (!layout_request_is_valid(request))
        return -ERR_INVALID;
    return request.disks != 0 && uid != 0 ? -ERR_PERMISSION : 0;
}

/* A file or directory of the caller's own. */
static int owned_get(struct fs_view *v, uint64_t number, const struct wire_caller *c,
                     struct inode *ret)
{
    int status = inode_get(v, number, ret);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    if (!S_ISREG(ret->mode) && !S_ISDIR(ret->mode))
        return -ERR_INVALID;
    return c->uid == 0 || c->uid == ret->uid ? 0 : -ERR_PERMISSION;
}

/* Sets the layout of a directory, or of a file without chunks, and stores the inode. */
void inode_change_layout(struct op *o, struct inode *i, uint8_t layout)
{
    inode_set_layout(o->fs, i, layout);
    /* A writer's uncommitted chunks are in the old table, so their commit must fail. */
    if (S_ISREG(i->mode))
        inode_relocated(o, i);
    else
        inode_changed(o, i);
    inode_put(o->fs, i);
}

int op_meta_set_copies(struct op *o, const struct msg_meta_set_copies *m)
{
    struct inode i;
    struct layout_request request = {m->copies, m->disks};
    int status = layout_request_check(request, m->caller.uid);
    if (status == 0)
        status = owned_get(o->view, m->inode, &m->caller, &i);
    if (status)
        return status;
    bool changes = !layout_request_is_met(request, i.layout);
    if (changes && i.chunk_total > 0)
        return -ERR_NOT_EMPTY_STATE; /* its chunks have to be copied: JOB_COPIES */
    if (o->check_only)
        return 0;
    if (changes)
        inode_change_layout(o, &i, layout_request_apply(request, i.layout));
    return reply_entry(o, &i);
}

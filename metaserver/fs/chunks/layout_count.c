/* Counts the users of each layout, and removes a shard table that has none
 * (docs/internals/replicas.md, "Tables").
 *
 * Each layout in use has a shard table. Its users are the files and directories that have the
 * layout. Whatever else still has chunks in the table counts too, by layout_count_garbage: deleted
 * chunks that are still queued, shared and cold chunks, and bundles.
 *
 * The *cluster's own* layout is state.layout, whose table always stays. `layouts_used` has the
 * other layouts whose tables are wanted. When one of those has no user, the leader proposes
 * shards_unform. */
#include "metaserver/fs/state.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

/* Links, devices and the like inherit a layout, too, but it means nothing. */
bool inode_needs_table(uint32_t mode)
{
    return S_ISREG(mode) || S_ISDIR(mode);
}

static void count(struct fs *fs, unsigned layout, int by)
{
    fs->state.by_layout[table_index(layout)].count += (uint64_t)(int64_t)by;
}

void layout_count_inode(struct fs *fs, const struct inode *i, int by)
{
    if (inode_needs_table(i->mode))
        count(fs, i->layout, by);
}

void layout_count_garbage(struct fs *fs, uint8_t layout, int by)
{
    count(fs, layout, by);
}

/* Moves the cluster's own layout into the root directory's new class of disks. Otherwise its table
 * would keep the disks of the old class from ever being drained. The old layout becomes an ordinary
 * one, which is removed when it has no users. */
static void follow_root(struct fs *fs, uint8_t disk_class)
{
    struct fs_state *s = &fs->state;
    uint8_t before = s->layout, layout = layout_of(disk_class, layout_copies(before));
    if (layout_set_has(s->layouts_used, layout))
        row_remove(fs, key_of_layout(layout));
    layout_set_remove(&s->layouts_used, layout);
    s->layout = layout;
    layout_use(fs, before);
}

/* Sets the layout of an inode that is counted, and moves its count. */
void inode_set_layout(struct fs *fs, struct inode *i, uint8_t layout)
{
    bool is_other_class = layout_class(layout) != layout_class(i->layout);
    layout_use(fs, layout);
    if (is_other_class && i->number == ROOT_INODE)
        follow_root(fs, layout_class(layout));
    /* The file may have gone to the trash during its job, and the trash counts bytes by class. */
    if (is_other_class)
        trash_uncount(fs, i);
    layout_count_inode(fs, i, -1);
    i->layout = layout;
    layout_count_inode(fs, i, 1);
    if (is_other_class)
        trash_count(fs, i);
}

/* A job uses the table before any inode does, because a file gets the layout only after its chunks
 * were copied there. A job that applies a cold rule keeps all cold tables. */
static bool is_wanted_by_a_job(const struct fs *fs, unsigned layout)
{
    for (unsigned i = 0; i < fs->jobs.count; i++) {
        const struct job *j = &fs->jobs.list[i];
        bool is_its = layout_is_cold(layout)
                          ? job_cools(j)
                          : !job_cools(j) && layout_request_is_met(j->of_copies.request, layout);
        if (j->kind == JOB_COPIES && job_is_running(j) && is_its)
            return true;
    }
    return false;
}

/* The wanted layouts whose tables can be removed. */
struct layout_set fs_layouts_unused(const struct fs *fs)
{
    const struct fs_state *s = &fs->state;
    struct layout_set unused = {0};
    if (fs_config(fs, CONFIG_hold_deletes))
        return unused; /* a newer backup may have files in such a table */
    TABLE_EACH(layout)
        if (layout_set_has(s->layouts_used, layout) &&
            s->by_layout[table_index(layout)].count == 0 && !is_wanted_by_a_job(fs, layout))
            layout_set_add(&unused, layout);
    return unused;
}

struct layout_set fs_layouts_abandoned(const struct fs *fs)
{
    const struct fs_state *s = &fs->state;
    struct layout_set abandoned = {0};
    TABLE_EACH(layout) {
        unsigned i = table_index(layout);
        if (layout_set_has(s->layouts_used, layout) &&
            s->by_layout[i].count == fs->freed.garbage_rows[i] && !is_wanted_by_a_job(fs, layout))
            layout_set_add(&abandoned, layout);
    }
    return abandoned;
}

/* The layouts whose tables hold no data: the unused ones, and those with one replica that only
 * directories have. After an upgrade, one_replica_dirs is too low until all inodes are counted, so
 * such a table then does not look empty. */
struct layout_set fs_layouts_empty(const struct fs *fs)
{
    const struct fs_state *s = &fs->state;
    struct layout_set empty = fs_layouts_unused(fs);
    for (uint8_t i = 0; i < CLASS_COUNT && !fs_config(fs, CONFIG_hold_deletes); i++) {
        uint8_t layout = layout_of(i, 1);
        if (layout_set_has(s->layouts_used, layout) &&
            s->by_layout[table_index(layout)].count == s->one_replica_dirs[i] &&
            !is_wanted_by_a_job(fs, layout))
            layout_set_add(&empty, layout);
    }
    return empty;
}

/* Removes an unused shard table, with any chunks that a cancelled job has copied into it. If it is
 * formed again, it starts with unused epochs, so that late messages fail. */
int op_shards_unform(struct op *o, const struct msg_shards_unform *m)
{
    struct fs_state *s = &o->fs->state;
    if (!layout_is_table(m->layout) || m->layout == s->layout)
        return -ERR_INVALID;
    if (!layout_set_has(s->layouts_used, m->layout))
        return reply_done(o); /* a repeat */
    /* m->index is the log index at which the leader decided. A later use keeps the table. */
    uint64_t wanted_index = s->by_layout[table_index(m->layout)].wanted_index;
    if (!layout_set_has(fs_layouts_unused(o->fs), m->layout) || wanted_index > m->index)
        return -ERR_REFUSED;
    if (o->check_only)
        return 0;
    layout_set_remove(&s->layouts_used, m->layout);
    row_remove(o->fs, key_of_layout(m->layout));
    if (shard_table_unform(&o->fs->table, o->index, m->layout))
        table_forget(o, m->layout);
    return reply_done(o);
}

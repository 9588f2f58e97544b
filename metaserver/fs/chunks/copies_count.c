/* Counts the users of each number of replicas, and removes a shard table that has none
 * (docs/internals/replicas.md, "Tables"). */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* Links, devices and the like inherit a number that means nothing. */
bool inode_needs_table(uint32_t mode)
{
    return S_ISREG(mode) || S_ISDIR(mode);
}

static void count(struct fs *fs, unsigned copies, int by)
{
    fs->state.by_copies[copies].count += (uint64_t)(int64_t)by;
}

void copies_count_inode(struct fs *fs, const struct inode *i, int by)
{
    if (inode_needs_table(i->mode))
        count(fs, i->copies, by);
}

void copies_count_garbage(struct fs *fs, uint8_t copies, int by)
{
    count(fs, copies, by);
}

void copies_set(struct fs *fs, struct inode *i, uint8_t copies)
{
    copies_use(fs, copies);
    copies_count_inode(fs, i, -1);
    i->copies = copies;
    copies_count_inode(fs, i, 1);
}

/* A job uses the table before any inode does: a file gets the number only after its chunks were
 * copied there. */
static bool is_wanted_by_a_job(const struct fs *fs, unsigned copies)
{
    for (unsigned i = 0; i < fs->jobs.count; i++) {
        const struct job *j = &fs->jobs.list[i];
        if (j->kind == JOB_COPIES && job_is_running(j) && j->of_copies.copies == copies)
            return true;
    }
    return false;
}

unsigned fs_copies_unused(const struct fs *fs)
{
    const struct fs_state *s = &fs->state;
    unsigned unused = 0;
    if (fs_config(fs, CONFIG_hold_deletes))
        return 0; /* a newer backup may have files in such a table */
    for (unsigned copies = 1; copies <= COPIES_MAX; copies++)
        if (s->copies_used & 1u << copies && s->by_copies[copies].count == 0 &&
            !is_wanted_by_a_job(fs, copies))
            unused |= 1u << copies;
    return unused;
}

/* Removes an unused shard table, with any chunks that a cancelled job has copied into it. If it is
 * formed again, it starts with unused epochs, so that late messages fail. */
int op_shards_unform(struct op *o, const struct msg_shards_unform *m)
{
    struct fs_state *s = &o->fs->state;
    if (m->copies < 1 || m->copies > COPIES_MAX || m->copies == s->copies)
        return -ERR_INVALID;
    if (!(s->copies_used & 1u << m->copies))
        return reply_done(o); /* a repeat */
    uint64_t wanted_index = s->by_copies[m->copies].wanted_index;
    if (!(fs_copies_unused(o->fs) & 1u << m->copies) || wanted_index > m->index)
        return -ERR_REFUSED;
    if (o->check_only)
        return 0;
    s->copies_used &= (uint8_t) ~(1u << m->copies);
    row_remove(o->fs, key_of_copies(m->copies));
    if (shard_table_unform(&o->fs->table, o->index, m->copies))
        table_forget(o, m->copies);
    return reply_done(o);
}

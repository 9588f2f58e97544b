/* Which snapshots may show an inode, and when its chunks must be frozen. */
#include "metaserver/fs/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum { COVER_READS_MAX = 256 }; /* S35: one entry may ask for a thousand inodes */

void cover_add(struct cover *to, struct cover more)
{
    to->lanes |= more.lanes;
    to->newest = more.newest > to->newest ? more.newest : to->newest;
}

struct climb {
    struct fs_view view;
    struct cover cover;
    unsigned reads;
};

/* An export is in no snapshot of a directory above it. */
static void climb_from(struct climb *c, uint64_t dir, uint16_t export_id)
{
    struct inode i;
    while (export_of(dir) == export_id && ++c->reads < COVER_READS_MAX &&
           view_fail(&c->view, inode_get(&c->view, dir, &i)) == 0) {
        cover_add(&c->cover, i.history.stamp);
        if (dir == ROOT_INODE)
            return;
        dir = i.parent;
    }
}

static void climb_from_spare_names(struct climb *c, uint64_t inode)
{
    struct slice key, value;
    struct row_key from = key_of_u64('b', inode);
    int status = row_seek(&c->view, from, from.size, &key, &value);
    for (; status == 0 && c->reads < COVER_READS_MAX;
         status = row_next(&c->view, from, from.size, &key, &value))
        climb_from(c, key_u64(key, 9), export_of(inode));
}

struct cover cover_of(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    struct climb c = {.view = view_beside(v), .cover = i->history.stamp};
    if (h->epoch == i->history.born)
        return (struct cover){0};
    if (i->nlink > 0)
        climb_from(&c, S_ISDIR(i->mode) ? i->parent : i->counted_in, export_of(i->number));
    if (i->nlink > 1 && !S_ISDIR(i->mode))
        climb_from_spare_names(&c, i->number);
    if (view_rejoin(v, &c.view) != 0 || c.reads >= COVER_READS_MAX)
        return (struct cover){h->lanes, h->epoch};
    return c.cover.newest > i->history.born ? c.cover : (struct cover){0};
}

uint64_t cover_reader(struct fs_view *v, const struct history_state *h, struct cover c,
                      uint64_t born)
{
    struct fs_view beside = view_beside(v);
    uint64_t newest = 0;
    for (uint64_t lanes = c.lanes & h->lanes; lanes != 0; lanes &= lanes - 1) {
        uint64_t its = fs_lane_newest(&beside, (unsigned)__builtin_ctzll(lanes), c.newest);
        newest = its > newest ? its : newest;
    }
    (void)view_rejoin(v, &beside);
    return newest > born ? newest : 0;
}

/* F9: the inode is saved now, because its spare names change before its row does. */
void cover_stamp(struct op *o, struct inode *i)
{
    const struct history_state *h = &o->fs->state.history;
    struct row_key key = key_of_u64('i', i->number);
    history_keep(o->fs, &key);
    cover_add(&i->history.stamp, cover_of(o->view, h, i));
    i->history.stamp.lanes &= h->lanes;
}

/* ---- freezing ---- */

/* F8: also if the snapshot is gone. */
bool inode_is_due(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    return h->epoch > i->history.frozen_at && cover_of(v, h, i).newest > i->history.frozen_at;
}

void inode_freeze(struct op *o, struct inode *i)
{
    i->history.frozen_below = ++i->chunk_generation;
    i->history.frozen_at = o->index;
    i->version = o->index;
    i->moving_copies = 0;
}

void inode_renew(struct op *o, struct inode *i)
{
    if (inode_is_due(o->view, &o->fs->state.history, i))
        inode_freeze(o, i);
    else
        i->chunk_generation++;
    i->version = i->data_version = o->index;
    /* A move owns the generation below the file's. That is now the dead writer's, whose
     * uncommitted chunks would pass for the move's, and stay on the disks. */
    i->moving_copies = 0;
}

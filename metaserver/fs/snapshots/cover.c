/* Which snapshots may show an inode, and when its chunks must be frozen. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum { COVER_READS_MAX = 256 }; /* S35: one entry may ask for a thousand inodes */

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void cover_add(struct cover *to, struct cover more)
{
    if (more.newest != 0 && (to->newest == 0 || more.since < to->since))
        to->since = more.since;
    to->lanes |= more.lanes;
    to->newest = larger(more.newest, to->newest);
}

struct climb {
    struct fs_view view;
    struct cover cover;
    uint64_t epoch;
    unsigned reads, reads_max;
};

/* An export is in no snapshot of a directory above it. Nor is an inode in those that are older than
 * its way there: if they have shown it elsewhere, a stamp on that way has them. */
static void climb_from(struct climb *c, uint64_t dir, const struct inode *from)
{
    struct inode i;
    uint64_t entered = from->history.entered;
    while (entered < c->epoch && export_of(dir) == export_of(from->number) &&
           ++c->reads < c->reads_max && view_fail(&c->view, inode_get(&c->view, dir, &i)) == 0) {
        struct cover stamp = i.history.stamp;
        stamp.since = larger(stamp.since, entered);
        if (entered == 0 || stamp.newest > entered)
            cover_add(&c->cover, stamp);
        entered = larger(entered, i.history.entered);
        if (dir == ROOT_INODE)
            return;
        dir = i.parent;
    }
}

static void climb_from_spare_names(struct climb *c, const struct inode *i)
{
    struct slice key, value;
    struct row_key from = key_of_u64(TABLE_SPARE_NAMES, i->number);
    int status = row_seek(&c->view, from, from.size, &key, &value);
    for (; status == 0 && c->reads < c->reads_max;
         status = row_next(&c->view, from, from.size, &key, &value))
        climb_from(c, key_u64(key, 9), i);
}

static struct cover cover_within(struct fs_view *v, const struct history_state *h,
                                 const struct inode *i, unsigned reads_max)
{
    struct climb c = {.view = view_beside(v),
                      .cover = i->history.stamp,
                      .epoch = h->epoch,
                      .reads_max = reads_max};
    if (h->epoch == i->history.born)
        return (struct cover){0};
    if (i->nlink > 0)
        climb_from(&c, S_ISDIR(i->mode) ? i->parent : i->counted_in, i);
    if (i->nlink > 1 && !S_ISDIR(i->mode) && i->history.entered < h->epoch)
        climb_from_spare_names(&c, i);
    if (view_rejoin(v, &c.view) != 0 || c.reads >= reads_max)
        return (struct cover){h->lanes, h->epoch, i->history.born};
    c.cover.since = larger(c.cover.since, i->history.born);
    return c.cover.newest > i->history.born ? c.cover : (struct cover){0};
}

struct cover cover_of(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    return cover_within(v, h, i, COVER_READS_MAX);
}

uint64_t cover_reader(struct fs_view *v, const struct history_state *h, struct cover c)
{
    struct fs_view beside = view_beside(v);
    uint64_t newest = 0;
    for (uint64_t lanes = c.lanes & h->lanes; lanes != 0; lanes &= lanes - 1) {
        uint64_t its = fs_lane_newest(&beside, (unsigned)__builtin_ctzll(lanes), c.newest);
        newest = its > newest ? its : newest;
    }
    (void)view_rejoin(v, &beside);
    return newest > c.since ? newest : 0;
}

bool snapshot_covers(struct op *o, uint64_t inode, uint64_t snapshot)
{
    struct inode i;
    if (snapshot == 0 || inode_get(o->view, inode, &i) != 0)
        return true;
    struct cover c = cover_of(o->view, &o->fs->state.history, &i);
    return c.since < snapshot && snapshot <= c.newest;
}

/* F9: the inode is saved now, because its spare names change before its row does. */
void cover_move(struct op *o, struct inode *i, uint64_t from, uint64_t to)
{
    const struct history_state *h = &o->fs->state.history;
    struct row_key key = key_of_u64(TABLE_INODES, i->number);
    bool enters = to != 0 && h->epoch > i->history.born;
    if (from == 0 && !enters)
        return;
    history_keep(o->fs, &key);
    cover_add(&i->history.stamp, cover_of(o->view, h, i));
    i->history.stamp.lanes &= h->lanes;
    if (i->history.stamp.since <= i->history.born)
        i->history.stamp.since = 0;
    if (enters)
        i->history.entered = h->epoch;
}

/* ---- freezing ---- */

/* F8: also if the snapshot is gone. */
bool inode_is_due(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    return h->epoch > i->history.frozen_at && cover_of(v, h, i).newest > i->history.frozen_at;
}

bool inode_is_surely_due(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    return h->epoch > i->history.frozen_at &&
           cover_within(v, h, i, 3 * FS_DEPTH_MAX + COVER_READS_MAX).newest > i->history.frozen_at;
}

void inode_freeze(struct op *o, struct inode *i)
{
    i->history.frozen_below = generation_raise(i, 1);
    i->history.frozen_at = o->index;
    i->version = o->index;
    i->moving_layout = 0;
}

void inode_renew(struct op *o, struct inode *i)
{
    if (inode_is_due(o->view, &o->fs->state.history, i))
        inode_freeze(o, i);
    else
        generation_raise(i, 1);
    i->version = i->data_version = o->index;
    /* A move owns the generation below the file's. That is now the dead writer's, whose
     * uncommitted chunks would pass for the move's, and stay on the disks. */
    i->moving_layout = 0;
}

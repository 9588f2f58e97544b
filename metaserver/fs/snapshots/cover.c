/* Computes which snapshots may contain an inode. history.c uses the answer to decide whether to
 * save a row before it changes. The second half of this file uses it to decide whether a file's
 * chunks must be frozen, so that the next write causes a copy-on-write.
 *
 * Terms (docs/internals/snapshots.md):
 * - A snapshot's number is its log index. The *epoch* is the number of the newest snapshot.
 * - A *lane* is one of 64 bits, which stands for a directory that has snapshots or a schedule.
 * - A *cover* is a set of snapshots: those of some lanes, within a range of numbers.
 * - A *stamp* is a cover that is stored in an inode.
 *
 * Taking a snapshot stamps only its directory, and visits nothing below. So the cover of an inode
 * is the union of its own stamp and the stamps of its ancestors, along each of its hard links. A
 * rename or an unlink changes the ancestors, so cover_move first adds the whole cover to the
 * inode's own stamp (F9).
 *
 * A cover may be too large, which only wastes space. It must never be too small, because a snapshot
 * would then change. So a walk that fails or takes too long returns all snapshots since the inode
 * was created. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* Limits the directories that one walk reads, because one log entry may need the covers of a
 * thousand inodes (S35). */
enum { COVER_READS_MAX = 256 };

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

struct ancestor_walk {
    struct fs_view view;
    struct cover cover;
    uint64_t epoch;
    unsigned reads, reads_max;
};

/* Adds the stamps of `dir`, which holds a name of `from`, and those of its ancestors. The walk
 * stops at the root of an export, because a snapshot does not include the exports below it.
 *
 * `entered` is the epoch at which the inode came to be below the current directory: the latest move
 * of the inode, or of a directory in between. Snapshots up to that epoch did not contain the inode
 * by this path, and are left out. If they contained it by an earlier path, cover_move has recorded
 * them in the stamp of the inode that moved. */
static void add_ancestor_stamps(struct ancestor_walk *c, uint64_t dir, const struct inode *from)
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

/* Walks up from each further directory that has a hard link to the file. TABLE_SPARE_NAMES lists
 * the file's names other than the one in `counted_in`, by inode and directory. */
static void add_stamps_of_other_links(struct ancestor_walk *c, const struct inode *i)
{
    struct slice key, value;
    struct row_key from = key_of_u64(TABLE_SPARE_NAMES, i->number);
    int status = row_seek(&c->view, from, from.size, &key, &value);
    for (; status == 0 && c->reads < c->reads_max;
         status = row_next(&c->view, from, from.size, &key, &value))
        add_ancestor_stamps(c, key_u64(key, 9), i);
}

/* Computes the cover, with a limit on the directories that it reads. */
static struct cover cover_within(struct fs_view *v, const struct history_state *h,
                                 const struct inode *i, unsigned reads_max)
{
    struct ancestor_walk c = {.view = view_beside(v),
                              .cover = i->history.stamp,
                              .epoch = h->epoch,
                              .reads_max = reads_max};
    if (h->epoch == i->history.born)
        return (struct cover){0}; /* no snapshot was taken since its creation */
    if (i->nlink > 0)
        add_ancestor_stamps(&c, S_ISDIR(i->mode) ? i->parent : i->counted_in, i);
    if (i->nlink > 1 && !S_ISDIR(i->mode) && i->history.entered < h->epoch)
        add_stamps_of_other_links(&c, i);
    if (view_rejoin(v, &c.view) != 0 || c.reads >= reads_max)
        return (struct cover){h->lanes, h->epoch, i->history.born};
    c.cover.since = larger(c.cover.since, i->history.born);
    return c.cover.newest > i->history.born ? c.cover : (struct cover){0};
}

struct cover cover_of(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    return cover_within(v, h, i, COVER_READS_MAX);
}

/* The number of the newest snapshot in the cover that still exists; 0 = none. */
uint64_t cover_reader(struct fs_view *v, const struct history_state *h, struct cover c)
{
    struct fs_view beside = view_beside(v);
    uint64_t newest = 0;
    for (uint64_t lanes = c.lanes & h->lanes; lanes != 0; lanes &= lanes - 1) {
        uint64_t in_lane = fs_lane_newest(&beside, (unsigned)__builtin_ctzll(lanes), c.newest);
        newest = in_lane > newest ? in_lane : newest;
    }
    (void)view_rejoin(v, &beside);
    return newest > c.since ? newest : 0;
}

/* False if the live inode is certainly not in the snapshot. A client can name any inode there. */
bool snapshot_covers(struct op *o, uint64_t inode, uint64_t snapshot)
{
    struct inode i;
    if (snapshot == 0 || inode_get(o->view, inode, &i) != 0)
        return true;
    struct cover c = cover_of(o->view, &o->fs->state.history, &i);
    return c.since < snapshot && snapshot <= c.newest;
}

/* Keeps the inode in the snapshots of its old path (F9). The inode's row is saved here, while its
 * cover is still complete: the caller changes TABLE_SPARE_NAMES before it writes that row. */
void cover_move(struct op *o, struct inode *i, uint64_t from, uint64_t to)
{
    const struct history_state *h = &o->fs->state.history;
    struct row_key key = key_of_u64(TABLE_INODES, i->number);
    bool must_record_entry = to != 0 && h->epoch > i->history.born;
    if (from == 0 && !must_record_entry)
        return;
    history_keep(o->fs, &key);
    cover_add(&i->history.stamp, cover_of(o->view, h, i));
    i->history.stamp.lanes &= h->lanes;
    if (i->history.stamp.since <= i->history.born)
        i->history.stamp.since = 0;
    if (must_record_entry)
        i->history.entered = h->epoch;
}

/* ---- freezing ---- */

/* A file is *due* for freezing if its cover has a snapshot that is newer than its last freeze. A
 * removed snapshot counts too, because an open file or a metadata backup may still use it (F8). */
bool inode_is_due(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    return h->epoch > i->history.frozen_at && cover_of(v, h, i).newest > i->history.frozen_at;
}

/* inode_is_due says yes for a file that is too deep for its walk. This is exact, but too slow for a
 * log entry. */
bool inode_is_surely_due(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    return h->epoch > i->history.frozen_at &&
           cover_within(v, h, i, 3 * FS_DEPTH_MAX + COVER_READS_MAX).newest > i->history.frozen_at;
}

/* Freezes all present chunks of the file: their generations are now below frozen_below. */
void inode_freeze(struct op *o, struct inode *i)
{
    i->history.frozen_below = generation_raise(i, 1);
    i->history.frozen_at = o->index;
    i->version = o->index;
    i->moving_layout = 0;
}

/* Starts a new chunk generation, so that late writes of an earlier writer have no effect (D9). */
void inode_renew(struct op *o, struct inode *i)
{
    if (inode_is_due(o->view, &o->fs->state.history, i))
        inode_freeze(o, i);
    else
        generation_raise(i, 1);
    i->version = i->data_version = o->index;
    /* Cancel any move to another layout. A move writes its chunks in the generation below the
     * file's, which is now that of the earlier writer. That writer's uncommitted chunks would be
     * mistaken for the move's, and would never be deleted. */
    i->moving_layout = 0;
}

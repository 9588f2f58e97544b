/* Tells `cairn replicas set` whether snapshots or clones may share the chunks of a file or a tree.
 * Such chunks keep their old replicas, so the user may regain less space than expected. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* True if `lane_dir` is at or below the inode, or if its snapshots contain the inode. A snapshot
 * ends at the border of its export. */
static bool overlaps(struct fs_view *v, uint64_t lane_dir, uint64_t inode, uint64_t *reads)
{
    if (fs_counts_below(v, lane_dir, inode, reads))
        return true;
    return export_of(lane_dir) == export_of(inode) && fs_counts_below(v, inode, lane_dir, reads);
}

static unsigned count_snapshots(struct fs_view *v, unsigned lane)
{
    unsigned count = 0;
    for (uint64_t n = UINT64_MAX; (n = fs_lane_newest(v, lane, n - 1)) != 0;)
        count++;
    return count;
}

void snapshots_tell_sharing(struct fs_view *v, const struct inode *i, struct msg_meta_usage_r *r)
{
    struct fs_lane l;
    struct fs_state s;
    struct slice key, value;
    uint64_t reads = 0;
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++)
        if (fs_get_lane(v, lane, &l) == 0 && overlaps(v, l.dir, i->number, &reads))
            r->snapshots += count_snapshots(v, lane);
    /* A tree is not searched. Any shared chunk in the cluster might belong to it. */
    if (S_ISDIR(i->mode))
        r->has_clones = row_seek(v, key_of_table(TABLE_SHARED), 1, &key, &value) == 0;
    else if (S_ISREG(i->mode) && state_read(v, &s) == 0)
        r->has_clones = chunks_may_be_shared(v, &s.history, i);
}

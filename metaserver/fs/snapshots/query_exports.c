/* Finds the exports below a directory. A snapshot ends at the border of an export, so these are the
 * trees that a snapshot of the directory leaves out.
 *
 * No row lists the exports. But the inodes are sorted by number, each number begins with its
 * export, and the root of an export is among its first inodes. So the search reads inodes until it
 * meets a root, and then skips to the next export. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum { FIND_READS_MAX = 4096 }; /* for one reply, without its path */

static bool is_live_export_root(const struct inode *i)
{
    return S_ISDIR(i->mode) && i->nlink > 0 && export_of(i->parent) != export_of(i->number);
}

uint64_t fs_find_export(struct fs_view *v, uint64_t dir, uint64_t *at)
{
    uint64_t found = 0;
    struct inode i;
    *at = fs_next_inode(v, *at ? *at : inode_with_prefix(0, 1));
    for (uint64_t reads = 0; *at != 0 && found == 0 && reads < FIND_READS_MAX; reads++) {
        uint64_t last_done = *at;
        if (inode_get(v, *at, &i) == 0 && is_live_export_root(&i)) {
            if (fs_counts_below(v, i.parent, dir, &reads))
                found = *at;
            last_done = inode_with_prefix(UINT64_MAX, export_of(*at));
        }
        *at = last_done < UINT64_MAX ? fs_next_inode(v, last_done + 1) : 0;
    }
    return found;
}

int query_export_find(struct query *q, const struct msg_export_find *m)
{
    uint64_t at = m->from;
    struct fs_quota found = {.dir = fs_find_export(q->view, m->dir, &at)};
    if (found.dir != 0)
        (void)fs_quota_find_path(q->view, &found, &(unsigned){0});
    encode_export_find_r(q->out, &(struct msg_export_find_r){
                                     .path = slice_str(found.path), .next = at, .dir = found.dir});
    return q->view->failure;
}

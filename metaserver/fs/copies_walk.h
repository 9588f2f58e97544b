/* What of a tree has another number of copies than it shall have: the leader's cursor for a job of
 * copies, in memory only. A new leader walks again and passes over what is right already.
 *
 * Depth first; of each directory on the way to where it stands it keeps the place. One thread. */
#ifndef CAIRN_METASERVER_FS_COPIES_WALK_H
#define CAIRN_METASERVER_FS_COPIES_WALK_H

#include "metaserver/fs/fs.h"
#include "metaserver/fs/job.h"

struct copies_item {
    struct wire_attr attr;
    uint32_t chunk_total; /* of a file; 0: it changes without copying anything */
};

struct copies_walk {
    struct job_copies wanted;
    struct copies_level {
        uint64_t inode, cookie; /* a directory, and its entry that was looked at last */
    } * levels;
    unsigned depth, capacity;
    bool is_begun, is_over;
    bool is_disturbed; /* something may have been missed: a directory went elsewhere meanwhile */
    uint64_t refused;  /* other users' files and directories; these are not looked into */
};

void copies_walk_begin(struct copies_walk *w, const struct job_copies *wanted);
void copies_walk_release(struct copies_walk *w);
/* Goes on, looking at *looks names at most, which are taken off. 1: *ret is not right yet; 0: all
 * looks are used up, or the walk is over; the errors of the store. A directory comes before what is
 * in it: what is made in it after it was changed is right by itself. */
int copies_walk_next(struct copies_walk *w, struct fs_view *view, unsigned *looks,
                     struct copies_item *ret);

/* One of them as it is now; -ERR_NO_ENTRY. */
int copies_look(struct fs_view *view, uint64_t inode, struct copies_item *ret);

#endif

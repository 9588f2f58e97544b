/* Leftovers: rows that are logically gone, and that no single log entry has the time to remove
 * (S35). The leader proposes `sweep` until none is left. docs/internals/leftovers.md has the
 * design.
 *
 * A CUTOFFS row says from which index on a file's chunk slots are dropped. An ENDED_SESSIONS row
 * says that holds, locks, replies or taken inodes of a session are left. */
#ifndef CAIRN_METASERVER_FS_LEFTOVER_H
#define CAIRN_METASERVER_FS_LEFTOVER_H

#include "metaserver/fs/state.h"

enum {
    LEFTOVER_ROWS = 1024, /* that one entry removes: about 4 ms */
    /* The same for commits, which need the places of dropped slots. A program waits for them. */
    LEFTOVER_COMMIT_ROWS = 16 * LEFTOVER_ROWS,
};

/* True if the entry may remove another row, and then counts it. `rows_max` is of the whole entry.
 */
bool leftover_spend(struct op *o, uint32_t rows_max);

/* ---- of files ---- */

struct cutoff {
    uint32_t first; /* the index of the first dropped row; never 0 */
    uint8_t layout; /* of the file, whose inode may be gone */
    /* Of the dropped rows, and already taken off the inode's count. The inode counts their other
     * blocks, and the rows themselves, until they are removed. */
    uint64_t blocks;
};
int cutoff_unpack(struct slice value, struct cutoff *ret);             /* -ERR_CORRUPT */
int cutoff_get(struct fs_view *v, uint64_t inode, struct cutoff *ret); /* -ERR_NO_ENTRY */
/* The index from which the file's CHUNKS rows are no slots; UINT32_MAX without a cutoff. */
uint32_t cutoff_index(struct fs_view *v, uint64_t inode);
/* Drops the CHUNKS rows from `first` on: into the garbage table, or behind the cutoff. True if one
 * of them was a slot. After this and cutoff_make_room, the caller must call inode_put. */
bool cutoff_drop(struct op *o, struct inode *i, uint32_t first);
/* Moves the cutoff beyond `index`. -ERR_BUSY: it has moved, but not so far yet. */
int cutoff_make_room(struct op *o, struct inode *i, uint32_t index);

/* ---- of sessions ---- */

/* Removes holds, locks and answers of a session that ends, or leaves them for a sweep. */
void leftover_end_session(struct op *o, uint64_t session);
bool leftover_has_session(struct fs_view *v, uint64_t session);

#endif

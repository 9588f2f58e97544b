/* Young ends: growth that is committed, and perhaps not on the disks yet. If its shard loses its
 * page caches, the leader cuts it off the file (docs/internals/power-cuts.md).
 *
 *   7 inode chunk index    struct fs_young
 *
 * A row only ever allows a cut. So a row may outlive a truncate, a thaw, a move or its file, and
 * none of these looks at it. But each fsync must remove the rows before it (D44).
 *
 * The functions that begin with fs_ are for the leader, the others for the state machine. Each may
 * move the view's cursor. An unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_CHUNKS_YOUNG_H
#define CAIRN_METASERVER_FS_CHUNKS_YOUNG_H

#include "metaserver/fs/snapshots/snapshots.h"

struct op;

enum { TABLE_YOUNG = '7' };

struct fs_young {
    struct rec_young_ref ref;
    uint8_t layout; /* this and the next name the chunk's shard */
    uint32_t shard;
    uint64_t epoch; /* of the shard, at the oldest write */
    /* What a cut leaves: of the file at least `size`, of the chunk `length` bytes. */
    uint64_t size;
    uint32_t length;
    bool was_hole; /* the cut removes the slot */
    bool extends;  /* the growth has reached beyond `size` */
};

static inline bool young_is_lost(const struct fs_young *y, const struct shard *s)
{
    return s && y->epoch < s->forgot_epoch;
}

/* The first young end behind `after`, in the order of the key. -ERR_NO_ENTRY. */
int fs_next_young(struct fs_view *v, const struct rec_young_ref *after, struct fs_young *ret);
/* The number of the newest snapshot, if it may not be on the disks yet; else 0. */
uint64_t fs_young_snapshot(const struct fs *fs);
/* -ERR_NO_ENTRY: all snapshots are on the disks. */
int fs_oldest_young_snapshot(const struct fs *fs, struct fs_view *v, struct fs_snapshot *ret);

int young_unpack(struct slice key, struct slice value, struct fs_young *ret); /* -ERR_CORRUPT */

enum young_state { YOUNG_NONE, YOUNG_SOME, YOUNG_LOST /* the leader is about to cut the file */ };
/* YOUNG_NONE in a snapshot. */
enum young_state young_state_of(struct fs_view *v, uint64_t inode);

/* -ERR_FORGOTTEN if the commit builds on an end that is lost. */
int young_check_commit(struct op *o, const struct inode *i, const struct msg_meta_commit *m);
/* Makes the rows of a commit. Call it when the inode has the new size, and still the old slots. */
void young_add(struct op *o, const struct inode *i, uint64_t old_size,
               const struct msg_meta_commit *m);
/* Removes the file's rows up to this log index. -ERR_BUSY: the entry had no time for all. */
int young_drop(struct op *o, uint64_t inode, uint64_t index);
/* Removes all rows, and calls all snapshots flushed. For a restore. */
void young_forget_all(struct op *o);

#endif

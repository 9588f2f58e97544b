/* Unflushed tails: growth that is committed, and perhaps not on the disks yet. If its shard loses
 * its page caches, the leader cuts it off the file (docs/internals/power-cuts.md).
 *
 * Each tail has an UNFLUSHED row. A row only ever allows a cut. So a row may outlive a truncate, a
 * copy-on-write, a move or its file, and none of these looks at it. But each fsync must remove the
 * rows before it (D44).
 *
 * The functions that begin with fs_ are for the leader, the others for the state machine. Each may
 * move the view's cursor. An unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_CHUNKS_UNFLUSHED_H
#define CAIRN_METASERVER_FS_CHUNKS_UNFLUSHED_H

#include "metaserver/fs/snapshots/snapshots.h"

struct op;

struct fs_unflushed {
    struct rec_unflushed_ref ref;
    uint8_t layout; /* this and the next name the chunk's shard */
    uint32_t shard;
    uint64_t epoch; /* of the shard, at the oldest write */
    /* What a cut leaves: of the file at least `size`, of the chunk `length` bytes. */
    uint64_t size;
    uint32_t length;
    bool was_hole; /* the cut removes the slot */
    bool extends;  /* the growth has reached beyond `size` */
};

static inline bool unflushed_is_lost(const struct fs_unflushed *y, const struct shard *s)
{
    return s && y->epoch < s->forgot_epoch;
}

/* The first unflushed tail behind `after`, in the order of the key. -ERR_NO_ENTRY. */
int fs_next_unflushed(struct fs_view *v, const struct rec_unflushed_ref *after,
                      struct fs_unflushed *ret);
/* The number of the newest snapshot, if any snapshot may not be on the disks yet; else 0. */
uint64_t fs_unflushed_snapshot(const struct fs *fs);
/* True if a power cut may still remove the snapshot. */
bool fs_snapshot_is_unflushed(const struct fs *fs, const struct fs_snapshot *s);
/* The first such snapshot with number > after; -ERR_NO_ENTRY. */
int fs_next_unflushed_snapshot(const struct fs *fs, struct fs_view *v, uint64_t after,
                               struct fs_snapshot *ret);

int unflushed_unpack(struct slice key, struct slice value,
                     struct fs_unflushed *ret); /* -ERR_CORRUPT */

enum unflushed_state {
    UNFLUSHED_NONE,
    UNFLUSHED_SOME,
    UNFLUSHED_LOST /* the leader is about to cut the file */
};
/* UNFLUSHED_NONE in a snapshot. */
enum unflushed_state unflushed_state_of(struct fs_view *v, uint64_t inode);

/* -ERR_FORGOTTEN if the commit builds on an end that is lost. */
int unflushed_check_commit(struct op *o, const struct inode *i, const struct msg_meta_commit *m);
/* Makes the rows of a commit. Call it when the inode has the new size, and still the old slots. */
void unflushed_add(struct op *o, const struct inode *i, uint64_t old_size,
                   const struct msg_meta_commit *m);
/* Removes the file's rows up to this log index. -ERR_BUSY: the entry had no time for all. */
int unflushed_drop(struct op *o, uint64_t inode, uint64_t index);
/* Removes all rows, and calls all snapshots flushed. For a restore. */
void unflushed_forget_all(struct op *o);

#endif

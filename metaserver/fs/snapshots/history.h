/* The history: old values of rows that snapshots still show (docs/internals/snapshots.md). Inside
 * the state machine; state.h includes this file. Unless it says so, no function here moves the
 * view's cursor. An unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_SNAPSHOTS_HISTORY_H
#define CAIRN_METASERVER_FS_SNAPSHOTS_HISTORY_H

#include "metaserver/fs/fs.h"

struct op;
struct inode;
struct row_key;

/* Part of the COUNTERS row. */
struct history_state {
    uint16_t client_level;
    uint32_t snapshot_count;
    uint64_t epoch;      /* the number of the newest snapshot that was ever taken */
    uint64_t lanes;      /* a bit for each one in use */
    uint64_t prefixes;   /* how many were given out or skipped */
    uint64_t held_bytes; /* of all SHARED rows */
    uint64_t flushed;    /* the snapshots up to this number are on the disks */
    uint8_t is_guarded;  /* 1: a snapshot was taken above level 3 (permit.c) */
};

/* A set of snapshots: those of `lanes` with since < number <= newest. Empty if newest is 0. */
struct cover {
    uint64_t lanes, newest, since;
};

/* What an inode keeps for clones and snapshots. All zero in a cluster that has had none. */
struct inode_history {
    struct cover stamp;    /* snapshots that may contain it, besides those of its ancestors */
    uint64_t born;         /* the snapshot epoch at its creation */
    uint64_t entered;      /* the epoch when it was last moved or linked into a directory */
    uint64_t frozen_at;    /* files: the log index of the last freeze */
    uint32_t frozen_below; /* as in struct wire_attr */
    uint16_t closed;       /* directories: the mode bits that their SNAP_DIR lacks */
    uint32_t closed_gid;   /* and its group */
    /* Files: the data_version that the leader's last copy has set, and the one before its first. */
    uint64_t copied_at, written_at;
};

/* A row of TABLE_SAVED. */
struct saved {
    struct cover cover; /* of the row's inode, when it was saved */
    uint8_t layout;     /* of that inode */
    struct slice value; /* empty: the row was absent. No table with a history has empty rows */
};

/* ---- cover.c ---- */

/* The snapshots that may contain the inode, including removed ones. cover.c defines the terms. */
struct cover cover_of(struct fs_view *v, const struct history_state *h, const struct inode *i);
/* The number of the newest snapshot in the cover that still exists; 0 = none. */
uint64_t cover_reader(struct fs_view *v, const struct history_state *h, struct cover c);
void cover_add(struct cover *to, struct cover more); /* widens *to, so that it includes `more` */
/* False if the live inode is certainly not in the snapshot, although a client says so. */
bool snapshot_covers(struct op *o, uint64_t inode, uint64_t snapshot);
/* Call it before a name of the inode leaves the directory `from`, or comes into `to`; 0 = none. The
 * caller must call inode_put. */
void cover_move(struct op *o, struct inode *i, uint64_t from, uint64_t to);
/* True if a snapshot may show chunks of the file that are not frozen. */
bool inode_is_due(struct fs_view *v, const struct history_state *h, const struct inode *i);
/* The same, but exact for deep files, where inode_is_due says yes. Too slow for a log entry. */
bool inode_is_surely_due(struct fs_view *v, const struct history_state *h, const struct inode *i);
/* Both raise the generation, and cancel a move. inode_renew freezes only a file that is due. The
 * caller must call inode_put. */
void inode_freeze(struct op *o, struct inode *i);
void inode_renew(struct op *o, struct inode *i);

/* ---- op_snapshot.c ---- */

/* Removes the snapshots behind this log index that may not be on the disks, and may show the file;
 * with NULL all of them. Moves the cursor. */
void snapshots_remove_unflushed(struct op *o, const struct inode *file, uint64_t after);

/* ---- history.c ---- */

/* Saves the row if a snapshot needs it. Call it before the row changes, and before the chunk that
 * it names is dropped. Like a put, it ends the life of values that were read. */
void history_keep(struct fs *fs, const struct row_key *key);
/* The row was put or removed. */
void history_changed(struct fs *fs, const struct row_key *key, bool is_removed);
/* row_get and row_seek for a view in a snapshot. Both move the cursor. The seek also yields keys
 * that the snapshot does not have, with an empty value: so the caller can bound its work. */
int history_get(struct fs_view *v, const struct row_key *key, struct slice *ret_value);
int history_seek(struct fs_view *v, const struct row_key *key, size_t prefix_size,
                 struct slice *ret_key, struct slice *ret_value);

/* True if a former version of the row is saved. Moves the cursor. */
bool history_has_saved(struct fs_view *v, struct row_key key);
/* How many saved rows of this file name the chunk. Moves the cursor. */
uint64_t history_count_slots(struct fs_view *v, uint64_t inode, const struct chunk_id *id);
int saved_unpack(struct slice key, struct slice value, struct saved *ret); /* -ERR_CORRUPT */
uint64_t saved_inode(struct slice key);
bool saved_slot(struct slice key, const struct saved *s, struct rec_chunk_slot *ret);

/* A snapshot is gone, so its saved rows must be looked at again. */
void history_begin_sweep(struct fs *fs);
/* For the migration of a state whose saved rows are not listed yet. */
void history_make_lists(struct fs *fs);
bool history_is_sweeping(struct fs_view *v);
/* Looks at as many rows as the entry has time for. Moves the cursor. */
void history_sweep(struct op *o);

#endif

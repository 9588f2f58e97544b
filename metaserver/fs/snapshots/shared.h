/* SHARED rows: the references to a chunk that clones or snapshots share
 * (docs/internals/snapshots.md). A chunk without such a row has one reference, the slot of its own
 * file. Inside the state machine; an unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_SNAPSHOTS_SHARED_H
#define CAIRN_METASERVER_FS_SNAPSHOTS_SHARED_H

#include "metaserver/fs/state.h"

struct shared {
    uint64_t slots;  /* of files, also behind a cutoff */
    uint64_t saved;  /* rows of the history */
    uint64_t since;  /* a log index after its last write */
    uint64_t holder; /* the newest snapshot that reads one of the saved rows */
    uint32_t blocks; /* of one replica; with a cold layout, of all parts */
    uint8_t layout;  /* of a cold chunk its code, unless the row is from before level 6 */
};

int shared_unpack(struct slice value, struct shared *ret); /* -ERR_CORRUPT */
bool shared_get(struct fs_view *v, struct chunk_id id, struct shared *ret);
bool shared_exists(struct fs_view *v, struct chunk_id id);
/* True if a chunk with this inode in its id has a row. Moves the cursor. */
bool shared_any_of(struct fs_view *v, uint64_t inode);
/* True also if a CHUNKS row names the chunk. Behind a cutoff that row is no slot, but a snapshot
 * may still read it (F4). */
bool shared_or_behind_cutoff(struct fs_view *v, struct chunk_id id);
/* With all copies; 0 while a file has the chunk. */
uint64_t shared_held_bytes(const struct shared *z);

/* Adds a reference to a chunk that has one already: a saved row that the snapshot `holder` reads,
 * or with 0 a slot. */
void shared_add(struct fs *fs, struct chunk_id id, uint8_t layout, uint32_t blocks,
                uint64_t holder);
/* Drops the reference of a slot of `inode`, or with 0 that of a saved row. After the last one the
 * chunk is garbage. */
void shared_drop(struct fs *fs, struct chunk_id id, uint8_t layout, uint32_t blocks,
                 uint64_t inode);
/* Makes the row of a cold chunk, if it has one, count in the table of its parts. */
void shared_follow_cold(struct fs *fs, struct chunk_id id);
/* This snapshot reads the chunk. It becomes the holder, unless a newer one is. */
void shared_pass_on(struct fs *fs, struct chunk_id id, uint64_t snapshot);

/* Queues a chunk for deletion, in the table where it is now. Does nothing while it has a SHARED
 * row. */
void garbage_add(struct fs *fs, struct chunk_id id, uint8_t layout);
/* The same for a chunk of so many blocks that no other replaces. It counts in fs_freed. */
void garbage_add_removed(struct fs *fs, struct chunk_id id, uint8_t layout, uint32_t blocks);
/* Queues what this table has of the chunk, whatever refers to it. */
void garbage_put(struct fs *fs, struct chunk_id id, uint8_t layout);

#endif

/* Bundles, in the metadata (docs/internals/bundles.md). The place of a member is in
 * its sealed row (cold.h).
 *
 * The functions that begin with fs_ are for the leader, the others for the state machine. An
 * unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_PLACES_BUNDLES_H
#define CAIRN_METASERVER_FS_PLACES_BUNDLES_H

#include "metaserver/fs/places/cold.h"

/* A row of TABLE_BUNDLES. Without members it is a *draft*: a server is still writing it. */
struct bundle {
    struct chunk_id id;
    uint32_t members;
    uint32_t blocks, live_blocks; /* all, and those of the members */
    uint8_t
        layout; /* of its replicas; 0 for a cold single. Unless it is a single, also of its files */
    uint8_t contents_layout; /* of its table of contents; 0 = it has none */
    uint8_t code;            /* that a draft is to get; else 0 */
    uint64_t since;          /* the log index of its begin, or of its commit */
};

/* What the members of one bundle have in common, besides their export. */
struct bundle_form {
    uint8_t layout, code; /* code 0: replicas */
    bool compresses, is_single;
    uint8_t absent_max; /* replicas that it may lack; 0 but for the exception of rewrites.md */
};

/* The form that keeps a chunk as it is. `s` is of fs_stored, and `layout` that of its file or of
 * its bundle's row. For a cold single, `layout` is that of the replicas that the member once had.
 */
struct bundle_form bundle_form_of(const struct sealed *s, uint8_t layout);
static inline bool bundle_form_equal(const struct bundle_form *a, const struct bundle_form *b)
{
    return a->layout == b->layout && a->code == b->code && a->compresses == b->compresses &&
           a->is_single == b->is_single && a->absent_max == b->absent_max;
}

/* The layout for the table of contents of a new bundle; `code` is 0 for a warm one. It survives the
 * loss of as many disks as the bundle does (E40). */
uint8_t bundle_contents_layout(uint8_t layout, uint8_t code);
int bundle_unpack(struct slice key, struct slice value, struct bundle *ret); /* -ERR_CORRUPT */
/* `id` may also be that of its table of contents. False if there is none. */
bool fs_bundle(struct fs_view *v, const struct chunk_id *id, struct bundle *ret);
/* Also true after a read error, so that an error never deletes a chunk. */
bool bundle_exists(struct fs_view *v, const struct chunk_id *id);
/* The first with an inode number of at least `from`; -ERR_NO_ENTRY. Moves the cursor. */
int fs_next_bundle(struct fs_view *v, uint64_t from, struct bundle *ret);
/* The member that begins at this block or behind it; -ERR_NO_ENTRY. Moves the cursor. */
int fs_next_member(struct fs_view *v, uint64_t bundle, uint32_t block, struct sealed *ret);
/* The same for a single, but it leaves the cursor. */
int fs_single_member(struct fs_view *v, uint64_t bundle, struct chunk_id *ret);
/* Rises whenever a member leaves a bundle that stays. It is no part of the replicated state. */
uint64_t fs_members_dropped(const struct fs *fs);
/* For fs_open: sets `dead` of fs_freed. A row that cannot be read ends the count; fsck reports it.
 */
void bundles_count_dead(struct fs *fs);

/* As fs_sealed. But a packed chunk has the code of its bundle and its share of the parts, or the
 * table of its warm single. */
bool fs_stored(struct fs_view *v, const struct chunk_id *id, struct sealed *ret);
/* True if the file has only one chunk, and that shares a cold bundle with others. */
bool fs_is_in_cold_bundle(struct fs_view *v, uint64_t inode);
/* Sets slot->cold and the place in a bundle, for a reply. */
void slot_find_place(struct fs_view *v, const struct inode *i, struct rec_chunk_slot *slot);
/* Sets the fields of a copy task that say where the chunk is: id, cold, base, packed_length and
 * new_index; for a warm single also layout. */
void fs_find_source(struct fs_view *v, const struct chunk_id *id, struct rec_copy_task *task);
/* The same for a task that makes a bundle: appends a rec_member. `s` is of fs_stored. */
void member_put_source(struct bytes *members, const struct sealed *s, uint32_t length);

/* Writes the row, in place of the one that it has. */
void bundle_put(struct fs *fs, const struct bundle *b);
/* Removes the row, and makes the bundle garbage. It has no members. */
void bundle_discard(struct fs *fs, const struct bundle *b);
/* Makes a frozen chunk a member of *b, whose row the caller then puts. It leaves its former bundle;
 * its former replicas are the caller's duty. */
void member_add(struct fs *fs, struct bundle *b, const struct sealed *member);
/* Removes the rows of a chunk that nothing names any more. False if it is not packed. */
bool member_forget(struct fs *fs, const struct chunk_id *id);

/* True if the file's first slot is small and dense enough for a bundle. */
bool slot_may_pack(const struct rec_chunk_slot *slot);
/* The bytes that the slot's packed chunk must keep. That is less than place->length if a truncate
 * has left whole blocks behind the file's end, which no clone or snapshot can show. Moves the
 * cursor.
 */
uint32_t member_needed_length(struct fs_view *v, const struct inode *i,
                              const struct rec_chunk_slot *slot, const struct packed *place);

#endif

/* Bundles of small chunks, in the metadata (docs/internals/bundles.md). The place of a member is in
 * its sealed row (cold.h).
 *
 * The functions that begin with fs_ are for the leader, the others for the state machine. An
 * unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_BUNDLES_BUNDLES_H
#define CAIRN_METASERVER_FS_BUNDLES_BUNDLES_H

#include "metaserver/fs/cold/cold.h"

/* A row of TABLE_BUNDLES. Without members it is a *draft*: a server is still writing it. */
struct bundle {
    struct chunk_id id;
    uint32_t members;
    uint32_t blocks, live_blocks; /* all, and those of the members */
    uint8_t layout;               /* of its members, and of its replicas */
    uint8_t contents_layout;      /* of its table of contents; 0 = it has none */
    uint8_t code;                 /* that a draft is to get; else 0 */
    uint64_t since;               /* the log index of its begin, or of its commit */
};

/* What the members of one bundle have in common, besides their export. */
struct bundle_form {
    uint8_t layout, code; /* code 0: replicas */
    bool compresses;
    uint8_t absent_max; /* replicas that it may lack; 0 but for the exception of rewrites.md */
};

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
/* Rises whenever a member leaves a bundle that stays. It is no part of the replicated state. */
uint64_t fs_members_dropped(const struct fs *fs);
/* For fs_open: sets `dead` of fs_freed. A row that cannot be read ends the count; fsck reports it.
 */
void bundles_count_dead(struct fs *fs);

/* As fs_sealed. But a packed chunk has the code of its bundle, and its share of the parts. */
bool fs_stored(struct fs_view *v, const struct chunk_id *id, struct sealed *ret);
/* True if the file has only one chunk, and that is in a cold bundle. */
bool fs_is_in_cold_bundle(struct fs_view *v, uint64_t inode);
/* Sets slot->cold and the place in a bundle, for a reply. */
void slot_find_place(struct fs_view *v, const struct inode *i, struct rec_chunk_slot *slot);
/* Sets the fields of a copy task that say where the chunk is: id, cold, base and packed_length. */
void fs_find_source(struct fs_view *v, const struct chunk_id *id, struct rec_copy_task *task);
/* The same for a task that makes a bundle: appends a rec_member. `s` is of fs_stored. `length`
 * counts unless it is packed. */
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

/* A file whose only chunk may be packed. */
struct small_file {
    uint64_t inode, data_version;
    struct chunk_id chunk;
    uint32_t length; /* of the slot */
    uint8_t layout;
    bool is_frozen;
    bool has_tail; /* only from fs_next_file_to_tend; only `inode` is valid then */
};
/* True if a truncate has left whole blocks of a packed chunk behind the end of its file. */
static inline bool member_has_tail(const struct packed *place, uint32_t length_in_file)
{
    return place->bundle != 0 && member_blocks(place->length) > member_blocks(length_in_file);
}
/* False if the inode is no such file. */
bool fs_small_file(struct fs_view *v, uint64_t inode, struct small_file *ret);
/* Finds the first such file from *inode on that has a name, is neither packed nor cold, and has not
 * changed since `before_ns`; or a packed file of any age that has a name and a tail. Advances
 * *inode past it, and returns 1. 0: `*looks`, of which each row takes one, is used up first.
 * -ERR_NO_ENTRY: there is none. Or an error of the store. */
int fs_next_file_to_tend(struct fs_view *v, uint64_t *inode, int64_t before_ns, int64_t *looks,
                         struct small_file *ret);

#endif

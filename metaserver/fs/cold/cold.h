/* Cold chunks and the rules that make them (docs/internals/cold.md).
 *
 * A *sealed* chunk never changes again. Only a sealed chunk can become cold.
 *
 * The functions that begin with fs_ are for the leader, the others for the state machine. An
 * unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_COLD_COLD_H
#define CAIRN_METASERVER_FS_COLD_COLD_H

#include "metaserver/fs/fs.h"

struct inode;
struct op;
struct row_key;

/* ---- chunks (cold_rows.c) ---- */

/* All zero if the chunk is warm. Leaves the view's cursor. */
struct cold fs_chunk_cold(struct fs_view *v, const struct chunk_id *id);
/* The same, and whether its parts are compressed. */
struct rec_cold_chunk fs_cold_row(struct fs_view *v, const struct chunk_id *id);
/* True if a slot of the file has a cold chunk. Reads them all. */
bool fs_has_cold(struct fs_view *v, uint64_t inode);

struct fs_cold_totals {
    uint64_t chunks, bytes;
    uint64_t replica_bytes, part_bytes; /* on the disks: before, and now without compression */
};
struct fs_cold_totals fs_cold_totals(struct fs_view *v);
void cold_totals_add(struct fs_cold_totals *sum, const struct cold *c, int by);

/* Reads a row of TABLE_SEALED. -ERR_CORRUPT. */
int cold_unpack(struct slice key, struct slice value, struct rec_cold_chunk *ret);
struct row_key key_of_cold(const struct rec_cold_chunk *c, uint32_t shard_count);

bool chunk_is_sealed(struct fs_view *v, const struct chunk_id *id);
/* True if a chunk with this inode in its id is sealed. Moves the cursor. */
bool sealed_any_of(struct fs_view *v, uint64_t inode);
/* Seals a frozen chunk that has no row yet. */
void chunk_seal(struct fs *fs, const struct chunk_id *id);
/* Makes a frozen, warm chunk cold. Its replicas are the caller's duty. */
void chunk_make_cold(struct fs *fs, const struct rec_cold_chunk *c);
/* Removes the chunk's rows. Returns the layout of its parts; 0 = it was warm. */
uint8_t chunk_forget_cold(struct fs *fs, const struct chunk_id *id);
/* Sets slot->cold, for a reply. */
void slot_find_cold(struct fs_view *v, const struct inode *i, struct rec_chunk_slot *slot);

/* ---- rules (cold_rules.c) ---- */

/* It holds for all below its directory, down to the next rule. */
struct fs_cold_rule {
    uint64_t dir;
    uint8_t layout; /* 0 = nothing cools here */
    bool compresses;
    bool is_forced;   /* its code may survive no server, or less than a file's replicas */
    uint32_t after_s; /* since a file's ctime */
    int64_t set_ns;
};

/* The first rule with dir >= from; -ERR_NO_ENTRY. Moves the cursor. */
int fs_next_cold_rule(struct fs_view *v, uint64_t from, struct fs_cold_rule *ret);
/* That of the nearest directory at or above the inode; all zero if none has one. */
struct fs_cold_rule fs_cold_rule_of(struct fs_view *v, uint64_t inode);
bool fs_has_cold_rule(struct fs_view *v, uint64_t dir);
int cold_rule_unpack(struct slice key, struct slice value, struct fs_cold_rule *ret);
void cold_rule_put(struct fs *fs, const struct fs_cold_rule *rule);
void cold_rule_remove(struct fs *fs, uint64_t dir); /* if there is one */

/* ---- cooling (op_cold.c) ---- */

/* False for a chunk that is small or mostly holes, and for a forged one. */
bool slot_may_cool(const struct rec_chunk_slot *slot);

#endif

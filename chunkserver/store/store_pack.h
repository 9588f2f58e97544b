/* Packs: files that small chunks share. docs/internals/packed-chunks.md has the rules.
 *
 * Any thread; all may wait for the disk. A function that gets a chunk needs its write lock. The
 * caller closes each `ret_fd`. Errors are those of store.h. */
#ifndef CAIRN_CHUNKSERVER_STORE_STORE_PACK_H
#define CAIRN_CHUNKSERVER_STORE_STORE_PACK_H

#include "chunkserver/store/store_blocks.h"

#define PACK_DIR  "packed"
#define PACK_DEAD ".dead" /* beside a pack with a bad inode, once the index has no chunk in it */
enum { LEVEL_PACKS = 3 };

/* ---- store_pack_table.c: the heads on the disk ---- */

/* Two pages of a table. One that cannot be read is zeros. */
struct pair {
    uint32_t pack;
    uint8_t pages[2][BLOCK_SIZE];
};

void pack_name(uint32_t pack, char ret_name[FILE_NAME_SIZE]);
/* -ERR_LOST_CHUNK: it is gone. -ERR_CORRUPT: its inode is bad. */
int pack_open(struct store *s, uint32_t pack, int *ret_fd);
/* Reads the pair that has this row. -ERR_CORRUPT: neither page can be read. */
int pair_read(struct store *s, int fd, uint32_t pack, uint32_t row, struct pair *ret_pair);
/* False: the row has no good head. */
bool pair_head(const struct pair *p, uint32_t row, struct head *ret_head);
/* Of a row without a good head. False: it had a record, and both heads are damaged. */
bool pair_is_erased(const struct pair *p, uint32_t row);
bool pair_agrees(const struct pair *p, uint32_t row);
/* Writes both heads of a place; NULL erases them. Needs packs.lock. */
int heads_write(struct store *s, int fd, uint64_t place, const struct head *h);
/* Writes a head again. A full disk is no error, because one good head is there. */
int heads_mend(struct store *s, int fd, const struct head *h);
/* load_header for a packed chunk. Mends a bad head. The CRCs in `page` are not sealed. */
int record_load(struct store *s, const struct store_entry *entry, int *ret_fd,
                struct chunk_header *ret_header, uint8_t page[HEADER_SIZE]);
/* Erases both heads. After an error the record is as it was, or the target has failed. */
int record_erase(struct store *s, uint64_t place, bool durably);
/* Makes all earlier erases durable. Without the lock of a chunk. */
int packs_flush_erases(struct store *s);

/* ---- store_pack.c: the open pack ---- */

void packs_init(struct packs *p);
void packs_release(struct packs *p);
/* True if this write, which creates its chunk, makes a record. NON-BLOCKING. */
bool packs_take(const struct store *s, const struct store_write *w);
/* Makes the absent chunk a present one. `crcs` has one for each block of `source`. */
int packs_append(struct store *s, struct chunk *c, const struct store_write *w,
                 const struct block_source *source, const uint32_t *crcs);
/* Makes the records up to this place durable. */
int packs_flush(struct store *s, uint64_t place);
/* Closes the open pack if its file was deleted: no start would find further records. */
int packs_check_open(struct store *s);

/* ---- store_pack_clean.c ---- */

/* The index has moved a chunk between these places, of which each may be 0. Both functions need
 * cache.lock, except during the start, and are NON-BLOCKING. */
void packs_count(struct packs *p, uint64_t from, uint64_t to);
void packs_want_cleaning(struct packs *p, uint32_t pack);
/* Frees the space of erased records in some packs. One thread at a time. */
int packs_clean_some(struct store *s);

/* ---- store_pack_scan.c: the start ---- */

/* Finds the packs, puts their records into the index, which knows all files by then, and raises
 * `generation_max` to theirs. If the index `was_kept` over a kill, it reads only new packs and
 * those that want cleaning; after an orderly stop none. */
int packs_recover(struct store *s, bool was_kept, uint64_t *generation_max, struct err_text *why);

/* ---- store_unpack.c ---- */

/* Durably gives a packed chunk a file, and publishes that; a damaged one stays damaged. Does
 * nothing to other chunks. After an error it is still packed. */
int chunk_unpack(struct store *s, struct chunk *c);

/* The same for a packed chunk, in two steps. Between them the caller may change `chunk`, without an
 * intent. unpack_end follows a begin that has succeeded; with a bad `status` it only cleans up. */
struct unpacking {
    struct chunk chunk; /* in no cache, and without locks */
    char name[FILE_NAME_SIZE], made[TRASH_NAME_SIZE];
};
int unpack_begin(struct store *s, struct chunk *c, struct unpacking *ret_unpacking);
int unpack_end(struct store *s, struct chunk *c, struct unpacking *u, int status);

/* Leaves a chunk file in trash/, without a flush. The record stays. */
int record_copy_to_trash(struct store *s, struct chunk *c);

#endif

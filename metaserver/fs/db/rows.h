/* Keys and rows of the state machine. rows.tbl lists the tables. state.h includes this file. */
#ifndef CAIRN_METASERVER_FS_DB_ROWS_H
#define CAIRN_METASERVER_FS_DB_ROWS_H

#include "metaserver/fs/fs.h"

struct fs_state;

enum table {
#define TABLE(byte, name, key, history, dump, check, restore) TABLE_##name = byte,
#include "metaserver/fs/rows.tbl"
#undef TABLE
};

enum table_dump { TABLE_NO_DUMP, TABLE_DUMPED, TABLE_WITH_INODE };

/* What rows.tbl says of a table. */
struct table_info {
    const char *name; /* in upper case */
    uint8_t key_size; /* with the table's byte; 0 = it varies */
    bool is_saved;
    enum table_dump dump;
};
/* Takes any byte, also one from a damaged key. If no table has it, `name` is NULL, and the
 * other fields are zero. */
const struct table_info *table_info(uint8_t byte);

enum {
    ROW_KEY_MAX = 32,
    OWNER_PREFIX = 9, /* the table's byte and the first u64 of a key, such as a directory */
};

struct row_key {
    size_t size;
    uint8_t bytes[ROW_KEY_MAX];
};
struct row_key key_of_table(enum table table);
struct row_key key_of_u64(enum table table, uint64_t a);
struct row_key key_of_pair(enum table table, uint64_t a, uint64_t b);
struct row_key key_of_chunk(uint64_t inode, uint32_t index);
struct row_key key_of_uuid(enum table table, const struct uuid *uuid);
struct row_key key_of_shard(unsigned layout, uint32_t shard);
struct row_key key_of_layout(unsigned layout);
uint64_t key_u64(struct slice key, size_t at);   /* 0 when the key is too short */
struct row_key key_of_slice(struct slice bytes); /* at most ROW_KEY_MAX, also with the next two */
void key_add(struct row_key *k, struct slice bytes);
void key_add_u64(struct row_key *k, uint64_t v);
static inline struct slice key_slice(const struct row_key *k)
{
    return slice_of(k->bytes, k->size);
}

/* Read access to the rows: a read transaction, or the open write transaction. */
struct fs_view {
    struct kv_view *kv;
    struct kv_cursor *cursor; /* opened at first use */
    int failure;              /* the first error of the store */
    uint64_t as_of;           /* not 0: reads show this snapshot (history.h) */
    uint16_t prefix;          /* of that snapshot */
    uint8_t entrance;  /* the depth of the directory by whose SNAP_DIR the client has come in */
    struct row_key at; /* the key that a seek in it has found last */
    /* In a batch: the counters. Their row is as old as the batch, and replicas batch differently.
     */
    const struct fs_state *state;
};

/* The live rows of the same transaction, with a cursor of their own. view_rejoin ends it, and
 * passes on and returns its failure. */
struct fs_view view_beside(const struct fs_view *v);
int view_rejoin(struct fs_view *v, struct fs_view *beside);

/* Reads a row; the value points into the store (kv.h). Returns 0, -ERR_NO_ENTRY, or an error of the
 * store, which also becomes v->failure. */
int row_get(struct fs_view *v, struct row_key key, struct slice *ret_value);
/* The first row >= key whose key begins with the first prefix_size bytes of `key`. */
int row_seek(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
             struct slice *ret_value);
/* Continues a row_seek. A view has one cursor, so no other seek may come in between. */
int row_next(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
             struct slice *ret_value);
/* Seeks among the rows whose key begins with the u64 `owner`: the first of them, or the first whose
 * second u64 is at least `from`. row_next continues with OWNER_PREFIX. */
static inline int row_first_of(struct fs_view *v, enum table table, uint64_t owner,
                               struct slice *ret_key, struct slice *ret_value)
{
    return row_seek(v, key_of_u64(table, owner), OWNER_PREFIX, ret_key, ret_value);
}
static inline int row_seek_of(struct fs_view *v, enum table table, uint64_t owner, uint64_t from,
                              struct slice *ret_key, struct slice *ret_value)
{
    return row_seek(v, key_of_pair(table, owner, from), OWNER_PREFIX, ret_key, ret_value);
}
/* True if a seek in a snapshot has yielded a key that the snapshot does not have. */
static inline bool row_is_absent(const struct fs_view *v, struct slice value)
{
    return v->as_of != 0 && value.size == 0;
}
/* The same, whatever v->as_of is. */
int row_get_live(struct fs_view *v, struct row_key key, struct slice *ret_value);
int row_seek_live(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
                  struct slice *ret_value);
/* Both save the old row for snapshots, so `value` must not point into the store. They mix the
 * change into the state hash. An error of the store becomes fs->writer.failure, which fails the
 * batch. */
void row_put(struct fs *fs, struct row_key key, struct slice value);
void row_remove(struct fs *fs, struct row_key key);
/* For a change that no snapshot shows. */
void row_put_unsaved(struct fs *fs, struct row_key key, struct slice value);
void state_mix(struct fs_state *s, const void *data, size_t size);
/* Records the first error other than -ERR_NO_ENTRY in v->failure. Returns `status`. */
int view_fail(struct fs_view *v, int status);
void view_drop_cursor(struct fs_view *v);

#endif

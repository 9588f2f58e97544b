/* Two trees of LMDB with the same keys, for kv_lmdb.c. "rows" has the values, and "crcs" their
 * checksums. Each step is made in both, and counts only if they agree: on the key that is found,
 * and on its value. So a row that is missing shows as well as one that is wrong (R31).
 *
 * All return codes of LMDB: MDB_NOTFOUND when both say so, MDB_CORRUPTED when they disagree. Slices
 * point into the store. A pair belongs to the thread of its transaction. */
#ifndef CAIRN_METASERVER_FS_DB_KV_LMDB_PAIR_H
#define CAIRN_METASERVER_FS_DB_KV_LMDB_PAIR_H

#include <lmdb.h>

#include "common/base/slice.h"

/* The same place in both trees. */
struct kv_pair {
    MDB_cursor *rows, *crcs;
};

int kv_pair_open(struct kv_pair *p, MDB_txn *txn, MDB_dbi rows, MDB_dbi crcs); /* `p` is zeroed */
void kv_pair_close(struct kv_pair *p); /* before a write transaction ends; also if it is not open */
int kv_pair_move(struct kv_pair *p, struct slice key, MDB_cursor_op how, struct slice *ret_key,
                 struct slice *ret_value);
int kv_pair_find(struct kv_pair *p, struct slice key, struct slice *ret_value);
/* After another error than MDB_NOTFOUND the transaction must be aborted. */
int kv_pair_put(struct kv_pair *p, struct slice key, struct slice value);
int kv_pair_remove(struct kv_pair *p, struct slice key);

static inline MDB_val val_of(struct slice s)
{
    return (MDB_val){s.size, (void *)(uintptr_t)s.data};
}

static inline struct slice slice_of_val(MDB_val v)
{
    return slice_of(v.mv_data, v.mv_size);
}

#endif

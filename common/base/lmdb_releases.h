/* What differs between LMDB 0.9 and 1.0, both of which Cairn supports. Their files differ, too:
 * each release refuses those of the other, and the daemons then rebuild them. */
#ifndef CAIRN_BASE_LMDB_RELEASES_H
#define CAIRN_BASE_LMDB_RELEASES_H

#include <lmdb.h>
#include <stdint.h>
#include <string.h>

#ifndef MDB_PROBLEM
#define MDB_PROBLEM (-30779) /* 0.9 says MDB_CORRUPTED */
#endif
#ifndef MDB_SHORT_WRITE
#define MDB_SHORT_WRITE (-30772) /* 0.9 says EIO, or ENOSPC when it creates a file */
#endif

/* True if the unnamed tree `top` lists the tree `name`. Before 0.9.33, an open tree that a damaged
 * list hides seems to be empty. As lmdb.h says at mdb_dbi_open, the key is the name: with its NUL
 * in 1.0, and without it in 0.9. */
[[nodiscard]] static inline bool lmdb_lists_tree(MDB_txn *txn, MDB_dbi top, const char *name)
{
    MDB_val plain = {strlen(name), (void *)(uintptr_t)name};
    MDB_val with_nul = {plain.mv_size + 1, plain.mv_data};
    MDB_val value;
    return mdb_get(txn, top, &plain, &value) == 0 || mdb_get(txn, top, &with_nul, &value) == 0;
}

#endif

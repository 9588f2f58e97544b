/* For LD_PRELOAD: makes LMDB 0.9 look like 1.0 to mdb_get. In the unnamed tree, 1.0 stores the name
 * of each other tree with its NUL. With a real 1.0, this changes nothing. */
#define _GNU_SOURCE /* RTLD_NEXT */
#include <dlfcn.h>
#include <lmdb.h>

enum {
    UNNAMED_TREE = 1, /* MAIN_DBI in mdb.c */
    TREE_BYTES = 48,  /* the value that describes a tree: MDB_db */
};

int mdb_get(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *data)
{
    auto real_get = (typeof(mdb_get) *)dlsym(RTLD_NEXT, "mdb_get");
    auto real_version = (typeof(mdb_version) *)dlsym(RTLD_NEXT, "mdb_version");
    int major = 0;
    (void)real_version(&major, nullptr, nullptr);
    if (major > 0 || dbi != UNNAMED_TREE || key->mv_size == 0)
        return real_get(txn, dbi, key, data);
    bool has_nul = ((const char *)key->mv_data)[key->mv_size - 1] == '\0';
    MDB_val stored = {key->mv_size - (has_nul ? 1 : 0), key->mv_data};
    int error = real_get(txn, dbi, &stored, data);
    if (error != 0)
        return error;
    bool is_tree = data->mv_size == TREE_BYTES;
    return is_tree == has_nul ? 0 : MDB_NOTFOUND;
}

/* Makes each access in two trees, one with the values and one with their CRCs, and compares the
 * results (kv_lmdb_pair.h). The trees have different pages, so one damaged page can mislead only
 * one of them. */
#include "metaserver/fs/db/kv_lmdb_pair.h"

#include <unistd.h>

#include "common/base/checksum.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/db/kv.h"

#include "common/base/banned.h"

void kv_pair_close(struct kv_pair *p)
{
    mdb_cursor_close(p->rows);
    mdb_cursor_close(p->crcs);
    *p = (struct kv_pair){0};
}

int kv_pair_open(struct kv_pair *p, MDB_txn *txn, MDB_dbi rows, MDB_dbi crcs)
{
    int code = mdb_cursor_open(txn, rows, &p->rows);
    if (code == 0)
        code = mdb_cursor_open(txn, crcs, &p->crcs);
    if (code != 0)
        kv_pair_close(p);
    return code == MDB_NOTFOUND ? MDB_CORRUPTED : code;
}

static bool is_row(MDB_val key, MDB_val value, MDB_val crc_key, MDB_val crc)
{
    uint32_t wanted;
    if (key.mv_size == 0 || key.mv_size > KV_KEY_SIZE_MAX || value.mv_size > KV_VALUE_SIZE_MAX ||
        crc.mv_size != sizeof wanted)
        return false;
    memcpy(&wanted, crc.mv_data, sizeof wanted);
    return slice_equal(slice_of_val(key), slice_of_val(crc_key)) &&
           checksum_crc32(0, value.mv_data, value.mv_size) == wanted;
}

int kv_pair_move(struct kv_pair *p, struct slice key, MDB_cursor_op how, struct slice *ret_key,
                 struct slice *ret_value)
{
    MDB_val k = val_of(key), crc_key = k, value, crc;
    int code = mdb_cursor_get(p->rows, &k, &value, how);
    int crc_code = mdb_cursor_get(p->crcs, &crc_key, &crc, how);
    if (code != crc_code || (code == 0 && !is_row(k, value, crc_key, crc)))
        return MDB_CORRUPTED;
    if (code == 0) {
        *ret_key = slice_of_val(k);
        *ret_value = slice_of_val(value);
    }
    return code;
}

/* A key is absent only if both trees have the same next one. */
int kv_pair_find(struct kv_pair *p, struct slice key, struct slice *ret_value)
{
    struct slice found, value;
    int code = kv_pair_move(p, key, MDB_SET_RANGE, &found, &value);
    if (code == 0 && !slice_equal(found, key))
        return MDB_NOTFOUND;
    if (code == 0)
        *ret_value = value;
    return code;
}

/* False if the value's page count is damaged. A large value has pages of its own, with their count
 * before it. To free them LMDB builds a list of that length: gigabytes, if a high bit is wrong. */
static bool may_be_freed(struct slice value)
{
    enum { PAGE_MIN = 4096, PAGE_HEADER = 16 };
    uint32_t pages = 0;
    if (value.size > PAGE_MIN / 2 && (uintptr_t)value.data % PAGE_MIN == PAGE_HEADER &&
        sysconf(_SC_PAGESIZE) == PAGE_MIN)
        memcpy(&pages, value.data - sizeof pages, sizeof pages);
    return pages <= KV_VALUE_SIZE_MAX / PAGE_MIN + 1;
}

/* Before 0.9.30, LMDB splits a page of many rows in the middle, unless the new row exceeds a
 * sixteenth of the page. With pages above 4 KiB, the row may then not fit into its half, and each
 * replay of the log gets MDB_PAGE_FULL again (ITS#9806). So a row that would be a large one in a
 * page of 4 KiB first takes a sixteenth of the real page. LMDB then chooses the split by sizes. */
static int put_row(MDB_cursor *rows, MDB_val key, MDB_val value, unsigned flags)
{
    constexpr size_t small_row_max = 4096 / 16;
    size_t size = key.mv_size + value.mv_size;
    MDB_stat stat = {0};
    if (size > small_row_max)
        (void)mdb_env_stat(mdb_txn_env(mdb_cursor_txn(rows)), &stat);
    MDB_val place = {stat.ms_psize / 16, nullptr};
    if (size >= place.mv_size)
        return mdb_cursor_put(rows, &key, &value, flags);
    uint8_t *copy = xmalloc(size); /* the first put may move the caller's bytes */
    key.mv_data = memcpy(copy, key.mv_data, key.mv_size);
    value.mv_data = memcpy(copy + key.mv_size, value.mv_data, value.mv_size);
    int code = mdb_cursor_put(rows, &key, &place, flags | MDB_RESERVE);
    if (code == 0)
        code = mdb_cursor_put(rows, &key, &value, 0);
    free(copy);
    return code;
}

/* It looks first, so that LMDB does not work with the size of a damaged row. The caller's bytes may
 * lie in "rows", so that tree changes last. */
int kv_pair_put(struct kv_pair *p, struct slice key, struct slice value)
{
    struct slice next, old;
    uint32_t sum = checksum_crc32(0, value.data, value.size);
    MDB_val k = val_of(key), crc_key = k, v = val_of(value), crc = {sizeof sum, &sum};
    int code = kv_pair_move(p, key, MDB_SET_RANGE, &next, &old);
    if (code != 0 && code != MDB_NOTFOUND)
        return code;
    if (code == 0 && !may_be_freed(old))
        return MDB_CORRUPTED;
    /* LMDB halves a full page, unless it is told that the key goes to the end. */
    unsigned flags = code == MDB_NOTFOUND ? MDB_APPEND : 0;
    code = mdb_cursor_put(p->crcs, &crc_key, &crc, flags);
    return code ? code : put_row(p->rows, k, v, flags);
}

int kv_pair_remove(struct kv_pair *p, struct slice key)
{
    struct slice old;
    int code = kv_pair_find(p, key, &old);
    if (code != 0)
        return code;
    code = may_be_freed(old) ? mdb_cursor_del(p->crcs, 0) : MDB_CORRUPTED;
    if (code == 0)
        code = mdb_cursor_del(p->rows, 0);
    return code == MDB_NOTFOUND ? MDB_CORRUPTED : code;
}

/* The ordered store (kv.h) in one LMDB file. LMDB has no checksums, so its pages may be damaged,
 * and are not trusted (R31; docs/internals/database.md). Three mechanisms find damage:
 * - The file has two trees with the same keys, one with the values and one with their CRCs. Each
 *   access is made in both, and counts only if they agree (kv_lmdb_pair.c).
 * - The trees share only the *top page*, which names their roots. Each commit writes its number
 *   into that page, as the *stamp*. Each transaction checks the stamp, so an old top page shows.
 * - LMDB may crash or hang on a damaged page. Each thread counts its *steps* into and out of LMDB,
 *   so that a signal handler or a watchdog can tell that this is what has happened.
 * Damage, and any error that only damage explains, calls `damage_end`, which does not return.
 * Without that function, the result is -ERR_CORRUPT.
 *
 * After each commit, `reserve` allocates disk space ahead, so that the next commit will not find
 * the disk full. In this file, a `code` is a result of LMDB, and a `status` is one of Cairn. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/list.h"
#include "common/base/lmdb_lock.h"
#include "common/base/lmdb_releases.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/db/kv.h"
#include "metaserver/fs/db/kv_lmdb_pair.h"

#include "common/base/banned.h"

enum { READERS_MAX = 126, FILE_MODE = 0640, NEARLY_FULL_BYTES = 1 << 20, RESERVE_BYTES = 16 << 20 };

#define ROWS_NAME "rows"
#define CRCS_NAME "crcs"
#define STAMP_KEY "stamp"

struct lmdb {
    struct kv kv;
    MDB_env *env;
    MDB_dbi top, rows, crcs;
    uint64_t map_bytes;
    unsigned snapshots_open; /* changed by the loop thread only, see kv.h */
    struct lmdb_view *writer;
    uint64_t changes, value_bytes; /* of the last write transaction */
    uint64_t reserved_end;         /* the file's blocks are allocated up to here */
    bool is_ample;
    /* Of the last commit. The file says so, too, and must agree. */
    _Atomic uint64_t stamp, bytes_used;
};

struct lmdb_view {
    struct kv_view view;
    struct lmdb *store;
    MDB_txn *txn;
    struct kv_pair at; /* for get, put and remove */
};

struct lmdb_cursor {
    struct kv_cursor cursor;
    struct kv_pair at;
};

/* ---- damage ---- */

static void (*damage_end)(void);
static thread_local _Atomic uint64_t steps;

void kv_lmdb_catch_damage(void (*end)(void))
{
    damage_end = end;
}

const _Atomic uint64_t *kv_lmdb_steps(void)
{
    return &steps;
}

/* Before and after LMDB reads the file. No other thread changes the number. */
static void step(void)
{
    atomic_store_explicit(&steps, atomic_load_explicit(&steps, memory_order_relaxed) + 1,
                          memory_order_relaxed);
}

static int error_of(int code)
{
    switch (code) {
    case 0:
        return 0;
    case MDB_NOTFOUND:
        return -ERR_NO_ENTRY;
    case MDB_MAP_FULL:
    case MDB_SHORT_WRITE: /* of a new file's header; write_error_of has all others */
    case ENOSPC:
    case EDQUOT:
        return -ERR_NO_SPACE;
    case MDB_VERSION_MISMATCH:
        return -ERR_VERSION;
    case MDB_READERS_FULL:
    case MDB_TXN_FULL:
    case MDB_BAD_TXN: /* an earlier error has ended it */
        return -ERR_IO;
    default:
        if (code > 0)
            return -ERR_IO;
        if (damage_end) /* LMDB's other codes all say that its pages do not fit together */
            damage_end();
        return -ERR_CORRUPT;
    }
}

/* As error_of, once the file is open. Then only damaged sizes, flags and page numbers cause these
 * errnos. */
static int use_error_of(int code)
{
    bool is_absurd =
        code == EINVAL || code == EFAULT || code == EFBIG || code == ENOMEM || code == EACCES;
    return error_of(is_absurd ? MDB_CORRUPTED : code);
}

/* False if the map has room for the worst that the write transaction can need: a copy of each page,
 * a free list, the values, and a few new pages for each change. */
static bool may_fill_map(const struct lmdb *s)
{
    enum { CHANGE_PAGES_MAX = 4 };
    uint64_t new_bytes = s->changes * CHANGE_PAGES_MAX * (uint64_t)sysconf(_SC_PAGESIZE);
    return 3 * s->bytes_used + s->value_bytes + new_bytes + RESERVE_BYTES > s->map_bytes;
}

/* Translates the error of a write. A short write, which LMDB 0.9 reports as EIO, means on a full
 * disk that there is no space. Otherwise a damaged page has told a wrong length, or the disk fails,
 * and a rebuild of the database will show which. */
static int write_error_of(const struct lmdb *s, int code)
{
    struct statvfs disk;
    const char *dir = NULL;
    if (code == MDB_SHORT_WRITE)
        code = EIO;
    if (code == EIO && mdb_env_get_path(s->env, &dir) == 0 && statvfs(dir, &disk) == 0 &&
        (uint64_t)disk.f_bavail * disk.f_frsize < NEARLY_FULL_BYTES)
        return -ERR_NO_SPACE;
    bool is_absurd = code == MDB_MAP_FULL && !may_fill_map(s); /* a row's size is damaged */
    return use_error_of(code == MDB_NOTFOUND || code == EIO || is_absurd ? MDB_CORRUPTED : code);
}

static struct lmdb *store_of(struct kv *kv)
{
    return CONTAINER_OF(kv, struct lmdb, kv);
}

static struct lmdb_view *view_of(struct kv_view *view)
{
    return CONTAINER_OF(view, struct lmdb_view, view);
}

/* ---- the top page: these return codes of LMDB ---- */

static int stamp_write(const struct lmdb *s, MDB_txn *txn)
{
    uint64_t stamp = mdb_txn_id(txn);
    MDB_val k = val_of(slice_str(STAMP_KEY)), v = {sizeof stamp, &stamp};
    return mdb_put(txn, s->top, &k, &v, 0);
}

/* Checks that the top page names both trees, and has the stamp `wanted`. `least` is the last commit
 * that the process remembers, and no transaction may see an older one. The two trees would also
 * agree if both were old, or if LMDB found neither and took them for empty. Call it after opening
 * the transaction's first cursors, which read the roots. */
static int top_check(const struct lmdb *s, MDB_txn *txn, uint64_t wanted, uint64_t least)
{
    MDB_val k = val_of(slice_str(STAMP_KEY)), v;
    bool is_right = mdb_get(txn, s->top, &k, &v) == 0 && wanted >= least &&
                    slice_equal(slice_of_val(v), slice_of(&wanted, sizeof wanted));
    bool has_trees =
        lmdb_lists_tree(txn, s->top, ROWS_NAME) && lmdb_lists_tree(txn, s->top, CRCS_NAME);
    return is_right && has_trees ? 0 : MDB_CORRUPTED;
}

/* ---- transactions ---- */

static uint64_t bytes_in_file(const struct lmdb *s)
{
    MDB_envinfo info;
    MDB_stat stat;
    CHECK(mdb_env_info(s->env, &info) == 0 && mdb_env_stat(s->env, &stat) == 0);
    return (uint64_t)(info.me_last_pgno + 1) * stat.ms_psize;
}

static uint64_t lmdb_bytes_used(struct kv *kv)
{
    return store_of(kv)->bytes_used;
}

static void view_destroy(struct lmdb_view *v)
{
    kv_pair_close(&v->at);
    mdb_txn_abort(v->txn);
    free(v);
}

static int view_create(struct lmdb *s, unsigned flags, struct lmdb_view **ret)
{
    struct lmdb_view *v = xcalloc(1, sizeof *v);
    *v = (struct lmdb_view){.view = {s->kv.ops}, .store = s};
    uint64_t least = s->stamp;
    bool writes = !(flags & MDB_RDONLY);
    step();
    int code = writes && bytes_in_file(s) != s->bytes_used ? MDB_CORRUPTED : 0;
    if (code == 0)
        code = mdb_txn_begin(s->env, NULL, flags, &v->txn);
    if (code == 0)
        code = kv_pair_open(&v->at, v->txn, s->rows, s->crcs);
    /* A write transaction has the number of the next commit, and a reader that of the last one. */
    if (code == 0)
        code = top_check(s, v->txn, mdb_txn_id(v->txn) - writes, least);
    step();
    int status = use_error_of(code == MDB_BAD_TXN ? MDB_CORRUPTED : code); /* it has just begun */
    if (status)
        view_destroy(v);
    else
        *ret = v;
    return status;
}

/* Allocates blocks behind the file's end, so that a commit does not find out that the disk is full.
 * Where the file system cannot do that, nothing is known beforehand. */
static void reserve(struct lmdb *s)
{
    mdb_filehandle_t file;
    uint64_t used = lmdb_bytes_used(&s->kv);
    bool fits = used + RESERVE_BYTES <= s->map_bytes && mdb_env_get_fd(s->env, &file) == 0;
    if (fits && used + RESERVE_BYTES / 2 > s->reserved_end) {
        if (fallocate(file, FALLOC_FL_KEEP_SIZE, (off_t)used, RESERVE_BYTES) == 0)
            s->reserved_end = used + RESERVE_BYTES;
        else
            fits = errno == EOPNOTSUPP;
    }
    s->is_ample = fits;
}

static bool lmdb_is_ample(struct kv *kv)
{
    return store_of(kv)->is_ample;
}

static int lmdb_begin(struct kv *kv, struct kv_view **ret_writer)
{
    struct lmdb *s = store_of(kv);
    CHECK(s->writer == NULL);
    if (s->snapshots_open == 0 && lmdb_bytes_used(kv) > s->map_bytes / 4 * 3) {
        int status = error_of(mdb_env_set_mapsize(s->env, (size_t)s->map_bytes * 2));
        if (status)
            return status;
        s->map_bytes *= 2;
    }
    s->changes = s->value_bytes = 0;
    int status = view_create(s, 0, &s->writer);
    if (status)
        return status;
    *ret_writer = &s->writer->view;
    return 0;
}

static int lmdb_commit(struct kv *kv)
{
    struct lmdb *s = store_of(kv);
    struct lmdb_view *v = s->writer;
    CHECK(v != NULL);
    uint64_t stamp = mdb_txn_id(v->txn);
    step();
    kv_pair_close(&v->at);
    int code = stamp_write(s, v->txn);
    if (code == 0) {
        code = mdb_txn_commit(v->txn);
        v->txn = NULL;
    }
    view_destroy(v);
    s->writer = NULL;
    if (code == 0) {
        s->stamp = stamp;
        s->bytes_used = bytes_in_file(s);
    }
    step();
    int status = write_error_of(s, code);
    reserve(s);
    return status;
}

static void lmdb_abort(struct kv *kv)
{
    struct lmdb *s = store_of(kv);
    CHECK(s->writer != NULL);
    step();
    view_destroy(s->writer);
    step();
    s->writer = NULL;
}

static int lmdb_put(struct kv *kv, struct slice key, struct slice value)
{
    struct lmdb *s = store_of(kv);
    CHECK(s->writer != NULL && key.size <= KV_KEY_SIZE_MAX && value.size <= KV_VALUE_SIZE_MAX);
    s->changes++;
    s->value_bytes += value.size;
    step();
    int code = kv_pair_put(&s->writer->at, key, value);
    step();
    return write_error_of(s, code);
}

static int lmdb_remove(struct kv *kv, struct slice key)
{
    struct lmdb *s = store_of(kv);
    CHECK(s->writer != NULL);
    s->changes++;
    step();
    int code = kv_pair_remove(&s->writer->at, key);
    step();
    return code == MDB_NOTFOUND ? -ERR_NO_ENTRY : write_error_of(s, code);
}

static int lmdb_read_begin(struct kv *kv, struct kv_view **ret_view)
{
    struct lmdb *s = store_of(kv);
    struct lmdb_view *v;
    int status = view_create(s, MDB_RDONLY, &v);
    if (status)
        return status;
    s->snapshots_open++;
    *ret_view = &v->view;
    return 0;
}

static int renew(struct lmdb_view *v, uint64_t least)
{
    mdb_txn_reset(v->txn);
    int code = mdb_txn_renew(v->txn);
    if (code == 0)
        code = mdb_cursor_renew(v->txn, v->at.rows);
    if (code == 0)
        code = mdb_cursor_renew(v->txn, v->at.crcs);
    return code == 0 ? top_check(v->store, v->txn, mdb_txn_id(v->txn), least) : code;
}

/* LMDB takes a reader's id first, and its roots later. If the writer commits twice in between, the
 * roots are newer than the id. So only a try that no commit has overlapped shows damage. */
static int lmdb_read_renew(struct kv_view *view)
{
    struct lmdb_view *v = view_of(view);
    uint64_t stamp;
    int code;
    step();
    do
        code = renew(v, stamp = v->store->stamp);
    while (code != 0 && stamp != v->store->stamp);
    step();
    return use_error_of(code == MDB_BAD_TXN ? MDB_CORRUPTED : code);
}

static void lmdb_read_rest(struct kv_view *view)
{
    mdb_txn_reset(view_of(view)->txn);
}

static void lmdb_read_end(struct kv_view *view)
{
    struct lmdb_view *v = view_of(view);
    v->store->snapshots_open--;
    view_destroy(v);
}

/* ---- reading ---- */

static int lmdb_get(struct kv_view *view, struct slice key, struct slice *ret_value)
{
    step();
    int code = kv_pair_find(&view_of(view)->at, key, ret_value);
    step();
    return use_error_of(code);
}

static int lmdb_cursor_open(struct kv_view *view, struct kv_cursor **ret_cursor)
{
    struct lmdb_cursor *c = xcalloc(1, sizeof *c);
    const struct lmdb_view *v = view_of(view);
    c->cursor.ops = view->ops;
    step();
    int code = kv_pair_open(&c->at, v->txn, v->store->rows, v->store->crcs);
    step();
    if (code) {
        free(c);
        return use_error_of(code);
    }
    *ret_cursor = &c->cursor;
    return 0;
}

static void lmdb_cursor_close(struct kv_cursor *cursor)
{
    struct lmdb_cursor *c = CONTAINER_OF(cursor, struct lmdb_cursor, cursor);
    kv_pair_close(&c->at);
    free(c);
}

static int cursor_move(struct kv_cursor *cursor, struct slice key, MDB_cursor_op how,
                       struct slice *ret_key, struct slice *ret_value)
{
    struct lmdb_cursor *c = CONTAINER_OF(cursor, struct lmdb_cursor, cursor);
    step();
    int code = kv_pair_move(&c->at, key, how, ret_key, ret_value);
    step();
    return use_error_of(code);
}

static int lmdb_seek(struct kv_cursor *cursor, struct slice key, struct slice *ret_key,
                     struct slice *ret_value)
{
    return cursor_move(cursor, key, MDB_SET_RANGE, ret_key, ret_value);
}

static int lmdb_next(struct kv_cursor *cursor, struct slice *ret_key, struct slice *ret_value)
{
    return cursor_move(cursor, slice_of(NULL, 0), MDB_NEXT, ret_key, ret_value);
}

static int lmdb_previous(struct kv_cursor *cursor, struct slice *ret_key, struct slice *ret_value)
{
    return cursor_move(cursor, slice_of(NULL, 0), MDB_PREV, ret_key, ret_value);
}

/* The number is not verified here. A caller that counts the rows notices a wrong one. */
static uint64_t lmdb_row_count(struct kv_view *view)
{
    MDB_stat stat = {0};
    (void)mdb_stat(view_of(view)->txn, view_of(view)->store->rows, &stat);
    return stat.ms_entries;
}

static uint64_t tree_bytes(MDB_txn *txn, MDB_dbi tree)
{
    MDB_stat s = {0};
    (void)mdb_stat(txn, tree, &s);
    return (uint64_t)(s.ms_branch_pages + s.ms_leaf_pages + s.ms_overflow_pages) * s.ms_psize;
}

static uint64_t lmdb_row_bytes(struct kv_view *view)
{
    const struct lmdb_view *v = view_of(view);
    return tree_bytes(v->txn, v->store->rows) + tree_bytes(v->txn, v->store->crcs);
}

static void lmdb_destroy(struct kv *kv)
{
    struct lmdb *s = store_of(kv);
    CHECK(s->snapshots_open == 0);
    if (s->writer)
        lmdb_abort(kv);
    mdb_env_close(s->env);
    free(s);
}

static const struct kv_ops lmdb_ops = {
    .begin = lmdb_begin,
    .commit = lmdb_commit,
    .abort = lmdb_abort,
    .put = lmdb_put,
    .remove = lmdb_remove,
    .read_begin = lmdb_read_begin,
    .read_renew = lmdb_read_renew,
    .read_rest = lmdb_read_rest,
    .read_end = lmdb_read_end,
    .get = lmdb_get,
    .cursor_open = lmdb_cursor_open,
    .cursor_close = lmdb_cursor_close,
    .seek = lmdb_seek,
    .next = lmdb_next,
    .previous = lmdb_previous,
    .row_count = lmdb_row_count,
    .row_bytes = lmdb_row_bytes,
    .bytes_used = lmdb_bytes_used,
    .is_ample = lmdb_is_ample,
    .destroy = lmdb_destroy,
};

/* ---- opening ---- */

/* Opens both trees, or creates them in a new file. A file of 0.3.0 has its rows in the top tree,
 * and is refused. */
static int open_trees(struct lmdb *s, unsigned flags)
{
    enum { TOP_ROWS = 3 };
    MDB_txn *txn;
    MDB_stat top;
    int code = mdb_txn_begin(s->env, NULL, flags, &txn);
    if (code)
        return code;
    uint64_t last = mdb_txn_id(txn) - !(flags & MDB_RDONLY);
    unsigned create = last == 0 && !(flags & MDB_RDONLY) ? MDB_CREATE : 0;
    code = mdb_dbi_open(txn, NULL, 0, &s->top);
    if (code == 0)
        code = mdb_dbi_open(txn, ROWS_NAME, create, &s->rows);
    if (code == 0)
        code = mdb_dbi_open(txn, CRCS_NAME, create, &s->crcs);
    if (code == 0)
        code = create ? stamp_write(s, txn) : top_check(s, txn, last, 0);
    /* The top tree of this format has three rows: the two trees and the stamp. */
    if (code == MDB_NOTFOUND && mdb_stat(txn, s->top, &top) == 0 && top.ms_entries != TOP_ROWS)
        code = MDB_VERSION_MISMATCH;
    if (code) {
        mdb_txn_abort(txn);
        return code;
    }
    s->stamp = last;
    return mdb_txn_commit(txn);
}

static void on_assertion(MDB_env *env, const char *text)
{
    (void)env, (void)text;
    if (damage_end)
        damage_end();
}

/* LMDB calls a file invalid also if a read of its header was short. That is no proof of damage, so
 * it must not end the trust in the database permanently. */
static int open_error_of(int code)
{
    if (code == ENOMEM) /* the map does not fit into the address space */
        return -ERR_NO_MEMORY;
    return code == MDB_INVALID && damage_end ? -ERR_IO : error_of(code);
}

static int open_store(const char *dir, uint64_t map_bytes, unsigned flags, struct kv **ret_kv)
{
    struct lmdb *s = xcalloc(1, sizeof *s);
    s->kv.ops = &lmdb_ops;
    int status = error_of(mdb_env_create(&s->env));
    if (status) {
        free(s);
        return status;
    }
    (void)mdb_env_set_assert(s->env, on_assertion);
    status = error_of(mdb_env_set_maxreaders(s->env, READERS_MAX));
    if (status == 0)
        status = error_of(mdb_env_set_maxdbs(s->env, 2));
    if (status == 0 && !(flags & MDB_RDONLY))
        status = lmdb_lock_reserve(dir, READERS_MAX);
    if (status == 0)
        status = error_of(mdb_env_set_mapsize(s->env, (size_t)map_bytes));
    step();
    if (status == 0)
        status = open_error_of(mdb_env_open(s->env, dir, flags, FILE_MODE));
    if (status == 0)
        status = write_error_of(s, open_trees(s, flags & MDB_RDONLY));
    step();
    if (status == 0) {
        mdb_filehandle_t file;
        MDB_envinfo info; /* the file may be larger than asked */
        CHECK(mdb_env_info(s->env, &info) == 0 && mdb_env_get_fd(s->env, &file) == 0);
        (void)fcntl(file, F_SETFD, FD_CLOEXEC); /* or it would outlive a restart, and its removal */
        s->map_bytes = info.me_mapsize;
        s->bytes_used = bytes_in_file(s);
        if (!(flags & MDB_RDONLY))
            reserve(s);
    }
    if (status) {
        mdb_env_close(s->env);
        free(s);
        return status;
    }
    *ret_kv = &s->kv;
    return 0;
}

int kv_lmdb_open(const char *dir, uint64_t map_bytes, struct kv **ret_kv)
{
    /* NOTLS: a snapshot belongs to its view, not to the thread that began it. */
    return open_store(dir, map_bytes, MDB_NOSYNC | MDB_NOMETASYNC | MDB_NOTLS | MDB_NORDAHEAD,
                      ret_kv);
}

int kv_lmdb_open_read(const char *dir, uint64_t map_bytes, struct kv **ret_kv)
{
    return open_store(dir, map_bytes, MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS | MDB_NORDAHEAD, ret_kv);
}

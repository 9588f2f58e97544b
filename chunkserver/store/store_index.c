/* The index: chunk -> directory, version, length, in LMDB. It saves reading all headers at a start,
 * and can be rebuilt from them. A commit flushes its pages, but not the meta page that names them.
 * So a power cut leaves a whole index, which may lack the last commit. Three tables:
 *   chunks    id (16 bytes, big-endian)                -> version, length, shard, layout, flags
 *   shards    layout, shard, id (19 bytes, big-endian) -> nothing; the order of listings
 *   suspects  the same key, for chunks that are suspect
 * A key of the last two tables is called a *place*.
 *
 * LMDB has no checksums, and a damaged index must never make a chunk seem absent. So:
 *   - Each record of `chunks` has a CRC, which also covers its key. A place is checked against its
 *     record.
 *   - A search that finds nothing is trusted only if the keys on both sides are sound
 *     (is_search_right).
 *   - A start reads all three tables, and compares them (index_is_whole).
 *   - Damage that appears later may also crash LMDB, or raise SIGBUS in the mapping. In all these
 *     cases on_bad_page removes the index and ends the process, and the next start rebuilds it.
 *
 * The file is locked in memory as far as allowed, and its disk space is allocated ahead. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "chunkserver/store/store_record.h"
#include "common/base/lmdb_lock.h"
#include "common/base/lmdb_releases.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { INDEX_READERS_MAX = 1024, FAULT_PAUSE_S = 10, READ_PIECE_BYTES = 1 << 20 };
/* INDEX_MAP_BYTES is address space, not memory, and is enough for about 60 million chunks. */
#define INDEX_FILE      "index/data.mdb"
#define INDEX_MAP_BYTES ((size_t)8 << 30)
/* The file's blocks are allocated this far ahead, so that deletes can be noted on a full disk. */
#define INDEX_AHEAD_BYTES ((uint64_t)1 << 20)

/* ---- pages that cannot be read, or are not what was written ---- */

static thread_local const struct store *current_store; /* the store whose index this thread uses */
/* While LMDB follows the pages of an index. A crash there could recur at each start. */
static thread_local volatile sig_atomic_t is_in_lmdb;
static void (*fault_end)(void);
static const int fault_signals[] = {SIGBUS, SIGSEGV, SIGFPE, SIGABRT};
enum { FAULT_SIGNAL_COUNT = sizeof fault_signals / sizeof fault_signals[0] };
static struct sigaction actions_before[FAULT_SIGNAL_COUNT];

/* Removes the index and ends the process. Several threads may fault at once. */
static void on_bad_page(void)
{
    static atomic_flag is_ending = ATOMIC_FLAG_INIT;
    const struct store *s = current_store;
    if (!fault_end)
        return;
    current_store = NULL; /* a nested fault kills the process */
    while (atomic_flag_test_and_set(&is_ending)) {
        (void)pause(); /* the first thread ends the process */
    }
    if (unlinkat(s->root, INDEX_FILE, 0) != 0 && errno != ENOENT)
        (void)sleep(FAULT_PAUSE_S); /* the next process will fault, too: slow the loop */
    fault_end();
}

/* A fault belongs to the index if this thread is inside LMDB. So does any SIGBUS of a thread that
 * has used the index. Any other fault goes to the handler that was installed before. */
static void on_fault(int signal_number)
{
    if (current_store && (is_in_lmdb || signal_number == SIGBUS))
        on_bad_page();
    for (unsigned i = 0; i < FAULT_SIGNAL_COUNT; i++) /* it has nothing to do with an index */
        (void)sigaction(fault_signals[i], &actions_before[i], NULL);
    (void)raise(signal_number);
}

void store_catch_faults(void (*end)(void))
{
    struct sigaction action = {.sa_handler = on_fault, .sa_flags = SA_NODEFER};
    CHECK(fault_end == NULL);
    fault_end = end;
    for (unsigned i = 0; i < FAULT_SIGNAL_COUNT; i++)
        CHECK(sigaction(fault_signals[i], &action, &actions_before[i]) == 0);
}

static void on_assertion(MDB_env *env, const char *text)
{
    (void)env, (void)text;
    on_bad_page();
}

/* Converts an LMDB error. A corrupt page says nothing about the chunks, so it ends the process as
 * an unreadable page does. */
static int status_of(int error)
{
    if (error == MDB_CORRUPTED || error == MDB_PAGE_NOTFOUND || error == MDB_PAGE_FULL ||
        error == MDB_CURSOR_FULL || error == MDB_PROBLEM || error == MDB_BAD_DBI ||
        error == MDB_INCOMPATIBLE || /* the list of tables is damaged */
        error == MDB_BAD_TXN)        /* after an error that LMDB has kept to itself */
        on_bad_page();
    if (error == ENOSPC || error == MDB_MAP_FULL)
        return -ERR_NO_SPACE;
    return error == 0 ? 0 : -ERR_IO;
}

static int begin(struct store *s, unsigned flags, MDB_txn **ret_txn)
{
    current_store = s;
    int error = mdb_txn_begin(s->index.env, NULL, flags, ret_txn);
    if (error == MDB_MAP_RESIZED) /* nothing resizes the map: the file's head is damaged */
        on_bad_page();
    if (error == MDB_PANIC) /* a write of the file's head has failed: LMDB never recovers */
        (void)store_fail(s, "write of the index", EIO);
    return error;
}

/* ---- tables ---- */

/* Only a new file gets MDB_CREATE. In an old one, a damaged list of tables would give empty
 * tables. */
static int open_tables(struct store *s, unsigned flags)
{
    struct store_index *x = &s->index;
    MDB_txn *txn;
    int error = begin(s, 0, &txn);
    if (error != 0)
        return error;
    error = mdb_dbi_open(txn, NULL, 0, &x->tables);
    if (error == 0)
        error = mdb_dbi_open(txn, "chunks", flags, &x->chunks);
    if (error == 0)
        error = mdb_dbi_open(txn, "shards", flags, &x->shards);
    if (error == 0)
        error = mdb_dbi_open(txn, "suspects", flags, &x->suspects);
    if (error == 0)
        return mdb_txn_commit(txn);
    mdb_txn_abort(txn);
    return error;
}

static void allocate_ahead(struct store_index *x)
{
    MDB_envinfo info;
    MDB_stat stat;
    int fd;
    if (mdb_env_info(x->env, &info) != 0 || mdb_env_stat(x->env, &stat) != 0 ||
        mdb_env_get_fd(x->env, &fd) != 0)
        return;
    uint64_t wanted = (info.me_last_pgno + 1) * (uint64_t)stat.ms_psize + INDEX_AHEAD_BYTES;
    if (wanted <= x->bytes_allocated)
        return;
    /* Fails on a full disk: then what was allocated before is used up. */
    if (fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)(wanted + INDEX_AHEAD_BYTES)) == 0)
        x->bytes_allocated = wanted + INDEX_AHEAD_BYTES;
}

/* A listing looks each chunk up on a page of its own. On a hard disk, an evicted index would cost
 * a seek for each. */
static void lock_in_memory(struct store_index *x)
{
    struct stat st;
    int fd;
    if (mdb_env_get_fd(x->env, &fd) != 0 || fstat(fd, &st) != 0)
        return;
    while (locked_file_extend(&x->locked, fd, READ_PIECE_BYTES))
        continue;
    uint64_t size = (uint64_t)st.st_size;
    atomic_store(&x->unlocked_bytes, size > x->locked.size ? size - x->locked.size : 0);
}

/* Reads the whole file into the page cache sequentially, because the mapping would read it page by
 * page, with a seek for most. Each piece is locked at once, or other reads could evict it before
 * the end. Read errors show later, in index_is_whole. */
static void read_in_order(struct store *s, int fd)
{
    uint8_t *piece = xmalloc(READ_PIECE_BYTES);
    size_t size = READ_PIECE_BYTES;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    for (uint64_t at = 0; size == READ_PIECE_BYTES; at += size) {
        if (store_is_cancelled(s) || io_read(fd, piece, READ_PIECE_BYTES, at, &size) != 0)
            break;
        (void)locked_file_extend(&s->index.locked, fd, READ_PIECE_BYTES);
        (void)atomic_fetch_add(&s->progress->steps, 1);
    }
    free(piece);
}

/* The environment is opened by path; /proc gives one for the directory that is locked, whatever has
 * been mounted over its name since. */
int index_open(struct store *s)
{
    struct store_index *x = &s->index;
    char path[64];
    unsigned flags = index_exists(s) ? 0 : MDB_CREATE;
    current_store = s;
    (void)mkdirat(s->root, "index", 0700);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d/index", s->root);
    int error = mdb_env_create(&x->env);
    if (error != 0)
        return -ERR_IO;
    (void)mdb_env_set_assert(x->env, on_assertion);
    is_in_lmdb = true;
    bool is_open =
        lmdb_lock_reserve(path, INDEX_READERS_MAX) == 0 && mdb_env_set_maxdbs(x->env, 3) == 0 &&
        mdb_env_set_mapsize(x->env, INDEX_MAP_BYTES) == 0 &&
        mdb_env_set_maxreaders(x->env, INDEX_READERS_MAX) == 0 &&
        mdb_env_open(x->env, path, MDB_NOMETASYNC | MDB_NOTLS | MDB_NORDAHEAD, 0600) == 0 &&
        open_tables(s, flags) == 0;
    is_in_lmdb = false;
    if (!is_open) {
        mdb_env_close(x->env);
        x->env = NULL;
        return -ERR_CORRUPT;
    }
    int fd;
    if (mdb_env_get_fd(x->env, &fd) == 0) {
        (void)fcntl(fd, F_SETFD, FD_CLOEXEC); /* or each restart after a fault would leak it */
        read_in_order(s, fd);
    }
    if (store_is_cancelled(s))
        return -ERR_CANCELLED;
    lock_in_memory(x);
    x->bytes_allocated = 0;
    allocate_ahead(x);
    return 0;
}

bool index_exists(struct store *s)
{
    struct stat st;
    return fstatat(s->root, INDEX_FILE, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_size > 0;
}

int index_drop(struct store *s)
{
    static const char *const files[] = {INDEX_FILE, "index/lock.mdb"};
    CHECK(!s->index.env && !s->label.index_good);
    for (unsigned i = 0; i < sizeof files / sizeof files[0]; i++)
        if (unlinkat(s->root, files[i], 0) != 0 && errno != ENOENT)
            return err_from_errno(errno);
    return 0;
}

void index_close(struct store *s)
{
    if (s->index.env)
        mdb_env_close(s->index.env);
    s->index.env = NULL;
    locked_file_release(&s->index.locked);
}

/* ---- durability ---- */

void index_defer_flushes(struct store *s)
{
    CHECK(!s->label.index_good);
    CHECK(mdb_env_set_flags(s->index.env, MDB_NOSYNC, 1) == 0);
}

uint64_t index_last_commit(const struct store *s)
{
    MDB_envinfo info;
    current_store = s;
    CHECK(mdb_env_info(s->index.env, &info) == 0);
    return info.me_last_txnid;
}

int index_flush(struct store *s, uint64_t *ret_commit)
{
    lock_mutex(&s->index.lock);
    CHECK(mdb_env_set_flags(s->index.env, MDB_NOSYNC, 0) == 0);
    *ret_commit = index_last_commit(s);
    int error = mdb_env_sync(s->index.env, 1);
    unlock_mutex(&s->index.lock);
    return error == 0 ? store_failed(s, NULL) : store_fail(s, "flush of the index", error);
}

/* Before index_open: writes the file out, and drops it from the page cache. After a failed
 * write-out, the kernel would otherwise serve pages that the disk lacks. An error does not matter
 * here, because what remains is what a power cut would have left. */
void index_evict(struct store *s)
{
    int fd = openat(s->root, INDEX_FILE, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    (void)fdatasync(fd);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(fd);
}

/* ---- reading ---- */

/* Gets the entry that a key of `shards` or `suspects` stands for. False if its record is missing or
 * damaged, or names another place. */
static bool unpack_place(const struct store_index *x, MDB_txn *txn, const MDB_val *place,
                         struct store_entry *ret_entry)
{
    uint8_t right[SHARD_KEY_SIZE];
    MDB_val value;
    if (place->mv_size != SHARD_KEY_SIZE)
        return false;
    MDB_val id = {ID_KEY_SIZE, (uint8_t *)place->mv_data + SHARD_KEY_SIZE - ID_KEY_SIZE};
    if (mdb_get(txn, x->chunks, &id, &value) != 0 || !unpack_record(&id, &value, ret_entry))
        return false;
    pack_shard_key(ret_entry->layout, ret_entry->shard, &ret_entry->id, right);
    return memcmp(place->mv_data, right, sizeof right) == 0;
}

static bool is_whole(const struct store_index *x, MDB_txn *txn, MDB_dbi table, const MDB_val *key,
                     const MDB_val *value)
{
    struct store_entry e;
    return table == x->chunks ? unpack_record(key, value, &e) : unpack_place(x, txn, key, &e);
}

/* True if a search for `wanted` can be trusted. Damaged keys have misled it only if one of the two
 * keys around its result is damaged, or on the wrong side. */
static bool is_search_right(const struct store_index *x, MDB_txn *txn, MDB_dbi table,
                            const MDB_val *wanted)
{
    MDB_cursor *at;
    MDB_val key = *wanted, value;
    if (mdb_cursor_open(txn, table, &at) != 0)
        return false;
    int error = mdb_cursor_get(at, &key, &value, MDB_SET_RANGE);
    bool is_last = error == MDB_NOTFOUND;
    bool is_right = is_last || (error == 0 && mdb_cmp(txn, table, &key, wanted) >= 0 &&
                                is_whole(x, txn, table, &key, &value));
    if (is_right) {
        error = mdb_cursor_get(at, &key, &value, is_last ? MDB_LAST : MDB_PREV);
        is_right = error == MDB_NOTFOUND ? lmdb_lists_tree(txn, x->tables, "chunks")
                                         : error == 0 && mdb_cmp(txn, table, &key, wanted) < 0 &&
                                               is_whole(x, txn, table, &key, &value);
    }
    mdb_cursor_close(at);
    return is_right;
}

/* MDB_NOTFOUND: there is no such chunk. After any other error nothing is known of it. */
static int find(const struct store_index *x, MDB_txn *txn, MDB_val *id,
                struct store_entry *ret_entry)
{
    MDB_val value;
    int error = mdb_get(txn, x->chunks, id, &value);
    if ((error == 0 && !unpack_record(id, &value, ret_entry)) ||
        (error == MDB_NOTFOUND && !is_search_right(x, txn, x->chunks, id)))
        return MDB_CORRUPTED;
    return error;
}

/* A pending change (store_changes.c) is newer than the index, so it is looked up first. */
int index_get(struct store *s, const struct chunk_id *id, struct store_entry *ret_entry)
{
    uint8_t raw[ID_KEY_SIZE];
    MDB_val key = {sizeof raw, raw};
    MDB_txn *txn;
    lock_mutex(&s->cache.lock);
    const struct index_change *change = changes_find(&s->cache.changes, id);
    bool has_changed = change != NULL, present = change && change->present;
    if (change)
        *ret_entry = change->entry;
    unlock_mutex(&s->cache.lock);
    if (has_changed)
        return present ? 0 : -ERR_LOST_CHUNK;
    pack_id(id, raw);
    if (begin(s, MDB_RDONLY, &txn) != 0)
        return -ERR_IO;
    is_in_lmdb = true;
    int error = find(&s->index, txn, &key, ret_entry);
    is_in_lmdb = false;
    mdb_txn_abort(txn);
    return error == MDB_NOTFOUND ? -ERR_LOST_CHUNK : status_of(error);
}

/* ---- writing ---- */

static int remove_key(MDB_txn *txn, MDB_dbi table, MDB_val *key)
{
    int error = mdb_del(txn, table, key, NULL);
    return error == MDB_NOTFOUND ? 0 : error;
}

/* Updates the three tables for one chunk, or removes it from them. `known` means that `shards` has
 * the chunk's place already. */
static int put_one(struct store_index *x, MDB_txn *txn, const struct store_entry *e, bool present)
{
    uint8_t id[ID_KEY_SIZE], place[SHARD_KEY_SIZE], record[RECORD_SIZE];
    MDB_val id_key = {sizeof id, id}, place_key = {sizeof place, place};
    MDB_val value = {sizeof record, record}, nothing = {0, NULL};
    struct store_entry old;
    pack_id(&e->id, id);
    int error = find(x, txn, &id_key, &old);
    bool known = error == 0;
    if (error != 0 && error != MDB_NOTFOUND)
        return error;
    if (known && (!present || old.layout != e->layout || old.shard != e->shard)) {
        pack_shard_key(old.layout, old.shard, &e->id, place);
        if ((error = remove_key(txn, x->shards, &place_key)) != 0 ||
            (error = remove_key(txn, x->suspects, &place_key)) != 0)
            return error;
        known = false;
    }
    if (!present)
        return remove_key(txn, x->chunks, &id_key);
    pack_shard_key(e->layout, e->shard, &e->id, place);
    pack_record(e, id, record);
    if ((error = mdb_put(txn, x->chunks, &id_key, &value, 0)) != 0)
        return error;
    if (!known && (error = mdb_put(txn, x->shards, &place_key, &nothing, 0)) != 0)
        return error;
    if (e->flags & STORE_ENTRY_SUSPECT)
        return mdb_put(txn, x->suspects, &place_key, &nothing, 0);
    return known && (old.flags & STORE_ENTRY_SUSPECT) ? remove_key(txn, x->suspects, &place_key)
                                                      : 0;
}

static int put_all(struct store *s, const struct index_change *changes, uint32_t count)
{
    MDB_txn *txn;
    int error = begin(s, 0, &txn);
    if (error != 0)
        return EIO;
    for (uint32_t i = 0; i < count && error == 0; i++)
        error = put_one(&s->index, txn, &changes[i].entry, changes[i].present);
    if (error == 0)
        return mdb_txn_commit(txn);
    mdb_txn_abort(txn);
    return error;
}

int index_put_batch(struct store *s, const struct index_change *changes, uint32_t count)
{
    is_in_lmdb = true;
    int error = put_all(s, changes, count);
    is_in_lmdb = false;
    if (error != 0)
        return status_of(error);
    COUNT(s, index_commits);
    allocate_ahead(&s->index);
    lock_in_memory(&s->index);
    return 0;
}

/* ---- listing ---- */

static int list_some(const struct store_index *x, MDB_cursor *at, const struct store_cursor *cursor,
                     int64_t only_shard, uint8_t only_layout, struct store_entry *ret_entries,
                     uint32_t capacity, uint32_t *ret_count)
{
    uint8_t start[SHARD_KEY_SIZE];
    MDB_val key = {sizeof start, start}, nothing;
    MDB_txn *txn = mdb_cursor_txn(at);
    struct chunk_id zero = {0, 0, 0};
    if (cursor->started)
        pack_shard_key(cursor->layout, cursor->shard, &cursor->last, start);
    else
        pack_shard_key(only_layout, only_shard < 0 ? 0 : (uint32_t)only_shard, &zero, start);
    if (!is_search_right(x, txn, mdb_cursor_dbi(at), &key))
        return MDB_CORRUPTED;
    int error = mdb_cursor_get(at, &key, &nothing, MDB_SET_RANGE);
    while (error == 0 && *ret_count < capacity) {
        struct store_entry *e = &ret_entries[*ret_count];
        if (!unpack_place(x, txn, &key, e))
            return MDB_CORRUPTED;
        if (only_shard >= 0 && (e->layout != only_layout || e->shard != only_shard))
            break;
        bool seen = cursor->started && memcmp(key.mv_data, start, sizeof start) == 0;
        *ret_count += !seen;
        error = mdb_cursor_get(at, &key, &nothing, MDB_NEXT);
    }
    return error == MDB_NOTFOUND ? 0 : error;
}

/* Lists entries after the cursor, from `suspects` or from `shards`. A negative `only_shard` means
 * all shards. It ignores pending changes. */
int index_list(struct store *s, bool suspects, struct store_cursor *cursor, int64_t only_shard,
               uint8_t only_layout, struct store_entry *ret_entries, uint32_t capacity,
               uint32_t *ret_count)
{
    MDB_txn *txn;
    MDB_cursor *at;
    uint32_t count = 0;
    if (begin(s, MDB_RDONLY, &txn) != 0)
        return -ERR_IO;
    if (mdb_cursor_open(txn, suspects ? s->index.suspects : s->index.shards, &at) != 0) {
        mdb_txn_abort(txn);
        return -ERR_IO;
    }
    is_in_lmdb = true;
    int error =
        list_some(&s->index, at, cursor, only_shard, only_layout, ret_entries, capacity, &count);
    is_in_lmdb = false;
    mdb_cursor_close(at);
    mdb_txn_abort(txn);
    int status = status_of(error);
    if (status != 0)
        return status;
    if (count > 0) {
        const struct store_entry *last = &ret_entries[count - 1];
        *cursor = (struct store_cursor){last->id, last->shard, last->layout, true};
    }
    *ret_count = count;
    return 0;
}

/* False: the pair is damaged. */
typedef bool visit_pair(void *context, const MDB_val *key, const MDB_val *value);

static int walk(struct store *s, MDB_dbi table, visit_pair *visit, void *context)
{
    MDB_txn *txn;
    MDB_cursor *at;
    MDB_val key, value, last = {0, NULL};
    int error = begin(s, MDB_RDONLY, &txn);
    if (error != 0)
        return error;
    error = mdb_cursor_open(txn, table, &at);
    if (error != 0) {
        mdb_txn_abort(txn);
        return error;
    }
    while (error == 0 && (error = mdb_cursor_get(at, &key, &value, MDB_NEXT)) == 0) {
        if ((last.mv_data && mdb_cmp(txn, table, &last, &key) >= 0) ||
            !visit(context, &key, &value))
            error = MDB_CORRUPTED;
        last = key;
    }
    mdb_cursor_close(at);
    mdb_txn_abort(txn);
    return error == MDB_NOTFOUND ? 0 : error;
}

struct each {
    struct store *store;
    index_visit *visit;
};

static bool visit_chunk(void *context, const MDB_val *key, const MDB_val *value)
{
    const struct each *each = context;
    struct store_entry e;
    if (!unpack_record(key, value, &e))
        return false;
    each->visit(each->store, &e);
    return true;
}

int index_each(struct store *s, index_visit *visit)
{
    struct each each = {s, visit};
    return status_of(walk(s, s->index.chunks, visit_chunk, &each));
}

/* ---- verifying the index ---- */

/* Checksums over the chunks' shard keys, to compare the three tables. */
struct sums {
    uint64_t all, suspects;
};

/* Never 0: a place that is missing changes the sum. */
static uint64_t weight(const void *place)
{
    return checksum_crc32(0, place, SHARD_KEY_SIZE) + UINT64_C(1);
}

static bool sum_chunk(void *context, const MDB_val *key, const MDB_val *value)
{
    struct sums *sums = context;
    struct store_entry e;
    uint8_t place[SHARD_KEY_SIZE];
    if (!unpack_record(key, value, &e))
        return false;
    pack_shard_key(e.layout, e.shard, &e.id, place);
    sums->all += weight(place);
    if (e.flags & STORE_ENTRY_SUSPECT)
        sums->suspects += weight(place);
    return true;
}

static bool sum_place(void *context, const MDB_val *key, const MDB_val *value)
{
    uint64_t *sum = context;
    (void)value;
    if (key->mv_size != SHARD_KEY_SIZE)
        return false;
    *sum += weight(key->mv_data);
    return true;
}

bool index_is_whole(struct store *s)
{
    const struct store_index *x = &s->index;
    struct sums expected = {0, 0}, found = {0, 0};
    is_in_lmdb = true;
    bool is_read = walk(s, x->chunks, sum_chunk, &expected) == 0 &&
                   walk(s, x->shards, sum_place, &found.all) == 0 &&
                   walk(s, x->suspects, sum_place, &found.suspects) == 0;
    is_in_lmdb = false;
    return is_read && found.all == expected.all && found.suspects == expected.suspects;
}

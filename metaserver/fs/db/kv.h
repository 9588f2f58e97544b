/* The ordered key-value store under the state machine: one tree of byte keys.
 *
 * Two implementations: kv_lmdb.c (production) and kv_mem.c (simulator, tests). One thread writes;
 * with LMDB each other thread may read through a snapshot of its own. Reads go through a view: the
 * open write transaction (kv_writer) or a snapshot.
 *
 * Slices that get and the cursor return point into the store: they stay valid until the next put or
 * delete of the same view, or until the view ends. Errors: -ERR_NO_ENTRY for an absent key,
 * -ERR_NO_SPACE and -ERR_IO from the disk; after one of the latter the batch must be aborted.
 * -ERR_CORRUPT where the disk gave back something else than it was given: no row is returned, or
 * called absent, on the word of a damaged page. */
#ifndef CAIRN_METASERVER_FS_DB_KV_H
#define CAIRN_METASERVER_FS_DB_KV_H

#include "common/base/slice.h"

enum { KV_KEY_SIZE_MAX = 64, KV_VALUE_SIZE_MAX = 1 << 20 };

struct kv_view;   /* each implementation embeds it in a struct of its own */
struct kv_cursor; /* the same */
struct kv;

struct kv_ops {
    /* One write transaction at a time; its view is returned and ends with commit or abort. */
    int (*begin)(struct kv *kv, struct kv_view **ret_writer);
    int (*commit)(struct kv *kv); /* on error nothing was written and the transaction is over */
    void (*abort)(struct kv *kv);
    int (*put)(struct kv *kv, struct slice key, struct slice value);
    int (*remove)(struct kv *kv, struct slice key);
    /* A snapshot shows the last commit before begin or renew, for ever: old pages cannot be reused
     * meanwhile, so keep it short. */
    int (*read_begin)(struct kv *kv, struct kv_view **ret_view);
    int (*read_renew)(struct kv_view *view);
    /* Gives the snapshot up without ending the view: renew before the next use. Renew and rest may
     * be called on the thread that uses the view. */
    void (*read_rest)(struct kv_view *view);
    void (*read_end)(struct kv_view *view);
    int (*get)(struct kv_view *view, struct slice key, struct slice *ret_value);
    /* A cursor belongs to its view and is closed before the view ends or is renewed. */
    int (*cursor_open)(struct kv_view *view, struct kv_cursor **ret_cursor);
    void (*cursor_close)(struct kv_cursor *cursor);
    /* To the first key >= key, the next, or the previous one; -ERR_NO_ENTRY at the end. After the
     * current key was removed, only seek is defined. */
    int (*seek)(struct kv_cursor *cursor, struct slice key, struct slice *ret_key,
                struct slice *ret_value);
    int (*next)(struct kv_cursor *cursor, struct slice *ret_key, struct slice *ret_value);
    int (*previous)(struct kv_cursor *cursor, struct slice *ret_key, struct slice *ret_value);
    uint64_t (*row_count)(struct kv_view *view); /* as the store has counted them */
    uint64_t (*row_bytes)(struct kv_view *view); /* the part of bytes_used that holds its rows */
    uint64_t (*bytes_used)(struct kv *kv);
    /* Space for the next megabytes is set aside: a commit will not run out of it. */
    bool (*is_ample)(struct kv *kv);
    void (*destroy)(struct kv *kv); /* no view may be open, a write transaction is aborted */
};

/* First member of each implementation's object. */
struct kv {
    const struct kv_ops *ops;
};
struct kv_view {
    const struct kv_ops *ops;
};
struct kv_cursor {
    const struct kv_ops *ops;
};

struct kv *kv_mem_create(void);

/* Opens or makes `dir`/data.mdb; the directory exists. No synchronous writes: the Raft log is the
 * durable truth, and after a power cut this file must not be trusted (the driver's duty). map_bytes
 * reserves addresses, the file grows with its contents; the map doubles at the begin of a batch
 * that finds it three quarters full and no snapshot open, and a batch that does not fit is
 * -ERR_NO_SPACE. A driver that always has a snapshot open must reserve enough at once. Also
 * -ERR_IO, -ERR_CORRUPT, and -ERR_VERSION for a file of another form. */
int kv_lmdb_open(const char *dir, uint64_t map_bytes, struct kv **ret_kv);
/* For inspection: only views and cursors, nothing is written, not even a lock file. So the caller
 * must ensure that no process writes meanwhile. map_bytes: at least the size of the file. */
int kv_lmdb_open_read(const char *dir, uint64_t map_bytes, struct kv **ret_kv);

/* `end` is called, and must not return, where any store would give -ERR_CORRUPT, or LMDB would
 * abort the process. From any thread. For the whole process, before the first store is opened. */
void kv_lmdb_catch_damage(void (*end)(void));
/* LMDB may also crash on a damaged page, or never return. This number is odd while the calling
 * thread is in LMDB, and rises with each call. Other threads and signal handlers may read it. */
const _Atomic uint64_t *kv_lmdb_steps(void);

#endif

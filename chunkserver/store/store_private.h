/* The state behind store.h, and the internal functions of this room.
 *
 * Lock order: chores > (flushing | chunk.flushing) > chunk.lock > index.lock > (label.lock |
 * intents.file.lock | journal.file.lock | root_lock) > cache.lock, told_lock. The last two are
 * never held over a system call that may wait for a disk.
 *
 * store_assert_invariants checks what the comments of these structs promise. */
#ifndef CAIRN_CHUNKSERVER_STORE_STORE_PRIVATE_H
#define CAIRN_CHUNKSERVER_STORE_STORE_PRIVATE_H

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <lmdb.h>

#include "chunkserver/store/store.h"
#include "common/base/layout.h"
#include "chunkserver/store/store_header.h"
#include "chunkserver/store/store_journal_format.h"
#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/locked_file.h"
#include "common/base/map.h"

enum {
    STORE_MAGIC = 0x53544f52,
    CHUNK_MAGIC = 0x43484e4b,
    OPEN_CHUNKS_DEFAULT = 1024,
    FLUSH_AGE_MS = 5000,
    CHECKPOINT_AGE_MS = 60000,
    SYNCFS_FROM = 32, /* one syncfs costs less than this many fdatasyncs of small new files */
    DIR_NAME_SIZE = sizeof "255-ffff",                   /* layout and shard */
    FILE_NAME_SIZE = DIR_NAME_SIZE + CHUNK_ID_TEXT_SIZE, /* "2-03ff/inode.index.generation" */
    TRASH_NAME_SIZE = FILE_NAME_SIZE + 32,
};

/* ---- label: the target's identity, and how it was last closed ---- */

struct label {
    struct uuid cluster, target;
    uint64_t sequence; /* of the two slots the higher one counts */
    uint64_t incarnation;
    uint64_t memory_since; /* see struct store_info */
    struct store_position position;
    uint64_t flushed_index; /* see store_hear_index */
    uint32_t number;
    uint16_t level; /* see store_raise_level; 0 = none was heard */
    uint8_t disk_class;
    struct store_scrub scrub;
    uint64_t generation_clean;       /* intents up to this generation need no look */
    uint8_t instance[INSTANCE_SIZE]; /* of machine boot and mount that wrote it */
    bool clean;                      /* closed in order */
    bool index_good;                 /* the index has all changes up to generation_clean */
    bool index_is_durable;           /* also after an unclean stop; release 0.6 does not flush it */
    uint64_t index_commit;           /* the index on the disk has at least this LMDB transaction */
    uint64_t cut_generation;         /* see label_was_cut; 0 = its orphans are swept */
    bool logs_overwrites; /* the last process logged overwrites; release 0.3.0 does not */
    struct journal_shape journal;
    bool has_lost_journal; /* until the start that has found it missing has ended */
};

int label_create(int root, struct label *l, int *ret_fd);
int label_open(int root, int *ret_fd, struct err_text *why); /* and locks it */
int label_read(int fd, struct label *ret_label, struct err_text *why);
int label_write(int fd, struct label *l); /* durable on return; raises the sequence */
/* Writes both slots, where a later start must not fall back to the old contents. */
int label_write_both(int fd, struct label *l);
/* A number above `last` that no copy of this disk is likely to take. */
uint64_t label_next_incarnation(uint64_t last);
/* True if the last power cut may have interrupted this generation of the intent log. */
static inline bool label_was_cut(const struct label *l, uint64_t generation)
{
    return l->cut_generation != 0 &&
           (generation == l->cut_generation || generation == l->cut_generation + 1);
}
/* Names the page cache of this directory: it changes with a boot, and when the file system is
 * mounted anew. Unflushed writes can survive only while it stays. Where the kernel does not show a
 * new mount, it changes with `incarnation`, and so with each start. */
void label_instance(int root, const char *boot_id, uint64_t incarnation,
                    uint8_t ret_instance[INSTANCE_SIZE]);
/* True if the label can be read past the page cache. Another read error then means a bad sector,
 * not a missing disk. */
bool store_disk_answers(struct store *s);
/* As store_failed, but first fails a target whose label was deleted. After `rm -r` the open label
 * and the index still answer, for chunks that are gone. */
int store_check_present(struct store *s);
/* io_read of a chunk's file. -ERR_CORRUPT: that place cannot be read. -ERR_IO: the disk gives
 * nothing at all, not even its label, or there is no memory: nothing is known of what is there. */
int store_read_place(struct store *s, int fd, void *into, size_t size, uint64_t offset,
                     size_t *ret_size);

/* ---- a file of entries that share their flushes: store_group.c ---- */

struct group_file {
    int fd;               /* -1 = not open */
    pthread_mutex_t lock; /* held for each append */
    pthread_cond_t flushed;
    uint64_t written, durable; /* counts of entries, since the store was opened */
    bool is_flushing;
    const char *what; /* names the flush in the text of a failure */
    atomic_uint_fast64_t *flush_count;
};

void group_file_init(struct group_file *g, const char *what, atomic_uint_fast64_t *flush_count);
void group_file_close(struct group_file *g);
/* Waits until the first `entry` entries are durable. The caller holds the lock, which is released
 * meanwhile. A failed flush fails the target. */
int group_file_wait(struct store *s, struct group_file *g, uint64_t entry);

/* ---- intent log: which chunks may be torn after an unclean stop ---- */

enum {
    INTENT_SIZE = 32,
    INTENT_AREA_COUNT = 32768, /* entries that fit into an area */
    INFLIGHT_COUNT = 128,      /* at the end of the file: see intent_reset_inflight */
    INTENT_CAPACITY = INTENT_AREA_COUNT - INFLIGHT_COUNT,
    INTENT_HIGH_WATER = INTENT_CAPACITY * 3 / 4,
    /* A start visits each named chunk, at a seek or two. So a checkpoint is due after so many. */
    INTENT_CHECKPOINT_COUNT = 8192,
};
/* More changes than this are not kept in memory for an index that cannot be written. */
enum { CHANGES_MAX = 4 * INTENT_CAPACITY };

struct block_range {
    uint32_t first, last; /* both included */
};

static inline struct block_range range_around(struct block_range a, struct block_range b)
{
    return (struct block_range){a.first < b.first ? a.first : b.first,
                                a.last > b.last ? a.last : b.last};
}

/* An entry of the log: the chunk changes in this generation. An *overwrite* entry also names blocks
 * whose existing bytes change. */
struct intent {
    struct chunk_id id;
    uint64_t generation;
    bool is_overwrite;
    uint32_t shard; /* with `layout`: not of an overwrite */
    uint8_t layout;
    struct block_range blocks; /* of an overwrite */
};

/* What the start that made a chunk suspect knew of it. It holds while the version stays. */
struct suspicion {
    struct chunk_version version;
    bool was_killed; /* the kernel has kept all that was written */
    struct header_torn torn;
};

struct intent_log {
    struct group_file file;
    atomic_uint_fast64_t generation; /* written under file.lock */
    atomic_uint used;                /* entries in the current generation's area */
    struct map announced; /* ids with a durable entry of intent_announce in this generation */
    atomic_bool is_inflight_used[INFLIGHT_COUNT];
};

int intent_create(int root);
int intent_open(int root, struct intent_log *log); /* -ERR_CORRUPT when the file is not whole */
void intent_release(struct intent_log *log);
struct intent_list {
    struct intent *items; /* the caller frees them */
    uint32_t count;
    bool has_damage; /* an entry fails its CRC, so the list may lack a chunk */
};
/* All entries newer than `generation_clean`. */
int intent_read(struct intent_log *log, uint64_t generation_clean, struct intent_list *ret_list);
/* An *in-flight record* names an overwrite that is under way. No write waits for its flush, so it
 * counts only after a kill. This empties all records, and signs them for the process. 0 or an
 * errno. */
int intent_reset_inflight(const struct intent_log *log, uint64_t incarnation);
/* The overwrites that the process had under way. False if it has not signed the records. */
bool intent_read_inflight(const struct intent_log *log, uint64_t incarnation,
                          struct intent ret_intents[INFLIGHT_COUNT], uint32_t *ret_count);
void intent_next_generation(struct intent_log *log, uint64_t generation);
void intent_assert_invariants(struct intent_log *log); /* takes its lock */

/* ---- journal: store_journal.c explains it ---- */

struct journal {
    atomic_bool is_ready; /* it takes records; `shape` and the descriptor are fixed from then on */
    struct journal_shape shape;
    uint64_t create_due_ms;                  /* only for store_sync_some */
    struct group_file file;                  /* its lock guards the rest */
    atomic_uint_fast64_t generation;         /* of the intent log, at the last append */
    atomic_uint_fast64_t crowded_generation; /* the last one that has nearly filled its area */
    uint32_t used_pages;                     /* in the area of `generation` */
    struct list live;                        /* chunks with live records, by their first_record */
    uint32_t live_count;
};

/* What a replay has found. */
struct journal_report {
    struct intent_list named; /* the chunks of live records; the caller frees the items */
    uint32_t replayed_count;
    bool was_torn;
};

/* The blocks that were written since a chunk's last record or flush. More are harmless. */
struct noted_blocks {
    uint32_t count;
    uint16_t blocks[RECORD_BLOCKS_MAX];
};

/* ---- what a kill leaves in the kernel: store_kill.c explains the note and the marks ---- */

struct kill_note {
    int fd; /* -1 = there is none, and a kill counts as a power cut */
    char path[96];
};

/* Opens the note of the label's incarnation. False: there is none. */
bool kill_note_find(struct kill_note *n, const struct label *l);
void kill_note_create(struct kill_note *n, const struct label *l);
void kill_note_remove(const struct kill_note *n); /* any thread; it stays open */
void kill_note_close(struct kill_note *n);
/* Creates the note again if it is missing and the target has not failed. One call at a time. */
void kill_note_renew(struct store *s);
/* Flushes the whole file system, or fails the target. One call at a time. */
int store_syncfs(struct store *s);

/* Marks a file that has no unflushed write of an earlier open. */
void mark_file(int fd);
bool file_is_marked(int fd);
/* Flushes a marked file. One wait at a time for each file. 0 or an errno. */
int wait_for_file(int fd);
/* The same, but it only writes a range out, which makes nothing durable. Size 0: to the end. */
int wait_for_range(int fd, uint64_t offset, uint64_t size);

/* From the best to the worst. */
enum kill_verdict {
    KILL_KEPT_ALL,      /* if the next syncfs succeeds */
    KILL_MAY_HAVE_LOST, /* the record of a failed write-out may be gone */
    KILL_LOST_WRITES,   /* a write-out has failed */
};
/* Asks the files that the last process has written. `s->note` is that process's. */
enum kill_verdict kill_judge(struct store *s, const struct intent *intents, uint32_t count);

/* ---- chunks in memory ---- */

enum chunk_state {
    CHUNK_UNKNOWN, /* not looked at yet */
    CHUNK_INDEXED, /* the index knows it, the file was not read; only under CHUNK_REMOVE's lock */
    CHUNK_ABSENT,
    CHUNK_PRESENT,
    CHUNK_DAMAGED, /* there is a file, its header is lost */
    CHUNK_LOST     /* the index knows it, the file is gone */
};

/* The pieces of a clone that lie under a chunk's holes, until its commit. */
struct pieces {
    struct chunk_version version; /* of the chunk at the last one */
    uint32_t end;                 /* bytes */
    uint32_t block_count;         /* that are no holes; they count in the chunk's entry (F32) */
    uint32_t crcs[CHUNK_BLOCK_COUNT];
};

struct chunk {
    uint32_t magic;
    struct chunk_id id;

    /* One flush at a time. The kernel reports a failure to only one of several concurrent flushes,
     * and the others would claim success. With the lock, the next one finds the target failed. */
    pthread_mutex_t flushing;
    _Atomic uint32_t bad_sector_end; /* a hint: the end of the last failed read; 0 = none */
    pthread_rwlock_t lock;           /* guards this group */
    enum chunk_state state;
    int fd; /* -1 unless PRESENT */
    struct chunk_header header;
    uint8_t *tail;                  /* TAIL_SIZE bytes, NULL while no block that far is written */
    uint64_t intent_generation;     /* covered by the intent log in this generation */
    uint64_t overwrite_generation;  /* likewise for overwrites, */
    struct block_range overwritten; /* of these blocks */
    unsigned inflight;              /* the record of the overwrite under way; 0 = none */
    struct block_map *reserved;     /* blocks with allocated space, written or not; NULL = none */
    struct pieces *pieces;          /* NULL = none */
    uint32_t placed_blocks;         /* for which chunk_has_place holds; chunk_set_crcs keeps it */
    struct noted_blocks noted;
    /* Values of write_count: at the last record, and at the last change that no record can hold. */
    uint64_t recorded_count, unrecordable_count;
    uint8_t page[HEADER_SIZE];

    /* guarded by journal.file.lock */
    bool has_records;      /* live ones. It is then dirty, or about to be */
    struct list live_node; /* in journal.live while it has them */
    uint64_t first_record,
        last_entry; /* numbers: its oldest live record; its last record or void */

    /* guarded by cache.lock */
    unsigned references;
    struct list node; /* in cache.idle when unreferenced and flushed */
    bool entry_known, entry_present;
    struct store_entry entry; /* equals the header whenever `lock` is free */
    /* The last three are values of write_count: at the last flush, at the creation of the file, and
     * at the last flush of its name. */
    uint64_t write_count, synced_count, created_count, name_synced_count;
    uint64_t dirty_since_ms;
    uint64_t dirty_index; /* no unflushed write is older than this value of store.log_index */
    bool written_gently;  /* a hint: it may have an unflushed STORE_WRITE_GENTLY */
    unsigned bar_count;   /* flushes under way, and callers of chunk_settle; they forbid records */
    struct chunk_version flushed_version; /* that its file has on the disk at least */
};

/* A pending update of one chunk's index entry. */
struct index_change {
    struct store_entry entry;
    bool present;
    uint64_t number; /* of the change; in memory only */
};

struct store_changes {
    struct map by_id, by_shard; /* each change is in both; no shard is there without one */
    uint64_t number;            /* of the last change */
    atomic_uint count;          /* of by_id; may be read without the lock */
};

struct cache {
    pthread_mutex_t lock;
    struct map chunks; /* by id */
    struct list idle;
    struct store_changes changes; /* which the index does not know yet */
    uint32_t count_max;
};

struct store_index {
    MDB_env *env;
    MDB_dbi tables, chunks, shards, suspects; /* the first one lists the others */
    pthread_mutex_t lock;                     /* one commit at a time */
    uint64_t bytes_allocated;
    struct locked_file locked;
    atomic_uint_fast64_t unlocked_bytes;
};

/* The totals of one shard: those of the index, corrected by the cache. Changed under cache.lock,
 * read without. */
struct shard_size {
    atomic_uint_fast64_t chunks, bytes, lost;
};

enum { NEWEST_BITS = 16 };

struct store_sizes {
    /* By a hash of the inode: the highest low half of one that had a chunk here. Numbers rise. */
    atomic_uint newest[1 << NEWEST_BITS];
    _Atomic(struct shard_size *) by_layout[LAYOUT_END]; /* STORE_SHARD_MAX + 1 each */
    atomic_uint end[LAYOUT_END];                        /* no shard from here on was ever seen */
    atomic_uint_fast64_t chunks, bytes;                 /* of all shards */
    atomic_uint_fast64_t by_export[EXPORTS_END];        /* as store_export_bytes */
    atomic_uint export_end;                             /* no export from here on was ever seen */
};

struct atomic_counters {
#define C(name, help) atomic_uint_fast64_t name;
    STORE_COUNTERS(C)
#undef C
};

struct store {
    uint32_t magic;
    int root, trash, label_fd;
    char label_path[PATH_MAX];  /* by which the next start will look for the label */
    pthread_mutex_t label_lock; /* held while the label is flushed, which may take seconds */
    struct label label;
    pthread_mutex_t told_lock;      /* guards `position` and `failure`, which the loop asks for */
    struct store_position position; /* the label's, once it is durable */
    atomic_uint_fast64_t heard_index,
        flushed_index; /* the second: the label's, once it is durable */
    atomic_uint_fast64_t log_index, clean_wanted, clean_index; /* see store_follow_log */
    atomic_bool is_label_stale;      /* flushed_index is from an earlier process */
    atomic_bool has_deleted;         /* a chunk, since the last checkpoint */
    struct store_progress *progress; /* only within store_open */
    struct kill_note note;           /* once open, it changes under `flushing` and `told_lock` */
    struct intent_log intents;
    struct journal journal;
    struct store_index index;
    struct cache cache;
    struct store_sizes sizes;
    struct map suspicions;     /* id -> struct suspicion. Fixed once open */
    pthread_rwlock_t names;    /* written while a whole directory of chunks moves; taken last */
    pthread_mutex_t root_lock; /* guards the next field, over a mkdir or a flush of the root */
    bool has_new_dir;          /* of a shard, whose name may not be durable */
    pthread_mutex_t flushing;  /* by syncfs; see struct chunk */
    pthread_mutex_t chores;    /* checkpoint and emptying the cache: one at a time */
    atomic_uint_fast64_t now_ms;
    uint64_t checkpoint_ms;
    uint32_t reserve_per_mille;
    bool shares_blocks; /* the file system may */
    atomic_int_fast64_t space_credit_bytes;
    atomic_bool failed;
    struct err_text failure; /* written once, before `failed` */
    bool has_lacked_memory;  /* the same */
    struct atomic_counters counters;
};

static inline void lock_mutex(pthread_mutex_t *m)
{
    CHECK(pthread_mutex_lock(m) == 0);
}

static inline void unlock_mutex(pthread_mutex_t *m)
{
    CHECK(pthread_mutex_unlock(m) == 0);
}

/* Only within store_open. */
static inline bool store_is_cancelled(const struct store *s)
{
    return atomic_load(&s->progress->is_cancelled);
}

#define COUNT(store, name) ((void)atomic_fetch_add(&(store)->counters.name, 1))

/* store.c */
int store_fail(struct store *s, const char *what, int errno_value); /* -ERR_TARGET_FAILED */
int store_write_error(struct store *s, const char *what, int errno_value);
/* No descriptor is free now. The disk is good: see cache_shed_descriptors. */
bool store_lacks_descriptor(int errno_value);
int store_take_space(struct store *s, uint64_t bytes);
/* The same, but a new bundle, or STORE_WRITE_USES_RESERVE, may use a part of the reserve. */
int store_take_space_for(struct store *s, const struct store_write *w, uint64_t bytes);
void store_file_name(const struct store_entry *e, char ret_name[FILE_NAME_SIZE]);
/* Copies the directory of such a name, and returns the rest. */
const char *store_split_name(const char *name, char ret_dir[DIR_NAME_SIZE]);
/* True for the name of a shard's directory, followed by `suffix`. Sets layout and shard. */
bool store_parse_dir(const char *name, const char *suffix, struct store_entry *ret_place);
/* Makes the directory that a chunk file is to lie in. Its name is flushed with that of the file. */
int store_make_dir(struct store *s, const char *name);
/* What a file is called in trash/; "2-03ff/..." is its name here. Without `prefix` it is purged. */
#define TRASH_KEPT "kept."
void store_trash_name(const char *prefix, const char *name, char ret_name[TRASH_NAME_SIZE]);
/* Moves a chunk file to trash/. -ERR_NO_SPACE: there is no place for its name. */
int store_move_to_trash(struct store *s, const char *prefix, const char *name);

/* store_read.c: reads one block without a check, with the errors of store_read_place. The bytes
 * behind the file's end, and all after an error, are zeros. */
[[nodiscard]] int chunk_read_place(struct store *s, struct chunk *c, uint32_t block, uint8_t *into);

/* store_io.c: whole reads and writes; 0 or an errno */
int io_read(int fd, void *into, size_t size, uint64_t offset, size_t *ret_size);
/* The two tries of io_read. The second fails also if the file system has no O_DIRECT. */
int io_read_cached(int fd, void *into, size_t size, uint64_t offset, size_t *ret_size);
[[nodiscard]] bool io_read_direct(int fd, void *into, size_t size, uint64_t offset,
                                  size_t *ret_size);
int io_write(int fd, const void *data, size_t size, uint64_t offset);
struct iovec;
int io_writev(int fd, struct iovec *parts, int count, uint64_t offset);

/* store_intent.c. Makes all entries so far durable. Free if they are. */
int intent_flush(struct store *s);
/* store_announce_deletes, for chunks that exist. */
int intent_announce(struct store *s, const struct store_entry *entries, uint32_t count);
/* The others need the chunk's write lock. */
int intent_cover(struct store *s, struct chunk *c, bool durable);
/* The same, durably, before the chunk is removed. */
int intent_cover_delete(struct store *s, struct chunk *c);
/* The same, durably, before these blocks are changed, of which some have bytes. It also takes an
 * in-flight record, which chunk_publish frees through intent_end_overwrite. -ERR_BUSY: none is
 * free. */
int intent_cover_overwrite(struct store *s, struct chunk *c, struct block_range blocks);
/* Takes only the in-flight record, for an overwrite that the journal can restore. */
int intent_begin_overwrite(struct store *s, struct chunk *c, struct block_range blocks);
void intent_end_overwrite(struct store *s, struct chunk *c);
/* Before a chunk's file changes: the log names the chunk, in a generation that is not retired. */
void intent_assert_covered(const struct store *s, const struct chunk *c);
/* Before existing bytes of these blocks change: intent_cover_overwrite has named them (D35). */
void intent_assert_overwrite(const struct chunk *c, struct block_range blocks);

/* store_journal.c */
void journal_init(struct store *s);
/* Allows records, if the label names a journal. That label must be durable. */
void journal_begin(struct store *s);
/* Creates the journal if there is none, and level and space allow it. Only for store_sync_some. */
int journal_create_if_due(struct store *s, uint64_t now_ms);
/* Appends a record of a chunk that is locked for writing. The caller fills in what `d` says of the
 * chunk and the images. `pages` is as for journal_pack, which changes it. -ERR_BUSY: the journal is
 * full. */
int journal_add_record(struct store *s, struct chunk *c, struct journal_descriptor *d,
                       uint8_t *pages);
/* Ends the records of chunks that are flushed and still barred, durably. Free without records. */
int journal_void(struct store *s, struct chunk *const *chunks, uint32_t count);
/* Waits until the chunk's last record or void is durable. */
int journal_wait(struct store *s, const struct chunk *c);
bool journal_has_records(struct store *s, const struct chunk *c);
/* True if no replay can write to the chunk. */
bool journal_is_settled(struct store *s, const struct chunk *c);
bool journal_has_entries(struct store *s); /* in the current generation */
void journal_assert_invariants(struct journal *j);

/* store_replay.c, at a start. After a stop that may have lost writes: writes the live records back,
 * durably, or sets the label's has_lost_journal. `report` begins zeroed. -ERR_REFUSED: see
 * store_open. */
int journal_replay(struct store *s, struct journal_report *report, struct err_text *why);
/* After a kill, in place of a replay. True if `intents` name the chunk of each live record, and its
 * file still has its mark, or holds on the disk what a replay would write. False also if the
 * journal cannot be read, or the start is cancelled. */
bool journal_proves_commits(struct store *s, const struct intent *intents, uint32_t count);
/* After the recovery: opens the file. A bad one leaves the label, which the caller writes. */
void journal_open(struct store *s);

/* store_commit.c. False if these blocks do not fit; some may have been added. */
bool noted_add(struct noted_blocks *noted, uint32_t first, uint32_t count);
/* store_commit, for a chunk that is referenced, not locked. */
int chunk_commit(struct store *s, struct chunk *c);

/* store_cache.c */
enum chunk_access { CHUNK_READ, CHUNK_WRITE, CHUNK_REMOVE /* as WRITE, but opens no file */ };
void cache_init(struct cache *cache, uint32_t count_max);
void cache_release(struct cache *cache);
/* After store_lacks_descriptor: closes all idle chunks. Returns -ERR_LIMIT, upon which callers try
 * again. */
int cache_shed_descriptors(struct store *s);
/* Finds or loads the chunk, referenced and locked. A damaged, lost or absent one is found too: its
 * state says so. */
int chunk_acquire(struct store *s, const struct chunk_id *id, enum chunk_access access,
                  struct chunk **ret_chunk);
/* NON-BLOCKING: referenced and locked for reading, or -ERR_BUSY. */
int chunk_try_acquire(struct store *s, const struct chunk_id *id, struct chunk **ret_chunk);
/* Ends what acquire began. `changed`: something was written, perhaps without success. */
void chunk_let_go(struct store *s, struct chunk *c, bool changed);
void chunk_publish(struct store *s, struct chunk *c, bool changed); /* under the write lock */
/* The same after a write that has changed only these blocks, their CRCs and the header page. */
void chunk_publish_write(struct store *s, struct chunk *c, uint32_t first, uint32_t count);
bool chunk_is_dirty(struct store *s, const struct chunk *c);
/* The chunk, referenced and not locked; NULL if it is not in memory. */
struct chunk *cache_find(struct store *s, const struct chunk_id *id);
/* Deleted: there is nothing left to flush. Should a power cut bring the file back, the start that
 * follows finds it, since the intent log names it. */
void chunk_publish_gone(struct store *s, struct chunk *c);
void chunk_unlock(struct chunk *c);
void chunk_unref(struct store *s, struct chunk *c);
bool cache_peek(struct store *s, const struct chunk_id *id, bool *ret_present,
                struct store_entry *ret_entry);
/* All chunks in memory, referenced; the caller unrefs each and frees the array. */
struct chunk **cache_all(struct store *s, bool dirty_only, uint32_t *ret_count);
void chunk_forget_file(struct chunk *c); /* fd closed, tail freed */
int chunk_usable(const struct chunk *c, struct store_fault *ret_fault);
void cache_assert_invariants(const struct cache *cache, const struct chunk_id *id); /* locked */

/* store_recover.c. Whether an unclean stop can explain that this block, which holds `data`, fails
 * its check. Otherwise it has rotted. */
bool chunk_may_be_torn(const struct store *s, const struct chunk *c, uint32_t block,
                       const uint8_t data[BLOCK_SIZE]);
/* Whether this block, which passes its check, may be older than the chunk's version. */
bool chunk_may_be_old(const struct store *s, const struct chunk *c, uint32_t block,
                      const uint8_t data[BLOCK_SIZE]);

/* store_load.c: reading a header from disk */
int load_header(struct store *s, const struct store_entry *entry, bool will_read, int *ret_fd,
                struct chunk_header *ret_header, uint8_t page[HEADER_SIZE], uint8_t **ret_tail);

/* store_blocks.c: writing back what is in memory */
int chunk_write_header(struct store *s, struct chunk *c, struct block_range changed);
/* A block fails its check, or cannot be read: counted, told in `ret_fault`, -ERR_CORRUPT. */
int chunk_bad_block(struct store *s, const struct chunk *c, uint32_t block,
                    struct store_fault *ret_fault);
int chunk_read_block(struct store *s, struct chunk *c, uint32_t block, uint8_t *into,
                     struct store_fault *ret_fault);
void chunk_set_crcs(struct chunk *c, uint32_t first, uint32_t count, const uint32_t *crcs);
/* store_reserve.c. Of a chunk just loaded: reads its map of reserved blocks. */
void reserved_load(struct chunk *c);
/* Blocks [first, end) are about to become holes. The caller writes the header. */
int reserved_drop(struct store *s, struct chunk *c, uint32_t first, uint32_t end);

/* -ERR_NO_SPACE unless these bytes leave a margin beyond the reserve. */
int store_check_room(struct store *s, uint64_t bytes);

/* store_clone.c */
bool disk_may_share(int root);
/* What an overwrite of shared blocks must leave. The head stops first, so that no member fails. */
enum reserve_part { RESERVE_HALF = 2, RESERVE_QUARTER = 4 };
/* -ERR_NO_SPACE if the range has a shared block, and the disk has no room to overwrite it. */
int chunk_check_shared(struct store *s, const struct chunk *c, struct block_range range,
                       enum reserve_part keep);
/* The same for the blocks that the bytes [from, to) cover in part. */
int chunk_check_shared_edges(struct store *s, const struct chunk *c, uint32_t from, uint32_t to,
                             enum reserve_part keep);

/* Counts its placed_blocks again. There is none from block `end` on. */
void chunk_count_blocks(struct chunk *c, uint32_t end);
int chunk_want_tail(struct store *s, struct chunk *c, struct block_range range);
static inline uint32_t chunk_crc(const struct chunk *c, uint32_t block)
{
    return header_crc(c->page, c->tail, block);
}

/* A write there needs no free space: it was written before, or reserved. */
static inline bool chunk_has_place(const struct chunk *c, uint32_t block)
{
    return chunk_crc(c, block) != 0 || (c->reserved && block_map_has(c->reserved, block));
}

/* store_lost.c. Before a header is written: clears the loss marks of changed blocks that are good
 * again. */
void lost_settle(struct chunk *c, struct block_range changed);

/* A file in trash/ that will become the chunk file `name`; `ret_made` is its name there. */
int store_open_draft(struct store *s, const char *name, char ret_made[TRASH_NAME_SIZE],
                     int *ret_fd);
/* Flushes the draft and renames it over the chunk file. The name never vanishes: after a power cut
 * the chunk would seem never to have existed. The old file stays in trash/, with `prefix`. */
int store_take_name(struct store *s, int fd, const char *made, const char *name,
                    const char *prefix);
/* Unlocks and unrefs the chunk. With `status` 0 a draft has replaced its file: flushes the name. */
int chunk_end_renamed(struct store *s, struct chunk *c, int status);

/* store_index.c */
/* Also reads the whole file, and locks it in memory as far as allowed. */
int index_open(struct store *s);
/* Until index_flush, commits do not wait for the disk, and a power cut may destroy the index. */
void index_defer_flushes(struct store *s);
/* Makes all commits durable, or fails the target. `ret_commit` is the number of the last. */
int index_flush(struct store *s, uint64_t *ret_commit);
uint64_t index_last_commit(const struct store *s);
/* Before index_open: writes the file out, and drops it from the page cache. */
void index_evict(struct store *s);
bool index_exists(struct store *s);
int index_drop(struct store *s); /* removes the files */
/* LMDB has no checksums. Reads all of it: every record is as it was written, and the tables name
 * the same chunks. What goes bad later ends the process, see store_catch_faults. */
bool index_is_whole(struct store *s);
void index_close(struct store *s);
int index_get(struct store *s, const struct chunk_id *id, struct store_entry *ret_entry);
int index_put_batch(struct store *s, const struct index_change *changes, uint32_t count);
/* What the index knows, in order; a shard is listed with store_changes.c. */
int index_list(struct store *s, bool suspects, struct store_cursor *cursor, int64_t only_shard,
               uint8_t only_layout, struct store_entry *ret_entries, uint32_t capacity,
               uint32_t *ret_count);
/* Calls `visit` for each entry of the index, once at start. */
typedef void index_visit(struct store *s, const struct store_entry *entry);
int index_each(struct store *s, index_visit *visit);

/* store_changes.c. These three need cache.lock; a result is valid while it is held. */
void store_changes_note(struct store_changes *m, const struct store_entry *e, bool present);
const struct index_change *changes_find(const struct store_changes *m, const struct chunk_id *id);
void changes_assert_invariants(const struct store_changes *m, bool is_thorough);
void changes_init(struct store_changes *m);
void changes_release(struct store_changes *m);
uint32_t changes_count(struct store *s);
/* All changes so far are in the index on return. -ERR_NO_SPACE: they stay here. */
int index_commit(struct store *s);
/* store_list */
int changes_list(struct store *s, struct store_cursor *cursor, uint8_t layout, uint32_t shard,
                 struct store_entry *ret_entries, uint32_t capacity, uint32_t *ret_count);

/* store_sizes.c: an entry comes or goes */
static inline uint64_t entry_bytes(const struct store_entry *e)
{
    return (uint64_t)e->blocks * BLOCK_SIZE;
}
void sizes_add(struct store *s, const struct store_entry *e);
/* A chunk's entry has changed; NULL: it is absent. Each total of its shard changes in one step, so
 * a reader without the lock never misses the chunk or its loss (D31). */
void sizes_replace(struct store *s, const struct store_entry *before,
                   const struct store_entry *after);
void sizes_release(struct store *s);
void sizes_assert_invariants(const struct store_sizes *sizes); /* needs cache.lock */

/* store_sync.c */
int flush_all(struct store *s);
int chunk_flush(struct store *s, struct chunk *c);
/* Finds a usable chunk, and calls `sync` with it referenced, not locked. */
int chunk_sync_by(struct store *s, const struct chunk_id *id,
                  int (*sync)(struct store *, struct chunk *));
/* Before the name of a chunk is removed or replaced: flushes it if a replay could still write to
 * it. It releases the write lock meanwhile, so the caller must read the chunk's state afterwards.
 */
int chunk_settle(struct store *s, struct chunk *c);
/* Flushes those of these chunks that have records together, so that their deletes need not. */
int store_settle_all(struct store *s, const struct store_entry *entries, uint32_t count);
int store_checkpoint(struct store *s);

/* store_names.c. These return 0 or an errno. Removing a missing file succeeds. If a file's inode is
 * bad, they free its name. ENOSPC: trash/ is full or damaged. */
int names_open(struct store *s, const char *name, int flags, int *ret_fd);
int names_remove(struct store *s, const char *name);
int names_to_trash(struct store *s, const char *name, const char *kept);
int names_from_trash(struct store *s, const char *kept, const char *name);
/* Makes trash/ again if it was deleted. False if that fails. */
bool names_ensure_trash(struct store *s);
/* True if this errno means a bad inode, and not a missing disk. */
bool names_is_bad_inode(struct store *s, int error);
/* Of names_open: the same, or the inode has turned into a directory or a symbolic link. */
bool names_is_bad_file(struct store *s, int error);
/* True if this errno, from a rename or link between `name` and trash/, means that trash/ is bad. */
bool names_is_bad_trash(struct store *s, const char *name, int error);
/* At a start: completes the directory moves that the last process left unfinished. */
int names_resume(struct store *s);

/* store_recover.c; `why` says which directory cannot be read, where that is the reason.
 * `kept_all`: the kernel has lost no write of the last process. It is cleared if that is in doubt.
 * Fills in what `info` says of the start and of the journal. */
int store_recover(struct store *s, bool *kept_all, struct store_info *info, struct err_text *why);
void store_recover_release(struct store *s);

/* store_walk.c. Each stops at the first error of `visit`. `why` may be NULL. */
typedef int store_visit(void *context, const struct store_entry *entry);
/* Calls `visit` for each directory of chunks; the entry has only layout and shard. */
int store_walk_dirs(struct store *s, store_visit *visit, void *context, struct err_text *why);
/* Calls `visit` for each file in the directory of `place`, which must exist; the entry has the id,
 * too. */
int store_walk_shard(struct store *s, const struct store_entry *place, store_visit *visit,
                     void *context, struct err_text *why);

#endif

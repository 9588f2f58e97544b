/* Inside the client room: struct client and struct client_file, and who owns which field.
 *
 *   session.c     leader connection, session, keep-alive, reclaim       c->session, c->leader
 *   table.c       the shard table and its refresh                       c->table
 *   op.c          one operation as a pure state machine
 *   meta_call.c   drives op.c over rpc_leader                           c->calls
 *   namespace.c    names and attributes: requests, answers, caches
 *   readdir.c   readlink, readdir, statfs    setattr.c  setattr, the size of a file
 *   xattr.c  extended attributes
 *   atime.c  when files were read last                            c->reads
 *   open.c   open, create
 *   open_ahead.c  files that a program will open next                  c->ahead
 *   write_behind.c         changes that are answered here first                  c->own
 *   queue.c       and how the leader hears of them                      c->queue
 *   lock.c        flock and fcntl locks                                 file->lockers
 *   chunk_map.c   chunk maps: load, made, commit                        file->chunks
 *   attr_cache.c  attributes and names                                  c->cache
 *   file.c        the table of files and handles                        c->files
 *   client.c      create and close
 *   data path     write_buf.c, read_ahead.c, chunk_io.c, data.c    c->data, file->data
 *
 * All on the client's loop thread. */
#ifndef CAIRN_CLIENT_CORE_STATE_H
#define CAIRN_CLIENT_CORE_STATE_H

#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/prng.h"
#include "client/pure/attr_cache.h"
#include "client/api/client.h"
#include "common/net/rpc_client.h"
#include "common/net/rpc_leader.h"
#include "common/wire/codec.h"

enum {
    CLIENT_MAGIC = 0x434c4e54,
    CLIENT_FILE_MAGIC = 0x46494c45,
    CLIENT_HANDLE_MAGIC = 0x48414e44,
    /* Metadata rpcs in flight, of each kind; more wait in order. Together fewer than a metaserver
     * takes from one connection (1,024): changes may wait there for what other clients keep, and
     * the keep-alive by which we give back what they wait for must not wait behind ours. */
    CLIENT_READS_MAX = 320,
    CLIENT_DELEGS_MAX = 224,
    CLIENT_CHANGES_MAX = 256,
    CLIENT_PLAIN_MAX = 128,
    CLIENT_WAITS_MAX = 64,
};

_Static_assert(CLIENT_READS_MAX + CLIENT_DELEGS_MAX + CLIENT_CHANGES_MAX + CLIENT_PLAIN_MAX +
                       CLIENT_WAITS_MAX + 1 <
                   1024,
               "one for meta_many, which waits for no room");

/* The largest file: LIST_COUNT_MAX chunk indexes (64 TiB), so a chunk map is bounded. */
#define CLIENT_FILE_SIZE_MAX ((uint64_t)CHUNK_SIZE << 20)

enum { CLIENT_UNSYNCED_MS = 15000 }; /* chunkservers flush in the background within 5 s */

struct shard_table;
struct client_data; /* the data path's part of a client; its own header says what is inside */
struct client_start;
struct file_data; /* the data path's part of a file */

/* ---- session.c ----------------------------------------------------------------------------------
 */
enum session_state { SESSION_NONE, SESSION_OPENING, SESSION_UP, SESSION_CLOSED };

struct client_session {
    enum session_state state;
    uint64_t id; /* 0 unless UP */
    struct uuid client;
    uint32_t timeout_ms;
    uint64_t term_seen, index_seen; /* the entry that the last keep-alive was told of */
    int over;                       /* not 0: why no other session follows; see client_on_over */
    uint8_t rights;                 /* enum client_rights */
    uint64_t root;                  /* what the metaservers call ROOT_INODE for us; 0 = the same */
    bool is_leaving;                /* we are closing it: its end is no loss */
    uint64_t leader_changes;        /* leader connections found or lost so far */
    uint64_t reclaims;              /* complete sets of open files sent so far */
    size_t files_max;               /* that may be open: a set is one message */
    bool reclaim_wanted, alive_sent;
    uint64_t alive_sent_ms; /* by client_lease_ms */
    uint64_t leased; /* names and attributes are leased to us under this number; 0 = none are */
    bool gives_back; /* files that were granted under an older number are still ours */
    uint32_t recalls_heard, recalls_done;
    bool recalls_wait; /* the kernel still goes by something that was recalled */
    unsigned nameless; /* files without a name that are being made: a set that lacks one would be
                          its end, so none is sent meanwhile */
    struct loop_timer timer; /* keep-alive, and the next try to open */
};

/* ---- table.c ------------------------------------------------------------------------------------
 */
struct client_table {
    struct shard_table *table; /* version 0 until the first fetch */
    bool answered;             /* a leader has answered a fetch */
    uint64_t version;          /* of `table`; 0 = none */
    uint64_t heard;            /* the newest version seen in any frame */
    bool fetching;
    struct list waiters;
    struct loop_timer timer; /* a fetch that failed is repeated */
};

/* ---- meta_call.c
 * ---------------------------------------------------------------------------------- */
enum meta_call_kind {
    META_READ,   /* a wire_caller comes first; not logged, sequence 0 */
    META_DELEG,  /* the same, but its answer waits for other clients: it holds up no other question
                  */
    META_CHANGE, /* a wire_caller comes first; logged, exactly once */
    META_WAIT,   /* as READ, for a lock that somebody else has: for as long as he wants */
    META_PLAIN,  /* no caller in the request: needs no session */
    CALL_KINDS,
};

struct client_calls {
    struct list started[CALL_KINDS]; /* changes by their sequence number: the first gives
                                        lowest_unanswered */
    struct list queued[CALL_KINDS];  /* beyond the maximum */
    unsigned count[CALL_KINDS];      /* started */
    uint64_t next_sequence;
};

/* ---- queue.c
 * ---------------------------------------------------------------------------------- */
struct client_queue {
    struct list items;        /* struct queued, in order */
    uint64_t added, answered; /* so many so far */
    uint64_t awaited;         /* somebody waits until so many are answered */
    uint64_t moment;          /* what was changed in the cache up to this one is answered */
    unsigned under_way;       /* of the first items */
    struct meta_op *sent;     /* the message with them */
    uint64_t losses;          /* times that something in it was lost, */
    uint64_t losses_told;     /* and those that somebody was told of */
    struct list waiters;
    struct loop_timer timer; /* ends places that are not filled */
    struct loop_timer pause; /* runs for a moment after each message */
};

/* ---- write_behind.c
 * ---------------------------------------------------------------------------------- */
struct client_write_behind {
    uint64_t from, next, end; /* numbers: ours alone since `from`, given to inodes up to `next` */
    uint32_t generation;      /* of the chunks of files with these numbers */
    bool is_asked;            /* for numbers */
    bool is_recalled;         /* somebody waits: nothing is answered early meanwhile */
    uint64_t said, gone_ms;   /* what keep-alives say of `from`; and from when on the new one */
    uint64_t calm_ms;         /* until then nothing new is our own */
    bool is_unleased;         /* the leader has not noted that we keep all that we made */
    bool has_room;            /* as the leader said last */
};

/* ---- atime.c
 * ---------------------------------------------------------------------------------- */
struct client_reads {
    struct map
        times; /* inode -> when it was read, in ns, as a pointer: not known to the leader yet */
    struct rec_read_time told[READ_TIMES_MAX]; /* on their way there */
    unsigned told_count;
    struct loop_timer timer;
};

/* ---- deleg_driver.c
 * ---------------------------------------------------------------------------------- */
struct client_delegs {
    struct map files; /* inode -> struct file_deleg */
    struct list used; /* most recently used first */
    struct list queued;
    struct loop_timer silence;
};

/* ---- open_ahead.c ---- */
struct client_ahead {
    struct map notes;  /* inode -> struct note */
    struct list order; /* the same, as they were listed */
    struct map held;   /* inode -> struct held */
    unsigned streak;   /* opens of noted files in a row */
    uint64_t opened_ms;
};

struct client {
    uint32_t magic;
    struct loop *loop;
    struct client_start *start; /* client.c: NULL once client_create is answered */
    char *cluster_text, *name, *mount, *source;
    struct client_cluster cluster;
    unsigned deadline_ms;
    bool no_session, no_cache, closing;
    uint64_t write_buffer_bytes, read_ahead_bytes; /* limits, for the data path */
    uint8_t copies;                                /* of new files */
    uint32_t shard_count;
    struct rpc_identity identity; /* for the data path's peers too */
    struct rpc_leader *leader;
    struct prng prng;
    client_discard_fn *discard;
    void *discard_arg;
    client_inval_fn *inval;
    void *inval_arg;
    client_over_fn *over;
    void *over_arg;
    client_news_fn *news;
    void *news_arg;
    struct client_session session;
    struct client_table table;
    struct client_calls calls;
    struct client_reads reads;
    struct client_delegs delegs;
    struct client_queue queue;
    struct client_write_behind behind;
    struct client_ahead ahead;
    bool waits;                /* for each change: -o sync_metadata */
    struct list opens_waiting; /* open.c */
    struct list changes;       /* replicas.c */
    struct list lock_calls;    /* lock.c */
    uint64_t lock_waits;       /* so far */
    int64_t clock_ns;          /* the leader's clock less our monotonic one */
    int64_t newest_ns;         /* no time that is given out is before it */
    struct attr_cache cache;
    struct map files;  /* inode -> struct client_file */
    struct map untold; /* inode -> the error of a file that no sync has reported */
    struct client_counters counters;
    struct client_data *data; /* data path: peers of chunkservers, memory limits */
};

/* A mount has a page cache above it, and so takes delegations. A tool does not. */
static inline bool client_is_mount(const struct client *c)
{
    return c->inval != NULL;
}

/* ---- file.c: files and handles
 * --------------------------------------------------------------------- */
/* What all handles of one inode share. Exists while somebody holds a reference: each handle, each
 * operation under way, and the data path while it has dirty or in-flight data. */
struct client_file {
    uint32_t magic;
    struct client *c;
    uint64_t inode;
    unsigned references;
    struct list handles;

    /* file.c, open.c */
    struct wire_attr attr;   /* the leader's last word; never older than an earlier one */
    bool is_opened;          /* by an answer of the leader */
    uint32_t writes_pending; /* opens for writing that have no handle yet */
    uint64_t chunks_version; /* attr.data_version when the map was loaded */
    bool chunks_loaded;      /* `chunks` is the whole map */
    bool
        chunks_unsynced; /* another client may have written some a moment before they were loaded */
    bool chunks_doubtful;  /* nobody knows whether the file was cut */
    uint8_t chunks_copies; /* whose table the chunks of the map are in: attr may know of a later
                              change, and a map and its table belong together */
    uint32_t chunks_generation; /* attr.chunk_generation when the map was loaded */
    uint32_t dirty_generation;  /* of the map that the oldest uncommitted write was made with: what
                                   commits say */
    struct map chunks;    /* index -> generation and length (chunk_map.c): slots the metadata knows,
                             and those    that the data path created and has not committed yet */
    int error;            /* the last write-back error, sticky (D11, D28) */
    uint64_t error_count; /* raised with each error: a handle that saw fewer has one to report */

    /* lock.c */
    struct list lockers;
    unsigned unlocks; /* under way that nobody waits for */

    /* data path writes these, file.c reads them for answers to getattr */
    bool dirty;                      /* data unflushed, or size, mtime or chunks uncommitted */
    bool dirty_has_grown;            /* a chunk is longer than its last commit says */
    uint64_t dirty_end;              /* end of the furthest uncommitted write, 0 when clean */
    int64_t dirty_mtime_ns;          /* local time of the last uncommitted write */
    uint64_t blocks_written;         /* of 4 KiB, by each write so far, */
    uint64_t blocks_told;            /* and when the last commit was made */
    uint32_t writer_uid, writer_gid; /* of the last handle that wrote: the caller of commits */
    struct queued *place;            /* in the queue, for the commit of what is being written out */
    bool is_promised;                /* a close was answered before all was written */
    struct file_data *data;          /* data path, NULL until it needs it */
};

struct client_handle {
    uint32_t magic;
    struct client_file *file;
    struct list node; /* in file->handles */
    uint32_t flags;   /* enum open_flags */
    uint32_t uid, gid;
    uint64_t errors_told; /* file->error_count this handle knows */
    unsigned uses;        /* flushes under way: a killed process releases before they end */
    bool released;        /* only waits for them */
    bool is_lost; /* what had been locked in the file is not any more, and nobody was asked */
};

/* Finds or makes; both give a reference that file_drop returns. */
struct client_file *file_get(struct client *c, uint64_t inode);
struct client_file *file_find(struct client *c,
                              uint64_t inode); /* NULL when there is none; no reference */
struct client_file *file_hold(struct client_file *f);
void file_drop(struct client_file *f);
/* Calls `visit` for each file of the client. All of them are held first, so `visit` may run
 * callbacks that close files. */
void files_each(struct client *c, void (*visit)(struct client_file *f, void *arg), void *arg);
/* The size as this client sees it. */
static inline uint64_t file_size(const struct client_file *f)
{
    return f->dirty_end > f->attr.size ? f->dirty_end : f->attr.size;
}
/* Keeps the newer of the known attributes and these; also tells the attribute cache. leased_at as
 * in attr_cache_put. */
void file_absorb(struct client *c, const struct wire_attr *attr, uint64_t leased_at);
/* Copies `attr` with this client's own unflushed size and time laid over it. */
void file_overlay(struct client *c, struct wire_attr *attr);
/* The slot of a chunk. True and its generation when it exists (committed, or made here); false = a
 * hole: it reads as zeros without asking anyone (D8). Only when chunks_loaded. */
bool file_chunk(const struct client_file *f, uint32_t index, uint32_t *ret_generation);
/* How long each copy of that chunk must be: the end of the last acknowledged write, committed or of
 * this client. 0 for a chunk that the map does not have. */
uint32_t file_chunk_length(const struct client_file *f, uint32_t index, uint32_t generation);
/* A write up to `end` of the chunk was acknowledged. */
void file_chunk_written(struct client_file *f, uint32_t index, uint32_t generation, uint32_t end);
/* A client that takes no turns can hear of a change before it knows its chunks. */
bool file_map_is_old(const struct client_file *f);
/* It exists, and a truncate or a dead writer may have left bytes in it behind the file's end. A
 * chunk of the file's present generation has only what was written since. */
bool file_chunk_was_cut(const struct client_file *f, uint32_t index);
/* The data path made the chunk: reads find it from now on. Its generation is attr.chunk_generation.
 */
void file_chunk_made(struct client_file *f, uint32_t index, uint32_t generation);
/* A chunk that was made here is none of the file's: its generation is too old. No effect on one
 * that the metadata knows. */
void file_chunk_unmade(struct client_file *f, uint32_t index);
/* Forgets the slots and lengths behind `size`: an own truncate. */
void file_chunks_cut(struct client_file *f, uint64_t size);
struct client_handle *file_handle_create(struct client_file *f, const struct client_caller *who,
                                         uint32_t flags);
/* 0 when it was opened for one of these; -ERR_BAD_HANDLE, or -ERR_IO when it is lost. */
int file_handle_check(const struct client_handle *h, uint32_t flags);
/* Somebody may change its contents through this client: open for writing, or not finished. */
bool file_may_write(const struct client_file *f);
/* Or is about to be. */
bool file_has_writer(const struct client_file *f);
/* Keeps the handle's memory over client_release, for a flush under way. */
void file_handle_hold(struct client_handle *h);
void file_handle_drop(struct client_handle *h);
/* Says that data of it is lost. */
void file_tell_dropped(const struct client_file *f, int status);
/* Something of it is lost that programs believe to be there: every handle of the file reports it,
 * until its next sync. When none of them syncs, the next program that syncs the file is told. */
void file_lost(struct client *c, uint64_t inode, int status);
/* The same of data that could not be written. */
void file_fail(struct client_file *f, int status);
/* The error that no sync of this handle has reported yet, or 0. `is_sync`: also what happened
 * before it was opened, and it counts as reported now. */
int file_take_error(struct client_handle *h, bool is_sync);
/* A write was accepted: the file is dirty up to `end`. Sets time and writer. */
void file_wrote(struct client_file *f, const struct client_handle *h, uint64_t offset,
                uint64_t end);
/* Flushed and committed: nothing of it is only here any more. */
void file_cleaned(struct client_file *f);
/* Whoever caches pages of it elsewhere must drop them. */
void file_discard_pages(struct client_file *f);

/* ---- open.c: what the data path asks the leader
 * ------------------------------------------------- */
struct client_slot {
    uint32_t index, generation;
    uint32_t blocks; /* that have data */
    uint32_t length; /* file_chunk_length */
    bool is_touched; /* nothing else is told of it */
};
/* When a call that begins now ends at the latest (of loop_now_ms). Its stages inherit that: each of
 * the functions below is told when the call that it is a part of ends. */
uint64_t client_deadline(const struct client *c);
/* meta_commit in the name of the file's last writer: the size becomes at least size_min (0 =
 * unchanged), mtime_ns (INT64_MIN = the leader's time), chunks made or written to. Call after all
 * replicas acknowledged the data. `slots` are borrowed for the call. The file is held until `done`.
 */
void file_commit(struct client_file *f, uint64_t size_min, int64_t mtime_ns,
                 const struct client_slot *slots, unsigned count, uint64_t deadline_ms,
                 client_done_fn *done, void *arg);
/* Fetches attributes and the whole chunk map again: for a file that was not opened (truncate by
 * path), or when a chunkserver says that a chunk is gone: it may have moved to another table. Slots
 * made here and not committed stay. Then chunks_loaded. */
void file_refresh(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg);
/* meta_setattr of the size alone; the leader's part of a truncate. On success attr.size is the new
 * size and slots behind it are cut. */
void file_set_size(struct client_file *f, const struct client_caller *who, uint64_t size,
                   bool by_handle, uint64_t deadline_ms, client_attr_fn *done, void *arg);
/* meta_setattr that only raises the chunk generation. */
void file_renew(struct client_file *f, const struct client_caller *who, bool by_handle,
                uint64_t deadline_ms, client_attr_fn *done, void *arg);

/* client_open that is no sign of what programs do. */
void file_open(struct client *c, const struct client_caller *who, uint64_t inode, uint32_t flags,
               client_open_fn *done, void *arg);
/* Nobody here uses the file any more: the leader is told if it would not ask. */
void file_closed(const struct client_file *f);

/* ---- table.c
 * ------------------------------------------------------------------------------------------- */
/* Version 0 while none is formed. Valid until the next callback. */
const struct shard_table *client_shard_table(const struct client *c);
/* Every answer of every server goes through here: a newer version starts a fetch. */
void client_heard_table(struct client *c, uint64_t version);
/* A server of this chain owes us an answer. The leader looks whether one is slow, and says with its
 * answer which version of the table it has. Nothing when no leader is known. */
void client_tell_late(struct client *c, unsigned copies, uint32_t shard);
/* `done` runs when a table newer than `than_version` is here, or with -ERR_TIMEOUT at deadline_ms
 * (of loop_now_ms). After a STALE answer: than_version = the version that was used. */
void client_newer_table(struct client *c, uint64_t than_version, uint64_t deadline_ms,
                        client_done_fn *done, void *arg);
/* The version of our table, for frame headers; arg = the client. */
uint64_t client_table_version(void *arg);

/* ---- what the core needs of the data path
 * ---------------------------------------------------------------- */
void client_data_create(struct client *c);  /* sets c->data */
void client_data_destroy(struct client *c); /* no file is dirty any more */
/* The file goes: frees file->data (may be NULL). Never dirty. */
void file_data_release(struct client_file *f);
enum flush_kind { FLUSH_CLOSE, FLUSH_FSYNC, FLUSH_FDATASYNC };
/* client_flush without a handle: `done` gets the status of this flush; errors are also kept with
 * file_fail. Holds the file itself. */
void file_data_flush(struct client_file *f, enum flush_kind kind, uint64_t deadline_ms,
                     client_done_fn *done, void *arg);
/* As its `done` (file.c): there is no hurry. An error is kept with file_fail, or told by
 * client_close. */
void flush_nobody_waits(void *arg, int status);
/* The session is lost: unflushed data is dropped (the caller has set the error), requests in flight
 * are abandoned, waiting callbacks end with `status`, the file is clean. */
void file_data_abandon(struct client_file *f, int status);
/* A change of its contents is under way or waits. */
bool file_data_is_busy(const struct client_file *f);
/* Data fetched ahead of reads is no longer right. */
void file_data_forget_read(struct client_file *f);
/* Chunks that were made here and are not committed are none of the file's. */
void file_data_forget_made(struct client_file *f);
/* client_truncate without a handle. by_handle as in meta_setattr. */
void file_data_truncate(struct client_file *f, const struct client_caller *who, uint64_t size,
                        bool by_handle, uint64_t deadline_ms, client_attr_fn *done, void *arg);

/* ---- meta_call.c: whoever asks, for longer than a call
 * ------------------------------------------------------------ */
struct client_caller caller_keep(const struct client_caller *who);
void caller_release(struct client_caller *kept);

/* ---- session.c
 * -------------------------------------------------------------------------------------------- */
/* Opens a session; calls session_ready (client.c) or goes on trying until client_close. */
void session_start(struct client *c);
void session_stop(struct client *c);
/* A server said ERR_NO_SESSION to a request of this session: replaces it once. */
void session_lost(struct client *c, uint64_t session);
/* The leader's connection came or went: rpc_leader's `changed`. */
void session_leader_changed(struct client *c, bool is_up);
/* The next keep-alive carries the complete set of open files. */
void session_want_reclaim(struct client *c);
/* See client_on_over. */
void session_end_for_good(struct client *c, int status, const char *why);
/* Whether one more file may be opened, or this one (0 = a new one) is open already. */
bool session_may_open(const struct client *c, uint64_t inode);

/* ---- client.c
 * -----------------------------------------------------------------------------------------------
 */
/* The leader's time, for the times of files: theirs are all by its clock. What it said last and
 * what has passed since it arrived here; so it is late by the way of one answer, but never before a
 * change that was heard of, or an own earlier one. */
int64_t client_time_ns(struct client *c);
/* The clock by which what is leased ends: it goes on while the machine sleeps. */
uint64_t client_lease_ms(void);
/* NULL unless they are leased; else nobody has changed them. Valid until the next answer. */
const struct wire_attr *client_known_attr(struct client *c, uint64_t inode);
void client_heard_time(struct client *c, int64_t leader_ns);
/* A change that the leader has made at that time. */
void client_heard_change(struct client *c, int64_t ctime_ns);
void client_tell(const struct client *c, const struct client_news *news);
/* A connection's way has changed (common/net/route.h). */
void client_tell_route(const struct client *c, enum rpc_route_event event, const char *address);
/* Session or table came up during client_create. */
void client_progress(struct client *c);
/* It was refused: client_create ends with this, a moment later. */
void client_fail_start(struct client *c, int status, const char *why);

/* ---- meta_call.c: start and failure of all calls
 * ------------------------------------------------------------ */
void meta_calls_init(struct client *c);
/* Queued changes are answered: what waited for them begins. */
void meta_calls_go_on(struct client *c);
/* Some are lost: changes that waited for them may be built on them, and end with -ERR_IO. */
void meta_calls_stop_behind(struct client *c);
void meta_calls_session_up(struct client *c);
/* False when their callbacks have started others. */
bool meta_calls_cancel_all(struct client *c);

/* ---- atime.c ---- */
void read_times_init(struct client *c);
void read_times_release(struct client *c);
/* Now, not in a second. */
void read_times_tell(struct client *c);
void read_times_overlay(const struct client *c, struct wire_attr *attr);

/* ---- lock.c ---- */
/* The session has ended, and with it all locks: whoever has this file open must not go on as if he
 * had one. */
void locks_lost(struct client_file *f);
/* The handle goes, and what was locked by it. */
void locks_release(const struct client_handle *h);
void client_locks_cancel(struct client *c);

/* ---- replicas.c ---- */
/* The client is closing: ends the changes of copies that wait for their job. */
void client_changes_cancel(struct client *c);

#endif

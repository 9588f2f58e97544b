/* The state of a client: struct client, its files and their handles. Each part names the source
 * file that changes it. ARCHITECTURE.md describes the rooms. All is used on the client's loop only.
 */
#ifndef CAIRN_CLIENT_CORE_STATE_H
#define CAIRN_CLIENT_CORE_STATE_H

#include "client/api/client.h"
#include "client/api/page_cache.h"
#include "client/pure/attr_cache.h"
#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/prng.h"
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

struct chunk_peers;
struct shard_table;
struct client_data; /* the data path's part of a client; its own header says what is inside */
struct client_start;
struct file_data; /* the data path's part of a file */

/* ---- session.c ---- */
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

/* ---- table.c ---- */
struct client_table {
    struct shard_table *table; /* version 0 until the first fetch */
    bool answered;             /* a leader has answered a fetch */
    uint64_t version;          /* of `table`; 0 = none */
    uint64_t heard;            /* the newest version seen in any frame */
    bool fetching;
    struct list waiters;
    struct loop_timer timer; /* a fetch that failed is repeated */
};

/* ---- meta_call.c ---- */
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

/* ---- queue.c ---- */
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

/* ---- write_behind.c ---- */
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

/* ---- atime.c ---- */
struct client_reads {
    struct map
        times; /* inode -> when it was read, in ns, as a pointer: not known to the leader yet */
    struct rec_read_time told[READ_TIMES_MAX]; /* on their way there */
    unsigned told_count;
    struct loop_timer timer;
};

/* ---- deleg_driver.c ---- */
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
    struct chunk_peers *peers; /* chunk/: connections to chunkservers */
    struct client_data *data;  /* file/: buffers and their limits */
};

/* A mount has a page cache above it, and so takes delegations. A tool does not. */
static inline bool client_is_mount(const struct client *c)
{
    return c->inval != NULL;
}

/* ---- file.c: files and handles ---- */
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

/* ---- state.c ---- */

void client_tell(const struct client *c, const struct client_news *news);
/* A connection's way has changed (common/net/route.h). */
void client_tell_route(const struct client *c, enum rpc_route_event event, const char *address);
/* Whether one more file may be opened, or this one (0 = a new one) is open already. */
bool session_may_open(const struct client *c, uint64_t inode);
/* The next keep-alive carries the complete set of open files. */
void session_want_reclaim(struct client *c);
struct client_file *file_find(struct client *c,
                              uint64_t inode); /* NULL when there is none; no reference */
/* It may be changed here first. */
bool inode_is_private(const struct client *c, uint64_t inode);

#endif

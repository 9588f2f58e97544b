/* The state of a client: struct client, its files and their handles. Each banner gives the source
 * file that changes that part. ARCHITECTURE.md describes the rooms. On the client's loop only. */
#ifndef CAIRN_CLIENT_CORE_STATE_H
#define CAIRN_CLIENT_CORE_STATE_H

#include "client/api/client.h"
#include "client/api/page_cache.h"
#include "client/pure/attr_cache.h"
#include "client/pure/busiest.h"
#include "client/pure/open_order.h"
#include "client/pure/participant.h"
#include "client/pure/resend_base.h"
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
    /* Limits of metadata rpcs in flight, by kind; further ones wait in order. The sum is less than
     * a metaserver accepts from one connection (1,024). Changes may wait there for other clients'
     * leases, and the keep-alive that completes this client's recalls must not wait behind them. */
    CLIENT_READS_MAX = 320,
    CLIENT_DELEGS_MAX = 224,
    CLIENT_CHANGES_MAX = 256,
    CLIENT_PLAIN_MAX = 128,
    CLIENT_WAITS_MAX = 64,
    CLIENT_RETURNS_MAX = 16, /* of lock delegations, beyond the other changes */
};

static_assert(CLIENT_READS_MAX + CLIENT_DELEGS_MAX + CLIENT_CHANGES_MAX + CLIENT_PLAIN_MAX +
                      CLIENT_WAITS_MAX + CLIENT_RETURNS_MAX + 1 <
                  1024,
              "one for meta_many, which waits for no room");

#define CLIENT_FILE_SIZE_MAX ((uint64_t)CHUNK_SIZE * FILE_CHUNKS_MAX)

struct chunk_peers;
struct shard_table;
struct client_data; /* the data path's part of a client; see file/data.h */
struct client_start;
struct file_data; /* the data path's part of a file */

/* ---- session.c ---- */
enum session_state { SESSION_NONE, SESSION_OPENING, SESSION_UP, SESSION_CLOSED };

struct client_session {
    enum session_state state;
    uint64_t id; /* 0 unless UP */
    uint64_t
        abandoned; /* the session of a crashed predecessor, until the leader has heard of that */
    struct uuid client;
    uint32_t timeout_ms;
    uint64_t term_seen, index_seen; /* the log entry in the last keep-alive's reply */
    int over;                       /* not 0: why no other session follows; see client_on_over */
    uint8_t rights;                 /* enum client_rights */
    uint16_t level;                 /* of the cluster, as last heard; 0 = not yet */
    uint64_t clean_index;           /* the highest in a keep-alive's reply */
    uint64_t idle_look_ms;          /* the next search for idle delegations */
    uint64_t changes_seen,
        changed_ms;    /* a count of write-behind then, and when it has last risen */
    uint64_t root;     /* the metaservers' number for this client's ROOT_INODE; 0 = the same */
    bool is_leaving;   /* we are closing it: its end is no loss */
    uint64_t reclaims; /* complete sets of open files sent so far */
    size_t files_max;  /* that may be open: a set is one message */
    bool reclaim_wanted, alive_sent;
    uint64_t alive_sent_ms; /* by client_lease_ms */
    uint64_t leased;        /* the lease number; 0 = no metadata is leased */
    uint64_t listed;        /* `leased` of the last set that has had a reply */
    bool is_returning;      /* the set waits for delegations from an older lease number */
    uint32_t recalls_heard, recalls_done;
    bool recalls_wait;   /* the kernel still caches a recalled inode */
    bool caches_entries; /* as in session_alive; it belongs to `recalls_done` */
    /* Orphans being created. A set of open files that lacks one would delete it, so none is sent
     * meanwhile. */
    unsigned nameless;
    struct loop_timer timer; /* keep-alive, and the next try to open */
    /* Of revert.c. Checks are numbered from 1. */
    uint64_t checks_sent, check_wanted, check_passed;
    bool is_checking;
    struct loop_timer check_timer;
    uint64_t reverted;  /* the last session that has gone back in time; 0 = none */
    uint32_t promotion; /* as in session_open_r */
};

/* ---- core/inode.c ---- */
struct client_inodes {
    struct map table;  /* number -> struct client_inode */
    struct list files; /* struct client_file; far fewer than inodes, and visited often */
    struct list tails; /* struct tail, the oldest first */
    size_t tail_bytes;
    size_t file_count, deleg_count, error_count; /* of inodes with such a part */
    struct map loss_bits;                        /* core/loss_bits.c */
};

/* ---- core/load.c ---- */
struct client_load {
    struct wire_load sum; /* of this session */
    uint64_t began_ms, faded_ms;
    struct busiest inodes, uids;
    uint64_t calls_seen,
        busy_ms; /* the number of calls at the last keep-alive; when it had risen */
    uint64_t named_inode, named_ms; /* whose path is in `path`, and since when */
    char path[BUSIEST_FILE_MAX + 1];
};

/* ---- core/table.c ---- */
struct client_table {
    struct shard_table *table; /* version 0 until the first fetch */
    bool answered;             /* a leader has replied to a fetch */
    uint64_t version;          /* of `table`; 0 = none */
    uint64_t heard;            /* the newest version seen in any frame */
    bool fetching;
    struct list waiters;
    struct loop_timer timer; /* a fetch that failed is repeated */
    uint64_t forgot_sum;     /* of its forgot_epochs; resend_table_changed sets it */
};

/* ---- core/meta_call.c ---- */
enum meta_call_kind {
    META_READ,   /* a wire_caller comes first; not logged, sequence 0 */
    META_DELEG,  /* the same, but the reply waits for other clients; blocks no other query */
    META_CHANGE, /* a wire_caller comes first; logged, exactly once */
    META_WAIT,   /* as READ, but waits for another owner's lock, without a deadline */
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

/* ---- core/queue.c ---- */
struct client_queue {
    struct list entries;      /* struct queued, in order */
    uint64_t added, answered; /* entries appended so far; those that have ended */
    uint64_t awaited;         /* a caller waits until `answered` reaches this */
    uint64_t moment;          /* all cache changes up to this moment have a reply */
    struct meta_op *batch;    /* in flight, or NULL */
    unsigned batch_size;      /* it has so many of the first entries */
    uint64_t index;           /* of the log entry of the last batch that has succeeded */
    uint64_t losses;          /* losses of queued changes so far */
    uint64_t losses_told;     /* those that were reported */
    struct list waiters;
    struct loop_timer place_timer; /* expires places */
    struct loop_timer pause;       /* runs for a moment after each batch */
};

/* ---- ops/write_behind.c ---- */
struct client_write_behind {
    /* Reserved inode numbers: private from `from` on, used below `next`. */
    uint64_t from, next, end;
    uint32_t generation;    /* of the chunks of files with these numbers */
    bool is_asked;          /* a request for numbers is in flight */
    bool is_recalled;       /* another client waits, so write-behind pauses */
    uint64_t said, gone_ms; /* `from` as keep-alives report it; when they may report the new one */
    uint64_t backoff_ms;    /* no new inode becomes private until then */
    bool is_unleased;       /* the leader has not leased all new inodes */
    bool has_room;          /* the leader last reported enough free space */
};

/* ---- ops/dir_deleg.c ---- */
struct client_dir_delegs {
    /* Delegated inode -> 1 + queue.added as of its last queued change, as a pointer; 1 if it has
     * none. core/state.c explains it. */
    struct map inodes;
    uint64_t from;       /* the inodes are private while behind.from has this value */
    uint64_t asked_from; /* behind.from at the last request, whose grant may not have arrived */
    struct map running;  /* directory -> struct dir_deleg */
    struct map misses;   /* directory -> its changes that could not be queued, as a pointer */
    uint64_t counted_ms; /* since when `misses` counts */
    uint64_t missed_ms;  /* of the last such change */
    bool is_resuming;    /* a change that has waited runs again */
};

/* ---- ops/put.c ---- */
struct client_puts {
    uint64_t next, end;  /* the unused inode numbers of this session */
    uint32_t generation; /* of the chunks of files with these numbers */
    bool is_asked;       /* a request for numbers is in flight */
    bool makes_bundles;
    unsigned writes;     /* in flight */
    struct list waiting; /* struct put without a number; the caller limits them */
    struct list running; /* the others, by number */
};

/* ---- file/atime.c ---- */
struct client_reads {
    /* Inode -> atime in ns, stored as a pointer. The leader does not have these yet. */
    struct map times;
    struct rec_read_time told[READ_TIMES_MAX]; /* in flight to the leader */
    unsigned told_count;
    struct loop_timer timer;
};

/* ---- file/deleg_driver.c ---- */
struct client_delegs {
    struct list used; /* all struct file_deleg, most recently used first */
    struct list queued;
    struct loop_timer silence;
    uint64_t idle_recalled_ms; /* when an idle file was last recalled */
};

/* ---- file/credit.c ---- */
enum { HELD_USERS = 64 };
struct client_quotas {
    struct list credits; /* one for each quota, user and group that has paid in the last seconds */
    bool limits_owners;  /* as in session_alive_r */
    struct map placing;  /* the inodes whose quota is being asked for */
    struct loop_timer idle;
    /* core/meta_call.c: users whose changes have lately waited for a quota in vain, by their uid
     * modulo HELD_USERS. */
    struct held_user {
        uint32_t uid;
        uint64_t until_ms;
    } held_users[HELD_USERS];
    uint64_t orphan_closed_ms; /* when this client last closed one; 0 = never */
};

/* ---- ops/namespace.c ---- */
enum { FOUND_SLOTS = 64 }; /* direct-mapped: a collision forgets the older lookup */

/* The result of a lookup at the leader. It has no lease, so it is only a hint. */
struct client_found {
    uint64_t key, inode; /* found_key of the name */
};

/* ---- ops/open_ahead.c ---- */
struct client_ahead {
    struct open_order order;
    struct map held; /* inode -> struct held */
};

/* ---- ops/readdir.c ---- */
enum { WALK_DIRS_MAX = 4096 };

struct client_walk {
    /* A stack of directories to prefetch. It is a ring: when it is full, the oldest are dropped. */
    struct walk_dir {
        uint64_t inode;
        uint32_t levels; /* to prefetch below it */
    } dirs[WALK_DIRS_MAX];
    unsigned top, count;
    unsigned misses;         /* listings of this walk that were not cached */
    unsigned credit, flying; /* prefetches that may start; that await a reply */
    uint64_t listed_ms;      /* the last listing by a program */
};

struct client {
    uint32_t magic;
    struct loop *loop;
    struct client_start *start; /* client.c: NULL once client_create has called back */
    char *cluster_text, *name, *mount;
    const char *mount_options; /* as in client_options; never NULL */
    struct client_cluster cluster;
    struct ledger *ledger; /* core/kept.h; borrowed; or NULL */
    uint64_t deadline_ms;
    bool no_session, no_cache, closing;
    bool keeps_list, has_one_session;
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
    struct client_attr_hooks attr_hooks; /* all NULL: each recall waits for the expiry */
    client_barrier_fn *barrier;          /* or NULL */
    void *barrier_arg;
    bool kernel_reads_beyond_end;   /* delegs_is_beyond_known_end */
    client_writers_fn *ask_writers; /* or NULL */
    void *ask_writers_arg;
    client_over_fn *over;
    void *over_arg;
    client_news_fn *news;
    void *news_arg;
    struct client_session session;
    struct client_load load;
    struct client_table table;
    struct client_calls calls;
    struct client_reads reads;
    struct client_delegs delegs;
    struct client_queue queue;
    struct client_write_behind behind;
    struct client_dir_delegs dir_delegs;
    struct client_puts puts;
    struct client_quotas quotas;
    struct participant pause; /* file/pause_driver.c */
    struct client_found found[FOUND_SLOTS];
    struct client_ahead ahead;
    struct client_walk walk;
    bool waits;                /* for each change: -o sync_metadata */
    struct list opens_waiting; /* ops/open.c */
    struct list changes;       /* ops/replicas.c */
    struct list lock_calls;    /* ops/lock.c */
    uint64_t lock_waits;       /* so far */
    struct list lost_lockers;  /* ops/lock.c */
    uint64_t lock_losses;      /* so far; a call that has seen fewer does not go on (L39) */
    int64_t clock_ns;          /* the leader's clock less our monotonic one */
    int64_t newest_ns;         /* no time that is given out is before it */
    struct attr_cache cache;
    struct client_inodes inodes;
    struct client_counters counters;
    struct chunk_peers *peers; /* chunk/: connections to chunkservers */
    struct client_data *data;  /* file/: buffers and their limits */
};

/* A mount has a page cache above it, and so takes delegations. A tool does not. */
static inline bool client_is_mount(const struct client *c)
{
    return c->inval != NULL;
}

/* ---- file/file.c: files and handles ---- */
enum resend_state : uint8_t {
    RESEND_NONE,
    RESEND_UNPROVEN, /* another host may have changed the file since its writes */
    RESEND_DUE,
};

/* What all handles of one inode share. It exists while it has a reference: from each handle, each
 * operation under way, and the data path while it has dirty or in-flight data. */
struct client_file {
    uint32_t magic;
    struct client *c;
    uint64_t inode;
    struct client_inode *owner; /* has the chunk map, and all that outlives a close */
    struct list node;           /* in inodes.files */
    unsigned references;
    struct list handles;

    /* file/file.c, ops/open.c */
    struct wire_attr attr;   /* the newest attributes from the leader */
    uint64_t longest_size;   /* before any change of `attr`: the kernel may still have it */
    bool is_opened;          /* by a reply of the leader */
    bool is_gone;            /* a successor has not found it at the leader: its handles fail */
    bool may_lack_slots;     /* it may have changed unseen, as by a clone without a reply */
    bool is_left_out;        /* of the last vote in a pause, so its calls may go on */
    uint32_t writes_pending; /* opens for writing that have no handle yet */
    /* What commits say: the map's generation at the oldest uncommitted write. */
    uint32_t dirty_generation;
    int error;            /* the last write-back error, sticky (D11, D28) */
    uint64_t error_count; /* raised with each error: a handle that saw fewer has one to report */
    bool has_told_drop;   /* of a write-back, since the last write that was accepted */

    /* file/credit.c: the quota that it pays into. `attr` may lose it to a listing. */
    uint64_t quota, quota_epoch;
    uint64_t paid_ownership; /* of the credit that covers its uncommitted growth */

    /* ops/lock.c */
    struct list lockers;
    unsigned unlocks; /* in flight, with no caller waiting */

    /* ops/lock_deleg.c */
    struct lock_deleg *lock_deleg; /* NULL = the leader judges the file's locks */
    unsigned lock_rpcs;            /* questions and waiters at the leader */
    unsigned lock_changes;         /* sent to the leader since the last take */
    uint64_t lock_backoff_ms;      /* no take before this time */

    /* file/resend.c */
    enum resend_state resend;
    struct resend_base base;
    unsigned verdicts_due; /* calls of client_judge_writers */

    /* The data path writes these. file/file.c reads them for getattr. */
    bool dirty;                   /* data unflushed, or size, mtime or chunks uncommitted */
    bool dirty_has_grown;         /* a chunk is longer than its last commit says */
    uint64_t dirty_end;           /* end of the furthest uncommitted write, 0 when clean */
    int64_t dirty_mtime_ns;       /* of the last uncommitted write, by client_time_ns */
    uint64_t blocks_written;      /* of 4 KiB, by each write so far, */
    uint64_t blocks_told;         /* and when the last commit was made */
    uint64_t growth, growth_told; /* the same of the bytes by which writes have raised the size */
    uint32_t writer_uid, writer_gid; /* of the last handle that wrote: the caller of commits */
    uint8_t writer_marks;            /* the same */
    struct queued *place;            /* in the queue, for the commit of what is being written out */
    bool is_promised;                /* a close has returned before all data was written */
    bool has_write_backs;   /* among the dirty data: the file may have had its last close */
    bool has_new_rights;    /* its mode, owner or group has changed while it was in use */
    struct file_data *data; /* data path, NULL until it needs it */
};

struct client_handle {
    uint32_t magic;
    struct client_file *file;
    struct list node; /* in file->handles */
    uint32_t flags;   /* enum open_flags */
    uint32_t uid, gid;
    uint8_t marks;        /* the opener's CALLER_FOR_NFS_USER, which its writes carry */
    uint64_t errors_told; /* file->error_count this handle knows */
    unsigned uses;        /* flushes under way: a killed process releases before they end */
    bool released;        /* only waits for them */
    unsigned lost_locks;  /* that were taken through it, and are not given up yet */
    void *user;           /* client_handle_user */
    uint64_t number;      /* of client_handle_keep; or 0 */
};

/* ---- core/state.c ---- */

void client_tell(const struct client *c, const struct client_news *news);
/* Reports that a connection's route has changed (common/net/route.h). */
void client_tell_route(const struct client *c, enum rpc_route_event event, const char *address);
/* Whether one more file may be opened, or this one (0 = a new one) is open already. */
bool session_may_open(const struct client *c, uint64_t inode);
/* Sends a keep-alive soon, unless one is in flight. */
void session_hurry(struct client *c);
/* The next keep-alive carries the complete set of open files. */
void session_want_reclaim(struct client *c);
/* NULL if the file is not in use. Gives no reference. */
struct client_file *file_find(const struct client *c, uint64_t inode);
/* True for a private inode, which write-behind may change. */
bool inode_is_private(const struct client *c, uint64_t inode);
/* True for a private inode that this mount has made, and not got with a directory delegation. */
bool inode_is_made_here(const struct client *c, uint64_t inode);
/* For an inode of a directory delegation, also of the last one that has ended: true if the mount
 * has queued a change of it after the first `count` changes. False for any other inode. */
bool dir_deleg_has_changes_after(const struct client *c, uint64_t inode, uint64_t count);

#endif

/* The replication core. It passes chunk operations along a shard's chain, serves reads and runs
 * resyncs. It is a pure function from (state, event) to a list of work. No sockets, disks, clocks,
 * threads, logging or global state. The chunkserver daemon and the simulator
 * (tests/sim/chain_sim.c) are its only two callers. The protocol in words:
 * docs/internals/data-path.md. Sources: van Renesse & Schneider, "Chain Replication" (OSDI 2004)
 * for the order and for joining at the tail; CRAQ (ATC 2009) for reads at any replica.
 *
 * THE LOOP OF A DRIVER. For each event call chain_step, then carry out the work items IN ORDER and
 * empty the list. An item with an `id` is an action: it ends with exactly one CHAIN_EVENT_DONE that
 * carries this id and a status. An item CHAIN_WORK_REPLY answers the rpc that came in with
 * `request`. Every request is answered exactly once (into the void if its connection died).
 *   - Store actions may run on workers in any order; the core never has two changes of one chunk
 *     under way and needs no lock around the store.
 *   - Calls to another target leave in the order of the list over ONE connection per target. When
 *     it breaks, every call outstanding on it ends with -ERR_CLOSED before a later call leaves. A
 *     call has no time limit (B7): it ends with its answer, or with its connection, which the
 *     driver closes when the table says that the target is down.
 *
 * RESTART. A new process knows nothing: it creates an empty chain, and views are ignored unless
 * they were made after its registration (view.incarnation). The leader raises the epoch of every
 * shard a re-registered target is a member of. The memory of operation ids is empty then. That is
 * safe: a restarted process is not in sync before a resync; where it is the authority (first to
 * return of a shard of which all members were down) a client may send again a write that was
 * applied, and the same bytes go to the same place a second time. Clients never have two
 * overlapping writes under way, so nothing newer of the same client is overwritten.
 *
 * WHAT THE LEADER MUST DO (checked by the simulator, data-path.md)
 *   - a target that becomes INSYNC moves behind the other INSYNC slots: its predecessors may hold
 *     operations that it has not seen; the reverse may not happen;
 *   - a target whose lease has not run out is removed from INSYNC only together with view.fence_ms
 *     > 0 for the remaining members: it may go on answering reads until its lease ends. A LEAVING
 *     target that has reported REPORT_LEFT needs no fence: it has stopped serving reads.
 *
 * MEMORY. Everything an event points to is borrowed for the call; the core takes references of
 * payload bufs. Pointers in work items stay valid until the next chain_step. THREAD: one at a time.
 * TIME: now_ms is monotonic; a value lower than one seen before is taken as the highest seen. */
#ifndef CAIRN_CHUNKSERVER_CHAIN_CHAIN_H
#define CAIRN_CHUNKSERVER_CHAIN_CHAIN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/chunk.h"
#include "common/base/err.h"
#include "common/ring/shard_proof.h"
#include "common/wire/codec.h"

enum {
    CHAIN_MEMBERS_MAX = 2 * COPIES_MAX, /* slots and their incoming targets */
    CHAIN_OP_MEMORY = 64,               /* operation ids remembered per chunk */
    CHAIN_JOINED_MAX = 31, /* writes behind a STORE_WRITE; half a queue, so that the rest refills */
};

struct chain;
struct allowlist;
struct permits;

/* All limits of the core; chain_options_defaults fills the values in brackets. */
struct chain_options {
    uint32_t target;      /* this target's number in the shard table; never 0 */
    uint64_t incarnation; /* of this process, as registered */
    /* the store may hold torn blocks, so each read loads its chunk first (see
     * CHAIN_WORK_STORE_RESOLVE) */
    bool has_suspects;
    bool simulated;                    /* writes come without payload and CRCs */
    const struct allowlist *allowlist; /* the sessions that may write; NULL: all (simulations) */
    const struct permits *permits;     /* the chunks that may change; NULL: all */
    uint32_t chunks_max;               /* [8192] chunks with state in memory; all busy: -ERR_BUSY */
    uint32_t chunk_pending_max;        /* [64] operations under way per chunk; beyond: -ERR_BUSY */
    uint32_t held_max;       /* [1024] requests that wait for a newer table; beyond: -ERR_STALE */
    uint32_t held_ms;        /* [2000] the longest such wait; then -ERR_STALE */
    uint32_t reads_max;      /* [4096] reads under way; beyond: -ERR_BUSY */
    uint32_t tombstones_max; /* [65536] deleted chunks remembered; the oldest go first */
    uint32_t tombstone_ms;   /* [600000] for how long */
    uint32_t retry_ms;       /* [200] between attempts to reach a peer or the leader again */
    /* [4000] a successor without progress for this long is reported. Multiplied by the number of
     * in-sync members behind this target, so that the member nearest the fault reports first */
    uint32_t successor_ms;
    uint32_t resync_jobs_max;   /* [4] shards resynced from here at a time; the rest wait */
    uint32_t resync_chunks_max; /* [8] chunks under way per job; at most 16 */
    uint32_t resync_batch;      /* [256] inventory entries per list; at most 1024 */
    /* [64] blocks per CHAIN_WORK_RESYNC_COPY. A new chunk goes in one call if it has at most
     * resync_lock_blocks; or at most this many, while the resync yields to clients */
    uint32_t resync_run_blocks;
    uint32_t resync_runs_max; /* [4] such calls outstanding per chunk */
    uint32_t
        resync_lock_blocks;  /* [256] no more than this is copied while writes to the chunk
                              * wait; with more to copy another round without lock comes first */
    uint32_t resync_lock_ms; /* [100] the longest wait of writes for a copy's first lock */
    /* [1 MiB] the burst of the rate limit (CHAIN_EVENT_PACE); see bucket.h */
    uint32_t resync_burst;
    uint32_t resync_redo_max; /* [8192] chunks to look at again; beyond: the job starts again */
};

void chain_options_defaults(struct chain_options *ret_options);

/* ---- events ---- */

enum chain_event_kind {
    CHAIN_EVENT_TICK = 1, /* at least every 50 ms */
    CHAIN_EVENT_RESTED,   /* chain_rests_until_ms has come (optional: any event will do) */
    CHAIN_EVENT_LEASE,    /* lease: renewed, or lost (expires_ms = 0) */
    CHAIN_EVENT_VIEW,     /* view: a shard in the table changed, or we left it */
    CHAIN_EVENT_DONE,     /* done: an action ended */
    CHAIN_EVENT_LINK_UP,  /* target: can be reached again (optional, saves a retry_ms) */
    /* pace: the rate limit of resyncs from this target, in bytes a second; 0 (the initial value) =
     * none. Only whole runs of blocks wait for it, in turn. Comparing, finishing and flushing do
     * not, nor do the last blocks of a locked chunk */
    CHAIN_EVENT_PACE,
    CHAIN_EVENT_DELETE, /* delete: the leader says this chunk is dead (delete batch). Local; every
                         * member gets its own. Ends with a REPLY when `request` is not 0 */
    /* requests of clients */
    CHAIN_EVENT_WRITE,  /* msg.write + payload, space_ok */
    CHAIN_EVENT_CHANGE, /* msg.change */
    CHAIN_EVENT_READ,   /* msg.read */
    /* requests of other chunkservers */
    CHAIN_EVENT_CHAIN_OP,         /* msg.chain_op + payload */
    CHAIN_EVENT_RESYNC_INVENTORY, /* msg.inventory */
    CHAIN_EVENT_RESYNC_CRCS,      /* msg.crcs */
    CHAIN_EVENT_RESYNC_WRITE,     /* msg.resync_write + payload */
    CHAIN_EVENT_RESYNC_FINISH,    /* msg.finish */
    CHAIN_EVENT_RESYNC_FLUSH,     /* msg.flush */
    CHAIN_EVENT_REPAIR_READ,      /* msg.repair_read */
    CHAIN_EVENT_WITNESS_READ,     /* msg.witness_read */
};

struct chain_member {
    uint32_t target;
    uint8_t state;   /* enum slot_state: INSYNC, LEAVING or SYNCING */
    bool is_witness; /* SYNCING: the authority compares its chunks before any resync starts */
};

/* One shard's chain as the table has it. Only shards in which our target is or was a member. */
struct chain_shard_view {
    uint8_t layout;
    uint32_t shard;
    uint64_t epoch;
    uint64_t incarnation; /* of our target in the table this comes from; others are ignored */
    uint32_t fence_ms;    /* operations of this epoch are not acknowledged before: 0, or lease +
                           * margin when a member of the view before lost INSYNC while the table
                           * still shows its server as up */
    struct shard_proof proof;
    uint32_t member_count;
    struct chain_member members[CHAIN_MEMBERS_MAX]; /* write order: INSYNC and LEAVING, then
                                                     * SYNCING; OFFLINE ones are left out */
};

struct chain_inventory {
    struct chunk_id id;
    struct chunk_version version;
    bool suspect;    /* suspect, damaged or with lost blocks: its version proves nothing */
    uint32_t length; /* STORE_LIST */
};

/* One member's copy of a chunk. */
struct chain_copy {
    bool exists, suspect, damaged, lost; /* as in struct chain_done */
    bool is_relied_on; /* the authority's own, after a promise without its witnesses (H12) */
    struct chunk_version version;
};
/* The rule of docs/internals/authority.md: whether `theirs` shall take the place of `ours`. Any
 * thread. */
bool chain_copy_is_better(const struct chain_copy *theirs, const struct chain_copy *ours);
/* Whether `theirs`, usable or not, shows that `ours` is not old. Any thread. */
bool chain_copy_is_vouched(const struct chain_copy *theirs, const struct chain_copy *ours);
/* Whether `ours` is gone or unusable beside one that was flushed. That is a fault of its disk,
 * unless the chunk was deleted, or written in its last minute. Any thread. */
bool chain_copy_is_lacking(const struct chain_copy *theirs, const struct chain_copy *ours);

/* What a resync lists in place of the CRC of a written block. */
#define CHAIN_CRC_WRITTEN UINT32_C(0xfffffffe)

enum { CHAIN_COMPARE_BLOCKS_MAX = 64 }; /* the bits of chain_done.equal_blocks */

/* How an action ended. Fields beside id and status belong to the actions named. */
struct chain_done {
    uint64_t id;
    int status; /* 0 or -ERR_X */
    /* STORE_LOAD: status 0 also for an absent chunk. STORE_READ, both CRCS: version */
    bool exists, suspect;
    /* STORE_LOAD with status 0, STORE_READ with an error: there was a chunk, and nothing of it can
     * be used, its file or header is gone */
    bool damaged;
    bool lost; /* STORE_LOAD, STORE_RESOLVE: the chunk has lost blocks */
    struct chunk_version version;
    uint32_t blocks; /* STORE_WRITE, TRUNCATE, ZERO: the chunk's written or reserved blocks */
    /* STORE_WRITE: how many of its joined writes the store has begun. `status` is that of the last
     * write begun. All before that one are stored, and `blocks` counts them. */
    uint32_t joined;
    bool reserved; /* STORE_WRITE, FORWARD, with CHUNK_WRITE_RESERVE: the space was reserved.
                    * A lack of space is no error: no contents are missing. With
                    * CHUNK_WRITE_CLONE: the bytes were taken */
    /* STORE_LIST, RESYNC_INVENTORY: in the order of chunk_id_compare */
    const struct chain_inventory *entries;
    uint32_t entry_count;
    bool end;
    /* STORE_CRCS, RESYNC_CRCS: for all blocks up to the length; absent chunk: count 0, status 0.
     * 0 is a hole, and any other value a written block */
    const uint32_t *crcs;
    uint32_t crc_count;
    uint64_t equal_blocks; /* RESYNC_COMPARE: bit i stands for block i of the range */
    bool is_taken;         /* STORE_LOAD: it is absent, and a chunk of another table has its id */
    bool is_strained;      /* RESYNC_COPY, COMPARE, FLUSH: chain_is_strained of the receiver */
};

struct chain_event {
    enum chain_event_kind kind;
    int64_t now_ms;
    uint64_t request;    /* requests: names the rpc until its REPLY; never 0 for these */
    struct buf *payload; /* WRITE, CHAIN_OP, RESYNC_WRITE: bytes from data[0] on; may be NULL in
                          * the simulator */
    uint32_t payload_size;
    bool space_ok; /* WRITE: the store has space for it now, or it needs none (D21); only the
                    * head asks */
    union {
        struct {
            int64_t expires_ms;
            uint64_t index; /* of the leader's log, when it granted the lease */
        } lease;
        struct chain_shard_view view;
        struct chain_done done;
        uint32_t target;
        struct {
            uint64_t rate;
            bool hurry; /* resyncs of moving slots do not yield to clients either */
        } pace;
        struct {
            struct chunk_id id;
            uint8_t layout;
            uint32_t shard;
            bool quarantine; /* the STORE_DELETE is marked `absent`, like those of a resync */
        } delete;
        const struct msg_chunk_write *write;
        const struct msg_chunk_change *change;
        const struct msg_chunk_read *read;
        const struct msg_chain_op *chain_op;
        const struct msg_resync_inventory *inventory;
        const struct msg_resync_crcs *crcs;
        const struct msg_resync_write *resync_write;
        const struct msg_resync_finish *finish;
        const struct msg_resync_flush *flush;
        const struct msg_repair_read *repair_read;
        const struct msg_witness_read *witness_read;
    } u;
};

/* ---- work ---- */

enum chain_work_kind {
    /* Answer `request` with `status`; on 0 with `version`, `blocks` and `reserved` (chunk_write_r),
     * or, where `result` is not 0, with what the action of that id brought (STORE_READ:
     * chunk_read_r, STORE_LIST: resync_inventory_r, STORE_CRCS: resync_crcs_r). An action marked
     * `keep` therefore keeps its result until the REPLY, which also comes with an error status. */
    CHAIN_WORK_REPLY = 1,

    /* store actions; -ERR_TARGET_FAILED, -ERR_IO, -ERR_NO_SPACE as the store says */
    CHAIN_WORK_STORE_WRITE,    /* offset, length, payload, crcs, version, create, sync */
    CHAIN_WORK_STORE_TRUNCATE, /* length: new length of the chunk; version */
    CHAIN_WORK_STORE_ZERO,     /* offset, length, version */
    CHAIN_WORK_STORE_SYNC,     /* all earlier changes of the chunk become durable */
    CHAIN_WORK_STORE_DELETE,   /* an absent chunk is a success */
    CHAIN_WORK_STORE_LOAD,     /* what is there: exists, version, suspect */
    /* A STORE_LOAD that first asks all `witnesses` for their copy. The best one that is better than
     * ours (chain_copy_is_better) takes its place, durably and all at once. It is a suspect here if
     * it was one there, or has blocks that are bad. With `went_back`, a copy of ours that no
     * witness vouches for goes to the quarantine. Fails if a witness does not answer. */
    CHAIN_WORK_STORE_ADOPT,
    CHAIN_WORK_STORE_EXPORT, /* offset, length, skips_holes; keep: for witness_read_r */
    CHAIN_WORK_STORE_READ,   /* offset, length; keep; `verify`: check the blocks here */
    CHAIN_WORK_STORE_LIST,   /* chunks of copies/shard with an id above `after`, count_max */
    CHAIN_WORK_STORE_CRCS,   /* keep is set when it is for a peer */
    /* Resolves a suspect or damaged chunk at the only in-sync member. Fetches bad blocks by
     * repair_read, also from `target` if it is not 0. A block that no peer has is accepted as it is
     * if a write can have torn it, and is lost otherwise. In a damaged chunk all blocks are bad.
     * Then sets `version`, flushes the chunk and clears its suspect flag. */
    CHAIN_WORK_STORE_RESOLVE,
    /* Repairs the bad blocks in [offset, offset + length) of the local copy. Fetches them by
     * repair_read from `target` and the other peers. -ERR_CORRUPT: all peers have answered, and a
     * block stays lost. */
    CHAIN_WORK_STORE_REPAIR,
    CHAIN_WORK_STORE_SYNC_SHARD, /* every chunk of the shard becomes durable (what an earlier
                                  * process left in the page cache is so since the start) */
    /* Writes whole blocks: offset, payload, crcs (0 = hole). Creates the chunk, and sets its
     * version to (0, 0) = incomplete. `lost`: a block of zeros that fails its CRC is lost at the
     * source. Good bytes of another version here then go to trash/, and the status is -ERR_BUSY.
     * With a version the blocks are the whole chunk, and the action includes STORE_RESYNC_FINISH,
     * with `chunk_length`. `gently`: the action ends when the disk has taken a long run or a whole
     * chunk, and other work goes first in STORE_SYNC_SHARD. */
    CHAIN_WORK_STORE_RESYNC_WRITE,
    CHAIN_WORK_STORE_RESYNC_FINISH, /* length becomes `length`, then version, suspicion cleared */

    /* Finds the blocks in [offset, offset + length) that are good and have the same bytes here and
     * at `target`. It may miss some. It changes nothing. */
    CHAIN_WORK_RESYNC_COMPARE,

    /* calls to `target` */
    CHAIN_WORK_FORWARD,          /* chain_op from these fields */
    CHAIN_WORK_RESYNC_INVENTORY, /* after, count_max */
    CHAIN_WORK_RESYNC_CRCS,
    CHAIN_WORK_RESYNC_COPY,   /* read [offset, length) here with VERIFY, send resync_write.
                               * -ERR_CORRUPT: our own block is bad. `lost`: then it is sent as
                               * lost. With a version: that is all of the chunk, which has it;
                               * -ERR_LIMIT: it is longer */
    CHAIN_WORK_RESYNC_FINISH, /* version, absent; the driver fills in the length from store_stat */
    CHAIN_WORK_RESYNC_FLUSH,

    /* to the metadata leader; no end is reported, the core repeats them while they matter */
    CHAIN_WORK_REPORT,  /* shard_report: copies, shard, epoch, target, report */
    CHAIN_WORK_LACKING, /* `target` came back without `chunk`; told once */
    CHAIN_WORK_REFRESH, /* fetch the shard table now */

    /* A further write of the STORE_WRITE before it in the list, with the same fields. The store
     * runs them in order. It must stop at the first failure, and may stop after any write. */
    CHAIN_WORK_JOINED
};

struct chain_work {
    enum chain_work_kind kind;
    uint64_t id;      /* of the action; 0 for REPLY, REPORT, LACKING, REFRESH, JOINED */
    uint64_t request; /* REPLY */
    uint64_t result;  /* REPLY: id of the action whose result is sent or dropped */
    int status;       /* REPLY; REPORT: why a member is out of sync */
    uint32_t target;
    uint8_t layout;
    uint32_t shard;
    uint64_t epoch;
    uint64_t job; /* resync calls: the receiver obeys only the latest job that asked for a list */
    struct chunk_id chunk;
    struct chunk_id after; /* lists; the zero id means from the start */
    uint32_t count_max;
    enum chain_kind op_kind; /* FORWARD */
    uint64_t session, op;
    struct chunk_version version, previous;
    struct chunk_version lost_version; /* STORE_RESYNC_FINISH: as in resync_finish */
    uint32_t offset, length;
    uint32_t flags; /* enum chunk_write_flags, as on the wire */
    uint32_t chunk_length;
    uint32_t joined; /* STORE_WRITE: so many items CHAIN_WORK_JOINED follow */
    uint32_t blocks; /* REPLY */
    bool reserved;   /* REPLY */
    bool create, sync, gently, keep, verify, absent, lost;
    bool crcs_only;      /* STORE_READ for a client: the CRCs without the bytes */
    bool skips_holes;    /* STORE_EXPORT: as in witness_read */
    bool listed;         /* STORE_LOAD: a resync from here has just read this part of the index */
    struct buf *payload; /* borrowed until the next step: take buf_ref for longer */
    uint32_t payload_size;
    struct slice crcs; /* borrowed likewise, little-endian u32 each. Of a STORE_WRITE without bytes,
                          and of STORE_RESYNC_FINISH: the block_map to be reserved, or nothing */
    enum shard_report_kind report;
    uint32_t witnesses[COPIES_MAX]; /* STORE_ADOPT: targets; 0 ends the list */
    bool went_back;                 /* STORE_ADOPT: this disk went back to an older state */
    bool is_relied_on;              /* STORE_ADOPT: as in struct chain_copy */
};

/* A zeroed struct is an empty list. chain_step appends; the caller sets count = 0. */
struct chain_work_list {
    struct chain_work *items;
    size_t count, capacity;
};
void chain_work_list_release(struct chain_work_list *list);

/* ---- the core ---- */

/* Options are copied. */
struct chain *chain_create(const struct chain_options *options);
/* Unanswered requests are dropped without a reply. NULL is allowed. */
void chain_destroy(struct chain *c);

/* Never fails: what is refused is answered by a REPLY with its error.
 *   -ERR_STALE         older epoch, or this replica lost its place while the operation was under
 *                      way: refresh the table and send the same operation id again
 *   -ERR_NO_LEASE      this server may not serve now
 *   -ERR_NOT_SYNCED    not an in-sync member of this shard
 *   -ERR_LOST_CHUNK    no such chunk (and no CREATE flag); never zeros (D8)
 *   -ERR_STALE_HANDLE  the chunk was deleted (D12, D14)
 *   -ERR_NO_SESSION    the client's session has ended
 *   -ERR_GAP           chain_op does not follow our version
 *   -ERR_UNAVAILABLE   the shard waits for a witness (docs/internals/authority.md)
 *   -ERR_NO_SPACE -ERR_BUSY -ERR_INVALID, and what the store reports */
void chain_step(struct chain *c, const struct chain_event *event, struct chain_work_list *work);

/* When the resync copies that pause for clients may continue; 0 = none pauses. */
int64_t chain_rests_until_ms(const struct chain *c);
/* True while work for clients takes twice its usual time here. Replies to a resync carry it. */
bool chain_is_strained(const struct chain *c);
/* True if it has worked for a client in the last 10 s, also on a forwarded write. */
bool chain_has_clients(const struct chain *c);
/* The call with this work id waits for a link that delivers (B21). Its member is then not silent.
 */
void chain_note_progress(struct chain *c, uint64_t id);
/* True while a change is under way that this head has ordered under a permit which is void now. */
bool chain_has_void_changes(const struct chain *c);

#define CHAIN_COUNTERS(C)                                              \
    C(ops, "chunk operations accepted")                                \
    C(ops_repeated, "operations sent again and answered from memory")  \
    C(ops_stale, "operations rejected because the chain changed")      \
    C(gaps, "operations that did not follow our version")              \
    C(resends, "operations sent to a successor again")                 \
    C(reads, "reads accepted")                                         \
    C(reads_waited, "reads answered after a write was acknowledged")   \
    C(resync_shards, "shards brought in sync from here")               \
    C(resync_chunks, "chunks copied to a peer")                        \
    C(resync_chunks_skipped, "chunks a peer had already")              \
    C(resync_bytes, "bytes copied to peers")                           \
    C(resync_restarts, "resyncs that restarted")                       \
    C(blocks_repaired, "block ranges fetched from a peer in a resync") \
    C(resync_losses, "ranges copied with blocks that no target has")   \
    C(suspects_resolved, "chunks taken as they were after an unclean stop")

struct chain_counters {
#define C(name, help) uint64_t name;
    CHAIN_COUNTERS(C)
#undef C
};
struct chain_counters chain_counters(const struct chain *c);

/* The number of operations, reads and actions under way. At 0 a clean stop loses nothing. */
size_t chain_busy_count(const struct chain *c);

/* For how long the store has had client work and completed none of it; 0 = it has no such work. */
int64_t chain_store_silent_ms(const struct chain *c);
/* Like chain_store_silent_ms, but also measures changes and syncs separately. Returns the
 * longest. */
int64_t chain_store_stalled_ms(const struct chain *c);

/* Walks all invariants; NULL or a text that names the broken one. For tests; O(state). */
const char *chain_check(const struct chain *c);

#endif

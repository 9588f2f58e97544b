/* The state behind chain.h. Seen by the files of this room only. */
#ifndef CAIRN_CHUNKSERVER_CHAIN_CHAIN_INTERNAL_H
#define CAIRN_CHUNKSERVER_CHAIN_CHAIN_INTERNAL_H

#include "chunkserver/chain/chain.h"
#include "common/base/bucket.h"
#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/map.h"

enum { CHAIN_MAGIC = 0x43484e31, CHUNK_MAGIC = 0x43484b31, RESYNC_CHUNKS_MAX = 16 };

/* Kinds of op beyond enum chain_kind. These are never forwarded. */
enum op_kind {
    OP_RESYNC_WRITE = 32,
    OP_RESYNC_FINISH,
    OP_RESYNC_CRCS,
    OP_DELETE_LOCAL,
    OP_READ,
};

/* One request on its way. It is in exactly one list: shard.held, chunk.arrivals, chunk.pending,
 * chunk.syncs, chunk.parked or chain.graveyard, or it is chunk.exclusive. */
struct chain_op {
    struct list node;
    uint64_t serial;
    uint64_t request; /* 0: no reply is due */
    uint8_t kind;     /* enum chain_kind or enum op_kind */
    bool from_client, space_ok, absent, lost, suspect;
    bool crcs_only; /* OP_READ */
    uint32_t sender;
    uint64_t job; /* of the resync that it belongs to */
    uint8_t layout;
    uint32_t shard;
    uint64_t epoch; /* as the sender knows it */
    int64_t held_until_ms;
    struct chunk_id id;
    uint64_t session, op;
    struct chunk_version version, previous, lost_version;
    struct list permit_node; /* chain.permitted, once the head has ordered it */
    uint64_t permits_from;   /* at that time */
    uint32_t offset, length, chunk_length, flags;
    uint32_t blocks; /* for the reply: the chunk's written or reserved blocks */
    /* CHUNK_WRITE_RESERVE or CHUNK_WRITE_CLONE has succeeded here, and at the successors. */
    bool reserved, reserved_behind;
    struct buf *payload;
    uint32_t payload_size;
    uint8_t *crcs;
    size_t crcs_size;
    bool storing, stored; /* the local change is under way / done */
    uint16_t acked;       /* members that have it, by index in the present view */
};

struct op_id {
    uint64_t session, op;
    struct chunk_version version;
};

/* The key of chunk states and tombstones. A client names the table of a chunk. If it names a wrong
 * one, that must not get in the way of the chunk in the right one (S29). */
struct table_id {
    struct chunk_id id;
    uint64_t layout;
};

/* CHUNK_UNKNOWN -> LOADING -> (RESOLVING ->) READY; back to UNKNOWN when what is in memory may
 * differ from what is stored. */
enum chunk_load { CHUNK_UNKNOWN, CHUNK_LOADING, CHUNK_RESOLVING, CHUNK_READY };

struct chain_chunk {
    uint32_t magic;
    struct chunk_id id;
    struct chain_shard *shard;
    struct list shard_node, lru_node; /* lru: linked only while idle */
    struct list rerun_node;           /* unlocked: to be run at the end of the step */
    enum chunk_load load;
    bool exists;   /* after the last accepted op */
    bool is_taken; /* a chunk of another table has its id here, or has had it */
    bool suspect;  /* as loaded; only an authority resolves it */
    bool lost;     /* as loaded: it has lost blocks, which a member that returns may still have */
    bool look;     /* load it although no request waits */
    bool store_busy;
    int64_t store_retry_ms; /* when to retry a change that the store has failed */
    bool reload;            /* set UNKNOWN as soon as the store is idle */
    bool running;
    struct chunk_version latest; /* last accepted op */
    uint32_t blocks;             /* that have data, since the last op was stored */
    struct list pending;         /* content ops in version order, not acknowledged */
    unsigned pending_count;
    struct list syncs; /* CHAIN_SYNC ops; version = what they wait for */
    struct list arrivals;
    unsigned arrival_count;
    struct chain_op *exclusive; /* resync request or local delete under way in the store */
    struct list parked;         /* OP_READ: until the ops accepted before them are stored */
    struct list reads;          /* struct read: done, waiting for the ack of what they saw */
    unsigned actions, pins;
    unsigned locked;      /* the number of resync copies that hold back new requests */
    uint16_t forwards_to; /* syncing members that receive the ops of this chunk */
    uint32_t attempt, gap_count;
    struct list copies;  /* struct chunk_copy */
    unsigned late_sends; /* calls of abandoned copies that are still in flight */
    struct op_id *memory;
    unsigned memory_next;
};

struct chain_peer {
    uint32_t target;
    uint8_t state;
    bool is_witness;
    bool is_awaited; /* syncing: its acks are waited for */
    bool accused;    /* awaited, and reported out of sync once since */
    bool held_off;   /* unreachable or busy until retry_at_ms */
    uint8_t report;  /* enum shard_report_kind repeated until the next epoch; 0 = none */
    int cause;       /* of REPORT_OUT_OF_SYNC */
    int64_t retry_at_ms, report_at_ms, progress_ms;
    uint32_t attempt;
    struct resync *job;
};

/* Client work that the local store has begun and not completed. */
struct store_watch {
    unsigned count;
    int64_t moved_ms; /* the last completion, or when `count` rose from 0 */
};

struct chain_shard {
    uint8_t layout;
    uint32_t number;
    uint64_t epoch;
    int self; /* index in members, -1: not a member */
    unsigned member_count, insync_count;
    bool fenced;
    bool store_retry; /* a chunk has a store_retry_ms to come */
    int64_t fence_until_ms;
    struct shard_proof proof; /* of the view; zero unless we are in sync */
    uint64_t first_epoch;     /* the first that this process saw; it makes no version below */
    bool has_gone_back;       /* proof.went_back, and afterwards while witnesses are left */
    bool wants_writes;        /* REPORT_WRITES is due in this epoch, */
    int64_t writes_report_ms; /* and is sent next at this time */
    uint64_t source_job; /* the source's latest resync job; requests of older jobs are refused */
    /* Versions up to these may exist at a peer though they failed here. Drafts have their own. */
    uint64_t seq_floor, draft_floor;
    struct chain_peer members[CHAIN_MEMBERS_MAX];
    struct list chunks;
    struct list held;
    struct list awake_node; /* in chain.awake, unless it is quiet */
    unsigned pending_count; /* over all chunks, syncs included */
    struct store_watch watch;
};

enum action_kind {
    ACTION_STORE_OP = 1, /* content op */
    ACTION_STORE_SYNC,
    ACTION_EXCLUSIVE,
    ACTION_LOAD,
    ACTION_ADOPT,
    ACTION_RESOLVE,
    ACTION_READ,
    ACTION_PASS, /* the result answers `request` as it is */
    ACTION_FORWARD,
    ACTION_JOB,  /* a call or list of a resync job */
    ACTION_COPY, /* a call of one chunk's copy */
};

/* What the driver was asked to do, until it says that it is done (driver_action is its side). */
struct chain_action {
    uint64_t id;
    enum action_kind kind;
    struct chain_shard *shard;
    uint64_t epoch;
    struct chain_chunk *chunk; /* counted in its actions; may be NULL */
    struct chunk_id chunk_id;
    uint64_t serial; /* of the op, job or copy it belongs to */
    uint64_t job;    /* FORWARD: serial of the job that counts it, or 0 */
    uint64_t request;
    unsigned member;
    uint32_t attempt, chunk_attempt;
    unsigned step; /* JOB, COPY: which call */
    uint32_t offset, length;
    uint32_t joined; /* STORE_OP: the ops behind `serial` that are part of it */
    bool yields;     /* COPY: counted in its copy's yielding */
    int64_t begun_ms;
};

struct read {
    struct list node;
    uint64_t request, result;
    struct chunk_version version;
};

struct tombstone {
    struct list node;
    struct table_id id;
    int64_t expires_ms;
};

/* How long one kind of action for clients takes: reads, changes, syncs or forwards. */
struct client_delay {
    int64_t recent_ns, usual_ns; /* moving means */
    int64_t until_ms;            /* `recent_ns` is out of date from then on */
    int count;                   /* of the actions in `usual_ns`, up to a limit */
};
enum { DELAY_KINDS = 4 };

/* The rate limit of resyncs, and their pauses for clients (pace.c). */
struct resync_pace {
    struct bucket bucket;
    bool hurry;             /* nothing yields to clients */
    struct list waiting;    /* struct chunk_copy.pace_node, in order of arrival */
    unsigned yielding;      /* runs and final flushes in flight of resyncs that yield to clients */
    int64_t rests_until_ms; /* no such run begins before this time */
    unsigned window;        /* nor while `yielding` has reached this */
    int64_t widens_ms;      /* the window does not grow before this time */
    int64_t received_ms;    /* when a resync last brought something to this target */
    struct client_delay delays[DELAY_KINDS];
};

struct chain {
    uint32_t magic;
    struct chain_options options;
    int64_t now_ms, lease_expires_ms;
    uint64_t seq_min;          /* of a client's write: chunk_seq_at() the newest lease */
    int64_t client_ms;         /* when a client asked last */
    int64_t tick_ms, awake_ms; /* the last tick; the end of the last long gap between ticks */
    struct store_watch watch;  /* over all shards */
    struct store_watch changes, syncs; /* parts of `watch` */
    uint64_t next_id;
    struct map shards, chunks, actions, tombstones;
    struct list idle;      /* chunk_state.lru_node, oldest first */
    struct list dead;      /* tombstones, oldest first */
    struct list rerun;     /* chunk_state.rerun_node */
    struct list graveyard; /* ops freed at the next step: work items may borrow from them */
    struct list permitted; /* struct chain_op by permit_node, the oldest first */
    struct resync_pace pace;
    struct list awake; /* shards that get ticks: all of 32,768 would take a fifteenth of a core */
    struct list queued_jobs; /* resyncs that wait for a place among resync_jobs_max */
    unsigned held_count, read_count, job_count;
    size_t op_count;
    struct chain_work_list *work; /* during a step */
    struct chain_counters counters;
};

/* chain.c */
uint64_t chain_next_id(struct chain *c);
bool chain_has_lease(const struct chain *c);
/* These four append to the current step's work list. An item is valid until the next is added. */
struct chain_work *work_add(struct chain *c, enum chain_work_kind kind,
                            const struct chain_shard *s);
struct chain_work *work_action(struct chain *c, enum chain_work_kind kind,
                               const struct chain_shard *s, const struct chain_action *a);
void work_reply(struct chain *c, uint64_t request, int status);
void work_refresh(struct chain *c);
/* A new action; `chunk` (may be NULL) stays in memory until it ends. */
struct chain_action *action_create(struct chain *c, enum action_kind kind, struct chain_shard *s,
                                   struct chain_chunk *chunk);

/* own_store.c: detects that the local disk hangs */
void own_store_begin(struct chain *c, const struct chain_action *a);
void own_store_end(struct chain *c, const struct chain_action *a);
void own_store_wake(struct chain *c); /* at each tick, before the shards' */
/* True if nothing of `watch` has completed for successor_ms times `members`. */
bool own_store_hangs(const struct chain *c, const struct store_watch *watch, unsigned members);
void own_store_tick(struct chain *c, struct chain_shard *s);

/* op.c */
struct chain_op *op_create(struct chain *c, uint8_t kind, const struct chain_event *event);
void op_set_shard(struct chain_op *op, const struct wire_shardref *ref);
/* An op without bytes may carry a struct block_map in place of CRCs: the blocks to reserve. */
static inline bool op_has_map_or_none(const struct chain_op *op)
{
    return op->crcs_size == 0 || op->crcs_size == sizeof(struct block_map);
}
void op_set_crcs(struct chain_op *op, struct slice crcs);
void op_destroy(struct chain *c, struct chain_op *take_op); /* unlinks; freed at the next step */
void op_answer(struct chain *c, struct chain_op *op, int status); /* at most once; keeps the op */
void work_set_op(struct chain_work *w, const struct chain_op *op);
void graveyard_empty(struct chain *c);

/* chunk.c */
struct chain_chunk *chunk_find(const struct chain *c, uint8_t layout, const struct chunk_id *id);
/* NULL when all chunks in memory are busy. */
struct chain_chunk *chain_chunk_get(struct chain *c, struct chain_shard *s,
                                    const struct chunk_id *id);
/* Puts the chunk on the list of evictable chunks if it is idle, and takes it off otherwise. */
void chunk_note_idle(struct chain *c, struct chain_chunk *k);
bool chunk_is_idle(const struct chain_chunk *k);
void chunk_free(struct chain *c, struct chain_chunk *k);
/* The chunk's last CHAIN_OP_MEMORY operation ids, by which the head recognizes a retry. */
const struct op_id *memory_find(const struct chain_chunk *k, uint64_t session, uint64_t op);
void memory_add(struct chain_chunk *k, const struct chain_op *op);
void memory_forget(struct chain_chunk *k);
/* A tombstone makes late operations on a deleted chunk fail. */
void tombstone_add(struct chain *c, uint8_t layout, const struct chunk_id *id);
bool tombstone_has(struct chain *c, const struct chain_chunk *k);
void tombstones_expire(struct chain *c);
void tombstones_release(struct chain *c);

/* shard.c: views */
struct chain_shard *shard_find_and_wake(struct chain *c, uint8_t layout, uint32_t number);
/* Before anything is done with a shard: it gets ticks until one finds it quiet. */
void shard_wake(struct chain *c, struct chain_shard *s);
bool shard_is_quiet(
    const struct chain_shard *s); /* a tick would do nothing, unless the disk hangs */
bool shard_is_insync(const struct chain_shard *s);
/* A leaving member still takes part in writes. It refuses reads, and reports that to the leader. */
bool shard_is_leaving(const struct chain_shard *s);
bool shard_is_last(const struct chain_shard *s); /* the last in-sync member: source of resyncs */
bool shard_is_syncing(const struct chain_shard *s);
bool shard_lacks_copies(
    const struct chain_shard *s); /* too few are in sync; false in a mere move */
uint32_t shard_predecessor(const struct chain_shard *s); /* 0: none */
void shard_set_view(struct chain *c, const struct chain_shard_view *view);
void shard_lose_place(struct chain *c, struct chain_shard *s);
void shard_tick(struct chain *c, struct chain_shard *s);
void shard_free(struct chain *c, struct chain_shard *s);
void shard_fence_lift(struct chain *c, struct chain_shard *s);

/* proof.c: the authority after a full restart */
/* Takes the marks of a new view, after its members. */
void proof_set(struct chain_shard *s, struct shard_proof proof);
/* Whether a chunk is compared with the witnesses when it is loaded. */
bool proof_asks(const struct chain_shard *s);
void proof_load(struct chain *c, struct chain_chunk *k);
/* Call it before an acknowledgement. True: a slot outside the in-sync set is still marked complete,
 * so the acknowledgement must wait for the next epoch. Asks the leader to clear the mark. */
bool proof_holds_acks(struct chain *c, struct chain_shard *s);
/* Whether a client's sync must give the chunk a new version. */
bool proof_versions_sync(const struct chain_chunk *k);
/* True if client writes wait until the witnesses have been compared. */
bool proof_is_urgent(const struct chain_shard *s);
/* One chunk of a walk with a witness; NULL = that side has none. True: it must be loaded. */
bool proof_look(struct chain *c, const struct resync *job, const struct chain_inventory *own,
                const struct chain_inventory *peer);
/* A walk with a witness has ended. */
void proof_walked(struct chain *c, struct resync *job);
void proof_tick(struct chain *c, struct chain_shard *s);

/* entry.c: requests */
void entry_client(struct chain *c, const struct chain_event *event);
void entry_chain_op(struct chain *c, const struct chain_event *event);
void entry_read(struct chain *c, const struct chain_event *event);
void entry_delete(struct chain *c, const struct chain_event *event);
void entry_op(struct chain *c,
              struct chain_op *take_op); /* checks and queues it; also after a hold */

/* order.c: one chunk's queue */
/* Advances the chunk as far as possible: loads, accepts, stores, replies, and runs its copies. */
void chunk_run(struct chain *c, struct chain_chunk *k);
void chunk_fail_pending(struct chain *c, struct chain_chunk *k, int status);
void chunk_fail_arrivals(struct chain *c, struct chain_chunk *k, int status);
void chunk_store_done(struct chain *c, const struct chain_action *a, const struct chain_done *done);
void chunk_exclusive_done(struct chain *c, const struct chain_action *a,
                          const struct chain_done *done);
/* Reloads the chunk's state from the store after an unexpected error. Does nothing while a load or
 * a change is pending. */
void chunk_look(struct chain *c, struct chain_chunk *k);
void chunk_load_done(struct chain *c, const struct chain_action *a, const struct chain_done *done);
bool chunk_store_is_idle(const struct chain_chunk *k);
void chunk_delete_local(struct chain *c, struct chain_chunk *k, struct chain_op *take_op);
/* Deletes the local copy after -ERR_STALE_HANDLE from a peer or from the store. */
void chunk_bury(struct chain *c, struct chain_chunk *k);
/* The version of the chunk's next change. Its seq is above `seq_min`, and no peer has it. */
struct chunk_version chunk_next_version(const struct chain_chunk *k, uint64_t seq_min);

/* accept.c */
/* Orders, answers or refuses a request that has reached the front of the chunk's queue. */
void op_accept(struct chain *c, struct chain_chunk *k, struct chain_op *take_op);

/* send.c: successors */
/* True if all awaited successors have acknowledged the op. */
bool op_remote_is_done(const struct chain_shard *s, const struct chain_op *op);
void op_forward(struct chain *c, struct chain_chunk *k, struct chain_op *op);
/* Resend the ops of a chunk, or of a shard, that the member has not acknowledged. */
void chunk_resend(struct chain *c, struct chain_chunk *k, unsigned member);
void shard_resend(struct chain *c, struct chain_shard *s, unsigned member);
void forward_done(struct chain *c, const struct chain_action *a, const struct chain_done *done);
/* Stops forwarding to the member for retry_ms, or until its link is up again. */
void member_hold_off(struct chain *c, struct chain_shard *s, unsigned member);
/* Reports on the member to the leader. members_tick repeats that until the next epoch. */
void member_report(struct chain *c, struct chain_shard *s, unsigned member,
                   enum shard_report_kind kind);
/* Reports the member out of sync. `cause` is for the log: the error of its store or its reply,
 * -ERR_TIMEOUT if the local disk hangs, -ERR_STALE if a finished resync is no longer valid. */
void member_accuse(struct chain *c, struct chain_shard *s, unsigned member, int cause);
void members_tick(struct chain *c, struct chain_shard *s);
void members_link_up(struct chain *c, uint32_t target);

/* read.c */
void chain_read_start(struct chain *c, struct chain_shard *s, struct chain_op *take_op);
void read_place(struct chain *c, struct chain_shard *s, struct chain_chunk *k,
                struct chain_op *take_op);
/* Starts the parked reads whose earlier ops are stored now. */
void reads_unpark(struct chain *c, struct chain_chunk *k);
void read_done(struct chain *c, const struct chain_action *a, const struct chain_done *done);
/* Answers the finished reads whose version is acknowledged now. */
void reads_settle(struct chain *c, struct chain_chunk *k);
void reads_fail(struct chain *c, struct chain_chunk *k, int status);

/* resync.c: one syncing member of one shard, seen from its source */
enum resync_state {
    RESYNC_WAITING, /* for a free place among the jobs, or for retry_at_ms */
    RESYNC_LISTING, /* both inventories of the next batch are being fetched */
    RESYNC_COPYING,
    RESYNC_FLUSHING, /* all is copied; waits for the target's flush and outstanding acks */
    RESYNC_REPORTED
};

struct redo {
    struct list node;
    struct chunk_id id;
    int64_t not_before_ms;
};

struct chunk_copy;

struct resync {
    struct chain_shard *shard;
    unsigned member;
    bool compares;    /* with a witness: the walk loads chunks here, and nothing is sent */
    bool is_compared; /* that has ended; the job waits for the next epoch */
    uint64_t serial;  /* changes with each start: answers of earlier starts are ignored */
    enum resync_state state;
    struct list queue_node; /* in chain.queued_jobs; only while WAITING */
    int64_t retry_at_ms;
    bool walked;            /* the inventories are through */
    bool started;           /* `cursor` is valid: chunks up to it are covered */
    struct chunk_id cursor; /* covered up to here, except those in redo or being copied */
    struct chunk_id window; /* last id of the present batch; valid while COPYING and !window_end */
    struct chunk_id verified; /* the highest cursor of any start */
    bool window_end;          /* the batch reaches the end of both inventories */
    struct chain_inventory *own, *peer;
    uint32_t own_count, peer_count, own_next, peer_next;
    bool own_end, peer_end, own_listed, peer_listed;
    struct map redo_map;
    struct list redo;
    struct chunk_copy *copies[RESYNC_CHUNKS_MAX];
    unsigned copy_count;
    uint64_t outstanding; /* forwards of this start that have not ended */
    bool flushed;
    bool flush_gives_way; /* counted in chain.pace */
};

void resync_start_jobs(struct chain *c, struct chain_shard *s); /* after a new view */
void resync_stop_jobs(struct chain *c, struct chain_shard *s);
void resync_restart(struct chain *c, struct resync *job);
void resync_run(struct chain *c, struct resync *job);
void resync_run_all(struct chain *c, struct chain_shard *s); /* all jobs that can */
void resync_begin_queued(struct chain *c);                   /* as far as there are places */
void resync_tick(struct chain *c, struct chain_shard *s);
/* Has the job examine the chunk again after `delay_ms`. A job that is in its final flush, or whose
 * redo list is full, restarts instead. After REPORT_SYNCED the member is accused. */
void resync_redo(struct chain *c, struct resync *job, const struct chunk_id *id, int64_t delay_ms);
void resync_done(struct chain *c, const struct chain_action *a, const struct chain_done *done);
/* True if the job is done with this chunk, so that its ops must be forwarded to the member. */
bool resync_covers(const struct resync *job, const struct chunk_id *id);
bool resync_is_active(const struct resync *job);
bool resync_gives_way(const struct chain *c, const struct resync *job); /* to clients, now */
/* An op of this chunk was accepted: it will be forwarded, or the job must look at the chunk later.
 * `creates`: the chunk did not exist before. */
void resync_touch(struct chain *c, struct chain_chunk *k, const struct chain_op *op, bool creates);
/* The chunk is deleted locally. `is_queued`: by the leader's queue, which tells each member. */
void resync_touch_deleted(struct chain *c, struct chain_chunk *k, bool is_queued);

/* resync_copy.c: one chunk to one syncing member */
enum copy_state {
    /* Waits until the chunk's state is loaded. Next is LISTING; or RUNNING if the chunk does not
     * exist here; or FINISHING if it is sent in one message. */
    COPY_LOADING,
    /* Repairs bad local blocks from the peer, at most once. Next is LOADING. */
    COPY_HEALING,
    /* Waits for the CRC lists of both sides. Next is RUNNING, or HEALING. */
    COPY_LISTING,
    /* Sends dirty blocks, the last of them with the chunk locked. Next is FINISHING. */
    COPY_RUNNING,
    /* Waits until the peer has stored the version, and then ends. Returns to RUNNING if the lock
     * has timed out, and to LOADING if the chunk could not be sent in one message. */
    COPY_FINISHING
};

struct chunk_copy {
    struct list node; /* in chunk_state.copies */
    struct resync *job;
    struct chain_chunk *chunk;
    uint64_t serial;
    enum copy_state state;
    bool locked;
    int64_t locked_at_ms;
    int64_t relock_ms;       /* after a lock that took too long, the next waits until then; or 0 */
    unsigned lock_doublings; /* of resync_lock_ms, for its next lock */
    struct list pace_node;   /* in chain.pace.waiting */
    bool granted;            /* pace.c allows it one run, or the lock */
    bool healed;             /* the peers were asked for this chunk's bad blocks */
    bool own_known, peer_known;
    uint32_t *own_crcs, *peer_crcs;
    uint32_t own_count, peer_count;
    struct chunk_version peer_version; /* as it came with its CRCs */
    uint32_t whole_blocks;    /* not 0: a new, short chunk of so many blocks, sent in one message */
    uint32_t truncated_block; /* the lowest truncation before both CRC lists were known */
    uint32_t grown_count;     /* the end, in blocks, of the writes during this copy */
    uint64_t written_blocks;  /* by the writes during this copy */
    unsigned inflight;        /* runs and FINISH in flight */
    unsigned yielding;        /* of these, counted in chain.pace too */
    uint32_t repaired_blocks; /* blocks of the failed runs that were given to a repair */
    uint32_t dirty_count, comparable_count;
    uint64_t dirty[CHUNK_BLOCK_COUNT / 64];
    uint64_t comparable[CHUNK_BLOCK_COUNT / 64]; /* dirty ones that the peer may have already */
    uint64_t sending[CHUNK_BLOCK_COUNT / 64];    /* in flight; two sends could swap their order */
};

/* resync_dirty.c. Ranges are of blocks, from `first` up to `end`. */
void copy_mark_dirty(struct chunk_copy *copy, uint32_t first, uint32_t end);
/* The largest length, in blocks, that the chunk is known to have had on either side. */
uint32_t copy_blocks_known(const struct chunk_copy *copy);
/* Marks each block that is written on either side, once both CRC lists are known. */
void copy_mark_written(struct chunk_copy *copy);
/* Sets or clears the mark of bytes that are being read, repaired or sent. */
void copy_set_sending(struct chunk_copy *copy, uint32_t offset, uint32_t length, bool is_sending);
/* Finds the first *due* block: one that is dirty, and not in flight. */
bool copy_has_due(const struct chunk_copy *copy, uint32_t *ret_first);
bool copy_is_comparable(const struct chunk_copy *copy, uint32_t block);
void copy_clear_dirty(struct chunk_copy *copy);
/* Takes consecutive due blocks off the dirty ones: all comparable, or none. Returns their end. */
uint32_t copy_take_run(struct chunk_copy *copy, uint32_t first, uint32_t blocks_max);

/* Starts to copy a chunk. `new_length`: its length if the target's inventory lacked it, else 0.
 * False: not possible now; the caller retries later. */
bool copy_start(struct chain *c, struct resync *job, const struct chunk_id *id,
                uint32_t new_length);
void resync_copy_run(struct chain *c, struct chunk_copy *copy);
void chunk_copy_destroy(struct chain *c, struct chunk_copy *copy);
void copy_abandon(struct chain *c, struct chunk_copy *copy, int64_t delay_ms); /* to be redone */
/* Marks the blocks that the op changes, so that the copy sends them. */
void copy_mark(struct chunk_copy *copy, const struct chain_op *op);
void copy_done(struct chain *c, const struct chain_action *a, const struct chain_done *done);
void copies_run(struct chain *c, struct chain_chunk *k);
void resync_copies_tick(struct chain *c, struct resync *job);

/* pace.c: the rate limit of resyncs, and their pauses for clients */
enum { GENTLE_MS = 10000 }; /* how long a target remembers its last client */
void pace_set(struct chain *c, uint64_t rate);
/* True: the copy may send a run now, or take the lock. False: it is run again when it may. */
bool pace_grants(struct chain *c, struct chunk_copy *copy);
void pace_take(struct chain *c, uint32_t bytes);
/* A run or final flush that yielded has ended. */
void pace_end_run(struct chain *c, const struct chain_action *a, const struct chain_done *done);
/* At the end of each action. */
void pace_measure(struct chain *c, const struct chain_action *a, const struct chain_done *done);
void pace_serve(struct chain *c); /* at the end of a step: runs the copies that may go now */

/* resync_target.c: the other end */
void target_request(struct chain *c, const struct chain_event *event);

/* Shorthand for versions and ids. */
static inline bool version_equal(struct chunk_version a, struct chunk_version b)
{
    return a.epoch == b.epoch && a.seq == b.seq;
}
static inline int version_compare(struct chunk_version a, struct chunk_version b)
{
    return chunk_version_compare(&a, &b);
}
static inline bool version_is_zero(struct chunk_version v)
{
    return v.epoch == 0 && v.seq == 0;
}
static inline struct slice chunk_key(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}
static inline uint16_t member_bit(unsigned member)
{
    return (uint16_t)(1u << member);
}

#endif

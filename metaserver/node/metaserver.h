/* The state of one metaserver, and the functions that the files of this directory share. They sit
 * between the daemon, which dispatches requests, and the Raft driver and the replicated state
 * (metaserver/fs). All run on the loop, unless their comment says otherwise.
 *
 *   leader.c      leadership and readiness       propose.c     from request to log entry to reply
 *   apply.c       applies committed entries      queries.c     answers queries on all cores
 *   sessions.c    keep-alives and expiry         tickets.c     the leader's own read delegations
 *   leasing.c     metadata leases                locks.c       requests that wait for a lock
 *   checkpoint.c  checkpoints, log trimming      space.c       free space on the disk
 *   state_hash.c  compares the members' states   database_*.c  damage of the database
 *
 * Fields marked "leader" are not replicated, and last for one term. A new leader rebuilds them from
 * keep-alives and heartbeats. The daemon calls the *_tick functions every META_TICK_MS. */
#ifndef CAIRN_METASERVER_NODE_METASERVER_H
#define CAIRN_METASERVER_NODE_METASERVER_H

#include "common/base/map.h"
#include "common/net/loop.h"
#include "common/net/rpc_server.h"
#include "metaserver/store/checkpoint_store.h"
#include "metaserver/fs/fs.h"
#include "metaserver/store/log_gather.h"
#include "metaserver/store/log_store.h"
#include "metaserver/node/options.h"
#include "metaserver/node/queries.h"
#include "metaserver/driver/raft_driver.h"
#include "metaserver/store/member_file.h"

/* In the data directory: says whether the database may be trusted. */
#define META_MARK_NAME "database.state"

enum {
    LEASE_MARGIN_MS = 500,
    SUSPECT_MS = 1500,
    META_TICK_MS = 100,
    META_TICK_COUNTS_MS = 300, /* at most this much of a gap between ticks counts as silence */
    META_APPLY_MAX = RAFT_DRIVER_APPLY_MAX, /* entries of one transaction */
};

struct plan;
struct planner;
struct trial;
struct session_state;
struct allowed_list;
struct private_block;
struct deleg_table;
struct leases;
struct quotas;
struct meta_results;
struct target_heard;
struct garbage;
struct expiry;
struct checkpointer;
struct fsck;
struct space;
struct writeback;
struct dumper;
struct bootstrap;
struct jobs;
struct copies;

struct metaserver {
    struct metaserver_options options;
    struct uuid cluster;
    struct tls *tls; /* of the cluster's key */
    enum net_encrypt encrypt;
    struct rpc_identity identity;
    struct loop *loop;
    struct log_store *log;
    struct log_recovery recovery;
    struct log_gather gathered; /* the log's entries, until raft has taken them */
    struct checkpoint_store *checkpoints;
    struct checkpoint_id checkpoint; /* the newest good one */
    struct raft_config config;       /* at the start: in force at `checkpoint` */
    bool is_built_anew; /* this process has rebuilt the database from checkpoint or log */
    struct member_file member;
    struct fs *fs;
    struct fs_view *view; /* the state at the last commit; use meta_view */
    unsigned uncommitted; /* entries of the open transaction; 0 = none is open */
    bool is_answer_sent;  /* the open transaction's replies have left; commit it now */
    struct loop_defer commit_hook;
    struct queries *queries;
    char *database; /* directory */
    struct meta_results *results;
    struct raft_driver *driver;         /* NULL until bootstrap.c has decided to found or join */
    struct bootstrap *bootstrap;        /* NULL after that decision */
    struct raft_config peers;           /* the option `peers`, parsed */
    char address[RAFT_ADDRESS_MAX + 1]; /* of this node, as far as the options say */
    struct rpc_server *server;
    struct loop_timer tick;
    uint64_t ticked_ms; /* time of the last tick */

    bool is_leader;
    bool is_stopping;       /* asked to end; hands leadership over first */
    bool is_ready_asked;    /* the read that makes this leader ready is under way */
    bool is_init_under_way; /* cluster_init is proposed, and not applied yet */
    struct loop_timer stop_timer;
    uint64_t leader_term;
    uint64_t leader_ready_ms; /* when all entries of earlier terms were applied; 0 = not yet */
    int64_t last_time_ns;     /* the last result of meta_time_ns */

    /* state_hash.c: the index of the last hash that was proposed, that of the last hash that was
     * sent to the peers, and when it was sent; 0 = none. */
    uint64_t hash_told, hash_said, hash_said_ms;
    bool is_difference_told;
    struct hash_heard {
        uint32_t node; /* 0 = free */
        uint64_t index, hash, heard_ms;
    } hashes[RAFT_MEMBERS_MAX];

    struct list proposals; /* requests that wait for their entry to be applied */
    struct list commands;  /* the leader's commands that wait for recalls */
    struct leases *leases; /* leader: metadata leases; NULL = not ready */
    struct loop_defer leasing_hook;
    struct map sessions;             /* leader: id -> struct session_state */
    struct wire_load client_load;    /* leader: of all sessions in this term */
    uint64_t allowlist_index;        /* leader: the last entry by which a session began or ended */
    struct allowed_list *allowlist;  /* leader: of allowlist.c; NULL until it is needed */
    struct list lock_waits;          /* leader: of locks.c */
    struct deleg_table *deleg_table; /* delegations and open files; with `leases` */
    struct list waiting_claims, expired; /* of delegs.c */
    bool awaits_sure;                    /* grants of delegations wait for a Raft read */
    bool is_data_ample;                  /* the chunkservers have ample space */
    struct map privates; /* of private_inodes.c: block of inode numbers -> session, as a pointer */
    struct list private_waiters;
    uint64_t private_ends;    /* counts releases of private inodes, and ends of their blocks */
    uint64_t session_lost_ms; /* when a session may last have been lost; 0 = never */
    /* sums.c: a step is proposed; the sums were incomplete at the last check. */
    bool is_counting, was_counting;
    bool is_sweeping;      /* sweep.c: a step is proposed */
    struct quotas *quotas; /* leader: of quotas.c; NULL = not ready */
    struct map tickets;    /* leader: inode -> struct ticket */
    struct map heard;      /* leader: target -> struct target_heard */
    struct planner *planner;
    struct plan *plan;
    struct trial *trial; /* slow.c: the running probe, or NULL; and when the last one began */
    uint64_t tried_ms;
    struct jobs *jobs;
    struct copies *copies;
    unsigned commands_under_way; /* of the planner */
    struct {
        uint64_t look_at_ms, news_at_ms;
        unsigned under_way; /* commands */
    } returns;
    uint64_t plan_at_ms, moving_until_ms;
    struct garbage *garbage;
    struct expiry *expiry;
    struct checkpointer *checkpointer;
    struct fsck *fsck;
    struct space *space;
    struct writeback *writeback;
    struct dumper *dumper;
};

/* ---- leader.c ---- */
/* True if this node leads, and has applied all entries of earlier terms. Only then may it serve
 * requests and plan. */
bool meta_is_ready(const struct metaserver *m);
/* The index of the last applied entry. */
uint64_t meta_applied(const struct metaserver *m);
/* Checks the log position that a client or chunkserver has last seen. False if this log never had
 * that entry, or has another one at its index. The metadata was then rolled back, and the sender's
 * numbers and versions are void (D4). A position that is trimmed from the log passes, unless it is
 * older than the last restore. Term 0 passes: the sender has seen nothing yet. */
bool meta_has_been_at(struct metaserver *m, uint64_t term, uint64_t index);
/* Replies -ERR_NOT_LEADER, with the leader's address if it is known. */
void meta_refuse(struct metaserver *m, struct rpc_request *take_request);
/* Calls `fn` once Raft has confirmed that this node leads, and all entries committed so far are
 * applied. If that fails, replies with an error. Use it when raft_driver_may_read is false: it
 * takes milliseconds. A refusal would make the client search for another leader, and hold up all
 * its other calls meanwhile. */
typedef void meta_request_fn(struct metaserver *m, struct rpc_request *take_request);
void meta_await_sure(struct metaserver *m, struct rpc_request *take_request, meta_request_fn *fn);

/* ---- database_mark.c ---- */
/* A read-only descriptor, which the caller closes; or -1 with errno. Any thread. */
int meta_open_database_file(const struct metaserver *m);
/* True if the database holds what the last process wrote to it. May read the whole file. */
bool meta_may_trust_database(const struct metaserver *m);
/* Writes the mark; it is durable on success. `word` is "open" or "building". */
int meta_mark_database(const struct metaserver *m, const char *word, struct err_text *why);
/* Call it after closing the database. Flushes the file, and marks it as trusted for the next start.
 * If the flush fails, removes the mark. */
void meta_vouch_for_database(const struct metaserver *m);

/* ---- database_writeback.c ---- */
struct writeback *writeback_create(const struct metaserver *m);
/* NULL is allowed. False: a write has failed, so the database must not be marked as trusted. */
bool writeback_destroy(struct writeback *w);
/* Starts to write the database's dirty pages out on a worker, if that is due. */
void writeback_tick(struct metaserver *m);

/* ---- database_fault.c ---- */
/* From now on, damage of the database ends the process with a message. Call it before meta_open, on
 * the loop's thread, after the loop has blocked the signals that it watches. `data` is the data
 * directory. `argv` must stay valid. */
void meta_catch_faults(const char *data, char **argv);
/* Sets whether the process restarts itself after damage. By default it exits with status 3. */
void meta_restart_by_damage(bool may_restart);
/* Makes the next start rebuild the database. For a process that is about to end. Any thread. */
void meta_distrust_database(void);
/* Restarts or ends the process because the database is damaged. The next start rebuilds the
 * database. Any thread; does not return. */
void meta_end_by_damage(void);
/* Calls meta_end_by_damage if a request's `status` is -ERR_CORRUPT, unless this process has rebuilt
 * the database. Then the fault is in checkpoint or log too, and restarts would never end. */
void meta_note_status(const struct metaserver *m, int status);

/* ---- apply.c ---- */
void meta_apply_init(struct metaserver *m);
int meta_apply(void *arg, uint64_t first, uint64_t last); /* as raft_driver_ops.apply */
/* Commits the open database transaction, so that views see all applied entries. Call it before
 * another thread reads the state. Cheap if no transaction is open. -ERR_NO_SPACE: the entries since
 * the last commit are rolled back, and are applied again later. */
int meta_commit(struct metaserver *m);
/* Commits, and returns the loop's view of the state. If the commit fails for lack of space, the
 * view shows the previous commit. */
struct fs_view *meta_view(struct metaserver *m);

/* ---- state_hash.c ---- */
/* Sends this node's state hash to its peers. The leader also compares theirs. */
void hashes_tick(struct metaserver *m);
/* Records a peer's state hash. There is no reply. */
void hashes_on_report(struct metaserver *m, struct rpc_request *take_request);
/* Aborts the process, whose state differs from the others'. The next start rebuilds the state. */
_Noreturn void meta_end_diverged(const struct metaserver *m, uint64_t index);

/* ---- propose.c ---- */
/* Recalls conflicting leases, proposes the request, and replies when its entry is applied. If space
 * is lacking (space_refusal), refuses it as meta_refuse_change does. */
void meta_propose_request(struct metaserver *m, struct rpc_request *take_request);
/* The same, with the steps of one kind of request. Each may be NULL; the struct must stay valid. */
struct change_steps {
    /* The last check, after the recalls. If it pins a file, it sets *ret_pinned to that inode,
     * which is unpinned when the request ends. */
    int (*check)(struct metaserver *m, const struct rpc_request *request, uint64_t *ret_pinned,
                 struct err_text *why);
    /* The change has succeeded in the term in which it came, and `reply` is about to leave. */
    void (*applied)(struct metaserver *m, struct rpc_request *request, struct slice reply);
    bool is_batch; /* of write-behind: it may take several log entries */
};
void meta_propose_with(struct metaserver *m, struct rpc_request *take_request,
                       const struct change_steps *steps);
/* Refuses a change with `status`. But a resent change that has already taken effect gets its first
 * reply (R22), and -ERR_BUSY while the leader cannot tell. */
void meta_refuse_change(struct metaserver *m, struct rpc_request *take_request, int status,
                        const char *detail);
/* The term has ended. Ends the changes that still waited for recalls and were not proposed. */
void meta_refuse_waiting(struct metaserver *m);
/* Wall-clock time for log entries and files. Each result is above the last, also when the clock is
 * set back (R25). */
int64_t meta_time_ns(struct metaserver *m);
/* Proposes a command of the leader itself. `done` gets its result, and may be NULL. -ERR_CLOSED:
 * the term has ended, and the next leader may still commit the command. */
typedef void meta_command_fn(struct metaserver *m, void *arg, int status);
void meta_propose_command(struct metaserver *m, struct wire_message message, meta_command_fn *done,
                          void *arg);
/* True if a proposed unlink or rename may remove the inode's last name. */
bool meta_removes(const struct metaserver *m, uint64_t inode);
/* True if a request with this code waits for recalls, or for its entry to be applied. */
bool meta_is_proposed(const struct metaserver *m, uint16_t code);
/* True if a write-behind batch (meta_many) of the session is proposed, and not applied yet. */
bool meta_is_told(const struct metaserver *m, uint64_t session);
/* Keeps a copy of an applied entry's result, for the reply to its proposal. */
void meta_note_result(struct metaserver *m, uint64_t index, const struct fs_result *result);
/* Drops the kept results, and begins a batch of at most META_APPLY_MAX entries at `first`. */
void meta_begin_results(struct metaserver *m, uint64_t first);
struct meta_results *meta_results_create(void);
void meta_results_destroy(struct meta_results *r); /* NULL is allowed */

/* ---- sessions.c, session_files.c ---- */
void sessions_start(struct metaserver *m); /* a new term as leader */
void sessions_stop(struct metaserver *m);
void sessions_tick(struct metaserver *m);
/* The leader was stalled for `ms`. That time does not count as silence of any session. */
void sessions_excuse(struct metaserver *m, uint64_t ms);
/* Removes a session. `is_lost`: its client has not closed it, and may have writes in flight. */
void sessions_ended(struct metaserver *m, uint64_t session, bool is_lost);
/* The client at the other end has closed this connection. */
void sessions_disconnected(struct metaserver *m, uint64_t connection);
/* Records a sign of life. */
void sessions_heard(struct metaserver *m, uint64_t session);
/* During a key change: the number of sessions whose client key is still the old one. */
unsigned sessions_behind(const struct metaserver *m);
/* Handles a keep-alive. Holds it for up to a second, and replies earlier if there is a recall. */
void sessions_on_alive(struct metaserver *m, struct rpc_request *take_request);
/* Replies now to the session's held keep-alive, if there is one. */
void sessions_answer(struct metaserver *m, uint64_t session);
/* The session has closed a file. The next tick releases the orphans that it no longer has open. */
void sessions_closed(struct metaserver *m, uint64_t session);
/* Appends the sessions other than `except` that may have the inode open: u64 each, at most
 * FS_HOLDERS_MAX. */
void sessions_holders(struct metaserver *m, uint64_t inode, uint64_t except, struct bytes *out);
/* True if a session that may write this file has not told this leader what it has open. */
bool sessions_may_write_unreported(const struct metaserver *m, uint64_t inode);
/* An inode has become an orphan. The next tick releases the holds of sessions that turn out not to
 * have it open. */
void sessions_orphaned(struct metaserver *m);
/* Call it when the session has the file open. Proposes a hold, and returns true, if the file needs
 * one (fs_lacks_hold). Without it, a purge of the trash would free the open file (T7). */
bool sessions_hold_trashed(struct metaserver *m, uint64_t session, uint64_t inode);
/* False if the request names a session of another client (S9). An unknown session passes: the
 * operation itself deals with that. */
bool sessions_may_use(const struct metaserver *m, const struct rpc_request *request);
bool sessions_exists(const struct metaserver *m, uint64_t session);
/* False if the inode is outside the session's export. */
bool sessions_can_reach(const struct metaserver *m, uint64_t session, uint64_t inode);
/* Fills in what the keep-alives of `info->session` have reported. The texts are borrowed from the
 * session. */
void sessions_describe(const struct metaserver *m, struct rec_session_info *info);
/* Fills in the client whose clock is farthest from ours, and the one that others have waited for
 * longest. */
void sessions_report_worst(const struct metaserver *m, struct msg_status_r *status);
/* These handle session_open and session_close. */
void sessions_on_open(struct metaserver *m, struct rpc_request *take_request);
void sessions_on_close(struct metaserver *m, struct rpc_request *take_request);
/* The session's private inodes; NULL if there is no such session. */
struct private_block *sessions_private(const struct metaserver *m, uint64_t session);
/* The rights and export root of the session that the request names. False: no such session. */
bool sessions_rights(const struct metaserver *m, const struct rpc_request *request,
                     uint8_t *ret_rights, uint64_t *ret_root);
/* Another client waits for a lock or for private inodes of this session. Expires the session if it
 * is silent, or stuck (deleg_table_is_stuck) since the recall at `since_ms`. With `since_ms` 0,
 * only silence counts. */
void sessions_want(struct metaserver *m, uint64_t session, uint64_t since_ms);
/* True until a mount has returned the delegations of the last leader. */
bool sessions_is_unknown(const struct metaserver *m, uint64_t session);
/* True of a mount that has been silent for longer than its leases last, and whose delegations this
 * leader knows. */
bool sessions_is_asleep(const struct metaserver *m, uint64_t session);
/* The operator has removed a client. Ends all its sessions as lost. */
void sessions_client_ended(struct metaserver *m, const struct uuid *client);
/* True if the session has echoed its lease number on this connection, and holds no delegation under
 * an older one. */
bool sessions_take_delegs(const struct metaserver *m, uint64_t session, uint64_t connection);
/* False if the session's client has too many files open or delegated. The leader then asks that
 * client's largest session to return what it only caches, and ends it if the number keeps
 * growing. */
bool sessions_may_open_more(struct metaserver *m, uint64_t session);
/* -ERR_BUSY if the file is new to the session, and sessions_may_open_more is false. */
int sessions_check_open(struct metaserver *m, uint64_t session, uint64_t inode,
                        struct err_text *why);
/* True if the session takes no delegations. */
bool sessions_is_tool(const struct metaserver *m, uint64_t session);

/* ---- locks.c ---- */
/* Proposes a lock request, or refuses it with -ERR_LOCKED if it conflicts. */
void locks_on_lock(struct metaserver *m, struct rpc_request *take_request);
/* Handles meta_lock_find. If that wants to wait, replies when no lock conflicts. */
void locks_on_find(struct metaserver *m, struct rpc_request *take_request);
/* A lock of the inode was released, so its waiters are checked again. 0 = of any inode. */
void locks_freed(struct metaserver *m, uint64_t inode);
/* Replies to waiters whose lock is free. leasing.c calls it with its other work. */
void locks_go_on(struct metaserver *m);
void locks_session_ended(struct metaserver *m, uint64_t session);
void locks_stop(struct metaserver *m); /* the term has ended */

/* ---- tickets.c ---- */
/* Takes the file's ticket, a read delegation of the leader, before a command about the file is
 * proposed. No client writes to the file until tickets_end. -ERR_BUSY: a mount may be writing, or
 * waits to; try again. -ERR_FILE_OPEN: a tool has the file open for writing. */
int tickets_take(struct metaserver *m, uint64_t inode);
/* That command has ended. Do not call it for a ticket of an earlier term as leader. */
void tickets_end(struct metaserver *m, uint64_t inode);
/* Keeps a taken ticket beyond tickets_end, while the file's chunks are copied. It lasts until
 * tickets_void, or until a client wants to write. */
void tickets_keep(struct metaserver *m, uint64_t inode);
void tickets_void(struct metaserver *m, uint64_t inode);
/* True if the ticket is kept, and no client has wanted to write since it was taken. */
bool tickets_is_undisturbed(const struct metaserver *m, uint64_t inode);
/* True between tickets_take and tickets_end. */
bool tickets_is_changing(const struct metaserver *m, uint64_t inode);
/* A client wants to write. Gives up the ticket as soon as no command uses it. */
void tickets_wanted(struct metaserver *m, uint64_t inode);
void tickets_stop(struct metaserver *m); /* the term has ended */
/* A request that took the ticket has ended with `status`. */
void tickets_answered(struct metaserver *m, uint64_t taken, int status);
/* ---- sums.c ---- */
/* After an upgrade from level 1: proposes the next step of counting the sums. */
void sums_tick(struct metaserver *m);

/* ---- sweep.c ---- */
/* Proposes the next step of sweeping leftovers, if there are any. */
void sweep_tick(struct metaserver *m);

/* ---- checkpoint.c ---- */
struct checkpointer *checkpointer_create(struct metaserver *m);
void checkpointer_destroy(struct checkpointer *c); /* cancels a running checkpoint */
/* Cancels a running checkpoint, and waits until the worker has released the database. */
void checkpointer_cancel(struct metaserver *m);
/* The newest checkpoint was damaged and is removed. Makes another one due. */
void checkpointer_force(struct metaserver *m);
void checkpointer_tick(struct metaserver *m);
/* Handles a request for a checkpoint. Replies when one covers all entries applied so far. */
void checkpointer_on_request(struct metaserver *m, struct rpc_request *take_request);
/* There is free space again. Retries a failed checkpoint at the next tick. */
void checkpointer_hurry(struct metaserver *m);
struct checkpoint_figures {
    uint64_t index, age_ms; /* age UINT64_MAX = none on disk */
    uint32_t took_ms;
    const char *error; /* "" = the last one succeeded */
};
void checkpointer_figures(const struct metaserver *m, struct checkpoint_figures *ret_figures);

/* ---- space.c ---- */
struct space *space_create(struct metaserver *m);
void space_destroy(struct space *s); /* NULL is allowed */
void space_tick(struct metaserver *m);
/* Records a peer's free space and clock. There is no reply. */
void space_on_report(struct metaserver *m, struct rpc_request *take_request);
/* Returns 0 if there is space to propose a change with this code, or else -ERR_NO_SPACE. -ERR_BUSY
 * instead for a write-behind batch, and while the leadership goes to a metaserver with free space.
 * `session` asks for the change; 0 = the leader does. */
int space_refusal(const struct metaserver *m, uint64_t session, uint16_t code);
/* The level that decides which changes the leader refuses: its own, or a majority's if worse. */
enum space_level space_of_cluster(const struct metaserver *m);
/* Fills in the free space, release and clock skew of metaserver `id`. The texts are borrowed until
 * the caller returns to the loop. */
void space_fill(const struct metaserver *m, uint32_t id, struct rec_meta_status *ret);
/* True if this node's database has space for a batch of ordinary size. */
bool space_is_ample(const struct metaserver *m);
/* True if the leader and a majority have space for the write-behind queues of all clients. These
 * changes are already acknowledged to programs, so they must not be refused (L8). */
bool space_is_for_all(const struct metaserver *m);
/* True if `more_bytes` would bring the leader, or half of the voters, near SPACE_LOW. */
bool space_is_tight(const struct metaserver *m, uint64_t more_bytes);
/* The latest time that the wall clocks of this node and of a majority have reached; 0 = too few
 * have told theirs. */
int64_t space_agreed_time_ns(struct metaserver *m);

#endif

/* One metaserver at work on the replicated state: what the files of this directory share.
 * Everything lives on the loop's thread.
 *
 *   leader.c      is this the leader, and ready?  propose.c     envelopes, holders, answers
 *   apply.c       entries into the state          queries.c     queries on all cores
 *   sessions.c    who lives                       tickets.c     files whose chunks are being moved
 *   leasing.c     metadata leases                 locks.c       who waits for a lock
 *   checkpoint.c  checkpoints, log trimming       space.c       free space on the disk
 *   state_hash.c  do all have the same state?     database_*.c  may the database be trusted?
 *
 * The volatile parts (opens, heartbeats) belong to the leader's term and are rebuilt by what
 * clients and chunkservers tell a new one. */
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
    META_TICK_COUNTS_MS = 300, /* of the time between two ticks, when we wait for a sign of life */
    META_APPLY_MAX = RAFT_DRIVER_APPLY_MAX, /* entries of one transaction */
};

struct plan;
struct planner;
struct trial;
struct session_state;
struct allowed_list;
struct private_block;
struct claims;
struct leases;
struct quotas;
struct meta_results;
struct target_heard;
struct garbage;
struct expiry;
struct checkpointer;
struct fsck;
struct space;
struct dumper;
struct bootstrap;
struct jobs;
struct copies;
struct job_copies;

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
    bool is_built_anew; /* the database, by this process from a checkpoint or the log */
    struct member_file member;
    struct fs *fs;
    struct fs_view *view; /* the state as of the last commit: to be read through meta_view */
    unsigned uncommitted; /* entries of the open transaction; 0 = none is open */
    bool is_answer_sent;  /* the open transaction's: it may be committed */
    struct loop_defer commit_hook;
    struct queries *queries;
    char *database; /* directory */
    struct meta_results *results;
    struct raft_driver *driver;         /* NULL until it is known how to start: bootstrap.c */
    struct bootstrap *bootstrap;        /* NULL when that is known */
    struct raft_config peers;           /* of the option */
    char address[RAFT_ADDRESS_MAX + 1]; /* of this node, as far as the options say */
    struct rpc_server *server;
    struct loop_timer tick;
    uint64_t ticked_ms; /* the last one */

    bool is_leader;
    bool is_stopping;       /* asked to end; hands leadership over first */
    bool is_ready_asked;    /* the read that makes this leader ready is under way */
    bool is_init_under_way; /* cluster_init */
    struct loop_timer stop_timer;
    uint64_t leader_term;
    uint64_t leader_ready_ms; /* all entries of earlier terms are applied since; 0 = not yet */
    int64_t last_time_ns;     /* of commands: never goes back */

    /* Of state hashes: the index of the last one that was proposed, and of the last one that the
     * others were told; 0 = none. */
    uint64_t hash_told, hash_said, hash_said_ms;
    bool is_difference_told;
    struct hash_heard {
        uint32_t node; /* 0 = free */
        uint64_t index, hash, heard_ms;
    } hashes[RAFT_MEMBERS_MAX];

    struct list proposals; /* requests that wait for their entry to be applied */
    struct list commands;  /* the leader's commands that wait for recalls */
    struct leases *leases; /* leader: what clients keep; NULL = not ready */
    struct loop_defer leasing_hook;
    struct map sessions;            /* leader: id -> struct session_state */
    struct wire_load client_load;   /* leader: of all sessions in this term */
    uint64_t allowlist_index;       /* leader: the last entry by which a session began or ended */
    struct allowed_list *allowlist; /* leader: of allowlist.c; NULL until it is needed */
    struct list lock_waits;         /* leader: of locks.c */
    struct claims *claims;          /* delegations and open files; with `leases` */
    struct list waiting_claims, expired; /* of delegs.c */
    bool awaits_sure;                    /* delegations are granted when this read ends */
    bool is_data_ample;                  /* the chunkservers have ample space */
    struct map privates; /* of private_inodes.c: block of inode numbers -> session, as a pointer */
    struct list private_waiters;
    uint64_t private_ends;    /* counts releases of private inodes, and ends of their blocks */
    uint64_t session_lost_ms; /* when one may have ended last; 0 = none has */
    /* sums.c: a step is in the log; the last look found sums that were not complete. */
    bool is_counting, was_counting;
    bool is_sweeping;      /* sweep.c: a step is in the log */
    struct quotas *quotas; /* leader: of quotas.c; NULL = not ready */
    struct map tickets;    /* leader: inode -> struct ticket */
    /* A process of a chunkserver has registered. */
    void (*registered)(struct metaserver *m, uint32_t target,
                       const struct msg_target_register *ask);
    struct map heard; /* leader: target -> struct target_heard */
    struct planner *planner;
    struct plan *plan;
    struct trial *trial; /* NULL while nobody is tried; and when the last one began: slow.c */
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
    struct dumper *dumper;
};

/* ---- leader.c ---- */
/* This leader's state machine is complete: it may answer and plan. */
bool meta_is_ready(const struct metaserver *m);
/* The last entry that was applied. */
uint64_t meta_applied(const struct metaserver *m);
/* D4: false when this log has never had the entry that a client or chunkserver was told of, or has
 * another one in its place: the metadata was put back to an older state. What they know of numbers
 * and versions is void then. What was compacted away is believed, back to the last restore;
 * term 0: nothing was told yet. */
bool meta_has_been_at(struct metaserver *m, uint64_t term, uint64_t index);
void meta_refuse(struct metaserver *m, struct rpc_request *take_request);
/* Calls `fn` when it is sure that this node leads, and has applied all that was committed until
 * now. That is a matter of ms when raft_driver_may_read is false: who leads must not say that it
 * does not. Its client would look for another leader, and hold up all other calls until then. */
typedef void meta_request_fn(struct metaserver *m, struct rpc_request *take_request);
void meta_await_sure(struct metaserver *m, struct rpc_request *take_request, meta_request_fn *fn);

/* ---- database_mark.c ---- */
/* Whether the database that is there holds what the last process wrote to it. May read all of it.
 */
bool meta_may_trust_database(const struct metaserver *m);
/* Durable when it returns 0. `word`: "open" or "building". */
int meta_mark_database(const struct metaserver *m, const char *word, struct err_text *why);
/* It is closed: the next start may trust it, if all of it could be written. */
void meta_vouch_for_database(const struct metaserver *m);

/* ---- database_fault.c ---- */
/* Before meta_open, on the loop's thread, after it has blocked the signals that it watches: damage
 * of the database ends the process with a message. `data`: the directory. `argv` stays valid. */
void meta_catch_faults(const char *data, char **argv);
/* Whether the process then executes its program again. If not, as at first, it exits with 3. */
void meta_restart_by_damage(bool may_restart);
/* The next start rebuilds the database. For a process that ends; any thread. */
void meta_distrust_database(void);
/* Ends the process in that way, because the database holds what was never written to it; the next
 * start rebuilds it. Any thread; it does not return. */
void meta_end_by_damage(void);
/* The same, when `status` of a request is -ERR_CORRUPT; but not when this process has built the
 * database itself: then checkpoint and log say so, too, and it would never end. Loop. */
void meta_note_status(const struct metaserver *m, int status);

/* ---- apply.c ---- */
void meta_apply_init(struct metaserver *m);
int meta_apply(void *arg, uint64_t first, uint64_t last); /* as raft_driver_ops.apply */
/* Makes visible what was applied: before anybody else reads the state. Cheap when nothing was.
 * -ERR_NO_SPACE: there was no free space, and what had been applied since the last commit is taken
 * back. */
int meta_commit(struct metaserver *m);
/* The state as of the last applied entry; without free space as of the last commit. */
struct fs_view *meta_view(struct metaserver *m);

/* ---- state_hash.c ---- */
void hashes_tick(struct metaserver *m);
void hashes_on_told(struct metaserver *m, struct rpc_request *take_request);
/* Ends the process: its state is not that of the others. The next start rebuilds it. */
_Noreturn void meta_end_diverged(const struct metaserver *m, uint64_t index);

/* ---- propose.c ---- */
/* Proposes a client's request; the answer goes out when it is applied. Takes the request. While
 * there is no free space it is refused with -ERR_NO_SPACE, but not when it was done before: then it
 * gets its first answer (R22). */
void meta_propose_request(struct metaserver *m, struct rpc_request *take_request);
/* Refuses a change; one that was done before gets its first answer (R22). Takes the request. */
void meta_refuse_change(struct metaserver *m, struct rpc_request *take_request, int status,
                        const char *detail);
/* The term has ended. Ends the changes that still waited for recalls and were not proposed. */
void meta_refuse_waiting(struct metaserver *m);
/* Wall-clock time for names and files, never before what was used last (R25). */
int64_t meta_time_ns(struct metaserver *m);
/* Proposes a command of the leader's own. `done` may be NULL. */
typedef void meta_command_fn(struct metaserver *m, void *arg, int status);
void meta_propose_command(struct metaserver *m, uint16_t code, struct slice body,
                          meta_command_fn *done, void *arg);
/* A change that may take the inode's last name is under way. */
bool meta_removes(const struct metaserver *m, uint64_t inode);
/* A request with this code is on its way through the log. */
bool meta_is_proposed(const struct metaserver *m, uint16_t code);
/* Many changes of this session are in the log, and not applied yet. */
bool meta_is_told(const struct metaserver *m, uint64_t session);
/* The results of entries first .. first + META_APPLY_MAX - 1, for their proposals' completion. */
void meta_note_result(struct metaserver *m, uint64_t index, const struct fs_result *result);
void meta_begin_results(struct metaserver *m, uint64_t first);
struct meta_results *meta_results_create(void);
void meta_results_destroy(struct meta_results *r); /* NULL is allowed */

/* ---- limits.c ---- */
/* On a ready leader. False: the request would take more than its client may, and is answered. */
bool limits_admit(struct metaserver *m, struct rpc_request *request);

/* ---- sessions.c, session_files.c ---- */
void sessions_start(struct metaserver *m); /* a new term as leader */
void sessions_stop(struct metaserver *m);
void sessions_tick(struct metaserver *m);
/* So long nobody could be heard: it does not count as silence. */
void sessions_excuse(struct metaserver *m, uint64_t ms);
/* Opened in this term: it holds nothing yet. */
void sessions_begun(struct metaserver *m, uint64_t session);
/* `is_lost`: without a goodbye. */
void sessions_ended(struct metaserver *m, uint64_t session, bool is_lost);
/* The client at the other end has closed this connection. */
void sessions_disconnected(struct metaserver *m, uint64_t connection);
void sessions_heard(struct metaserver *m, uint64_t session);
/* How many with a client's key lack the new one, while it is changed. */
unsigned sessions_behind(const struct metaserver *m);
/* Keeps the request for up to a second, and replies earlier if there is a recall. */
void sessions_on_alive(struct metaserver *m, struct rpc_request *take_request);
/* Answers the keep-alive of this session that waits, if there is one. */
void sessions_answer(struct metaserver *m, uint64_t session);
/* It has said that it does not have some file open any more: if that has no name, it goes soon. */
void sessions_closed(struct metaserver *m, uint64_t session);
/* Appends who has the inode open, or may have, but `except`: u64 each, at most FS_HOLDERS_MAX. */
void sessions_holders(struct metaserver *m, uint64_t inode, uint64_t except, struct bytes *out);
/* True if a session that may write this file has not told this leader what it has open. */
bool sessions_may_write_untold(const struct metaserver *m, uint64_t inode);
/* An inode stopped having a name while sessions may hold it: those that turn out not to are
 * released. */
void sessions_orphaned(struct metaserver *m);
/* T7: the session has the file open. If only the trash keeps that for it, the leader proposes a
 * hold, so that no purge frees it. True: it has done so. */
bool sessions_hold_trashed(struct metaserver *m, uint64_t session, uint64_t inode);
/* Is the session that it names, if any, the sender's own (S9)? One that is unknown here is judged
 * by the operation itself. */
bool sessions_may_use(const struct metaserver *m, const struct rpc_request *request);
bool sessions_exists(const struct metaserver *m, uint64_t session);
/* False if the inode is outside the session's export. */
bool sessions_can_reach(const struct metaserver *m, uint64_t session, uint64_t inode);
/* Fills in what the keep-alives of `info->session` have told. Texts are borrowed from the session.
 */
void sessions_describe(const struct metaserver *m, struct rec_session_info *info);
/* Fills in the client whose clock is farthest from ours, and the one that others have waited for
 * longest. */
void sessions_tell_worst(const struct metaserver *m, struct msg_status_r *status);
/* Takes the last figures from a session_close, before it is proposed. */
void sessions_on_close(struct metaserver *m, struct slice body);
/* What private_inodes.c knows of it; NULL: there is none. */
struct private_block *sessions_private(const struct metaserver *m, uint64_t session);
/* What its client may do, of the session that the request names. False: there is none. */
bool sessions_rights(const struct metaserver *m, const struct rpc_request *request,
                     uint8_t *ret_rights, uint64_t *ret_root);
/* Somebody waits for what it has: if it is silent, it ends before its time. So it does when it only
 * has to say something, and has not done so for long; `since_ms`: since it was asked, or 0. */
void sessions_want(struct metaserver *m, uint64_t session, uint64_t since_ms);
/* True until a mount has returned the delegations of the last leader. */
bool sessions_is_unknown(const struct metaserver *m, uint64_t session);
/* True of a mount that has been silent for longer than its leases last, and whose delegations this
 * leader knows. */
bool sessions_is_asleep(const struct metaserver *m, uint64_t session);
/* A client was taken away. */
void sessions_client_ended(struct metaserver *m, const struct uuid *client);
/* True if the session has echoed its lease number on this connection, and holds no delegation under
 * an older one. */
bool sessions_take_delegs(const struct metaserver *m, uint64_t session, uint64_t connection);
/* False: its client has too many files open or held. The client's largest session is then asked to
 * return what it only caches, and ends if the number goes on to grow. */
bool sessions_may_open_more(struct metaserver *m, uint64_t session);
/* True if the session takes no delegations. */
bool sessions_is_tool(const struct metaserver *m, uint64_t session);

/* ---- locks.c ---- */
void locks_on_lock(struct metaserver *m, struct rpc_request *take_request);
/* True: it is taken, and answered when nothing is in the way. Else it is a question like others. */
bool locks_on_find(struct metaserver *m, struct rpc_request *request);
/* Something of this inode is not locked any more; 0 = of any. */
void locks_freed(struct metaserver *m, uint64_t inode);
/* Answers those whose turn it is; with the other work of leasing.c. */
void locks_go_on(struct metaserver *m);
void locks_session_ended(struct metaserver *m, uint64_t session);
void locks_stop(struct metaserver *m); /* the term has ended */

/* ---- tickets.c ---- */
/* A command about the file is to be proposed: until tickets_end nobody writes to it. -ERR_BUSY: a
 * mount may be writing, and is asked; -ERR_FILE_OPEN: a tool is. */
int tickets_take(struct metaserver *m, uint64_t inode);
void tickets_end(struct metaserver *m, uint64_t inode); /* in the same term, or behind it */
/* Its chunks are being copied, so the ticket stays behind the command, until tickets_void or until
 * somebody wants to write. */
void tickets_keep(struct metaserver *m, uint64_t inode);
void tickets_void(struct metaserver *m, uint64_t inode);
bool tickets_is_undisturbed(const struct metaserver *m, uint64_t inode);
bool tickets_is_changing(const struct metaserver *m, uint64_t inode); /* a command is on its way */
void tickets_wanted(struct metaserver *m, uint64_t inode);
void tickets_stop(struct metaserver *m); /* the term has ended */
/* Why a change of a number of copies, or a restore below a quota, cannot be proposed now; 0 for all
 * other requests. ret_taken: the file whose ticket was taken for it, for tickets_answered. */
int tickets_refusal(struct metaserver *m, const struct rpc_request *request, uint64_t *ret_taken,
                    struct err_text *why);
void tickets_answered(struct metaserver *m, uint64_t taken, int status);
/* -ERR_REFUSED: a job would undo the change, or the change its work. */
int tickets_check_jobs(struct metaserver *m, const struct job_copies *wanted, struct err_text *why);

/* ---- sums.c ---- */
void sums_tick(struct metaserver *m);

/* ---- sweep.c ---- */
void sweep_tick(struct metaserver *m);

/* ---- checkpoint.c ---- */
struct checkpointer *checkpointer_create(struct metaserver *m);
void checkpointer_destroy(struct checkpointer *c); /* breaks off one under way */
/* Breaks off one under way and lets go of the database. */
void checkpointer_cancel(struct metaserver *m);
/* The newest one is damaged and gone: another is needed soon. */
void checkpointer_force(struct metaserver *m);
void checkpointer_tick(struct metaserver *m);
/* Somebody asks for one now: answers when one of all that is applied is there. Takes the request.
 */
void checkpointer_on_request(struct metaserver *m, struct rpc_request *take_request);
/* There is free space again: one that failed is tried now. */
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
void space_on_told(struct metaserver *m, struct rpc_request *take_request);
/* 0: a change of this kind may be proposed. -ERR_NO_SPACE; -ERR_BUSY while the leadership goes to a
 * metaserver that has free space. `session` asks for the change; 0 = the leader does. */
int space_refusal(const struct metaserver *m, uint64_t session, uint16_t code);
/* What this leader refuses for lack of free space. */
enum space_level space_of_cluster(const struct metaserver *m);
/* The fields about free space and the release; borrowed until the loop goes on. */
void space_fill(const struct metaserver *m, uint32_t id, struct rec_meta_status *ret);
/* The database has free space beyond doubt. */
bool space_is_ample(const struct metaserver *m);
/* L8: enough metaservers have free space for the write-behind queues of all clients. */
bool space_is_for_all(const struct metaserver *m);
/* The leader or a majority would be near LOW with so many bytes more. */
bool space_is_tight(const struct metaserver *m, uint64_t more_bytes);
/* The latest time that the wall clocks of this node and of a majority have reached; 0 = too few
 * have told theirs. */
int64_t space_agreed_time_ns(struct metaserver *m);

#endif

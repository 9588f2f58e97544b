/* The state of one metaserver, and the functions that the files of this directory share. They sit
 * between the daemon, which dispatches requests, and the Raft driver and the replicated state
 * (metaserver/fs). All run on the loop, unless their comment says otherwise.
 *
 *   leader.c      leadership and readiness       propose.c     into the log and back
 *   apply.c       applies committed entries      queries.c     answers queries on all cores
 *   checkpoint.c  checkpoints, log trimming      space.c       free space on the disk
 *   database_*.c  damage of the database
 *
 * Fields marked "leader" are not replicated, and last for one term. A new leader rebuilds them from
 * keep-alives and heartbeats. The daemon calls the *_tick functions every META_TICK_MS. */
#ifndef CAIRN_METASERVER_NODE_METASERVER_H
#define CAIRN_METASERVER_NODE_METASERVER_H

#include "common/base/map.h"
#include "common/net/loop.h"
#include "common/net/rpc_server.h"
#include "metaserver/driver/raft_driver.h"
#include "metaserver/fs/fs.h"
#include "metaserver/fs/snapshots/shard_walk.h"
#include "metaserver/node/options.h"
#include "metaserver/node/queries.h"
#include "metaserver/store/checkpoint_store.h"
#include "metaserver/store/log_gather.h"
#include "metaserver/store/log_store.h"
#include "metaserver/store/member_file.h"

/* In the data directory: says whether the database may be trusted. */
#define META_MARK_NAME "database.state"

enum {
    SUSPECT_MS = 1500,
    META_TICK_MS = 100,
    META_TICK_COUNTS_MS = 300, /* at most this much of a gap between ticks counts as silence */
    META_APPLY_MAX = RAFT_DRIVER_APPLY_MAX, /* entries of one transaction */
};

struct census;
struct clocks;
struct tolerances;
struct plan;
struct planner;
struct trial;
struct sessions;
struct allowed_list;
struct meta_results;
struct target_report;
struct garbage;
struct expiry;
struct checkpointer;
struct fsck;
struct space;
struct writeback;
struct dumper;
struct bootstrap;
struct jobs;
struct pace;
struct layout_jobs;

enum { META_ELECTIONS_KEPT = 64 };

/* The raw usage of an export, and the limit that its users are shown; 0 = none. */
struct export_space {
    uint64_t used, limit;
};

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
    bool is_built_anew;    /* this process has rebuilt the database from checkpoint or log */
    bool follows_fault;    /* the start found no mark: see meta_has_mark */
    bool lacks_checkpoint; /* the start found only damaged ones, and relies on the database */
    bool is_outdated;      /* meta_open has refused the directory: it needs a migration */
    struct member_file member;
    struct fs *fs;
    struct fs_view *view; /* the state at the last commit; use meta_view */
    unsigned uncommitted; /* entries of the open transaction; 0 = none is open */
    bool is_answer_sent;  /* the open transaction's replies have left; commit it now */
    struct loop_defer commit_hook;
    unsigned walk_count;        /* of meta_walk_begin */
    struct fs_view *batch_view; /* not NULL: the commit is deferred, and this shows the state */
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
    bool is_init_under_way; /* a first command is proposed, and not applied yet */
    struct loop_timer stop_timer;
    uint64_t leader_term;
    /* When this process learnt of its last leaders: a ring, by elected_count. */
    uint64_t elected_ms[META_ELECTIONS_KEPT], elected_count, elected_term;
    uint64_t leader_ready_ms;    /* when all entries of earlier terms were applied; 0 = not yet */
    uint64_t leader_ready_index; /* the last applied entry at that time */
    int64_t last_time_ns;        /* the last result of meta_time_ns, here or at the last leader */

    /* state_hash.c: the index of the last hash that was proposed, that of the last hash that was
     * sent to the peers, and when it was sent; 0 = none. */
    uint64_t hash_proposed, hash_sent, hash_sent_ms;
    uint64_t hash_agreed;   /* the state before this index was the majority's; 0 = unknown */
    bool wants_comparison;  /* a checkpoint waits until hash_agreed has passed the last one */
    uint64_t hash_wanted;   /* a comparison is due until hash_agreed has reached it; 0 = none */
    uint64_t hash_asked_ms; /* when this node last asked for a comparison; 0 = not yet */
    bool is_mark_wanted;    /* a metaserver has asked since the last tick */
    bool is_difference_logged;
    struct peer_hash {
        uint32_t node; /* 0 = free */
        uint64_t index, hash, heard_ms;
    } hashes[RAFT_MEMBERS_MAX];

    /* metaserver/sessions sets both while this node is a ready leader; else they are NULL. */
    struct sessions *sessions;
    void (*on_applied)(struct metaserver *m, const struct fs_result *result);

    /* The chunkservers' allowlist. Every member notes when an entry has last struck a lost session
     * off it (0 = never): as the next leader it must wait until all targets know. */
    uint64_t allowlist_loss_ms;
    uint64_t allowlist_index;       /* leader: the last entry that has changed it */
    struct allowed_list *allowlist; /* leader: of allowlist.c; NULL until it is needed */
    bool is_data_ample;             /* leader: the chunkservers have ample space */
    bool is_rolled_back;            /* leader, file_check.c: as in status_r */
    bool is_sweeping;               /* sweep.c: a step is proposed */
    struct schedules *schedules;
    struct exports *exports;
    struct map tight_exports;      /* a set: those that are near their limit; exports.c keeps it */
    struct map export_spaces;      /* export -> struct export_space; targets/exports.c renews it */
    struct slice command_reply;    /* see changes_propose */
    struct map target_reports;     /* leader: target -> struct target_report */
    struct map tried_chunks;       /* leader, dead_chunks.c: warm chunks that have parts */
    struct census *census;         /* of the shard table */
    struct tolerances *tolerances; /* likewise */
    struct planner *planner;
    struct plan *plan;
    struct trial *trial; /* slow.c: the running probe, or NULL; and when the last one began */
    uint64_t tried_ms;
    unsigned blind_trials; /* in a row, in which all servers were slow */
    struct jobs *jobs;
    struct pace *pace; /* the rates of jobs */
    struct layout_jobs *layout_jobs;
    unsigned commands_under_way; /* of the planner */
    struct {
        uint64_t looked_ms, began_ms;
        uint32_t first, last; /* degraded shards at began_ms, and at looked_ms */
    } restoring;              /* leader, restoring.c */
    struct {
        uint64_t look_at_ms, news_at_ms;
        unsigned under_way; /* commands */
    } returns;
    struct {
        struct map by_client; /* leader: of visits.c */
        uint64_t log_at_ms;
        bool is_logging;
    } visits;
    struct time_watch { /* leader: of time_jumps.c */
        bool is_watching, is_logging;
        int64_t time_s, uptime_s;  /* at one moment of the last hour */
        uint64_t unlogged_until_s; /* the end of a hold that the note lacks; 0 = none */
        /* The lowest cluster time minus uptime, in this term and since the trash was dated. */
        int64_t earliest_boot_s;
        bool knows_all_dates; /* no earlier leader has left dates that may be too early */
    } time_watch;
    bool follows_outage;   /* leader: of mirrors.c */
    uint32_t losses_found; /* counts the heartbeats that have reported a new one */
    uint64_t mirror_pace_ms[SNAPSHOT_LANES]; /* own_snapshots.c: when each token bucket is full */
    struct kept_room *kept_rooms; /* status.c: by layout; NULL until one has taken long */
    struct last_figures *last_figures;
    struct {
        struct fs_machine rows[RAFT_MEMBERS_MAX]; /* of member_list.c; by member */
        uint64_t look_at_ms, yielded_ms, pause_ms;
        bool is_logging;
    } machines;
    struct {
        struct rec_unflushed_ref
            last;                  /* that this round has seen; inode 0 = no round is under way */
        uint64_t round_at_ms;      /* 0: at once, because ends are lost */
        uint64_t snapshot;         /* that this round will call flushed; 0 = none */
        uint64_t in_sync_index;    /* all in-sync members have flushed it, as a round has proved */
        uint64_t next_clean_index; /* that this round will prove so; 0 = none */
        uint64_t clean_index;      /* as in session_alive_r: no other member can undo it (H12) */
        struct map cutting;        /* inode -> its cut that is under way */
        bool is_proposing, is_ending_marks;
        struct shard_walk walk; /* runs only while shards are unavailable */
        struct map stuck;       /* snapshot -> such a shard that it needs: layout << 32 | shard */
        bool is_alone;          /* an older snapshot than `snapshot` stays unflushed */
    } unflushed;
    uint64_t plan_at_ms, plan_rests_until_ms, moving_until_ms;
    struct garbage *garbage;
    struct expiry *expiry;
    struct checkpointer *checkpointer;
    struct fsck *fsck;
    struct space *space;
    struct clocks *clocks;
    struct writeback *writeback;
    struct dumper *dumper;
};

/* The time up to which this node has surely read its connections: `now_ms`, or less if it has
 * stalled since its last tick began. Judge a session's silence by it. The next tick excuses the
 * rest. */
static inline uint64_t meta_listened_ms(const struct metaserver *m, uint64_t now_ms)
{
    uint64_t most_ms = m->ticked_ms + META_TICK_COUNTS_MS;
    return m->ticked_ms != 0 && most_ms < now_ms ? most_ms : now_ms;
}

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
/* False in a new directory, and after a crash or damage. A kill or a power cut leaves the mark. */
bool meta_has_mark(const struct metaserver *m);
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
/* For a process that must end because a write found the disk full. Executes the program again, and
 * again after each start that lacks space. Any thread. */
[[noreturn]] void meta_restart_for_space(void);
/* True if this process has executed itself. Nobody waits for the result of such a start. */
[[nodiscard]] bool meta_has_restarted(void);
/* Calls meta_end_by_damage if a request's `status` is -ERR_CORRUPT, unless this process has rebuilt
 * the database. Then the fault is in checkpoint or log too, and restarts would never end. */
void meta_note_status(const struct metaserver *m, int status);
/* Aborts the process, whose state differs from the others'. The next start rebuilds the state. */
[[noreturn]] void meta_end_diverged(const struct metaserver *m, uint64_t index);

/* ---- apply.c ---- */
void meta_apply_init(struct metaserver *m);
void meta_apply_tick(struct metaserver *m);
int meta_apply(void *arg, uint64_t first, uint64_t last); /* as raft_driver_ops.apply */
/* Applies one entry in the open batch of m->fs, and does nothing else. An error is the database's;
 * the command's is in the result. Ends the process for an entry of a later release, or damage. The
 * caller must not go on if the result says `diverged`. */
int meta_apply_to_state(struct metaserver *m, const struct raft_entry *entry,
                        struct fs_result *ret_result);
/* Commits the open database transaction, so that views see all applied entries. Call it before
 * another thread reads the state. Cheap if no transaction is open. -ERR_NO_SPACE: the entries since
 * the last commit are rolled back, and are applied again later. */
int meta_commit(struct metaserver *m);
/* Makes meta_view show all applied entries: as meta_commit, unless the commit is deferred. */
int meta_refresh_view(struct metaserver *m);
/* Refreshes the loop's view of the state, and returns it. It is valid until the caller returns to
 * the loop. If a commit fails for lack of space, the view shows the previous commit. */
struct fs_view *meta_view(struct metaserver *m);
/* True while only meta_view shows the applied state, and a snapshot would be older. */
bool meta_is_commit_deferred(const struct metaserver *m);

/* A snapshot that stays open for long. Meanwhile the database reuses no page, so it grows. */
struct meta_walk {
    struct fs_view *view; /* NULL = not open. For one thread at a time */
    uint64_t bytes_before;
};
/* Opens a snapshot of all applied entries. The errors of meta_commit and fs_view_begin. */
int meta_walk_begin(struct metaserver *m, struct meta_walk *walk);
void meta_walk_end(struct metaserver *m, struct meta_walk *walk); /* harmless if it is not open */
/* True if the database has grown by a quarter of its free space since the walk began. The owner
 * should then give up. */
bool meta_walk_is_too_costly(const struct metaserver *m, const struct meta_walk *walk);

/* ---- propose.c ---- */
/* The cluster time, for log entries and files. Each result is above the last, unless that time has
 * gone back by more than WALL_STEP_NS (R25). */
int64_t meta_time_ns(struct metaserver *m);
/* Hands a command to Raft. It recalls no lease, so only metaserver/sessions/changes.c calls it. */
void meta_propose(struct metaserver *m, struct fs_command command, raft_proposal_fn *done,
                  void *arg);
/* For `done`: the entry's status and reply, which is borrowed until `done` returns. -ERR_CLOSED: it
 * is not kept. */
int meta_find_result(const struct metaserver *m, uint64_t index, uint16_t *ret_code,
                     struct slice *ret_body);
/* After meta_find_result has returned 0: true if that is the stored reply to an earlier try. */
bool meta_is_repeated(const struct metaserver *m, uint64_t index);
/* The microseconds that it took to apply that entry; 0 if it is of an earlier batch. */
uint64_t meta_cost_us(const struct metaserver *m, uint64_t index);
/* Keeps a copy of an applied entry's result, for the reply to its proposal. */
void meta_note_result(struct metaserver *m, uint64_t index, const struct fs_result *result,
                      uint64_t cost_us);
/* Drops the kept results, and begins a batch of at most META_APPLY_MAX entries at `first`. */
void meta_begin_results(struct metaserver *m, uint64_t first);
struct meta_results *meta_results_create(void);
void meta_results_destroy(struct meta_results *r); /* NULL is allowed */

/* ---- checkpoint.c ---- */
struct checkpointer *checkpointer_create(struct metaserver *m);
void checkpointer_destroy(struct checkpointer *c); /* cancels a running checkpoint */
/* Cancels a running checkpoint, and waits until the worker has released the database. */
void checkpointer_cancel(struct metaserver *m);
/* The newest checkpoint was damaged and is removed. Makes another one due. */
void checkpointer_force(struct metaserver *m);
/* For a process that ends because its state has diverged. Removes the newest checkpoint, if the log
 * and a verified older checkpoint can replace it. Blocks while it reads that one. */
void checkpointer_drop_newest(const struct metaserver *m);
void checkpointer_tick(struct metaserver *m);
/* Handles a request for a checkpoint. Replies when one covers all entries applied so far. */
void checkpointer_on_request(struct metaserver *m, struct rpc_request *take_request);
/* There is free space again. Retries a failed checkpoint at the next tick, if more is free than
 * when it began. */
void checkpointer_hurry(struct metaserver *m);
struct checkpoint_figures {
    uint64_t index, age_ms; /* age UINT64_MAX = none on disk */
    uint64_t lag_ms;        /* as checkpoint_lag_ms of meta_member_r */
    uint32_t took_ms;
    const char *error; /* "" = the last one succeeded */
};
void checkpointer_figures(const struct metaserver *m, struct checkpoint_figures *ret_figures);

/* ---- checkpoint_members.c ---- */
/* Tries to keep a copy of the configuration that the checkpoint `id` holds. Any thread. */
void meta_store_members(const struct metaserver *m, struct checkpoint_id id,
                        const struct raft_config *config);
/* False if there is no intact copy for this checkpoint. */
bool meta_load_members(const struct metaserver *m, struct checkpoint_id id,
                       struct raft_config *ret_config);

/* ---- space.c ---- */
struct space *space_create(struct metaserver *m);
void space_destroy(struct space *s); /* NULL is allowed */
void space_tick(struct metaserver *m);
/* Records a peer's free space and clock. There is no reply. */
void space_on_report(struct metaserver *m, struct rpc_request *take_request);
/* Returns 0 if there is space to propose a change with this code, or else -ERR_NO_SPACE. -ERR_BUSY
 * instead for a write-behind batch, and while the leadership goes to a metaserver with free space.
 * `is_awaited`: it is of a mount that has not returned the last leader's delegations. */
int space_refusal(const struct metaserver *m, bool is_awaited, uint16_t code);
/* The level that decides which changes the leader refuses: its own, or a majority's if worse. */
enum space_level space_of_cluster(const struct metaserver *m);
/* Fills in the free space, release, machine and clock skew of metaserver `id`. The texts are
 * borrowed until the caller returns to the loop. */
void space_fill(const struct metaserver *m, uint32_t id, struct rec_meta_status *ret);
/* How long the recent flushes of metaserver `id` took, if that is slow, and at least half of the
 * other voters are far quicker. Else 0. */
uint32_t space_slow_flush_ms(const struct metaserver *m, uint32_t id);
/* The lowest option `lease` among the members. No target may get a longer lease, because the next
 * leader waits only for its own option. */
uint32_t space_shortest_lease_ms(const struct metaserver *m);
/* True if this node's database has space for a batch of ordinary size. */
bool space_is_ample(const struct metaserver *m);
/* The bytes by which this node's database can still grow; UINT64_MAX before the first check. */
uint64_t space_left_for_database(const struct metaserver *m);
/* The bytes that the rows of one export may take: half of what is free for rows at the leader and
 * at a majority. */
uint64_t space_export_ceiling(struct metaserver *m);
/* True if the leader and a majority have space for the write-behind queues of all clients. These
 * changes are already acknowledged to programs, so they must not be refused (L8). */
bool space_is_for_all(const struct metaserver *m, size_t session_count);
/* True if `more_bytes` would bring the leader, or half of the voters, near SPACE_LOW. */
bool space_is_tight(const struct metaserver *m, uint64_t more_bytes);
/* True if optional work may add rows: the database can grow by half before space is tight. */
bool space_has_slack(struct metaserver *m);
/* The free bytes that a metaserver's disk needs to take new files. 0 unless the cluster refuses
 * them for lack of these. */
uint64_t space_wanted_bytes(const struct metaserver *m);
/* The host name of this metaserver, without its domain. */
const char *space_machine(const struct metaserver *m);

#endif

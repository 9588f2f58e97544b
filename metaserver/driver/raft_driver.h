/* The Raft driver, the only caller of raft_step in production. It feeds Raft its events, and
 * carries out its duties in order.
 *
 * Runs on the metaserver's loop. One worker writes the log, many entries per fdatasync: the next
 * batch gathers while one is synced. The proposals of one loop iteration become one Raft event.
 * Messages to other metaservers are one-way frames, and Raft copes with lost ones. A failed write
 * of log or vote ends the process, because a retry could seem to succeed with the data lost
 * (R19). */
#ifndef CAIRN_METASERVER_DRIVER_RAFT_DRIVER_H
#define CAIRN_METASERVER_DRIVER_RAFT_DRIVER_H

#include "common/net/loop.h"
#include "common/net/rpc_client.h"
#include "common/net/rpc_server.h"
#include "common/net/work.h"
#include "metaserver/store/checkpoint_store.h"
#include "metaserver/store/log_gather.h"
#include "metaserver/store/log_store.h"
#include "metaserver/raft/raft.h"

struct raft_driver;

enum { RAFT_DRIVER_APPLY_MAX = 1024 }; /* entries of one ops.apply */

/* What the driver calls, on the loop. */
struct raft_driver_ops {
    /* Entries first..last are committed: apply them in order (raft_driver_entry) and make the
     * result visible; own proposals among them are completed afterwards. -ERR_NO_SPACE: nothing of
     * it was applied, and the same is asked for again later (R21). */
    int (*apply)(void *arg, uint64_t first, uint64_t last);
    /* role, leader or term changed. */
    void (*role_changed)(void *arg, enum raft_role role, uint32_t leader, uint64_t term);
    /* A peer's checkpoint (index, term) has arrived in the checkpoint store. Build a state from it,
     * beside the one in use, and return its configuration. Called on a worker, so it must not touch
     * the loop's state. -ERR_CORRUPT: the checkpoint was damaged and is removed. */
    int (*load)(void *arg, uint64_t index, uint64_t term, struct raft_config *ret_config,
                struct err_text *why);
    /* Switch to the state that `load` has built. */
    void (*install)(void *arg, uint64_t index, uint64_t term);
    /* The newest checkpoint turned out damaged when it was to be sent, and is removed. */
    void (*checkpoint_lost)(void *arg);
    /* Record durably that the next start is without `joining`. An error ends the process. */
    int (*joined)(void *arg);
    /* The disk failed with `status`, and the process ends when this returns. */
    void (*disk_failed)(void *arg, int status);
};

struct raft_driver_options {
    struct loop *loop;
    uint32_t self;
    const char *address; /* where others find this node, unless the configuration says; borrowed */
    const char *source;  /* own listen address: connections to others come from it; borrowed */
    const struct raft_config *config;    /* in force at the checkpoint; copied */
    bool joining;                        /* as in raft.h */
    const struct rpc_identity *identity; /* borrowed for the driver's life */
    rpc_table_version_fn *table_version;
    /* As `state` of rpc_peer_options, for each other metaserver. May be NULL. */
    void (*peer_state)(void *arg, struct rpc_peer *peer, bool is_up, const char *why);
    const struct raft_options *raft;
    uint64_t snapshot_rate;               /* bytes of a checkpoint fetched per second, not 0 */
    struct log_store *log;                /* borrowed */
    struct checkpoint_store *checkpoints; /* borrowed */
    const struct log_recovery *recovery;  /* what opening the log found */
    struct log_gather *take_entries;      /* all of it, released when raft has them */
    struct checkpoint_id checkpoint;      /* the newest good one; zero when there is none */
    uint64_t applied_index;               /* of the state machine */
    const struct raft_driver_ops *ops;
    void *arg;
};

/* Starts Raft with the log's entries. The ops may be called during this call, so *ret_driver is set
 * first. It is NULL after a failed start. Errors, such as -ERR_FAULTY_LOG, come with `why`. */
int raft_driver_create(const struct raft_driver_options *options, struct raft_driver **ret_driver,
                       struct err_text *why);
/* Waits for the running write. Pending proposals end with -ERR_CLOSED or -ERR_NOT_LEADER, and
 * pending reads with -ERR_CANCELLED. */
void raft_driver_destroy(struct raft_driver *d);

/* The outcome of a proposal. 0: it was applied at `index`, and the callback comes before the next
 * ops.apply. -ERR_CLOSED: unknown, because another leader may still commit it. Any other error
 * (-ERR_NOT_LEADER, -ERR_BUSY, -ERR_NO_SPACE, ...): it has no effect. */
typedef void raft_proposal_fn(void *arg, int status, uint64_t index);

/* Proposes `payload`, which lies in take_buf, at the end of this iteration. `done` gets every
 * outcome, but never during this call. */
void raft_driver_propose(struct raft_driver *d, struct buf *take_buf, struct slice payload,
                         raft_proposal_fn *done, void *arg);
/* For ops.apply: the entry, valid during ops.apply. */
const struct raft_entry *raft_driver_entry(struct raft_driver *d, uint64_t index);
/* The term of the entry at `index`; 0 if the entry is not in memory. */
uint64_t raft_driver_term_at(const struct raft_driver *d, uint64_t index);
/* The state machine has rolled back to `index` for lack of space, although ops.apply may have
 * succeeded. The driver applies the later entries again. Until then it allows no read that could
 * contradict a reply. */
void raft_driver_take_back(struct raft_driver *d, uint64_t index);
/* True while entries whose proposals were answered are rolled back. */
bool raft_driver_is_behind_answers(const struct raft_driver *d);
/* True while committed entries wait for free space in the database. */
bool raft_driver_is_stalled(const struct raft_driver *d);
/* Ends the process after a disk failure, so that no unwritten change is acknowledged (R19). */
[[noreturn]] void raft_driver_die(const struct raft_driver *d, const char *what, int status);
enum { RAFT_SLOW_FLUSH_MS = 100 }; /* several times what a hard disk needs */
/* The median time of the last flushes of the log, rounded up. 0 = too few are known, or they have
 * been slow for less than 10 s. */
uint32_t raft_driver_flush_ms(const struct raft_driver *d);

/* A linearizable read: `done` with 0 once the state machine holds everything that was committed
 * when the read came; or -ERR_NOT_LEADER, -ERR_BUSY. At once when the lease is valid. */
typedef void raft_read_fn(void *arg, int status);
void raft_driver_read(struct raft_driver *d, raft_read_fn *done, void *arg);
/* True if this node has a valid leader lease, so that no other node leads. */
bool raft_driver_leads(struct raft_driver *d);
/* True if the state machine may answer reads right now. Check again after the reply is built: the
 * lease may have expired meanwhile (R16). */
bool raft_driver_may_read(struct raft_driver *d);

bool raft_driver_is_leader(const struct raft_driver *d);
/* The configuration in force; valid until the next event. */
const struct raft_config *raft_driver_config(const struct raft_driver *d);
/* Encodes the configuration at the applied `index`, for a checkpoint. Returns its size in bytes, or
 * an error of raft_config_at. */
int raft_driver_config_at(const struct raft_driver *d, uint64_t index,
                          uint8_t ret_bytes[RAFT_CONFIG_BYTES_MAX]);
/* Leader: proposes a change of the members. Returns the errors of RAFT_EV_CHANGE, and then does not
 * call `done`. Otherwise `done` gets the outcome, perhaps during this call. */
int raft_driver_change(struct raft_driver *d, enum raft_change_kind kind, uint32_t id,
                       struct slice address, raft_proposal_fn *done, void *arg);
/* "" while unknown. */
const char *raft_driver_leader_address(const struct raft_driver *d);
void raft_driver_status(const struct raft_driver *d, struct raft_status *ret_status);
/* Leader: the follower has answered within the last election timeout. */
bool raft_driver_hears(const struct raft_driver *d, uint32_t id);
/* Leader: the follower's answers take so long that it should not be made the leader (R32). */
bool raft_driver_is_late(const struct raft_driver *d, uint32_t id);
/* Leader: true if a majority of the voters other than `without` has answered within `ms`. This node
 * counts as answering. */
bool raft_driver_most_answer(const struct raft_driver *d, uint32_t without, uint64_t ms);
/* "" for an unknown node. */
const char *raft_driver_peer_address(const struct raft_driver *d, uint32_t id);

/* Reports that the checkpoint `newest` is durable. Trims the log on disk up to `trim_index`, that
 * of the older of the two kept checkpoints. */
void raft_driver_compact(struct raft_driver *d, struct checkpoint_id newest, uint64_t trim_index);
/* Hands leadership to the most advanced follower, if any: before a clean stop. */
void raft_driver_transfer(struct raft_driver *d);
/* Hands leadership to node `id`. Success shows later, as a change of role. -ERR_NOT_LEADER;
 * -ERR_INVALID for a non-member or this node; -ERR_BUSY while a transfer is under way. */
int raft_driver_transfer_to(struct raft_driver *d, uint32_t id);
/* Sends a one-way frame to every other metaserver that is connected. */
void raft_driver_broadcast(struct raft_driver *d, struct wire_message message);

/* The two requests that other metaservers send. Both take the request. */
void raft_driver_on_message(struct raft_driver *d, struct rpc_request *take_request);
void raft_driver_on_snapshot_fetch(struct raft_driver *d, struct rpc_request *take_request);

#endif

/* What the files of the daemon share: its life, and the handlers of requests. All run on
 * the loop, unless their comment says otherwise. */
#ifndef CAIRN_METASERVER_DAEMON_H
#define CAIRN_METASERVER_DAEMON_H

#include "common/net/key.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/node/metaserver.h"

/* ---- bootstrap.c ---- */
/* Asks the first members until it is known whether this new directory founds or joins; then its
 * member file is stored and `decided` is called, once, on the loop. */
struct bootstrap *bootstrap_start(struct metaserver *m, void (*decided)(struct metaserver *m));
void bootstrap_stop(struct bootstrap *f); /* NULL is allowed */
/* Replies with this node's member file, for another node's bootstrap. */
void bootstrap_on_request(struct metaserver *m, struct rpc_request *take_request);

/* ---- requests.c ---- */
/* What a request asks of a client's key. A server's key may do all. */
enum request_right {
    RIGHT_READ = 0,       /* any key but one that may only watch */
    RIGHT_WRITE = 1 << 0, /* not a read-only key */
    RIGHT_ADMIN = 1 << 1,
    RIGHT_OR_WATCH = 1 << 2, /* also a --watch key, which gets no session and so no chunk (S27) */
    RIGHT_JOIN = 1 << 3,     /* a join line, which may do nothing else */
    RIGHT_SERVER = 1 << 4,   /* no client's key at all */
    RIGHT_ALL_EXPORTS = 1 << 5,  /* not a key that is bound to an export */
    RIGHT_ROOT = 1 << 6,         /* not a key with --squash-root */
    RIGHT_NAMES = 1 << 7,        /* a --watch key only with --names */
    RIGHT_OR_MIRROR = 1 << 8,    /* also a key of a mirror, despite RIGHT_ADMIN or RIGHT_SERVER */
    RIGHT_OR_VOLUMES = 1 << 9,   /* the same for a --volumes key, within its export */
    RIGHT_OR_RECEIVER = 1 << 10, /* the same for the key of this standby's own service */
};
struct request_needs {
    unsigned rights;     /* enum request_right */
    uint64_t leaves;     /* it asks for ".." of this directory; 0 = of none */
    uint64_t volume;     /* a --volumes key needs it strictly below its export's root; 0 = none */
    uint8_t disks;       /* as in layout_request. Such a key needs a class that its export has */
    bool names_no_inode; /* its inode 0 stands for the whole cluster */
    uint64_t only_reads; /* with RIGHT_WRITE: an inode that may lie in a snapshot all the same */
    uint32_t mode;       /* that it gives to a file */
    uint64_t mode_of;    /* that inode, if it exists already */
    uint32_t job_uid; /* in whose name it starts a job; 0 = it starts none, or needs RIGHT_ROOT */
};
/* Checks each incoming request, and passes it to its handler. Here and below, `arg` is the
 * metaserver. */
void meta_dispatch(void *arg, struct rpc_request *take_request);
/* As queries_options.answer. */
void meta_answer_queries(void *arg, const struct query_answer *answers, unsigned count);

/* ---- server.c ---- */
/* As rpc_server_options.event. */
void meta_server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                       int status, const char *why);
/* As raft_driver_ops.role_changed: begins or ends a term as leader. */
void meta_role_changed(void *arg, enum raft_role role, uint32_t leader, uint64_t term);
/* Makes a new leader ready, and proposes the first command of a new cluster. */
void meta_leader_tick(struct metaserver *m);

/* ---- member.c: any metaserver, whether it leads or not ---- */
/* Handle meta_member and join. */
void member_on_status(struct metaserver *m, struct rpc_request *take_request);
void member_on_join(struct metaserver *m, struct rpc_request *take_request);
/* Leader. Handle a transfer of the leadership, and a change of the members. */
void member_on_transfer(struct metaserver *m, struct rpc_request *take_request);
void member_on_change(struct metaserver *m, struct rpc_request *take_request);

/* ---- machines.c ---- */
/* Adds what the row of a metadata-only machine says, after space_fill. `place`: the metaserver's
 * among the members. The name is borrowed until the next call for that place. */
void machines_fill(struct metaserver *m, unsigned place, struct rec_meta_status *meta);
/* Leader. The metaserver that is best fit to lead next, and is not metadata-only; 0 = none. */
uint32_t machines_successor(struct metaserver *m);
/* Leader. Logs changes of these machines. On such a machine it gives the leadership away, so call
 * it last. */
void machines_tick(struct metaserver *m);

/* ---- maintenance.c ---- */
/* Leader. Proposes a target_admin, but refuses a maintenance that is unsafe and not forced. */
void maintenance_on_admin(struct metaserver *m, struct rpc_request *take_request);

/* ---- clients.c ---- */
/* As rpc_server_options.knows; `arg` is the metaserver. */
bool clients_know(void *arg, const struct uuid *client);
/* Logs which client floods this metaserver. */
void clients_on_throttled(struct metaserver *m, const struct rpc_remote *remote);
/* The sender's key. It is all zero for a server's key, and for one that was revoked. */
struct fs_client clients_key_of(struct metaserver *m, const struct rpc_request *request);
meta_request_fn clients_on_volume_set;
/* Checks a request against the rights of its client key (S8).  False:
 * the request is refused and taken. */
bool clients_admit(struct metaserver *m, struct rpc_request *request,
                   const struct request_needs *needs);
/* The ownership that a caller on the request's host really has (--as, --squash-root). */
uint64_t clients_ownership(struct metaserver *m, const struct rpc_request *request,
                           uint64_t claimed);
/* The key that a joining host gets: a client's key, or `server`, which is ours. -ERR_REFUSED: the
 * client of the join line was removed. */
int clients_key(struct metaserver *m, const struct rpc_request *request, const struct key *server,
                struct key *ret_key, struct err_text *why);
/* Leader. Reply with the list of clients, and of sessions. */
void clients_on_list(struct metaserver *m, struct rpc_request *take_request);
void clients_on_sessions(struct metaserver *m, struct rpc_request *take_request);

/* ---- upgrade.c ---- */
/* Leader. Proposes a level_raise. A refusal names a server that is not ready. */
void upgrade_on_raise(struct metaserver *m, struct rpc_request *take_request);

/* ---- limits.c: only on a ready leader ---- */
/* The limits that requests.tbl can name. Each returns 0, or the error to refuse the request with.
 */
typedef int limit_fn(struct metaserver *m, const struct rpc_request *request, struct err_text *why);
limit_fn limit_acl, limit_batch, limit_clone, limit_commit, limit_create, limit_job;
/* Checks the limits of all requests, and `limit` unless that is NULL. Servers always pass. */
int limits_check(struct metaserver *m, const struct rpc_request *request, limit_fn *limit,
                 struct err_text *why);

/* ---- state_hash.c ---- */
/* Sends this node's state hash to its peers. The leader also compares theirs. */
void hashes_tick(struct metaserver *m);
/* Records a peer's state hash. There is no reply. */
void hashes_on_report(struct metaserver *m, struct rpc_request *take_request);

/* ---- schedule.c ---- */
struct schedules *schedules_create(void); /* the caller frees it */
/* Takes or removes a scheduled snapshot, if one is due. */
void schedules_tick(struct metaserver *m);
struct snapshot_texts {
    struct fs_lane holder, late;
    struct fs_snapshot oldest;
    struct err_text awaited;
    struct bytes flaws; /* empty at first; the caller releases it */
};
/* Fills in the late and flawed schedules, and the snapshots that hold most. `r` borrows from
 * `texts`. With NULL it gets no names. */
void schedules_report(struct metaserver *m, struct snapshot_texts *texts, struct msg_status_r *r);

/* ---- mirrors.c ---- */
/* Refuses what the cluster's role forbids to the request's session. */
int mirrors_check_session(struct metaserver *m, const struct rpc_request *request,
                          const struct request_needs *needs, struct err_text *why);
/* For a leader that has just become ready, and for each of its ticks. */
void mirrors_start(struct metaserver *m);
void mirrors_tick(struct metaserver *m);
/* True while the leader holds back writers after a long outage. */
bool mirrors_await_report(struct metaserver *m);
meta_request_fn mirrors_on_standby, mirrors_on_progress;

/* ---- own_snapshots.c ---- */
meta_request_fn own_snapshots_on_create, own_snapshots_on_remove;

/* ---- status.c ---- */
/* One row per metaserver; returns how many. Only a leader knows match_index and up of others. */
uint32_t status_fill_metas(struct metaserver *m, struct rec_meta_status ret[RAFT_MEMBERS_MAX],
                           uint64_t *ret_commit);
/* Leader. Reply to status, and to meta_statfs. */
void status_answer(struct metaserver *m, struct rpc_request *take_request);
/* Sets the fields about fault tolerance, after cold_bytes. `r` borrows from `rows`. */
void status_fill_tolerances(struct metaserver *m, struct rec_table_tolerance rows[TABLE_COUNT],
                            struct msg_status_r *r);
/* Refuses with -ERR_UNAVAILABLE while the space is not known. The client then asks again. */
void status_statfs(struct metaserver *m, struct rpc_request *take_request);
void status_stop(struct metaserver *m);

#endif

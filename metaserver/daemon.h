/* What the files of the daemon itself offer each other: starting, ending, and who answers what. All
 * on the loop. */
#ifndef CAIRN_METASERVER_DAEMON_H
#define CAIRN_METASERVER_DAEMON_H

#include "common/net/key.h"
#include "metaserver/fs/restore.h"
#include "metaserver/node/metaserver.h"

/* ---- start.c ---- */
/* Opens directory, log, checkpoints and database. On failure `why` tells a person what to do. */
int meta_open(struct metaserver *m, struct err_text *why);
/* `is_clean`: everything is written and the database may be trusted at the next start. */
void meta_close(struct metaserver *m, bool is_clean);
/* Two steps to replace the database by a checkpoint. The first fills a new one beside it, on any
 * thread; a damaged checkpoint is removed, so that it is not offered again. The second takes it
 * into use; the process ends when that fails, because the old one is gone by then. */
int meta_fill_database(struct metaserver *m, struct checkpoint_id id,
                       struct raft_config *ret_config, struct err_text *why);
int meta_swap_database(struct metaserver *m, struct err_text *why);
int meta_parse_peers(struct metaserver *m, struct err_text *why);
/* Durable when it returns 0. */
int meta_store_member_file(struct metaserver *m);

/* ---- recover.c ---- */
/* Before meta_open, which would make a new directory: -ERR_REFUSED when there is none, or it
 * belongs to another user. */
int meta_may_recover(const struct metaserver *m, struct err_text *why);
/* After meta_open, instead of raft: the next start is that of a cluster of this node alone. Not
 * confirmed, it prints what the directory holds and refuses. */
int meta_force_new_cluster(struct metaserver *m, struct err_text *why);
/* Prints the clients that the state knows. */
void meta_tell_clients(struct metaserver *m);

/* ---- restore.c, restore_survey.c, restore_chunks.c ---- */
/* Instead of meta_open and all else: makes the data directory of the backup that `restore` names,
 * and prints what it finds. The directory must be missing or empty. Root becomes its owner. */
int meta_restore(struct metaserver *m, struct err_text *why);
/* Asks the disks, beginning with those of the backup in m->fs, and runs the loop until they have
 * replied. The caller releases the table, and frees ret_seen->moved. -ERR_REFUSED: some are silent,
 * or a metaserver runs. */
int restore_survey(struct metaserver *m, const struct raft_config *metaservers,
                   struct shard_table *ret_newest, struct fs_seen *ret_seen, struct err_text *why);
/* Its last step, which sets seen->moved. `peers` has one for each target of the table, in its
 * order; NULL for a silent one. Errors are those of the first call that fails. */
int restore_list_chunks(struct metaserver *m, const struct shard_table *table,
                        struct rpc_peer *const *peers, struct fs_seen *seen, struct err_text *why);

/* ---- bootstrap.c ---- */
/* Asks the first members until it is known whether this new directory founds or joins; then its
 * member file is stored and `decided` is called, once, on the loop. */
struct bootstrap *bootstrap_start(struct metaserver *m, void (*decided)(struct metaserver *m));
void bootstrap_stop(struct bootstrap *f); /* NULL is allowed */
/* Tells another one what ours is. Takes the request. */
void bootstrap_on_request(struct metaserver *m, struct rpc_request *take_request);

/* ---- server.c ---- */
void meta_dispatch(void *arg, struct rpc_request *take_request);
void meta_server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                       int status, const char *why);
void meta_role_changed(void *arg, enum raft_role role, uint32_t leader, uint64_t term);
void meta_leader_tick(struct metaserver *m);
void meta_answer_queries(void *arg, const struct query_answer *answers, unsigned count);

/* ---- member.c: any metaserver, whether it leads or not ---- */
/* False when it is another request, which stays the caller's. */
bool member_dispatch(struct metaserver *m, struct rpc_request *take_request);
/* Leader. Takes the request. */
void member_on_transfer(struct metaserver *m, struct rpc_request *take_request);
void member_on_change(struct metaserver *m, struct rpc_request *take_request);

/* ---- maintenance.c ---- */
/* Leader. Takes the request, a target_admin. */
void maintenance_on_admin(struct metaserver *m, struct rpc_request *take_request);

/* ---- clients.c ---- */
/* As rpc_server_options.knows; `arg` is the metaserver. */
bool clients_know(void *arg, const struct uuid *client);
/* S8: what a key opens that is not a server's. False when the request was refused. */
bool clients_admit(struct metaserver *m, struct rpc_request *request);
/* The key that a join line is for. `server`: ours. -ERR_REFUSED: of a client that is gone. */
int clients_key(struct metaserver *m, const struct rpc_request *request, const struct key *server,
                struct key *ret_key, struct err_text *why);
/* Leader. Takes the request. */
void clients_on_list(struct metaserver *m, struct rpc_request *take_request);
void clients_on_sessions(struct metaserver *m, struct rpc_request *take_request);

/* ---- upgrade.c ---- */
/* Leader. 0 if this level_raise may be proposed. -ERR_REFUSED names a server that is not ready. */
int upgrade_refusal(struct metaserver *m, struct slice body, struct err_text *why);

/* ---- fsck.c ---- */
struct fsck *fsck_create(struct metaserver *m);
void fsck_destroy(struct fsck *f); /* NULL is allowed; breaks off a check under way */
/* Breaks off a check under way and lets go of the database. */
void fsck_cancel(struct fsck *f);
/* Leader. Takes the request. */
void fsck_on_request(struct metaserver *m, struct rpc_request *take_request);

/* ---- dump.c ---- */
struct dumper *dumper_create(void);
void dumper_destroy(struct dumper *d);   /* NULL is allowed */
void dumper_close_all(struct dumper *d); /* lets go of the database */
void dumper_tick(struct metaserver *m);
void dumper_on_dump(struct metaserver *m, struct rpc_request *take_request); /* leader */

/* ---- status.c ---- */
/* One row per metaserver; returns how many. Only a leader knows match_index and up of others. */
uint32_t status_fill_metas(struct metaserver *m, struct rec_meta_status ret[RAFT_MEMBERS_MAX],
                           uint64_t *ret_commit);
void status_answer(struct metaserver *m, struct rpc_request *take_request);
void status_statfs(struct metaserver *m, struct rpc_request *take_request);

#endif

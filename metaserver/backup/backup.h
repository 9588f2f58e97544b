/* The metadata after a disaster: recovery from one survivor, restore of a backup, and dumps of the
 * namespace (docs/internals/backup.md). On the loop. */
#ifndef CAIRN_METASERVER_BACKUP_BACKUP_H
#define CAIRN_METASERVER_BACKUP_BACKUP_H

#include "metaserver/fs/restore/restore.h"
#include "metaserver/node/metaserver.h"

/* ---- recover.c ---- */
/* -ERR_REFUSED if the data directory has no log, or belongs to another user. Call it before
 * meta_open, which would make a new directory. */
int meta_may_recover(const struct metaserver *m, struct err_text *why);
/* Makes this node the only member, from its next start on. Call it after meta_open, also if that
 * has found the directory outdated, and do not start Raft. Without the operator's confirmation it
 * prints what the directory holds, and refuses. */
int meta_force_new_cluster(struct metaserver *m, struct err_text *why);

/* ---- restore.c, new_history.c, restore_survey.c, restore_chunks.c ---- */
/* Builds the data directory from the backup that the option `restore` names, and prints a report.
 * Call it instead of meta_open. The directory must be missing or empty. A process of root switches
 * to the user that owns the directory, or else its parent. */
int meta_restore(struct metaserver *m, struct err_text *why);
/* Reconciles the state in m->fs with the disks, makes it the beginning of a log with this node as
 * the only member, and prints a report. `metaservers` are the last known ones. Raft must not run.
 * Errors are those of restore_survey and of the directory; the database is then of no use. */
int meta_begin_history(struct metaserver *m, const struct raft_config *metaservers,
                       struct err_text *why);
/* Makes the state in m->fs the beginning of a log with these members. Raft must not run. */
int meta_begin_log(struct metaserver *m, const struct raft_config *config, struct err_text *why);
/* Writes the state in m->fs as a checkpoint, and blocks until it is durable. Raft must not run.
 * Errors are those of checkpoint_store_write. */
int meta_write_checkpoint(struct metaserver *m, const struct raft_config *config,
                          struct err_text *why);
/* Asks the disks for the newest shard table, beginning with those of the backup in m->fs. Runs the
 * loop until they have replied. The caller releases the table, and frees the lists of ret_seen.
 * -ERR_REFUSED: some disks are silent, or a metaserver runs. */
int restore_survey(struct metaserver *m, const struct raft_config *metaservers,
                   struct shard_table *ret_newest, struct fs_seen *ret_seen, struct err_text *why);
/* The survey's last step: sets the lists of `seen`. `peers` has one entry for each target of the
 * table, in its order; NULL for a silent one. Errors are those of a call that fails. *failed is
 * then its target, and else NULL. After an error the lists are empty, so it may be repeated. */
int restore_list_chunks(struct metaserver *m, const struct shard_table *table,
                        struct rpc_peer *const *peers, struct fs_seen *seen,
                        const struct target **failed, struct err_text *why);

/* ---- dump.c ---- */
struct dumper *dumper_create(struct metaserver *m);
void dumper_destroy(struct dumper *d);   /* NULL is allowed */
void dumper_close_all(struct dumper *d); /* releases all views of the database */
void dumper_tick(struct metaserver *m);
void dumper_on_dump(struct metaserver *m, struct rpc_request *take_request); /* leader */

#endif

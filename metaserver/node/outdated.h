/* Notices *outdated* metadata: that of a level which this release reads only through a migration
 * (docs/internals/upgrades.md). For the start, while m->gathered has the log. Nothing here changes
 * the data directory. */
#ifndef CAIRN_METASERVER_NODE_OUTDATED_H
#define CAIRN_METASERVER_NODE_OUTDATED_H

#include "metaserver/node/metaserver.h"

/* False also if the database cannot be read. */
bool outdated_is_database(const struct metaserver *m);
/* -ERR_VERSION if the checkpoint is outdated; or the errors of checkpoint_store_load. */
[[nodiscard]] int outdated_check_checkpoint(const struct metaserver *m, struct checkpoint_id id);
/* True if an entry behind this index founds the cluster at an outdated level. */
bool outdated_founding_follows(const struct metaserver *m, uint64_t index);
/* Sets m->is_outdated, and returns -ERR_REFUSED. `why` names the command to run. */
int outdated_refuse(struct metaserver *m, struct err_text *why);

/* The index of the last entry that raises a level; 0 = the log has none. */
uint64_t outdated_last_raise(const struct metaserver *m);
/* Keeps the entries before that one from Raft, if the checkpoint has them. A new member would be
 * sent them, and could not apply them. */
void outdated_drop_entries(struct metaserver *m);

#endif

/* The data directory of a metaserver: opens and closes it, and replaces its database. On the loop,
 * unless a comment says otherwise. */
#ifndef CAIRN_METASERVER_NODE_START_H
#define CAIRN_METASERVER_NODE_START_H

#include "metaserver/node/metaserver.h"

/* Opens directory, log, checkpoints and database. On failure `why` tells the operator what to
 * do. Outdated metadata is refused and stays unchanged; m->is_outdated is then set, and log and
 * checkpoints are open. Call meta_close after a failure, too. */
int meta_open(struct metaserver *m, struct err_text *why);
/* `is_clean`: everything is written and the database may be trusted at the next start. */
void meta_close(struct metaserver *m, bool is_clean);
/* Two steps that replace the database with a checkpoint. The first fills a new database beside the
 * old one, on any thread. It removes a damaged checkpoint, so that it is not offered again. The
 * second switches to the new database. If it fails, the old one is gone, too. */
int meta_fill_database(struct metaserver *m, struct checkpoint_id id,
                       struct raft_config *ret_config, struct err_text *why);
int meta_swap_database(struct metaserver *m, struct err_text *why);
/* Sets m->peers and m->address from the options. */
int meta_parse_peers(struct metaserver *m, struct err_text *why);
/* Writes m->member to the data directory. Durable when it returns 0. */
int meta_store_member_file(struct metaserver *m);

#endif

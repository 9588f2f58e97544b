/* Renames at the leader, which may cross the border of a quota (docs/internals/quotas.md). Leader
 * only; runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_QUOTA_MOVES_H
#define CAIRN_METASERVER_SESSIONS_QUOTA_MOVES_H

#include "metaserver/node/metaserver.h"

/* Handles meta_rename. Between quotas, -ERR_FILE_OPEN while a writer is in the way. */
void quota_moves_on_rename(struct metaserver *m, struct rpc_request *take_request);

#endif

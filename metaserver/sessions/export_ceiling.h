/* Keeps each export's rows below a ceiling, so that no export fills the metaservers' disks
 * (docs/internals/fairness.md). It binds only the clients that are restricted to the export. Runs
 * on the loop of a ready leader. */
#ifndef CAIRN_METASERVER_SESSIONS_EXPORT_CEILING_H
#define CAIRN_METASERVER_SESSIONS_EXPORT_CEILING_H

#include "metaserver/node/metaserver.h"

/* True if the export's mounts must stop queuing changes, because a refusal may come soon. */
bool export_ceiling_is_near(struct metaserver *m, uint16_t export_id);
/* 0 if the export of its session has room for the change, else -ERR_NO_SPACE. -ERR_BUSY for a
 * write-behind batch or an unlock, which must not fail (L44). */
int export_ceiling_refusal(struct metaserver *m, const struct rpc_request *request,
                           struct err_text *why);

#endif

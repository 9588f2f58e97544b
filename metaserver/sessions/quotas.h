/* Quotas at the leader (docs/internals/quotas.md): it sets them during a pause, and recalls
 * credit. Leader only; runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_QUOTAS_H
#define CAIRN_METASERVER_SESSIONS_QUOTAS_H

#include "metaserver/node/metaserver.h"

/* An entry was applied; its batch may still be open. */
void quotas_applied(struct metaserver *m, const struct fs_result *result);
void quotas_go_on(struct metaserver *m); /* See sessions_go_on */

/* Replies when the quota is set, or when the pause is aborted. */
void quotas_on_set(struct metaserver *m, struct rpc_request *take_request);
/* Handles trash_restore. */
void quotas_on_restore(struct metaserver *m, struct rpc_request *take_request);
/* Handles meta_setattr. */
void quotas_on_setattr(struct metaserver *m, struct rpc_request *take_request);

#endif

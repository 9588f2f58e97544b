/* Quotas at the leader (docs/internals/quotas.md): it sets them during a pause, recalls
 * credit, and keeps clients of level 1 out. Leader only; runs on the loop. */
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
/* For a request of a client of level 1 that may add bytes or files. Such a client takes no credit,
 * so it gets -ERR_READ_ONLY below a quota. */
int quotas_check_old_client(struct metaserver *m, const struct rpc_request *request,
                            struct err_text *why);

#endif

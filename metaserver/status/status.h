/* What `cairn status` and statfs show. On the loop, and only on a ready leader. */
#ifndef CAIRN_METASERVER_STATUS_STATUS_H
#define CAIRN_METASERVER_STATUS_STATUS_H

#include "metaserver/node/metaserver.h"

/* Replies to a status request. */
void status_answer(struct metaserver *m, struct rpc_request *take_request);
/* Replies to meta_statfs. Refuses with -ERR_UNAVAILABLE while the space is not known. The client
 * then asks again. */
void status_statfs(struct metaserver *m, struct rpc_request *take_request);
/* Frees the cached figures. Call it when a term as leader ends, and when the daemon stops. */
void status_stop(struct metaserver *m);

#endif

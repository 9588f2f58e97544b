/* `cairn meta fsck` at the leader. On the loop. */
#ifndef CAIRN_METASERVER_NODE_FSCK_H
#define CAIRN_METASERVER_NODE_FSCK_H

#include "metaserver/node/metaserver.h"

struct fsck *fsck_create(struct metaserver *m);
void fsck_destroy(struct fsck *f); /* NULL is allowed; cancels a running check */
/* Ends a check that costs too much space. */
void fsck_tick(struct fsck *f);
/* Cancels a running check, and waits until the worker has released the database. */
void fsck_cancel(struct fsck *f);
/* Leader. Starts a check, and replies with its findings. -ERR_BUSY while another runs. */
void fsck_on_request(struct metaserver *m, struct rpc_request *take_request);

#endif

/* Finds chunks that no file has in the targets' inventories. On the loop of a ready leader. */
#ifndef CAIRN_METASERVER_BACKGROUND_DEAD_CHUNKS_H
#define CAIRN_METASERVER_BACKGROUND_DEAD_CHUNKS_H

#include "metaserver/node/metaserver.h"

/* At the start and at the end of a term. */
void dead_chunks_begin(struct metaserver *m);
void dead_chunks_stop(struct metaserver *m);
/* Replies to an inventory_check with those of its chunks that are dead. */
void dead_chunks_on_check(struct metaserver *m, struct rpc_request *take_request);

#endif

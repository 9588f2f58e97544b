/* Compares the hashes of the metaservers' states (R28). On the loop. */
#ifndef CAIRN_METASERVER_MEMBERS_STATE_HASH_H
#define CAIRN_METASERVER_MEMBERS_STATE_HASH_H

#include "metaserver/node/metaserver.h"

/* Sends this node's state hash to its peers. The leader also compares theirs. */
void hashes_tick(struct metaserver *m);
/* This leader has lost a connection to a peer, or has just stepped down. Has its state compared. */
void hashes_want_comparison(struct metaserver *m);
/* Records a peer's state hash. There is no reply. */
void hashes_on_report(struct metaserver *m, struct rpc_request *take_request);

#endif

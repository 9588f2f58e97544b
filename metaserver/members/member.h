/* Requests about the metaservers themselves. On the loop. Any metaserver answers them, unless a
 * comment says "Leader". */
#ifndef CAIRN_METASERVER_MEMBERS_MEMBER_H
#define CAIRN_METASERVER_MEMBERS_MEMBER_H

#include "metaserver/node/metaserver.h"

/* Handle meta_member and join. */
void member_on_status(struct metaserver *m, struct rpc_request *take_request);
void member_on_join(struct metaserver *m, struct rpc_request *take_request);
/* Leader. Handle a transfer of the leadership, and a change of the members. */
void member_on_transfer(struct metaserver *m, struct rpc_request *take_request);
void member_on_change(struct metaserver *m, struct rpc_request *take_request);

#endif

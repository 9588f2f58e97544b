/* Decides whether a server may go into maintenance. On the loop. */
#ifndef CAIRN_METASERVER_MEMBERS_MAINTENANCE_H
#define CAIRN_METASERVER_MEMBERS_MAINTENANCE_H

#include "metaserver/node/metaserver.h"

/* Leader. Proposes a target_admin, but refuses a maintenance that is unsafe and not forced. */
void maintenance_on_admin(struct metaserver *m, struct rpc_request *take_request);

#endif

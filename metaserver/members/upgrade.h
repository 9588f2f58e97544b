/* Decides whether the cluster may go to a higher level (docs/internals/upgrades.md). On the loop.
 */
#ifndef CAIRN_METASERVER_MEMBERS_UPGRADE_H
#define CAIRN_METASERVER_MEMBERS_UPGRADE_H

#include "metaserver/node/metaserver.h"

/* Leader. Proposes a level_raise. A refusal names a server that is not ready. */
void upgrade_on_raise(struct metaserver *m, struct rpc_request *take_request);

#endif

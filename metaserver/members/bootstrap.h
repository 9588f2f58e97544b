/* Decides whether a metaserver with a new directory founds a cluster or joins one. On the loop,
 * before Raft starts. */
#ifndef CAIRN_METASERVER_MEMBERS_BOOTSTRAP_H
#define CAIRN_METASERVER_MEMBERS_BOOTSTRAP_H

#include "metaserver/node/metaserver.h"

/* Asks the first members until it is known whether this new directory founds or joins; then its
 * member file is stored and `decided` is called, once, on the loop. */
struct bootstrap *bootstrap_start(struct metaserver *m, void (*decided)(struct metaserver *m));
void bootstrap_stop(struct bootstrap *f); /* NULL is allowed */
/* Replies with this node's member file, for another node's bootstrap. */
void bootstrap_on_request(struct metaserver *m, struct rpc_request *take_request);

#endif

/* Checks each request of a client against the rights of its key (S8). On the loop. */
#ifndef CAIRN_METASERVER_ACCESS_RIGHTS_H
#define CAIRN_METASERVER_ACCESS_RIGHTS_H

#include "metaserver/access/needs.h"
#include "metaserver/node/metaserver.h"

/* The request must have come with a client's key or a join line. True: it may go to its handler,
 * and its callers have been mapped as the key demands (--squash-root, --as). False: it has been
 * refused, and is no longer the caller's. */
bool rights_admit(struct metaserver *m, struct rpc_request *request,
                  const struct request_needs *needs);

#endif

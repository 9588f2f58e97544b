/* Limits on the amounts that a client can make the metaservers store or process (S32). On the
 * loop, and only on a ready leader. */
#ifndef CAIRN_METASERVER_ACCESS_LIMITS_H
#define CAIRN_METASERVER_ACCESS_LIMITS_H

#include "metaserver/node/metaserver.h"

/* The limits that requests.tbl can name. Each returns 0, or the error to refuse the request with.
 */
typedef int limit_fn(struct metaserver *m, const struct rpc_request *request, struct err_text *why);
limit_fn limit_acl, limit_batch, limit_clone, limit_commit, limit_create, limit_job;
/* Checks the limits of all requests, and `limit` unless that is NULL. Servers always pass. */
int limits_check(struct metaserver *m, const struct rpc_request *request, limit_fn *limit,
                 struct err_text *why);

#endif

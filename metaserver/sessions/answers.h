/* The leader's replies to queries. A reply leaves only while this node is sure to lead, shows no
 * private inode of another client, and carries a lease where it can. Runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_ANSWERS_H
#define CAIRN_METASERVER_SESSIONS_ANSWERS_H

#include "metaserver/node/metaserver.h"

/* Answers a query on the loop. */
void answers_on_query(struct metaserver *m, struct rpc_request *take_request);
/* Handles meta_open. It stays on the loop, which must record the holder at the moment of the reply.
 */
void answers_on_open(struct metaserver *m, struct rpc_request *take_request);

/* ---- for queries that helper threads run (metaserver/node/queries.h) ---- */

/* Call it when the query arrives. True: run it now, and pass *ret_moment on in its answer. False:
 * the request is taken, and is answered once Raft has confirmed the leadership. */
bool answers_begin(struct metaserver *m, struct rpc_request *request, uint64_t *ret_moment);
/* Takes the requests, and sends their replies. One that has to wait is passed to `again` later. */
void answers_send(struct metaserver *m, const struct query_answer *answers, unsigned count,
                  meta_request_fn *again);

#endif

/* What the cluster's role in a mirror forbids, and what each kind of mirror key may report
 * (docs/internals/mirror.md). On the loop, and only on a ready leader. */
#ifndef CAIRN_METASERVER_ACCESS_MIRRORS_H
#define CAIRN_METASERVER_ACCESS_MIRRORS_H

#include "metaserver/access/needs.h"
#include "metaserver/node/metaserver.h"

/* Refuses what the cluster's role forbids to the request's session. */
int mirrors_check_session(struct metaserver *m, const struct rpc_request *request,
                          const struct request_needs *needs, struct err_text *why);
/* For a leader that has just become ready, and for each of its ticks. */
void mirrors_start(struct metaserver *m);
void mirrors_tick(struct metaserver *m);
/* True while the leader holds back writers after a long outage. */
bool mirrors_await_report(struct metaserver *m);
/* Proposes a standby_report or a site_yield, in the name of the sender's key. Refuses any key but
 * that of a standby. */
meta_request_fn mirrors_on_standby;
/* Proposes a mirror_progress. Refuses any key but that of this cluster's own mirror service. */
meta_request_fn mirrors_on_progress;

#endif

/* What main.c needs of the two other files of the daemon: the dispatch of requests, and the start
 * and end of a term as leader. All functions run on the loop. */
#ifndef CAIRN_METASERVER_DAEMON_H
#define CAIRN_METASERVER_DAEMON_H

#include "metaserver/node/metaserver.h"

/* ---- requests.c ---- */
/* Checks each incoming request, and passes it to its handler. Here and below, `arg` is the
 * metaserver. */
void meta_dispatch(void *arg, struct rpc_request *take_request);
/* As queries_options.answer. */
void meta_answer_queries(void *arg, const struct query_answer *answers, unsigned count);

/* ---- server.c ---- */
/* As rpc_server_options.event. */
void meta_server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                       int status, const char *why);
/* As raft_driver_ops.role_changed: begins or ends a term as leader. */
void meta_role_changed(void *arg, enum raft_role role, uint32_t leader, uint64_t term);
/* Makes a new leader ready, and proposes the first command of a new cluster. */
void meta_leader_tick(struct metaserver *m);

#endif

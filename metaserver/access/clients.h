/* Clients, the hosts with a key of their own: their keys, their rights, and their lists. On the
 * loop. */
#ifndef CAIRN_METASERVER_ACCESS_CLIENTS_H
#define CAIRN_METASERVER_ACCESS_CLIENTS_H

#include "common/net/key.h"
#include "metaserver/access/needs.h"
#include "metaserver/node/metaserver.h"

/* As rpc_server_options.knows; `arg` is the metaserver. */
bool clients_know(void *arg, const struct uuid *client);
/* Logs which client floods this metaserver. */
void clients_on_throttled(struct metaserver *m, const struct rpc_remote *remote);
/* The sender's key. It is all zero for a server's key, and for one that was revoked. */
struct fs_client clients_key_of(struct metaserver *m, const struct rpc_request *request);
meta_request_fn clients_on_volume_set;
/* Checks a request against the rights of its client key (S8).  False:
 * the request is refused and taken. */
bool clients_admit(struct metaserver *m, struct rpc_request *request,
                   const struct request_needs *needs);
/* The ownership that a caller on the request's host really has (--as, --squash-root). */
uint64_t clients_ownership(struct metaserver *m, const struct rpc_request *request,
                           uint64_t claimed);
/* The key that a joining host gets: a client's key, or `server`, which is ours. -ERR_REFUSED: the
 * client of the join line was removed. */
int clients_key(struct metaserver *m, const struct rpc_request *request, const struct key *server,
                struct key *ret_key, struct err_text *why);
/* Leader. Reply with the list of clients, and of sessions. */
void clients_on_list(struct metaserver *m, struct rpc_request *take_request);
void clients_on_sessions(struct metaserver *m, struct rpc_request *take_request);

#endif

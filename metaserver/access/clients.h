/* Finds the client key behind a connection or a request. A *client* is a host with a key of its
 * own, which `cairn client add` has created. On the loop. */
#ifndef CAIRN_METASERVER_ACCESS_CLIENTS_H
#define CAIRN_METASERVER_ACCESS_CLIENTS_H

#include "common/net/key.h"
#include "metaserver/node/metaserver.h"

/* The end of each message about a key that is no longer valid. */
#define CLIENTS_NEW_KEY_HINT "to get a new key, run on a server: sudo cairn client add NAME"

/* As rpc_server_options.knows; `arg` is the metaserver. */
bool clients_know(void *arg, const struct uuid *client);
/* Logs which client floods this metaserver. */
void clients_on_throttled(struct metaserver *m, const struct rpc_remote *remote);
/* The sender's key. It is all zero for a server's key, and for one that was revoked. */
struct fs_client clients_key_of(struct metaserver *m, const struct rpc_request *request);
/* The ownership that a caller on the request's host really has (--as, --squash-root). */
uint64_t clients_ownership(struct metaserver *m, const struct rpc_request *request,
                           uint64_t claimed);
/* The key that a joining host gets: a client's key, or `server`, which is ours. -ERR_REFUSED: the
 * client of the join line was removed. */
int clients_key(struct metaserver *m, const struct rpc_request *request, const struct key *server,
                struct key *ret_key, struct err_text *why);
/* Leader. Proposes a volume_set for the export of the sender's key. Refuses any key but one with
 * --volumes. */
meta_request_fn clients_on_volume_set;
/* Leader. Proposes an owner_names_report, if it has news. Refuses names outside the export of the
 * sender's key, and keys whose users are not those of their host (--as, mirrors). */
meta_request_fn clients_on_names;

#endif

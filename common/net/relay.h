/* Relays a connection to another server of the cluster, for a peer that cannot reach that server
 * directly. The peer names the server by number in a `reach` request (B10). After the reply the
 * relay copies bytes in both directions. So all further messages, starting with hello, go to the
 * far end. Runs on the server's loop. */
#ifndef CAIRN_NET_RELAY_H
#define CAIRN_NET_RELAY_H

#include "common/net/conn.h"

struct rpc_server;
struct rpc_session;
struct relay;

enum {
    RELAYS_MAX = 512,     /* 128 KiB each; one more is -ERR_LIMIT */
    RELAYS_EACH_MAX = 32, /* per client or server; likewise */
};

/* Handles a `reach` from this session. Replies now or later. */
void relay_begin(struct rpc_session *session, const struct conn_message *message);
/* Call this if the session closes before the reply. NULL is allowed. */
void relay_forget(struct relay *relay);
/* Ends all relays of this server. */
void relays_end(struct rpc_server *server);

#endif

/* The lists of clients and of sessions. On the loop, and only on a ready leader. */
#ifndef CAIRN_METASERVER_STATUS_CLIENT_LIST_H
#define CAIRN_METASERVER_STATUS_CLIENT_LIST_H

#include "metaserver/node/metaserver.h"

/* Replies to client_list, with each client key and the space of its export. */
void client_list_on_clients(struct metaserver *m, struct rpc_request *take_request);
/* Replies to session_list, with each session and its load. */
void client_list_on_sessions(struct metaserver *m, struct rpc_request *take_request);

#endif

/* The cluster time as a client knows it (docs/internals/time.md). On the loop. */
#ifndef CAIRN_CLIENT_API_CLUSTER_TIME_H
#define CAIRN_CLIENT_API_CLUSTER_TIME_H

#include "client/api/client.h"

/* In ns since 1970: the time in the leader's last reply, plus the time elapsed since. */
int64_t client_cluster_ns(const struct client *c);

#endif

/* The line that makes another machine a server or a client: ADDRESS,ADDRESS/KEY. Its key may only
 * join, and ends with it (common/net/key.h). One thread. */
#ifndef CAIRN_TOOLS_HOST_JOIN_LINE_H
#define CAIRN_TOOLS_HOST_JOIN_LINE_H

#include "client/api/client.h"

enum { JOIN_LINE_SIZE = 2048 };

/* The line on standard output, what it is on standard error. `client` and `name` say for whom; with
 * NULL it makes servers. */
int join_line_print(const struct client_cluster *cluster, const struct uuid *client,
                    const char *name);
/* ADDRESS,ADDRESS/KEY alone, to standard output. */
void join_line_print_key(const struct client_cluster *cluster, const struct key *key);
/* Also of a whole command. *ret_client: whom it makes this machine; all zero: a server. -ERR_CONFIG
 * when a part is missing, -ERR_REFUSED when it has ended (S14). */
int join_line_read(const char *text, struct client_cluster *ret_cluster, struct uuid *ret_client,
                   struct err_text *why);

#endif

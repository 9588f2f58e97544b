/* The line that makes another machine a server or a client: ADDRESS,ADDRESS/KEY. Its key allows
 * only joining, and expires (common/net/key.h). One thread. */
#ifndef CAIRN_TOOLS_HOST_JOIN_LINE_H
#define CAIRN_TOOLS_HOST_JOIN_LINE_H

#include "client/api/client.h"

enum { JOIN_LINE_SIZE = 2048 };

/* Prints a join command to standard output, and its explanation to standard error. It is for the
 * client `client` called `name`, or for servers if `client` is NULL. For a standby, the command is
 * `mirror follow`. Returns an exit code. */
int join_line_print(const struct client_cluster *cluster, const struct uuid *client,
                    const char *name, bool is_standby);
/* ADDRESS,ADDRESS/KEY alone, to standard output. */
void join_line_print_key(const struct client_cluster *cluster, const struct key *key);
/* Parses a join line, alone or inside a whole command. *ret_client: the client that this machine
 * becomes; all zero for a server. -ERR_CONFIG: a part is missing. -ERR_REFUSED: it has expired, and
 * servers would refuse it (S14). */
int join_line_read(const char *text, struct client_cluster *ret_cluster, struct uuid *ret_client,
                   struct err_text *why);

#endif

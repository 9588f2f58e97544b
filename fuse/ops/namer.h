/* Looks up the users and groups that a mount sees, and reports their names to the cluster
 * (docs/internals/quotas.md). On the loop. */
#ifndef CAIRN_FUSE_OPS_NAMER_H
#define CAIRN_FUSE_OPS_NAMER_H

#include "client/api/client.h"

struct namer;

struct namer *namer_create(struct client *client);
/* Reports nothing more. Call it before the client is closed. */
void namer_stop(struct namer *n);
/* Does not wait for the user database. */
void namer_destroy(struct namer *n);
/* The mount has seen these ids, of a caller or of a file. It only queues those that are new. */
void namer_note(struct namer *n, uint32_t uid, uint32_t gid);

#endif

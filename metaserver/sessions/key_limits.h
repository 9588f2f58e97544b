/* What the leader rations for each client key: blocks of inode numbers, large commits, and
 * directory delegations (docs/internals/fairness.md). A refusal only makes a client slower. A
 * server's key has no limits. Runs on the loop of a ready leader. */
#ifndef CAIRN_METASERVER_SESSIONS_KEY_LIMITS_H
#define CAIRN_METASERVER_SESSIONS_KEY_LIMITS_H

#include "metaserver/node/metaserver.h"

/* Handles meta_numbers. -ERR_NOT_SUPPORTED if the key has had too many blocks lately: after that
 * error, `cairn cp` of any release copies without them. */
void key_limits_on_numbers(struct metaserver *m, struct rpc_request *take_request);
/* The request commits `count` chunks. 0, or -ERR_BUSY if it must come again later. */
int key_limits_take_chunks(struct metaserver *m, const struct rpc_request *request, uint32_t count);
/* A session of this key has kept a directory delegation long after its recall. */
void key_limits_bar_delegations(struct metaserver *m, const struct uuid *owner);
bool key_limits_allow_delegation(const struct metaserver *m, const struct uuid *owner);

#endif

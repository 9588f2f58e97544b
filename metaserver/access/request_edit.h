/* All changes that a metaserver makes to the body of a request. On the loop.
 *
 * The leader logs the body of a request, and the state machine trusts what the body says. So
 * whatever follows from the key must be written into the body before a handler reads it. Each
 * function changes the body in place and keeps its size. That is safe because a request owns its
 * body. */
#ifndef CAIRN_METASERVER_ACCESS_REQUEST_EDIT_H
#define CAIRN_METASERVER_ACCESS_REQUEST_EDIT_H

#include "metaserver/node/metaserver.h"

/* Replaces user 0 and group 0 by `nobody` in each caller, including those in a batch (S20). */
void request_edit_squash_root(const struct rpc_request *request);
/* Gives the request's caller this user and group (S38). It does not change the callers in a batch,
 * so a batch must be refused. */
void request_edit_act_as(const struct rpc_request *request, uint32_t uid, uint32_t gid);
/* Sorts the groups of each caller, so that permission checks are fast (S34). */
void request_edit_sort_groups(const struct rpc_request *request);
/* Overwrite the first field of the message, so that a sender cannot speak for another key or
 * another export. The caller must have checked that the body is long enough. */
void request_edit_first_uuid(const struct rpc_request *request, const struct uuid *value);
void request_edit_first_u64(const struct rpc_request *request, uint64_t value);

#endif

/* Quotas at the leader (docs/internals/quotas.md): it drives the pause of a `quota set`, recalls
 * credit, and keeps clients of level 1 out. Leader only; runs on the loop. */
#ifndef CAIRN_METASERVER_NODE_QUOTAS_H
#define CAIRN_METASERVER_NODE_QUOTAS_H

#include "metaserver/node/metaserver.h"

/* A term as leader begins, before its sessions are added; and ends. Stop may come without start. */
void quotas_start(struct metaserver *m);
void quotas_stop(struct metaserver *m);
void quotas_session_began(struct metaserver *m, const struct fs_session *row);
void quotas_session_ended(struct metaserver *m, uint64_t session);

/* Takes the vote of a keep-alive. True if its reply should leave at once. */
bool quotas_on_alive(struct metaserver *m, const struct msg_session_alive *ask);
/* Fills in the fields about the pause and credit. */
void quotas_answer_alive(struct metaserver *m, uint64_t session, struct msg_session_alive_r *r);
/* An entry was applied; its batch may still be open. */
void quotas_applied(struct metaserver *m, const struct fs_result *result);
void quotas_go_on(struct metaserver *m); /* leasing.c calls it with its other work */

/* Replies when the quota is set, or when the pause is aborted. */
void quotas_on_set(struct metaserver *m, struct rpc_request *take_request);
/* False: the request is refused and taken. A client of level 1 takes no credit, so it may add
 * nothing below a quota. */
bool quotas_admit(struct metaserver *m, struct rpc_request *request);

#endif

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
/* Handles trash_restore. */
void quotas_on_restore(struct metaserver *m, struct rpc_request *take_request);
/* For a request of a client of level 1 that may add bytes or files. Such a client takes no credit,
 * so it gets -ERR_READ_ONLY below a quota. */
int quotas_check_old_client(struct metaserver *m, const struct rpc_request *request,
                            struct err_text *why);

#endif

/* The leader's part in the audit log (docs/internals/audit.md): it logs the commands of operators,
 * and keeps the log from growing while space is short. Runs on the loop of a ready leader. */
#ifndef CAIRN_METASERVER_SESSIONS_AUDITING_H
#define CAIRN_METASERVER_SESSIONS_AUDITING_H

#include "metaserver/node/metaserver.h"

/* Proposes an event for an operator's request. Call it before the request's handler: the event then
 * precedes the command's effects in the log, so no failover can leave these without it.
 * The event gets its outcome soon after the reply. */
void auditing_note(struct metaserver *m, struct rpc_request *request);
/* The same for a request of a key without admin rights, which auditing_note leaves out. */
void auditing_note_tenant(struct metaserver *m, struct rpc_request *request, const char *key,
                          const char *subject);
void auditing_tick(struct metaserver *m);
/* The term has ended. The outcomes that it has not proposed stay unknown. */
void auditing_stop(struct sessions *ended);

#endif

/* When each client was last here, as the leader sees it. On the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_VISITS_H
#define CAIRN_METASERVER_SESSIONS_VISITS_H

#include "metaserver/node/metaserver.h"

/* Begin and end a term. */
void visits_start(struct metaserver *m);
void visits_stop(struct metaserver *m);
/* Notes a request or a refused hello. Does nothing for a server's key, or on a follower. */
void visits_note(struct metaserver *m, const struct rpc_remote *remote, bool is_refused);
/* Logs the visits that differ from their rows, and forgets those of removed clients. */
void visits_tick(struct metaserver *m);
/* Adds to a copy of a client's row what is not logged yet. */
void visits_update(const struct metaserver *m, struct fs_client *c);
/* Fills in the refused clients. The texts are borrowed until the caller returns to the loop. */
void visits_report(const struct metaserver *m, struct msg_status_r *r);

#endif

/* The leader's part in a cold start (docs/internals/authority.md): it ends the wait for witnesses,
 * and logs what heartbeats tell of disks. On the loop, while it leads. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_RETURNS_H
#define CAIRN_METASERVER_CHUNKSERVERS_RETURNS_H

#include "metaserver/node/metaserver.h"

/* Looks which of the chunks that a heartbeat calls lacking were flushed, and are part of a file. */
void returns_heard(struct metaserver *m, const struct msg_heartbeat *ask);
/* Proposes what is due. What does not reach the log is proposed again. */
void returns_tick(struct metaserver *m);

#endif

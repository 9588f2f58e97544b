/* The leader's part in a full restart (docs/internals/authority.md): it ends the wait for
 * witnesses, and logs what heartbeats tell of disks. On the loop, while it leads. */
#ifndef CAIRN_METASERVER_BACKGROUND_RETURNS_H
#define CAIRN_METASERVER_BACKGROUND_RETURNS_H

#include "metaserver/node/metaserver.h"

/* Notes the disk faults that a heartbeat shows: rot, or a missing chunk that belongs to a file and
 * that its target had flushed. */
void returns_on_heartbeat(struct metaserver *m, const struct msg_heartbeat *ask);
/* Proposes what is due. What does not reach the log is proposed again. */
void returns_tick(struct metaserver *m);

#endif

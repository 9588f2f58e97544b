/* Tells chunkservers which sessions live (S12): all of them at first, then only those that began or
 * ended. On the loop of the leader. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_ALLOWLIST_H
#define CAIRN_METASERVER_CHUNKSERVERS_ALLOWLIST_H

#include "metaserver/node/metaserver.h"

/* Fills the allowlist of the answer to this heartbeat. It is borrowed until the next call. Call it
 * for each answer, and before the answer's index is read. */
void allowlist_fill(struct metaserver *m, const struct msg_heartbeat *ask,
                    struct msg_heartbeat_r *r);
/* The term has ended: another leader may tell of sessions that this one never sees. */
void allowlist_stop(struct metaserver *m);

#endif

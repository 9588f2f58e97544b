/* Clones and snapshots at the leader: it stops the writers before the state machine freezes their
 * chunks (docs/internals/snapshots.md). Only on a ready leader; runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_FREEZING_H
#define CAIRN_METASERVER_SESSIONS_FREEZING_H

#include "metaserver/sessions/pausing.h"

/* These handle meta_cow, meta_clone, snapshot_create and snapshot_schedule. */
void freezing_on_cow(struct metaserver *m, struct rpc_request *take_request);
void freezing_on_clone(struct metaserver *m, struct rpc_request *take_request);
void freezing_on_snapshot(struct metaserver *m, struct rpc_request *take_request);
void freezing_on_schedule(struct metaserver *m, struct rpc_request *take_request);
/* Takes a snapshot for the leader itself. `done` as in pausing_run. */
void freezing_snapshot(struct metaserver *m, const struct msg_snapshot_create *ask, paused_fn *done,
                       void *arg);
/* Call it for each applied entry. */
void freezing_applied(struct metaserver *m, const struct fs_result *result);

#endif

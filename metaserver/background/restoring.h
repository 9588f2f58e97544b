/* How fast degraded shards become whole again, for the progress of a rebuild in `cairn status`.
 * Only on the leader's loop. */
#ifndef CAIRN_METASERVER_BACKGROUND_RESTORING_H
#define CAIRN_METASERVER_BACKGROUND_RESTORING_H

#include "metaserver/node/metaserver.h"

void restoring_start(struct metaserver *m); /* of a term */
void restoring_tick(struct metaserver *m);
/* Sets shards_restored and restoring_ms, by r->shards_under. */
void restoring_report(struct metaserver *m, struct msg_status_r *r);

#endif

/* Turns what status counts in shards and parts into amounts of data, from the heartbeats. On the
 * leader's loop. */
#ifndef CAIRN_METASERVER_TARGETS_WEIGHTS_H
#define CAIRN_METASERVER_TARGETS_WEIGHTS_H

#include "metaserver/targets/targets.h"

void weights_on_heartbeat(struct target_report *h, const struct msg_heartbeat *ask);
/* Sets data_bytes, and the fields that follow it. */
void weights_report(struct metaserver *m, struct msg_status_r *r);

#endif

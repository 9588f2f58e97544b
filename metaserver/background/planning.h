/* Runs the planner (metaserver/cluster/plan.h) on what the targets have reported, and proposes its
 * decisions. On the loop of a ready leader. */
#ifndef CAIRN_METASERVER_BACKGROUND_PLANNING_H
#define CAIRN_METASERVER_BACKGROUND_PLANNING_H

#include "metaserver/node/metaserver.h"

/* Makes a plan if one is due. Set m->plan_at_ms to 0 to make it due. */
void planning_tick(struct metaserver *m);
/* True while the command that takes this target offline may be on its way through the log. The
 * target must get no new lease then. */
bool planning_takes_offline(const struct metaserver *m, uint32_t target);

#endif

/* What an erasure code gives on the disks that a class has: what it survives, and how much fits.
 * The operator sees it before a rule is set. Pure; any thread. */
#ifndef CAIRN_METASERVER_CLUSTER_CODE_PLAN_H
#define CAIRN_METASERVER_CLUSTER_CODE_PLAN_H

#include "metaserver/cluster/plan.h"
#include "metaserver/cluster/tolerances.h"

/* Judges the code, and compares it with the replicas and the present code. The layouts of `ask`
 * must be valid. Counts the targets that are up, stay, and have reported their size. Builds a ring.
 */
struct msg_code_plan_r code_plan_make(const struct cluster_view *view,
                                      struct tolerances *tolerances,
                                      const struct msg_code_plan *ask);

#endif

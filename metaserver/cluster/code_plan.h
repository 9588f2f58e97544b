/* What an erasure code gives on the disks that a class has: what it survives, and how much fits.
 * The operator sees it before a rule is set. Pure; any thread. */
#ifndef CAIRN_METASERVER_CLUSTER_CODE_PLAN_H
#define CAIRN_METASERVER_CLUSTER_CODE_PLAN_H

#include "metaserver/cluster/plan.h"

/* Judges the cold `layout`, and compares it with so many `copies` on the same disks. Counts the
 * targets that are up, stay, and have reported their size. Builds a ring. */
struct msg_code_plan_r code_plan_make(const struct cluster_view *view, uint8_t layout,
                                      unsigned copies);

#endif

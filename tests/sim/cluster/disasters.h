/* The part of disasters.c that a drill needs. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_DISASTERS_H
#define CAIRN_TESTS_SIM_CLUSTER_DISASTERS_H

#include "tests/sim/cluster/workload.h"

/* All metaservers are lost, perhaps with the power, and the operator restores this backup. */
void disaster_restore(const struct backup *b);

#endif

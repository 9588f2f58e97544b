/* The drills of a new cluster's number of replicas. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_DRILLS_FOUNDING_H
#define CAIRN_TESTS_SIM_CLUSTER_DRILLS_FOUNDING_H

#include "tests/sim/cluster/drill.h"

extern const struct drill founding_drills[];

#endif

/* The drills of a mount that keeps its writes, and sends them again. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_DRILLS_RESENDS_H
#define CAIRN_TESTS_SIM_CLUSTER_DRILLS_RESENDS_H

#include "tests/sim/cluster/drill.h"

extern const struct drill resend_drills[];

#endif

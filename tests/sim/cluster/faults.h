/* The parts of faults.c that also come with a disaster. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_FAULTS_H
#define CAIRN_TESTS_SIM_CLUSTER_FAULTS_H

#include "tests/sim/cluster/site.h"

/* Returns in the middle of some work on a disk. NULL if there was none. */
struct drive *await_disk_call(void);

#endif

/* The part of disasters.c that a drill needs. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_DISASTERS_H
#define CAIRN_TESTS_SIM_CLUSTER_DISASTERS_H

#include "tests/sim/cluster/workload.h"

/* All metaservers are lost, perhaps with the power, and the operator restores this backup. */
void disaster_restore(const struct backup *b);

/* Kills all metaservers, and wipes all but the survivor, which may be NULL. */
void disaster_lose_metaservers(const struct machine *survivor);
/* Damages the end of each checkpoint on the server. */
void disaster_rot_checkpoints(const struct machine *server);
/* Runs the metaserver once, to restore the backup, or with NULL to recover. The caller starts the
 * daemon. */
struct outcome disaster_try_revival(struct machine *server, const struct backup *b,
                                    bool allows_silent);

#endif

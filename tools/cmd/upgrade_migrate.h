/* The part of `cairn upgrade finish` for metaservers whose metadata is outdated. Both functions may
 * be run again after any failure. They die after an error. */
#ifndef CAIRN_TOOLS_CMD_UPGRADE_MIGRATE_H
#define CAIRN_TOOLS_CMD_UPGRADE_MIGRATE_H

#include "tools/cli/confirm.h"

/* If the cluster has no leader because it is outdated, has the newest metadata converted, and
 * returns true. The cluster then has one voter. */
bool migrate_without_leader(const char *cluster, enum consent consent);

/* Lets the outdated metaservers fetch the leader's state, and vote again. Refuses while another
 * metaserver runs an earlier release. Returns an exit code. */
int migrate_rejoin(const char *cluster);

#endif

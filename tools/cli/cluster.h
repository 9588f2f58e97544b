/* Which cluster a command means, and that cluster's metaservers. The functions that return an exit
 * code print their errors, and do not die. One thread. */
#ifndef CAIRN_TOOLS_CLI_CLUSTER_H
#define CAIRN_TOOLS_CLI_CLUSTER_H

#include "admin/requests/connect.h"
#include "admin/requests/member.h"
#include "tools/cli/command.h"

/* Finds the cluster. It tries --cluster, CAIRN_CLUSTER, the addresses in CAIRN_KEY, the mount of
 * the working directory, and /etc/cairn. A directory is returned as its real path, as mounts report
 * it. A path in a mount names its cluster itself: places.h. */
bool cluster_find(const struct arguments *a, char ret_cluster[CLUSTER_TEXT_MAX]);
/* The same; prints what to do and returns an exit code when there is none. */
int cluster_of(const struct arguments *a, char ret_cluster[CLUSTER_TEXT_MAX]);

/* members_fetch for that cluster. Returns an exit code. After EXIT_GOOD, the caller calls
 * members_release. */
int members_of(const struct arguments *a, struct members *ret_members);
/* The same, but waits for an election, and then fails with EXIT_NO_LEADER if there is no leader. */
int members_with_leader(const struct arguments *a, struct members *ret_members);

#endif

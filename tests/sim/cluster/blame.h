/* Which hosts have a fault, and so which calls may fail. P5 promises that none does while at most
 * one server is affected. A server counts until its shards have recovered. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_BLAME_H
#define CAIRN_TESTS_SIM_CLUSTER_BLAME_H

#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/site.h"

/* Starts the thread that watches the site. It ends when the world does. */
void blame_start(void);
/* A fault of the network begins (+1) or ends (-1) on the hosts in this mask of indexes. */
void blame_paths(uint64_t hosts, int by);
/* True if a host has had a fault within that time, or was still recovering from one. */
bool blame_has_fault_within(uint64_t duration_us);
/* True if no host has had a fault lately. */
bool blame_is_quiet(void);
/* True if the server may have lost unflushed writes that the leader has not yet heard of: by a
 * power cut, a fault of a disk, or a kill inside a syncfs. The leader has heard of all once the
 * whole site has been quiet. */
bool blame_may_have_forgotten(const struct machine *server);
/* Why a call that the client began at `since_us` may have failed with `status`, during the faults;
 * NO_DOUBT if it may not. */
enum count blame_for(const struct machine *client, uint64_t since_us, int status);

#endif

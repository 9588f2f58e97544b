/* Which hosts have a fault, and so which calls may fail. A call may fail only for a fault of its
 * own host, of the quorum, or of a shard that it needs. Other faults excuse nothing, however many
 * there are. A server counts as faulty until its shards have recovered. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_BLAME_H
#define CAIRN_TESTS_SIM_CLUSTER_BLAME_H

#include "tests/sim/cluster/call.h"
#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/site.h"

/* What a command needs besides the quorum. These bits lie above a set of exit statuses. */
enum needs {
    NEEDS_SHARDS = 1 << 24,  /* any shard */
    NEEDS_MOUNTS = 1 << 25,  /* all mounts, and the shards to which they write */
    NEEDS_SERVERS = 1 << 26, /* all servers and disks */
    NEEDS_SPACE = 1 << 27,   /* free space, and no tight quota for the workload "copies" */
};

/* Starts the thread that watches the site. It ends when the world does. */
void blame_start(void);
/* A fault of the network begins (+1) or ends (-1) on the hosts in this mask of indexes. */
void blame_paths(uint64_t hosts, int by);
/* A tight quota is about to be set: for this directory, or if that is 0, for this user. The user 0
 * stands for all. One lasts at a time. */
void blame_quota_begins(uint64_t directory, uint32_t uid);
void blame_quota_ends(void);
/* True if this very directory may have a tight quota. */
bool blame_has_quota_on(uint64_t directory);

/* True if a host has had a fault within that time, or was still recovering from one. */
bool blame_has_fault_within(uint64_t duration_us);
/* True if no host has had a fault lately. */
bool blame_is_quiet(void);
/* True if the server may have lost unflushed writes that the leader has not yet heard of: by a
 * power cut, a fault of a disk, or a kill inside a flush. The leader has heard of all once the
 * whole site has been quiet. */
bool blame_may_have_forgotten(const struct machine *server);
/* True if a copy of the file was out of sync since then, or its server has had a fault. */
bool blame_has_missed_a_copy(uint64_t inode, uint64_t since_us);
/* True if the server's disks were out of reach since then, or shortly before. */
bool blame_has_missed_disks(const struct machine *server, uint64_t since_us);

/* Why the call may have failed during the faults; NO_DOUBT if it may not. The client began its step
 * at `since_us`. */
enum count blame_for(const struct machine *client, uint64_t since_us, const struct call *call);
/* The same for a command that has met a quota with some user's file in this directory. */
enum count blame_for_quota(uint64_t directory, uint64_t since_us);
/* The same for a command on the operator's host. `needs` is a set of enum needs. */
enum count blame_for_command(uint64_t since_us, unsigned needs, struct outcome o);

#endif

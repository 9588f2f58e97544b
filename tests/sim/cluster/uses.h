/* What each file depends on: the shards that mounts have used for it, its workload's directory, and
 * its owner. So an excuse can be limited to the faults that touch this file. A file and its
 * versions in snapshots count as one. Nothing here waits, and nothing is freed. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_USES_H
#define CAIRN_TESTS_SIM_CLUSTER_USES_H

#include "tests/sim/cluster/call.h"
#include "tests/sim/cluster/site.h"

/* A chunk, as a mount has found it stored. */
struct use {
    uint64_t inode; /* of the chunk: the file's own, that of a clone's source, or a bundle's */
    uint32_t shard;
    uint8_t layout;
};

struct uses {
    struct use *items;
    unsigned count;
};

/* Learns from a call that has succeeded. */
void uses_on_call(const struct call *call);

/* Never NULL. */
const struct uses *uses_of_file(uint64_t inode);
/* The shards to which this client has sent changes. Their `inode` is 0. */
const struct uses *uses_of_writer(const struct machine *client);
/* One of the files that were used last, each in turn; 0 if there is none. */
uint64_t uses_next_file(void);

/* True if the inode is this directory, or has had a name below it. */
bool uses_is_below(uint64_t inode, uint64_t directory);
uint32_t uses_owner(uint64_t inode);
/* A hard link to the file is about to be tried; and whether one ever was. */
void uses_on_link(uint64_t inode);
bool uses_is_linked(uint64_t inode);

#endif

/* The oracle of background work (docs/internals/rewrites.md). It judges each commit as the leader
 * proposes it, and needs no fault for that:
 *   - The new chunk has all its replicas or parts, unless a disk has just refused its export.
 *   - No two of the old replicas differ.
 *   - A chunk keeps its code, unless a cold rule has asked for the change.
 *   - Nothing is packed while the metaservers are short of space.
 *   - Compaction copies at most ten times what it frees, unless a promise needs more. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_REWRITES_H
#define CAIRN_TESTS_SIM_CLUSTER_REWRITES_H

#include <stdint.h>

/* Returns the inode whose chunk the leader seals next for a bundle; 0 if none by that time. */
uint64_t rewrites_await_seal(uint64_t until_us);

#endif

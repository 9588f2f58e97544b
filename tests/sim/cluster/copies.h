/* Judges the chunk files on the disks, where a reader would be content with one replica or k parts.
 * The leader's tick supplies the metadata (probe_leader_tick). */
#ifndef CAIRN_TESTS_SIM_CLUSTER_COPIES_H
#define CAIRN_TESTS_SIM_CLUSTER_COPIES_H

#include <stdint.h>

/* On a healed cluster after a scrub: each chunk has all its replicas, equal byte for byte, or all
 * its k + m parts. Fails the seed, or returns. */
void copies_judge(void);
/* For watch.c: a fill has brought a member of this cold shard in sync. The next tick checks that
 * the member has a part of each chunk. */
void copies_on_filled(uint8_t layout, uint32_t shard, uint32_t target);

#endif

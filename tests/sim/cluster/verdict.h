/* What must hold when the faults are over. Each function fails the seed, or returns. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_VERDICT_H
#define CAIRN_TESTS_SIM_CLUSTER_VERDICT_H

#include <jansson.h>
#include <stdint.h>

/* The cluster heals without an operator (P5), and all clients can mount anew. The site is then
 * calm. With `is_restored` files may be damaged. */
void verdict_heals(bool is_restored);
/* It heals while the workloads run; they work; then they stop, and all that they know is there. */
void verdict_on_era(void);
/* Reads all files and snapshots of the era. */
void verdict_reads_everything(void);
/* The usage of each user equals a walk of the whole tree. Nothing may change meanwhile. */
void verdict_on_users(void);
/* Removes the era's directory with its snapshots, and empties the trash. */
void verdict_clear_era(void);
/* After that, the disks give all their space back. */
void verdict_space_returns(void);

/* True if this answer of `cairn damage ls` names the inode. */
bool is_damaged(const json_t *damage, uint64_t inode);

/* For daemon.c: a leader has logged this line with "target.lacked". */
void verdict_on_blame(const char *line);

#endif

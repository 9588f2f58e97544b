/* The last act of a seed: takes away as much as one layout promises to survive, and reads each file
 * whose layouts all promise that. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_LAST_ACT_H
#define CAIRN_TESTS_SIM_CLUSTER_LAST_ACT_H

/* After verdict_on_era. Fails the seed, or returns when the cluster has healed again. */
void last_act(void);
/* True if no placement on the site's disks lets one of its codes survive what a cold rule wants. */
bool has_too_wide_code(void);

#endif

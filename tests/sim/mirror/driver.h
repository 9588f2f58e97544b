/* The program `driver` of sim-mirror: it changes, describes and compares trees through a client.
 * It shares no code with the rounds of a mirror, and reads all bytes.
 *
 *   driver churn CLUSTER COUNT HOLES    random changes below /in and /out
 *   driver fill CLUSTER COUNT BYTES     so many files of up to so many bytes in /in
 *   driver link CLUSTER 0 0             gives /out/kept the second name /in/kept
 *   driver overwrite CLUSTER 0 0        overwrites /out/kept in place
 *   driver digest CLUSTER PATH          prints one hash of the tree, without exports below it
 *   driver compare SOURCE STANDBY HOLES the two bases of each tree
 *   driver settings CLUSTER             prints the clients, quotas and schedules, one in each line
 *   driver restrict CLUSTER PATH MODE   sets the mode of a directory's .snap
 *   driver chmod CLUSTER PATH MODE      sets the mode of the path itself
 *   driver reach CLUSTER PATH UID       DRIVER_DIFFERS if that user may not reach the path
 *   driver write CLUSTER SECONDS 0      mounts, waits, and then makes a file with fsync
 *
 * HOLES is 1 if both clusters must have the same holes: nothing packs files or reserves space. */
#ifndef CAIRN_TESTS_SIM_MIRROR_DRIVER_H
#define CAIRN_TESTS_SIM_MIRROR_DRIVER_H

#include "transfer/transfer.h"

enum driver_exit {
    DRIVER_GOOD,
    DRIVER_DIFFERS,
    DRIVER_FAILED,
    DRIVER_NO_BASE,
    DRIVER_DAMAGED /* the standby */
};

/* churn.c; in a task. Errors of single changes are ignored. */
void churn(struct side *side, unsigned count, bool keeps_holes);
int fill(struct side *side, unsigned count, uint64_t bytes_max);
int link_kept(struct side *side);
int overwrite_kept(struct side *side);

/* settings.c; they block, and return an enum driver_exit. */
int print_settings(const char *cluster);
int set_mode(const char *cluster, const char *path, bool is_of_snap_dir, uint32_t mode);
int reach_as(const char *cluster, const char *path, uint32_t uid);

#endif

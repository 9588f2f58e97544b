/* Whether a directory of this machine may hold a disk's data. It is the one check of `cluster
 * init`, `join`, `disk add` and `disk replace`. Needs root. One thread. */
#ifndef CAIRN_TOOLS_HOST_HOST_PLACE_H
#define CAIRN_TOOLS_HOST_HOST_PLACE_H

#include "tools/host/host.h"

struct host_place {
    char mount_point[HOST_PATH_MAX]; /* absolute, without symbolic links */
    char path[HOST_PATH_MAX];        /* of the target, below it */
    dev_t device;
};

/* Checks the directory that the operator has named, for the user of `h`. Changes nothing. Prints a
 * refusal, and returns an exit code. */
int host_place_check(const struct host *h, const char *word, struct host_place *ret_place);
/* True if `path` is a target of another cluster than this one. With NULL, any cluster is another.
 */
bool host_place_is_foreign(const char *path, const struct uuid *cluster);
/* Refuses such a target, and returns an exit code. */
int host_place_check_cluster(const char *path, const struct uuid *cluster);
/* Prints that `word` shares its file system with the disk `other`, and returns the exit code. */
int host_place_refuse_shared(const char *word, const char *other);
/* True if the path of a target is missing or empty. What a failed `cairn-chunkserver --init` leaves
 * does not count. */
bool host_place_is_blank(const char *path);

#endif

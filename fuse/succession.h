/* A mount outlives its process (docs/internals/succession.md): the handover on request, and the
 * start of a successor. On the loop. */
#ifndef CAIRN_FUSE_SUCCESSION_H
#define CAIRN_FUSE_SUCCESSION_H

#include "fuse/mount.h"
#include "fuse/process/inheritance.h"

/* From now on the mount takes requests for a handover. The inheritance is borrowed. */
void succession_start(struct mount *m, struct inheritance *inheritance);
/* The mount is about to end. Refuses a handover that has begun. May be called again. */
void succession_stop(struct mount *m);

/* For the first process, after INIT: puts the connection into the anchor. 0 or -errno. */
int succession_anchor(const struct mount *m, const struct inheritance *inheritance);
/* For a successor: returns the descriptor for mount_options.served, or -errno. -ENODEV: unmounted.
 */
int succession_device(const struct inheritance *inheritance);
/* For a successor, after succession_start and before the loop runs: rebuilds what the kernel has
 * open. */
void succession_restore(struct mount *m);

#endif

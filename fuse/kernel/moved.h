/* The entries by which the kernel knows directories.
 *
 * The kernel gives a directory only one entry. If another host has moved the directory, a lookup
 * finds it under a new name, and the kernel moves its entry. During a rename it cannot get the
 * locks for that, and returns ESTALE. So the mount first invalidates the old entry. Pure; on the
 * loop. */
#ifndef CAIRN_FUSE_KERNEL_MOVED_H
#define CAIRN_FUSE_KERNEL_MOVED_H

#include "common/base/map.h"

struct moved_name {
    uint64_t parent;
    char name[];
};

/* `names`: inode -> struct moved_name, for as long as the kernel has the inode. */
/* The kernel has this name for the directory from now on. The name is copied. */
void moved_put(struct map *names, uint64_t inode, uint64_t parent, const char *name);
void moved_forget(struct map *names, uint64_t inode);
/* The name that it has in another parent than this; NULL = none. Valid until the next change. */
const struct moved_name *moved_from(const struct map *names, uint64_t inode, uint64_t parent);
/* The directory that has this name; 0 = none. Looks at all. */
uint64_t moved_find(const struct map *names, uint64_t parent, const char *name);
void moved_release(struct map *names);

#endif

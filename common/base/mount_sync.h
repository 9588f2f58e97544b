/* Waits until a Cairn mount has all its changes on the disks, as an unmount must (L29, D61). For a
 * program other than the mount's own process. */
#ifndef CAIRN_BASE_MOUNT_SYNC_H
#define CAIRN_BASE_MOUNT_SYNC_H

/* To read this attribute has the effect of an fsync of the mount's root. Unlike an open, it needs
 * no check of the root's mode, so a mount that has nothing to write needs no cluster. */
#define MOUNT_SYNC_XATTR "system.cairn.sync"

struct mount_sync {
    int error;            /* an errno value, or 0 */
    bool is_out_of_reach; /* the error says that the mount is dead, or another user's */
};

/* Blocks; on a hard mount without a limit. Calls `on_slow` once if that takes seconds. */
struct mount_sync mount_sync(const char *path, void (*on_slow)(const char *path));

#endif

/* Unmounting from inside. Not on the loop: the kernel asks the file system things meanwhile. */
#ifndef CAIRN_FUSE_PROCESS_UNMOUNT_H
#define CAIRN_FUSE_PROCESS_UNMOUNT_H

/* True when it was busy and had to be detached: new operations on its open files will fail. As root
 * directly, otherwise through fusermount3. Blocks. */
bool unmount_path(const char *path);
/* True for a Cairn mount whose process has died. */
bool unmount_is_dead(const char *path);
/* All that `cairn-mount --before-unmount PATH` does for umount.fuse.cairn: it waits until the
 * mount's changes are on the disks, and prints why if it cannot. Returns an exit status, which is 0
 * if the unmount may go on. */
int unmount_prepare(const char *path);

#endif

/* mount -o remount: other flags for a mount that is there. In the process of the mount helper, but
 * for the number of the ioctl. */
#ifndef CAIRN_FUSE_PROCESS_REMOUNT_H
#define CAIRN_FUSE_PROCESS_REMOUNT_H

#include <sys/ioctl.h>
/* The MS_ flags, without the BLOCK_SIZE of that header. */
#pragma push_macro("BLOCK_SIZE")
#undef BLOCK_SIZE
#include <sys/mount.h>
#undef BLOCK_SIZE
#pragma pop_macro("BLOCK_SIZE")

#include "common/base/err.h"

/* The kernel does not tell a mount of its new flags. This ioctl does: its argument is the MS_
 * flags. Root only. */
#define REMOUNT_IOCTL _IO(0xca, 1)

/* The virtual attribute in which a mount shows its options. For a name in "user.", the kernel
 * would first check the directory's mode, which needs the cluster. */
#define OPTIONS_XATTR "system.cairn.options"

/* Gives the mount of Cairn at `path` the flags in these arguments of cairn-mount. One that becomes
 * read-only has sent all its changes when this returns. An error says why: an option cannot change,
 * the caller is not root, a file is open for writing, or changes were lost. */
int remount(const char *path, int argc, char **argv, struct err_text *why);
/* The kernel's part alone. Sends no request to the mount, so its own loop may call it. 0 or an
 * errno value. */
int remount_in_kernel(const char *path, unsigned long flags);

#endif

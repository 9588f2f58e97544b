/* cairn-mount --replace. None of this runs in the mount's process, and the functions block. */
#ifndef CAIRN_FUSE_PROCESS_REPLACE_H
#define CAIRN_FUSE_PROCESS_REPLACE_H

#include <stdint.h>
#include <sys/ioctl.h>

/* Asks a mount for a handover. The successor replies. */
#define REPLACE_IOCTL _IO(0xca, 3)
/* Succeeds if the process follows a crash, and the argument is its options_digest. */
#define SURVIVED_IOCTL _IO(0xca, 4)

/* Replaces the process of the mount at `path`. NULL = of each mount of this user. Prints the
 * results, and returns an exit status. */
int replace_mounts(const char *path);

/* True if a mount with these options is at `path`, and has outlived a crash. A service that mounts
 * again after a kill has then got what it wants. */
bool replace_has_happened(const char *path, uint32_t digest);

#endif

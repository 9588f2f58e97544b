/* cairn-mount --replace, and the trial that a mount runs for it. None of this runs in the mount's
 * process. The functions block; the first two print, and return an exit status. */
#ifndef CAIRN_FUSE_PROCESS_REPLACE_H
#define CAIRN_FUSE_PROCESS_REPLACE_H

#include <stdint.h>
#include <sys/ioctl.h>

/* Asks a mount for a handover. The successor replies. */
#define REPLACE_IOCTL _IO(0xca, 3)
/* Succeeds if the process follows a crash, and the argument is its options_digest. */
#define SURVIVED_IOCTL _IO(0xca, 4)

/* Replaces the process of the mount at `path`. NULL = of each mount of this user. */
int replace_mounts(const char *path);
/* The words behind INHERITANCE_TRIAL. */
int replace_trial(const char *format, const char *origin, const char *cluster);

/* True if a mount with these options is at `path`, and has outlived a crash. A service that mounts
 * again after a kill has then got what it wants. */
bool replace_has_happened(const char *path, uint32_t digest);

#endif

/* mount -o remount. */
#include "fuse/process/remount.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/banned.h"

int remount_in_kernel(const char *path, unsigned long flags)
{
    unsigned long atime =
        flags & MS_NOATIME ? 0 : MS_RELATIME; /* with neither, the old one stays */
    return mount(NULL, path, NULL, MS_REMOUNT | flags | atime, NULL) == 0 ? 0 : errno;
}

int remount(const char *path, unsigned long flags, struct err_text *why)
{
    int error = remount_in_kernel(path, flags);
    if (error != 0)
        return err_set(ERR_CONFIG, why, "cannot remount %s: %s", path,
                       error == EBUSY ? "a file is open for writing" : strerror(error));
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || ioctl(fd, REMOUNT_IOCTL, flags) != 0 || ((flags & MS_RDONLY) && fsync(fd) != 0))
        error = errno;
    if (fd >= 0)
        (void)close(fd);
    return error == 0
               ? 0
               : err_set(
                     ERR_IO, why,
                     "%s was remounted, but recent changes may be lost: %s; see the mount's log",
                     path, strerror(error));
}

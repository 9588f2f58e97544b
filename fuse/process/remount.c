/* mount -o remount. */
#include "fuse/process/remount.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "fuse/process/options.h"

#include "common/base/banned.h"

int remount_in_kernel(const char *path, unsigned long flags)
{
    unsigned long atime =
        flags & MS_NOATIME ? 0 : MS_RELATIME; /* with neither, the old one stays */
    return mount(NULL, path, NULL, MS_REMOUNT | flags | atime, NULL) == 0 ? 0 : errno;
}

static int change_flags(const char *path, unsigned long flags, struct err_text *why)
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

/* A mount that does not tell its options is taken to have the defaults. */
int remount(const char *path, int argc, char **argv, struct err_text *why)
{
    char present[OPTIONS_FLAGS_SIZE] = "";
    unsigned long flags;
    if (!dir_has_cairn(path))
        return err_set(ERR_CONFIG, why, "cannot remount %s: Cairn is not mounted there", path);
    int error = getxattr(path, OPTIONS_XATTR, present, sizeof present - 1) < 0 ? errno : 0;
    int status = options_check_remount(argc, argv, present, &flags, why);
    if (status != 0 && error != 0)
        return err_set(ERR_IO, why, "cannot read the options of %.120s: %s; nothing was changed",
                       path, strerror(error));
    return status != 0 ? status : change_flags(path, flags, why);
}

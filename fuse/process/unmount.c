/* Unmounting from inside. */
#include "fuse/process/unmount.h"

#include <errno.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/base/banned.h"

static bool run_fusermount(const char *path, const char *option)
{
    pid_t child = fork();
    if (child == 0) {
        execlp("fusermount3", "fusermount3", option, path, (char *)NULL);
        _exit(127);
    }
    int status = 1;
    if (child > 0)
        (void)waitpid(child, &status, 0);
    return status == 0;
}

bool unmount_path(const char *path)
{
    if (geteuid() != 0) {
        if (run_fusermount(path, "-u"))
            return false;
        (void)run_fusermount(path, "-uz");
        return true;
    }
    if (umount2(path, UMOUNT_NOFOLLOW) == 0 || errno != EBUSY)
        return false;
    (void)umount2(path, UMOUNT_NOFOLLOW | MNT_DETACH);
    return true;
}

/* The kernel may serve stat from its cache, but not this call. */
static bool is_unanswered(const char *path)
{
    return getxattr(path, "user.cairn.cluster", NULL, 0) < 0 &&
           (errno == ENOTCONN || errno == ECONNABORTED);
}

/* Asks twice: a dying process may take one call with it, and have a successor. */
bool unmount_is_dead(const char *path)
{
    return is_unanswered(path) && dir_has_cairn(path) && is_unanswered(path);
}

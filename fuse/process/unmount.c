/* Unmounting from inside. */
#include "fuse/process/unmount.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/base/mount_sync.h"
#include "fuse/process/remount.h"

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

/* The kernel may serve stat from its cache, but not this call. It needs no cluster. */
static bool is_unanswered(const char *path)
{
    return getxattr(path, OPTIONS_XATTR, NULL, 0) < 0 &&
           (errno == ENOTCONN || errno == ECONNABORTED);
}

/* Asks twice: a dying process may take one call with it, and have a successor. */
bool unmount_is_dead(const char *path)
{
    return dir_has_cairn(path) && is_unanswered(path) && is_unanswered(path);
}

static void tell_wait(const char *path)
{
    fprintf(stderr,
            "umount.fuse.cairn: waiting until the cluster has the last changes in %s\n"
            "  if it is down, start it; or leave the changes to the mount's process: umount -l\n",
            path);
}

int unmount_prepare(const char *path)
{
    /* By this name, the mount of a subdirectory knows that it must sync all (ops_dir.c). */
    (void)prctl(PR_SET_NAME, "cairn");
    struct mount_sync sync = mount_sync(path, tell_wait);
    if (sync.is_out_of_reach) {
        fprintf(stderr,
                "umount.fuse.cairn: cannot wait for the last changes in %s: the mount is dead, or "
                "another user's\n",
                path);
        return 0;
    }
    if (sync.error == 0)
        return 0;
    fprintf(stderr,
            "umount.fuse.cairn: the last changes in %s are lost, or not written yet: %s\n"
            "  it stays mounted: check its log and the files, then try again, or: umount -l\n",
            path, strerror(sync.error));
    return 1;
}

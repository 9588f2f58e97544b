/* cairn mount, cairn umount. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/folder.h"
#include "tools/commands.h"
#include "tools/dev_cluster.h"

int command_mount(const struct arguments *a)
{
    char program[DEV_PATH_MAX + 64];
    const char *options = option_text(a, "options");
    dev_program_path(DEV_MOUNT, program);
    (void)execlp(program, "cairn-mount", a->words[0], a->words[1], options ? "-o" : (char *)NULL,
                 options, (char *)NULL);
    return complain_text(EXIT_ERROR, "cannot run %s: %s", program, strerror(errno));
}

/* The process of the mount may be killed as soon as the unmount has returned, with its container
 * (L29). fuse/umount.fuse.cairn does the same where this program is not installed. */
static int write_out(const char *folder)
{
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) /* it is dead, or another user's */
        return complain_text(EXIT_GOOD, "cannot wait for the last changes in %s: %s", folder,
                             strerror(errno));
    int error = fsync(fd) == 0 ? 0 : errno;
    (void)close(fd);
    if (error == 0)
        return EXIT_GOOD;
    return complain_text(EXIT_ERROR,
                         "the last changes in %s are lost, or not written yet: %s\n  it stays "
                         "mounted: check its log and the files, then try again, or: cairn umount "
                         "--force",
                         folder, strerror(error));
}

int command_umount(const struct arguments *a)
{
    const char *folder = a->words[0];
    char type[32];
    int flags = option_given(a, "force") ? MNT_DETACH | UMOUNT_NOFOLLOW : UMOUNT_NOFOLLOW;
    if (!folder_mount_type(folder, type, sizeof type))
        return complain_text(EXIT_NOTHING, "%s is not mounted", folder);
    if (!folder_has_cairn(folder))
        return complain_text(EXIT_REFUSED,
                             "%s is a mount of %s, not of Cairn\n  if it shall go: umount %s",
                             folder, type, folder);
    if (!option_given(a, "force") && write_out(folder) != EXIT_GOOD)
        return EXIT_ERROR;
    if (geteuid() == 0) {
        if (umount2(folder, flags) == 0)
            return EXIT_GOOD;
        return complain_text(
            EXIT_ERROR, "cannot unmount %s: %s%s", folder, strerror(errno),
            errno == EBUSY ? "\n  files are open there; close them, or: cairn umount --force" : "");
    }
    (void)execlp("fusermount3", "fusermount3", "-u", option_given(a, "force") ? "-z" : "--", folder,
                 (char *)NULL);
    return complain_text(EXIT_ERROR, "cannot run fusermount3: %s", strerror(errno));
}

/* cairn mount runs cairn-mount; with --at-boot it also adds a line to /etc/fstab. cairn umount
 * waits for unwritten changes, and unmounts. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>
#undef BLOCK_SIZE /* sys/mount.h has one, too */

#include "common/base/dir.h"
#include "common/base/mount_sync.h"
#include "tools/cli/scratch.h"
#include "tools/cmd/commands.h"
#include "tools/host/dev_cluster.h"
#include "tools/host/host_enter.h"

static int mount_at_boot(const struct arguments *a)
{
    struct err_text why = {""};
    const char *dir = a->words[1];
    const char *options = option_given(a, "options") ? option_text(a, "options") : "";
    bool at_boot = false;
    if (strcmp(a->words[0], CLIENT_DIR_DEFAULT) != 0 || dir[0] != '/')
        die(EXIT_USAGE,
            "--at-boot requires " CLIENT_DIR_DEFAULT " as the cluster and an absolute path\n"
            "  for other mounts, add the line to /etc/fstab yourself; see: man mount.cairn");
    if (geteuid() != 0)
        die(EXIT_NOT_ALLOWED, "this needs root: sudo cairn ...");
    die_if_error(host_mount(dir, options, &at_boot, &why), &why);
    if (!at_boot)
        die(EXIT_PARTIAL,
            "%s is mounted, but will not be mounted at the next boot\n"
            "  /etc/fstab has another line for it or is not writable, or "
            "mount.cairn is not installed",
            dir);
    enter_say("mounted", "%s   also at every boot (/etc/fstab)", dir);
    return EXIT_GOOD;
}

static int run_mount(const struct arguments *a)
{
    char program[DEV_PATH_MAX + 64];
    const char *options = option_text(a, "options");
    if (option_given(a, "at-boot"))
        return mount_at_boot(a);
    dev_program_path(DEV_MOUNT, program);
    (void)execlp(program, "cairn-mount", a->words[0], a->words[1], options ? "-o" : (char *)NULL,
                 options, (char *)NULL);
    die(EXIT_ERROR, "cannot run %s: %s", program, strerror(errno));
}

const struct command command_mount = {
    .name = "mount",
    .run = run_mount,
    .usage = "CLUSTER DIRECTORY [-o OPTIONS] [--at-boot]",
    .summary = "mount a cluster",
    .examples = "sudo cairn mount /etc/cairn /mnt/cairn --at-boot\n"
                "cairn mount ~/cairn-dev /mnt/cairn\ncairn mount 127.0.0.1:7001,127.0.0.1:7002 "
                "/mnt/cairn -o timeout=30s",
    .words_min = 2,
    .words_max = 2,
    .options = {{"options", 'o', OPTION_VALUE, "OPTIONS", "mount options; see cairn-mount --help"},
                {"at-boot", 0, OPTION_SWITCH, NULL,
                 "also add a line to /etc/fstab, to mount it at every boot"}},
};

static void tell_wait(const char *dir)
{
    (void)complain_text(EXIT_GOOD,
                        "waiting until the cluster has the last changes in %s\n"
                        "  if it is down, start it; or leave the changes to the mount's process: "
                        "cairn umount --force",
                        dir);
}

/* Waits until the mount has synced all changes (D61). Its process may be killed as soon as the
 * unmount has returned, with its container (L29). fuse/umount.fuse.cairn does the same where this
 * program is not installed. */
static void await_changes(const char *dir)
{
    struct mount_sync sync = mount_sync(dir, tell_wait);
    if (sync.is_out_of_reach)
        (void)complain_text(EXIT_GOOD, "cannot wait for the last changes in %s: %s", dir,
                            strerror(sync.error));
    else if (sync.error != 0)
        die(EXIT_ERROR,
            "the last changes in %s are lost or not written yet: %s\n"
            "  it is still mounted; check the mount's log and the files, then try "
            "again, or use: cairn umount --force",
            dir, strerror(sync.error));
}

static int run_umount(const struct arguments *a)
{
    const char *dir = a->words[0];
    bool is_forced = option_given(a, "force");
    char type[32];
    if (!dir_mount_type(dir, type, sizeof type) || strcmp(type, "autofs") == 0)
        die(EXIT_NOTHING, "%s is not mounted", dir);
    if (!dir_has_cairn(dir))
        die(EXIT_REFUSED, "%s is a mount of %s, not of Cairn\n  to unmount it: umount %s", dir,
            type, dir);
    if (!is_forced)
        await_changes(dir);
    if (geteuid() != 0) {
        (void)execlp("fusermount3", "fusermount3", "-u", is_forced ? "-z" : "--", dir,
                     (char *)NULL);
        die(EXIT_ERROR, "cannot run fusermount3: %s", strerror(errno));
    }
    if (umount2(dir, UMOUNT_NOFOLLOW | (is_forced ? MNT_DETACH : 0)) == 0)
        return EXIT_GOOD;
    const char *if_busy =
        "\n  files are still open there; close them, or use: cairn umount --force";
    die(EXIT_ERROR, "cannot unmount %s: %s%s", dir, strerror(errno), errno == EBUSY ? if_busy : "");
}

const struct command command_umount = {
    .name = "umount",
    .run = run_umount,
    .usage = "[--force] DIRECTORY",
    .summary = "wait for unwritten changes, then unmount",
    .examples = "cairn umount /mnt/cairn",
    .words_min = 1,
    .words_max = 1,
    .options = {{"force", 'f', OPTION_SWITCH, NULL,
                 "do not wait for unwritten changes; works with open files or a hung mount"}},
};

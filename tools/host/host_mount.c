/* Mounts the cluster on this machine (host_mount in host.h): it runs cairn-mount, adds a line to
 * /etc/fstab for later boots, makes the directory below the mount immutable, and tells updatedb to
 * skip it. */
#include <fcntl.h>
#include <linux/fs.h>
#include <mntent.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#undef BLOCK_SIZE /* of linux/fs.h */

#include "common/base/dir.h"
#include "tools/host/host.h"
#include "tools/host/host_locate.h"

#define TABLE "/etc/fstab"
/* The automount makes each access try again, and keeps programs out of the bare mount point. */
#define WITH_AUTOFS "_netdev,nofail,retry=80,x-systemd.automount"
/* For a machine without autofs, such as a container. There systemd would mount nothing with the
 * option x-systemd.automount. */
#define WITHOUT_AUTOFS "_netdev,nofail,retry=99999999,x-systemd.mount-timeout=infinity"
/* At a shutdown the mount then writes its last changes before this machine's daemons stop. */
#define ON_SERVER \
    ",x-systemd.after=cairn-metaserver.service,x-systemd.after=cairn-chunkserver.service"

enum { CHOSEN_SIZE = 4096 }; /* cairn-mount refuses longer options */

extern char **environ;

static int run_mount(const char *dir, const char *options, struct err_text *why)
{
    char program[DEV_PATH_MAX + 64];
    const char *const argv[] = {
        "cairn-mount", CLIENT_DIR_DEFAULT, dir, *options ? "-o" : NULL, options, NULL};
    pid_t pid;
    int status = 0;
    dev_program_path(DEV_MOUNT, program);
    int error = posix_spawnp(&pid, program, NULL, NULL, (char *const *)(uintptr_t)argv, environ);
    if (error != 0)
        return err_set(ERR_IO, why, "cannot run %.150s: %s\n  install the package cairn-client",
                       program, strerror(error));
    if (waitpid(pid, &status, 0) == pid && status == 0)
        return 0;
    return err_set(ERR_IO, why,
                   "the mount failed, but the key is installed; to try again, run: sudo cairn "
                   "mount " CLIENT_DIR_DEFAULT " %.100s --at-boot%s",
                   dir, *options ? " -o OPTIONS" : "");
}

/* True if each of the `wanted` options is among the `present` ones. */
static bool has_options(const char *present, const char *wanted)
{
    for (size_t size; *wanted != 0; wanted += size + (wanted[size] != 0)) {
        size = strcspn(wanted, ",");
        const char *at = present;
        while (*at != 0 && (strcspn(at, ",") != size || strncmp(at, wanted, size) != 0))
            at += strcspn(at, ",") + (strchr(at, ',') != NULL);
        if (*at == 0 && size != 0)
            return false;
    }
    return true;
}

/* Refuses options that would have no effect, because neither an existing line of /etc/fstab nor an
 * existing mount is changed. The same command again finds its own line, and passes. */
static int check_options(const char *dir, const char *options, struct err_text *why)
{
    FILE *table = setmntent(TABLE, "r");
    const struct mntent *line = NULL;
    while (table && (line = getmntent(table)) && strcmp(line->mnt_dir, dir) != 0)
        continue;
    int status = 0;
    if (line && !has_options(line->mnt_opts, options))
        status = err_set(ERR_CONFIG, why,
                         TABLE " already has a line for %.100s, with other options\n"
                               "  change that line, then unmount and mount again",
                         dir);
    else if (!line && dir_has_cairn(dir))
        status = err_set(ERR_CONFIG, why,
                         "%.100s is already mounted, so its options cannot change\n"
                         "  unmount it, then repeat this command",
                         dir);
    if (table)
        (void)endmntent(table);
    return status;
}

/* Adds the mount to /etc/fstab, if mount.cairn is installed. True if the line is there. It has
 * `retry`, because the cluster may boot at the same time. */
static bool add_to_fstab(const char *dir, const char *chosen)
{
    struct key key;
    bool is_server = host_key(&key, NULL) == 0 && key_is_server(&key);
    char options[sizeof WITHOUT_AUTOFS ON_SERVER + CHOSEN_SIZE + 1];
    (void)snprintf(options, sizeof options, "%s%s%s%s",
                   access("/dev/autofs", F_OK) == 0 ? WITH_AUTOFS : WITHOUT_AUTOFS,
                   is_server ? ON_SERVER : "", *chosen ? "," : "", chosen);
    struct mntent own = {.mnt_fsname = (char *)(uintptr_t)CLIENT_DIR_DEFAULT,
                         .mnt_dir = (char *)(uintptr_t)dir,
                         .mnt_type = (char *)(uintptr_t) "cairn",
                         .mnt_opts = options};
    const struct mntent *line;
    bool is_there = false, is_good = true;
    if (access("/sbin/mount.cairn", X_OK) != 0 && access("/usr/sbin/mount.cairn", X_OK) != 0)
        return false;
    FILE *table = setmntent(TABLE, "a+");
    if (!table)
        return false;
    /* The last line may have been written without an end. */
    if (fseek(table, -1, SEEK_END) == 0 && fgetc(table) != '\n')
        is_good = fseek(table, 0, SEEK_END) == 0 && fputc('\n', table) != EOF;
    if (fseek(table, 0, SEEK_SET) != 0)
        is_good = false;
    while (!is_there && (line = getmntent(table)))
        if (strcmp(line->mnt_dir, dir) == 0) {
            is_there = true;
            is_good = strcmp(line->mnt_type, own.mnt_type) == 0;
        }
    if (!is_there && is_good)
        is_good = addmntent(table, &own) == 0;
    return endmntent(table) == 1 && is_good;
}

/* Then not even root can write into the directory while the cluster is not mounted there. Some file
 * systems lack this flag. */
static void make_immutable(int fd)
{
    int flags;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0)
        return;
    flags |= FS_IMMUTABLE_FL;
    (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

int host_mount(const char *dir, const char *options, bool *ret_at_boot, struct err_text *why)
{
    int status = *options ? check_options(dir, options, why) : 0;
    if (status != 0)
        return status;
    if (mkdir(dir, 0755) != 0 && errno != EEXIST)
        return err_set(ERR_IO, why, "cannot create the directory %.180s: %s", dir, strerror(errno));
    char type[32];
    /* Open the directory before the mount covers it; -1 if something is mounted there already. */
    int bare =
        dir_mount_type(dir, type, sizeof type) ? -1 : open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    status = dir_has_cairn(dir) ? 0 : run_mount(dir, options, why);
    *ret_at_boot = status == 0 && add_to_fstab(dir, options);
    if (bare >= 0 && *ret_at_boot)
        make_immutable(bare);
    if (bare >= 0)
        (void)close(bare);
    if (status == 0)
        host_locate_skip_mounts();
    return status;
}

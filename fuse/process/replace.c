/* The command `cairn-mount --replace` sends an ioctl to each mount, and prints the results. */
#define _GNU_SOURCE /* statx */
#include "fuse/process/replace.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/api/client.h"
#include "common/base/dir.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

static const char *reason_of(int error)
{
    switch (error) {
    case ENOTTY:
        return "the running release does not support live replacement; unmount and mount again "
               "when convenient";
    case EPERM:
    case EACCES:
        return "only the user who mounted it can replace it; run the command as that user, or with "
               "sudo";
    case ENODEV:
        return "Cairn is not mounted there";
    case EXDEV:
        return "the path is inside a mount; specify the mount point. If only a subdirectory of the "
               "cluster is mounted, unmount and mount it again";
    case ENOEXEC:
        return "the installed program failed its test run; see the mount's log for the reason";
    case EDEADLK:
        return "the installed program needs files on this mount to start; unmount and mount again "
               "instead";
    case EBUSY:
        return "pending operations or writes did not finish in time; check cairn health, and try "
               "again";
    case EALREADY:
        return "another command is already replacing it";
    case ECONNABORTED:
        return "the mount process died during the replacement; see the mount's log";
    default:
        return strerror(error);
    }
}

/* 0 or an errno value. */
static int ask_for_handover(const char *path)
{
    uid_t owner;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int error = 0;
    if (!dir_is_in_cairn(fd, &owner))
        error = ENODEV;
    else if (ioctl(fd, REPLACE_IOCTL) != 0)
        error = errno;
    close(fd);
    return error;
}

static bool print_result(const char *path, int error)
{
    if (error != 0)
        fprintf(stderr, "cairn-mount: %s was not replaced: %s\n", path, reason_of(error));
    else
        printf("%s: replaced\n", path);
    return error == 0;
}

/* Any user can give a FUSE mount our type, and never reply. So root asks only its own mounts. */
static bool is_own(const struct mntent *entry)
{
    const char *user = hasmntopt(entry, "user_id");
    return user && strtoul(user + strlen("user_id="), NULL, 10) == geteuid();
}

/* Bind mounts have the device of their mount. 0 = unknown. */
static uint64_t device_of(const char *path)
{
    struct statx st;
    bool is_known = statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, 0, &st) == 0;
    return is_known ? (uint64_t)st.stx_dev_major << 32 | st.stx_dev_minor : 0;
}

/* Asks each mount once, by its device, although bind mounts list it several times. Only a mount's
 * root accepts the ioctl, and a bind mount of a subdirectory gives EXDEV. That root may come later
 * in the table, so the path waits in `subdirectories`, and is an error only if it is still there at
 * the end. */
static bool replace_listed(struct map *devices, struct map *subdirectories, const char *path)
{
    uint64_t device = device_of(path);
    if (device != 0 && map_get(devices, device))
        return true;
    int error = ask_for_handover(path);
    if (error == EXDEV) {
        free(map_put(subdirectories, device, xstrdup(path)));
        return true;
    }
    free(map_remove(subdirectories, device));
    (void)map_put(devices, device, devices);
    return print_result(path, error);
}

int replace_mounts(const char *path)
{
    if (path)
        return !print_result(path, ask_for_handover(path));
    FILE *table = setmntent("/proc/self/mounts", "r");
    struct map devices, subdirectories;
    bool are_all_replaced = true;
    if (!table) {
        perror("cairn-mount: /proc/self/mounts");
        return 1;
    }
    map_init(&devices, 0);
    map_init(&subdirectories, 0);
    for (const struct mntent *entry; (entry = getmntent(table)) != NULL;) {
        if (strcmp(entry->mnt_type, "fuse.cairn") != 0)
            continue;
        if (!is_own(entry))
            printf("%s: skipped, because another user mounted it\n", entry->mnt_dir);
        else
            are_all_replaced &= replace_listed(&devices, &subdirectories, entry->mnt_dir);
    }
    MAP_EACH(e, &subdirectories)
        are_all_replaced &= print_result(e->value, EXDEV);
    map_release_and_free(&subdirectories);
    map_release(&devices);
    (void)endmntent(table);
    return !are_all_replaced;
}

static bool has_survived(const char *path, uint32_t digest)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    uid_t owner;
    if (fd < 0)
        return false;
    bool has = dir_is_in_cairn(fd, &owner) && owner == geteuid() &&
               ioctl(fd, SURVIVED_IOCTL, (unsigned long)digest) == 0;
    close(fd);
    return has;
}

/* A child asks, because only a fatal signal ends the wait for a cluster that is down. */
bool replace_has_happened(const char *path, uint32_t digest)
{
    enum { LIMIT_S = CLIENT_CONNECT_MS / 1000 };
    int status;
    (void)signal(SIGCHLD, SIG_DFL);
    pid_t child = fork();
    if (child == 0) {
        (void)signal(SIGALRM, SIG_DFL);
        (void)alarm(LIMIT_S);
        _exit(has_survived(path, digest) ? 0 : 1);
    }
    return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}

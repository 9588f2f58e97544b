/* Helpers for local directories, files and mount points. */
#define _GNU_SOURCE /* gettid, statx */
#include "common/base/dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/banned.h"

bool dir_is_empty(const char *path)
{
    DIR *dir = opendir(path);
    unsigned entries = 0;
    if (!dir)
        return true;
    while (entries < 3 && readdir(dir))
        entries++;
    (void)closedir(dir);
    return entries < 3; /* "." and ".." */
}

bool dir_has_place(const char *path)
{
    char above[PATH_MAX];
    size_t size = strlen(path);
    while (size > 1 && path[size - 1] == '/')
        size--;
    while (size > 0 && path[size - 1] != '/')
        size--;
    (void)snprintf(above, sizeof above, "%.*s", size ? (int)size : 1, size ? path : ".");
    return access(path, F_OK) == 0 || access(above, F_OK) == 0;
}

static const char *parent_of(const char *path, char ret_dir[PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    (void)snprintf(ret_dir, PATH_MAX, "%.*s", slash ? (int)(slash - path) + 1 : 1,
                   slash ? path : ".");
    return ret_dir;
}

bool dir_is_foreign(const char *path)
{
    char dir[PATH_MAX];
    struct stat st;
    return stat(parent_of(path, dir), &st) == 0 && st.st_uid != 0 && st.st_uid != geteuid();
}

int dir_open_file(const char *path, int flags)
{
    return open(path, O_RDONLY | O_CLOEXEC | flags |
                          (dir_is_foreign(path) ? O_NOFOLLOW | O_NONBLOCK : 0));
}

bool dir_sync_name(const char *path)
{
    char dir[PATH_MAX];
    int fd = open(parent_of(path, dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_good = fd >= 0 && fsync(fd) == 0;
    int error = errno;
    if (fd >= 0)
        (void)close(fd);
    errno = error;
    return is_good;
}

static int put_file(const char *path, const char *text, mode_t mode, struct err_text *why)
{
    char fresh[PATH_MAX];
    size_t size = strlen(text);
    /* The temporary name has the thread's id, because several threads may write the same file.
     * O_EXCL follows no link, which a less privileged owner of the directory could put there. */
    (void)snprintf(fresh, sizeof fresh, "%s.%d", path, (int)gettid());
    (void)unlink(fresh);
    int fd = open(fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    bool is_good = fd >= 0 && fchmod(fd, mode) == 0 && write(fd, text, size) == (ssize_t)size &&
                   fsync(fd) == 0 && rename(fresh, path) == 0 && dir_sync_name(path);
    int status =
        is_good ? 0 : err_set(ERR_IO, why, "cannot write %.180s: %s", path, strerror(errno));
    if (fd >= 0)
        (void)close(fd);
    if (!is_good)
        (void)unlink(fresh);
    return status;
}

int dir_put_file(const char *path, const char *text, struct err_text *why)
{
    return put_file(path, text, 0644, why);
}

int dir_put_secret(const char *path, const char *text, struct err_text *why)
{
    return put_file(path, text, 0600, why);
}

bool dir_mount_type(const char *path, char *ret_type, size_t size)
{
    char bare[PATH_MAX], real[PATH_MAX], space[3 * PATH_MAX];
    struct mntent entry;
    bool found = false;
    size_t length = strlen(path);
    while (length > 1 && path[length - 1] == '/') /* realpath would look into a dead mount */
        length--;
    (void)snprintf(bare, sizeof bare, "%.*s", (int)length, path);
    FILE *mounts = realpath(bare, real) ? setmntent("/proc/self/mounts", "re") : NULL;
    if (!mounts)
        return false;
    while (getmntent_r(mounts, &entry, space, sizeof space))
        if (strcmp(entry.mnt_dir, real) == 0) {
            (void)snprintf(ret_type, size, "%s", entry.mnt_type);
            found = true;
        }
    (void)endmntent(mounts);
    return found;
}

bool dir_has_cairn(const char *path)
{
    char type[32];
    return dir_mount_type(path, type, sizeof type) && strcmp(type, "fuse.cairn") == 0;
}

/* "36 25 0:41 / /mnt rw shared:1 - fuse.cairn SOURCE rw,user_id=0,group_id=0". The kernel escapes
 * spaces within a field. */
static bool is_cairn_line(const char *line, const char *device, uid_t *ret_owner)
{
    static const char type[] = " - fuse.cairn ", option[] = ",user_id=";
    const char *second = strchr(line, ' '), *third = second ? strchr(second + 1, ' ') : NULL;
    const char *rest = strstr(line, " - ");
    if (!third || strncmp(third, device, strlen(device)) != 0 || !rest ||
        strncmp(rest, type, sizeof type - 1) != 0)
        return false;
    const char *options = strchr(rest + sizeof type - 1, ' ');
    const char *owner = options ? strstr(options, option) : NULL;
    if (owner)
        *ret_owner = (uid_t)strtoul(owner + sizeof option - 1, NULL, 10);
    return owner != NULL;
}

bool dir_is_in_cairn(int fd, uid_t *ret_owner)
{
    char device[32], *line = NULL;
    size_t capacity = 0;
    struct statx st;
    bool is_found = false;
    /* With these arguments, the kernel does not ask the mount, which may wait for its cluster. */
    bool is_known = statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) == 0;
    FILE *mounts = is_known ? fopen("/proc/self/mountinfo", "re") : NULL;
    if (!mounts)
        return false;
    (void)snprintf(device, sizeof device, " %u:%u ", st.stx_dev_major, st.stx_dev_minor);
    while (!is_found && getline(&line, &capacity, mounts) > 0)
        is_found = is_cairn_line(line, device, ret_owner);
    free(line);
    (void)fclose(mounts);
    return is_found;
}

bool dir_is_meant(const char *word)
{
    struct stat st;
    return strchr(word, '/') ||
           (lstat(word, &st) == 0 && (st.st_uid == 0 || st.st_uid == geteuid()) &&
            stat(word, &st) == 0 && S_ISDIR(st.st_mode));
}

bool dir_is_within(const char *path, const char *top)
{
    size_t size = strcmp(top, "/") == 0 ? 0 : strlen(top);
    return strncmp(path, top, size) == 0 && (path[size] == '\0' || path[size] == '/');
}

/* As in packaging/systemd. */
const char *dir_hidden_by(const char *path)
{
    static const struct {
        const char *setting, *tops[4];
    } rules[] = {
        {"ProtectHome=yes", {"/home", "/root", "/run/user"}},
        {"PrivateTmp=yes", {"/tmp", "/var/tmp"}},
        {"ProtectSystem=full", {"/usr", "/boot", "/efi", "/etc"}},
    };
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++)
        for (size_t k = 0; k < 4 && rules[i].tops[k]; k++)
            if (dir_is_within(path, rules[i].tops[k]))
                return rules[i].setting;
    return NULL;
}

int dir_check_place(const char *key, const char *path, struct err_text *why)
{
    const char *setting =
        getenv("INVOCATION_ID") ? dir_hidden_by(path) : NULL; /* systemd sets it */
    if (dir_has_place(path))
        return 0;
    return err_set(ERR_UNAVAILABLE, why, "%s = %.130s: the parent directory is missing%s%s", key,
                   path, setting ? ", or is hidden by the unit's " : "", setting ? setting : "");
}

/* Opens a path for root by the rule in follow.h. The path is opened name by name, with O_PATH
 * descriptors, so the link that was checked is the one that is followed. walk_path, walk_name
 * and open_behind call each other to resolve the text of a link. The result is then reopened
 * through /proc with the caller's flags. */
#define _GNU_SOURCE /* O_PATH */
#include "admin/requests/follow.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/chunk.h"
#include "common/base/dir.h"
#include "common/base/err.h"
#include "common/base/xalloc.h"
#include "admin/text/outcome.h"

#include "common/base/banned.h"

const char *fd_path(int fd, char ret_path[FD_PATH_SIZE])
{
    (void)snprintf(ret_path, FD_PATH_SIZE, "/proc/self/fd/%d", fd);
    return ret_path;
}

int fd_inode(int fd, uint64_t *ret_inode)
{
    union {
        struct file_handle head;
        uint8_t space[sizeof(struct file_handle) + MAX_HANDLE_SZ];
    } handle = {.head.handle_bytes = MAX_HANDLE_SZ};
    uint32_t halves[2];
    if (name_to_handle_at(fd, "", &handle.head, &(int){0}, AT_EMPTY_PATH) != 0)
        return err_from_errno(errno);
    memcpy(halves, handle.space + sizeof handle.head, sizeof halves);
    *ret_inode = (uint64_t)halves[0] << 32 | halves[1];
    return 0;
}

static int refuse(const char *path, const char *why)
{
    static bool has_told;
    if (!has_told)
        (void)complain_text(EXIT_NOT_ALLOWED,
                            "%s: a symbolic link %s\n"
                            "  for safety, root does not follow such links; if you mean that file, "
                            "specify its real path",
                            path, why);
    has_told = true;
    return -ERR_ACCESS;
}

int follow_check(const char *path, uint32_t link_uid, uint32_t target_uid)
{
    char why[80];
    if (geteuid() != 0 || link_uid == 0 || link_uid == target_uid)
        return 0;
    (void)snprintf(why, sizeof why, "owned by uid %u points to a file owned by uid %u", link_uid,
                   target_uid);
    return refuse(path, why);
}

int follow_check_export(const char *path, uint64_t link, uint64_t target)
{
    if (geteuid() != 0 || export_of(link) == 0 || export_of(link) == export_of(target))
        return 0;
    return refuse(path, "in an export or a snapshot points out of it");
}

/* Applies both rules to an open link and to what it leads to. */
static int check_link(const char *path, int link, int target)
{
    struct stat from, to;
    uint64_t link_inode = 0, target_inode = 0;
    uid_t mounter;
    if (fstat(link, &from) != 0 || fstat(target, &to) != 0)
        return err_from_errno(errno);
    int status = follow_check(path, from.st_uid, to.st_uid);
    if (status != 0 || !dir_is_in_cairn(link, &mounter))
        return status;
    status = fd_inode(link, &link_inode);
    if (status == 0 && to.st_dev == from.st_dev)
        status = fd_inode(target, &target_inode);
    return status ? status : follow_check_export(path, link_inode, target_inode);
}

static int open_at(int at, const char *name, int flags)
{
    int fd = openat(at, name, flags | O_CLOEXEC);
    return fd >= 0 ? fd : err_from_errno(errno);
}

struct walk {
    const char *whole;
    unsigned links;
};

static int walk_path(struct walk *w, int from, const char *path);

/* Opens what `link`, which is `name` in `at`, leads to. */
static int open_behind(struct walk *w, int at, const char *name, int link)
{
    struct statfs fs;
    if (++w->links > LINKS_MAX)
        return -ERR_LOOP;
    if (fstatfs(link, &fs) == 0 && fs.f_type == PROC_SUPER_MAGIC) /* the kernel must follow it */
        return open_at(at, name, O_PATH);
    char *text = xcalloc(PATH_MAX + 1, 1);
    int fd =
        readlinkat(link, "", text, PATH_MAX) < 0 ? err_from_errno(errno) : walk_path(w, at, text);
    free(text);
    if (fd < 0)
        return fd;
    int status = check_link(w->whole, link, fd);
    if (status != 0)
        (void)close(fd);
    return status == 0 ? fd : status;
}

static int walk_name(struct walk *w, int at, const char *name)
{
    struct stat st;
    int fd = open_at(at, name, O_PATH | O_NOFOLLOW | O_DIRECTORY); /* this starts an automount */
    if (fd != -ERR_NOT_DIR)
        return fd;
    fd = open_at(at, name, O_PATH | O_NOFOLLOW);
    if (fd < 0)
        return fd;
    int status = fstat(fd, &st) == 0 ? 0 : err_from_errno(errno);
    if (status == 0 && !S_ISLNK(st.st_mode))
        return fd;
    int next = status == 0 ? open_behind(w, at, name, fd) : status;
    (void)close(fd);
    return next;
}

static int walk_path(struct walk *w, int from, const char *path)
{
    char *names = xstrdup(path), *state;
    int fd = *path ? open_at(from, *path == '/' ? "/" : ".", O_PATH) : -ERR_NO_ENTRY;
    for (char *name = strtok_r(names, "/", &state); name && fd >= 0;
         name = strtok_r(NULL, "/", &state)) {
        int at = fd;
        fd = walk_name(w, at, name);
        (void)close(at);
    }
    free(names);
    return fd;
}

int follow_open(const char *path, int flags)
{
    char same[FD_PATH_SIZE];
    if (geteuid() != 0)
        return open_at(AT_FDCWD, path, flags);
    int found = walk_path(&(struct walk){.whole = path}, AT_FDCWD, path);
    if (found < 0)
        return found;
    bool wants_dir = path[strlen(path) - 1] == '/';
    int fd = open_at(AT_FDCWD, fd_path(found, same), flags | (wants_dir ? O_DIRECTORY : 0));
    (void)close(found);
    return fd;
}

int follow_real(const char *path, char ret_real[PATH_MAX])
{
    char same[FD_PATH_SIZE];
    struct stat st, found;
    int fd = follow_open(path, O_PATH);
    if (fd < 0)
        return fd;
    ssize_t size = readlink(fd_path(fd, same), ret_real, PATH_MAX);
    bool is_there = fstat(fd, &st) == 0;
    (void)close(fd);
    if (size <= 0 || size == PATH_MAX)
        return -ERR_NAME_TOO_LONG;
    ret_real[size] = '\0'; /* or "pipe:[7]", or "/a (deleted)" */
    if (!is_there || *ret_real != '/')
        return -ERR_NO_ENTRY;
    if (lstat(ret_real, &found) != 0)
        return errno == ENOENT || errno == ENOTDIR ? -ERR_STALE_HANDLE : -ERR_NO_ENTRY;
    return found.st_dev == st.st_dev && found.st_ino == st.st_ino ? 0 : -ERR_STALE_HANDLE;
}

bool follow_is_displaced(const char *here)
{
    struct stat st, found;
    return stat(".", &st) == 0 && st.st_nlink > 0 && stat(here, &found) == 0 &&
           (found.st_dev != st.st_dev || found.st_ino != st.st_ino);
}

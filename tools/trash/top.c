/* Finds the *top* for a *word*, which is a path on the command line, and sends requests about
 * the trash through that directory (top.h).
 *
 * Each operation has two forms. With a client, it asks the cluster directly. Without one, it
 * uses system calls in a mount, and requests travel through an ioctl on the top's descriptor.
 * Paths inside a snapshot (inode_is_snapped) are refused. */
#define _GNU_SOURCE /* statx */
#include "tools/trash/top.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "client/api/trash_ioctl.h"
#include "common/base/dir.h"
#include "common/base/xalloc.h"
#include "admin/requests/follow.h"

#include "common/base/banned.h"

/* ---- opening ---- */

static int open_in_cluster(struct trash_top *t, const char *path)
{
    struct wire_attr attr;
    int status = blocking_resolve(t->client, caller_self(), path, &attr);
    if (status != 0 || !S_ISDIR(attr.mode))
        return status ? status : -ERR_NOT_DIR;
    t->inode = attr.inode;
    t->is_root = attr.inode == ROOT_INODE;
    (void)snprintf(t->path, sizeof t->path, "%s", path);
    return 0;
}

/* -ERR_CROSS_DEVICE: it is not in a mount of Cairn. */
static int open_in_mount(struct trash_top *t, const char *path, int flags)
{
    uid_t owner; /* any user: the requests go to that mount only */
    struct statx x = {0};
    struct stat st;
    if (flags == O_NOFOLLOW && lstat(path, &st) == 0 && S_ISLNK(st.st_mode))
        return -ERR_NOT_DIR;
    int fd = follow_open(path, O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return fd == -ERR_LOOP ? -ERR_NOT_DIR : fd;
    int status = statx(fd, "", AT_EMPTY_PATH, STATX_INO, &x) == 0 ? follow_real(path, t->path)
                                                                  : err_from_errno(errno);
    if (status == 0 && !dir_is_in_cairn(fd, &owner))
        status = -ERR_CROSS_DEVICE;
    if (status != 0) {
        (void)close(fd);
        return status;
    }
    t->fd = fd;
    t->inode = x.stx_ino;
    (void)fd_inode(fd, &t->inode); /* st_ino must do if a sandbox forbids that */
    t->device = (uint64_t)x.stx_dev_major << 32 | x.stx_dev_minor;
    t->is_root = t->inode == ROOT_INODE || (x.stx_attributes & STATX_ATTR_MOUNT_ROOT);
    return 0;
}

/* `flags`: O_NOFOLLOW or 0. */
static int open_top(struct blocking_client *client, const char *path, int flags,
                    struct trash_top *t)
{
    *t = (struct trash_top){.client = client, .fd = -1};
    return client ? open_in_cluster(t, *path ? path : "/")
                  : open_in_mount(t, *path ? path : "/", flags);
}

void trash_top_close(struct trash_top *t)
{
    if (t->fd >= 0)
        (void)close(t->fd);
    t->fd = -1;
}

/* Absolute, without "." and needless slashes; "" is the root. The working directory may be what
 * was removed: then only the shell knows its path. */
static int whole_path(bool is_remote, const char *word, char ret[PATH_MAX])
{
    char here[PATH_MAX] = "", all[PATH_MAX], *state;
    size_t size = 0;
    if (!is_remote && word[0] != '/' && !getcwd(here, sizeof here)) {
        if (!getenv("PWD"))
            return -ERR_NO_ENTRY;
        (void)snprintf(here, sizeof here, "%s", getenv("PWD"));
    }
    if (*here && follow_is_displaced(here))
        return -ERR_STALE_HANDLE;
    if (place_join(here, is_remote ? word + strlen("cairn:") : word, all) != 0)
        return -ERR_NAME_TOO_LONG;
    *ret = '\0';
    for (char *name = strtok_r(all, "/", &state); name; name = strtok_r(NULL, "/", &state))
        if (strcmp(name, ".") != 0)
            size += (size_t)snprintf(ret + size, PATH_MAX - size, "/%s", name);
    return 0;
}

/* Turns the result of opening a top into an exit code, and prints any error. */
static int exit_of_open(int status, const char *word, struct trash_top *t)
{
    if (status == 0 && inode_is_snapped(t->inode)) {
        trash_top_close(t);
        return place_refuse_snapped(word);
    }
    if (status == -ERR_CROSS_DEVICE)
        return complain_text(EXIT_USAGE,
                             "%s is not in a cluster\n"
                             "  use cairn:/PATH or a path inside a mount",
                             word);
    return status ? complain(status, "%s", word) : EXIT_GOOD;
}

int trash_top_at(struct blocking_client *client, const char *word, struct trash_top *ret)
{
    char path[PATH_MAX];
    int status = whole_path(client != NULL, word, path);
    return exit_of_open(status ? status : open_top(client, path, 0, ret), word, ret);
}

int trash_top_in_mount(const char *word, struct trash_top *ret)
{
    return !*word || strncmp(word, "cairn:", 6) == 0 ? -ERR_CROSS_DEVICE
                                                     : open_top(NULL, word, 0, ret);
}

/* Opens the nearest existing directory above `path`, and sets `rest` to the remainder of the
 * path. */
static int open_above(struct blocking_client *client, const char *path, struct trash_top *ret)
{
    char above[PATH_MAX], *slash;
    int status = -ERR_NO_ENTRY;
    (void)snprintf(above, sizeof above, "%s", path);
    while ((status == -ERR_NO_ENTRY || status == -ERR_NOT_DIR) && (slash = strrchr(above, '/'))) {
        *slash = '\0';
        status = open_top(client, above, 0, ret);
    }
    if (status == 0)
        (void)snprintf(ret->rest, sizeof ret->rest, "%s", path + strlen(above) + 1);
    return status;
}

int trash_top_above(struct blocking_client *client, const char *word, struct trash_top *ret)
{
    char path[PATH_MAX];
    struct trash_top itself;
    int status = whole_path(client != NULL, word, path);
    if (status != 0)
        return complain(status, "%s", word);
    if (open_top(client, path, place_wants_dir(word) ? 0 : O_NOFOLLOW, &itself) != 0)
        return exit_of_open(open_above(client, path, ret), word, ret);
    if (inode_is_snapped(itself.inode))
        return exit_of_open(0, word, &itself);
    if (itself.is_root || place_is_dots(itself.path) || open_above(client, itself.path, ret) != 0)
        *ret = itself;
    else
        trash_top_close(&itself);
    return EXIT_GOOD;
}

bool trash_top_widen(struct trash_top *t)
{
    char word[PATH_MAX];
    struct trash_top above;
    bool has_moved = false;
    if (!t->rest[0] || place_join(t->path, t->rest, word) != 0)
        return false;
    while (!t->is_root && open_above(t->client, t->path, &above) == 0) {
        size_t size = strlen(above.path);
        trash_top_close(t);
        *t = above;
        (void)snprintf(t->rest, sizeof t->rest, "%s", word + (size > 1 ? size + 1 : 1));
        has_moved = true;
    }
    return has_moved;
}

int trash_top_of_both(const struct trash_top *a, const struct trash_top *b, struct trash_top *ret)
{
    char one[PATH_MAX + 1], other[PATH_MAX + 1];
    size_t end = 0;
    (void)snprintf(one, sizeof one, "%s/", a->path);
    (void)snprintf(other, sizeof other, "%s/", b->path);
    for (size_t at = 0; one[at] && one[at] == other[at]; at++)
        end = one[at] == '/' ? at : end;
    one[end] = '\0';
    int status = a->device == b->device ? open_top(a->client, one, 0, ret) : -ERR_CROSS_DEVICE;
    if (status == -ERR_CROSS_DEVICE)
        return complain_text(EXIT_USAGE, "%s and %s are not in the same mount", a->path, b->path);
    return status ? complain(status, "%s, which contains both places", *one ? one : "/")
                  : EXIT_GOOD;
}

/* ---- directories below it ---- */

static int descend_in_cluster(const struct trash_top *t, char *path, bool makes,
                              struct wire_attr *dir)
{
    char *state;
    struct client_caller owner = *caller_self();
    int status = blocking_getattr(t->client, caller_self(), t->inode, dir);
    if (status == 0 && owner.uid == 0)
        owner = (struct client_caller){.uid = dir->uid, .gid = dir->gid};
    for (char *name = strtok_r(path, "/", &state); name && status == 0;
         name = strtok_r(NULL, "/", &state)) {
        uint64_t parent = dir->inode;
        status = blocking_lookup(t->client, caller_self(), parent, slice_str(name), dir);
        if (status == -ERR_NO_ENTRY && makes)
            status = blocking_mkdir(t->client, &owner, parent, slice_str(name), 0700, dir);
        if (status == 0 && !S_ISDIR(dir->mode))
            status = -ERR_NOT_DIR;
    }
    return status;
}

/* Creates a directory as its future owner. A chown afterwards would be unsafe, because the owner
 * could put another directory in its place meanwhile. For a caller other than root, setfsuid has
 * no effect. */
static int make_as(int fd, const char *name, const struct stat *owner)
{
    int gid = setfsgid(owner->st_gid), uid = setfsuid(owner->st_uid);
    // NOLINTNEXTLINE(*.StdCLibraryFunctions) err_from_errno never returns 0
    int status = mkdirat(fd, name, 0700) == 0 || errno == EEXIST ? 0 : err_from_errno(errno);
    (void)setfsuid((uid_t)uid);
    (void)setfsgid((gid_t)gid);
    return status;
}

static int descend_in_mount(const struct trash_top *t, char *path, bool makes,
                            struct wire_attr *ret_dir)
{
    char *state;
    struct stat top = {0};
    int fd = t->fd, status = fstat(fd, &top) == 0 ? 0 : err_from_errno(errno);
    struct stat st = top;
    for (char *name = strtok_r(path, "/", &state); name && status == 0;
         name = strtok_r(NULL, "/", &state)) {
        int made = makes ? make_as(fd, name, &top) : 0;
        // NOLINTNEXTLINE(*.StdCLibraryFunctions) err_from_errno never returns 0
        int next = openat(fd, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (next < 0 || fstat(next, &st) != 0)
            status = made ? made : err_from_errno(errno);
        else if (st.st_dev != top.st_dev)
            status = -ERR_CROSS_DEVICE;
        if (fd != t->fd)
            (void)close(fd);
        fd = next;
    }
    *ret_dir = (struct wire_attr){
        .inode = t->inode, .mode = st.st_mode, .uid = st.st_uid, .gid = st.st_gid};
    if (status == 0 && fd != t->fd)
        status = fd_inode(fd, &ret_dir->inode);
    if (fd >= 0 && fd != t->fd)
        (void)close(fd);
    return status;
}

int trash_top_descend(const struct trash_top *t, struct slice path, bool makes,
                      struct wire_attr *ret_dir)
{
    char *names = memcpy(xcalloc(1, path.size + 1), path.data, path.size);
    int status = t->client ? descend_in_cluster(t, names, makes, ret_dir)
                           : descend_in_mount(t, names, makes, ret_dir);
    free(names);
    return status;
}

/* ---- requests ---- */

int trash_top_allow_changes(const struct trash_top *t)
{
    if (t->client || fsetxattr(t->fd, TRASH_XATTR_WRITABLE, "", 0, 0) == 0)
        return 0;
    return errno == EROFS ? -ERR_READ_ONLY : err_from_errno(errno);
}

static int ask_mount(int fd, uint16_t code, struct slice body, struct bytes *out)
{
    struct trash_ioctl call = {.code = code, .size = (uint16_t)body.size};
    if (body.size > sizeof call.body)
        return -ERR_NAME_TOO_LONG;
    memcpy(call.body, body.data, body.size);
    if (ioctl(fd, TRASH_IOCTL, &call) != 0)
        return err_from_errno(errno);
    if (call.size > sizeof call.body)
        return -ERR_PROTOCOL;
    bytes_append(out, call.body, call.size);
    return call.status;
}

int trash_ask(const struct trash_top *t, struct wire_message message, struct bytes *out)
{
    struct bytes body = {0};
    message_encode(&body, message);
    bytes_clear(out);
    int status = t->client ? blocking_trash(t->client, caller_self(), t->inode, message.code,
                                            bytes_slice(&body), out)
                           : ask_mount(t->fd, message.code, bytes_slice(&body), out);
    bytes_release(&body);
    return status;
}

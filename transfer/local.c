/* This machine as one end (*side*) of a copy: names and attributes. side.h documents each
 * operation, and local_file.c has the file contents.
 *
 * It works with descriptors and single names. So a path may have any length, and a user cannot
 * redirect the copy by putting a symbolic link into it. local_fd returns the cached descriptor
 * of a directory, or a negated err.
 *
 * The operations run in *tasks*, which are coroutines on the event loop. Only a listing is slow
 * enough for a worker thread (task_block). A struct node is an open file, a name in a directory,
 * or, with neither, the directory itself. */
#define _GNU_SOURCE
#include "transfer/local.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "admin/requests/connect.h"
#include "admin/requests/follow.h"
#include "transfer/local_dirs.h"

enum {
    PROC_PATH_SIZE = 300, /* "/proc/self/fd/N/" and a name */
    LINK_SIZE = 4096,
    STORED_UNIT = 512, /* of st_blocks */
    RELISTS = 8,       /* more than a name that comes and goes will be missed in a row */
};

int local_error(int error)
{
    return error == ESTALE ? -ERR_STALE_HANDLE : err_from_errno(error);
}

int local_status(int result)
{
    return result < 0 ? local_error(errno) : 0;
}

int local_opened(int fd, struct stat *ret_st)
{
    if (fd >= 0 && fstat(fd, ret_st) == 0)
        return fd;
    int status = local_error(errno);
    CHECK(status < 0);
    if (fd >= 0)
        (void)close(fd);
    return status;
}

/* Times beyond the years 1677 to 2262 become the nearest one. */
static int64_t ns_of(struct timespec t)
{
    const int64_t most = INT64_MAX / 1000000000 - 1;
    int64_t seconds = t.tv_sec > most ? most : t.tv_sec < -most ? -most : t.tv_sec;
    return seconds * 1000000000 + t.tv_nsec;
}

void local_entry(const struct stat *st, struct entry *ret_entry)
{
    *ret_entry = (struct entry){
        .mode = st->st_mode,
        .uid = st->st_uid,
        .gid = st->st_gid,
        .nlink = (uint32_t)st->st_nlink,
        .rdev = (uint32_t)st->st_rdev,
        .device = st->st_dev,
        .inode = st->st_ino,
        .size = S_ISREG(st->st_mode) ? (uint64_t)st->st_size : 0,
        .stored = (uint64_t)st->st_blocks * STORED_UNIT,
        .atime_ns = ns_of(st->st_atim),
        .mtime_ns = ns_of(st->st_mtim),
        .ctime_ns = ns_of(st->st_ctim),
        .may_have_xattrs = true,
    };
}

/* A short path to `name` in the directory `fd`, for system calls that take only a path. */
static const char *proc_path(int fd, const char *name, char path[PROC_PATH_SIZE])
{
    (void)snprintf(path, PROC_PATH_SIZE, "/proc/self/fd/%d/%s", fd, name);
    return path;
}

/* S41: any user with write access to the directory can put something else under a name at any time.
 * Returns an O_PATH descriptor of the file that `entry` describes, or -ERR_STALE_HANDLE. Kind and
 * owner are compared because a new file may get the inode number of a removed one. */
static int open_same(struct dir *d, const char *name, const struct entry *entry)
{
    struct stat st;
    int at = local_fd(d);
    int fd = at < 0 ? at : openat(at, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return at < 0 ? at : local_error(errno);
    if (fstat(fd, &st) == 0 && st.st_dev == entry->device && st.st_ino == entry->inode &&
        (st.st_mode & S_IFMT) == (entry->mode & S_IFMT) && st.st_uid == entry->uid)
        return fd;
    (void)close(fd);
    return -ERR_STALE_HANDLE;
}

/* Returns a descriptor for close_node, or a negated err. The task must not yield before that:
 * another task may close a directory's cached descriptor. */
static int open_node(const struct node *node)
{
    return node->file   ? node->file->fd
           : node->name ? open_same(node->dir, node->name, &node->entry)
                        : local_fd(node->dir);
}

static void close_node(const struct node *node, int fd)
{
    if (!node->file && node->name)
        (void)close(fd);
}

/* ---- lists ---- */

struct listing {
    DIR *dir;
    struct names *names;
    const char *name; /* for find_name */
};

static int compare_name(const void *name, const void *one)
{
    return strcmp(name, ((const struct listed *)one)->name);
}

/* Reads the directory from its start: all names, or those of the sorted `only`. Names that are
 * listed, but not found, go to `gone`. */
static int read_names(struct listing *l, const struct names *only, struct names *gone)
{
    char path[PROC_PATH_SIZE];
    int fd = dirfd(l->dir);
    for (rewinddir(l->dir);;) {
        struct stat st;
        struct entry entry = {0};
        errno = 0;
        const struct dirent *e = readdir(l->dir);
        if (!e)
            return errno ? local_error(errno) : 0;
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0 ||
            (only &&
             !bsearch(e->d_name, only->items, only->count, sizeof *only->items, compare_name)))
            continue;
        // NOLINTNEXTLINE(*.StdCLibraryFunctions) dirfd cannot fail on an open directory
        int status = local_status(fstatat(fd, e->d_name, &st, AT_SYMLINK_NOFOLLOW));
        if (status == 0) {
            local_entry(&st, &entry);
            entry.may_have_xattrs = llistxattr(proc_path(fd, e->d_name, path), NULL, 0) != 0;
        }
        struct names *names = status == -ERR_NO_ENTRY ? gone : l->names;
        names_add(names, e->d_name, strlen(e->d_name), &entry);
        names->items[names->count - 1].status = status;
    }
}

/* A name that is not found has mostly just gone. If it is listed again and again, the file system
 * cannot open it, as SMB with a name that it cannot convert. That is an error. */
static int read_listing(void *arg)
{
    struct listing *l = arg;
    struct names gone = {0};
    int status = read_names(l, NULL, &gone);
    for (unsigned i = 0; i < RELISTS && status == 0 && gone.count > 0; i++) {
        struct names before = gone;
        gone = (struct names){0};
        names_sort(&before);
        status = read_names(l, &before, &gone);
        names_release(&before);
    }
    for (size_t i = 0; i < gone.count; i++) {
        const struct listed *one = &gone.items[i];
        names_add(l->names, one->name, strlen(one->name), &one->entry);
        l->names->items[l->names->count - 1].status = one->status;
    }
    names_release(&gone);
    return status;
}

/* Runs `reader` on a worker thread, with the directory open in `l`. */
static int with_listing(struct dir *d, int (*reader)(void *arg), struct listing l)
{
    int at = local_fd(d);
    int fd = at < 0 ? at : openat(at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return at < 0 ? at : local_error(errno);
    l.dir = fdopendir(fd);
    int status = l.dir ? task_block(d->side->tasks, reader, &l) : local_error(errno);
    (void)(l.dir ? closedir(l.dir) : close(fd));
    return status;
}

static int local_list(struct dir *d, struct names *ret_names)
{
    int status = with_listing(d, read_listing, (struct listing){.names = ret_names});
    names_sort(ret_names);
    return status;
}

static int find_name(void *arg)
{
    const struct listing *l = arg;
    errno = 0;
    for (const struct dirent *e; (e = readdir(l->dir)) != NULL;)
        if (strcmp(e->d_name, l->name) == 0)
            return -ERR_EXISTS;
    return errno ? local_error(errno) : SIDE_ALIAS;
}

/* The status of a system call that was to make `name`. */
static int status_of_new(struct dir *d, const char *name, int result)
{
    if (result != 0 && errno == EEXIST)
        return with_listing(d, find_name, (struct listing){.name = name});
    return local_status(result);
}

static int local_look(struct dir *d, const char *name, struct entry *ret_entry)
{
    struct stat st;
    int fd = local_fd(d);
    int status = fd < 0 ? fd : local_status(fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW));
    if (status == 0)
        local_entry(&st, ret_entry);
    return status;
}

static int local_enter(struct dir *d, const char *name, struct entry *entry, struct dir **ret_dir)
{
    struct stat st;
    int at = local_fd(d);
    int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    int fd = at < 0 ? at : local_opened(openat(at, name, flags), &st);
    if (fd < 0)
        return at >= 0 && fd == -ERR_LOOP ? -ERR_NOT_DIR : fd;
    local_entry(&st, entry);
    *ret_dir = dir_new(d->side, d, name);
    (*ret_dir)->device = st.st_dev;
    (*ret_dir)->inode = st.st_ino;
    local_keep(*ret_dir, fd);
    return 0;
}

/* ---- names ---- */

static int local_make(struct dir *d, const char *name, const struct entry *like, struct slice text,
                      struct entry *ret_made)
{
    char link[LINK_SIZE + 1];
    int result, fd = local_fd(d);
    if (fd < 0)
        return fd;
    if (S_ISLNK(like->mode)) {
        if (text.size > LINK_SIZE)
            return -ERR_NAME_TOO_LONG;
        (void)snprintf(link, sizeof link, "%.*s", (int)text.size, (const char *)text.data);
        result = symlinkat(link, fd, name);
    } else if (S_ISDIR(like->mode)) {
        result = mkdirat(fd, name, 0700);
    } else {
        result = mknodat(fd, name, (like->mode & S_IFMT) | 0600, like->rdev);
    }
    int status = result == 0 ? local_look(d, name, ret_made) : status_of_new(d, name, result);
    /* No system call both creates and opens these kinds of file, so a user may already have put
     * another file under the name (S41). */
    if (status == 0 &&
        ((ret_made->mode & S_IFMT) != (like->mode & S_IFMT) ||
         (!S_ISDIR(like->mode) && (ret_made->nlink > 1 || ret_made->rdev != like->rdev))))
        status = -ERR_STALE_HANDLE;
    return status;
}

static int local_link(struct dir *d, const char *name, struct dir *of_dir, const char *of_name,
                      const struct entry *of)
{
    char path[FD_PATH_SIZE];
    int from = open_same(of_dir, of_name, of);
    if (from < 0)
        return from;
    int to = local_fd(d);
    int status =
        to < 0 ? to
               : local_status(linkat(AT_FDCWD, fd_path(from, path), to, name, AT_SYMLINK_FOLLOW));
    (void)close(from);
    return status;
}

static int local_rename(struct dir *d, const char *name, const char *new_name, bool replaces)
{
    int fd = local_fd(d);
    if (fd < 0)
        return fd;
    int result = replaces ? -1 : renameat2(fd, name, fd, new_name, RENAME_NOREPLACE);
    if (replaces || (result != 0 && errno == EINVAL)) /* some network file systems lack the flag */
        result = renameat(fd, name, fd, new_name);
    return replaces ? local_status(result) : status_of_new(d, new_name, result);
}

static int local_remove(struct dir *d, const char *name, bool is_dir)
{
    int fd = local_fd(d);
    return fd < 0 ? fd : local_status(unlinkat(fd, name, is_dir ? AT_REMOVEDIR : 0));
}

static int local_read_link(struct dir *d, const char *name, const struct entry *entry,
                           struct bytes *text)
{
    int fd = open_same(d, name, entry);
    if (fd < 0)
        return fd;
    bytes_reserve(text, LINK_SIZE);
    ssize_t size = readlinkat(fd, "", (char *)text->data + text->size, LINK_SIZE);
    int status = size < 0 ? local_error(errno) : 0;
    text->size += size < 0 ? 0 : (size_t)size;
    (void)close(fd);
    return status;
}

/* ---- attributes ---- */

static struct timespec time_of(int64_t ns)
{
    int64_t rest = ns % 1000000000;
    rest += rest < 0 ? 1000000000 : 0; /* nanoseconds are positive before 1970, too */
    return (struct timespec){.tv_sec = (time_t)((ns - rest) / 1000000000), .tv_nsec = rest};
}

static int set_by_fd(int fd, const struct entry *as, unsigned what, uint32_t mode,
                     const struct timespec times[2])
{
    int result = 0;
    if (what & ENTRY_OWNER)
        result = fchown(fd, as->uid, as->gid);
    if (result == 0 && (what & ENTRY_MODE))
        result = fchmod(fd, mode);
    if (result == 0 && (what & ENTRY_TIMES))
        result = futimens(fd, times);
    return local_status(result);
}

/* For an O_PATH descriptor. */
static int set_by_path(int fd, const struct entry *as, unsigned what, uint32_t mode,
                       const struct timespec times[2])
{
    char path[FD_PATH_SIZE];
    int result = 0;
    if (what & ENTRY_OWNER)
        result = fchownat(fd, "", as->uid, as->gid, AT_EMPTY_PATH);
    if (result == 0 && (what & ENTRY_MODE) && !S_ISLNK(as->mode))
        result = chmod(fd_path(fd, path), mode);
    if (result == 0 && (what & ENTRY_TIMES))
        result = utimensat(AT_FDCWD, fd_path(fd, path), times, 0);
    return local_status(result);
}

/* Sets the attributes `what` to those of `as`, as far as the caller may, and updates
 * node->entry. */
static int local_set(struct node *node, const struct entry *as, unsigned what)
{
    const struct timespec times[2] = {time_of(as->atime_ns), time_of(as->mtime_ns)};
    struct entry *now = &node->entry;
    struct entry like = *as; /* with the owner that the caller can give */
    entry_owner(as, now, node->dir->side->who, &like.uid, &like.gid);
    if (!(what & ENTRY_OWNER)) {
        like.uid = now->uid;
        like.gid = now->gid;
    }
    uint32_t mode = entry_mode(as, like.uid, like.gid, node->dir->side->is_root);
    struct stat st;
    int fd = open_node(node);
    if (fd < 0)
        return fd;
    int status =
        (node->file || !node->name ? set_by_fd : set_by_path)(fd, &like, what, mode, times);
    if ((what & ENTRY_OWNER) && fstat(fd, &st) == 0) /* some file systems only pretend to set it */
        now->uid = st.st_uid;
    close_node(node, fd);
    if (status != 0)
        return status;
    now->gid = like.gid;
    if (what & ENTRY_MODE)
        now->mode = (now->mode & S_IFMT) | mode;
    if (what & ENTRY_TIMES)
        now->mtime_ns = as->mtime_ns;
    return 0;
}

/* ---- extended attributes ---- */

/* What a file system without them answers. */
static bool has_none(int error)
{
    return error == ENOTSUP || error == ENODATA || error == ENOSYS;
}

static int add_value(const char *path, const char *name, bool is_root, struct xattrs *ret_xattrs)
{
    for (;;) {
        ssize_t size = getxattr(path, name, NULL, 0);
        char *value = size < 0 ? NULL : xmalloc((size_t)size + 1);
        ssize_t got = value ? getxattr(path, name, value, (size_t)size + 1) : size;
        int error = got < 0 ? errno : 0;
        if (got >= 0)
            xattrs_add(ret_xattrs, name, slice_of(value, (size_t)got), is_root);
        free(value);
        if (error != ERANGE) /* it has just grown */
            return error == 0 || has_none(error) ? 0 : local_error(error);
    }
}

static int add_values(const char *path, bool is_root, struct xattrs *ret_xattrs)
{
    char *list = NULL;
    ssize_t size, got = 0;
    do {
        free(list);
        size = listxattr(path, NULL, 0);
        if (size <= 0)
            return size == 0 || has_none(errno) ? 0 : local_error(errno);
        list = xmalloc((size_t)size);
        got = listxattr(path, list, (size_t)size);
    } while (got < 0 && errno == ERANGE);
    int status = got < 0 ? local_error(errno) : 0;
    for (const char *name = list; status == 0 && name < list + got; name += strlen(name) + 1)
        status = add_value(path, name, is_root, ret_xattrs);
    free(list);
    return status;
}

static int local_xattrs(const struct node *node, struct xattrs *ret_xattrs)
{
    char path[FD_PATH_SIZE];
    int fd = open_node(node);
    if (fd < 0)
        return fd;
    int status = add_values(fd_path(fd, path), node->dir->side->is_root, ret_xattrs);
    close_node(node, fd);
    return status;
}

static int local_set_xattr(const struct node *node, const char *name, struct slice value)
{
    char path[FD_PATH_SIZE];
    int fd = open_node(node);
    if (fd < 0)
        return fd;
    int result = value.data ? setxattr(fd_path(fd, path), name, value.data, value.size, 0)
                            : removexattr(fd_path(fd, path), name);
    int status = result == 0 || (!value.data && has_none(errno)) ? 0 : local_error(errno);
    close_node(node, fd);
    return status;
}

/* True if a local directory is the root of a Cairn mount, or a top of the copy inside one. The
 * copy skips it, because a cluster could otherwise be copied into itself for ever. */
bool side_is_in_mount(struct dir *d)
{
    if (d->side->client || (d->parent && d->parent->device == d->device))
        return false;
    char cluster[CLUSTER_TEXT_MAX];
    int fd = local_fd(d);
    return fd >= 0 && cluster_of_fd(fd, cluster) == 0;
}

/* ---- the side ---- */

static const struct side_ops ops = {
    .list = local_list,
    .look = local_look,
    .enter = local_enter,
    .leave = local_leave,
    .make = local_make,
    .link = local_link,
    .rename = local_rename,
    .remove = local_remove,
    .read_link = local_read_link,
    .set = local_set,
    .xattrs = local_xattrs,
    .set_xattr = local_set_xattr,
    .open = local_open,
    .edit = local_edit,
    .create = local_create,
    .look_again = local_look_again,
    .read = local_read,
    .write = local_write,
    .next_data = local_next_data,
    .hashes = local_hashes,
    .resize = local_resize,
    .punch = local_punch,
    .finish = local_finish,
    .close = local_close,
    /* To settle is to make durable. A local disk does that faster for many files at once. */
    .settle = local_settle,
    .settle_names = local_settle_names,
};

void side_local_init(struct side *side, struct tasks *tasks, const struct client_caller *who,
                     unsigned open_max)
{
    *side = (struct side){.ops = &ops,
                          .tasks = tasks,
                          .is_root = who->uid == 0,
                          .who = who,
                          .is_settling = true,
                          .open_max = open_max};
    list_init(&side->open_dirs);
}

int side_local_top(struct side *side, const char *path, struct dir **ret_dir)
{
    struct stat st;
    int fd = follow_open(*path ? path : ".", O_RDONLY | O_DIRECTORY);
    if (fd >= 0)
        fd = local_opened(fd, &st);
    if (fd < 0)
        return fd;
    *ret_dir = dir_new(side, NULL, path);
    (*ret_dir)->device = st.st_dev;
    (*ret_dir)->inode = st.st_ino;
    local_keep(*ret_dir, fd);
    return 0;
}

/* Decides whether a path of the command line lies in a cluster (is *remote*) or on this machine,
 * and resolves paths in a cluster (path.h).
 *
 * For a path without "cairn:", place_parse asks the file, or else its directory, which cluster
 * it is mounted from. strip_mount then removes the mount point from the real path. For example,
 * with a mount at /mnt/cairn, /mnt/cairn/a/b becomes /a/b.
 *
 * A mount may show only one directory of the cluster, its *top*. The kernel tells the path that the
 * top had when it was mounted. Another client may have moved it since, and put another directory in
 * its place. So the path counts only if the cluster confirms it. */
#define _GNU_SOURCE
#include "admin/requests/path.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "client/api/succession.h"
#include "common/base/xalloc.h"
#include "admin/requests/follow.h"

int place_join(const char *dir, const char *name, char ret_path[PATH_MAX])
{
    size_t size = strlen(dir);
    bool slash = size == 0 || dir[size - 1] != '/';
    int length = snprintf(ret_path, PATH_MAX, "%s%s%s", dir, slash ? "/" : "", name);
    return length > 0 && length < PATH_MAX ? 0 : -ERR_NAME_TOO_LONG;
}

bool place_is_dots(const char *word)
{
    const char *path = place_without_prefix(word);
    size_t size = strlen(path), dots = 0;
    while (size > 0 && path[size - 1] == '/')
        size--;
    while (dots < size && path[size - 1 - dots] == '.')
        dots++;
    return (dots == 1 || dots == 2) && (dots == size || path[size - 1 - dots] == '/');
}

bool place_wants_dir(const char *word)
{
    size_t size = strlen(word);
    return size > 0 && word[size - 1] == '/';
}

int place_split(const char *path, char ret_dir[PATH_MAX], const char **ret_name)
{
    size_t size = strlen(path);
    while (size > 0 && path[size - 1] == '/')
        size--;
    size_t at = size;
    while (at > 0 && path[at - 1] != '/')
        at--;
    if (size == at || size >= PATH_MAX || place_is_dots(path))
        return -ERR_INVALID;
    memcpy(ret_dir, path, size);
    ret_dir[size] = '\0';
    *ret_name = ret_dir + at;
    if (at > 0)
        ret_dir[at - 1] = '\0';
    return 0;
}

/* Identifies a mount. A bind mount has the same device, but its own mount id. Kernels before 5.8
 * report no id. */
struct mount_id {
    uint64_t mount, inode;
    uint32_t major, minor;
};

static int mount_of(const char *path, struct mount_id *ret)
{
    struct statx x = {0};
    int fd = follow_open(path, O_PATH);
    if (fd < 0)
        return fd;
    int status =
        statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_MNT_ID, &x) == 0 ? 0 : err_from_errno(errno);
    *ret = (struct mount_id){.mount = x.stx_mask & STATX_MNT_ID ? x.stx_mnt_id : 0,
                             .inode = x.stx_ino,
                             .major = x.stx_dev_major,
                             .minor = x.stx_dev_minor};
    (void)fd_inode(fd, &ret->inode); /* st_ino must do if a sandbox forbids that */
    (void)close(fd);
    return status;
}

/* Copies a field of mountinfo, in which "\040" is a space. */
static void copy_field(const char *field, char ret_text[PATH_MAX])
{
    size_t size = 0;
    for (; *field != ' ' && *field != '\0' && size < PATH_MAX - 1; field++) {
        bool is_escape = *field == '\\' && strspn(field + 1, "01234567") >= 3;
        ret_text[size++] =
            (char)(is_escape ? (field[1] - '0') << 6 | (field[2] - '0') << 3 | (field[3] - '0')
                             : *field);
        field += is_escape ? 3 : 0;
    }
    ret_text[size] = '\0';
}

/* Finds the top of the last mount at `point`, in lines such as "36 25 0:41 /TOP /POINT rw ...". */
static bool read_top(const char *point, char ret_top[PATH_MAX])
{
    char *line = NULL, listed[PATH_MAX];
    size_t capacity = 0;
    bool is_found = false;
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    while (mounts && getline(&line, &capacity, mounts) > 0) {
        const char *top = strstr(line, " /"), *next = top ? strchr(top + 1, ' ') : NULL;
        copy_field(next ? next + 1 : "", listed);
        if (next && strcmp(listed, point) == 0) {
            copy_field(top + 1, ret_top);
            is_found = true;
        }
    }
    free(line);
    if (mounts)
        (void)fclose(mounts);
    return is_found;
}

static bool leads_to(const char *cluster, const char *path, uint64_t inode)
{
    char why[BLOCKING_WHY_SIZE];
    struct blocking_client *b;
    struct wire_attr attr;
    struct client_options options = {.cluster = cluster, .no_cache = true};
    if (blocking_start(&options, &b, why) != 0)
        return false;
    bool is_same = blocking_resolve(b, caller_self(), path, &attr) == 0 && attr.inode == inode;
    (void)blocking_stop(b);
    return is_same;
}

static void compare_view(struct blocking_call *call, struct client *c, void *arg)
{
    blocking_done(call, client_view(c) == *(const uint64_t *)arg ? 0 : -ERR_CROSS_DEVICE);
}

/* False if the mount was made with a key for another export than the key of this process. An older
 * mount does not tell. Without a key, the command fails later with a better message. */
static bool shows_same_tree(const char *cluster, const char *point)
{
    char why[BLOCKING_WHY_SIZE];
    uint64_t both[2];
    struct client_cluster mine;
    struct blocking_client *b;
    if (getxattr(point, ORIGIN_XATTR, both, sizeof both) != sizeof both ||
        client_cluster_parse(cluster, &mine, &(struct err_text){0}) != 0 ||
        client_key_origin(&mine.key) == both[0])
        return true;
    if (blocking_start(&(struct client_options){.cluster = cluster, .no_cache = true}, &b, why) !=
        0)
        return false;
    bool is_same = blocking_run(b, compare_view, &both[1]) == 0;
    (void)blocking_stop(b);
    return is_same;
}

/* Returns the confirmed path of the top, or NULL. The last one is remembered, because a command may
 * name thousands of files in one mount. */
static const char *find_top(const char *cluster, const char *point, const struct mount_id *top)
{
    static struct mount_id known;
    static char path[PATH_MAX];
    if (memcmp(&known, top, sizeof known) == 0)
        return path;
    /* With live_inodes, a snapshot of the root has the root's st_ino, too. */
    bool is_listed = read_top(point, path);
    if (!is_listed)
        (void)snprintf(path, sizeof path, "/");
    bool is_confirmed = (top->inode == ROOT_INODE && strcmp(path, "/") == 0) ||
                        (is_listed && leads_to(cluster, path, top->inode));
    is_confirmed = is_confirmed && shows_same_tree(cluster, point);
    known = is_confirmed ? *top : (struct mount_id){0};
    return is_confirmed ? path : NULL;
}

/* Replaces the mount point in an absolute path by the mount's top. It finds the mount point by
 * going up until the mount changes. -ERR_CROSS_DEVICE: the path of the top is not known. */
static int strip_mount(const char *cluster, const char *real, char ret_path[PATH_MAX])
{
    char above[PATH_MAX];
    struct mount_id here = {0}, there = {0};
    size_t root = strlen(real);
    (void)snprintf(above, sizeof above, "%s", real);
    int status = mount_of(real, &here);
    if (status != 0)
        return status;
    for (;;) {
        char *slash = strrchr(above, '/');
        if (!slash)
            break;
        *slash = '\0';
        if (mount_of(*above ? above : "/", &there) != 0 || there.mount != here.mount ||
            there.major != here.major || there.minor != here.minor)
            break;
        here.inode = there.inode;
        root = strlen(above);
    }
    (void)snprintf(above, sizeof above, "%.*s", root ? (int)root : 1, real);
    const char *top = find_top(cluster, above, &here);
    if (!top)
        return -ERR_CROSS_DEVICE;
    if (real[root] && real[root + 1])
        return place_join(top, real + root + 1, ret_path);
    (void)snprintf(ret_path, PATH_MAX, "%s", top);
    return 0;
}

bool place_is_mount_point(const char *word)
{
    char parent[PATH_MAX];
    struct mount_id here, above;
    struct stat st;
    if (strncmp(word, "cairn:", 6) == 0 || lstat(word, &st) != 0 || !S_ISDIR(st.st_mode) ||
        snprintf(parent, sizeof parent, "%s/..", word) >= (int)sizeof parent)
        return false;
    return mount_of(word, &here) == 0 && mount_of(parent, &above) == 0 &&
           (here.mount != above.mount || here.major != above.major || here.minor != above.minor);
}

/* Resolves the directory of the last name. That name may be missing, or a link that must not be
 * followed. */
static int dir_of(const char *text, const char **ret_name, char dir[PATH_MAX],
                  char ret_real[PATH_MAX])
{
    if (place_split(text, dir, ret_name) != 0)
        return -ERR_INVALID;
    bool is_bare = *ret_name == dir; /* there is nothing in front of the name */
    return follow_real(is_bare ? "." : *dir ? dir : "/", ret_real);
}

static bool is_read_only(const char *path)
{
    return access(path, W_OK) != 0 && errno == EROFS;
}

/* True for a directory in a mount whose path, as the kernel knows it, leads elsewhere. Another
 * client may have moved the working directory, and put a new one in its place. */
static bool has_moved(const char *dir)
{
    char real[PATH_MAX], cluster[CLUSTER_TEXT_MAX];
    return follow_real(dir, real) == -ERR_STALE_HANDLE && cluster_of_path(dir, cluster) == 0;
}

int place_parse(const char *text, struct place *ret_place)
{
    char real[PATH_MAX], dir[PATH_MAX], inside[PATH_MAX];
    const char *name = NULL;
    struct stat st, above;
    *ret_place = (struct place){.is_remote = strncmp(text, "cairn:", 6) == 0};
    if (ret_place->is_remote) {
        int size = snprintf(ret_place->path, PATH_MAX, "%s%s", text[6] == '/' ? "" : "/", text + 6);
        return size < PATH_MAX ? 0 : -ERR_NAME_TOO_LONG;
    }
    if (snprintf(ret_place->path, PATH_MAX, "%s", text) >= PATH_MAX)
        return -ERR_NAME_TOO_LONG;
    /* Ask the path itself first: the parent of a mount's root, or of "..", may lie outside. */
    bool is_there = lstat(text, &st) == 0;
    if (is_there && !S_ISLNK(st.st_mode) && follow_real(text, real) == 0 &&
        cluster_of_path(real, ret_place->cluster) == 0) {
        ret_place->is_remote = true;
        ret_place->is_read_only = is_read_only(real);
        return strip_mount(ret_place->cluster, real, ret_place->path);
    }
    /* Links, devices and unreadable files do not show their cluster: ask the directory. */
    int status = dir_of(text, &name, dir, real);
    if (status == -ERR_ACCESS && geteuid() == 0) /* a link that root does not follow */
        return status;
    if ((is_there && S_ISDIR(st.st_mode) && has_moved(text)) ||
        (status == -ERR_STALE_HANDLE && has_moved(name == dir ? "." : dir)))
        return -ERR_STALE_HANDLE;
    if (status != 0 || cluster_of_path(real, ret_place->cluster) != 0 ||
        (is_there && (stat(real, &above) != 0 || above.st_dev != st.st_dev))) {
        *ret_place->cluster = '\0';
        return 0;
    }
    ret_place->is_remote = true;
    ret_place->is_read_only = is_read_only(real);
    status = strip_mount(ret_place->cluster, real, inside);
    return status == 0 ? place_join(inside, name, ret_place->path) : status;
}

/* ---- links in the cluster ---- */

/* Returns the path in the cluster to which the symbolic link at `link` leads. An absolute text
 * is a path of this machine, and must lead into a mount of the same cluster. */
static int link_meaning(struct blocking_client *b, const char *cluster, const char *link,
                        uint64_t inode, char ret_path[PATH_MAX])
{
    char dir[PATH_MAX];
    const char *name;
    struct bytes text = {0};
    struct place place = {0};
    int status = blocking_readlink(b, caller_self(), inode, &text);
    bytes_append(&text, "", 1);
    const char *target = (const char *)text.data;
    if (status == 0 && *target == '/') {
        status = place_parse(target, &place);
        if (status == 0 && (!place.is_remote || strcmp(place.cluster, cluster) != 0))
            status = -ERR_CROSS_DEVICE;
        if (status == 0)
            (void)snprintf(ret_path, PATH_MAX, "%s", place.path);
    } else if (status == 0) {
        status = place_split(link, dir, &name);
        if (status == 0)
            status = place_join(dir, target, ret_path);
    }
    bytes_release(&text);
    return status;
}

int place_follow(struct blocking_client *b, const char *cluster, const char *path,
                 char ret_path[PATH_MAX], struct wire_attr *ret_attr)
{
    char at[PATH_MAX], next[PATH_MAX];
    struct wire_attr attr;
    uint32_t link_uid = 0; /* of the last link that was not root's */
    uint64_t link = 0;     /* the last one */
    (void)snprintf(at, sizeof at, "%s", path);
    for (int links = 0; links <= LINKS_MAX; links++) {
        int status = blocking_resolve(b, caller_self(), at, &attr);
        if (status == 0) {
            status = follow_check_export(path, link, attr.inode);
            link = attr.inode;
        }
        if (status == 0 && (!S_ISLNK(attr.mode) || attr.uid != 0)) {
            status = follow_check(path, link_uid, attr.uid);
            link_uid = attr.uid;
        }
        if (status == 0 && !S_ISLNK(attr.mode)) {
            (void)snprintf(ret_path, PATH_MAX, "%s", at);
            *ret_attr = attr;
            return 0;
        }
        if (status == 0)
            status = link_meaning(b, cluster, at, attr.inode, next);
        if (status != 0)
            return status;
        (void)snprintf(at, sizeof at, "%s", next);
    }
    return -ERR_LOOP;
}

/* ---- directories and callers ---- */

int place_refuse_snapped(const char *path)
{
    return complain_text(EXIT_REFUSED,
                         "%s belongs to a snapshot, and this command works only on live files\n"
                         "  see: cairn snapshot --help",
                         path);
}

int place_check_writable(const struct place *place, const char *word)
{
    return place->is_read_only ? complain_text(EXIT_REFUSED, "%s is in a read-only mount", word)
                               : EXIT_GOOD;
}

int place_live_dir(const char *cluster, const char *path, uint64_t *ret_dir)
{
    struct blocking_client *b;
    struct wire_attr attr;
    int code = connect_patient(cluster, &b);
    if (code != EXIT_GOOD)
        return code;
    int status = blocking_resolve(b, caller_self(), path, &attr);
    (void)blocking_stop(b);
    if (status != 0 || !S_ISDIR(attr.mode))
        return complain(status ? status : -ERR_NOT_DIR, "%s", path);
    if (inode_is_snapped(attr.inode))
        return place_refuse_snapped(path);
    *ret_dir = attr.inode;
    return EXIT_GOOD;
}

/* A program that runs several commands for one deletion gives them the same id. */
static uint64_t removal_id(void)
{
    const char *text = getenv("CAIRN_REMOVAL");
    uint64_t given = text ? strtoull(text, NULL, 16) & ~(uint64_t)REMOVAL_OF_SCRATCH : 0;
    return given != 0 ? given : random_u64() & ~(uint64_t)REMOVAL_OF_SCRATCH;
}

const struct client_caller *caller_self(void)
{
    static struct client_caller caller;
    if (!caller.groups) {
        int count = getgroups(0, NULL);
        gid_t *groups = xcalloc((size_t)(count > 0 ? count : 0) + 1, sizeof *groups);
        count = getgroups(count, groups);
        caller.uid = geteuid();
        caller.gid = getegid();
        caller.group_count = count > 0 ? (unsigned)count : 0;
        caller.groups = groups;
        /* All names that this process moves to the trash belong to one removal. */
        caller.removal = (struct client_removal){removal_id(), "cairn"};
        caller.umask = umask(0);
        (void)umask((mode_t)caller.umask);
    }
    return &caller;
}

const char *place_without_prefix(const char *word)
{
    return strncmp(word, "cairn:", 6) == 0 ? word + 6 : word;
}

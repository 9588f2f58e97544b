/* The Node service: it bind-mounts a volume from the node's own mount. So a restart of the driver
 * does not touch any pod (K7).
 *
 * Each step that may wait for the mount runs in a child with a deadline (K6). A bind mount appears
 * with all its flags, or not at all.
 *
 * Such a *step* is a function on a struct step, which run_step copies back from the child. The
 * child's exit closes the descriptors that the step has opened. The *target* is the path at
 * which the kubelet wants the volume. It must lie below the kubelet's directory, and is entered
 * without following links, so that a caller cannot mount over other files (K10).
 *
 * - Publish opens the volume's data or the static volume, prepares a detached bind mount with its
 *   flags, and moves that onto the target. A repeated call first checks what is mounted there.
 * - Unpublish has the mount write out its files, unmounts the target, and removes it.
 * - Usage is a statfs of the target. */
#include "config.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/mount.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "client/api/write_out_ioctl.h"
#include "common/base/dir.h"
#include "services/csi/child.h"
#include "services/csi/methods.h"
#include "services/csi/volumes.h"

#include "common/base/banned.h"

/* <sys/mount.h> clashes with <linux/mount.h> in some releases of glibc. */
enum { UNMOUNT_DETACH = 2, UNMOUNT_NOFOLLOW = 8 };
enum { WAIT_MS = 30000, UNIT_BYTES = 1, UNIT_INODES = 2 };

/* What a child gets, and returns. */
struct step {
    const char *mount, *kubelet;
    const char *path;   /* of what the pod gets, relative to the mount */
    const char *top;    /* of a static volume: the first name of `path`. Else NULL */
    const char *target; /* an absolute path, until enter_parent */
    uint64_t attributes;
    enum grpc_code code;
    const char *failed; /* a constant */
    int error;
    struct statfs usage;
};

static void fail(struct step *s, enum grpc_code code, const char *what)
{
    s->code = code;
    s->failed = what;
    s->error = errno;
}

static bool run_step(struct call *c, void (*fn)(void *), struct step *s)
{
    const char *target = s->target;
    bool has_ended = child_call(fn, s, sizeof *s, WAIT_MS);
    s->target = target;
    if (!has_ended)
        return call_fail(c, GRPC_UNAVAILABLE, "the mount at %s does not respond; see: cairn health",
                         s->mount);
    return s->code == GRPC_OK || call_fail(c, s->code, "%s%s%s", s->failed, s->error ? ": " : "",
                                           s->error ? strerror(s->error) : "");
}

/* ---- the target ---- */

/* The rest of the path; NULL if it is not strictly below the directory. */
static const char *below(const char *path, const char *dir)
{
    size_t size = strlen(dir);
    while (size > 0 && dir[size - 1] == '/')
        size--;
    return strncmp(path, dir, size) == 0 && path[size] == '/' && path[size + 1] ? path + size + 1
                                                                                : NULL;
}

static bool request_target(struct call *c, ProtobufCBinaryData field, char ret_path[PATH_MAX])
{
    if (!request_path(c, field, ret_path))
        return false;
    const char *name = strrchr(ret_path, '/') + 1;
    bool is_plain = *name && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
                    !strstr(ret_path, "/../") && !strstr(ret_path, "/./") &&
                    !strstr(ret_path, "//");
    return (is_plain && below(ret_path, c->driver->kubelet) &&
            !dir_is_within(ret_path, c->driver->mount)) ||
           call_fail(c, GRPC_INVALID_ARGUMENT,
                     "the target must be a plain path below %s; see the option --kubelet",
                     c->driver->kubelet);
}

/* In a child: enters the target's directory without following a link, and leaves only the last name
 * in s->target. False with the step's error. */
static bool enter_parent(struct step *s)
{
    char parent[PATH_MAX];
    struct open_how how = {.flags = O_PATH | O_DIRECTORY,
                           .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
    const char *path = below(s->target, s->kubelet), *name = strrchr(s->target, '/') + 1;
    (void)snprintf(parent, sizeof parent, "%.*s.", (int)(name - path), path);
    int top = open(s->kubelet, O_PATH | O_DIRECTORY);
    long dir = top < 0 ? -1 : syscall(SYS_openat2, top, parent, &how, sizeof how);
    if (dir < 0 || fchdir((int)dir) != 0)
        return fail(s, errno == ELOOP ? GRPC_INVALID_ARGUMENT : GRPC_INTERNAL,
                    "cannot open the target's directory without following links"),
               false;
    s->target = name;
    return true;
}

/* ---- unpublish ---- */

static void write_out(void *arg)
{
    struct step *s = arg;
    int fd = enter_parent(s) ? open(s->target, O_RDONLY | O_DIRECTORY | O_NOFOLLOW) : -1;
    if (fd >= 0)
        (void)ioctl(fd, WRITE_OUT_IOCTL);
}

static void unmount(struct step *s)
{
    if (syscall(SYS_umount2, s->target, UNMOUNT_NOFOLLOW) != 0 &&
        (errno != EBUSY || syscall(SYS_umount2, s->target, UNMOUNT_NOFOLLOW | UNMOUNT_DETACH) != 0))
        fail(s, GRPC_INTERNAL, "cannot unmount the target");
}

static void unmount_target(void *arg)
{
    if (enter_parent(arg))
        unmount(arg);
}

/* It removes no file, whatever is there. */
static void remove_target(void *arg)
{
    struct step *s = arg;
    if (enter_parent(s) && rmdir(s->target) != 0)
        fail(s, GRPC_INTERNAL, "cannot remove the target");
    if (s->error == ENOENT)
        s->code = GRPC_OK;
}

/* It needs neither the volume nor the cluster. It first waits until the mount has written the
 * pod's closed files, because the next pod may start on another node (K2). */
void unpublish_volume(struct call *c, const void *request)
{
    const Csi__Published *r = request;
    char target[PATH_MAX];
    struct step s = {.mount = c->driver->mount, .kubelet = c->driver->kubelet, .target = target};
    if (!request_has(c, r->id, "volume id") || !request_target(c, r->target, target) ||
        !call_lock(c, "target", target))
        return;
    if (dir_has_cairn(target))
        (void)child_call(write_out, (struct step[]){s}, sizeof s, WAIT_MS);
    while (dir_has_cairn(target))
        if (!run_step(c, unmount_target, &s))
            return;
    (void)run_step(c, remove_target, &s);
}

/* ---- publish ---- */

static bool identify(int fd, const char *path, struct statx *ret)
{
    return statx(fd, path, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_INO,
                 ret) == 0;
}

/* Opens a directory below the mount. It follows no link, because a link could lead out of the
 * volume (K8). Returns -1 with the step's error. */
static int open_below(struct step *s, int mount, const char *path, unsigned flags)
{
    struct open_how how = {.flags = flags | O_DIRECTORY,
                           .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
    int fd = (int)syscall(SYS_openat2, mount, path, &how, sizeof how);
    bool is_missing = errno == ENOENT || errno == ENOTDIR || errno == ELOOP;
    if (fd < 0)
        fail(s, is_missing ? GRPC_NOT_FOUND : GRPC_UNAVAILABLE, "cannot open the volume");
    return fd;
}

/* K12: a static volume would be deleted with a volume around it. False with the step's error. */
static bool check_static(struct step *s, int mount)
{
    int top = open_below(s, mount, s->top, O_RDONLY);
    if (top < 0)
        return false;
    errno = 0;
    if (fgetxattr(top, XATTR_REQUEST, NULL, 0) >= 0)
        fail(s, GRPC_INVALID_ARGUMENT, STATIC_IN_VOLUME);
    else if (errno != ENODATA)
        fail(s, GRPC_UNAVAILABLE, "cannot read the attributes of the volume");
    return s->code == GRPC_OK;
}

/* Opens what the pod gets. Returns -1 with the step's error. */
static int open_volume(struct step *s)
{
    int mount = open(s->mount, O_PATH | O_DIRECTORY);
    if (mount < 0 || fstatfs(mount, &s->usage) != 0)
        return fail(s, GRPC_UNAVAILABLE, "the node's mount does not work"), -1;
    if (s->top && !check_static(s, mount))
        return -1;
    return open_below(s, mount, s->path, O_PATH);
}

/* For a target at which Cairn is mounted already. A bind of an earlier mount of the node is
 * dead, so this unmounts it, and returns true: the target is free. Otherwise it returns false,
 * and sets an error unless the target has this very volume with the same access mode. */
static bool check_target(struct step *s, int volume)
{
    struct statx wanted, there;
    if (!identify(volume, "", &wanted) || !identify(AT_FDCWD, s->target, &there))
        return fail(s, GRPC_INTERNAL, "cannot examine the target"), false;
    if (wanted.stx_dev_major != there.stx_dev_major ||
        wanted.stx_dev_minor != there.stx_dev_minor) {
        unmount(s);
        return s->code == GRPC_OK;
    }
    if (statfs(s->target, &s->usage) != 0)
        return fail(s, GRPC_UNAVAILABLE, "cannot examine the target"), false;
    errno = 0;
    if (wanted.stx_ino != there.stx_ino ||
        !(s->usage.f_flags & ST_RDONLY) != !(s->attributes & MOUNT_ATTR_RDONLY))
        fail(s, GRPC_ALREADY_EXISTS, "the target has another volume, or another access mode");
    return false;
}

static void attach(struct step *s, int volume)
{
    struct mount_attr flags = {.attr_set = s->attributes | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV,
                               .propagation = MS_PRIVATE};
    long tree = syscall(SYS_open_tree, volume, "", OPEN_TREE_CLONE | AT_EMPTY_PATH);
    if (tree < 0 || syscall(SYS_mount_setattr, tree, "", AT_EMPTY_PATH, &flags, sizeof flags) != 0)
        fail(s, GRPC_INTERNAL, "cannot prepare a bind mount, which needs Linux 5.12");
    else if (mkdir(s->target, 0750) != 0 && errno != EEXIST)
        fail(s, GRPC_INTERNAL, "cannot make the target");
    else if (syscall(SYS_move_mount, tree, "", AT_FDCWD, s->target, MOVE_MOUNT_F_EMPTY_PATH) != 0)
        fail(s, GRPC_INTERNAL, "cannot mount the volume at the target");
}

static void publish(void *arg)
{
    int volume = open_volume(arg);
    if (volume >= 0 && enter_parent(arg))
        attach(arg, volume);
}

static void publish_again(void *arg)
{
    int volume = open_volume(arg);
    if (volume >= 0 && enter_parent(arg) && check_target(arg, volume))
        attach(arg, volume);
}

void publish_volume(struct call *c, const void *request)
{
    const Csi__Publish *r = request;
    char target[PATH_MAX], path[PATH_MAX], top[NAME_LENGTH_MAX + 1];
    struct id id;
    struct step s = {
        .mount = c->driver->mount, .kubelet = c->driver->kubelet, .path = path, .target = target};
    if (!request_has(c, r->id, "volume id") || !request_target(c, r->target, target) ||
        !request_access(c, r->access, &s.attributes))
        return;
    s.attributes |= r->read_only ? MOUNT_ATTR_RDONLY : 0;
    if (id_parse(r->id, false, &id)) {
        (void)snprintf(path, sizeof path, "%s/" VOLUME_DATA, id.volume);
    } else if (id_parse_static(r->id, path)) {
        (void)snprintf(top, sizeof top, "%.*s", (int)strcspn(path, "/"), path);
        s.top = top;
    } else {
        (void)call_fail(c, GRPC_NOT_FOUND, NOT_A_VOLUME);
        return;
    }
    if (!dir_has_cairn(s.mount)) /* or the pod would write to the node's own disk */
        (void)call_fail(c, GRPC_UNAVAILABLE, "Cairn is not mounted at %s on this node", s.mount);
    else if (call_lock(c, "target", target))
        (void)run_step(c, dir_has_cairn(target) ? publish_again : publish, &s);
}

/* ---- usage ---- */

static void measure(void *arg)
{
    struct step *s = arg;
    if (enter_parent(s) && statfs(s->target, &s->usage) != 0)
        fail(s, GRPC_UNAVAILABLE, "cannot examine the volume");
}

static Csi__Usage usage_of(int unit, uint64_t total, uint64_t available)
{
    Csi__Usage u = CSI__USAGE__INIT;
    u.unit = unit;
    u.total = (int64_t)(total < INT64_MAX ? total : INT64_MAX);
    u.available = (int64_t)(available < INT64_MAX ? available : INT64_MAX);
    u.used = (int64_t)(total - available);
    return u;
}

void measure_volume(struct call *c, const void *request)
{
    const Csi__Published *r = request;
    char target[PATH_MAX];
    struct step s = {.mount = c->driver->mount, .kubelet = c->driver->kubelet, .target = target};
    if (!request_has(c, r->id, "volume id") || !request_has(c, r->target, "volume path"))
        return;
    if (!request_target(c, r->target, target) || !dir_has_cairn(target)) {
        (void)call_fail(c, GRPC_NOT_FOUND, "no volume is published at that path");
        return;
    }
    if (!call_lock(c, "usage of", target) || !run_step(c, measure, &s))
        return;
    uint64_t block = (uint64_t)s.usage.f_frsize;
    Csi__Usage bytes = usage_of(UNIT_BYTES, s.usage.f_blocks * block, s.usage.f_bavail * block);
    Csi__Usage inodes = usage_of(UNIT_INODES, s.usage.f_files, s.usage.f_ffree);
    Csi__Usages reply = CSI__USAGES__INIT;
    reply.all = (Csi__Usage *[]){&bytes, &inodes};
    reply.n_all = 2;
    call_reply(c, &reply.base);
}

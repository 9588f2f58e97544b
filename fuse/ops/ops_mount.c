/* Requests about the mount as a whole: statfs, and the ioctls of Cairn's own programs. */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "client/api/page_cache.h"
#include "client/api/trash_ioctl.h"
#include "client/api/write_out_ioctl.h"
#include "fuse/ops/caller.h"
#include "fuse/ops/convert.h"
#include "fuse/ops/directory.h"
#include "fuse/ops/trace.h"
#include "fuse/ops/write_backs.h"
#include "fuse/process/remount.h"
#include "fuse/process/replace.h"

#include "common/base/banned.h"

static void on_statfs(void *arg, int status, const struct client_statfs *s)
{
    fuse_req_t req = request_end(arg);
    if (!req)
        return;
    if (status != 0) {
        respond_error(req, err_errno(status));
        return;
    }
    struct statvfs out = {
        .f_bsize = BLOCK_SIZE,
        .f_frsize = BLOCK_SIZE,
        .f_blocks = s->bytes_total / BLOCK_SIZE,
        .f_bfree = s->bytes_free / BLOCK_SIZE,
        .f_bavail = s->bytes_free / BLOCK_SIZE,
        .f_files = s->file_count + s->files_free,
        .f_ffree = s->files_free,
        .f_favail = s->files_free,
        .f_namemax = NAME_LENGTH_MAX,
    };
    respond_statfs(req, &out);
}

static bool has_umount_helper(void)
{
    return access("/sbin/umount.fuse.cairn", X_OK) == 0;
}

/* Before util-linux 2.39, umount begins with a stat of a full path. That would wait silently for a
 * cluster that is down. After an error it goes on to the helper, which says what it waits for. A
 * walk to another mount below this one sends the same request, and must not fail. */
bool ops_is_getattr_of_umount(fuse_req_t req, fuse_ino_t inode)
{
    struct mount *m = request_mount(req);
    pid_t thread = fuse_req_ctx(req)->pid;
    return inode == FUSE_ROOT_ID && !client_attr_is_current(m->client, inode) &&
           caller_is_named(thread, "umount") && caller_names_only(thread, m->mount_point) &&
           has_umount_helper();
}

static void on_written_for_umount(void *arg, int status)
{
    (void)status; /* umount would ignore it */
    request_end_status(arg, -ERR_NOT_SUPPORTED);
}

static void sync_for_umount(void *arg)
{
    struct request *r = arg;
    if (!request_end_if_over(r))
        client_sync_all(r->m->client, on_written_for_umount, r);
}

/* The statfs of umount(8) is special. The mount refuses it: with a reply, umount would assume a
 * generic FUSE mount, and skip the helper umount.fuse.cairn. The kernel does not wait for the mount
 * at an unmount, so without that helper unsent changes could be lost (L29). The mount then syncs
 * everything before it refuses. */
void ops_statfs(fuse_req_t req, fuse_ino_t inode)
{
    const struct fuse_ctx *context = fuse_req_ctx(req);
    const struct client_caller who = {.uid = context->uid, .gid = context->gid};
    if (!caller_is_named(context->pid, "umount"))
        client_statfs(request_mount(req)->client, &who, inode, on_statfs, request_new(req));
    else if (has_umount_helper())
        respond_error(req, err_errno(-ERR_NOT_SUPPORTED));
    else
        write_backs_await(request_new(req), 0, sync_for_umount);
}

static void on_written_out(void *arg, int status)
{
    fuse_req_t req = request_end(arg);
    (void)status;
    if (req)
        respond_ioctl(req, NULL, 0);
}

/* The commands, in this order:
 *   - TRASH and TRACE: requests of `cairn trash` and `cairn trace`.
 *   - WRITE_OUT: waits for the queued changes and the data of closed files, and reports no error.
 *   - REPLACE: starts a handover.
 *   - SURVIVED: succeeds if this process follows a crash, and the argument is the digest of its
 *     options.
 *   - REMOUNT: root reports the mount's new flags, which the kernel does not pass on. */
void ops_ioctl(fuse_req_t req, fuse_ino_t inode, unsigned command, void *argument,
               struct fuse_file_info *fi, unsigned flags, const void *in, size_t in_size,
               size_t out_size)
{
    (void)out_size;
    if (command == TRASH_IOCTL) {
        ops_trash(req, inode, flags & FUSE_IOCTL_DIR ? directory_of(req, fi) : NULL,
                  slice_of(in, in_size));
        return;
    }
    struct mount *m = request_mount(req);
    if (command == TRACE_IOCTL) {
        trace_read(req, inode, slice_of(in, in_size));
        return;
    }
    if (command == WRITE_OUT_IOCTL) {
        client_write_out(m->client, false, on_written_out, request_new(req));
        return;
    }
    if (command == REPLACE_IOCTL && m->on_replace) {
        if (inode == FUSE_ROOT_ID)
            m->on_replace(m->handover, req);
        else /* a container that has only a volume must not pause all others */
            respond_error(req, EXDEV);
        return;
    }
    if (command == SURVIVED_IOCTL && (uintptr_t)argument == m->survived_as) {
        respond_ioctl(req, NULL, 0);
        return;
    }
    if (command != REMOUNT_IOCTL || fuse_req_ctx(req)->uid != 0 ||
        !request_has_whole_mount(req, inode)) {
        respond_error(req, ENOSYS); /* as without this function: the kernel says ENOTTY */
        return;
    }
    m->flags = (uintptr_t)argument;
    if (m->on_remount)
        m->on_remount(m->arg);
    respond_ioctl(req, NULL, 0);
}

/* The ioctl by which programs without a key use the trash. It carries an encoded request, which the
 * mount passes to the leader in the caller's name (client/api/trash_ioctl.h). */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "client/api/trash_ioctl.h"
#include "common/wire/codec.h"
#include "fuse/ops/caller.h"
#include "fuse/ops/directory.h"

#include "common/base/banned.h"

enum { HEAD_SIZE = offsetof(struct trash_ioctl, body) };

/* Allows changes through the descriptors of this directory that the calling thread has opened. The
 * kernel passes an ioctl on even in a read-only mount, but refuses setxattr there. So a program
 * proves that it may write by setting a special attribute, which calls this function. */
void ops_mark_writable(fuse_req_t req, fuse_ino_t inode)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    LIST_EACH_OF(struct directory, d, &request_mount(req)->directories, node) {
        if (d->inode == inode && d->opened_by == ctx->pid && d->uid == ctx->uid) {
            d->is_writable = true;
            ops_keep_directory(request_mount(req), d);
        }
    }
    respond_error(req, 0);
}

static void reply(fuse_req_t req, int status, uint16_t code, struct slice body)
{
    struct trash_ioctl out;
    bool fits = body.size <= sizeof out.body;
    out.status = fits ? status : -ERR_PROTOCOL;
    out.code = code;
    out.size = fits ? (uint16_t)body.size : 0;
    if (out.size > 0)
        memcpy(out.body, body.data, out.size);
    respond_ioctl(req, &out, HEAD_SIZE + (size_t)out.size);
}

static void on_reply(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    fuse_req_t req = request_end(arg);
    (void)detail;
    if (req)
        reply(req, status, code, body);
}

void ops_trash(fuse_req_t req, fuse_ino_t inode, const struct directory *d, struct slice in)
{
    struct trash_ioctl ask = {0};
    if (in.size == sizeof ask)
        memcpy(&ask, in.data, sizeof ask);
    if (in.size != sizeof ask || ask.size > sizeof ask.body || (!d && ask.code != MSG_meta_usage)) {
        respond_error(req, EINVAL);
        return;
    }
    if (!client_trash_only_reads(ask.code) && (!d || !d->is_writable)) {
        reply(req, -ERR_READ_ONLY, 0, slice_of(NULL, 0));
        return;
    }
    /* The leader shows uid 0 all names, also those that the modes hide from a root without its
     * capabilities (T4). */
    if (caller_is_confined_root(fuse_req_ctx(req)->pid, fuse_req_ctx(req)->uid)) {
        reply(req, -ERR_ACCESS, 0, slice_of(NULL, 0));
        return;
    }
    struct client_caller who = request_caller_with_groups(req);
    client_trash(request_mount(req)->client, &who, inode, ask.code, slice_of(ask.body, ask.size),
                 on_reply, request_new(req));
}

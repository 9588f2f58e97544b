/* lseek for data and holes. */
#define _GNU_SOURCE /* SEEK_DATA */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <unistd.h>

#include "client/api/page_cache.h"
#include "fuse/ops/request.h"
#include "fuse/ops/write_backs.h"

#include "common/base/banned.h"

static void on_found(void *arg, int status, uint64_t offset)
{
    fuse_req_t req = request_end(arg);
    if (req && status == 0)
        fuse_reply_lseek(req, (off_t)offset);
    else if (req)
        fuse_reply_err(req, err_errno(status));
}

static void on_seek_size(void *arg, int status)
{
    struct request *r = arg;
    if (status != 0 || !r->req)
        request_end_status(r, status);
    else
        client_seek(r->file->handle, (uint64_t)r->from,
                    r->whence == SEEK_DATA ? CLIENT_SEEK_DATA : CLIENT_SEEK_HOLE, on_found, r);
}

static void on_flushed(void *arg)
{
    struct request *r = arg;
    if (!request_end_if_over(r))
        client_await_size(r->m->client, r->inode, on_seek_size, r);
}

/* A store through a mapping fills a hole. The kernel handles the other kinds itself. */
void ops_lseek(fuse_req_t req, fuse_ino_t inode, off_t offset, int whence,
               struct fuse_file_info *fi)
{
    if (offset < 0 || (whence != SEEK_DATA && whence != SEEK_HOLE)) {
        fuse_reply_err(req, offset < 0 ? ENXIO : EINVAL);
        return;
    }
    struct request *r = request_new(req);
    r->file = open_file_of(req, fi);
    r->from = offset;
    r->whence = whence;
    r->inode = inode;
    write_backs_flush(r, (struct deleg_range){(uint64_t)offset, INT64_MAX}, on_flushed);
}

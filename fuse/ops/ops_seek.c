/* lseek for data and holes. The client finds the answer under the file's delegation. But a mapping
 * may have dirty pages in what the client takes for a hole. So if the file can be mapped for
 * writing, the mount has the kernel write that hole back, and seeks again. */
#define _GNU_SOURCE /* SEEK_DATA */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <unistd.h>

#include "client/api/page_cache.h"
#include "fuse/ops/request.h"
#include "fuse/ops/write_backs.h"

#include "common/base/banned.h"

static void seek(void *arg);

/* The bytes that the answer `found` calls a hole. For SEEK_HOLE that is only its first page, but
 * each further try takes twice as much. */
static struct deleg_range claimed_hole(const struct request *r, uint64_t found)
{
    if (r->whence == SEEK_DATA)
        return (struct deleg_range){(uint64_t)r->from, found};
    return (struct deleg_range){found, found + (r->size ? 2 * r->size : BLOCK_SIZE)};
}

/* Starts the write-back of the claimed hole, and then the next seek. False if the answer stands.
 * `r->offset` and `r->size` are the bytes that were last written back. SEEK_DATA needs only one
 * write-back. SEEK_HOLE needs them until its answer lies within those bytes. */
static bool flush_hole(struct request *r, uint64_t found)
{
    struct deleg_range hole = claimed_hole(r, found);
    bool is_flushed = r->size != 0 && (r->whence == SEEK_DATA || found < r->offset + r->size);
    if (is_flushed || hole.from >= hole.end || !r->req || r->m->ended ||
        !write_backs_may_come(r->m, r->file))
        return false;
    r->offset = hole.from;
    r->size = (size_t)(hole.end - hole.from);
    write_backs_flush(r, hole, seek);
    return true;
}

static void on_found(void *arg, int status, uint64_t offset)
{
    const struct request *r = arg;
    bool has_no_data = r->whence == SEEK_DATA && err_errno(status) == ENXIO;
    if ((status == 0 || has_no_data) && flush_hole(arg, has_no_data ? INT64_MAX : offset))
        return;
    fuse_req_t req = request_end(arg);
    if (req && status == 0)
        respond_lseek(req, (off_t)offset);
    else if (req)
        respond_error(req, err_errno(status));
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

static void seek(void *arg)
{
    struct request *r = arg;
    if (!request_end_if_over(r))
        client_await_size(r->m->client, r->inode, on_seek_size, r);
}

/* The kernel handles the other kinds itself. */
void ops_lseek(fuse_req_t req, fuse_ino_t inode, off_t offset, int whence,
               struct fuse_file_info *fi)
{
    if (offset < 0 || (whence != SEEK_DATA && whence != SEEK_HOLE)) {
        respond_error(req, offset < 0 ? ENXIO : EINVAL);
        return;
    }
    struct request *r = request_new(req);
    r->file = open_file_of(req, fi);
    r->from = offset;
    r->whence = whence;
    r->inode = inode;
    seek(r);
}

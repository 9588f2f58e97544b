/* copy_file_range. It is a clone, which shares chunks and moves no data. Where that is not
 * possible, the reply is EOPNOTSUPP, upon which the kernel copies the bytes. A kernel before Linux
 * 5.16 does not take the file's new size from the reply, so the mount pushes the size to it
 * first. */
#include <errno.h>

#include "client/api/page_cache.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/request.h"

static void answer(void *arg)
{
    size_t size = ((struct request *)arg)->size;
    fuse_req_t req = request_end(arg);
    if (req)
        respond_write(req, size);
}

static void on_size(void *arg, int status)
{
    if (status == 0)
        request_tell_size(arg, answer);
    else
        request_end_status(arg, status);
}

static void on_cloned(void *arg, int status, uint64_t size)
{
    struct request *r = arg;
    r->size = (size_t)size;
    if (status != 0) {
        request_end_status(r, status);
    } else if (r->m->kernel.keeps_size_of_copy || r->m->ended) {
        answer(r);
    } else {
        client_size_is_stale(r->m->client, r->inode);
        client_await_size(r->m->client, r->inode, on_size, r);
    }
}

/* The size is limited because the reply counts in 32 bits. The request sets `is_unwanted` if its
 * caller is killed, which cancels the clone. */
void ops_copy_range(fuse_req_t req, fuse_ino_t from_inode, off_t from_offset,
                    struct fuse_file_info *from, fuse_ino_t to_inode, off_t to_offset,
                    struct fuse_file_info *to, size_t size, int flags)
{
    (void)from_inode;
    struct client_caller who = request_anybody(req);
    if (flags != 0 || from_offset != to_offset || to_offset < 0) {
        respond_error(req, EOPNOTSUPP);
        return;
    }
    struct request *r = request_new(req);
    r->inode = to_inode;
    client_clone(open_file_of(req, from)->handle, open_file_of(req, to)->handle, &who,
                 (uint64_t)to_offset, size < UINT32_MAX ? size : UINT32_MAX, &r->append.is_unwanted,
                 on_cloned, r);
}

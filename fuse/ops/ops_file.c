/* Requests about the data of open files: read, write, close, fsync and fallocate.
 *
 * A write is of one of three kinds. A *buffered* write has gone through the kernel's pages. A
 * *write-back* brings a page that a mapping has changed. A *direct* write bypasses the pages; the
 * mount chooses that for O_APPEND and O_DIRECT, and must then do some of the kernel's work.
 *
 * A write takes these steps, each of which may wait:
 *   1. ops_write has the kernel give up pages that are in the way: dirty ones in the range of a
 *      direct write, and the page with the old end of the file before a buffered one.
 *   2. learn_mode and clear_setid clear set-id bits, and drop_capability removes capabilities.
 *   3. write_now passes the data to the client.
 *   4. After a direct write, drop_pages invalidates the range, and on_pages_dropped syncs for
 *      O_DSYNC.
 *   5. answer_write replies. An error in steps 2 to 4 goes to fail_write instead.
 *
 * While a request waits, its caller may be killed; r->req is then NULL, and the handle may be gone.
 * And if any lock is lost meanwhile, the caller may be its holder. A write or fallocate then ends
 * with -ERR_ASK_AGAIN. The lock filter checks the caller, and runs the request again unless the
 * caller is a holder (L39). */
#define _GNU_SOURCE /* O_DIRECT */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "client/api/page_cache.h"
#include "fuse/ops/convert.h"
#include "fuse/ops/lock_filter.h"
#include "fuse/ops/held_reads.h"
#include "fuse/kernel/invalidate.h"
#include "fuse/kernel/protocol.h"
#include "fuse/ops/write_backs.h"

#include "common/base/banned.h"

/* A WRITE this long takes the block it came in; a shorter one is copied, so that it does not pin a
 * megabyte: copying 32 KiB costs 3 us, a tenth of the request. */
enum { TAKE_BLOCK_BYTES = 64 << 10 };

/* ---- read ---- */

/* The count of losses also rises when a caller is killed, which must not prolong a read (P6). */
static bool may_have_lost_lock(const struct request *r)
{
    struct client_lost_lock *lost = NULL;
    bool may_have = r->lock_losses != client_lock_losses(r->m->client) &&
                    client_lost_locks(r->m->client, 0, &lost) > 0;
    free(lost);
    return may_have;
}

static void on_read(void *arg, int status, const struct slice *pieces, unsigned count, size_t size)
{
    const struct request *r = arg;
    bool is_wanted = r->req && !r->m->ended;
    /* A read through a handle whose lock is lost fails with ENOLCK, because SQLite would take EIO
     * for a malformed database (L41). It fails also after a success: the bytes may be from after
     * the loss. */
    if (is_wanted && client_handle_is_lost(r->file->handle))
        status = -ERR_NO_LOCKS;
    /* The reader may have lost a lock through another handle, which the lock filter finds out. */
    else if (is_wanted && status != 0 && may_have_lost_lock(r))
        status = -ERR_ASK_AGAIN;
    /* The reply may have to wait until the kernel has the file's size. */
    if (is_wanted && status == 0 && !r->is_direct && held_reads_take(arg, pieces, count, size))
        return;
    bool is_full = size == r->size;
    fuse_req_t req = request_end(arg);
    if (!req)
        return;
    if (status != 0) {
        respond_error(req, err_errno(status));
        return;
    }
    if (is_full)
        respond_full_read(req, pieces, count);
    else
        respond_pieces(req, pieces, count);
}

static void read_direct(void *arg)
{
    struct request *r = arg;
    if (!request_end_if_over(r)) /* an interrupted request may outlive its handle */
        client_read_direct(r->file->handle, r->offset, r->size, on_read, r);
}

void ops_read(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset,
              struct fuse_file_info *fi)
{
    if (ops_notes_read(request_mount(req), fi))
        client_note_read(request_mount(req)->client, inode);
    struct request *r = request_new(req);
    r->file = open_file_of(req, fi);
    r->lock_losses = client_lock_losses(r->m->client);
    r->inode = inode;
    r->is_direct = fi->lock_owner != 0; /* the kernel sets it only for a direct read */
    r->offset = (uint64_t)offset;
    r->size = size;
    if (r->is_direct)
        write_backs_flush_direct(r, read_direct);
    else
        client_read(r->file->handle, r->offset, size, on_read, r);
}

/* ---- write ---- */

static void answer_write(void *arg)
{
    struct request *r = arg;
    size_t size = r->size;
    fuse_req_t req = request_end(r);
    if (req)
        respond_write(req, size);
}

static void sync_file(struct request *r, client_done_fn *done)
{
    (r->syncs_times ? client_fsync : client_fdatasync)(r->file->handle, done, r);
}

static void fail_write(struct request *r, int status);

static void on_synced(void *arg, int status)
{
    if (status == 0)
        answer_write(arg);
    else
        fail_write(arg, status);
}

static void on_pages_dropped(void *arg)
{
    struct request *r = arg;
    request_show_append(r);
    if (!r->syncs)
        answer_write(r);
    else if (!request_end_if_over(r))
        sync_file(r, on_synced);
}

static void on_cleared(void *arg)
{
    const struct request *r = arg;
    if (!r->m->ended)
        client_cleared(r->m->client, r->inode);
    on_pages_dropped(arg);
}

/* Step 4. The write has bypassed the kernel's pages, so those in its range are stale. After an
 * append, the last page has zeros behind the old end, and must go before the kernel hears of the
 * new end. The client may widen the range to all cached pages, so that later writes need no
 * invalidation. That is a *clearing*. */
static void drop_pages(struct request *r)
{
    struct deleg_range range = {r->offset, r->offset + r->size};
    if (!client_may_be_cached(r->m->client, r->inode, range.from, range.end)) {
        on_pages_dropped(r);
        return;
    }
    bool clears =
        !request_has_last_slot(r) && client_begin_clearing(r->m->client, r->inode, &range);
    request_invalidate(r, range, clears ? on_cleared : on_pages_dropped);
}

static void answer_failed(void *arg)
{
    const struct request *r = arg;
    request_end_status(arg, r->status);
}

static void on_size_of_failed(void *arg, int status)
{
    if (status == 0)
        request_tell_size(arg, answer_failed);
    else
        answer_failed(arg);
}

/* The kernel has copied the bytes into its page cache already, and newer kernels keep them there.
 * Programs would read what is not in the file, so the pages go before the reply (Q9). */
static void fail_buffered_write(struct request *r)
{
    struct deleg_range written = {r->offset, r->offset + r->size};
    r->append.is_placed = false; /* or an interrupt would report success */
    invalidate_ranges(r->m->invalidations, r->inode, &written, 1,
                      request_wait(r, answer_failed, LOCKED_PAGE_MS));
}

/* Ends a failed write. After an asynchronous direct write has failed, the kernel truncates the file
 * to its cached size (L27). So it gets the true size first, unless its caller has lost a lock. A
 * write that is out of time does not wait for the delegation, which that needs. */
static void fail_write(struct request *r, int status)
{
    struct mount *m = r->m;
    bool is_past_pages = r->is_direct || r->is_writeback;
    bool tells_size = r->is_direct && !m->is_refusing;
    r->status = status;
    request_show_append(r);
    if (m->ended || (status == -ERR_ASK_AGAIN && (r->req || is_past_pages)))
        answer_failed(r);
    else if (tells_size && err_retry(status) == RETRY_NEVER)
        client_await_size(m->client, r->inode, on_size_of_failed, r);
    else if (tells_size)
        request_tell_size(r, answer_failed);
    else if (is_past_pages)
        answer_failed(r);
    else
        fail_buffered_write(r);
}

static void on_written(void *arg, int status)
{
    struct request *r = arg;
    struct mount *m = r->m;
    uint64_t inode = r->inode, believed = r->offset;
    if (status != 0) {
        fail_write(r, status);
        return;
    }
    /* The client chooses the offset of an append, because another mount may have moved the end. */
    if (r->append.is_placed)
        r->offset = r->append.offset;
    bool is_moved = r->offset != believed;
    if (r->is_direct) {
        drop_pages(r);
    } else {
        answer_write(r);
        if (is_moved) /* the kernel has its bytes in the wrong place */
            invalidate_inode(m->invalidations, inode);
    }
}

static void write_now(struct request *r)
{
    r->append.offset = r->offset;
    /* The kernel must not learn the new size before step 4 has ended (L70). */
    if (r->appends && r->is_direct) {
        r->file->has_appended = true;
        request_hide_append(r);
    }
    if (r->is_writeback)
        client_write_back(r->file->handle, r->offset, r->block, r->at, r->size, on_written, r);
    else if (r->appends)
        client_append(r->file->handle, &r->append, r->block, r->at, r->size, on_written, r);
    else if (r->is_direct)
        client_write_direct(r->file->handle, r->offset, r->block, r->at, r->size, on_written, r);
    else
        client_write(r->file->handle, r->offset, r->block, r->at, r->size, on_written, r);
}

/* Checks the write after a wait. If it must not continue, fails it and returns false. */
static bool may_write(struct request *r, int status)
{
    if (status == 0 && (!r->req || r->m->ended))
        status = -ERR_CANCELLED;
    if (status == 0 && r->lock_losses != client_lock_losses(r->m->client))
        status = -ERR_ASK_AGAIN;
    if (status == 0)
        return true;
    buf_unref(r->block);
    fail_write(r, status);
    return false;
}

static void on_capability_dropped(void *arg, int status)
{
    if (may_write(arg, status))
        write_now(arg);
}

/* A write removes a program's capabilities. The kernel does that only for a buffered write, so the
 * mount does it for a direct one (L43). */
static void drop_capability(void *arg)
{
    struct request *r = arg;
    struct wire_attr attr = {.inode = r->inode};
    if (!may_write(r, 0))
        return;
    if (r->is_direct)
        client_newest_attr(r->m->client, &attr);
    if (!(attr.extras & ATTR_HAS_CAPABILITY)) {
        write_now(r);
        return;
    }
    struct client_caller who = request_writer(r->req);
    client_set_xattr(r->m->client, &who, r->inode, slice_str(XATTR_CAPABILITY), slice_of(NULL, 0),
                     XATTR_REMOVE, on_capability_dropped, r);
}

/* A direct write leaves the kernel's cached mode as it is, and exec would still grant the set-id
 * bits. So the mount invalidates the attributes (L43). */
static void on_setid_cleared(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (!may_write(r, status))
        return;
    bool has_changed = attr->mode != r->file->mode;
    r->file->mode = attr->mode;
    if (r->is_direct && has_changed)
        invalidate_ranges(r->m->invalidations, r->inode, NULL, 0,
                          request_wait(r, drop_capability, 0));
    else
        drop_capability(r);
}

static void clear_setid(void *arg)
{
    struct request *r = arg;
    struct wire_attr attr = {.inode = r->inode};
    if (!may_write(r, 0))
        return;
    attr.mode = r->file->mode;
    if (r->kills_setid) /* they may have been set since the open */
        client_newest_attr(r->m->client, &attr);
    if (r->kills_setid && (attr.mode & (S_ISUID | S_ISGID)) != 0) {
        struct client_caller who = request_writer(r->req);
        struct client_setattr set = {.valid = SETATTR_KILL_SUID};
        r->file->mode = attr.mode;
        client_setattr(r->m->client, &who, r->inode, r->file->handle, &set, on_setid_cleared, r);
    } else {
        drop_capability(r);
    }
}

static void on_mode(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    if (may_write(arg, status))
        clear_setid(arg);
}

/* Refreshes the file's mode if the write must clear set-id bits. The delegation does not protect
 * the mode: another host's chmod recalls only the metadata lease. */
static void learn_mode(void *arg)
{
    struct request *r = arg;
    if (!may_write(r, 0))
        return;
    if (!r->kills_setid || client_attr_is_current(r->m->client, r->inode)) {
        clear_setid(r);
        return;
    }
    struct client_caller who = request_anybody(r->req);
    client_getattr(r->m->client, &who, r->inode, on_mode, r);
}

/* The block the request came in, or a copy of a short one. */
static struct buf *take_data(struct mount *m, const char *data, size_t size, size_t *ret_at)
{
    if (size >= TAKE_BLOCK_BYTES) {
        m->is_block_taken = true;
        *ret_at = (size_t)((const uint8_t *)data - m->request_block->data);
        return buf_ref(m->request_block);
    }
    struct buf *block = buf_create(size);
    memcpy(block->data, data, size);
    *ret_at = 0;
    return block;
}

/* True if the write must clear set-id bits, which the kernel says by a flag. Before Linux 5.11 only
 * direct writes have that flag. For others the kernel clears the bits itself, but by a mode that it
 * may have cached before another host set them. So there it is true for each user but root. */
static bool kills_setid(fuse_req_t req, const struct fuse_file_info *fi)
{
    const struct mount *m = request_mount(req);
    return protocol_write_kills_setid(m->request, m->request_size) ||
           (!m->kernel.flags_set_id && !fi->writepage && fuse_req_ctx(req)->uid != 0);
}

void ops_write(fuse_req_t req, fuse_ino_t inode, const char *data, size_t size, off_t offset,
               struct fuse_file_info *fi)
{
    struct mount *m = request_mount(req);
    if (size == 0) {
        respond_write(req, 0);
        return;
    }
    struct request *r = request_new(req);
    r->kills_setid = kills_setid(req, fi);
    r->file = open_file_of(req, fi);
    r->offset = (uint64_t)offset;
    r->size = size;
    r->inode = inode;
    r->lock_losses = client_lock_losses(m->client);
    r->is_writeback = fi->writepage;
    r->appends = (fi->flags & O_APPEND) != 0 && !r->is_writeback;
    r->is_direct = r->append.is_direct = r->file->is_direct && !r->is_writeback;
    r->syncs = r->is_direct && (fi->flags & O_DSYNC) != 0; /* else the kernel asks for it */
    r->syncs_times = (fi->flags & O_SYNC) == O_SYNC;
    if (m->is_refusing) {
        fail_write(r, -ERR_IO);
        return;
    }
    if (r->is_writeback && lock_filter_refuses_write_back(m->lock_filter, r->file->handle)) {
        struct deleg_range written = {r->offset, r->offset + size};
        client_drop_write_back(r->file->handle);
        request_end_status(r, -ERR_IO); /* first, because the invalidation waits for it */
        invalidate_ranges(m->invalidations, inode, &written, 1, (struct invalidate_wait){0});
        return;
    }
    if (!r->is_writeback)
        r->file->writer = fuse_req_ctx(req)->pid;
    r->block = take_data(m, data, size, &r->at);
    if (r->is_direct)
        write_backs_flush_direct(r, learn_mode);
    else if (r->is_writeback)
        clear_setid(r);
    else
        request_drop_old_end(r, learn_mode);
}

/* ---- flush, fsync, fallocate ---- */

static void on_unlocked(void *arg, int status)
{
    const struct request *r = arg;
    (void)status;
    request_end_status(arg, r->status);
}

/* A close releases all fcntl locks that the process has in the file, through any descriptor. */
static void on_closed(void *arg, int status)
{
    struct request *r = arg;
    r->status = status;
    if (r->req)
        client_unlock(r->flushed, LOCK_FCNTL, r->lock_owner, on_unlocked, r);
    else /* the early reply has unlocked */
        request_end_status(r, status);
}

void ops_flush(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi)
{
    (void)inode;
    struct request *r = request_new(req);
    r->flushed = open_file_of(req, fi)->handle;
    r->lock_owner = fi->lock_owner;
    request_watch_caller(r);
    client_will_unlock(r->flushed, LOCK_FCNTL, r->lock_owner);
    client_flush(r->flushed, on_closed, r);
}

static void on_fsynced(void *arg, int status)
{
    const struct request *r = arg;
    request_end_status(arg, status != 0 ? status : r->status);
}

/* The wait for the delegation has ended. The sync runs even if that has failed. */
static void on_fsync_turn(void *arg, int status)
{
    struct request *r = arg;
    r->status = status;
    if (r->req && !r->m->ended) /* an interrupted request may outlive its handle */
        sync_file(r, on_fsynced);
    else
        request_end_status(r, -ERR_CANCELLED);
}

/* fsync also covers other mounts' writes: once this mount has the delegation, they are at the
 * chunkservers. */
void ops_fsync(fuse_req_t req, fuse_ino_t inode, int datasync, struct fuse_file_info *fi)
{
    struct request *r = request_new(req);
    r->syncs_times = !datasync;
    r->file = open_file_of(req, fi);
    client_await_size(r->m->client, inode, on_fsync_turn, r);
}

static void answer_allocated(void *arg)
{
    request_end_status(arg, 0);
}

/* The kernel gets the true size before the reply. It would otherwise zero its cached page from a
 * stale size on, where another mount's bytes may be (L54). */
static void tell_allocated(void *arg)
{
    request_tell_size(arg, answer_allocated);
}

static void on_allocated(void *arg, int status)
{
    struct request *r = arg;
    if (r->how != CLIENT_ALLOCATE && r->how != CLIENT_ALLOCATE_KEEP_SIZE)
        request_note_removal(r, status);
    if (status != 0 || r->m->ended)
        request_end_status(r, status);
    else
        request_drop_old_end(r, tell_allocated);
}

static void allocate(struct request *r)
{
    struct client_caller who = request_anybody(r->req);
    request_mark_nfs_user(r->req, &who);
    client_fallocate(r->file->handle, &who, r->how, r->offset - r->size, r->size, on_allocated, r);
}

/* The same check as may_write. False if the request has ended. */
static bool may_allocate(struct request *r, int status)
{
    if (request_end_if_over(r))
        return false;
    if (status == 0 && r->lock_losses != client_lock_losses(r->m->client))
        status = -ERR_ASK_AGAIN;
    if (status != 0)
        request_end_status(r, status);
    return status == 0;
}

static void on_setid_gone(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    if (may_allocate(arg, status))
        allocate(arg);
}

/* fallocate clears set-id bits, unless root calls it. The kernel has gone by its cached mode, and
 * another host may have set the bits since (L43). */
static void on_mode_to_allocate(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (!may_allocate(r, status))
        return;
    if (!(attr->mode & (S_ISUID | S_ISGID))) {
        allocate(r);
        return;
    }
    struct client_caller who = request_caller_with_groups(r->req);
    struct client_setattr set = {.valid = SETATTR_KILL_SUID};
    client_setattr(r->m->client, &who, r->inode, r->file->handle, &set, on_setid_gone, r);
}

void ops_fallocate(fuse_req_t req, fuse_ino_t inode, int mode, off_t offset, off_t size,
                   struct fuse_file_info *fi)
{
    enum client_fallocate_mode how = convert_fallocate(mode);
    if (how == 0) {
        respond_error(req, EOPNOTSUPP);
        return;
    }
    if (offset < 0 || size <= 0) {
        respond_error(req, EINVAL);
        return;
    }
    struct client_caller who = request_anybody(req);
    struct request *r = request_new(req);
    r->inode = inode;
    r->offset = (uint64_t)offset + (uint64_t)size; /* the end, as request_drop_old_end needs it */
    r->size = (size_t)size;
    r->how = how;
    r->file = open_file_of(req, fi);
    r->lock_losses = client_lock_losses(r->m->client);
    if (who.uid == 0)
        allocate(r);
    else
        client_getattr(r->m->client, &who, inode, on_mode_to_allocate, r);
}

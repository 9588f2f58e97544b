/* Requests about open files and their data. */
#define _GNU_SOURCE /* O_DIRECT */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "client/api/page_cache.h"
#include "fuse/ops/convert.h"
#include "fuse/ops/lock_filter.h"
#include "fuse/ops/held_reads.h"
#include "fuse/kernel/invalidate.h"
#include "fuse/kernel/protocol.h"
#include "fuse/process/remount.h"
#include "fuse/ops/removers.h"
#include "fuse/ops/size_watch.h"
#include "fuse/ops/write_backs.h"

#include "common/base/banned.h"

/* A WRITE this long takes the block it came in; a shorter one is copied, so that it does not pin a
 * megabyte: copying 32 KiB costs 3 us, a tenth of the request. */
enum { TAKE_BLOCK_BYTES = 64 << 10 };

/* ---- open, create, release ---- */

void ops_close_file(struct mount *m, struct open_file *take_file)
{
    size_watch_destroy(take_file->watch);
    write_backs_on_release(m, take_file);
    client_release(take_file->handle);
    ledger_drop(m->ledger, KEPT_FILE, take_file->number);
    (void)map_remove(&m->handles, take_file->number);
    list_remove(&take_file->node);
    free(take_file);
}

/* An append past the kernel's pages comes in one piece, and leaves none in the wrong place: the
 * kernel puts it where it believes the end to be (docs/internals/coherence.md). And when an
 * ordinary write with O_DIRECT fails, the kernel truncates the file to that end, with all that
 * others wrote (L27). */
static bool wants_direct(const struct fuse_file_info *fi)
{
    return (fi->flags & (O_APPEND | O_DIRECT)) != 0 && (fi->flags & O_ACCMODE) != O_RDONLY;
}

struct open_file *ops_add_file(struct mount *m, uint64_t number, struct client_handle *take_handle,
                               const struct kept_file *as)
{
    struct open_file *file = xmalloc(sizeof *file);
    *file = (struct open_file){.handle = take_handle,
                               .number = number,
                               .opener = {as->opener, as->opened_ms},
                               .mode = as->mode,
                               .is_direct = as->is_direct};
    client_handle_set_user(file->handle, file);
    if (file->is_direct && (client_handle_flags(file->handle) & OPEN_READ))
        file->watch = size_watch_create(m, client_handle_inode(file->handle));
    write_backs_on_open(m, file);
    list_append(&m->files, &file->node);
    (void)map_put(&m->handles, number, file);
    return file;
}

static struct open_file *file_make(struct request *r, const struct client_opened *opened)
{
    const struct kept_file kept = {.opened_ms = holder_now_ms(),
                                   .opener = r->req ? fuse_req_ctx(r->req)->pid : 0,
                                   .mode = (uint16_t)opened->attr.mode,
                                   .is_direct = r->is_direct};
    uint64_t number = ledger_new_key(r->m->ledger);
    LEDGER_PUT(r->m->ledger, KEPT_FILE, number, &kept);
    client_handle_keep(opened->handle, number);
    return ops_add_file(r->m, number, opened->handle, &kept);
}

/* The mount invalidated its pages before another mount could change the file. */
static struct fuse_file_info file_info(const struct open_file *file)
{
    return (struct fuse_file_info){
        .fh = file->number, .keep_cache = 1, .direct_io = file->is_direct};
}

static void answer_open(void *arg)
{
    struct request *r = arg;
    if (r->m->ended) { /* and the client has ended its handles */
        request_end_status(r, -ERR_CANCELLED);
        return;
    }
    struct mount *m = r->m;
    struct open_file *file = file_make(r, &r->opened);
    struct fuse_file_info info = file_info(file);
    if (r->notes_read) /* the kernel does not report reads of cached pages */
        client_note_read(r->m->client, r->opened.attr.inode);
    fuse_req_t req = request_end(r);
    if (!req || fuse_reply_open(req, &info) != 0)
        ops_close_file(m, file);
}

/* A snapshot keeps a program whose bug has been fixed since. stat must show its bits to a
 * backup, and the kernel would then grant them. */
static bool is_stale_privilege(const struct mount *m, const struct wire_attr *attr)
{
    return inode_is_snapped(attr->inode) && !(m->flags & MS_NOSUID) &&
           ((attr->mode & S_ISUID) || (attr->mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP) ||
            (attr->extras & ATTR_HAS_CAPABILITY));
}

static void on_open(void *arg, int status, const struct client_opened *opened)
{
    struct request *r = arg;
    if (status == 0 && r->executes && is_stale_privilege(r->m, &opened->attr)) {
        client_release(opened->handle);
        status = -ERR_ACCESS;
    }
    if (status != 0) {
        if (status == -ERR_STALE_HANDLE)
            request_note_refusal(r);
        request_end_status(r, status);
        return;
    }
    /* The kernel reads by the size that it knows. And a size push in flight must not arrive after a
     * truncate. */
    r->opened = *opened;
    if (opened->is_elsewhere)
        client_attr_replaced(r->m->client, opened->attr.inode);
    if (opened->is_elsewhere || r->kills_setid || (r->truncates && r->m->sizes_under_way != 0))
        invalidate_ranges(r->m->invalidations, opened->attr.inode, NULL, 0,
                          request_wait(r, answer_open, 0));
    else
        answer_open(r);
}

enum { KERNEL_OPENS_TO_EXECUTE = 0x20 }; /* __FMODE_EXEC */

/* False if the caller or the mount asks for no atime updates. */
static bool notes_read(const struct mount *m, const struct fuse_file_info *fi)
{
    return !(m->flags & (MS_RDONLY | MS_NOATIME)) && (fi->flags & O_ACCMODE) != O_WRONLY &&
           !(fi->flags & O_NOATIME);
}

/* L43: O_TRUNC clears these bits, but leaves the kernel's cached mode as it is. */
static bool may_have_setid(struct client *c, uint64_t inode)
{
    struct wire_attr attr = {.inode = inode};
    client_newest_attr(c, &attr);
    return attr.mode == 0 || (attr.mode & (S_ISUID | S_ISGID)) != 0;
}

void ops_open(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi)
{
    uint32_t flags = convert_open_flags(fi->flags);
    struct client_caller who =
        flags & OPEN_TRUNCATE ? request_caller_with_groups(req) : request_caller(req);
    struct request *r = request_new(req);
    r->inode = inode;
    r->is_direct = wants_direct(fi);
    r->truncates = (flags & OPEN_TRUNCATE) != 0;
    r->kills_setid = r->truncates && may_have_setid(r->m->client, inode);
    r->executes = (fi->flags & KERNEL_OPENS_TO_EXECUTE) != 0;
    r->notes_read = notes_read(r->m, fi);
    if (estale_take_refusal(&r->m->estale, fuse_req_ctx(req)->pid, inode))
        flags |= OPEN_NAMELESS;
    if (estale_take_retry(&r->m->estale, fuse_req_ctx(req)->pid, inode))
        flags |= OPEN_TRASHED;
    client_open(r->m->client, &who, inode, flags, on_open, r);
}

static void on_create(void *arg, int status, const struct client_opened *opened)
{
    struct request *r = arg;
    if (status != 0) {
        request_end_status(r, status);
        return;
    }
    struct mount *m = r->m;
    struct open_file *file = file_make(r, opened);
    struct fuse_file_info info = file_info(file);
    estale_note_owner(&r->m->estale, r->name, &opened->attr);
    unsigned valid_ms = client_valid_ms(r->m->client, r->parent, opened->attr.inode);
    struct fuse_entry_param entry = request_entry(r->m, &opened->attr, valid_ms);
    /* Such an entry has no name that could become stale, or be looked up again. The overlayfs of
     * Linux 6.1 keeps using it for a file that it has copied up. */
    if (client_handle_flags(opened->handle) & OPEN_NAMELESS)
        entry.entry_timeout = UINT32_MAX;
    fuse_req_t req = request_end(r);
    if (!req || fuse_reply_create(req, &entry, &info) != 0)
        ops_close_file(m, file);
}

void ops_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                struct fuse_file_info *fi)
{
    struct client_caller who = request_creator(req, mode);
    uint32_t flags = convert_open_flags(fi->flags);
    struct request *r = request_new(req);
    r->parent = parent;
    r->name = estale_name(parent, name);
    r->is_direct = wants_direct(fi);
    removers_note_create(r->m->removers, fuse_req_ctx(req)->pid, parent, name);
    if (strcmp(name, PROTOCOL_NO_NAME) == 0) {
        flags |= OPEN_NAMELESS;
        name = "";
    }
    client_create_file(r->m->client, &who, parent, slice_str(name), mode & 07777, flags, on_create,
                       r);
}

void ops_release(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi)
{
    (void)inode;
    ops_close_file(request_mount(req), open_file_of(req, fi));
    fuse_reply_err(req, 0);
}

/* ---- read ---- */

static void on_read(void *arg, int status, const struct slice *pieces, unsigned count, size_t size)
{
    const struct request *r = arg;
    bool is_wanted = r->req && !r->m->ended;
    /* L41. Also after a success: the bytes may be from after the loss. */
    if (is_wanted && client_handle_is_lost(r->file->handle))
        status = -ERR_NO_LOCKS;
    else if (is_wanted && status != 0 && r->lock_losses != client_lock_losses(r->m->client))
        status =
            -ERR_ASK_AGAIN; /* the lock filter knows whether the reader has lost a lock elsewhere */
    if (is_wanted && status == 0 && !r->is_direct && held_reads_take(arg, pieces, count, size))
        return;
    fuse_req_t req = request_end(arg);
    if (!req)
        return;
    if (status != 0) {
        fuse_reply_err(req, err_errno(status));
        return;
    }
    struct iovec iov[CLIENT_READ_PIECES_MAX];
    CHECK(count <= CLIENT_READ_PIECES_MAX);
    for (unsigned i = 0; i < count; i++)
        iov[i] = (struct iovec){
            .iov_base = (void *)(uintptr_t)pieces[i].data,
            .iov_len = pieces[i].size,
        };
    fuse_reply_iov(req, iov, (int)count);
}

static void read_direct(void *arg)
{
    struct request *r = arg;
    if (r->req && !r->m->ended) /* an interrupted request may outlive its handle */
        client_read_direct(r->file->handle, r->offset, r->size, on_read, r);
    else
        request_end_status(r, -ERR_CANCELLED);
}

void ops_read(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset,
              struct fuse_file_info *fi)
{
    if (notes_read(request_mount(req), fi))
        client_note_read(request_mount(req)->client, inode);
    struct request *r = request_new(req);
    r->file = open_file_of(req, fi);
    r->lock_losses = client_lock_losses(r->m->client);
    r->inode = inode;
    r->is_direct = fi->lock_owner != 0; /* the kernel sets it only for a direct read */
    r->offset = (uint64_t)offset;
    r->size = size;
    if (r->is_direct)
        write_backs_flush(r, read_direct);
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
        fuse_reply_write(req, size);
}

static void on_cleared(void *arg)
{
    const struct request *r = arg;
    if (!r->m->ended)
        client_cleared(r->m->client, r->inode);
    answer_write(arg);
}

/* It went past the kernel's pages. One that others have read has zeros behind the old end: it is
 * dropped before the kernel hears of the new end. */
static void drop_pages(struct request *r)
{
    struct deleg_range range = {r->offset, r->offset + r->size};
    if (!client_may_be_cached(r->m->client, r->inode, range.from, range.end)) {
        answer_write(r);
        return;
    }
    bool clears = client_begin_clearing(r->m->client, r->inode, &range);
    invalidate_ranges(r->m->invalidations, r->inode, &range, 1,
                      request_wait(r, clears ? on_cleared : answer_write, 0));
}

static void sync_file(struct request *r, client_done_fn *done)
{
    (r->syncs_times ? client_fsync : client_fdatasync)(r->file->handle, done, r);
}

static void on_synced(void *arg, int status)
{
    if (status == 0)
        drop_pages(arg);
    else
        request_end_status(arg, status);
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

/* L27: after an asynchronous direct write has failed, the kernel truncates the file to its cached
 * size. So it gets the true size first, unless the write has failed for lack of time. */
static void fail_write(struct request *r, int status)
{
    struct mount *m = r->m;
    bool is_past_pages = r->is_direct || r->is_writeback;
    r->status = status;
    if (m->ended || status == -ERR_ASK_AGAIN)
        answer_failed(r);
    else if (r->is_direct && !m->is_refusing && err_retry(status) == RETRY_NEVER)
        client_await_size(m->client, r->inode, on_size_of_failed, r);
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
    if (r->append.is_placed)
        r->offset = r->append.offset;
    bool is_moved = r->offset != believed;
    if (r->syncs && r->req) {
        r->append.is_placed = false; /* it is not done before it is on the disks */
        sync_file(r, on_synced);
    } else if (r->is_direct) {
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
    if (r->is_writeback)
        client_write_back(r->file->handle, r->offset, r->block, r->at, r->size, on_written, r);
    else if (r->appends)
        client_append(r->file->handle, &r->append, r->block, r->at, r->size, on_written, r);
    else if (r->is_direct)
        client_write_direct(r->file->handle, r->offset, r->block, r->at, r->size, on_written, r);
    else
        client_write(r->file->handle, r->offset, r->block, r->at, r->size, on_written, r);
}

/* False if the write has ended. An interrupted request may outlive its handle. */
static bool may_go_on(struct request *r, int status)
{
    if (status == 0 && (!r->req || r->m->ended))
        status = -ERR_CANCELLED;
    if (status == 0 && r->lock_losses != client_lock_losses(r->m->client))
        status = -ERR_ASK_AGAIN; /* L39 */
    if (status == 0)
        return true;
    buf_unref(r->block);
    fail_write(r, status);
    return false;
}

static void on_capability_dropped(void *arg, int status)
{
    if (may_go_on(arg, status))
        write_now(arg);
}

/* L43: only before a write through its pages does the kernel remove a program's capabilities. */
static void drop_capability(void *arg)
{
    struct request *r = arg;
    struct wire_attr attr = {.inode = r->inode};
    if (!may_go_on(r, 0))
        return;
    if (r->is_direct)
        client_newest_attr(r->m->client, &attr);
    if (!(attr.extras & ATTR_HAS_CAPABILITY)) {
        write_now(r);
        return;
    }
    struct client_caller who = request_caller(r->req);
    client_set_xattr(r->m->client, &who, r->inode, slice_str(XATTR_CAPABILITY), slice_of(NULL, 0),
                     XATTR_REMOVE, on_capability_dropped, r);
}

/* L43: a direct write leaves the kernel's cached mode as it is, and exec would go by that. */
static void on_setid_cleared(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (!may_go_on(r, status))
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
    if (!may_go_on(r, 0))
        return;
    attr.mode = r->file->mode;
    if (r->kills_setid) /* they may have been set since the open */
        client_newest_attr(r->m->client, &attr);
    if (r->kills_setid && (attr.mode & (S_ISUID | S_ISGID)) != 0) {
        struct client_caller who = request_caller_with_groups(r->req);
        struct client_setattr set = {.valid = SETATTR_KILL_SUID};
        r->file->mode = attr.mode;
        client_setattr(r->m->client, &who, r->inode, r->file->handle, &set, on_setid_cleared, r);
    } else {
        drop_capability(r);
    }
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

/* Before Linux 5.11 only direct writes have the flag. For others the kernel clears the bits itself,
 * but it goes by a mode that it may have cached before another host set them. */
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
        fuse_reply_write(req, 0);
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
        request_end_status(r, -ERR_IO); /* first, because the invalidation waits for it */
        invalidate_ranges(m->invalidations, inode, &written, 1, (struct invalidate_wait){0});
        return;
    }
    r->block = take_data(m, data, size, &r->at);
    if (r->is_direct)
        write_backs_flush(r, clear_setid);
    else if (r->is_writeback)
        clear_setid(r);
    else
        request_drop_old_end(r, clear_setid);
}

/* ---- flush, fsync, fallocate ---- */

static void on_unlocked(void *arg, int status)
{
    const struct request *r = arg;
    (void)status;
    request_end_status(arg, r->status);
}

/* close(2) by one process: what it had locked in the file is free, by whatever descriptor. */
static void on_closed(void *arg, int status)
{
    struct request *r = arg;
    r->status = status;
    client_unlock(r->flushed, LOCK_FCNTL, r->lock_owner, on_unlocked, r);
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

static void tell_allocated(void *arg)
{
    request_tell_size(arg, answer_allocated); /* L54: or the kernel zeroes from a stale size */
}

static void on_allocated(void *arg, int status)
{
    struct request *r = arg;
    if (status != 0 || r->m->ended)
        request_end_status(r, status);
    else
        request_drop_old_end(r, tell_allocated);
}

void ops_fallocate(fuse_req_t req, fuse_ino_t inode, int mode, off_t offset, off_t size,
                   struct fuse_file_info *fi)
{
    enum client_fallocate_mode how = convert_fallocate(mode);
    if (how == 0) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    if (offset < 0 || size <= 0) {
        fuse_reply_err(req, EINVAL);
        return;
    }
    struct client_caller who = request_anybody(req);
    struct request *r = request_new(req);
    r->inode = inode;
    r->offset = (uint64_t)offset + (uint64_t)size;
    client_fallocate(open_file_of(req, fi)->handle, &who, how, (uint64_t)offset, (uint64_t)size,
                     on_allocated, r);
}

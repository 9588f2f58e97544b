/* Requests that open, create and release files. Each open file gets a number, by which the kernel
 * names it, and a record in the ledger for a successor.
 *
 * An open takes these steps:
 *   1. ops_open calls the client.
 *   2. After O_TRUNC, on_open waits for the write-backs that the kernel still holds.
 *   3. invalidate_before_open makes the kernel drop attributes that may be stale.
 *   4. answer_open registers the file, and replies. */
#define _GNU_SOURCE /* O_DIRECT */
#include "fuse/ops/ops.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/api/page_cache.h"
#include "common/base/xalloc.h"
#include "fuse/ops/convert.h"
#include "fuse/ops/removers.h"
#include "fuse/ops/size_watch.h"
#include "fuse/ops/write_backs.h"
#include "fuse/process/remount.h"

#include "common/base/banned.h"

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

/* True if the descriptor must bypass the kernel's pages. That holds for two kinds of writer:
 *   - O_APPEND. The kernel would split an append at page boundaries, and cache it where it believes
 *     the end to be, although another mount may have moved the end.
 *   - O_DIRECT. After a failed write, the kernel would truncate the file to that stale end, and so
 *     cut off what other mounts have written (L27). */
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

/* The kernel may keep its cached pages at an open, because the mount invalidates them before
 * another mount can change the file. */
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
    if (!req || respond_open(req, &info) != 0)
        ops_close_file(m, file);
}

/* True for a set-id program in a snapshot, or one with capabilities, which must not be executed.
 * Its bugs may have been fixed since. The bits cannot be hidden instead, because a backup must see
 * them. */
static bool is_stale_privilege(const struct mount *m, const struct wire_attr *attr)
{
    return inode_is_snapped(attr->inode) && !(m->flags & MS_NOSUID) &&
           ((attr->mode & S_ISUID) || (attr->mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP) ||
            (attr->extras & ATTR_HAS_CAPABILITY));
}

/* Step 3, for three cases:
 *   - Another mount writes the file (is_elsewhere), and the kernel would read by its old size.
 *   - O_TRUNC may have cleared set-id bits.
 *   - A new size is on its way to the kernel, and must not arrive after this truncate. The
 *     invalidation ends after it. */
static void invalidate_before_open(void *arg)
{
    struct request *r = arg;
    const struct client_opened *opened = &r->opened;
    if (!r->m->ended && opened->is_elsewhere)
        client_attr_replaced(r->m->client, opened->attr.inode);
    if (!r->m->ended &&
        (opened->is_elsewhere || r->kills_setid || (r->truncates && r->m->sizes_under_way != 0)))
        invalidate_ranges(r->m->invalidations, opened->attr.inode, NULL, 0,
                          request_wait(r, answer_open, 0));
    else
        answer_open(r);
}

static void on_open(void *arg, int status, const struct client_opened *opened)
{
    struct request *r = arg;
    if (status == 0 && r->executes && is_stale_privilege(r->m, &opened->attr)) {
        client_release(opened->handle);
        status = -ERR_ACCESS;
    }
    if (r->truncates)
        request_note_removal(r, status);
    if (status != 0) {
        if (status == -ERR_STALE_HANDLE)
            request_note_refusal(r);
        request_end_status(r, status);
        return;
    }
    r->opened = *opened;
    /* Older write-backs must arrive while the file is empty, so that they are dropped. */
    if (r->truncates)
        write_backs_await(r, r->inode, invalidate_before_open);
    else
        invalidate_before_open(r);
}

enum { KERNEL_OPENS_TO_EXECUTE = 0x20 }; /* __FMODE_EXEC */

/* True if a read through this descriptor updates atime. */
bool ops_notes_read(const struct mount *m, const struct fuse_file_info *fi)
{
    return !(m->flags & (MS_RDONLY | MS_NOATIME)) && (fi->flags & O_ACCMODE) != O_WRONLY &&
           !(fi->flags & O_NOATIME);
}

/* True if the file has set-id bits, or its mode is unknown (0). O_TRUNC clears these bits, but
 * leaves the kernel's cached mode as it is (L43). */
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
    request_check_again(req, inode, &who);
    if (flags & (OPEN_WRITE | OPEN_TRUNCATE))
        request_mark_nfs_user(req, &who);
    struct request *r = request_new(req);
    r->inode = inode;
    r->is_direct = wants_direct(fi);
    r->truncates = (flags & OPEN_TRUNCATE) != 0;
    r->kills_setid = r->truncates && may_have_setid(r->m->client, inode);
    r->executes = (fi->flags & KERNEL_OPENS_TO_EXECUTE) != 0;
    r->notes_read = ops_notes_read(r->m, fi);
    /* After ESTALE for an unlinked file, the kernel tries once more. If it does so without a
     * lookup, the program means that very file, as through /proc/self/fd. After a lookup, the open
     * takes the file that was found, even if that is in the trash by now. */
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
    uint64_t inode = opened->attr.inode;
    unsigned valid_ms =
        r->req ? request_note_shown(r->req, inode, client_valid_ms(m->client, r->parent, inode))
               : 0;
    struct fuse_entry_param entry = request_entry(r->m, &opened->attr, valid_ms);
    /* The entry of an O_TMPFILE never expires: it has no name that could become stale, or be looked
     * up again. The overlayfs of Linux 6.1 keeps using it for a file that it has copied up. */
    if (client_handle_flags(opened->handle) & OPEN_NAMELESS)
        entry.entry_timeout = UINT32_MAX;
    fuse_req_t req = request_end(r);
    if (!req || respond_create(req, &entry, &info) != 0)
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
    r->truncates = (flags & OPEN_TRUNCATE) != 0; /* another host may have made the file */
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
    respond_error(req, 0);
}

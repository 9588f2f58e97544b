/* Requests about names and attributes. Most handlers make one call of the client, and reply with
 * its result. Four do more:
 *   - Lookup helps the kernel with a rename that races with another host's. If it finds a directory
 *     that was moved, it first invalidates the old entry. If one rename finds the same file under
 *     both names, it replies ESTALE, so that the kernel starts again.
 *   - Getattr of an open file waits for the delegation, and *pushes* the size to the kernel through
 *     the notifier, because the kernel may discard the size in a reply.
 *   - Setattr recognizes the requests by which the kernel clears set-id bits, and finds a handle
 *     where the kernel names none.
 *   - Rename first has the kernel write back the mappings of the files that it moves.
 *
 * A change that has waited here ends with -ERR_ASK_AGAIN if any lock was lost meanwhile. The lock
 * filter then checks whether its caller held that lock, and runs it again if not (L39). */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "fuse/ops/caller.h"
#include "fuse/ops/convert.h"
#include "fuse/ops/directory.h"
#include "fuse/kernel/moved.h"
#include "fuse/kernel/invalidate.h"
#include "fuse/kernel/protocol.h"
#include "fuse/ops/write_backs.h"

#include "common/base/banned.h"
#include "client/api/page_cache.h"
#include "fuse/ops/removers.h"

static bool is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

/* Records what the kernel now knows of this name: its owner, and for a directory the name itself.
 * `attr` is NULL if there is no such entry. */
static void note_name(const struct request *r, const struct wire_attr *attr)
{
    bool may_be_old = attr && r->req && request_has_old_rights(r->req, attr->inode);
    estale_note_owner(&r->m->estale, r->name, may_be_old ? NULL : attr);
    if (attr && S_ISDIR(attr->mode) && !is_dots(r->text))
        moved_put(&r->m->names, attr->inode, r->parent, r->text);
}

/* How long the kernel may cache the result of a lookup. .snap and the names in it can end without a
 * recall, so the kernel may cache such a name only if the client's cache has it. */
static unsigned entry_valid_ms(const struct request *r, int status, const struct wire_attr *attr)
{
    struct client *c = r->m->client;
    struct slice name = slice_str(r->text);
    bool is_snapshot = strcmp(r->text, SNAP_DIR) == 0 || inode_is_snap_dir(r->parent);
    if (status == -ERR_NO_ENTRY && !is_snapshot)
        return client_valid_absent_ms(c, r->parent, name);
    if (status != 0)
        return 0;
    return request_note_shown(r->req, attr->inode,
                              is_snapshot ? client_valid_name_ms(c, r->parent, name, attr->inode)
                                          : client_valid_ms(c, r->parent, attr->inode));
}

/* Replies with an entry. The kernel may also cache a negative one. */
static void on_entry(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    unsigned valid_ms = request_may_show(r) ? entry_valid_ms(r, status, attr) : 0;
    note_name(r, attr);
    fuse_req_t req = request_end(r);
    if (!req)
        return;
    if (status == 0) {
        struct fuse_entry_param entry = request_entry(request_mount(req), attr, valid_ms);
        respond_entry(req, &entry);
    } else if (valid_ms != 0) {
        respond_entry(req, &(struct fuse_entry_param){.entry_timeout = valid_ms / 1000.0});
    } else {
        respond_error(req, err_errno(status));
    }
}

/* ---- a directory that another host has moved ----
 *
 * The kernel gives a directory only one entry, and moves that entry when a lookup finds the
 * directory in another parent. During a rename it cannot get the locks for that, and returns
 * ESTALE. So the lookup first *drops* the old entry, and is then repeated. */

/* The drop needs the lock of the old parent, which the rename may hold. So the lookup waits only
 * DROP_MS. The drop then happens when the kernel has given up, before its second try. */
enum { DROP_MS = 200, RETRY_MS = 2000 };

static void on_found(void *arg, int status, const struct wire_attr *attr);

static void look_up(struct request *r)
{
    struct client_caller who = request_caller(r->req);
    client_lookup(r->m->client, &who, r->parent, slice_str(r->text), on_found, r);
}

static void look_again(void *arg)
{
    struct request *r = arg;
    if (r->req && !r->m->ended)
        look_up(r);
    else
        request_end_status(r, -ERR_CANCELLED);
}

/* True if a rename may hold the kernel's lock: one that is under way, the next of a series, or one
 * of this thread. Thread 0 is in another pid namespace, so nothing is known of it. */
static bool meets_rename(const struct request *r)
{
    pid_t thread = fuse_req_ctx(r->req)->pid;
    return r->m->renames > 0 || loop_now_ms() < r->m->renamed_ms + DROP_MS || thread == 0 ||
           estale_renaming(thread) != RENAMING_NO;
}

/* Starts the drop, once for each lookup. True if it has, and the lookup is repeated later. */
static bool drop_old_name(struct request *r, uint64_t inode)
{
    const struct moved_name *old = moved_from(&r->m->names, inode, r->parent);
    if (!old || r->has_dropped || r->m->ended || !meets_rename(r))
        return false;
    r->has_dropped = true;
    invalidate_name(r->m->invalidations, inode, old->parent, old->name, fuse_req_ctx(r->req)->pid,
                    request_wait(r, look_again, DROP_MS));
    return true;
}

/* The kernel's second try begins with lookups of the parents, without their locks. The first one
 * waits for the drop, or the rename could take the lock before the notifier has run. A rename
 * by directory descriptors looks up no parent, and holds the lock again: so the wait has a limit.
 */
static bool waits_for_drop(struct request *r)
{
    return invalidate_await_name(r->m->invalidations, fuse_req_ctx(r->req)->pid,
                                 request_wait(r, look_again, RETRY_MS));
}

/* ---- entries and attributes ---- */

/* True if a lookup has failed without an answer about the name. */
static bool is_unanswered(int status)
{
    int error = status == 0 ? 0 : err_errno(status);
    return error != 0 && error != ENOENT && error != ESTALE && error != ENOTDIR &&
           error != ENAMETOOLONG && error != EXDEV && error != EACCES && error != EPERM;
}

/* An old kernel takes any error but ENOMEM and EINTR to mean that a cached name is gone, and
 * detaches what is mounted there. Many programs would retry EINTR for ever. ENOMEM misleads, so it
 * is used only if this host or the caller's container has such mounts. */
static bool error_may_detach(const struct request *r)
{
    return r->m->kernel.detaches_on_error && r->req &&
           (caller_has_mounts_in(getpid(), r->m->device) ||
            caller_has_mounts_in(fuse_req_ctx(r->req)->pid, r->m->device));
}

/* Invalidates the file's attributes, once for each lookup, so that the kernel discards those in the
 * reply. True if it has, and the lookup is repeated later. */
static bool outdate_reply(struct request *r, uint64_t inode)
{
    if (r->is_outdated || r->m->ended || !write_backs_size_is_unsafe(r->m, inode))
        return false;
    r->is_outdated = true;
    client_attr_replaced(r->m->client, inode);
    invalidate_attributes(r->m->invalidations, inode, request_wait(r, look_again, 0));
    return true;
}

static void on_found(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (is_unanswered(status) && error_may_detach(r))
        status = -ERR_NO_MEMORY;
    if (status == 0 && r->req && !is_dots(r->text) && drop_old_name(r, attr->inode))
        return;
    if (status == 0 && r->req && outdate_reply(r, attr->inode))
        return;
    bool is_stale = status == 0 && r->req &&
                    estale_found_twice(&r->m->estale, fuse_req_ctx(r->req)->pid, r->name, attr);
    on_entry(arg, is_stale ? -ERR_STALE_HANDLE : status, is_stale ? NULL : attr);
}

/* The reply to a request that creates a name. Unlike for a lookup, ENOENT is a plain error here. */
static void on_made(void *arg, int status, const struct wire_attr *attr)
{
    if (status == 0)
        on_entry(arg, 0, attr);
    else
        request_end_status(arg, status);
}

/* The kernel may cache the entry of a new directory, but not its attributes. A job often makes a
 * directory, and then sleeps while other hosts create files there. Their recall would wait 200 ms,
 * because nothing proves that a sleeping thread has stored its attributes (L77). */
static void on_dir_made(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (status != 0) {
        request_end_status(r, status);
        return;
    }
    bulk_replies_await(r->m->loop); /* the reply will, and its time starts below */
    unsigned valid_ms = 0;
    if (request_may_show(r))
        valid_ms = client_valid_name_ms(r->m->client, r->parent, slice_str(r->text), attr->inode);
    note_name(r, attr);
    fuse_req_t req = request_end(r);
    if (!req)
        return;
    struct fuse_entry_param entry = request_entry(request_mount(req), attr, valid_ms);
    entry.attr_timeout = 0;
    respond_entry(req, &entry);
}

static struct request *request_in(fuse_req_t req, uint64_t parent, const char *name)
{
    struct request *r = request_new(req);
    r->parent = parent;
    r->name = estale_name(parent, name);
    r->text = xstrdup(name);
    return r;
}

/* Replies with attributes. After a setattr of an open file, the kernel may not cache them. Linux
 * 6.1 would do so even if an invalidation has come in between, and the size would then be stale. */
static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    const struct request *r = arg;
    struct client *c = r->m->client;
    bool is_cached =
        status == 0 && request_may_show(r) && !(r->sets_attr && client_is_open(c, attr->inode));
    fuse_req_t req = request_end(arg);
    if (!req)
        return;
    if (status == 0) {
        struct stat st = request_stat(request_mount(req), attr);
        unsigned valid_ms = is_cached ? client_valid_ms(c, 0, attr->inode) : 0;
        respond_attr(req, &st, request_note_shown(req, attr->inode, valid_ms) / 1000.0);
    } else {
        respond_error(req, err_errno(status));
    }
}

void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    estale_note_lookup(&request_mount(req)->estale, fuse_req_ctx(req)->pid);
    struct request *r = request_in(req, parent, name);
    r->m->looked_up_in = parent;
    if (!waits_for_drop(r))
        look_up(r);
}

void ops_forget(fuse_req_t req, fuse_ino_t inode, uint64_t count)
{
    (void)count; /* the kernel forgets all its lookups at once, when it drops the inode */
    ledger_drop(request_mount(req)->ledger, KEPT_ACL, inode);
    client_pages_dropped(request_mount(req)->client, inode);
    moved_forget(&request_mount(req)->names, inode);
    fuse_reply_none(req);
}

/* A program that has opened a directory calls fstat before reading it. If another host has removed
 * the directory, it appears empty and unlinked, as on a local file system. */
static void on_getattr(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    const struct wire_attr gone = {.inode = r->inode, .mode = S_IFDIR | 0555};
    if (status == -ERR_STALE_HANDLE) {
        LIST_EACH(node, &r->m->directories) {
            if (CONTAINER_OF(node, struct directory, node)->inode == r->inode) {
                on_attr(r, 0, &gone);
                return;
            }
        }
    }
    on_attr(r, status, attr);
}

static void answer_attr(void *arg)
{
    struct request *r = arg;
    struct wire_attr attr = r->opened.attr; /* a copy, because on_attr frees the request */
    if (r->m->ended)                        /* the client may be gone */
        request_end_status(r, -ERR_CANCELLED);
    else
        on_attr(r, 0, &attr);
}

static void on_size(void *arg, int status)
{
    struct request *r = arg;
    if (status != 0 || !r->req) {
        request_end_status(r, status);
        return;
    }
    client_newest_attr(r->m->client, &r->opened.attr);
    if (write_backs_size_is_unsafe(r->m,
                                   r->inode)) /* after a push, the kernel discards the reply */
        client_size_is_stale(r->m->client, r->inode);
    request_tell_size(r, answer_attr);
}

/* For an open file, the size comes last, under the delegation. That could end during a wait for the
 * other attributes. */
static void on_attr_before_size(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (status != 0 || !client_is_open(r->m->client, r->inode)) {
        on_getattr(r, status, attr);
        return;
    }
    r->opened.attr = *attr;
    client_await_size(r->m->client, r->inode, on_size, r);
}

/* The kernel sends it for fstat, for a seek, and for a read at the end of a file. The kernel must
 * have the size that a program gets, because the program may map that many bytes. */
void ops_getattr(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi)
{
    if (ops_is_getattr_of_umount(req, inode)) {
        respond_error(req, err_errno(-ERR_NOT_SUPPORTED));
        return;
    }
    struct client_caller who = request_anybody(req);
    struct request *r = request_new(req);
    (void)fi;
    r->inode = inode;
    client_getattr(r->m->client, &who, inode, on_attr_before_size, r);
}

/* A size push in flight must not arrive after the reply to a truncate. */
static void on_attr_set(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (status == -ERR_STALE_HANDLE)
        request_note_refusal(r);
    if (r->truncates)
        request_note_removal(r, status);
    if (status != 0 || !r->truncates || r->m->sizes_under_way == 0 || r->m->ended) {
        on_attr(r, status, attr);
        return;
    }
    r->opened.attr = *attr;
    invalidate_end_sizes(r->m->invalidations, r->inode, attr->size,
                         request_wait(r, answer_attr, 0));
}

/* Any handle of the inode that is open for writing, or NULL. It is for requests that a program has
 * made through a descriptor, but in which the kernel names none. */
static struct client_handle *open_for_writing(struct mount *m, uint64_t inode)
{
    LIST_EACH(node, &m->files) {
        struct client_handle *handle = CONTAINER_OF(node, struct open_file, node)->handle;
        if (client_handle_inode(handle) == inode && (client_handle_flags(handle) & OPEN_WRITE))
            return handle;
    }
    return NULL;
}

/* The same, if the file was made with O_TMPFILE. overlayfs copies a file up into such a file, and
 * truncates that without a handle. */
static struct client_handle *open_without_name(struct mount *m, uint64_t inode)
{
    struct client_handle *handle =
        client_is_open(m->client, inode) ? open_for_writing(m, inode) : NULL;
    return handle && (client_handle_flags(handle) & OPEN_NAMELESS) ? handle : NULL;
}

/* What only an owner may set, and what needs the permission to write. */
enum {
    SETATTR_OF_OWNER = SETATTR_MODE | SETATTR_UID | SETATTR_GID | SETATTR_ATIME | SETATTR_MTIME,
    SETATTR_OF_WRITER = SETATTR_SIZE | SETATTR_MTIME_NOW,
};

/* Before Linux 5.11 the kernel clears set-id bits by a chmod in the name of the writer. It passes
 * on no other chmod of a user who does not own the file. */
static bool is_chmod_for_writer(struct mount *m, uint64_t inode, const struct client_caller *who,
                                const struct client_setattr *set)
{
    const uint32_t others = 07777 & ~(uint32_t)(S_ISUID | S_ISGID);
    struct wire_attr attr = {.inode = inode};
    if (m->kernel.flags_set_id || (set->valid & SETATTR_OF_OWNER) != SETATTR_MODE || who->uid == 0)
        return false;
    client_newest_attr(m->client, &attr);
    return S_ISREG(attr.mode) && attr.uid != who->uid && !(set->mode & S_ISUID) &&
           (set->mode & others) == (attr.mode & others);
}

static void set_times_now(void *arg)
{
    struct request *r = arg;
    if (request_end_if_over(r))
        return;
    if (r->lock_losses != client_lock_losses(r->m->client)) {
        request_end_status(r, -ERR_ASK_AGAIN);
        return;
    }
    struct client_caller who = request_owner(r->req, r->inode);
    client_setattr(r->m->client, &who, r->inode, NULL, &r->set, on_attr_set, r);
}

void ops_setattr(fuse_req_t req, fuse_ino_t inode, struct stat *st, int to_set,
                 struct fuse_file_info *fi)
{
    struct mount *m = request_mount(req);
    struct client_setattr set = convert_setattr(st, to_set);
    struct client_caller who =
        set.valid & SETATTR_OF_OWNER ? request_owner(req, inode) : request_caller_with_groups(req);
    struct client_handle *handle = fi ? open_file_of(req, fi)->handle : NULL;
    bool is_for_writer = is_chmod_for_writer(m, inode, &who, &set);
    if (is_for_writer)
        set.valid &= ~(uint32_t)SETATTR_MODE;
    /* With a setattr that sets nothing, the kernel announces a write that takes the set-id bits
     * away. It also sends one for root, but only for capabilities, which it removes itself. */
    bool is_announced = set.valid == 0 && who.uid != 0;
    if (is_announced) /* the kernel has checked nothing: any user's chown(-1, -1) looks the same */
        who.flags = 0;
    if (!handle && !(set.valid & SETATTR_OF_OWNER) && (set.valid & SETATTR_OF_WRITER))
        request_check_again(req, inode, &who);
    request_mark_nfs_user(req, &who);
    if (is_announced || is_for_writer || protocol_setattr_kills_setid(m->request, m->request_size))
        set.valid |= SETATTR_KILL_SUID;
    /* A refusal shows that this is the kernel's repeat after ESTALE, without a new lookup. The
     * program then means an unlinked file that it has open, as through /proc/self/fd. */
    if (is_announced || estale_take_refusal(&m->estale, fuse_req_ctx(req)->pid, inode))
        handle = open_for_writing(m, inode);
    else if (!handle && (set.valid & SETATTR_SIZE))
        handle = open_without_name(m, inode);
    struct request *r = request_new(req);
    r->inode = inode;
    r->sets_attr = true;
    r->truncates = (set.valid & SETATTR_SIZE) != 0;
    if (handle || r->truncates || !(set.valid & SETATTR_MTIME) ||
        !barriers_have_file(&m->barriers, inode)) {
        client_setattr(m->client, &who, inode, handle, &set, on_attr_set, r);
        return;
    }
    /* A new mtime waits for the write-backs that munmap has started, or they would replace it. */
    r->set = set;
    r->lock_losses = client_lock_losses(m->client);
    write_backs_await(r, inode, set_times_now);
}

static void on_link_target(void *arg, int status, struct slice target)
{
    fuse_req_t req = request_end(arg);
    if (!req)
        return;
    if (status == 0)
        respond_data(req, (const char *)target.data, target.size);
    else
        respond_error(req, err_errno(status));
}

void ops_readlink(fuse_req_t req, fuse_ino_t inode)
{
    struct client_caller who = request_anybody(req);
    client_readlink(request_mount(req)->client, &who, inode, on_link_target, request_new(req));
}

void ops_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev)
{
    struct client_caller who = request_creator(req, mode);
    client_mknod(request_mount(req)->client, &who, parent, slice_str(name), mode, (uint32_t)rdev,
                 on_made, request_in(req, parent, name));
}

void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct client_caller who = request_caller(req);
    client_mkdir(request_mount(req)->client, &who, parent, slice_str(name), mode, on_dir_made,
                 request_in(req, parent, name));
}

/* Returns `flag` if the kernel has checked this removal against a file of another user; else 0.
 * Without the flag, the leader applies the rule of sticky directories itself, because the name may
 * lead to another file by now (L31). */
static uint8_t saw_foreign(fuse_req_t req, const struct client_caller *who, uint64_t parent,
                           const char *name, uint8_t flag)
{
    bool is_foreign =
        estale_is_foreign(&request_mount(req)->estale, estale_name(parent, name), who->uid);
    return (who->flags & CALLER_CHECKED) && is_foreign ? flag : 0;
}

/* The caller of a request that takes this name away. */
static struct client_caller remover_of(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct client_caller who = request_caller(req);
    who.flags |= saw_foreign(req, &who, parent, name, CALLER_SAW_FOREIGN);
    who.removal = removers_find(request_mount(req)->removers, request_mount(req)->ledger,
                                fuse_req_ctx(req)->pid, parent, name);
    return who;
}

static struct request *removal_in(fuse_req_t req, fuse_ino_t parent)
{
    struct request *r = request_new(req);
    r->old_parent = parent;
    return r;
}

void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct client_caller who = remover_of(req, parent, name);
    client_unlink(request_mount(req)->client, &who, parent, slice_str(name), request_on_attr_done,
                  removal_in(req, parent));
}

void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct client_caller who = remover_of(req, parent, name);
    client_rmdir(request_mount(req)->client, &who, parent, slice_str(name), request_on_attr_done,
                 removal_in(req, parent));
}

void ops_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    struct client_caller who = request_caller(req);
    client_symlink(request_mount(req)->client, &who, parent, slice_str(name), slice_str(target),
                   on_made, request_in(req, parent, name));
}

static void on_renamed(void *arg, int status, const struct wire_attr *attr)
{
    struct mount *m = ((struct request *)arg)->m;
    m->renames--;
    m->renamed_ms = loop_now_ms();
    if (status == 0)
        note_name(arg, attr);
    request_end_status(arg, status);
}

static void rename_now(void *arg)
{
    struct request *r = arg;
    const char *name = r->old_text;
    if (request_end_if_over(r))
        return;
    if (r->lock_losses != client_lock_losses(r->m->client)) {
        request_end_status(r, -ERR_ASK_AGAIN);
        return;
    }
    struct client_caller who = remover_of(r->req, r->old_parent, name);
    who.removal.id &= ~(uint64_t)REMOVAL_OF_SCRATCH; /* the replaced file is no scratch file */
    who.flags |= saw_foreign(r->req, &who, r->parent, r->text, CALLER_SAW_FOREIGN_NEW);
    if (r->rename_flags & RENAME_FLAG_EXCHANGE)
        moved_forget(&r->m->names, moved_find(&r->m->names, r->parent, r->text));
    r->m->renames++;
    client_rename(r->m->client, &who, r->old_parent, slice_str(name), r->parent, slice_str(r->text),
                  r->rename_flags, on_renamed, r);
}

/* If the file that a lookup has found may be mapped for writing, has the kernel write its pages
 * back. Then calls then(r). A failed lookup is ignored, because the rename reports the error
 * itself. */
static void flush_found(struct request *r, int status, const struct wire_attr *attr, loop_fn *then)
{
    r->file = status == 0 && !r->m->ended ? write_backs_find_mappable(r->m, attr->inode) : NULL;
    if (!r->file) {
        then(r);
        return;
    }
    r->inode = attr->inode;
    write_backs_flush(r, (struct deleg_range){0, INT64_MAX}, then);
}

static void on_target_found(void *arg, int status, const struct wire_attr *attr)
{
    flush_found(arg, status, attr, rename_now);
}

/* An exchange moves two files. */
static void flush_target(void *arg)
{
    struct request *r = arg;
    if (request_end_if_over(r))
        return;
    struct client_caller who = request_caller(r->req);
    client_lookup(r->m->client, &who, r->parent, slice_str(r->text), on_target_found, r);
}

static void on_source_found(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    flush_found(r, status, attr,
                r->rename_flags & RENAME_FLAG_EXCHANGE ? flush_target : rename_now);
}

/* A rename syncs the file that it moves (D43). That must include the stores of its mappings. */
void ops_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                const char *new_name, unsigned flags)
{
    if (flags & ~(unsigned)RENAME_FLAGS) {
        respond_error(req, EINVAL);
        return;
    }
    struct request *r = request_in(req, new_parent, new_name);
    r->old_parent = parent;
    r->old_text = xstrdup(name);
    r->rename_flags = flags;
    r->lock_losses = client_lock_losses(r->m->client);
    if (r->m->mappable_count == 0) {
        rename_now(r);
        return;
    }
    struct client_caller who = request_caller(req);
    client_lookup(r->m->client, &who, parent, slice_str(name), on_source_found, r);
}

void ops_link(fuse_req_t req, fuse_ino_t inode, fuse_ino_t new_parent, const char *new_name)
{
    struct client_caller who = request_caller(req);
    request_mark_nfs_user(req, &who);
    client_link(request_mount(req)->client, &who, inode, new_parent, slice_str(new_name), on_made,
                request_in(req, new_parent, new_name));
}

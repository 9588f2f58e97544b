/* The operations on names: lookup and getattr, the creation of entries, their removal, and the last
 * step of a put. Each has a client_ function that sends the request, and a finish_ function that
 * updates the cache from the reply and runs the callback.
 *
 * A query is answered from the cache if that has a lease. A change is first offered to
 * write-behind, and most changes then to dir_deleg_first. If one of these returns true, it has
 * taken over the call. Otherwise the change goes to the leader.
 *
 * The cache stores a reply as valid only if its `leased_at` is not 0. A reply about an inode that
 * other clients are changing may still lease some of its parts (enum leased_parts). */
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"
#include "common/wire/cookie.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/file/deleg_driver.h"
#include "client/ops/dir_deleg.h"
#include "client/ops/write_behind.h"

#include "client/core/clock.h"
#include "client/file/attr.h"
#include "client/file/file.h"
#include "client/ops/ops.h"

#include "common/base/banned.h"

/* ---- lookup, getattr ---- */

static bool answer_from_cache(struct client *c, uint64_t inode, client_attr_fn *done, void *arg)
{
    const struct wire_attr *known = client_known_attr(c, inode);
    if (!known)
        return false;
    struct wire_attr attr = *known;
    file_overlay(c, &attr);
    c->counters.attr_hits++;
    done(arg, 0, &attr);
    return true;
}

/* A directory that other clients keep changing has no lease, but its *rights* may have one: its
 * mode and its owner. A path walk needs no more. The kernel may not cache this reply
 * (client_valid_ms), so a stat asks again for the times. */
static bool answer_from_rights(struct client *c, uint64_t inode, client_attr_fn *done, void *arg)
{
    const struct wire_attr *known = attr_cache_rights(&c->cache, inode, client_lease_ms());
    if (!known || !client_is_mount(c))
        return false;
    struct wire_attr attr = *known;
    done(arg, 0, &attr);
    return true;
}

static uint64_t found_key(uint64_t parent, struct slice name)
{
    return parent + cookie_first(name) / COOKIE_COLLISIONS_MAX;
}

/* Caches the name and the rights from a lookup's reply, each by its own lease. Sets op->leased_at
 * for the attributes, which the caller caches. */
static void keep_found(struct meta_op *op, const struct msg_meta_entry_r *entry)
{
    struct attr_cache *cache = &op->c->cache;
    uint64_t name_leased_at = meta_leased_at(op, entry->leased & LEASED_PARENT);
    if (op->parent == 0) /* "." and ".." are not cached */
        return;
    uint64_t key = found_key(op->parent, op->name);
    op->c->found[key % FOUND_SLOTS] = (struct client_found){key, entry->attr.inode};
    if (name_leased_at != 0)
        attr_cache_lease(cache, op->parent);
    /* The cache notes the parent only of an inode that it has. Write-behind finds the depth of a
     * directory by these parents. */
    if (S_ISDIR(entry->attr.mode) && !write_behind_is_newer(op, entry->attr.inode))
        attr_cache_put(cache, &entry->attr, 0);
    attr_cache_name_put(cache, op->parent, op->name, entry->attr.inode,
                        entry->leased & LEASED_NO_NAME ? 0 : name_leased_at);
    attr_cache_found(cache, op->parent);
    if ((entry->leased & LEASED_RIGHTS) && !write_behind_is_newer(op, entry->attr.inode))
        attr_cache_rights_put(cache, &entry->attr, meta_leased_at(op, true));
    op->leased_at = meta_leased_at(op, entry->leased & LEASED_INODE);
}

static void finish_lookup(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status == 0)
        keep_found(op, &entry);
    else if (status == -ERR_NO_ENTRY)
        attr_cache_name_put(&op->c->cache, op->parent, op->name, 0, op->leased_at);
    /* If the reply lacks a queued change of the inode, a getattr finds the newer attributes. */
    if (status == 0 && write_behind_is_newer(op, entry.attr.inode))
        client_getattr(op->c, &(struct client_caller){0}, entry.attr.inode, op->fn.attr, op->arg);
    else if (status == 0)
        meta_answer_attr(op, &entry.attr);
    else
        op->fn.attr(op->arg, status, NULL);
}

void client_lookup(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, client_attr_fn *done, void *arg)
{
    uint64_t inode = 0;
    if (name.size > NAME_LENGTH_MAX) {
        done(arg, -ERR_NAME_TOO_LONG, NULL);
        return;
    }
    if (parent == ROOT_INODE && slice_equal(name, slice_str("..")))
        name = slice_str("."); /* a client never leaves the root of its export (S23) */
    bool is_uncached = slice_equal(name, slice_str(".")) || slice_equal(name, slice_str(".."));
    enum name_found found =
        is_uncached ? NAME_UNKNOWN
                    : attr_cache_name(&c->cache, parent, name, client_lease_ms(), &inode);
    if (found == NAME_ABSENT) {
        c->counters.name_hits++;
        done(arg, -ERR_NO_ENTRY, NULL);
        return;
    }
    if (found == NAME_KNOWN &&
        (answer_from_cache(c, inode, done, arg) || answer_from_rights(c, inode, done, arg))) {
        c->counters.name_hits++;
        return;
    }
    struct meta_op *op = meta_op_new_named(c, finish_lookup, arg, name, slice_of(NULL, 0));
    op->fn.attr = done;
    op->parent = is_uncached ? 0 : parent;
    op->call.is_by_handle = is_uncached;
    encode_meta_lookup(
        &op->call.body,
        &(struct msg_meta_lookup){.caller = meta_caller(who), .parent = parent, .name = name});
    /* Repeated misses prefetch the directory's listing. It is requested first, so that it arrives
     * before the program's next lookup. */
    if (!is_uncached && !inode_is_snap_dir(parent))
        meta_guess_list(c, parent);
    meta_op_start(op, META_READ, MSG_meta_lookup);
}

static void finish_getattr(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    const struct wire_attr *last = attr_cache_last(&op->c->cache, op->inode);
    if (status == 0) {
        meta_answer_attr(op, &entry.attr);
    } else if (status == -ERR_STALE_HANDLE && last && last->nlink == 0 && !S_ISREG(last->mode)) {
        /* This client has removed the inode, and a program still has a descriptor. The inode no
         * longer changes. (Another client may have had a file open and changed it.) */
        struct wire_attr attr = *last;
        op->fn.attr(op->arg, 0, &attr);
    } else {
        op->fn.attr(op->arg, status, NULL);
    }
}

void client_getattr(struct client *c, const struct client_caller *who, uint64_t inode,
                    client_attr_fn *done, void *arg)
{
    if (answer_from_cache(c, inode, done, arg))
        return;
    struct meta_op *op = meta_op_new(c, finish_getattr, arg);
    op->fn.attr = done;
    op->inode = inode;
    encode_meta_getattr(&op->call.body,
                        &(struct msg_meta_getattr){.caller = meta_caller(who), .inode = inode});
    meta_op_start(op, META_READ, MSG_meta_getattr);
}

/* ---- new entries ---- */

/* An entry now leads to the inode of this reply. */
static void finish_made(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status != 0) {
        op->fn.attr(op->arg, status, NULL);
        return;
    }
    if (S_ISDIR(entry.attr.mode)) /* as in keep_found */
        attr_cache_put(&c->cache, &entry.attr, 0);
    attr_cache_name_put(&c->cache, op->parent, op->name, entry.attr.inode, op->leased_at);
    attr_cache_touch_dir(&c->cache, op->parent, &entry.attr, S_ISDIR(entry.attr.mode) ? 1 : 0);
    op->leased_at = meta_leased_at(op, entry.leased & LEASED_INODE);
    if (S_ISDIR(entry.attr.mode)) {
        file_absorb(c, &entry.attr, op->leased_at);
        attr_cache_is_new(&c->cache, entry.attr.inode, op->leased_at);
    }
    meta_answer_attr(op, &entry.attr);
}

/* A change of one directory entry. A caller that creates no entry replaces `finish`. */
static struct meta_op *entry_op_new(struct client *c, uint64_t parent, struct slice name,
                                    client_attr_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new_named(c, finish_made, arg, name, slice_of(NULL, 0));
    op->fn.attr = done;
    op->parent = parent;
    return op;
}

/* If the name is too long, runs the callback with that error, and returns true. */
bool name_refuse_long(struct slice name, client_attr_fn *done, void *arg)
{
    if (name.size <= NAME_LENGTH_MAX)
        return false;
    done(arg, -ERR_NAME_TOO_LONG, NULL);
    return true;
}

void client_mknod(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, uint32_t mode, uint32_t rdev, client_attr_fn *done, void *arg)
{
    if (name_refuse_long(name, done, arg))
        return;
    struct meta_op *op = entry_op_new(c, parent, name, done, arg);
    encode_meta_mknod(&op->call.body, &(struct msg_meta_mknod){.caller = meta_caller(who),
                                                               .parent = parent,
                                                               .name = name,
                                                               .mode = mode,
                                                               .rdev = rdev,
                                                               .umask = who->umask});
    meta_op_start(op, META_CHANGE, MSG_meta_mknod);
}

void client_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, uint32_t mode, client_attr_fn *done, void *arg)
{
    if (name_refuse_long(name, done, arg) ||
        write_behind_mkdir(c, who, parent, name, mode, done, arg) ||
        dir_deleg_first(
            c, who,
            &(struct change){MSG_meta_mkdir, parent, name, .mode = mode, .done = done, .arg = arg}))
        return;
    struct meta_op *op = entry_op_new(c, parent, name, done, arg);
    encode_meta_mkdir(&op->call.body,
                      &(struct msg_meta_mkdir){.caller = meta_caller(who),
                                               .parent = parent,
                                               .name = name,
                                               .mode = mode,
                                               .umask = who->umask,
                                               .number = write_behind_number(c, parent)});
    meta_op_start(op, META_CHANGE, MSG_meta_mkdir);
}

void client_symlink(struct client *c, const struct client_caller *who, uint64_t parent,
                    struct slice name, struct slice link_target, client_attr_fn *done, void *arg)
{
    if (name_refuse_long(name, done, arg))
        return;
    if (link_target.size > LINK_TARGET_MAX) {
        done(arg, -ERR_NAME_TOO_LONG, NULL);
        return;
    }
    if (write_behind_symlink(c, who, parent, name, link_target, done, arg) ||
        dir_deleg_first(c, who,
                        &(struct change){MSG_meta_symlink, parent, name, .new_name = link_target,
                                         .done = done, .arg = arg}))
        return;
    struct meta_op *op = entry_op_new(c, parent, name, done, arg);
    encode_meta_symlink(&op->call.body, &(struct msg_meta_symlink){.caller = meta_caller(who),
                                                                   .parent = parent,
                                                                   .name = name,
                                                                   .link_target = link_target});
    meta_op_start(op, META_CHANGE, MSG_meta_symlink);
}

static void send_link(void *take_op, int status)
{
    if (status != 0)
        meta_op_fail(take_op, status);
    else
        meta_op_start(take_op, META_CHANGE, MSG_meta_link);
}

/* A file without a name counts for no quota, so the leader checks its size when it gets a name. If
 * the cluster has quotas (pause.epoch is not 0), such a file is therefore flushed first. */
void client_link(struct client *c, const struct client_caller *who, uint64_t inode, uint64_t parent,
                 struct slice name, client_attr_fn *done, void *arg)
{
    if (name_refuse_long(name, done, arg) ||
        write_behind_link(c, who, inode, parent, name, done, arg))
        return;
    struct meta_op *op = entry_op_new(c, parent, name, done, arg);
    op->inode = inode;
    encode_meta_link(&op->call.body, &(struct msg_meta_link){.caller = meta_caller(who),
                                                             .inode = inode,
                                                             .parent = parent,
                                                             .name = name});
    struct client_file *f = file_find(c, inode);
    if (f && f->attr.nlink == 0 && c->pause.epoch != 0)
        file_data_flush(f, FLUSH_CLOSE, client_deadline(c), send_link, op);
    else
        send_link(op, 0);
}

/* ---- removing entries ---- */

/* Updates the cache after the inode has lost its last name. A regular file that is not open here is
 * forgotten, with its delegation. Any other inode keeps its attributes, because a program may still
 * query it: the client has no handle for a directory, a pipe or O_PATH. */
void name_note_removed(const struct meta_op *op, const struct wire_attr *attr)
{
    struct client *c = op->c;
    struct wire_attr last = *attr;
    if (S_ISREG(attr->mode)) {
        if (attr->nlink == 0 && !file_find(c, attr->inode)) {
            attr_cache_drop(&c->cache, attr->inode);
            delegs_removed(c, attr->inode, attr->inode == op->inode);
        }
        return;
    }
    last.nlink = 0;
    attr_cache_put(&c->cache, &last, op->leased_at);
}

static void finish_removed(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status != 0) {
        op->fn.attr(op->arg, status, NULL);
        return;
    }
    bool is_dir = S_ISDIR(entry.attr.mode);
    attr_cache_name_put(&c->cache, op->parent, op->name, 0, op->leased_at);
    attr_cache_touch_dir(&c->cache, op->parent, &entry.attr, is_dir ? -1 : 0);
    meta_answer_attr(op, &entry.attr);
    if (is_dir || entry.attr.nlink == 0)
        name_note_removed(op, &entry.attr);
}

/* Returns the entry's inode if it is known and not open here; else 0. A removal names it as
 * `closed`, so that the leader need not keep the file for this client.
 *
 * A busy directory has no lease, so the kernel's last lookup must do. If the name leads to another
 * file by now, this one is still closed, and the leader ignores it. */
uint64_t name_closed_file(struct client *c, uint64_t parent, struct slice name)
{
    uint64_t inode = 0, key = found_key(parent, name);
    const struct client_found *last = &c->found[key % FOUND_SLOTS];
    if (attr_cache_name(&c->cache, parent, name, client_lease_ms(), &inode) != NAME_KNOWN)
        inode = last->key == key ? last->inode : 0;
    return inode != 0 && !file_find(c, inode) ? inode : 0;
}

void client_unlink(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, client_attr_fn *done, void *arg)
{
    if (name_refuse_long(name, done, arg) ||
        write_behind_remove(c, who, parent, name, false, done, arg) ||
        dir_deleg_first(c, who,
                        &(struct change){MSG_meta_unlink, parent, name, .done = done, .arg = arg}))
        return;
    struct meta_op *op = entry_op_new(c, parent, name, done, arg);
    op->finish = finish_removed;
    op->inode = name_closed_file(c, parent, name);
    const struct client_removal *by = &who->removal;
    encode_meta_unlink(&op->call.body,
                       &(struct msg_meta_unlink){.caller = meta_caller(who),
                                                 .parent = parent,
                                                 .name = name,
                                                 .closed = op->inode,
                                                 .removal = by->id,
                                                 .program = slice_str(by->program)});
    meta_op_start(op, META_CHANGE, MSG_meta_unlink);
}

void client_rmdir(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, client_attr_fn *done, void *arg)
{
    if (name_refuse_long(name, done, arg) ||
        write_behind_remove(c, who, parent, name, true, done, arg))
        return;
    struct meta_op *op = entry_op_new(c, parent, name, done, arg);
    op->finish = finish_removed;
    const struct client_removal *by = &who->removal;
    encode_meta_rmdir(&op->call.body, &(struct msg_meta_rmdir){.caller = meta_caller(who),
                                                               .parent = parent,
                                                               .name = name,
                                                               .removal = by->id,
                                                               .program = slice_str(by->program)});
    meta_op_start(op, META_CHANGE, MSG_meta_rmdir);
}

/* ---- put ---- */

/* The new file is not leased, so the cache does not get it. */
static void finish_put(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct msg_meta_rename_r r;
    status = meta_renamed(reply, status, &r);
    if (status != 0) {
        op->fn.attr(op->arg, status, NULL);
        return;
    }
    attr_cache_name_put(&c->cache, op->parent, op->name, r.moved.inode, op->leased_at);
    attr_cache_touch_dir(&c->cache, op->parent, &r.moved, 0);
    if (r.replaced.inode != 0) {
        file_absorb(c, &r.replaced, op->leased_at);
        if (r.replaced.nlink == 0)
            name_note_removed(op, &r.replaced);
    }
    op->fn.attr(op->arg, 0, &r.moved);
}

/* Has the leader create a file whose bytes are already on the chunkservers. `m` says where they
 * are. The reserved inode number belongs to the session, so the request ends with it. */
void meta_send_put(struct client *c, const struct client_put *file, struct msg_meta_put m,
                   client_attr_fn *done, void *arg)
{
    struct meta_op *op = entry_op_new(c, file->parent, file->name, done, arg);
    op->finish = finish_put;
    op->inode = name_closed_file(c, file->parent, file->name);
    op->call.ends_with_session = true;
    const struct client_removal *by = &file->who->removal;
    encode_meta_put(&op->call.body, &(struct msg_meta_put){.caller = meta_caller(file->who),
                                                           .parent = file->parent,
                                                           .name = file->name,
                                                           .number = m.number,
                                                           .mode = file->mode,
                                                           .uid = file->uid,
                                                           .gid = file->gid,
                                                           .atime_ns = file->atime_ns,
                                                           .mtime_ns = file->mtime_ns,
                                                           .size = file->size,
                                                           .layout = file->layout,
                                                           .epoch = m.epoch,
                                                           .bundle = m.bundle,
                                                           .bundle_block = m.bundle_block,
                                                           .bundle_blocks = m.bundle_blocks,
                                                           .closed = op->inode,
                                                           .removal = by->id,
                                                           .program = slice_str(by->program)});
    meta_op_start(op, META_CHANGE, MSG_meta_put);
}

/* Attributes in the requests and replies of files that may be open. */
#include "client/file/attr.h"

#include "client/file/file.h"

#include "common/base/banned.h"

void meta_answer_attr(struct meta_op *op, const struct wire_attr *attr)
{
    struct client *c = op->c;
    file_absorb(c, attr, op->leased_at);
    const struct wire_attr *last = attr_cache_last(&c->cache, attr->inode);
    struct wire_attr newest = last ? *last : *attr;
    file_overlay(c, &newest);
    op->fn.attr(op->arg, 0, &newest);
}

/* A truncate or a new generation that succeeds has also frozen the file's chunks for any earlier
 * snapshot, so the file is writable in the snapshot epoch of the request. */
static void finish_setattr(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status != 0) {
        op->fn.attr(op->arg, status, NULL);
        return;
    }
    if (op->file && (op->flags & SETATTR_SIZE) != 0)
        chunk_map_cut(file_map(op->file), entry.attr.size);
    if (op->file && (op->flags & (SETATTR_SIZE | SETATTR_GENERATION)))
        file_note_writable(op->file, op->snapshot_epoch);
    meta_answer_attr(op, &entry.attr);
}

void file_send_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                       struct client_file *file, const struct client_setattr *set, bool by_handle,
                       uint64_t deadline_ms, client_attr_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_setattr, arg);
    op->fn.attr = done;
    op->inode = inode;
    op->flags = set->valid;
    op->snapshot_epoch = c->pause.snapshot_epoch;
    op->file = file ? file_hold(file) : NULL;
    encode_meta_setattr(&op->call.body, &(struct msg_meta_setattr){.caller = meta_caller(who),
                                                                   .inode = inode,
                                                                   .valid = set->valid,
                                                                   .mode = set->mode,
                                                                   .uid = set->uid,
                                                                   .gid = set->gid,
                                                                   .size = set->size,
                                                                   .atime_ns = set->atime_ns,
                                                                   .mtime_ns = set->mtime_ns,
                                                                   .by_handle = by_handle});
    op->call.deadline_ms = deadline_ms;
    if (set->valid == SETATTR_GENERATION) {
        op->call.passed_place = file_passed_place(file);
        op->call.stands_alone = true;
    }
    /* A new size or generation needs the delegation. In the next session another mount may have
     * that, and would keep writing by its old chunk map (L40). */
    op->call.ends_with_session =
        (set->valid & (SETATTR_SIZE | SETATTR_GENERATION)) && client_is_mount(c);
    meta_op_start(op, META_CHANGE, MSG_meta_setattr);
}

void file_set_size(struct client_file *f, const struct client_caller *who, uint64_t size,
                   bool by_handle, uint64_t deadline_ms, client_attr_fn *done, void *arg)
{
    struct client_setattr set = {.valid = SETATTR_SIZE, .size = size};
    file_send_setattr(f->c, who, f->inode, f, &set, by_handle, deadline_ms, done, arg);
}

void file_renew(struct client_file *f, const struct client_caller *who, bool by_handle,
                uint64_t deadline_ms, client_attr_fn *done, void *arg)
{
    struct client_setattr set = {.valid = SETATTR_GENERATION};
    file_send_setattr(f->c, who, f->inode, f, &set, by_handle, deadline_ms, done, arg);
}

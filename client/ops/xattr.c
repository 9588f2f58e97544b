/* Extended attributes. A file's attributes say which kinds it has, so most queries need no rpc. */
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include <stdlib.h>

#include "client/ops/write_behind.h"

#include "client/core/clock.h"
#include "client/file/file.h"

#include "common/base/banned.h"

/* ---- reading ---- */

static void finish_xattrs(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_xattrs_r r = {.xattrs = {.count = 0}};
    struct client_xattr *list = NULL;
    struct rec_xattr x;
    unsigned count = 0;
    if (status == 0 && reply->code != MSG_meta_xattrs_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_xattrs_r(reply->body, &r);
    if (status == 0 && r.xattrs.count != 0) {
        list = xcalloc(r.xattrs.count, sizeof *list);
        while (rec_xattr_next(&r.xattrs.raw, &x))
            list[count++] = (struct client_xattr){.name = x.name, .value = x.value};
    }
    op->fn.xattrs(op->arg, status, list, count);
    free(list);
}

void client_xattrs(struct client *c, const struct client_caller *who, uint64_t inode,
                   client_xattrs_fn *done, void *arg)
{
    const struct wire_attr *known = client_known_attr(c, inode);
    if (known && known->extras == 0) {
        c->counters.attr_hits++;
        done(arg, 0, NULL, 0);
        return;
    }
    struct meta_op *op = meta_op_new(c, finish_xattrs, arg);
    op->fn.xattrs = done;
    op->inode = inode;
    encode_meta_xattrs(&op->call.body,
                       &(struct msg_meta_xattrs){.caller = meta_caller(who), .inode = inode});
    meta_op_start(op, META_READ, MSG_meta_xattrs);
}

/* ---- setting ---- */

static void finish_set(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status == 0)
        file_absorb(op->c, &entry.attr, op->leased_at);
    op->fn.done(op->arg, status);
}

static void on_flushed(void *arg, int status)
{
    if (status == 0)
        meta_op_start(arg, META_CHANGE, MSG_meta_set_xattr);
    else
        meta_op_fail(arg, status);
}

void client_set_xattr(struct client *c, const struct client_caller *who, uint64_t inode,
                      struct slice name, struct slice value, uint32_t flags, client_done_fn *done,
                      void *arg)
{
    if (name.size > XATTR_NAME_LENGTH_MAX || value.size > XATTR_VALUE_MAX) {
        done(arg, -ERR_RANGE);
        return;
    }
    if (write_behind_set_acl(c, who, inode, name, value, flags)) {
        done(arg, 0);
        return;
    }
    struct client_file *f = file_find(c, inode);
    struct meta_op *op = meta_op_new(c, finish_set, arg);
    op->fn.done = done;
    op->inode = inode;
    encode_meta_set_xattr(&op->call.body,
                          &(struct msg_meta_set_xattr){.caller = meta_caller(who),
                                                       .inode = inode,
                                                       .name = name,
                                                       .value = value,
                                                       .flags = flags,
                                                       .by_handle = f && file_may_write(f)});
    /* Writing takes the capabilities of a program away, also a commit of what was written before.
     */
    if (f && f->dirty && slice_equal(name, slice_str(XATTR_CAPABILITY))) {
        op->file = file_hold(f);
        op->call.deadline_ms = client_deadline(c);
        file_data_flush(f, FLUSH_CLOSE, op->call.deadline_ms, on_flushed, op);
    } else {
        meta_op_start(op, META_CHANGE, MSG_meta_set_xattr);
    }
}

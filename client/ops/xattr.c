/* Extended attributes. A file's attributes say which kinds it has, and the metadata lease covers
 * their values. So most queries need no rpc. */
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include <stdlib.h>

#include "client/ops/write_behind.h"

#include "client/core/clock.h"
#include "client/file/file.h"

#include "common/base/banned.h"

enum { AHEAD_MAX = 64 }; /* files of a listing whose attributes are fetched together */

/* ---- reading ---- */

static void tell_list(struct slice encoded, client_xattrs_fn *done, void *arg)
{
    struct rec_xattr x;
    unsigned count = 0;
    for (struct slice rest = encoded; rec_xattr_next(&rest, &x);)
        count++;
    struct client_xattr *list = xcalloc(count + 1, sizeof *list);
    for (unsigned i = 0; rec_xattr_next(&encoded, &x); i++)
        list[i] = (struct client_xattr){.name = x.name, .value = x.value};
    done(arg, 0, list, count);
    free(list);
}

static void finish_xattrs(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_xattrs_r r;
    if (status == 0 && reply->code != MSG_meta_xattrs_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_xattrs_r(reply->body, &r);
    if (status == 0 && (op->flags & CALLER_CHECKED))
        attr_cache_xattrs_put(&op->c->cache, op->inode, r.xattrs.raw, op->leased_at);
    if (op->fn.xattrs && status == 0)
        tell_list(r.xattrs.raw, op->fn.xattrs, op->arg);
    else if (op->fn.xattrs)
        op->fn.xattrs(op->arg, status, NULL, 0);
}

/* `done` NULL: only for the cache. */
static void fetch(struct client *c, const struct client_caller *who, uint64_t inode,
                  client_xattrs_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_xattrs, arg);
    op->fn.xattrs = done;
    op->inode = inode;
    op->flags = who->flags;
    encode_meta_xattrs(&op->call.body,
                       &(struct msg_meta_xattrs){.caller = meta_caller(who), .inode = inode});
    meta_op_start(op, META_READ, MSG_meta_xattrs);
}

/* Prefetches the lists of the inodes that follow this one in a listing, because Samba reads an
 * attribute of each listed name in turn. readdir.c has chained these inodes. Each link is cleared
 * here, so it is followed only once. */
static void fetch_ahead(struct client *c, const struct client_caller *who, uint64_t inode)
{
    struct slice known;
    for (unsigned n = 0; n < AHEAD_MAX; n++) {
        inode = attr_cache_swap_next(&c->cache, inode, 0);
        if (!client_known_attr(c, inode))
            return;
        if (!attr_cache_xattrs(&c->cache, inode, client_lease_ms(), &known))
            fetch(c, who, inode, NULL, NULL);
    }
}

/* The cache has whole lists. So it serves only callers that the kernel has checked: from the others
 * the leader hides what they may not read. */
void client_xattrs(struct client *c, const struct client_caller *who, uint64_t inode,
                   client_xattrs_fn *done, void *arg)
{
    struct slice known;
    bool sees_all = (who->flags & CALLER_CHECKED) != 0;
    if (attr_cache_xattrs(&c->cache, inode, client_lease_ms(), &known) &&
        (sees_all || known.size == 0)) {
        c->counters.attr_hits++;
        tell_list(known, done, arg);
        return;
    }
    if (sees_all)
        fetch_ahead(c, who, inode);
    fetch(c, who, inode, done, arg);
}

/* ---- setting ---- */

static void finish_set(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    attr_cache_xattrs_put(&op->c->cache, op->inode, slice_of(NULL, 0), 0);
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
    if (write_behind_set_acl(c, who, inode, name, value, flags) ||
        write_behind_set_xattr(c, who, inode, name, value, flags)) {
        done(arg, 0);
        return;
    }
    /* Storing a list without a lease drops the cached one. finish_set does so again. */
    attr_cache_xattrs_put(&c->cache, inode, slice_of(NULL, 0), 0);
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
    /* A write removes a file's capabilities, and the leader does that at the commit. So earlier
     * writes are committed first, or they would remove the new capabilities. */
    if (f && f->dirty && slice_equal(name, slice_str(XATTR_CAPABILITY))) {
        op->file = file_hold(f);
        op->call.deadline_ms = client_deadline(c);
        file_data_flush(f, FLUSH_CLOSE, op->call.deadline_ms, on_flushed, op);
    } else {
        meta_op_start(op, META_CHANGE, MSG_meta_set_xattr);
    }
}

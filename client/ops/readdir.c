/* Queries that leave nothing in an open file: readlink and readdir. */
#include "client/core/meta_op.h"

#include <stdlib.h>
#include <string.h>

#include "client/ops/open_ahead.h"
#include "client/ops/write_behind.h"

#include "client/core/clock.h"
#include "client/file/file.h"
#include "client/ops/ops.h"

#include "common/base/banned.h"

/* ---- readlink ---- */

static void finish_readlink(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_readlink_r r = {0};
    if (status == 0 && reply->code != MSG_meta_readlink_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_readlink_r(reply->body, &r);
    op->fn.link_target(op->arg, status, status == 0 ? r.link_target : slice_of(NULL, 0));
}

void client_readlink(struct client *c, const struct client_caller *who, uint64_t inode,
                     client_link_target_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_readlink, arg);
    op->fn.link_target = done;
    encode_meta_readlink(&op->call.body,
                         &(struct msg_meta_readlink){.caller = meta_caller(who), .inode = inode});
    meta_op_start(op, META_READ, MSG_meta_readlink);
}

/* ---- readdir ---- */

/* S43: a program would take any other name for a path. */
static bool is_one_name(struct slice name)
{
    return name.size > 0 && name.size <= NAME_LENGTH_MAX && !memchr(name.data, '/', name.size) &&
           !memchr(name.data, 0, name.size) && !slice_equal(name, slice_str(".")) &&
           !slice_equal(name, slice_str(".."));
}

static int decode_entries(struct meta_op *op, const struct msg_meta_readdir_r *r,
                          struct client_dirent *entries)
{
    struct client *c = op->c;
    struct slice cursor = r->entries.raw;
    struct rec_dirent record;
    uint64_t with_xattrs = 0;
    for (unsigned i = 0; i < r->entries.count; i++) {
        if (!rec_dirent_next(&cursor, &record) || record.attr.inode == 0 ||
            !is_one_name(record.name))
            return -ERR_PROTOCOL;
        const struct wire_attr *newer = NULL;
        if (!write_behind_is_newer(op, record.attr.inode))
            file_absorb(c, &record.attr, op->leased_at);
        else if ((newer = attr_cache_last(&c->cache, record.attr.inode)) != NULL)
            record.attr = *newer;
        attr_cache_name_put(&c->cache, op->parent, record.name, record.attr.inode, op->leased_at);
        if (record.attr.extras != 0) {
            (void)attr_cache_swap_next(&c->cache, with_xattrs, record.attr.inode);
            with_xattrs = record.attr.inode;
        }
        entries[i] = (struct client_dirent){
            .cookie = record.cookie,
            .name = record.name,
            .attr = record.attr,
        };
        file_overlay(c, &entries[i].attr);
    }
    return 0;
}

static void finish_readdir(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_readdir_r r = {0};
    struct client_dirent *entries = NULL;
    if (status == 0 && reply->code != MSG_meta_readdir_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_readdir_r(reply->body, &r);
    if (status == 0 && r.entries.count != 0) {
        entries = calloc(r.entries.count, sizeof *entries);
        status = entries ? decode_entries(op, &r, entries) : -ERR_NO_MEMORY;
    }
    if (op->fn.readdir && status == 0)
        open_ahead_listed(op->c, op->parent, entries, r.entries.count);
    if (!op->fn.readdir) /* a guess; one that is refused is not made again */
        attr_cache_guessed(&op->c->cache, op->parent,
                           status == 0 && entries ? entries[r.entries.count - 1].cookie : 0,
                           status != 0 || r.end);
    else if (status == 0)
        op->fn.readdir(op->arg, 0, entries, r.entries.count, r.end != 0);
    else
        op->fn.readdir(op->arg, status, NULL, 0, false);
    free(entries);
}

void client_readdir(struct client *c, const struct client_caller *who, uint64_t inode,
                    uint64_t cookie, uint32_t bytes_max, client_readdir_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_readdir, arg);
    op->fn.readdir = done;
    op->parent = inode;
    encode_meta_readdir(&op->call.body, &(struct msg_meta_readdir){.caller = meta_caller(who),
                                                                   .inode = inode,
                                                                   .cookie = cookie,
                                                                   .bytes_max = bytes_max});
    meta_op_start(op, META_READ, MSG_meta_readdir);
}

void meta_guess_list(struct client *c, uint64_t dir)
{
    struct msg_meta_readdir m = {.inode = dir, .is_guess = 1};
    m.bytes_max = attr_cache_guess(&c->cache, dir, client_lease_ms(), &m.cookie);
    if (m.bytes_max == 0)
        return;
    struct meta_op *op = meta_op_new(c, finish_readdir, NULL);
    op->parent = dir;
    encode_meta_readdir(&op->call.body, &m);
    meta_op_start(op, META_READ, MSG_meta_readdir);
}

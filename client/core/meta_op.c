/* What all operations on metadata share: the request, its reply, and what the cache learns from
 * them. The file ends with three operations that do not use the cache: usage, statfs and raw calls.
 *
 * An operation fills in a struct meta_op, and calls meta_op_start. For a change, that marks the
 * inode and the names as unknown in the cache. When the reply arrives, on_call updates the
 * directories, and calls the operation's `finish` function.
 *
 * The cache counts its local changes; that count is its *moment*. A request notes the moment in
 * `asked_at`. If the reply has a lease, `leased_at` gets that value, and the cache can tell whether
 * a local change has made the reply stale. A `leased_at` of 0 means that the reply has no lease. */
#include "client/core/meta_op.h"

#include <stdlib.h>
#include <string.h>

#include "client/api/page_cache.h"
#include "common/base/xalloc.h"
#include "common/wire/owners.h"

#include "client/core/clock.h"
#include "client/core/upcalls.h"

#include "common/base/banned.h"

struct meta_op *meta_op_new_named(struct client *c, meta_finish_fn *finish, void *arg,
                                  struct slice name, struct slice new_name)
{
    CHECK_OBJ(c, CLIENT_MAGIC);
    struct meta_op *op = xcalloc(1, sizeof *op + name.size + new_name.size);
    op->c = c;
    op->call.lock_losses = c->lock_losses;
    op->finish = finish;
    op->arg = arg;
    if (name.size != 0)
        memcpy(op->text, name.data, name.size);
    if (new_name.size != 0)
        memcpy(op->text + name.size, new_name.data, new_name.size);
    op->name = slice_of(op->text, name.size);
    op->new_name = slice_of(op->text + name.size, new_name.size);
    return op;
}

struct meta_op *meta_op_new(struct client *c, meta_finish_fn *finish, void *arg)
{
    return meta_op_new_named(c, finish, arg, slice_of(NULL, 0), slice_of(NULL, 0));
}

/* Call it before sending a change. Other clients may see the change first, so what it touches is
 * unknown until the reply. Its directories keep their attributes, because a path walk needs their
 * mode. */
static void change_name(struct client *c, uint64_t parent, struct slice name)
{
    uint64_t inode = 0;
    if (parent == 0)
        return;
    if (attr_cache_name(&c->cache, parent, name, client_lease_ms(), &inode) == NAME_KNOWN)
        attr_cache_change(&c->cache, inode);
    attr_cache_name_change(&c->cache, parent, name);
}

/* Applies a reply to a directory of the request. If the change may have happened and the reply has
 * no lease, the entry and the directory's times and link count are unknown. */
static void answer_dir(struct meta_op *op, uint64_t dir, struct slice name, bool may_have_changed)
{
    struct attr_cache *cache = &op->c->cache;
    if (dir != 0 && op->leased_at != 0)
        attr_cache_lease(cache, dir);
    else if (dir != 0 && may_have_changed) {
        attr_cache_change_times(cache, dir);
        attr_cache_name_put(cache, dir, name, 0, 0);
    }
}

void meta_op_free(struct meta_op *op)
{
    if (op->file)
        file_drop(op->file);
    free(op);
}

static void on_call(struct meta_call *call, int status, struct rpc_reply *reply)
{
    struct meta_op *op = CONTAINER_OF(call, struct meta_op, call);
    struct client *c = op->c;
    bool is_refused = reply && reply->is_remote && reply->status != 0;
    bool is_leased = reply && reply->is_leased && op->c->session.leased != 0 && !call->passed_place;
    op->leased_at = is_leased ? op->asked_at : 0;
    answer_dir(op, op->parent, op->name, call->kind == META_CHANGE && !is_refused);
    answer_dir(op, op->new_parent, op->new_name, call->kind == META_CHANGE && !is_refused);
    op->finish(op, status, reply);
    meta_op_free(op);
    opens_resume(c);
}

uint64_t meta_leased_at(const struct meta_op *op, bool has_part)
{
    return has_part && op->c->session.leased != 0 ? op->asked_at : op->leased_at;
}

/* True if one of these changes may remove the inode's last name, and reports the inode as
 * closed. */
static bool removes(struct list *calls, uint64_t inode)
{
    LIST_EACH_OF(struct meta_call, call, calls, node) {
        bool may_remove = call->code == MSG_meta_unlink || call->code == MSG_meta_rename ||
                          call->code == MSG_meta_put;
        if (may_remove && CONTAINER_OF(call, struct meta_op, call)->inode == inode)
            return true;
    }
    return false;
}

bool meta_is_removing(struct client *c, uint64_t inode)
{
    return removes(&c->calls.started[META_CHANGE], inode) ||
           removes(&c->calls.queued[META_CHANGE], inode);
}

static bool changes_entries(struct list *calls, uint64_t dir)
{
    LIST_EACH_OF(struct meta_call, call, calls, node) {
        const struct meta_op *op = CONTAINER_OF(call, struct meta_op, call);
        if (op->parent == dir || op->new_parent == dir)
            return true;
    }
    return false;
}

bool meta_is_changing(struct client *c, uint64_t dir)
{
    return changes_entries(&c->calls.started[META_CHANGE], dir) ||
           changes_entries(&c->calls.queued[META_CHANGE], dir);
}

/* The kernel locks the directory during a removal or rename, so there is only one such request. A
 * try without a reply may wait in the socket, or at the leader. A reset ends it in both places. */
void client_caller_died(struct client *c, uint64_t parent)
{
    c->lock_losses++;
    LIST_EACH_OF(struct meta_call, call, &c->calls.started[META_CHANGE], node) {
        bool takes_name = call->code == MSG_meta_unlink || call->code == MSG_meta_rmdir ||
                          call->code == MSG_meta_rename;
        if (takes_name && CONTAINER_OF(call, struct meta_op, call)->parent == parent) {
            bool is_sent = call->op.state == OP_SENT;
            meta_call_cancel(call);
            if (is_sent)
                rpc_leader_reset(c->leader, "had a change of a process that was killed");
            return;
        }
    }
}

void meta_op_fail(struct meta_op *op, int status)
{
    bytes_release(&op->call.body);
    on_call(&op->call, status, NULL);
}

void meta_op_start(struct meta_op *op, enum meta_call_kind kind, uint16_t code)
{
    struct client *c = op->c;
    if (kind == META_CHANGE) {
        if (op->inode != 0)
            attr_cache_change(&c->cache, op->inode);
        change_name(c, op->parent, op->name);
        change_name(c, op->new_parent, op->new_name);
    }
    op->asked_at = c->cache.moment;
    op->reclaims = c->session.reclaims;
    op->private_from = c->behind.from;
    op->private_next = c->behind.next;
    meta_call_start(&op->call, c, kind, code, on_call);
}

struct wire_caller meta_caller(const struct client_caller *who)
{
    return (struct wire_caller){
        .uid = who->uid,
        .gid = who->gid,
        .groups = slice_of(who->groups, who->group_count * sizeof *who->groups),
        .flags = who->flags,
    };
}

int meta_entry(const struct rpc_reply *reply, int status, struct msg_meta_entry_r *ret_entry)
{
    if (status != 0)
        return status;
    if (reply->code != MSG_meta_entry_r)
        return -ERR_PROTOCOL;
    status = decode_meta_entry_r(reply->body, ret_entry);
    return status == 0 && ret_entry->attr.inode == 0 ? -ERR_PROTOCOL : status;
}

int meta_renamed(const struct rpc_reply *reply, int status, struct msg_meta_rename_r *ret_r)
{
    if (status == 0 && reply->code != MSG_meta_rename_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_rename_r(reply->body, ret_r);
    return status == 0 && ret_r->moved.inode == 0 ? -ERR_PROTOCOL : status;
}

/* ---- usage, statfs, raw calls ---- */

static void finish_usage(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_usage_r r;
    if (status == 0)
        status =
            reply->code == MSG_meta_usage_r ? decode_meta_usage_r(reply->body, &r) : -ERR_PROTOCOL;
    if (status == 0)
        *op->ret_usage =
            (struct client_usage){r.bytes, r.files, r.dirs, r.has_stored != 0, r.stored_bytes};
    op->fn.done(op->arg, status);
}

/* Asks for the sums below an inode. */
void client_usage(struct client *c, const struct client_caller *who, uint64_t inode,
                  struct client_usage *ret_usage, client_done_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_usage, arg);
    op->fn.done = done;
    op->ret_usage = ret_usage;
    encode_meta_usage(&op->call.body,
                      &(struct msg_meta_usage){.caller = meta_caller(who), .inode = inode});
    meta_op_start(op, META_READ, MSG_meta_usage);
}

static void finish_statfs(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_statfs_r r = {0};
    if (status == 0 && reply->code != MSG_meta_statfs_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_statfs_r(reply->body, &r);
    struct client_statfs answer = {
        .bytes_total = r.bytes_total,
        .bytes_free = r.bytes_free,
        .file_count = r.file_count,
        .files_free = r.files_free,
        .age_ms = r.age_ms,
    };
    struct wire_in rooms = wire_in_of(r.rooms);
    LAYOUT_EACH(layout)
        (void)get_u64(&rooms, &answer.room[layout_index(layout)]); /* the list may end early */
    op->fn.statfs(op->arg, status, status == 0 ? &answer : NULL);
}

static void send_statfs(void *take_op, int status)
{
    if (status != 0)
        meta_op_fail(take_op, status);
    else
        meta_op_start(take_op, META_PLAIN, MSG_meta_statfs);
}

/* Asks for the space that is available at an inode. `who` may be NULL. */
void client_statfs(struct client *c, const struct client_caller *who, uint64_t inode,
                   client_statfs_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_statfs, arg);
    op->fn.statfs = done;
    encode_meta_statfs(
        &op->call.body,
        &(struct msg_meta_statfs){.inode = inode,
                                  .ownership = who ? ownership_of(who->uid, who->gid) : 0});
    /* With quotas (an epoch other than 0), the answer depends on the inode. The leader does not
     * know a new private inode until the write-behind queue is sent. */
    if (c->pause.epoch != 0 && inode_is_made_here(c, inode))
        client_sync(c, send_statfs, op);
    else
        send_statfs(op, 0);
}

static void finish_leader_call(struct meta_op *op, int status, struct rpc_reply *reply)
{
    if (reply && status == 0)
        op->fn.reply(op->arg, 0, reply->code, reply->body, "");
    else
        op->fn.reply(op->arg, status, 0, slice_of(NULL, 0),
                     reply ? reply->detail : err_text(status));
}

/* Sends an encoded request that has no caller, and passes the reply on undecoded. */
void client_leader_call(struct client *c, uint16_t code, struct slice body, client_reply_fn *done,
                        void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_leader_call, arg);
    op->fn.reply = done;
    bytes_append(&op->call.body, body.data, body.size);
    meta_op_start(op, META_PLAIN, code);
}

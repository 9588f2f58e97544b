/* Passes requests about the trash and quotas on to the leader, in the name of a caller. A program
 * encodes the request itself, and sends it through a mount. The request begins with a caller and
 * with the *top*, the directory that it concerns. The program is not trusted, so both are replaced
 * by the true ones. */
#include "client/core/meta_op.h"
#include "common/wire/prim.h"

#include "common/base/banned.h"

static void finish(struct meta_op *op, int status, struct rpc_reply *reply)
{
    if (reply && status == 0)
        op->fn.reply(op->arg, 0, reply->code, reply->body, "");
    else
        op->fn.reply(op->arg, status, 0, slice_of(NULL, 0), reply ? reply->detail : "");
}

/* The write-behind queue is sent, so the reply will show what this client has just changed.
 * op->flags has the request's code. */
static void on_synced(void *arg, int status)
{
    struct meta_op *op = arg;
    if (status == 0)
        meta_op_start(op, META_READ, (uint16_t)op->flags);
    else
        meta_op_fail(op, status);
}

bool client_trash_only_reads(uint16_t code)
{
    return code == MSG_trash_list || code == MSG_trash_dir || code == MSG_meta_usage ||
           code == MSG_quota_near;
}

void client_trash(struct client *c, const struct client_caller *who, uint64_t top, uint16_t code,
                  struct slice body, client_reply_fn *done, void *arg)
{
    bool is_change = code == MSG_trash_restore || code == MSG_trash_purge || code == MSG_trash_set;
    struct wire_in in = wire_in_of(body);
    struct wire_caller claimed;
    uint64_t claimed_top;
    /* Any other request is refused, because a program could send it with the mount's rights
     * (T3). */
    if ((!is_change && !client_trash_only_reads(code)) || !get_caller(&in, &claimed) ||
        !get_u64(&in, &claimed_top)) {
        done(arg, -ERR_INVALID, 0, slice_of(NULL, 0), "");
        return;
    }
    struct meta_op *op = meta_op_new(c, finish, arg);
    op->fn.reply = done;
    put_caller(&op->call.body, meta_caller(who));
    put_u64(&op->call.body, top);
    bytes_append(&op->call.body, in.at, (size_t)(in.end - in.at));
    op->flags = code;
    if (!is_change && code != MSG_trash_dir)
        client_sync(c, on_synced, op);
    else
        meta_op_start(op, is_change ? META_CHANGE : META_READ, code);
}

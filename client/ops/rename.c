/* A rename, from the call to its end. The functions stand in the order of its steps:
 *
 *   1. If the rename cannot replace a file, go to step 5.
 *   2. Find the inode that moves. If it has no unsynced writes, go to step 5. If the write-behind
 *      queue has its sync, queue the rename behind that, and end.
 *   3. Look the new name up. If it is free, go to step 5.
 *   4. Sync the file that moves. An exchange then repeats steps 2 to 4 for its other file.
 *   5. Submit the rename: to write-behind if all is private, and else to the leader.
 *   6. Update the cache from the leader's reply.
 *   7. End. But if the leader has asked for a sync, go back to step 2, once.
 *
 * Steps 2 to 4 are for editors and `sed -i`. They call no fsync, and rely on finding the old or the
 * new contents after a power cut, as with ext4's auto_da_alloc (D43).
 *
 * The mount knows only its own unsynced writes. For those of other mounts the leader refuses the
 * first try with ERR_UNSYNCED. The second try trusts no cache, syncs the whole file, and cannot be
 * refused in that way, so that a busy writer does not hold the rename up. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/core/clock.h"
#include "client/core/loss_bits.h"
#include "client/core/meta_op.h"
#include "client/file/attr.h"
#include "client/file/deleg_driver.h"
#include "client/file/file.h"
#include "client/ops/dir_deleg.h"
#include "client/ops/ops.h"
#include "client/ops/write_behind.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* A rename that may replace a file, from step 2 to step 7. */
struct rename {
    struct client *c;
    struct client_caller who;
    struct rename_args args; /* its names are in `names` */
    uint64_t deadline_ms;
    uint64_t lock_losses, queue_losses; /* of the client, at the call */
    client_attr_fn *done;
    void *arg;
    bool is_second_try;       /* the leader has asked for a sync */
    bool is_at_other;         /* an exchange has come to its second file */
    uint64_t source;          /* the inode that moves */
    struct client_file *file; /* of the source, a reference; or NULL */
    uint8_t names[];
};

static void find_source(struct rename *r);
static client_attr_fn on_source_found;
static void check_source(struct rename *r);
static void find_new_name(struct rename *r);
static client_attr_fn on_new_name_found;
static void open_source(struct rename *r);
static client_done_fn sync_source, on_synced;
static void on_query_failed(struct rename *r, int status);
static void end_sync(struct rename *r, int status);
static meta_finish_fn on_reply;
static client_attr_fn end_try;

static enum name_found find_cached(struct client *c, uint64_t parent, struct slice name,
                                   uint64_t *ret_inode)
{
    return attr_cache_name(&c->cache, parent, name, client_lease_ms(), ret_inode);
}

/* ---- 1. Can it replace a file? ---- */

/* Only the quick tests, which need no message. */
static bool may_replace(struct client *c, const struct rename_args *args)
{
    uint64_t replaced;
    return args->name.size != 0 && args->new_name.size != 0 &&
           !(args->flags & RENAME_FLAG_NOREPLACE) &&
           find_cached(c, args->new_parent, args->new_name, &replaced) != NAME_ABSENT;
}

void client_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint64_t new_parent, struct slice new_name, uint32_t flags,
                   client_attr_fn *done, void *arg)
{
    const struct rename_args args = {parent, new_parent, name, new_name, flags, false};
    if (!may_replace(c, &args)) {
        rename_submit(c, who, &args, done, arg);
        return;
    }
    struct rename *r = xmalloc(sizeof *r + name.size + new_name.size);
    *r = (struct rename){.c = c,
                         .who = caller_keep(who),
                         .args = args,
                         .deadline_ms = client_deadline(c),
                         .lock_losses = c->lock_losses,
                         .queue_losses = c->queue.losses,
                         .done = done,
                         .arg = arg};
    r->args.name.data = memcpy(r->names, name.data, name.size);
    r->args.new_name.data = memcpy(r->names + name.size, new_name.data, new_name.size);
    find_source(r);
}

/* ---- 2. Find the inode that moves ---- */

static bool may_have_unsynced(const struct client *c)
{
    const struct client_inodes *all = &c->inodes;
    return all->file_count + all->error_count + all->loss_bits.count != 0;
}

static void find_source(struct rename *r)
{
    struct client *c = r->c;
    uint64_t parent = r->is_at_other ? r->args.new_parent : r->args.parent;
    struct slice name = r->is_at_other ? r->args.new_name : r->args.name;
    /* A loss bit may be that of a directory, and only a lookup tells the type. */
    if (!r->is_second_try && find_cached(c, parent, name, &r->source) == NAME_KNOWN &&
        !loss_bits_is_lost(c, r->source))
        check_source(r);
    else if (r->is_second_try || may_have_unsynced(c))
        client_lookup(c, &r->who, parent, name, on_source_found, r);
    else
        end_sync(r, 0);
}

static void on_source_found(void *arg, int status, const struct wire_attr *attr)
{
    struct rename *r = arg;
    if (status != 0) {
        on_query_failed(r, status);
        return;
    }
    r->source = attr->inode;
    if (S_ISREG(attr->mode))
        check_source(r);
    else
        end_sync(r, 0);
}

/* A loss that no sync has reported. It fails the rename, and stays for that sync. */
static int unreported_loss(const struct rename *r)
{
    return client_inode_error(r->c, r->source);
}

/* Ties the queued rename to the file's sync: if that fails, the rename is taken back. Write-behind
 * calls this at once, so the rename is still the last entry of the queue. */
static void on_queued_behind_sync(void *arg, int status, const struct wire_attr *attr)
{
    const struct rename *r = arg;
    flush_hold_queue(file_find(r->c, r->source), write_behind_take_back_rename);
    end_try(arg, status, attr);
}

/* If the write-behind queue already has the file's synced commit, or a place for it, queues the
 * rename behind that, and returns true. The leader then never has the rename before the bytes are
 * on the disks (D63). This is only for the first try of a plain rename, if no data or lock was
 * lost, and if the name still leads to that file. */
static bool queue_behind_sync(struct rename *r)
{
    const struct rename_args *a = &r->args;
    const struct client_file *f = file_find(r->c, r->source);
    uint64_t source;
    return !r->is_second_try && a->flags == 0 && f && flush_is_queued(f) &&
           unreported_loss(r) == 0 && r->lock_losses == r->c->lock_losses &&
           r->queue_losses == r->c->queue.losses &&
           find_cached(r->c, a->parent, a->name, &source) == NAME_KNOWN && source == r->source &&
           write_behind_rename(r->c, &r->who, a->parent, a->name, a->new_parent, a->new_name,
                               on_queued_behind_sync, r);
}

static void check_source(struct rename *r)
{
    if (queue_behind_sync(r))
        return;
    if (r->is_second_try || file_may_be_unsynced(r->c, r->source) || unreported_loss(r) != 0)
        find_new_name(r);
    else
        end_sync(r, 0);
}

/* ---- 3. Look the new name up ---- */

static void find_new_name(struct rename *r)
{
    uint64_t replaced;
    if (r->is_second_try ||
        find_cached(r->c, r->args.new_parent, r->args.new_name, &replaced) == NAME_KNOWN)
        open_source(r);
    else
        client_lookup(r->c, &r->who, r->args.new_parent, r->args.new_name, on_new_name_found, r);
}

static void on_new_name_found(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    if (status == 0)
        open_source(arg);
    else
        on_query_failed(arg, status);
}

/* ---- 4. Sync the file that moves ---- */

/* The sync needs the file's chunk map. */
static void open_source(struct rename *r)
{
    CHECK(!r->file);
    r->file = file_get(r->c, r->source);
    if (!r->is_second_try && (chunk_map_is_loaded(file_map(r->file)) || delegs_reopen(r->file)))
        sync_source(r, 0);
    else
        file_refresh(r->file, r->deadline_ms, sync_source, r);
}

static void sync_source(void *arg, int map_status)
{
    struct rename *r = arg;
    if (map_status == 0)
        file_data_flush(r->file, FLUSH_FDATASYNC, r->deadline_ms, on_synced, r);
    else
        on_query_failed(r, map_status);
}

static void on_synced(void *arg, int status)
{
    end_sync(arg, status != 0 ? status : unreported_loss(arg));
}

/* A lookup or the request for the chunk map has failed. If the leader has refused it, the rename
 * needs no sync: either its new name is free, or it gets an error of its own. */
static void on_query_failed(struct rename *r, int status)
{
    bool is_refused = status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE ||
                      status == -ERR_ACCESS || status == -ERR_NOT_DIR ||
                      status == -ERR_NAME_TOO_LONG;
    end_sync(r, is_refused ? 0 : status);
}

/* Every path through steps 2 to 4 ends here. Status 0: the file is synced, or needs no sync. */
static void end_sync(struct rename *r, int status)
{
    bool is_exchange = (r->args.flags & RENAME_FLAG_EXCHANGE) != 0;
    if (r->file)
        file_drop(r->file);
    r->file = NULL;
    if (r->lock_losses != r->c->lock_losses) /* L39: the program may have lost a lock meanwhile */
        status = -ERR_ASK_AGAIN;
    if (r->queue_losses != r->c->queue.losses) /* L8: it may build on a change that is lost */
        status = -ERR_IO;
    if (status != 0) {
        end_try(r, status, NULL);
    } else if (is_exchange && !r->is_at_other) {
        r->is_at_other = true;
        find_source(r);
    } else {
        r->args.if_synced = !r->is_second_try;
        rename_submit(r->c, &r->who, &r->args, end_try, r);
    }
}

/* ---- 5. Submit it ---- */

static void send_to_leader(struct client *c, const struct client_caller *who,
                           const struct rename_args *args, client_attr_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new_named(c, on_reply, arg, args->name, args->new_name);
    op->fn.attr = done;
    op->parent = args->parent;
    op->new_parent = args->new_parent;
    op->flags = args->flags;
    op->inode = name_closed_file(c, args->new_parent, args->new_name);
    const struct client_removal *by = &who->removal;
    encode_meta_rename(&op->call.body,
                       &(struct msg_meta_rename){.caller = meta_caller(who),
                                                 .parent = args->parent,
                                                 .name = args->name,
                                                 .new_parent = args->new_parent,
                                                 .new_name = args->new_name,
                                                 .flags = args->flags,
                                                 .if_synced = args->if_synced,
                                                 .closed = op->inode,
                                                 .removal = by->id,
                                                 .program = slice_str(by->program)});
    meta_op_start(op, META_CHANGE, MSG_meta_rename);
}

/* Write-behind answers at once, and the leader gets the rename later, in a batch. If that only
 * lacks a directory delegation, the rename waits for one, and then comes here again. */
void rename_submit(struct client *c, const struct client_caller *who,
                   const struct rename_args *args, client_attr_fn *done, void *arg)
{
    bool is_plain = args->flags == 0;
    if (name_refuse_long(args->name, done, arg) || name_refuse_long(args->new_name, done, arg))
        return;
    if (is_plain && write_behind_rename(c, who, args->parent, args->name, args->new_parent,
                                        args->new_name, done, arg))
        return;
    if (is_plain &&
        dir_deleg_first(c, who,
                        &(struct change){MSG_meta_rename, args->parent, args->name,
                                         args->new_parent, args->new_name,
                                         .if_synced = args->if_synced, .done = done, .arg = arg}))
        return;
    send_to_leader(c, who, args, done, arg);
}

/* ---- 6. Update the cache from the leader's reply ---- */

/* The links that this inode adds to its parent: 1 for a directory. */
static int link_change(const struct wire_attr *attr)
{
    return attr->inode != 0 && S_ISDIR(attr->mode) ? 1 : 0;
}

static void update_cache(struct meta_op *op, const struct msg_meta_rename_r *r)
{
    struct client *c = op->c;
    bool exchange = (op->flags & RENAME_FLAG_EXCHANGE) != 0;
    bool replaced = r->replaced.inode != 0;
    int moved = link_change(&r->moved), other = link_change(&r->replaced);
    /* What the old name leads to is unknown in two cases. Renaming or exchanging two links of one
     * inode does nothing, so both may have stayed. And the reply does not describe a whiteout. */
    bool is_known = replaced || r->moved.nlink == 1 || moved;
    if (is_known && !(op->flags & RENAME_FLAG_WHITEOUT))
        attr_cache_name_put(&c->cache, op->parent, op->name, exchange ? r->replaced.inode : 0,
                            op->leased_at);
    attr_cache_name_put(&c->cache, op->new_parent, op->new_name, r->moved.inode, op->leased_at);
    if (op->parent == op->new_parent) {
        attr_cache_touch_dir(&c->cache, op->parent, &r->moved, exchange ? 0 : -other);
    } else {
        attr_cache_touch_dir(&c->cache, op->parent, &r->moved, exchange ? other - moved : -moved);
        attr_cache_touch_dir(&c->cache, op->new_parent, &r->moved, moved - other);
    }
    if (replaced) {
        file_absorb(c, &r->replaced, op->leased_at);
        if (!exchange && (S_ISDIR(r->replaced.mode) || r->replaced.nlink == 0))
            name_note_removed(op, &r->replaced);
    }
}

static void on_reply(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_rename_r r;
    status = meta_renamed(reply, status, &r);
    if (status != 0) {
        op->fn.attr(op->arg, status, NULL);
        return;
    }
    update_cache(op, &r);
    meta_answer_attr(op, &r.moved);
}

/* ---- 7. End, or try again ---- */

static void end_try(void *arg, int status, const struct wire_attr *attr)
{
    struct rename *r = arg;
    CHECK(!r->file);
    if (status == -ERR_UNSYNCED && !r->is_second_try) {
        r->is_second_try = true;
        r->is_at_other = false;
        find_source(r);
        return;
    }
    r->done(r->arg, status, attr);
    caller_release(&r->who);
    free(r);
}

/* Open, create and release of files.
 *
 * An open is a struct opening, which passes these steps:
 *   1. Wait while this client removes the file, or reports its close to the leader (start_open).
 *   2. If the mount still has the file's delegation, reopen the file without a message, and go to
 *      step 4. Otherwise ask the leader.
 *   3. Take the attributes, the chunk map and the delegation from the reply (opened). Fetch the
 *      chunk map if the reply has only a part of it.
 *   4. Wait until the mount's delegation allows the open.
 *   5. Truncate the file, for O_TRUNC.
 *   6. Make the handle, and run the callback.
 * opening_continue does steps 4 to 6. Each wait ends in a new call of it, as does each error.
 *
 * A create is first offered to write-behind, possibly after a wait for a directory delegation.
 * Otherwise it goes to the leader, and its reply continues at step 3. A *nameless* create is one
 * with O_TMPFILE. */
#include "client/core/kept.h"
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "client/file/map_load.h"
#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "client/ops/open_ahead.h"
#include "client/ops/dir_deleg.h"
#include "client/ops/write_behind.h"

#include "client/core/clock.h"
#include "client/ops/ops.h"

#include "common/base/banned.h"

/* ---- open ---- */

/* One open or create, from the call to the handle. */
struct opening {
    struct list node; /* in c->opens_waiting */
    struct client *c;
    struct client_file *file; /* a reference; NULL until a create has its reply */
    struct client_caller who; /* a copy, from caller_keep */
    uint32_t flags;
    bool may_write; /* counted in writes_pending of the file */
    bool truncate;  /* step 5 is still to do: the leader's open does not truncate */
    /* The leader knows that the file is open here. False if a keep-alive has listed the open files
     * while the create was in flight, because that list lacks the new file. */
    bool is_counted;
    uint64_t deadline_ms;
    uint64_t lock_losses; /* the client's count of lost locks, at the start */
    struct client_opened opened;
    client_open_fn *done;
    void *arg;
};

static struct opening *opening_new(struct client *c, const struct client_caller *who,
                                   uint32_t flags, client_open_fn *done, void *arg)
{
    struct opening *o = xcalloc(1, sizeof *o);
    o->c = c;
    o->who = caller_keep(who);
    o->flags = flags;
    o->may_write = (flags & (OPEN_WRITE | OPEN_TRUNCATE)) != 0;
    o->deadline_ms = client_deadline(c);
    o->lock_losses = c->lock_losses;
    o->done = done;
    o->arg = arg;
    o->is_counted = true;
    list_init(&o->node);
    return o;
}

static void on_truncated(void *arg, int status, const struct wire_attr *attr);
static void opening_continue(struct opening *o, int status);

static void on_deleg(void *arg, int status)
{
    opening_continue(arg, status);
}

static void opening_continue(struct opening *o, int status)
{
    /* Step 4 has two cases. A writer waits with CALL_OPEN until the mount has given up a read
     * delegation. Otherwise a write would wait with a locked page, which blocks that return. And
     * any open waits if the leader may have revoked the delegation, because the kernel may have
     * stale pages. CALL_SIZE does nothing but wait for a valid delegation. */
    bool holds_read = status == 0 && o->may_write && delegs_block_writers(o->c, o->file->inode);
    if (holds_read || (status == 0 && delegs_may_be_revoked(o->c, o->file->inode))) {
        gate_submit(&(struct data_call){.kind = holds_read ? CALL_OPEN : CALL_SIZE,
                                        .f = o->file,
                                        .deadline_ms = o->deadline_ms,
                                        .done = on_deleg,
                                        .arg = o});
        return;
    }
    /* A lock was lost during the open, perhaps the caller's. The truncate must not run before the
     * mount has checked the caller again (L39). */
    if (status == 0 && o->truncate && o->lock_losses != o->c->lock_losses)
        status = -ERR_ASK_AGAIN;
    if (status == 0 && o->truncate) {
        o->truncate = false;
        file_data_truncate(o->file, &o->who, 0, true, o->deadline_ms, on_truncated, o);
        return;
    }
    if (o->file && o->may_write)
        o->file->writes_pending--;
    if (status == 0) {
        o->opened.is_elsewhere = !delegs_may_show(o->c, o->file->inode);
        o->opened.handle = file_handle_create(o->file, &o->who, o->flags);
        o->opened.attr = o->file->attr;
        file_overlay(o->c, &o->opened.attr);
    }
    o->done(o->arg, status, status == 0 ? &o->opened : NULL);
    if (o->file)
        file_drop(o->file);
    caller_release(&o->who);
    free(o);
}

static void on_truncated(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    opening_continue(arg, status);
}

static void on_map_loaded(void *arg, int status)
{
    opening_continue(arg, status);
}

/* Step 3. The delegation in the reply is useless without the whole chunk map, so it is ignored
 * then. A later call that needs it requests both. */
static void opened(struct opening *o, const struct msg_meta_open_r *r, uint64_t leased_at,
                   uint8_t deleg_mode)
{
    o->file->is_opened = true;
    o->opened.created = r->created != 0;
    file_absorb(o->c, &r->attr, leased_at);
    file_note_writable(o->file, r->writable_epoch);
    bool is_whole = r->chunk_total <= r->chunks.count;
    int status = is_whole ? file_map_install(o->file, r) : 0;
    if (r->is_unclean)
        delegs_set_unclean(o->c, r->attr.inode, true);
    delegs_opened(o->c, r->attr.inode, is_whole && status == 0 ? deleg_mode : DELEG_MODE_NONE,
                  o->is_counted);
    if (is_whole)
        opening_continue(o, status);
    else if (chunk_map_is_loaded(file_map(o->file)) &&
             file_map(o->file)->data_version == r->attr.data_version)
        opening_continue(o, 0);
    else
        file_map_load(o->file, o->deadline_ms, on_map_loaded, o);
}

static int decode_open(const struct rpc_reply *reply, int status, struct msg_meta_open_r *ret)
{
    if (status != 0)
        return status;
    if (reply->code != MSG_meta_open_r)
        return -ERR_PROTOCOL;
    status = decode_meta_open_r(reply->body, ret);
    return status == 0 && ret->attr.inode == 0 ? -ERR_PROTOCOL : status;
}

static void finish_open(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct opening *o = op->arg;
    struct msg_meta_open_r r;
    status = decode_open(reply, status, &r);
    if (status == 0 && r.attr.inode != o->file->inode)
        status = -ERR_PROTOCOL;
    if (status == 0 && file_is_superseded(o->file, &r.attr))
        status = -ERR_STALE_HANDLE;
    if (status == 0) {
        opened(o, &r, op->leased_at, reply->deleg_mode);
        return;
    }
    opening_continue(o, status);
}

/* Steps 1 and 2. A removal in flight has told the leader that the file is closed here, so an open
 * must not overtake it. Nor may an open overtake the report of a close, which a reconnect can
 * delay. */
static void start_open(struct opening *o)
{
    struct client *c = o->c;
    uint64_t inode = o->file->inode;
    if (meta_is_removing(c, inode) || delegs_is_closing(c, inode)) {
        list_append(&c->opens_waiting, &o->node);
        return;
    }
    bool is_checked = o->who.uid == 0 || (o->who.flags & CALLER_CHECKED);
    if (is_checked && !(o->flags & OPEN_NAMELESS) && delegs_reopen(o->file)) {
        opening_continue(o, 0);
        return;
    }
    struct meta_op *op = meta_op_new(c, finish_open, o);
    encode_meta_open(
        &op->call.body,
        &(struct msg_meta_open){.caller = meta_caller(&o->who), .inode = inode, .flags = o->flags});
    meta_op_start(op, META_READ, MSG_meta_open);
}

/* Runs after each reply of the leader: the opens that wait in step 1 try again. */
void opens_resume(struct client *c)
{
    struct list all;
    list_take_all(&all, &c->opens_waiting);
    while (!list_empty(&all)) {
        struct opening *o = CONTAINER_OF(all.next, struct opening, node);
        list_remove(&o->node);
        start_open(o);
    }
}

/* Opens a file without telling open-ahead, which uses this function for its own opens. */
void file_open(struct client *c, const struct client_caller *who, uint64_t inode, uint32_t flags,
               client_open_fn *done, void *arg)
{
    if (!session_may_open(c, inode)) {
        done(arg, -ERR_TOO_MANY_FILES, NULL);
        return;
    }
    struct opening *o = opening_new(c, who, flags, done, arg);
    o->file = file_get(c, inode);
    o->truncate = (flags & OPEN_TRUNCATE) != 0;
    o->file->writes_pending += o->may_write;
    start_open(o);
}

void client_open(struct client *c, const struct client_caller *who, uint64_t inode, uint32_t flags,
                 client_open_fn *done, void *arg)
{
    file_open(c, who, inode, flags, done, arg);
    open_ahead_opened(c, inode, flags); /* the open has a reference to the file by now */
}

/* ---- create ---- */

/* The reply to a create with O_TMPFILE, which changes no directory. */
static void finish_nameless(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct opening *o = op->arg;
    struct msg_meta_open_r r;
    c->session.nameless--;
    if (c->session.reclaim_wanted)
        session_want_reclaim(c); /* no list of open files was sent during the create */
    status = decode_open(reply, status, &r);
    if (status != 0) {
        opening_continue(o, status);
        return;
    }
    o->file = file_get(c, r.attr.inode);
    o->file->writes_pending += o->may_write;
    opened(o, &r, op->leased_at, reply->deleg_mode);
}

static void finish_create(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct opening *o = op->arg;
    struct msg_meta_open_r r;
    status = decode_open(reply, status, &r);
    if (status != 0) {
        opening_continue(o, status);
        return;
    }
    attr_cache_name_put(&c->cache, op->parent, op->name, r.attr.inode, op->leased_at);
    if (r.created)
        attr_cache_touch_dir(&c->cache, op->parent, &r.attr, 0);
    o->is_counted = op->reclaims == c->session.reclaims;
    o->file = file_get(c, r.attr.inode);
    o->file->writes_pending += o->may_write;
    if (r.created)
        o->file->owner->directory = op->parent;
    o->truncate = !r.created && (o->flags & OPEN_TRUNCATE) != 0;
    opened(o, &r, meta_leased_at(op, r.leased & LEASED_INODE), reply->deleg_mode);
}

void client_create_file(struct client *c, const struct client_caller *who, uint64_t parent,
                        struct slice name, uint32_t mode, uint32_t flags, client_open_fn *done,
                        void *arg)
{
    if (name.size > NAME_LENGTH_MAX) {
        done(arg, -ERR_NAME_TOO_LONG, NULL);
        return;
    }
    if (!session_may_open(c, 0)) {
        done(arg, -ERR_TOO_MANY_FILES, NULL);
        return;
    }
    if (write_behind_create(c, who, parent, name, mode, flags, done, arg) ||
        dir_deleg_first(c, who,
                        &(struct change){MSG_meta_create, parent, name, .mode = mode,
                                         .flags = flags, .opened = done, .arg = arg}))
        return;
    struct opening *o = opening_new(c, who, flags, done, arg);
    bool is_nameless = flags & OPEN_NAMELESS;
    struct meta_op *op = meta_op_new_named(c, is_nameless ? finish_nameless : finish_create, o,
                                           name, slice_of(NULL, 0));
    op->parent = parent;
    c->session.nameless += is_nameless;
    encode_meta_create(
        &op->call.body,
        &(struct msg_meta_create){.caller = meta_caller(who),
                                  .parent = parent,
                                  .name = name,
                                  .mode = mode,
                                  .flags = flags,
                                  .umask = who->umask,
                                  .number = is_nameless ? 0 : write_behind_number(c, parent)});
    meta_op_start(op, META_CHANGE, MSG_meta_create);
}

/* Ends a handle, with its locks. The last handle of a dirty file starts a flush. If a flush still
 * uses the handle, the end of that flush frees it. */
void client_release(struct client_handle *h)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    struct client_file *f = h->file;
    CHECK(!h->released);
    h->released = true;
    list_remove(&h->node);
    locks_release(h);
    keep_no_more(f->c, KEPT_HANDLE, h->number);
    if (f->dirty && list_empty(&f->handles))
        file_data_flush(f, FLUSH_CLOSE, client_deadline(f->c), flush_nobody_waits, NULL);
    if (h->uses == 0)
        file_handle_free(h);
}

/* Clones a range of a file (docs/internals/snapshots.md, "Clone"). Each try passes the target's
 * gate by itself. So the mount can return that file while it waits for the source (F16). */
#include <stdlib.h>

#include "client/core/clock.h"
#include "client/core/loss_bits.h"
#include "client/file/resize.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    PAUSE_FIRST_MS = 4, /* an idle mount returns a delegation in this time; it doubles */
    PAUSE_LAST_MS = 1024,
};

struct clone {
    struct list node;              /* in to->data->clones, between two tries */
    struct client_file *from, *to; /* references */
    struct client_caller who;
    uint64_t offset, size, pause_ms, lock_losses;
    const bool *is_unwanted;
    struct loop_timer timer;
    client_clone_fn *done;
    void *arg;
};

/* ---- one try, behind the gate ---- */

static void on_reply(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct resize *r = op->arg;
    status = slots_receive(op, status, reply);
    if (resize_is_abandoned(r))
        return;
    if (status == 0) /* F3: another mount may have written the source just before */
        file_map(r->f)->may_be_unsynced = true;
    resize_finish(r, status, NULL);
}

void clone_begin(struct resize *r)
{
    const struct clone *k = r->arg;
    if (resize_has_lost_deleg(r))
        resize_finish(r, -ERR_ASK_AGAIN, NULL);
    else if (k->is_unwanted && *k->is_unwanted) /* other programs may use the file by now */
        resize_finish(r, -ERR_CANCELLED, NULL);
    else
        slots_request(r,
                      MESSAGE(meta_clone, .caller = meta_caller(&r->who), .inode = r->f->inode,
                              .source = k->from->inode, .offset = k->offset, .size = k->size),
                      on_reply);
}

/* ---- the tries ---- */

static void end(struct clone *take_k, int status)
{
    list_remove(&take_k->node);
    loop_timer_stop(&take_k->timer);
    take_k->done(take_k->arg, status, status == 0 ? take_k->to->attr.size - take_k->offset : 0);
    file_drop(take_k->from);
    file_drop(take_k->to);
    free(take_k);
}

static void on_tried(void *arg, int status)
{
    struct clone *k = arg;
    if (status != -ERR_FILE_OPEN || k->pause_ms > PAUSE_LAST_MS) {
        end(k, status == -ERR_FILE_OPEN ? -ERR_NOT_SUPPORTED : status);
        return;
    }
    list_append(&k->to->data->clones, &k->node);
    loop_timer_start_ms(&k->timer, k->pause_ms);
    k->pause_ms *= 2;
}

static void try_once(void *arg)
{
    struct clone *k = arg;
    if (k->lock_losses != k->to->c->lock_losses) { /* L39 */
        end(k, -ERR_ASK_AGAIN);
        return;
    }
    struct resize *r = resize_new(file_data_get(k->to), RESIZE_CLONE, &k->who);
    list_remove(&k->node);
    r->done_plain = on_tried;
    r->arg = k;
    resize_submit(r, client_deadline(k->to->c));
}

void clone_abandon(struct file_data *fd, int status)
{
    while (!list_empty(&fd->clones))
        end(CONTAINER_OF(fd->clones.next, struct clone, node), status);
}

static void on_source_synced(void *arg, int status)
{
    const struct client_file *from = ((struct clone *)arg)->from;
    if (status == 0 && loss_bits_is_lost(from->c, from->inode))
        status = -ERR_IO;
    if (status == 0)
        try_once(arg);
    else
        end(arg, status);
}

/* F3: only this client would know that a power cut has taken its own writes. Those of another mount
 * count, too: a close, a rename and an unmount take a clone for durable (D60, D61). And the leader
 * clones no file with an unflushed tail. */
static bool has_unsynced_writes(const struct client_file *f)
{
    if (f->owner->writes)
        CHUNK_STATES_EACH(state, &f->owner->writes->chunks)
            if (state->unsynced)
                return true;
    return f->dirty || file_map(f)->may_be_unsynced || file_map(f)->unflushed_news != 0 ||
           loss_bits_is_maybe_lost(f->c, f->inode) || loss_bits_is_lost(f->c, f->inode);
}

/* Saves the leader a request that it would refuse. The rest of a large file may be short. */
static bool may_work(const struct client_file *from, const struct client_file *to, uint64_t offset,
                     uint64_t size)
{
    uint64_t end = file_size(from);
    return end >= CLONE_BYTES_MIN && end > offset && (size >= CHUNK_SIZE || size >= end - offset) &&
           offset % CHUNK_SIZE == 0 && offset == file_size(to) &&
           from->attr.layout == to->attr.layout &&
           (inode_is_snapped(from->inode) || export_of(from->inode) == export_of(to->inode));
}

void client_clone(struct client_handle *from, struct client_handle *to,
                  const struct client_caller *who, uint64_t offset, uint64_t size,
                  const bool *is_unwanted, client_clone_fn *done, void *arg)
{
    CHECK_OBJ(from, CLIENT_HANDLE_MAGIC);
    CHECK_OBJ(to, CLIENT_HANDLE_MAGIC);
    struct client *c = to->file->c;
    int status = file_handle_check(from, OPEN_READ);
    if (status == 0)
        status = file_handle_check(to, OPEN_WRITE);
    if (status != 0 || !may_work(from->file, to->file, offset, size)) {
        done(arg, status != 0 ? status : -ERR_NOT_SUPPORTED, 0);
        return;
    }
    struct clone *k = xmalloc(sizeof *k);
    *k = (struct clone){.from = file_hold(from->file),
                        .to = file_hold(to->file),
                        .who = {.uid = who->uid, .gid = who->gid},
                        .offset = offset,
                        .size = size,
                        .pause_ms = PAUSE_FIRST_MS,
                        .lock_losses = c->lock_losses,
                        .is_unwanted = is_unwanted,
                        .done = done,
                        .arg = arg};
    list_init(&k->node);
    loop_timer_init(&k->timer, c->loop, try_once, k);
    if (has_unsynced_writes(k->from))
        file_data_flush(k->from, FLUSH_FSYNC, client_deadline(c), on_source_synced, k);
    else
        try_once(k);
}

/* Clones a range of one file to the end of another, by sharing its chunks
 * (docs/internals/snapshots.md, "Clone").
 *
 * 1. client_clone checks that the leader could accept the range.
 * 2. If the source may have unsynced writes, it is synced.
 * 3. try_once passes the gate of the destination as a struct resize, which flushes that file.
 * 4. clone_begin sends meta_clone.
 *
 * The leader replies ERR_FILE_OPEN while the source has a writer. The clone then pauses, and
 * repeats steps 3 and 4. The gate is open during the pause, so the mount can return the
 * destination's delegation, and two clones cannot wait for each other (F16). After about two
 * seconds the clone ends with ERR_NOT_SUPPORTED, and the caller copies the bytes instead. */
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
    resize_note_reply(r, status);
    /* Another mount may have written the source just before, so the next fsync covers all chunks
     * (F3). */
    if (status == 0)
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
    /* The program may have lost a file lock meanwhile, and must not write without it (L39). */
    if (k->lock_losses != k->to->c->lock_losses) {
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

/* True if the source needs a sync first, because a clone counts as durable (F3). A loss bit makes
 * that sync fail. */
static bool has_unsynced_writes(const struct client_file *f)
{
    return f->dirty || unflushed_may_exist(f) || loss_bits_is_lost(f->c, f->inode);
}

/* Saves the leader a request that it would refuse. A clone takes whole chunks, or the rest of the
 * source, and puts them at the same offset, which must be the destination's end. */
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

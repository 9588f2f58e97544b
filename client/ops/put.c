/* Puts a small file: writes and flushes its chunk under a reserved inode number, and then has the
 * leader make the file (docs/internals/client.md, "Put"). */
#include <stdlib.h>
#include <string.h>

#include "client/chunk/chunk_io.h"
#include "client/core/meta_op.h"
#include "client/ops/ops.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct put {
    struct list node; /* puts.waiting or puts.running */
    struct client *c;
    const struct client_put *file;
    struct chunk_io io;
    bool is_writing;
    client_attr_fn *done;
    void *arg;
};

static void go_on(struct client *c);

static struct put *first_of(const struct list *puts)
{
    return CONTAINER_OF(puts->next, struct put, node);
}

static void end(struct put *take_put, int status, const struct wire_attr *attr)
{
    list_remove(&take_put->node);
    take_put->done(take_put->arg, status, attr);
    free(take_put);
}

/* ---- one file ---- */

static void on_named(void *take_put, int status, const struct wire_attr *attr)
{
    struct put *p = take_put;
    struct client *c = p->c;
    end(p, status, attr);
    go_on(c);
}

static void on_written(struct chunk_io *io, int status)
{
    struct put *p = CONTAINER_OF(io, struct put, io);
    p->is_writing = false;
    if (status == 0)
        meta_send_put(p->c, p->file, io->id.inode, io->version_epoch, on_named, p);
    else
        on_named(p, status, NULL);
}

static void begin(struct put *p)
{
    struct client *c = p->c;
    const struct client_put *file = p->file;
    uint64_t dir = file->parent == ROOT_INODE ? c->session.root : file->parent;
    list_remove(&p->node);
    list_append(&c->puts.running, &p->node);
    p->io = (struct chunk_io){
        .c = c,
        .kind = CHUNK_IO_WRITE,
        .id = {.inode = (uint64_t)export_of(dir) << EXPORT_SHIFT | c->puts.next++,
               .generation = c->puts.generation},
        .layout = file->layout,
        .length = file->size,
        .flags = CHUNK_WRITE_CREATE | CHUNK_WRITE_SYNC,
        .slices = {{.buf = file->data, .size = file->size}},
        .slice_count = 1,
        .done = on_written,
    };
    p->is_writing = true;
    p->io.inode = p->io.id.inode;
    if (file->data)
        chunk_io_start(&p->io);
    else
        on_written(&p->io, 0);
}

/* ---- numbers ---- */

static void finish_numbers(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct msg_meta_numbers_r r;
    c->puts.is_asked = false;
    if (status == 0)
        status = reply->code == MSG_meta_numbers_r ? decode_meta_numbers_r(reply->body, &r)
                                                   : -ERR_PROTOCOL;
    if (status == 0 && op->call.session == c->session.id) {
        c->puts.next = r.first;
        c->puts.end = r.first + r.count;
        c->puts.generation = r.generation;
    }
    while (status != 0 && !list_empty(&c->puts.waiting))
        end(first_of(&c->puts.waiting), status, NULL);
    go_on(c);
}

/* The leader would give up the number of a put that PUT_WINDOW later ones have overtaken. */
static bool has_number(const struct client_puts *all)
{
    return all->next != all->end &&
           (list_empty(&all->running) ||
            all->next - number_of_inode(first_of(&all->running)->io.id.inode) < PUT_WINDOW);
}

/* A new block of numbers ends the last one, so it waits for all running puts. */
static void go_on(struct client *c)
{
    struct client_puts *all = &c->puts;
    while (!list_empty(&all->waiting) && has_number(all))
        begin(first_of(&all->waiting));
    if (list_empty(&all->waiting) || !list_empty(&all->running) || all->is_asked)
        return;
    all->is_asked = true;
    struct meta_op *op = meta_op_new(c, finish_numbers, NULL);
    encode_meta_numbers(&op->call.body, &(struct msg_meta_numbers){.caller = {0}});
    meta_op_start(op, META_CHANGE, MSG_meta_numbers);
}

/* ---- */

/* A number decides a file's placement, and only the leader knows which ones avoid a full disk. */
bool client_may_put(const struct client *c)
{
    return c->behind.has_room && !client_is_mount(c) && !client_is_squashed(c) &&
           !client_is_read_only(c);
}

void client_put(struct client *c, const struct client_put *file, client_attr_fn *done, void *arg)
{
    CHECK_OBJ(c, CLIENT_MAGIC);
    CHECK(!client_is_mount(c) && file->size <= PUT_BYTES_MAX);
    if (file->name.size > NAME_LENGTH_MAX) {
        done(arg, -ERR_NAME_TOO_LONG, NULL);
        return;
    }
    struct put *p = xmalloc(sizeof *p);
    *p = (struct put){.c = c, .file = file, .done = done, .arg = arg};
    list_append(&c->puts.waiting, &p->node);
    go_on(c);
}

void puts_abandon(struct client *c, int status)
{
    c->puts.next = c->puts.end = 0;
    while (!list_empty(&c->puts.waiting))
        end(first_of(&c->puts.waiting), status, NULL);
    LIST_EACH_OF(struct put, p, &c->puts.running, node) {
        if (!p->is_writing)
            continue;
        chunk_io_cancel(&p->io);
        end(p, status, NULL);
    }
}

/* Puts a small file: writes and flushes its chunk under a reserved inode number, and then has the
 * leader make the file (docs/internals/client.md, "Put").
 *
 * Puts that arrive while a write is in flight wait for it, and then go out together as one bundle.
 * So a lone put never waits, and many need no timer (as in Nagle's algorithm, RFC 896).
 *
 * A put is *waiting* until it has a number, and then *running*: first its write (on_written), then
 * its request to the leader (on_named). An empty file has no data, and skips the write.
 *
 * The numbers come from a block that the leader has reserved for the session. Puts overtake each
 * other, so the leader accepts a number until it has seen one that is PUT_WINDOW higher. That range
 * is its *window*. */
#include <stdlib.h>
#include <string.h>

#include "client/chunk/chunk_io.h"
#include "client/core/meta_op.h"
#include "client/ops/ops.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { BUNDLE_FILES_MIN = 4 };

struct put {
    struct list node; /* puts.waiting or puts.running */
    struct client *c;
    const struct client_put *file;
    struct msg_meta_put place; /* the fields that say where the bytes are */
    struct put *next_member;   /* of the same bundle */
    struct chunk_io io;        /* in a bundle, only the first put uses `io` and `bundle` */
    struct buf *bundle;
    bool is_writing;
    client_attr_fn *done;
    void *arg;
};

static void start_waiting(struct client *c);

static struct put *first_of(const struct list *puts)
{
    return CONTAINER_OF(puts->next, struct put, node);
}

static void end(struct put *take_put, int status, const struct wire_attr *attr)
{
    list_remove(&take_put->node);
    buf_unref(take_put->bundle);
    take_put->done(take_put->arg, status, attr);
    free(take_put);
}

/* ---- one write ---- */

static void on_named(void *take_put, int status, const struct wire_attr *attr)
{
    struct put *p = take_put;
    struct client *c = p->c;
    end(p, status, attr);
    start_waiting(c);
}

static void on_written(struct chunk_io *io, int status)
{
    struct put *first = CONTAINER_OF(io, struct put, io);
    struct client *c = first->c;
    c->puts.writes--;
    for (struct put *p = first; p; p = p->next_member) {
        p->is_writing = false;
        p->place.epoch = io->version_epoch;
    }
    for (struct put *p = first, *next; p; p = next) {
        next = p->next_member;
        if (status == 0)
            meta_send_put(c, p->file, p->place, on_named, p);
        else
            end(p, status, NULL);
    }
    start_waiting(c);
}

static uint16_t export_of_put(const struct put *p)
{
    return export_of(p->file->parent == ROOT_INODE ? p->c->session.root : p->file->parent);
}

static uint64_t take_number(const struct put *p)
{
    return (uint64_t)export_of_put(p) << EXPORT_SHIFT | p->c->puts.next++;
}

/* Gives the first waiting put its number, and makes it running. */
static struct put *admit(struct client_puts *all)
{
    struct put *p = first_of(&all->waiting);
    list_remove(&p->node);
    list_append(&all->running, &p->node);
    p->place.number = take_number(p);
    p->is_writing = p->file->data != NULL;
    return p;
}

static void write_chunk(struct put *p, struct chunk_id id, struct buf *data, uint32_t size)
{
    p->io = (struct chunk_io){
        .c = p->c,
        .kind = CHUNK_IO_WRITE,
        .inode = id.inode,
        .id = id,
        .layout = p->file->layout,
        .length = size,
        .flags = CHUNK_WRITE_CREATE | CHUNK_WRITE_SYNC,
        .slices = {{.buf = data, .size = size}},
        .slice_count = 1,
        .done = on_written,
    };
    p->c->puts.writes++;
    chunk_io_start(&p->io);
}

static void begin_alone(struct client *c)
{
    struct put *p = admit(&c->puts);
    if (p->file->data)
        write_chunk(p, (struct chunk_id){p->place.number, 0, c->puts.generation}, p->file->data,
                    p->file->size);
    else
        meta_send_put(c, p->file, p->place, on_named, p);
}

/* ---- bundles ---- */

/* The first puts that wait, as far as they fit into one bundle. */
struct batch {
    uint32_t count, blocks;
    bool is_full; /* no further put can join it */
};

static struct batch next_batch(const struct client_puts *all)
{
    const struct put *first = first_of(&all->waiting);
    struct batch b = {.is_full = true};
    if (!all->makes_bundles)
        return b;
    LIST_EACH_OF(const struct put, p, &all->waiting, node) {
        uint32_t blocks = member_blocks(p->file->size);
        if (!p->file->data || p->file->layout != first->file->layout ||
            export_of_put(p) != export_of_put(first) || b.blocks + blocks > PUT_BUNDLE_BLOCKS)
            return b;
        b.count++;
        b.blocks += blocks;
    }
    b.is_full = false;
    return b;
}

/* Copies the batch's files into one buffer, each padded to whole blocks, and writes that. The
 * bundle has a number of its own. It follows those of its files, so the leader's window passes it
 * last. */
static void begin_bundle(struct client *c, struct batch b)
{
    struct buf *data = buf_create(b.blocks * BLOCK_SIZE);
    struct put *first = NULL, **tail = &first;
    for (uint32_t block = 0; block < b.blocks; tail = &(*tail)->next_member) {
        struct put *p = *tail = admit(&c->puts);
        uint8_t *at = data->data + (size_t)block * BLOCK_SIZE;
        uint32_t size = p->file->size;
        memcpy(at, p->file->data->data, size);
        memset(at + size, 0, member_blocks(size) * BLOCK_SIZE - size);
        p->place.bundle_block = block;
        block += member_blocks(size);
    }
    CHECK(first != NULL);
    uint64_t number = take_number(first);
    for (struct put *p = first; p; p = p->next_member) {
        p->place.bundle = number;
        p->place.bundle_blocks = b.blocks;
    }
    first->bundle = data;
    write_chunk(first, (struct chunk_id){number, BUNDLE_OF_CLIENT, 0}, data, b.blocks * BLOCK_SIZE);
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
        c->puts.makes_bundles = r.takes_bundles != 0;
    }
    while (status != 0 && !list_empty(&c->puts.waiting))
        end(first_of(&c->puts.waiting), status, NULL);
    start_waiting(c);
}

/* True if `count` numbers are left, and using them keeps the oldest running put inside the leader's
 * window. */
static bool has_numbers(const struct client_puts *all, uint32_t count)
{
    return all->end - all->next >= count &&
           (list_empty(&all->running) ||
            all->next + count - number_of_inode(first_of(&all->running)->place.number) <=
                PUT_WINDOW);
}

/* Starts the first waiting puts, as a bundle or alone. False if they must wait: for numbers, or for
 * the write in flight while their batch can still grow. */
static bool begin_next(struct client *c)
{
    struct batch b = next_batch(&c->puts);
    bool is_bundle = b.count >= BUNDLE_FILES_MIN;
    if ((!b.is_full && c->puts.writes > 0) || !has_numbers(&c->puts, is_bundle ? b.count + 1 : 1))
        return false;
    if (is_bundle)
        begin_bundle(c, b);
    else
        begin_alone(c);
    return true;
}

/* Starts all puts that can start. If some still wait although none runs, they lack numbers, so it
 * asks for a new block. That ends the old block, which is why no put may be running. */
static void start_waiting(struct client *c)
{
    struct client_puts *all = &c->puts;
    while (!list_empty(&all->waiting) && begin_next(c))
        continue;
    if (list_empty(&all->waiting) || !list_empty(&all->running) || all->is_asked)
        return;
    all->is_asked = true;
    struct meta_op *op = meta_op_new(c, finish_numbers, NULL);
    encode_meta_numbers(&op->call.body, &(struct msg_meta_numbers){.caller = {0}});
    meta_op_start(op, META_CHANGE, MSG_meta_numbers);
}

/* ---- the interface ---- */

/* Puts are for tools that may write, and whose root is not squashed. They stop while a disk is
 * nearly full (has_room): a number decides a file's placement, and only the leader knows which
 * numbers avoid that disk. */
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
    if (file->data)
        list_append(&c->puts.waiting, &p->node);
    else /* an empty file between the others would split their bundle */
        list_prepend(&c->puts.waiting, &p->node);
    start_waiting(c);
}

/* The session or the client has ended. Fails all puts but those that wait for the leader's reply,
 * which end with their calls. */
void puts_abandon(struct client *c, int status)
{
    c->puts.next = c->puts.end = 0;
    while (!list_empty(&c->puts.waiting))
        end(first_of(&c->puts.waiting), status, NULL);
    LIST_EACH_OF(struct put, p, &c->puts.running, node) {
        if (!p->is_writing)
            continue;
        if (p->io.c) { /* it owns the write, unlike the later members of a bundle */
            chunk_io_cancel(&p->io);
            c->puts.writes--;
        }
        end(p, status, NULL);
    }
}

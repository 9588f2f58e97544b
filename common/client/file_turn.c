/* Turns with files: claims, sweeps, and writing out. */
#include "common/base/xalloc.h"
#include "common/client/file_turn_private.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/client/chunk_map.h"
#include "common/client/file_data.h"
#include "common/client/meta_op.h"

#include "common/base/banned.h"

enum {
    FILES_MAX = ATTR_CACHE_ENTRIES, /* the one used longest ago is given back */
    AGAIN_MS = 50,                  /* something could not be written out yet */
};

struct file_turn *turn_find(const struct client *c, uint64_t inode)
{
    return map_get(&c->turns.files, inode);
}

static void on_timer(void *arg)
{
    turn_pump(arg);
}

struct file_turn *turn_get(struct client *c, uint64_t inode)
{
    struct file_turn *t = turn_find(c, inode);
    if (t) {
        list_remove(&t->node);
        list_prepend(&c->turns.used, &t->node);
        return t;
    }
    t = xcalloc(1, sizeof *t);
    t->c = c;
    t->inode = inode;
    list_init(&t->queued);
    loop_timer_init(&t->timer, c->loop, on_timer, t);
    (void)map_put(&c->turns.files, inode, t);
    list_prepend(&c->turns.used, &t->node);
    if (c->turns.files.count > FILES_MAX) {
        struct file_turn *oldest = CONTAINER_OF(c->turns.used.previous, struct file_turn, node);
        list_remove(&oldest->node); /* the next file that comes takes the place of another one */
        list_prepend(&c->turns.used, &oldest->node);
        turn_asked_back(&oldest->turn);
        loop_timer_start_ms(&oldest->timer, 0);
    }
    return t;
}

void turn_destroy(struct file_turn *t)
{
    loop_timer_stop(&t->timer);
    list_remove(&t->node);
    list_remove(&t->queued);
    (void)map_remove(&t->c->turns.files, t->inode);
    free(t->kept);
    free(t);
}

/* ---- calls ---- */

static struct turn_call turn_call_of(const struct data_call *call)
{
    struct turn_call t = {
        .needs = HOLD_WRITE, .offset = call->offset, .end = call->offset + call->size};
    switch (call->kind) {
    case CALL_READ:
        t.kind = call->is_direct ? TURN_READ_DIRECT : TURN_READ;
        t.needs = HOLD_READ;
        break;
    case CALL_SIZE:
        t.kind = TURN_SIZE;
        t.needs = HOLD_READ;
        break;
    case CALL_WRITE:
        t.kind = call->is_writeback ? TURN_WRITEBACK : call->is_direct ? TURN_CHANGE : TURN_WRITE;
        break;
    default:
        t.kind = TURN_CHANGE;
    }
    return t;
}

static bool needs_none(const struct data_call *call)
{
    return call->kind == CALL_FLUSH || !client_is_mount(call->f->c);
}

bool turns_are_sure(const struct client *c)
{
    return client_lease_ms() < c->cache.until_ms;
}

bool turns_may_run(const struct data_call *call)
{
    const struct client *c = call->f->c;
    if (needs_none(call))
        return true;
    const struct file_turn *t = turn_find(c, call->f->inode);
    struct turn_call asked = turn_call_of(call);
    bool is_writeback = asked.kind == TURN_WRITEBACK; /* it is ours until the session ends */
    if ((call->gap_zeroed || call->has_renewed) && t && t->turn.hold == HOLD_WRITE)
        return true; /* it has begun */
    return t && (is_writeback || (!t->was_silent && turns_are_sure(c))) &&
           turn_may_run(&t->turn, &asked);
}

bool turns_overtakes(const struct data_call *call)
{
    return !needs_none(call) && (call->kind == CALL_SIZE || call->is_writeback);
}

bool turns_fills_pages(const struct data_call *call)
{
    return !needs_none(call) && call->kind == CALL_READ && !call->is_direct;
}

static uint64_t page_size(void)
{
    return (uint64_t)sysconf(_SC_PAGESIZE);
}

/* The kernel takes the file for longer than it is. It asks for no page behind the end. */
static bool shows_cut(const struct data_call *call)
{
    uint64_t size = file_size(call->f), end = call->offset + call->size;
    return turns_fills_pages(call) && end > size &&
           (size < call->swept_size || end - size >= page_size());
}

/* A read of several pages is always asked anew, so it may be refused in case of doubt. One of a
 * single page may be the kernel's last try. */
bool turns_is_asked_anew(const struct data_call *call)
{
    bool is_doubtful = call->has_waited && call->size > page_size();
    return (call->swept_size != 0 || is_doubtful) && shows_cut(call);
}

void turns_ran(const struct data_call *call)
{
    struct file_turn *t = needs_none(call) ? NULL : turn_find(call->f->c, call->f->inode);
    struct turn_call asked = turn_call_of(call);
    if (!t)
        return;
    if (call->kind == CALL_WRITE && asked.end > t->told_size)
        t->told_size = asked.end;
    if (shows_cut(call))
        turn_shortened(&t->turn, loop_now_ms());
    turn_ran(&t->turn, &asked, loop_now_ms());
}

static uint8_t needs(const struct client_file *f)
{
    uint8_t most = HOLD_NONE;
    if (!f || !f->data)
        return HOLD_NONE;
    LIST_EACH(node, &f->data->waiting)
    {
        const struct data_call *call = CONTAINER_OF(node, struct data_call, node);
        uint8_t hold = needs_none(call) ? HOLD_NONE : turn_call_of(call).needs;
        most = hold > most ? hold : most;
    }
    return most == HOLD_READ && file_has_writer(f) ? HOLD_WRITE : most;
}

/* ---- the leader ---- */

static void granted(struct file_turn *t, uint8_t hold)
{
    bool is_wanted = t->is_wanted;
    t->was_silent = t->was_lost = t->is_wanted = t->is_told = false;
    t->hold_loading = HOLD_NONE;
    turn_granted(&t->turn, hold, loop_now_ms());
    if (is_wanted)
        turn_asked_back(&t->turn);
    turn_pump(t);
}

/* The leader may believe that it is ours: then it asks for it when somebody wants it. */
static void refused(struct file_turn *t, int status)
{
    const struct client_file *f = file_find(t->c, t->inode);
    if (f && f->data)
        gate_fail(f->data, status);
    granted(t, HOLD_NONE);
}

static void on_map_loaded(void *arg, int status)
{
    struct file_turn *t = arg;
    if (t->c->closing)
        return;
    if (status == 0)
        granted(t, t->hold_loading);
    else
        refused(t, status);
}

static void ask(struct file_turn *t, uint8_t hold, enum meta_call_kind kind, meta_finish_fn *finish)
{
    struct meta_op *op = meta_op_new(t->c, finish, t);
    op->flags = file_find(t->c, t->inode) != NULL;
    encode_meta_claim(
        &op->call.body,
        &(struct msg_meta_claim){.inode = t->inode, .hold = hold, .is_open = op->flags != 0});
    meta_op_start(op, kind, MSG_meta_claim);
}

static bool has_room(const struct client *c)
{
    return c->calls.count[META_TURN] < CLIENT_TURNS_MAX;
}

static void finish_claim(struct meta_op *op, int status, struct rpc_reply *reply);

static void claim_queued(struct client *c)
{
    while (!list_empty(&c->turns.queued) && has_room(c)) {
        struct file_turn *t = CONTAINER_OF(c->turns.queued.next, struct file_turn, queued);
        list_remove(&t->queued);
        ask(t, t->turn.hold_claimed, META_TURN, finish_claim);
    }
}

static void finish_giving_back(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct file_turn *t = op->arg;
    (void)status, (void)reply; /* the claim says it, too */
    if (op->c->closing)
        return;
    list_append(&op->c->turns.queued, &t->queued);
    claim_queued(op->c);
}

static void finish_claim(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct file_turn *t = op->arg;
    struct client_file *f = file_find(c, t->inode);
    struct msg_meta_open_r r;
    if (c->closing && status != 0)
        return;
    /* It was opened anew since, perhaps, or the leader has not heard of it. */
    t->is_counted = op->flags != 0 || status == -ERR_TIMEOUT;
    claim_queued(c);
    if (status == 0 && reply->code != MSG_meta_open_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_open_r(reply->body, reply->version, &r);
    if (status != 0) {
        refused(t, status);
        return;
    }
    uint8_t hold = reply->hold;
    t->is_unclean = r.is_unclean != 0;
    t->is_shared = t->is_shared || hold != HOLD_NONE || f;
    /* Nobody will ask for it. */
    t->is_wanted = t->is_wanted || (!f && hold != HOLD_NONE && r.attr.nlink == 0);
    if (f)
        file_absorb(c, &r.attr, op->lent_at);
    if (hold == HOLD_NONE || !f) {
        granted(t, hold);
        return;
    }
    t->hold_loading = hold;
    if (r.chunk_total <= r.chunks.count)
        on_map_loaded(t, chunk_map_install(f, &r.chunks, &r.attr));
    else
        chunk_map_load(f, client_deadline(c), on_map_loaded, t);
}

/* Somebody whom we wait for may wait for this very file: he must hear that it is not ours though
 * the claim itself has no room yet. */
static void queue(struct file_turn *t)
{
    list_remove(&t->queued);
    ask(t, HOLD_NONE, META_READ, finish_giving_back);
}

static void claim(struct file_turn *t)
{
    struct client *c = t->c;
    struct client_file *f = file_find(c, t->inode);
    uint8_t hold = t->turn.hold_claimed;
    free(t->kept);
    t->kept = NULL;
    if (f) {
        file_data_forget_read(f);
        file_data_forget_made(f); /* what could not be committed is lost, and was told */
    }
    if (hold == HOLD_NONE && c->session.gives_back) {
        t->is_counted = f != NULL;
        granted(t, HOLD_NONE); /* the next keep-alive says it of all files at once */
    } else if (hold == HOLD_NONE)
        ask(t, hold, META_READ, finish_claim);
    else if (has_room(c))
        ask(t, hold, META_TURN, finish_claim);
    else
        queue(t);
}

/* ---- giving back ---- */

static void on_written(void *arg, int status)
{
    struct file_turn *t = arg;
    (void)status; /* kept with file_fail */
    t->is_writing = false;
    loop_timer_start_ms(&t->timer, status == 0 ? 0 : AGAIN_MS);
}

static void note_swept_size(const struct file_data *fd)
{
    LIST_EACH(node, &fd->waiting)
    CONTAINER_OF(node, struct data_call, node)->swept_size = file_size(fd->f);
}

static void write_out(struct file_turn *t)
{
    struct client_file *f = file_find(t->c, t->inode);
    struct file_data *fd = f ? f->data : NULL;
    if (t->is_writing || (fd && fd->gate_closed))
        return; /* its end comes back here */
    if (!fd || !f->dirty) {
        if (fd)
            note_swept_size(fd);
        turn_written(&t->turn);
        return;
    }
    t->is_writing = true;
    flush_start(fd, FLUSH_CLOSE, client_deadline(t->c), on_written, t);
}

static int compare(const void *a, const void *b)
{
    const struct turn_range *x = a, *y = b;
    return x->from < y->from ? -1 : x->from > y->from;
}

static void sweep(struct file_turn *t)
{
    const struct client_file *f = file_find(t->c, t->inode);
    size_t most = 0;
    unsigned count = 0;
    if (f && f->data)
        LIST_EACH(node, &f->data->waiting)
    most++;
    struct turn_range *locked = calloc(2 * most + TURN_RANGES, sizeof *locked);
    struct turn_range *ranges = locked + most;
    CHECK(locked);
    if (f && f->data)
        LIST_EACH(node, &f->data->waiting)
        {
            const struct data_call *call = CONTAINER_OF(node, struct data_call, node);
            if (turns_fills_pages(call))
                locked[count++] = (struct turn_range){call->offset, call->offset + call->size};
        }
    qsort(locked, count, sizeof *locked, compare);
    count = turn_ranges(&t->turn, locked, count, ranges);
    t->c->sweep(t->c->sweep_arg, t->inode, ranges, count);
    free(locked);
}

void client_swept(struct client *c, uint64_t inode)
{
    struct file_turn *t = turn_find(c, inode);
    if (!t)
        return;
    turn_swept(&t->turn);
    turn_pump(t);
}

/* ---- going on ---- */

static void carry_out(struct file_turn *t, enum turn_duty duty)
{
    struct client_file *f = file_find(t->c, t->inode);
    if (duty == TURN_CLAIM)
        claim(t);
    else if (duty == TURN_SWEEP)
        sweep(t);
    else if (duty == TURN_RUN && f && f->data)
        gate_run(f->data, t->turn.hold);
    else if (duty == TURN_WRITE_OUT)
        write_out(t);
}

void turn_pump(struct file_turn *t)
{
    struct client *c = t->c;
    if (t->is_busy || c->closing)
        return;
    t->is_busy = true;
    for (enum turn_duty duty = TURN_RUN; duty != TURN_NOTHING;) {
        struct client_file *f = file_find(c, t->inode);
        if (f && f->data)
            gate_check(f->data);
        if (t->turn.phase == TURN_WRITING && !t->turn.has_ended)
            write_out(t);
        duty = turn_next(&t->turn, needs(file_find(c, t->inode)), loop_now_ms());
        carry_out(t, duty);
    }
    t->is_busy = false;
    uint64_t wake_ms = turn_wake_ms(&t->turn), now_ms = loop_now_ms();
    if (wake_ms != 0)
        loop_timer_start_ms(&t->timer, wake_ms > now_ms ? wake_ms - now_ms : 0);
    if (t->turn.phase != TURN_STEADY || t->turn.hold != HOLD_NONE)
        return;
    bool is_open = file_find(c, t->inode) != NULL;
    if (is_open != t->is_counted) {
        turn_asked_back(&t->turn);
        turn_pump(t);
    } else if (!is_open) {
        turn_destroy(t);
    }
}

void turns_check(struct client *c, uint64_t inode)
{
    if (client_is_mount(c) && !c->closing)
        turn_pump(turn_get(c, inode));
}

/* ---- the session ---- */

static void ask_back(struct file_turn *t)
{
    t->is_wanted = t->is_wanted || t->hold_loading != HOLD_NONE;
    turn_asked_back(&t->turn);
}

void turns_recalled(struct client *c, uint64_t inode)
{
    if (!client_is_mount(c) || c->closing)
        return;
    struct file_turn *t = turn_get(c, inode); /* made anew: to say that we have nothing */
    if (!list_empty(&t->queued))              /* an open has brought it meanwhile */
        queue(t);
    ask_back(t);
    turn_pump(t);
}

void turns_recall_all(struct client *c, bool was_silent)
{
    size_t cursor = 0;
    for (struct map_entry *e; (e = map_next(&c->turns.files, &cursor)) != NULL;) {
        struct file_turn *t = e->value;
        t->was_silent = t->was_silent || was_silent;
        t->was_lost = t->was_lost || c->session.id == 0;
        ask_back(t);
        t->hold_loading = HOLD_NONE; /* void */
        loop_timer_start_ms(&t->timer, 0);
    }
}

bool turns_hold_nothing(const struct client *c)
{
    size_t cursor = 0;
    for (struct map_entry *e; (e = map_next(&c->turns.files, &cursor)) != NULL;)
        if (((const struct file_turn *)e->value)->turn.hold != HOLD_NONE)
            return false;
    return true;
}

void turns_look_for_silence(struct client *c)
{
    if (!turns_are_sure(c))
        turns_recall_all(c, true);
}

static void on_silence(void *arg)
{
    turns_look_for_silence(arg);
}

void turns_init(struct client *c)
{
    map_init(&c->turns.files, prng_next(&c->prng));
    list_init(&c->turns.used);
    list_init(&c->turns.queued);
    loop_timer_init(&c->turns.silence, c->loop, on_silence, c);
}

void turns_release(struct client *c)
{
    loop_timer_stop(&c->turns.silence);
    while (!list_empty(&c->turns.used))
        turn_destroy(CONTAINER_OF(c->turns.used.next, struct file_turn, node));
    map_release(&c->turns.files);
}

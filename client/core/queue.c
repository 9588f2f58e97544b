/* The queue of metadata write-behind. */
#include "client/core/queue.h"

#include <stdlib.h>

#include "client/api/page_cache.h"
#include "client/core/kept.h"
#include "client/core/loss_bits.h"
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/core/upcalls.h"

#include "common/base/banned.h"

enum {
    MANY_BYTES = 256 << 10, /* in a message, about */
    NEVER_MS = 1u << 30,    /* L20: an acknowledged change has no deadline */
    PLACE_MS = 20000,       /* the leader ends a session that blocks others for 30 s */
    /* The pause between two messages, unless a caller waits. Each message costs all metaservers a
     * flush, however small it is. */
    PAUSE_MS = 10,
};

struct queued {
    struct list node; /* queue.items */
    uint16_t code;    /* 0: nothing came of it */
    bool is_ready;
    struct queued **owner; /* of a place: the pointer to it, until it is filled or left */
    uint64_t since_ms;     /* of a place */
    uint64_t moment;       /* of the cache, when it was added */
    int64_t time_ns;
    struct bytes body;
    struct kept_queued inodes; /* that it changes */
    uint64_t kept;             /* the key of its record in the ledger; or 0 */
    queued_fn *done;
    void *arg;
};

/* The leader's reply to a batch. */
struct many_answer {
    int status;
    uint8_t deleg_mode;
    uint64_t index;
    uint64_t made; /* number of the first file among them */
};

struct queue_waiter {
    struct list node; /* queue.waiters */
    uint64_t after;
    struct loop_timer timer;
    client_done_fn *done;
    void *arg;
};

static void send(struct client *c);

/* ---- replies ---- */

static void end_waiter(struct queue_waiter *w, int status)
{
    loop_timer_stop(&w->timer);
    list_remove(&w->node);
    w->done(w->arg, status);
    free(w);
}

static void on_late(void *arg)
{
    end_waiter(arg, -ERR_TIMEOUT);
}

static void wake(struct client *c, int status)
{
    struct client_queue *q = &c->queue;
    while (!list_empty(&q->waiters)) {
        struct queue_waiter *w = CONTAINER_OF(q->waiters.next, struct queue_waiter, node);
        if (w->after > q->answered)
            break;
        end_waiter(w, status);
    }
    meta_calls_go_on(c);
}

/* A file created in the lost batch does not exist. If it is not open, only fsync of a directory can
 * report the error. Inode numbers rise, so `made` identifies these files. */
static bool has_hearer(struct client *c, uint64_t file, const struct many_answer *answer)
{
    bool is_new = answer->made != 0 && block_of_inode(file) == block_of_inode(answer->made) &&
                  number_of_inode(file) >= answer->made;
    return file != 0 && (!is_new || file_find(c, file));
}

static void end_item(struct client *c, struct queued *item, struct many_answer *answer)
{
    bool is_lost = answer->status != 0 && !c->closing;
    if (item->owner)
        *item->owner = NULL;
    if (item->code == MSG_meta_create && answer->made == 0)
        answer->made = number_of_inode(item->inodes.files[0]);
    for (unsigned i = 0; is_lost && i < 2; i++) {
        if (has_hearer(c, item->inodes.files[i], answer))
            file_lost(c, item->inodes.files[i], answer->status);
        queue_directory_lost(c, item->inodes.directories[i]);
    }
    /* The leader has another lease number for this client, and has not recorded the delegation. */
    if (item->code == MSG_meta_create && answer->status == 0 &&
        answer->deleg_mode != DELEG_MODE_WRITE)
        delegs_recalled(c, item->inodes.files[0]);
    if (item->done)
        item->done(item->arg, answer->status, answer->index);
    keep_no_more(c, KEPT_QUEUED, item->kept);
    bytes_release(&item->body);
    free(item);
}

/* The first `count` are done with. What follows from it may add others. */
static void end_items(struct client *c, unsigned count, struct many_answer answer)
{
    struct client_queue *q = &c->queue;
    struct list ended;
    CHECK(count <= q->added - q->answered);
    list_init(&ended);
    for (unsigned i = 0; i < count; i++) {
        struct list *node = q->items.next;
        list_remove(node);
        list_append(&ended, node);
        q->moment = CONTAINER_OF(node, struct queued, node)->moment;
    }
    q->answered += count;
    CHECK(list_empty(&q->items) == (q->added == q->answered));
    while (!list_empty(&ended)) {
        struct queued *item = CONTAINER_OF(ended.next, struct queued, node);
        list_remove(&item->node);
        end_item(c, item, &answer);
    }
}

static void finish_many(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct client_queue *q = &c->queue;
    struct msg_done_r done = {0};
    if (op != q->sent) /* its session has ended */
        return;
    q->sent = NULL;
    if (c->closing)
        return;
    if (status == 0)
        status = decode_done_r(reply->body, &done);
    if (status != 0) { /* L8: what follows was built on it */
        session_lost(c, c->session.id);
        return;
    }
    unsigned count = q->under_way;
    CHECK(count != 0);
    c->behind.is_unleased = c->behind.is_unleased || op->leased_at == 0;
    q->under_way = 0;
    end_items(c, count, (struct many_answer){.deleg_mode = reply->deleg_mode, .index = done.index});
    wake(c, 0);
    send(c);
}

/* ---- sending ---- */

/* So many from the front on may go; `ret_changes` gets those that are any. */
static unsigned gather(const struct client_queue *q, struct rec_change *ret_changes,
                       uint32_t *ret_count)
{
    unsigned taken = 0;
    size_t bytes = 0;
    *ret_count = 0;
    LIST_EACH_OF(const struct queued, item, &q->items, node) {
        if (!item->is_ready || *ret_count == MANY_MAX || bytes > MANY_BYTES)
            break;
        taken++;
        bytes += item->body.size;
        if (item->code != 0)
            ret_changes[(*ret_count)++] = (struct rec_change){
                .code = item->code, .time_ns = item->time_ns, .body = bytes_slice(&item->body)};
    }
    return taken;
}

static void send_many(struct client *c, const struct rec_change *changes, uint32_t count)
{
    CHECK(!c->queue.sent); /* one message at a time keeps the order */
    CHECK(count != 0 && count <= MANY_MAX && count <= c->queue.under_way);
    struct meta_op *op = meta_op_new(c, finish_many, NULL);
    encode_meta_many(&op->call.body,
                     &(struct msg_meta_many){.changes = {.count = count, .items = changes}});
    op->call.deadline_ms = queue_deadline();
    c->queue.sent = op;
    loop_timer_start_ms(&c->queue.pause, PAUSE_MS);
    meta_op_start(op, META_CHANGE, MSG_meta_many);
}

/* More changes may gather before the next message. */
static bool has_time(const struct client_queue *q)
{
    return loop_timer_is_running(&q->pause) && q->answered >= q->awaited &&
           q->added - q->answered < MANY_MAX;
}

static void send(struct client *c)
{
    struct client_queue *q = &c->queue;
    struct rec_change changes[MANY_MAX];
    uint32_t count = 0;
    while (!q->sent && !c->closing && c->session.state == SESSION_UP && !has_time(q)) {
        unsigned taken = gather(q, changes, &count);
        if (count != 0) {
            q->under_way = taken;
            send_many(c, changes, count);
            return;
        }
        if (taken == 0)
            return;
        end_items(c, taken, (struct many_answer){0});
        wake(c, 0);
    }
}

static void on_pause_over(void *arg)
{
    send(arg);
}

void queue_hurry(struct client *c)
{
    c->queue.awaited = c->queue.added;
    if (loop_timer_is_running(&c->queue.pause))
        loop_timer_start_ms(&c->queue.pause, 0); /* outside the caller's stack frames */
}

/* Until then, later changes wait for the file's data. Calls behind them still have time left. */
static uint64_t place_end_ms(const struct client *c, const struct queued *place)
{
    return place->since_ms + (c->deadline_ms / 3 < PLACE_MS ? c->deadline_ms / 3 : PLACE_MS);
}

static void on_timer(void *arg)
{
    struct client *c = arg;
    LIST_EACH_OF(struct queued, item, &c->queue.items, node) {
        if (!item->owner)
            continue;
        if (loop_now_ms() < place_end_ms(c, item)) {
            loop_timer_start_at_ms(&c->queue.timer, place_end_ms(c, item));
            break;
        }
        *item->owner = NULL;
        item->owner = NULL;
        item->is_ready = true;
    }
    send(c);
}

uint64_t queue_deadline(void)
{
    return loop_now_ms() + NEVER_MS;
}

/* ---- for write_behind.c ---- */

static struct queued *append(struct client *c)
{
    struct queued *item = xcalloc(1, sizeof *item);
    item->moment = c->cache.moment;
    list_append(&c->queue.items, &item->node);
    c->queue.added++;
    return item;
}

void queue_each_inode(const struct client *c, bool (*each)(void *arg, uint64_t *inode), void *arg)
{
    LIST_EACH_OF(const struct queued, item, &c->queue.items, node)
        if (item->code != 0)
            (void)msg_each_inode(item->code, bytes_slice(&item->body), each, arg, NULL);
}

void queue_place(struct client *c, struct queued **ret_place)
{
    CHECK(!*ret_place); /* the owner has one place at a time */
    *ret_place = append(c);
    (*ret_place)->owner = ret_place;
    (*ret_place)->since_ms = loop_now_ms();
    if (!loop_timer_is_running(&c->queue.timer))
        loop_timer_start_at_ms(&c->queue.timer, place_end_ms(c, *ret_place));
}

void queue_fill(struct client *c, struct queued *place, uint16_t code, int64_t time_ns,
                struct bytes *take_body, queued_fn *done, void *arg)
{
    CHECK(!place->is_ready && code != 0);
    if (place->owner)
        *place->owner = NULL;
    place->owner = NULL;
    place->code = code;
    place->time_ns = time_ns;
    place->body = *take_body;
    *take_body = (struct bytes){0};
    place->done = done;
    place->arg = arg;
    place->is_ready = true;
    send(c);
}

void queue_leave(struct client *c, struct queued *place)
{
    CHECK(!place->is_ready && place->owner && *place->owner == place);
    *place->owner = NULL;
    place->owner = NULL;
    place->is_ready = true;
    loop_timer_start_ms(&c->queue.timer, 0); /* outside the caller's stack frames */
}

void queue_add(struct client *c, uint16_t code, struct bytes *take_body, struct kept_queued inodes)
{
    struct queued *item = append(c);
    item->inodes = inodes;
    item->kept = keep_queued(c, &inodes);
    queue_fill(c, item, code, c->newest_ns, take_body, NULL, NULL);
}

void queue_wait(struct client *c, uint64_t deadline_ms, client_done_fn *done, void *arg)
{
    struct client_queue *q = &c->queue;
    if (q->added == q->answered) {
        done(arg, 0);
        return;
    }
    struct queue_waiter *w = xcalloc(1, sizeof *w);
    *w = (struct queue_waiter){.after = q->added, .done = done, .arg = arg};
    loop_timer_init(&w->timer, c->loop, on_late, w);
    if (deadline_ms != 0)
        loop_timer_start_at_ms(&w->timer, deadline_ms);
    list_append(&q->waiters, &w->node);
    queue_hurry(c);
}

void client_sync(struct client *c, client_done_fn *done, void *arg)
{
    CHECK_OBJ(c, CLIENT_MAGIC);
    queue_wait(c, client_deadline(c), done, arg);
}

uint64_t client_losses_told(const struct client *c)
{
    return c->queue.losses_told;
}

bool client_has_lost(struct client *c, uint64_t *told)
{
    bool is_news = *told != c->queue.losses;
    *told = c->queue.losses_told = c->queue.losses;
    if (is_news)
        keep_session(c);
    return is_news;
}

bool client_take_directory_loss(struct client *c, uint64_t inode)
{
    return loss_bits_take(c, inode);
}

/* ---- the end ---- */

void queue_directory_lost(struct client *c, uint64_t inode)
{
    if (inode != 0 && !c->closing)
        loss_bits_lose(c, inode);
}

void queue_lost(struct client *c)
{
    c->queue.losses++;
    keep_session(c);
    meta_calls_stop_behind(c);
}

void queue_abandon(struct client *c, int status)
{
    struct client_queue *q = &c->queue;
    unsigned count = (unsigned)(q->added - q->answered);
    q->sent = NULL;
    q->under_way = 0;
    if (count != 0)
        queue_lost(c);
    end_items(c, count, (struct many_answer){.status = status});
    if (c->closing || count == 0)
        return;
    client_tell(c,
                &(struct client_news){
                    .event = CLIENT_CHANGES_LOST, .address = "", .count = count, .status = status});
    wake(c, status);
}

void queue_init(struct client *c)
{
    list_init(&c->queue.items);
    list_init(&c->queue.waiters);
    loop_timer_init(&c->queue.timer, c->loop, on_timer, c);
    loop_timer_init(&c->queue.pause, c->loop, on_pause_over, c);
}

void queue_release(struct client *c)
{
    queue_abandon(c, -ERR_CANCELLED);
    CHECK(c->closing && list_empty(&c->queue.items));
    loop_timer_stop(&c->queue.timer);
    loop_timer_stop(&c->queue.pause);
    while (!list_empty(&c->queue.waiters))
        end_waiter(CONTAINER_OF(c->queue.waiters.next, struct queue_waiter, node), -ERR_CANCELLED);
}

bool queue_may_add(const struct client *c)
{
    return c->behind.next != 0 && c->behind.has_room && !c->behind.is_recalled && !c->closing &&
           client_lease_ms() < c->cache.until_ms && queue_has_room(c) &&
           !participant_is_blocked(&c->pause);
}

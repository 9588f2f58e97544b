/* The queue of metadata write-behind: changes that programs were told are done, and that the leader
 * does not have yet (docs/internals/coherence.md, "Metadata write-behind").
 *
 * The queue is a list of *entries*, in the order of the programs' calls. An entry is one of these:
 *   - A *change*: an encoded request, such as a create or a rename.
 *   - A *place*: reserved for a change that is not known yet. That is the commit of a closed file
 *     whose data is still on its way. Later entries wait behind it. Its owner fills it, which makes
 *     it a change, or leaves it. It expires if the owner takes too long, unless it is *needed*: a
 *     rename behind it must never take effect without its synced commit (P11). If a needed place
 *     is left, that rename is *taken back*.
 *   - *Empty*: a place that was left or has expired. Nothing is sent for it.
 *
 * The entries at the head, up to the first place, go to the leader as one *batch*: one message
 * (meta_many) and one log entry. One batch is in flight at a time, which keeps the order. Its reply
 * removes its entries.
 *
 * Two counters give positions. `added` counts all entries ever appended, and `answered` those that
 * were removed. A caller that needs the changes so far notes `added`, and waits until `answered`
 * has reached that.
 *
 * If a batch fails, the session is given up, since later changes may build on it (L8). All entries
 * are then lost. The inodes that they name remember that, and their next fsync fails.
 * The keep_ functions record the same in shared memory, for the next process after a crash. */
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
    BATCH_BYTES = 256 << 10, /* the change that exceeds it is the last of its batch */
    PLACE_MS = 20000,        /* the leader ends a session that blocks others for 30 s */
    /* The pause between two batches, unless a caller waits. Each batch costs all metaservers a
     * flush, however small it is. */
    PAUSE_MS = 10,
    SLOW_MS = 500, /* behind so old a place, the mount acknowledges nothing that needs it */
};

/* An entry. It is a place while it has an owner; else a change if it has a code; else empty. */
struct queued {
    struct list node;      /* queue.entries */
    uint64_t moment;       /* the attribute cache's count of changes when this was appended */
    struct queued **owner; /* the owner's pointer to this place; cleared when it is none any more */
    uint64_t since_ms;     /* when the place was reserved */
    uint64_t position;     /* queue.added before it was appended */
    struct queued *dependent;      /* the later change that needs this place; or NULL */
    queue_take_back_fn *take_back; /* for that change */
    /* Of a change. */
    uint16_t code;
    struct bytes body;
    int64_t time_ns;           /* as programs have seen it */
    struct kept_queued inodes; /* the files and directories that must report its loss */
    uint64_t kept;   /* its key in the ledger, which tells a successor of the loss (kept.h); or 0 */
    queued_fn *done; /* may be NULL */
    void *arg;
};

/* The outcome of entries that end together. */
struct batch_result {
    int status;         /* not 0: they are lost */
    uint8_t deleg_mode; /* that the leader has recorded for the files that they create */
    uint64_t index;     /* of their log entry */
    uint64_t first_new; /* the number of the first file that they create; set by end_entry */
};

/* A caller of queue_wait. */
struct queue_waiter {
    struct list node; /* queue.waiters, in the order of `after` */
    uint64_t after;   /* it waits until queue.answered has reached this */
    struct loop_timer timer;
    client_done_fn *done;
    void *arg;
};

static void send_next(struct client *c);

/* Takes a place from its owner. It is an empty entry then, unless the caller fills it. */
static void release_place(struct queued *entry)
{
    if (entry->owner)
        *entry->owner = NULL;
    entry->owner = NULL;
    entry->dependent = NULL;
}

/* ---- replies ---- */

static void end_waiter(struct queue_waiter *w, int status)
{
    loop_timer_stop(&w->timer);
    list_remove(&w->node);
    w->done(w->arg, status);
    free(w);
}

static void on_waiter_timeout(void *arg)
{
    end_waiter(arg, -ERR_TIMEOUT);
}

/* Resumes all that waited for entries which have ended: callers of queue_wait, and other requests
 * to the leader, which must not overtake the queue. */
static void wake_waiters(struct client *c, int status)
{
    struct client_queue *q = &c->queue;
    while (!list_empty(&q->waiters)) {
        struct queue_waiter *w = CONTAINER_OF(q->waiters.next, struct queue_waiter, node);
        if (w->after > q->answered)
            break;
        end_waiter(w, status);
    }
    meta_calls_resume(c);
}

/* False for a file that the lost entries have created, unless it is open. It does not exist, so
 * only the fsync of its directory can report the loss. A mount takes its inode numbers from one
 * block, in rising order, so `first_new` identifies these files. */
static bool can_report_loss(struct client *c, uint64_t file, const struct batch_result *result)
{
    bool is_new = result->first_new != 0 &&
                  block_of_inode(file) == block_of_inode(result->first_new) &&
                  number_of_inode(file) >= result->first_new;
    return file != 0 && (!is_new || file_find(c, file));
}

static void end_entry(struct client *c, struct queued *entry, struct batch_result *result)
{
    bool is_lost = result->status != 0 && !c->closing;
    release_place(entry);
    if (entry->code == MSG_meta_create && result->first_new == 0)
        result->first_new = number_of_inode(entry->inodes.files[0]);
    for (unsigned i = 0; is_lost && i < 2; i++) {
        if (can_report_loss(c, entry->inodes.files[i], result))
            file_lost(c, entry->inodes.files[i], result->status);
        queue_directory_lost(c, entry->inodes.directories[i]);
    }
    /* The mount has assumed the write delegation of its new file. The leader has not recorded it.
     */
    if (entry->code == MSG_meta_create && result->status == 0 &&
        result->deleg_mode != DELEG_MODE_WRITE)
        delegs_recalled(c, entry->inodes.files[0]);
    if (entry->done)
        entry->done(entry->arg, result->status, result->index);
    keep_no_more(c, KEPT_QUEUED, entry->kept);
    bytes_release(&entry->body);
    free(entry);
}

/* Ends the first `count` entries. It unlinks all before the first callback, which may append. */
static void end_entries(struct client *c, unsigned count, struct batch_result result)
{
    struct client_queue *q = &c->queue;
    struct list ended;
    CHECK(count <= q->added - q->answered);
    list_init(&ended);
    for (unsigned i = 0; i < count; i++) {
        struct list *node = q->entries.next;
        list_remove(node);
        list_append(&ended, node);
        q->moment = CONTAINER_OF(node, struct queued, node)->moment;
    }
    q->answered += count;
    CHECK(list_empty(&q->entries) == (q->added == q->answered));
    while (!list_empty(&ended)) {
        struct queued *entry = CONTAINER_OF(ended.next, struct queued, node);
        list_remove(&entry->node);
        end_entry(c, entry, &result);
    }
}

static void on_batch_reply(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct client_queue *q = &c->queue;
    struct msg_done_r done = {0};
    if (op != q->batch) /* queue_abandon has ended its entries */
        return;
    q->batch = NULL;
    if (c->closing)
        return;
    if (status == 0)
        status = decode_done_r(reply->body, &done);
    if (status != 0) { /* L8: what follows was built on it */
        session_lost(c, c->session.id);
        return;
    }
    unsigned count = q->batch_size;
    CHECK(count != 0);
    /* Without a lease from this reply, the mount must forget its new inodes when it gives them up.
     */
    c->behind.is_unleased = c->behind.is_unleased || op->leased_at == 0;
    q->batch_size = 0;
    q->index = done.index;
    end_entries(c, count,
                (struct batch_result){.deleg_mode = reply->deleg_mode, .index = done.index});
    wake_waiters(c, 0);
    send_next(c);
}

/* ---- sending ---- */

/* Returns how many entries at the queue's head form the next batch. Copies their changes to
 * `ret_changes`, which borrows the bodies; an empty entry has none. */
static unsigned gather(const struct client_queue *q, struct rec_change *ret_changes,
                       uint32_t *ret_count)
{
    unsigned taken = 0;
    size_t bytes = 0;
    *ret_count = 0;
    LIST_EACH_OF(const struct queued, entry, &q->entries, node) {
        if (entry->owner || *ret_count == MANY_MAX || bytes > BATCH_BYTES)
            break;
        taken++;
        bytes += entry->body.size;
        if (entry->code != 0)
            ret_changes[(*ret_count)++] = (struct rec_change){
                .code = entry->code, .time_ns = entry->time_ns, .body = bytes_slice(&entry->body)};
    }
    return taken;
}

static void send_batch(struct client *c, const struct rec_change *changes, uint32_t count)
{
    CHECK(!c->queue.batch); /* one batch at a time keeps the order */
    CHECK(count != 0 && count <= MANY_MAX && count <= c->queue.batch_size);
    struct meta_op *op = meta_op_new(c, on_batch_reply, NULL);
    encode_meta_many(&op->call.body,
                     &(struct msg_meta_many){.changes = {.count = count, .items = changes}});
    op->call.deadline_ms = queue_deadline();
    c->queue.batch = op;
    loop_timer_start_ms(&c->queue.pause, PAUSE_MS);
    meta_op_start(op, META_CHANGE, MSG_meta_many);
}

/* True if the next batch may wait for more changes: the pause runs, no caller waits, and the batch
 * is not full. */
static bool may_gather(const struct client_queue *q)
{
    return loop_timer_is_running(&q->pause) && q->answered >= q->awaited &&
           q->added - q->answered < MANY_MAX;
}

static const struct queued *head_of(const struct client_queue *q)
{
    return list_empty(&q->entries) ? NULL : CONTAINER_OF(q->entries.next, struct queued, node);
}

/* The place at the head, if it is that old; else NULL. */
static const struct queued *slow_place(const struct client_queue *q)
{
    const struct queued *head = head_of(q);
    return head && head->owner && loop_now_ms() >= head->since_ms + SLOW_MS ? head : NULL;
}

/* Sends the next batch, if it may go now. Empty entries alone end without a message. */
static void send_next(struct client *c)
{
    struct client_queue *q = &c->queue;
    struct rec_change changes[MANY_MAX];
    uint32_t count = 0;
    while (!q->batch && !c->closing && c->session.state == SESSION_UP && !may_gather(q)) {
        unsigned taken = gather(q, changes, &count);
        if (count != 0) {
            q->batch_size = taken;
            send_batch(c, changes, count);
            return;
        }
        if (taken == 0)
            return;
        end_entries(c, taken, (struct batch_result){0});
        wake_waiters(c, 0);
    }
}

static void on_pause_over(void *arg)
{
    send_next(arg);
}

void queue_hurry(struct client *c)
{
    c->queue.awaited = c->queue.added;
    close_behind_hurry(c);
    if (loop_timer_is_running(&c->queue.pause))
        loop_timer_start_ms(&c->queue.pause, 0); /* outside the caller's stack frames */
}

/* ---- places ---- */

/* When a place expires: after a third of a call's deadline at most, so that the calls behind it
 * still have time. Its owner then sends the commit by itself, outside the queue. */
static uint64_t place_end_ms(const struct client *c, const struct queued *place)
{
    return place->since_ms + (c->deadline_ms / 3 < PLACE_MS ? c->deadline_ms / 3 : PLACE_MS);
}

static void expire_places(void *arg)
{
    struct client *c = arg;
    LIST_EACH_OF(struct queued, entry, &c->queue.entries, node) {
        if (!entry->owner || entry->dependent)
            continue;
        if (loop_now_ms() < place_end_ms(c, entry)) {
            loop_timer_start_at_ms(&c->queue.place_timer, place_end_ms(c, entry));
            break;
        }
        release_place(entry);
    }
    send_next(c);
}

uint64_t queue_deadline(void)
{
    /* L20: an acknowledged change has no deadline. */
    return loop_now_ms() + CLIENT_FOREVER_MS;
}

/* ---- adding ---- */

bool queue_may_add(const struct client *c)
{
    const struct queued *slow = slow_place(&c->queue);
    /* It needs inode numbers, free space, a valid lease, and no recall by another client.
     * And the leader must not be stopping all writers, as for a snapshot. */
    return c->behind.next != 0 && c->behind.has_room && !c->behind.is_recalled && !c->closing &&
           client_lease_ms() < c->cache.until_ms && queue_has_room(c) &&
           !participant_is_blocked(&c->pause) && !(slow && slow->dependent);
}

static struct queued *append(struct client *c)
{
    struct queued *entry = xcalloc(1, sizeof *entry);
    entry->moment = c->cache.moment;
    entry->position = c->queue.added++;
    list_append(&c->queue.entries, &entry->node);
    return entry;
}

void queue_each_inode(const struct client *c, bool (*each)(void *arg, uint64_t *inode), void *arg)
{
    LIST_EACH_OF(const struct queued, entry, &c->queue.entries, node)
        if (entry->code != 0)
            (void)msg_each_inode(entry->code, bytes_slice(&entry->body), each, arg, NULL);
}

void queue_place(struct client *c, struct queued **ret_place)
{
    CHECK(!*ret_place); /* the owner has one place at a time */
    *ret_place = append(c);
    (*ret_place)->owner = ret_place;
    (*ret_place)->since_ms = loop_now_ms();
    if (!loop_timer_is_running(&c->queue.place_timer))
        loop_timer_start_at_ms(&c->queue.place_timer, place_end_ms(c, *ret_place));
}

void queue_fill(struct client *c, struct queued *place, uint16_t code, int64_t time_ns,
                struct bytes *take_body, queued_fn *done, void *arg)
{
    CHECK(place->code == 0 && code != 0);
    release_place(place);
    place->code = code;
    place->time_ns = time_ns;
    place->body = *take_body;
    *take_body = (struct bytes){0};
    place->done = done;
    place->arg = arg;
    send_next(c);
}

bool queue_is_slow(const struct client *c)
{
    return slow_place(&c->queue) != NULL;
}

void queue_need(struct client *c, struct queued *place, queue_take_back_fn *take_back)
{
    CHECK(place->owner && !place->dependent);
    place->dependent = CONTAINER_OF(c->queue.entries.previous, struct queued, node);
    place->take_back = take_back;
    CHECK(place->dependent->code != 0);
}

bool queue_is_needed(const struct queued *place)
{
    return place && place->dependent;
}

uint64_t queue_position(const struct queued *place)
{
    return place->position;
}

static void take_back(struct client *c, const struct queued *place, struct queued *change)
{
    change->code = place->take_back(c, &change->body);
    for (unsigned i = 0; i < 2; i++) {
        if (change->inodes.files[i] != 0)
            file_lost(c, change->inodes.files[i], -ERR_IO);
        queue_directory_lost(c, change->inodes.directories[i]);
    }
    queue_lost(c);
    client_tell(c, &(struct client_news){
                       .event = CLIENT_CHANGES_LOST, .address = "", .count = 1, .status = -ERR_IO});
}

void queue_leave(struct client *c, struct queued *place)
{
    struct queued *dependent = place->dependent;
    CHECK(place->owner && *place->owner == place);
    release_place(place);
    if (dependent && !c->closing)
        take_back(c, place, dependent);
    loop_timer_start_ms(&c->queue.place_timer, 0); /* outside the caller's stack frames */
}

void queue_add(struct client *c, uint16_t code, struct bytes *take_body, struct kept_queued inodes)
{
    struct queued *entry = append(c);
    entry->inodes = inodes;
    entry->kept = keep_queued(c, &inodes);
    queue_fill(c, entry, code, c->newest_ns, take_body, NULL, NULL);
}

/* ---- waiting ---- */

void queue_wait(struct client *c, uint64_t deadline_ms, client_done_fn *done, void *arg)
{
    struct client_queue *q = &c->queue;
    if (q->added == q->answered) {
        done(arg, 0);
        return;
    }
    struct queue_waiter *w = xcalloc(1, sizeof *w);
    *w = (struct queue_waiter){.after = q->added, .done = done, .arg = arg};
    loop_timer_init(&w->timer, c->loop, on_waiter_timeout, w);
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

/* ---- losses ---- */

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
    q->batch = NULL;
    q->batch_size = 0;
    if (count != 0)
        queue_lost(c);
    end_entries(c, count, (struct batch_result){.status = status});
    if (c->closing || count == 0)
        return;
    client_tell(c,
                &(struct client_news){
                    .event = CLIENT_CHANGES_LOST, .address = "", .count = count, .status = status});
    wake_waiters(c, status);
}

/* ---- start and end ---- */

void queue_init(struct client *c)
{
    list_init(&c->queue.entries);
    list_init(&c->queue.waiters);
    loop_timer_init(&c->queue.place_timer, c->loop, expire_places, c);
    loop_timer_init(&c->queue.pause, c->loop, on_pause_over, c);
}

void queue_release(struct client *c)
{
    queue_abandon(c, -ERR_CANCELLED);
    CHECK(c->closing && list_empty(&c->queue.entries));
    loop_timer_stop(&c->queue.place_timer);
    loop_timer_stop(&c->queue.pause);
    while (!list_empty(&c->queue.waiters))
        end_waiter(CONTAINER_OF(c->queue.waiters.next, struct queue_waiter, node), -ERR_CANCELLED);
}

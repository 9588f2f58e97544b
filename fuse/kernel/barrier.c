/* Waits until the kernel holds no more write-backs of a file. barrier.h says why that is correct,
 * and numbers the four places where a write-back can be.
 *
 * There are two kinds of barrier. That of a *waiter* covers only the write-backs that the kernel
 * holds now. That of a *return* of a delegation must leave none at all. `step` advances both:
 *   1. A return waits while the file is busy: a write-back or a truncate lacks its reply, or has
 *      had it only just now (places 1 and 4). Any new write-back brings it back to this step.
 *   2. A *try* sends a marker (place 2). When that arrives, the barrier has *passed* if a slot was
 *      free (place 3).
 *   3. Otherwise the barrier is *stalled*, and tries again. It also passes when a *streak* that
 *      began later is complete, and a return passes at its deadlock limit. A long stall calls
 *      free_slots.
 *   4. The barrier ends when the write-backs that were read by then have their replies.
 *
 * In the names of counters, "read" means read from the device. For example, a connection has 128
 * slots, and 990 requests have had their replies when the marker is sent. When the marker arrives,
 * 1,030 have been read. At most 40 can have had a slot, so the barrier has passed. */
#include "fuse/kernel/barrier.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { MARKERS_PER_MS = 1 << 16 }; /* more than a process can send */

struct barrier_file {
    unsigned handle_count;
    uint64_t read_count, reply_count; /* write-backs read from the device, and their replies */
    uint64_t busy_ms;                 /* since when one of them has been without a reply */
    uint64_t truncate;       /* the kernel's number of a truncate without a reply; 0 = none */
    uint64_t truncate_count; /* truncates that have their replies */
    uint64_t released_ms;    /* until then a thread may block its write-backs */
    bool is_invalidating;
    struct barrier *returning; /* the barrier of its return; or NULL */
};

/* A caller of barriers_await. */
struct waiter {
    unsigned barrier_count;
    barrier_done_fn *done;
    void *arg;
};

struct barrier {
    struct list node; /* barriers.running */
    uint64_t inode;
    struct waiter *waiter;   /* NULL for a return */
    uint64_t truncate_count; /* the file's, when the barrier began */
    uint64_t stalled_ms;     /* since when all slots are taken; 0 = they are not */
    uint64_t stalled_count;  /* read_count when a marker first found them taken; 0 = none has */
    uint64_t deadlock_ms;    /* BARRIER_DEADLOCK_MS after that */
    bool is_over;            /* the file's last handle was released */

    /* One try. */
    uint64_t marker;      /* the try's first marker; 0 = none was sent */
    uint64_t mark_ms;     /* when the next marker is due */
    uint64_t reply_count; /* of all files, when the first marker was sent */
    uint64_t read_count;  /* the file's, at that time. For a waiter, when the marker arrived */
    bool has_passed;      /* see steps 2 and 3 */
};

void barriers_init(struct barriers *d, barrier_duty_fn *act, void *arg, uint64_t now_ms)
{
    *d = (struct barriers){.last_marker = now_ms * MARKERS_PER_MS,
                           .first_ms = now_ms + BARRIER_RELEASE_MS,
                           .act = act,
                           .arg = arg};
    map_init(&d->files, 0);
    list_init(&d->running);
}

static void waiter_drop(struct waiter *w)
{
    if (--w->barrier_count > 0)
        return;
    w->done(w->arg);
    free(w);
}

/* Returns whether it was the barrier of a return. */
static bool end(struct barriers *d, struct barrier *take_barrier)
{
    struct barrier_file *f = map_get(&d->files, take_barrier->inode);
    struct waiter *w = take_barrier->waiter;
    if (f && f->returning == take_barrier)
        f->returning = NULL;
    list_remove(&take_barrier->node);
    free(take_barrier);
    if (w)
        waiter_drop(w);
    return !w;
}

void barriers_release(struct barriers *d)
{
    while (!list_empty(&d->running))
        (void)end(d, CONTAINER_OF(d->running.next, struct barrier, node));
    map_release_and_free(&d->files);
}

/* ---- what the kernel sends ---- */

void barriers_on_open(struct barriers *d, uint64_t inode)
{
    struct barrier_file *f = map_get(&d->files, inode);
    if (!f) {
        f = xcalloc(1, sizeof *f);
        f->released_ms = d->first_ms;
        (void)map_put(&d->files, inode, f);
    }
    f->handle_count++;
}

/* The last handle has no copy left, so the file's barriers end at their next step. */
void barriers_on_release(struct barriers *d, uint64_t inode)
{
    struct barrier_file *f = map_get(&d->files, inode);
    CHECK(f && f->handle_count > 0);
    if (--f->handle_count > 0)
        return;
    LIST_EACH_OF(struct barrier, x, &d->running, node)
        x->is_over = x->is_over || x->inode == inode;
    free(map_remove(&d->files, inode));
}

static bool may_have_slot(const struct barrier_request *request)
{
    return request->kind == BARRIER_BACKGROUND || request->kind == BARRIER_WRITE_BACK;
}

/* The file of a write-back, a truncate or an fsync, if it is registered; else NULL. */
static struct barrier_file *file_of(const struct barriers *d, const struct barrier_request *request)
{
    return request->kind > BARRIER_BACKGROUND ? map_get(&d->files, request->inode) : NULL;
}

/* A streak is a series of reads or writes that one thread has in flight at once; a reply ends it.
 * One of BARRIER_STREAK requests proves that the kernel's background queue was empty at some time
 * after its first request was read. `admitted_count` records that point. */
static void extend_streak(struct barriers *d, const struct barrier_request *request)
{
    struct barrier_streak *s = &d->streaks[request->thread % BARRIER_THREADS];
    if (s->thread != request->thread)
        *s = (struct barrier_streak){request->thread, 0, request->unique, d->read_count};
    if (++s->length < BARRIER_STREAK)
        return;
    d->admitted_count = s->read_count > d->admitted_count ? s->read_count : d->admitted_count;
    s->thread = 0;
}

void barriers_on_request(struct barriers *d, const struct barrier_request *request, uint64_t now_ms)
{
    struct barrier_file *f = file_of(d, request);
    if (request->kind == BARRIER_BACKGROUND && request->thread != 0)
        extend_streak(d, request);
    d->read_count += may_have_slot(request);
    if (!f)
        return;
    if (request->kind == BARRIER_WRITE_BACK && f->read_count == f->reply_count)
        f->busy_ms = now_ms;
    if (request->kind == BARRIER_WRITE_BACK)
        f->read_count++;
    else if (request->kind == BARRIER_TRUNCATE)
        f->truncate = request->unique;
    /* An fsync holds the inode's lock, so no other thread can be blocking the write-backs. */
    else if (request->kind == BARRIER_FSYNC)
        f->released_ms = 0;
}

void barriers_before_reply(struct barriers *d, const struct barrier_request *request)
{
    struct barrier_streak *s = &d->streaks[request->thread % BARRIER_THREADS];
    if (s->thread == request->thread && request->unique >= s->unique)
        s->thread = 0;
}

void barriers_on_reply(struct barriers *d, const struct barrier_request *request, uint64_t now_ms)
{
    struct barrier_file *f = file_of(d, request);
    barriers_before_reply(d, request);
    d->reply_count += may_have_slot(request);
    CHECK(d->reply_count <= d->read_count);
    if (f && request->kind == BARRIER_WRITE_BACK && f->reply_count < f->read_count) {
        bool is_brief = f->is_invalidating && now_ms < f->busy_ms + BARRIER_STEP_MS;
        uint64_t released_ms = now_ms + (is_brief ? BARRIER_RELEASE_SOON_MS : BARRIER_RELEASE_MS);
        f->released_ms = released_ms > f->released_ms ? released_ms : f->released_ms;
        f->reply_count++;
    } else if (f && request->kind == BARRIER_TRUNCATE) {
        f->truncate = f->truncate == request->unique ? 0 : f->truncate;
        f->truncate_count++;
        f->released_ms = now_ms + BARRIER_RELEASE_MS;
    }
}

void barriers_on_invalidation(struct barriers *d, uint64_t inode, bool is_running)
{
    struct barrier_file *f = map_get(&d->files, inode);
    if (f)
        f->is_invalidating = is_running;
}

/* ---- one barrier ---- */

static void begin_try(struct barrier *x, uint64_t mark_ms)
{
    x->marker = 0;
    x->mark_ms = mark_ms;
    x->has_passed = false;
}

static void mark(struct barriers *d, struct barrier *x, const struct barrier_file *f,
                 uint64_t now_ms)
{
    uint64_t marker = ++d->last_marker;
    if (x->marker == 0) {
        x->marker = marker;
        x->reply_count = d->reply_count;
        x->read_count = f->read_count;
    }
    x->mark_ms = now_ms + BARRIER_RESEND_MS;
    d->act(d->arg, BARRIER_MARK, x->inode, marker);
}

/* Asks the mount to end what keeps all slots taken. If files are being written back, the return of
 * their delegations stops the programs that store into them. Otherwise the slots may belong to
 * reads that wait for this very return, so those are run. */
static void free_slots(struct barriers *d, const struct barrier *x)
{
    bool has_write_backs = false;
    MAP_EACH(e, &d->files) {
        const struct barrier_file *f = e->value;
        if (f->reply_count == f->read_count)
            continue;
        has_write_backs = true;
        d->act(d->arg, BARRIER_RECALL, e->key, 0);
    }
    if (!has_write_backs && !x->waiter)
        d->act(d->arg, BARRIER_RUN_CALLS, x->inode, 0);
}

/* True if a return must wait for the file's truncate. Only the first truncate counts: it releases
 * all write-backs, and no page is left for a later one to block. */
static bool awaits_truncate(const struct barrier *x, const struct barrier_file *f)
{
    return !x->waiter && f->truncate != 0 && f->truncate_count == x->truncate_count;
}

static bool is_done(const struct barrier *x, const struct barrier_file *f)
{
    return x->has_passed && f->reply_count >= x->read_count;
}

/* True if a streak has begun and completed since the stall, or a return has reached its limit. */
static bool ends_stall(const struct barriers *d, const struct barrier *x, uint64_t now_ms)
{
    return d->admitted_count >= x->stalled_count || (!x->waiter && now_ms >= x->deadlock_ms);
}

/* Acts once at most, as its last step: the duty may end the barrier. */
static void step(struct barriers *d, struct barrier *x, uint64_t now_ms)
{
    const struct barrier_file *f = x->is_over ? NULL : map_get(&d->files, x->inode);
    uint64_t inode = x->inode;
    if (f && !x->waiter) {
        bool is_busy =
            awaits_truncate(x, f) || f->reply_count < f->read_count || now_ms < f->released_ms;
        if (is_busy || (x->marker != 0 && f->read_count != x->read_count))
            begin_try(x, now_ms);
        if (is_busy)
            x->stalled_count = 0;
        if (awaits_truncate(x, f))
            d->act(d->arg, BARRIER_RUN_TRUNCATE, inode, 0);
        if (is_busy)
            return;
    }
    if (f && !x->has_passed && x->stalled_count != 0 && ends_stall(d, x, now_ms)) {
        x->has_passed = true;
        x->read_count = f->read_count;
    }
    if (!f || is_done(x, f)) {
        if (end(d, x))
            d->act(d->arg, BARRIER_DONE, inode, 0);
    } else if (x->stalled_ms != 0 && now_ms >= x->stalled_ms + BARRIER_STALL_MS) {
        x->stalled_ms = now_ms;
        free_slots(d, x);
    } else if (!x->has_passed && now_ms >= x->mark_ms) {
        mark(d, x, f, now_ms);
    }
}

void barriers_on_marker(struct barriers *d, uint64_t inode, uint64_t marker, unsigned slots,
                        uint64_t now_ms)
{
    const struct barrier_file *f = map_get(&d->files, inode);
    if (!f)
        return;
    LIST_EACH_OF(struct barrier, x, &d->running, node) {
        if (x->inode != inode || x->marker == 0 || marker < x->marker || x->has_passed)
            continue;
        x->has_passed = d->read_count - x->reply_count < slots;
        if (x->has_passed || x->stalled_ms == 0)
            x->stalled_ms = x->has_passed ? 0 : now_ms;
        if (!x->has_passed && x->stalled_count == 0) {
            x->stalled_count = d->read_count;
            x->deadlock_ms = now_ms + BARRIER_DEADLOCK_MS;
        }
        if (!x->has_passed)
            begin_try(x, now_ms + BARRIER_AGAIN_MS);
        else if (x->waiter)
            x->read_count = f->read_count;
    }
    if (f->returning)
        step(d, f->returning, now_ms);
}

static struct barrier *add(struct barriers *d, uint64_t inode, struct waiter *w)
{
    struct barrier *x = xcalloc(1, sizeof *x);
    x->inode = inode;
    x->waiter = w;
    if (w)
        w->barrier_count++;
    list_append(&d->running, &x->node);
    return x;
}

bool barriers_begin(struct barriers *d, uint64_t inode, uint64_t now_ms)
{
    struct barrier_file *f = map_get(&d->files, inode);
    LIST_EACH_OF(struct barrier, x, &d->running, node)
        if (x->inode == inode && !x->waiter)
            (void)end(d, x);
    if (!f)
        return false;
    f->returning = add(d, inode, NULL);
    f->returning->truncate_count = f->truncate_count;
    step(d, f->returning, now_ms);
    return true;
}

bool barriers_have_file(const struct barriers *d, uint64_t inode)
{
    return inode == 0 ? d->files.count > 0 : map_get(&d->files, inode) != NULL;
}

void barriers_await(struct barriers *d, uint64_t inode, barrier_done_fn *done, void *arg)
{
    struct waiter *w = xmalloc(sizeof *w);
    *w = (struct waiter){.barrier_count = 1, .done = done, .arg = arg};
    if (inode == 0)
        MAP_EACH(e, &d->files)
            (void)add(d, e->key, w);
    else if (barriers_have_file(d, inode))
        (void)add(d, inode, w);
    waiter_drop(w);
}

bool barriers_are_running(const struct barriers *d)
{
    return !list_empty(&d->running);
}

void barriers_step(struct barriers *d, uint64_t now_ms)
{
    size_t count = 0;
    LIST_EACH(node, &d->running)
        count++;
    /* A duty may begin and end other barriers, so no pointer is kept across a step. */
    while (count-- > 0 && !list_empty(&d->running)) {
        struct barrier *x = CONTAINER_OF(d->running.next, struct barrier, node);
        list_remove(&x->node);
        list_append(&d->running, &x->node);
        step(d, x, now_ms);
    }
}

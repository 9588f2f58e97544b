/* A client of sim-deleg: the gate before the data of its one file, what is not written out yet, and
 * what it believes of the leader. While it is stopped everything that is for it waits. */
#include <string.h>

#include "common/base/check.h"
#include "tests/sim/deleg_sim_client.h"

enum { SURE_MS = 4000, ALIVE_US = 500000 };

struct letter {
    struct list node;
    event_fn *fn;
    void *arg;
    uint64_t number;
};

struct client clients[MOUNTS];

/* ---- a process that may stand still ---- */

void deliver(int mount, event_fn *fn, void *arg, uint64_t number)
{
    struct client *c = &clients[mount];
    if (!c->is_stopped) {
        fn(arg, number);
        return;
    }
    struct letter *l = alloc(sizeof *l);
    *l = (struct letter){.fn = fn, .arg = arg, .number = number};
    list_append(&c->inbox, &l->node);
}

void client_stop(int mount)
{
    struct client *c = &clients[mount];
    c->is_stopped = !c->is_stopped;
    if (!c->is_stopped)
        pump(mount); /* its timers are due before it reads anything */
    while (!c->is_stopped && !list_empty(&c->inbox)) {
        struct letter *l = CONTAINER_OF(c->inbox.next, struct letter, node);
        list_remove(&l->node);
        l->fn(l->arg, l->number);
    }
}

static bool is_sure(const struct client *c)
{
    return now_us < c->sure_us + SURE_MS * 1000;
}

bool client_is_doubtful(int mount)
{
    const struct client *c = &clients[mount];
    return c->is_stopped || c->was_silent || !is_sure(c) || !chunks_is_allowed(mount, c->session);
}

/* ---- writing out ---- */

static void on_written(void *arg, uint64_t number);

static void write_out(int mount)
{
    struct client *c = &clients[mount];
    if (c->is_writing)
        return;
    c->is_writing = true;
    after_us(one_in(400) ? between(5500000, 12000000) : between(300, 4000), mount, on_written, c,
             (uint64_t)mount);
}

static void written(void *arg, uint64_t number)
{
    struct client *c = arg;
    int mount = (int)number;
    c->is_writing = false;
    if (c->is_dirty && !chunks_write(mount, c->session, c->units, c->size))
        trace("mount %d: what it wrote is lost", mount);
    memset(c->units, 0, sizeof c->units);
    c->is_dirty = false;
    if (c->deleg.phase == DELEG_WRITING)
        deleg_written(&c->deleg);
    pump(mount);
}

static void on_written(void *arg, uint64_t number)
{
    deliver((int)number, written, arg, number);
}

/* ---- calls ---- */

static void on_read(void *arg, uint64_t number)
{
    struct request *r = arg;
    (void)number;
    for (unsigned i = 0; i < 2; i++)
        if (r->values[i] == 0)
            r->values[i] = stored[r->from + i];
    kernel_answered(r);
}

static void write_units(struct client *c, struct request *r)
{
    r->placed = r->from;
    if (c->is_lost) { /* an error */
        oracle_lost(r->mount);
        return;
    }
    uint32_t end = c->size > stored_size ? c->size : stored_size;
    r->placed = r->appends ? end : r->from;
    for (uint32_t i = 0; i < r->count; i++)
        c->units[r->placed + i] = r->op ? r->op : r->page_units[i];
    if (r->placed + r->count > end && r->thread >= 0)
        end = r->placed + r->count;
    c->size = end;
    c->is_dirty = true;
}

static void append(struct client *c, struct request *r)
{
    write_units(c, r);
    uint64_t from = (uint64_t)r->placed * UNIT;
    if (deleg_may_be_cached(&c->deleg, from, from + (uint64_t)r->count * UNIT))
        kernel_drop(r);
    else
        kernel_answered(r);
}

static void reply(void *arg, uint64_t number)
{
    (void)number;
    kernel_answered(arg);
}

static void on_slow_reply(void *arg, uint64_t mount)
{
    deliver((int)mount, reply, arg, mount);
}

static void run(struct client *c, struct request *r)
{
    int mount = (int)(c - clients);
    deleg_ran(&c->deleg, &r->call, now_us / 1000);
    trace("mount %d: thread %d runs %d at %u, %u units", mount, r->thread, r->call.kind, r->from,
          r->count);
    switch (r->call.kind) {
    case DELEG_READ:
        memcpy(r->values, &c->units[r->from], sizeof r->values);
        after_us(one_in(100) ? 20000 : between(30, 1000), mount, on_read, r, 0);
        return;
    case DELEG_CHANGE:
        if (r->appends)
            append(c, r);
        else if (r->thread == NO_THREAD) /* a truncate */
            after_us(between(300, 4000), mount, on_slow_reply, r, (uint64_t)mount);
        else
            kernel_opened(mount, r->thread);
        return;
    case DELEG_SIZE:
        r->size = c->size > stored_size ? c->size : stored_size;
        break;
    case DELEG_WRITEBACK:
        write_units(c, r);
        if (!one_in(4))
            break;
        after_us(between(300, 20000), mount, on_slow_reply, r, (uint64_t)mount); /* a full buffer */
        return;
    default:
        write_units(c, r);
    }
    kernel_answered(r);
}

/* In doubt only what is written goes on: what is ours to write stays so until the session ends, and
 * then no chunkserver takes it. */
static bool may_run(const struct client *c, const struct request *r)
{
    bool is_ours = is_sure(c) && !c->was_silent && !c->is_lost;
    return (is_ours || r->call.kind == DELEG_WRITEBACK) && deleg_may_run(&c->deleg, &r->call);
}

static bool overtakes(const struct request *r)
{
    return r->call.kind == DELEG_SIZE || r->call.kind == DELEG_WRITEBACK;
}

static struct barrier_request barrier_request_of(const struct request *r)
{
    enum barrier_kind kind =
        r->call.kind == DELEG_WRITEBACK ? BARRIER_WRITE_BACK : BARRIER_TRUNCATE;
    return (struct barrier_request){r->thread == NO_THREAD ? kind : BARRIER_OTHER, r->inode,
                                    (uintptr_t)r, 0};
}

void client_replied(const struct request *r)
{
    struct barrier_request request = barrier_request_of(r);
    barriers_on_reply(&clients[r->mount].barriers, &request, now_us / 1000);
}

/* No thread of the simulated kernel wakes later than a barrier waits for it. */
static void check_in_time(const struct client *c, const struct request *r)
{
    LIST_EACH_OF(const struct request, held, &c->waiting, node)
        if (held->call.kind == DELEG_WRITE)
            return;
    if (deleg_is_late(&c->deleg, &r->call))
        fail("mount %d takes the write-back of unit %u for a late one", r->mount, r->from);
}

static void on_request(void *arg, uint64_t number)
{
    struct request *r = arg;
    struct client *c = &clients[number];
    struct barrier_request request = barrier_request_of(r);
    if (r->marker != 0) {
        barriers_on_marker(&c->barriers, r->inode, r->marker, SLOTS, now_us / 1000);
        return;
    }
    barriers_on_request(&c->barriers, &request, now_us / 1000);
    if (r->inode == OTHER_INODE) {
        after_us(between(1000, 10000), r->mount, on_slow_reply, r, number);
        return;
    }
    check_in_time(c, r);
    if ((overtakes(r) || list_empty(&c->waiting)) && may_run(c, r))
        run(c, r);
    else
        list_append(&c->waiting, &r->node);
    pump((int)number);
}

void client_request(struct request *r)
{
    bool reads = r->call.kind == DELEG_READ || r->call.kind == DELEG_SIZE;
    r->call.needs = reads ? DELEG_MODE_READ : DELEG_MODE_WRITE;
    deliver(r->mount, on_request, r, (uint64_t)r->mount);
}

/* ---- the turn ---- */

static uint8_t needs(int mount)
{
    uint8_t most = DELEG_MODE_NONE;
    LIST_EACH_OF(const struct request, r, &clients[mount].waiting, node) {
        uint8_t deleg_mode = kernel_is_writer(mount) ? DELEG_MODE_WRITE : r->call.needs;
        most = deleg_mode > most ? deleg_mode : most;
    }
    return most;
}

static void inval(struct client *c)
{
    struct deleg_range locked[THREADS], ranges[DELEG_RANGES + THREADS];
    unsigned count = 0;
    LIST_EACH_OF(const struct request, r, &c->waiting, node) {
        unsigned at = count;
        if (r->call.kind != DELEG_READ)
            continue;
        for (; at > 0 && locked[at - 1].from > r->call.offset; at--)
            locked[at] = locked[at - 1];
        locked[at] = (struct deleg_range){r->call.offset, r->call.end};
        count++;
    }
    count = deleg_ranges(&c->deleg, locked, count, ranges);
    barriers_on_invalidation(&c->barriers, SHARED_INODE, true);
    kernel_inval((int)(c - clients), ranges, count);
}

static void send_alive(struct client *c);

static void claim(struct client *c)
{
    int mount = (int)(c - clients);
    c->was_silent = false;
    if (c->is_void) {
        c->is_void = c->is_lost = false;
        c->leased = c->leased_next;
        send_alive(c);
        for (int i = 0; i < THREADS; i++)
            if (c->is_opening[i]) /* perhaps lost with the last leader */
                leader_on_open(mount, c->session, c->leased, i);
    }
    leader_on_claim(mount, c->session, c->leased, c->deleg.mode_requested, ++c->call);
}

void run_all(struct client *c, bool only_truncate)
{
    LIST_EACH_OF(struct request, r, &c->waiting, node) {
        if (r->call.needs > c->deleg.mode || (only_truncate && r->thread != NO_THREAD))
            continue;
        list_remove(&r->node);
        run(c, r);
    }
}

/* In order, but for those that wait for nobody. */
static void run_next(struct client *c)
{
    bool is_first = true;
    LIST_EACH_OF(struct request, r, &c->waiting, node) {
        if ((is_first || overtakes(r)) && may_run(c, r)) {
            list_remove(&r->node);
            run(c, r);
        } else {
            is_first = false;
        }
    }
}

/* ---- the pump ---- */

static void on_timer(void *arg, uint64_t number);

void pump(int mount)
{
    struct client *c = &clients[mount];
    if (c->is_pumping)
        return;
    c->is_pumping = true;
    c->was_silent = c->was_silent || !is_sure(c);
    if (c->is_void || c->was_silent)
        deleg_recalled(&c->deleg);
    for (enum deleg_duty duty = DELEG_RUN; duty != DELEG_NOTHING;) {
        run_next(c);
        duty = deleg_next(&c->deleg, needs(mount), now_us / 1000);
        if (duty != DELEG_NOTHING)
            trace("mount %d: duty %d, phase %d, holds %d", mount, duty, c->deleg.phase,
                  c->deleg.mode);
        if (duty == DELEG_REQUEST)
            claim(c);
        else if (duty == DELEG_INVAL)
            inval(c);
        else if (duty == DELEG_BARRIER)
            begin_barrier(c);
        else if (duty == DELEG_RUN)
            run_all(c, false);
        else if (duty == DELEG_WRITE_OUT)
            write_out(mount);
    }
    c->is_pumping = false;
    uint64_t wake_ms = deleg_wake_ms(&c->deleg, needs(mount));
    if (wake_ms != 0)
        after_us(wake_ms * 1000 > now_us ? wake_ms * 1000 - now_us : 1, mount, on_timer, c,
                 ++c->timer);
}

static void timer(void *arg, uint64_t number)
{
    struct client *c = arg;
    if (number == c->timer)
        pump((int)(c - clients));
}

static void on_timer(void *arg, uint64_t number)
{
    deliver((int)((struct client *)arg - clients), timer, arg, number);
}

static void on_invalidated(void *arg, uint64_t number)
{
    barriers_on_invalidation(&((struct client *)arg)->barriers, SHARED_INODE, false);
    deleg_invalidated(&((struct client *)arg)->deleg);
    pump((int)number);
}

void client_invalidated(int mount)
{
    deliver(mount, on_invalidated, &clients[mount], (uint64_t)mount);
}

/* ---- the leader ---- */

static void send_alive(struct client *c)
{
    leader_on_alive((int)(c - clients), c->session, c->leased, now_us);
}

static void alive(void *arg, uint64_t number)
{
    (void)number;
    send_alive(arg);
    pump((int)((struct client *)arg - clients));
}

static void on_alive(void *arg, uint64_t number)
{
    struct client *c = arg;
    deliver((int)number, alive, arg, number);
    if (c->is_dirty && !c->is_stopped && one_in(4))
        write_out((int)number);
    after_us(ALIVE_US, (int)number, on_alive, arg, number);
}

static void lose(struct client *c)
{
    c->is_lost = true;
    c->is_dirty = false;
    c->size = 0;
    memset(c->units, 0, sizeof c->units);
    oracle_lost((int)(c - clients)); /* of what it did since it has ended, too */
}

static void on_heard(void *arg, uint64_t mount)
{
    struct client *c = &clients[mount];
    struct heard *heard = arg;
    uint64_t leased = heard->leased;
    c->was_silent = c->was_silent || !is_sure(c);
    c->sure_us = heard->sent_us > c->sure_us ? heard->sent_us : c->sure_us;
    if (heard->session != c->session)
        lose(c);
    c->session = heard->session;
    if (leased != c->leased && !(c->is_void && leased == c->leased_next)) {
        c->is_void = true;
        c->leased_next = leased;
        if (c->deleg.phase == DELEG_REQUESTING)
            claim(c); /* the old one is void, too */
    }
    pump((int)mount);
}

void client_heard(int mount, struct heard *take_heard)
{
    deliver(mount, on_heard, take_heard, (uint64_t)mount);
}

/* As in the real client, a reply counts only for its own request. */
static void on_granted(void *arg, uint64_t call_and_hold)
{
    struct client *c = arg;
    if (c->deleg.phase == DELEG_REQUESTING && !c->is_void && call_and_hold >> 8 == c->call)
        deleg_granted(&c->deleg, (uint8_t)call_and_hold, now_us / 1000);
    pump((int)(c - clients));
}

void client_granted(int mount, uint8_t deleg_mode, uint64_t call)
{
    deliver(mount, on_granted, &clients[mount], call << 8 | deleg_mode);
}

static void on_recalled(void *arg, uint64_t number)
{
    deleg_recalled(&((struct client *)arg)->deleg);
    pump((int)number);
}

void client_recalled(int mount)
{
    deliver(mount, on_recalled, &clients[mount], (uint64_t)mount);
}

/* ---- opens ---- */

static void on_open(void *arg, uint64_t thread)
{
    struct client *c = arg;
    c->is_opening[thread] = true;
    leader_on_open((int)(c - clients), c->session, c->leased, (int)thread);
}

void client_open(int mount, int thread)
{
    deliver(mount, on_open, &clients[mount], (uint64_t)thread);
}

/* `number`: hold and thread. */
static void on_opened(void *arg, uint64_t number)
{
    struct client *c = arg;
    int mount = (int)(c - clients), thread = (int)(number % THREADS);
    if (!c->is_opening[thread])
        return;
    c->is_opening[thread] = false;
    if (!c->is_void)
        deleg_opened(&c->deleg, (uint8_t)(number / THREADS));
    bool reads = c->deleg.mode == DELEG_MODE_READ ||
                 (c->deleg.phase == DELEG_REQUESTING && c->deleg.mode_requested == DELEG_MODE_READ);
    if (reads) { /* no page may be locked by a write while this is given back */
        struct request *r = alloc(sizeof *r);
        r->mount = mount;
        r->thread = thread;
        r->call = (struct deleg_call){.kind = DELEG_CHANGE, .needs = DELEG_MODE_WRITE};
        list_append(&c->waiting, &r->node);
    } else {
        kernel_opened(mount, thread);
    }
    pump(mount);
}

void client_opened(int mount, int thread, uint8_t deleg_mode)
{
    deliver(mount, on_opened, &clients[mount], (uint64_t)deleg_mode * THREADS + (uint64_t)thread);
}

/* ---- life ---- */

void client_start(int mount)
{
    struct client *c = &clients[mount];
    if (c->barriers.act)
        barriers_release(&c->barriers);
    *c = (struct client){.is_void = false};
    barriers_init(&c->barriers, on_barrier_duty, c, now_us / 1000);
    list_init(&c->waiting);
    list_init(&c->inbox);
    after_us(0, mount, on_alive, c, (uint64_t)mount);
}

void client_die(int mount)
{
    list_init(&clients[mount].waiting);
    list_init(&clients[mount].inbox);
    clients[mount].is_stopped = false;
}

bool client_is_invalidating(int mount)
{
    return clients[mount].deleg.phase == DELEG_INVALIDATING;
}

bool client_is_idle(int mount)
{
    return list_empty(&clients[mount].waiting);
}

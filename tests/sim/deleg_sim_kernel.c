/* A kernel that mounts the file: threads with their calls, pages with their locks, and the thread
 * that drops pages. It does what fs/fuse/file.c does without a writeback cache:
 *   - a read locks the pages that it lacks until they are answered; one that goes beyond the size
 *     asks for that first, and the answer is thrown away when pages were dropped meanwhile;
 *   - a write has the inode's lock. It copies whole pages in and unlocks them at once; a part of a
 *     page that is not there stays locked until the answer, and is not believed. The kernel ends
 *     the request there and goes on with the next one;
 *   - an append has that lock, too, and goes past the pages, to where the kernel believes the end.
 *     Since Linux 6.6 it drops those that are there;
 *   - a page changed through a mapping is written back when it is dropped, or by the flusher.
 * Before Linux 6.16, the drop of a clean page does not wait for its copy (deleg_sim_copies.c). */
#include "tests/sim/deleg_sim.h"

#include <string.h>

#include "common/base/check.h"

enum { PAGES = UNITS / 2, UNLOCKED = -1, INVALIDATOR = THREADS, STEP_US = 3 };

struct page {
    bool is_there, is_true, is_dirty, in_writeback;
    int locked_by;
    uint32_t units[2];
};

enum state { IDLE, BEGINS, WAITS, GOES_ON };

struct thread {
    enum op_kind kind;
    enum state state;
    uint32_t op, from, count, at, seen_size;
    uint64_t version, write_version; /* of the attributes, when they were asked for */
    bool is_sized, is_doubtful;
    struct floor floor;
    uint32_t values[OP_UNITS];
};

static struct kernel {
    struct page pages[PAGES];
    struct thread threads[THREADS];
    uint32_t size, writers, opening; /* opens for writing: answered, under way */
    uint64_t version, write_version; /* raised by dropping pages; by writing */
    int inode_locked_by;
    bool is_dead, is_new; /* Linux 6.6 */
    bool copies;          /* before Linux 6.16 */
    bool
        has_copy[PAGES]; /* it outlasts the page, and whatever fills or changes that waits for it */
    struct deleg_range ranges[2 * DELEG_RANGES + THREADS];
    unsigned range_count, range;
    uint32_t inval_page;
    bool is_invalidating;
} kernels[MOUNTS];

static bool is_finishing;
uint64_t operations;

static struct page *page_at(struct kernel *k, uint32_t index)
{
    CHECK(index < PAGES);
    return &k->pages[index];
}

struct request *request_new(int mount, int thread, enum deleg_kind kind, uint32_t from,
                            uint32_t count)
{
    struct request *r = alloc(sizeof *r);
    r->mount = mount;
    r->thread = thread;
    r->inode = SHARED_INODE;
    r->from = from;
    r->count = count;
    r->call = (struct deleg_call){
        .kind = kind, .offset = (uint64_t)from * UNIT, .end = (uint64_t)(from + count) * UNIT};
    return r;
}

/* ---- dropping pages ---- */

static void on_inval(void *arg, uint64_t number);

static void write_back(int mount, uint32_t index)
{
    struct kernel *k = &kernels[mount];
    struct page *p = page_at(k, index);
    struct request *r = request_new(mount, NO_THREAD, DELEG_WRITEBACK, index * 2, 2);
    p->is_dirty = false;
    p->in_writeback = !k->copies;
    k->has_copy[index] = k->copies;
    memcpy(r->page_units, p->units, sizeof p->units);
    if (k->copies)
        copies_send(r);
    else
        client_request(r);
}

/* The kernel's flusher, or `sync`; and programs that call fsync or truncate. */
static void on_flusher(void *arg, uint64_t number)
{
    struct kernel *k = arg;
    int mount = (int)number;
    for (uint32_t i = 0; i < PLACES / 2; i++)
        if (page_at(k, i)->is_dirty && page_at(k, i)->locked_by == UNLOCKED && one_in(2))
            write_back(mount, i);
    if (k->copies && k->writers > 0 && !is_finishing && one_in(4))
        copies_block(mount, one_in(4));
    if (!is_finishing)
        after_us(between(100, 20000), mount, on_flusher, k, number);
}

/* True when the invalidation may go on to the next page. */
static bool drop_page(int mount, uint32_t index)
{
    struct page *p = page_at(&kernels[mount], index);
    if (!p->is_there)
        return true;
    if (p->in_writeback || (p->locked_by != UNLOCKED && p->locked_by != INVALIDATOR))
        return false;
    if (p->locked_by == INVALIDATOR) /* it waits for its own write-back */
        return false;
    if (p->is_dirty) {
        p->locked_by = INVALIDATOR;
        write_back(mount, index);
        return false;
    }
    *p = (struct page){.locked_by = UNLOCKED};
    return true;
}

static void on_inval(void *arg, uint64_t number)
{
    int mount = (int)number;
    struct kernel *k = &kernels[mount];
    (void)arg;
    while (k->range < k->range_count) {
        const struct deleg_range *r = &k->ranges[k->range];
        if (k->inval_page < r->from / DELEG_PAGE)
            k->inval_page = (uint32_t)(r->from / DELEG_PAGE);
        if (k->inval_page >= PAGES || k->inval_page >= r->end / DELEG_PAGE) {
            k->range++;
            continue;
        }
        bool is_done = drop_page(mount, k->inval_page);
        k->inval_page += is_done;
        kernel_poll(mount);
        /* Another one may take the lock first. */
        after_us(is_done ? STEP_US : between(10, 100), mount, on_inval, NULL, number);
        return;
    }
    k->is_invalidating = false;
    client_invalidated(mount);
}

void kernel_inval(int mount, const struct deleg_range *ranges, unsigned count)
{
    struct kernel *k = &kernels[mount];
    CHECK(!k->is_invalidating);
    k->is_invalidating = true;
    memcpy(k->ranges, ranges, count * sizeof *ranges);
    k->range_count = count;
    k->range = 0;
    k->inval_page = 0;
    k->version++;
    after_us(between(10, 60), mount, on_inval, NULL, (uint64_t)mount);
}

/* The kernel learns another size: what was read at the old end is wrong there. */
static void size_told(int mount, uint32_t size)
{
    struct kernel *k = &kernels[mount];
    k->version++; /* an older answer that comes late counts for nothing */
    if (size == k->size)
        return;
    k->size = size;
    for (uint32_t i = 0; i < PAGES; i++) {
        struct page *p = page_at(k, i);
        if (p->locked_by == UNLOCKED && !p->is_dirty && !p->in_writeback)
            *p = (struct page){.locked_by = UNLOCKED};
    }
}

/* ---- reads ---- */

static void ask_size(int mount, int thread)
{
    struct thread *t = &kernels[mount].threads[thread];
    t->state = WAITS;
    t->version = kernels[mount].version;
    t->write_version = kernels[mount].write_version;
    client_request(request_new(mount, thread, DELEG_SIZE, 0, 0));
}

static void finish(int mount, int thread)
{
    struct thread *t = &kernels[mount].threads[thread];
    trace("mount %d: thread %d returns from %d at %u, %u units", mount, thread, t->kind, t->from,
          t->count);
    if (t->kind == OP_READ && !t->is_doubtful)
        oracle_read(&t->floor, t->from, t->count, t->values, t->seen_size);
    else if (t->kind != OP_READ)
        op_end(t->op, t->from);
    operations++;
    t->state = IDLE;
}

/* False: it waits for something. */
static bool read_on(int mount, int thread)
{
    struct kernel *k = &kernels[mount];
    struct thread *t = &k->threads[thread];
    if (!t->is_sized && t->from + t->count > k->size) {
        ask_size(mount, thread);
        return false;
    }
    uint32_t unit = t->from + t->at;
    if (t->at == t->count || unit >= k->size) {
        t->seen_size = unit;
        finish(mount, thread);
        return true;
    }
    struct page *p = page_at(k, unit / 2);
    if (p->locked_by != UNLOCKED)
        return false;
    if (p->is_there && p->is_true) {
        t->is_doubtful = t->is_doubtful || client_is_doubtful(mount);
        t->values[t->at++] = p->units[unit % 2];
        return true;
    }
    if (k->has_copy[unit / 2])
        return false;
    *p = (struct page){.is_there = true, .locked_by = thread};
    t->state = WAITS;
    client_request(request_new(mount, thread, DELEG_READ, unit / 2 * 2, 2));
    return false;
}

/* ---- writes ---- */

static bool write_on(int mount, int thread)
{
    struct kernel *k = &kernels[mount];
    struct thread *t = &k->threads[thread];
    if (k->inode_locked_by != thread && k->inode_locked_by != UNLOCKED)
        return false;
    k->inode_locked_by = thread;
    uint32_t from = t->from + t->at, unit = from, end = t->from + t->count;
    struct page *p = NULL;
    /* One page after another, as its lock is free. A request of its own for what we have so far
     * would be right, too. */
    for (uint32_t at = unit / 2; at <= (end - 1) / 2; at++)
        if (page_at(k, at)->locked_by != UNLOCKED || k->has_copy[at])
            return false;
    while (unit < end) {
        p = page_at(k, unit / 2);
        bool is_whole = unit % 2 == 0 && end - unit >= 2;
        p->is_true = (p->is_there && p->is_true) || is_whole;
        p->is_there = true;
        uint32_t stop = unit / 2 * 2 + 2 < end ? unit / 2 * 2 + 2 : end;
        for (; unit < stop; unit++)
            p->units[unit % 2] = t->op;
        if (!p->is_true) {
            p->locked_by = thread;
            break;
        }
    }
    struct request *r = request_new(mount, thread, DELEG_WRITE, from, unit - from);
    r->op = t->op;
    t->state = WAITS;
    client_request(r);
    return false;
}

static bool append_on(int mount, int thread)
{
    struct kernel *k = &kernels[mount];
    struct thread *t = &k->threads[thread];
    if (k->inode_locked_by != thread && k->inode_locked_by != UNLOCKED)
        return false;
    if (k->inode_locked_by == UNLOCKED)
        t->from = k->size;
    k->inode_locked_by = thread;
    for (uint32_t at = t->from / 2; k->is_new && at <= (t->from + t->count - 1) / 2; at++)
        if (!drop_page(mount, at))
            return false;
    struct request *r = request_new(mount, thread, DELEG_CHANGE, t->from, t->count);
    r->op = t->op;
    r->appends = true;
    t->state = WAITS;
    client_request(r);
    return false;
}

static void on_drop(void *arg, uint64_t number)
{
    struct request *r = arg;
    for (uint32_t at = r->placed / 2; at <= (r->placed + r->count - 1) / 2; at++)
        if (!drop_page(r->mount, at)) {
            after_us(between(10, 100), r->mount, on_drop, r, number);
            return;
        }
    kernel_poll(r->mount);
    kernel_answered(r);
}

void kernel_drop(struct request *r)
{
    kernels[r->mount].version++;
    after_us(between(10, 60), r->mount, on_drop, r, 0);
}

/* Through a mapping: the kernel asks nobody. */
static bool store_on(int mount, int thread)
{
    struct kernel *k = &kernels[mount];
    struct thread *t = &k->threads[thread];
    struct page *p = page_at(k, t->from / 2);
    if (t->from >= k->size) { /* SIGBUS: a program looks first */
        ask_size(mount, thread);
        return false;
    }
    /* What is stored into a page that another thread writes as a whole, and waits, is seen by
     * others when it is written back: late. */
    if (p->locked_by != UNLOCKED || p->in_writeback || k->has_copy[t->from / 2] ||
        k->inode_locked_by != UNLOCKED)
        return false;
    if (p->is_there && p->is_true) {
        p->units[t->from % 2] = t->op;
        p->is_dirty = true;
        finish(mount, thread);
        return true;
    }
    *p = (struct page){.is_there = true, .locked_by = thread};
    t->state = WAITS;
    client_request(request_new(mount, thread, DELEG_READ, t->from / 2 * 2, 2));
    return false;
}

/* ---- answers ---- */

static void read_answered(struct kernel *k, const struct request *r)
{
    struct page *p = page_at(k, r->from / 2);
    p->is_true = true;
    p->locked_by = UNLOCKED;
    memcpy(p->units, r->values, sizeof p->units);
}

static void write_answered(struct kernel *k, struct thread *t, const struct request *r)
{
    struct page *last = page_at(k, (r->from + r->count - 1) / 2);
    k->write_version++;
    if (last->locked_by == r->thread)
        *last = (struct page){.locked_by = UNLOCKED};
    t->at += r->count;
    if (t->at < t->count)
        return;
    if (t->from + t->count > k->size)
        k->size = t->from + t->count;
    if (r->appends)
        t->from = r->placed;
    k->inode_locked_by = UNLOCKED;
}

static void on_awake(void *arg, uint64_t number)
{
    struct request *r = arg;
    int mount = r->mount;
    struct kernel *k = &kernels[mount];
    (void)number;
    if (r->thread == NO_THREAD) {
        struct page *p = page_at(k, r->from / 2);
        p->in_writeback = k->has_copy[r->from / 2] = false;
        if (p->locked_by == INVALIDATOR)
            p->locked_by = UNLOCKED;
    } else {
        struct thread *t = &k->threads[r->thread];
        t->state = GOES_ON;
        if (r->call.kind == DELEG_SIZE) {
            t->is_sized = true;
            /* It is thrown away after a write, too. Then the size may be that of the last turn:
             * what we cannot fix is not judged. */
            t->is_doubtful = t->is_doubtful || t->write_version != k->write_version;
            if (r->size > k->size || (t->version == k->version && !t->is_doubtful))
                size_told(mount, r->size); /* with the last byte, when it has grown */
        } else if (r->call.kind == DELEG_READ) {
            read_answered(k, r);
        } else {
            write_answered(k, t, r);
            if (t->at == t->count)
                finish(mount, r->thread);
        }
    }
    kernel_poll(mount);
}

void kernel_answered(struct request *r)
{
    uint64_t most_us = one_in(20) ? 900 : 60;
    client_replied(r);
    if (r->thread == NO_THREAD && kernels[r->mount].copies)
        copies_answered(r);
    if (r->inode != SHARED_INODE || (r->thread == NO_THREAD && r->call.kind == DELEG_CHANGE))
        return;
    if (r->call.kind == DELEG_SIZE && one_in(4)) /* a busy machine */
        most_us = 30000;
    after_us(between(5, most_us), r->mount, on_awake, r, 0);
}

/* ---- threads ---- */

static void begin(int mount, int thread)
{
    struct kernel *k = &kernels[mount];
    struct thread *t = &k->threads[thread];
    enum op_kind kind = (enum op_kind)between(OP_READ, OP_CLOSE);
    bool is_writer = k->writers > 0;
    *t = (struct thread){.state = BEGINS};
    if (!is_writer && kind != OP_READ)
        kind = one_in(4) ? OP_OPEN : OP_READ;
    if ((is_writer && kind == OP_OPEN) || (kind == OP_CLOSE && !one_in(4)))
        kind = OP_APPEND;
    t->kind = kind;
    t->count = (uint32_t)between(1, kind == OP_STORE ? 1 : kind == OP_READ ? 4 : OP_UNITS);
    t->from = (uint32_t)between(0, PLACES - 1);
    if (kind == OP_READ && one_in(2))
        t->from = k->size - (uint32_t)between(0, k->size < 4 ? k->size : 4);
    else if (kind == OP_WRITE && t->from + t->count > PLACES)
        t->count = PLACES - t->from;
    oracle_floor(&t->floor, t->from, t->count);
    uint64_t size = t->floor.size > stored_size ? t->floor.size : stored_size;
    size = k->size > size ? k->size : size; /* the oracle ignores appends of a doubtful mount */
    if (kind == OP_APPEND && size + 2 * OP_UNITS * MOUNTS * THREADS >= UNITS)
        t->kind = OP_READ;
    if (t->kind == OP_READ) {
        t->is_doubtful = client_is_doubtful(mount);
    } else {
        bool writes = t->kind != OP_OPEN && t->kind != OP_CLOSE;
        t->op = op_begin(mount, t->kind, writes ? t->count : 0);
    }
}

static void on_opened(void *arg, uint64_t thread)
{
    struct kernel *k = arg;
    int mount = (int)(k - kernels);
    k->opening--;
    k->writers++;
    if (k->copies)
        client_handle_changed(mount, SHARED_INODE, true);
    finish(mount, (int)thread);
    kernel_poll(mount);
}

void kernel_opened(int mount, int thread)
{
    after_us(between(5, 50), mount, on_opened, &kernels[mount], (uint64_t)thread);
}

static bool close_on(int mount, int thread)
{
    struct kernel *k = &kernels[mount];
    for (int i = 0; i < THREADS; i++)
        if (i != thread && k->threads[i].state != IDLE && k->threads[i].kind != OP_READ &&
            k->threads[i].kind != OP_CLOSE)
            return false; /* they have it open */
    for (uint32_t i = 0; i < PLACES / 2; i++) {
        struct page *p = page_at(k, i);
        if (p->locked_by != UNLOCKED || p->in_writeback || k->has_copy[i])
            return false;
        if (p->is_dirty) {
            write_back(mount, i);
            return false;
        }
    }
    if (copies_are_blocked(mount))
        return false;
    if (k->copies && k->writers > 0)
        client_handle_changed(mount, SHARED_INODE, false);
    k->writers -= k->writers > 0;
    finish(mount, thread);
    return true;
}

static bool go_on(int mount, int thread)
{
    struct kernel *k = &kernels[mount];
    struct thread *t = &k->threads[thread];
    if (t->state == IDLE || t->state == WAITS)
        return false;
    switch (t->kind) {
    case OP_READ:
        return read_on(mount, thread);
    case OP_WRITE:
        return write_on(mount, thread);
    case OP_APPEND:
        return append_on(mount, thread);
    case OP_STORE:
        return store_on(mount, thread);
    case OP_CLOSE:
        return close_on(mount, thread);
    case OP_OPEN:
        t->state = WAITS;
        k->opening++;
        client_open(mount, thread);
        return false;
    }
    return false;
}

void kernel_poll(int mount)
{
    if (kernels[mount].is_dead)
        return;
    for (bool moved = true; moved;) {
        moved = false;
        int first = (int)between(0, THREADS - 1);
        for (int i = 0; i < THREADS; i++)
            moved = go_on(mount, (first + i) % THREADS) || moved;
    }
}

static void on_thread(void *arg, uint64_t number)
{
    int mount = (int)(number / THREADS), thread = (int)(number % THREADS);
    (void)arg;
    if (kernels[mount].threads[thread].state == IDLE && !is_finishing) {
        begin(mount, thread);
        kernel_poll(mount);
    }
    /* Some programs pause, others go on at once. */
    uint64_t pause_us = one_in(50) ? between(1000, 300000) : between(1, 200);
    after_us(pause_us, mount, on_thread, NULL, number);
}

void kernel_start(int mount)
{
    struct kernel *k = &kernels[mount];
    *k = (struct kernel){.inode_locked_by = UNLOCKED, .version = 1, .is_new = one_in(2)};
    for (uint32_t i = 0; i < PAGES; i++)
        k->pages[i].locked_by = UNLOCKED;
    k->copies = !k->is_new || one_in(2);
    if (k->copies)
        client_handle_changed(mount, OTHER_INODE, true);
    copies_start(mount, k->copies);
    on_flusher(k, (uint64_t)mount);
    for (int i = 0; i < THREADS; i++)
        after_us(between(0, 5000), mount, on_thread, NULL, (uint64_t)(mount * THREADS + i));
}

void kernel_die(int mount)
{
    kernels[mount].is_dead = true;
}

void kernel_finish(bool is_end)
{
    is_finishing = is_end;
}

void kernel_close(void)
{
    for (int i = 0; i < MOUNTS; i++) {
        copies_finish(i);
        for (uint32_t at = 0; !kernels[i].is_dead && at < PLACES / 2; at++)
            if (page_at(&kernels[i], at)->is_dirty)
                write_back(i, at);
    }
}

bool kernel_is_writer(int mount)
{
    return kernels[mount].writers + kernels[mount].opening > 0;
}

bool kernel_is_idle(int mount)
{
    const struct thread *t = kernels[mount].threads;
    if (!kernels[mount].is_dead)
        for (int i = 0; i < THREADS; i++)
            if (t[i].state != IDLE) {
                trace("mount %d: thread %d waits in operation %d", mount, i, t[i].kind);
                return false;
            }
    return true;
}

/* How a kernel before Linux 6.16 writes a mapped page back. It copies the page, and calls it clean
 * at once. The copy waits at the inode while an fsync or a truncate blocks write-backs, then for a
 * slot, and then in the device. Another file's write-backs compete for the slots; on some kernels
 * they never pause by themselves. */
#include "tests/sim/deleg_sim.h"

#include "common/base/check.h"
#include "fuse/kernel/barrier.h"

enum { OTHER_MAX = 2 * SLOTS + 2, RECALL_US = 1000000 };

enum blocker { NOT_BLOCKED, AWAITS_COPIES, AWAITS_REPLY, WAKES };

static struct kernel_queues {
    struct list blocked, queued, device; /* struct request */
    unsigned active_count;               /* in the device or at the mount */
    unsigned sent_count, other_count;    /* not blocked: of the shared file, and of the other one */
    enum blocker blocker;
    bool truncates, is_steady, is_over;
    uint64_t other_from_us; /* the other file's writer waits until then */
} all[MOUNTS];

static struct request *take_first(struct list *list)
{
    struct request *r = CONTAINER_OF(list->next, struct request, node);
    list_remove(&r->node);
    return r;
}

static void on_device(void *arg, uint64_t mount)
{
    struct kernel_queues *c = arg;
    struct request *r = take_first(&c->device);
    if (!list_empty(&c->device))
        after_us(between(5, 50), (int)mount, on_device, c, mount);
    client_request(r);
}

static void enter_device(struct request *take_request)
{
    struct kernel_queues *c = &all[take_request->mount];
    if (list_empty(&c->device))
        after_us(one_in(10) ? between(1000, 10000) : between(5, 50), take_request->mount, on_device,
                 c, (uint64_t)take_request->mount);
    list_append(&c->device, &take_request->node);
}

static void fill_slots(struct kernel_queues *c)
{
    for (; c->active_count < SLOTS && !list_empty(&c->queued); c->active_count++)
        enter_device(take_first(&c->queued));
}

void copies_send(struct request *take_request)
{
    struct kernel_queues *c = &all[take_request->mount];
    bool is_blocked = c->blocker != NOT_BLOCKED;
    c->sent_count += !is_blocked;
    list_append(is_blocked ? &c->blocked : &c->queued, &take_request->node);
    fill_slots(c);
}

void copies_mark(int mount, uint64_t inode, uint64_t marker)
{
    struct request *r = request_new(mount, NO_THREAD, DELEG_SIZE, 0, 0);
    r->inode = inode;
    r->marker = marker;
    enter_device(r);
}

/* ---- fsync and truncate ---- */

static void on_woken(void *arg, uint64_t mount)
{
    struct kernel_queues *c = arg;
    c->blocker = NOT_BLOCKED;
    while (!list_empty(&c->blocked))
        copies_send(take_first(&c->blocked));
    kernel_poll((int)mount);
}

/* On a busy machine that takes a while, but not as long as a barrier allows for it. */
static void wake_blocker(int mount)
{
    bool is_soon = !all[mount].truncates && client_is_invalidating(mount);
    uint64_t most_us = (is_soon ? BARRIER_RELEASE_SOON_MS : BARRIER_RELEASE_MS) * 800;
    all[mount].blocker = WAKES;
    after_us(one_in(4) ? between(1000, most_us) : between(5, 100), mount, on_woken, &all[mount],
             (uint64_t)mount);
}

/* A truncate keeps the size, so that only its blocking matters. */
static void advance_blocker(int mount)
{
    struct kernel_queues *c = &all[mount];
    if (c->blocker != AWAITS_COPIES || c->sent_count > 0)
        return;
    c->blocker = AWAITS_REPLY;
    if (c->truncates)
        enter_device(request_new(mount, NO_THREAD, DELEG_CHANGE, 0, 0));
    else
        wake_blocker(mount);
}

void copies_block(int mount, bool truncates)
{
    struct kernel_queues *c = &all[mount];
    /* An fsync that finds no copy blocks for an instant only. */
    if (c->blocker != NOT_BLOCKED || (!truncates && c->sent_count == 0))
        return;
    c->blocker = AWAITS_COPIES;
    c->truncates = truncates;
    advance_blocker(mount);
}

bool copies_are_blocked(int mount)
{
    return all[mount].blocker != NOT_BLOCKED;
}

/* ---- the other file ---- */

static void write_other(int mount)
{
    struct kernel_queues *c = &all[mount];
    for (; c->other_count < OTHER_MAX && now_us >= c->other_from_us && !c->is_over;
         c->other_count++) {
        struct request *r = request_new(mount, NO_THREAD, DELEG_WRITEBACK, 0, 0);
        r->inode = OTHER_INODE;
        list_append(&c->queued, &r->node);
    }
    fill_slots(c);
}

static void on_other(void *arg, uint64_t mount)
{
    write_other((int)mount);
    after_us(between(10000, 400000), (int)mount, on_other, arg, mount);
}

void copies_recall_other(int mount)
{
    all[mount].other_from_us = now_us + RECALL_US;
}

void copies_answered(const struct request *r)
{
    struct kernel_queues *c = &all[r->mount];
    if (r->call.kind == DELEG_CHANGE) {
        wake_blocker(r->mount);
        return;
    }
    CHECK(c->active_count > 0);
    c->active_count--;
    c->other_count -= r->inode == OTHER_INODE;
    c->sent_count -= r->inode != OTHER_INODE;
    fill_slots(c);
    if (c->is_steady)
        write_other(r->mount);
    advance_blocker(r->mount);
}

void copies_start(int mount, bool has_other_file)
{
    struct kernel_queues *c = &all[mount];
    *c = (struct kernel_queues){.is_steady = one_in(4)};
    list_init(&c->blocked);
    list_init(&c->queued);
    list_init(&c->device);
    if (has_other_file)
        on_other(NULL, (uint64_t)mount);
}

void copies_finish(int mount)
{
    all[mount].is_over = true;
}

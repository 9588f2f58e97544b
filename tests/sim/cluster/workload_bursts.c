/* bursts: programs change the lock of an open file many times, as SQLite does. Mostly one mount is
 * busy, so it takes the lock delegation, and the others recall that (L12, L49). Others
 * only ask for locks, as Samba does, and so hold leases on them (L64). */
#include "config.h"

#include "common/base/xalloc.h"
#include "tests/sim/cluster/workload.h"

enum { THREADS = 3, LOCKS_MAX = 40 };
#define BUSY_US (30 * SECOND) /* then the next mount is the busy one */

/* What a program was granted, and has not begun to unlock. */
struct grant {
    bool is_taken; /* by a thread */
    enum lock_type type;
    uint64_t since_us;
    struct step step;
};

static bool has_lost(const struct grant *g)
{
    return mount_has_lost_since(g->step.client, g->step.begun_us);
}

static void judge(const struct grant *all, const struct grant *own)
{
    for (const struct grant *g = all; g < all + THREADS; g++)
        if (g != own && g->type != LOCK_NONE &&
            (g->type == LOCK_EXCLUSIVE || own->type == LOCK_EXCLUSIVE))
            excuse(has_lost(g) || has_lost(own) ? EXCUSE_lock_lost : NO_DOUBT,
                   "%s and %s have conflicting locks", g->step.client->host->name,
                   own->step.client->host->name);
}

/* Returns whether the program may go on. */
static bool lock_once(const struct grant *all, struct grant *own, struct call *lock)
{
    lock->flags = world_one_in(2) ? LOCK_SHARED : LOCK_EXCLUSIVE;
    if (mount_call(own->step.client, lock) != 0) {
        if (lock->status != -ERR_LOCKED)
            step_judge(&own->step, lock);
        return lock->status == -ERR_LOCKED;
    }
    own->type = lock->flags;
    own->since_us = world_now_us();
    judge(all, own);
    bool goes_on = workload_nap(world_below(world_one_in(20) ? 10 * SECOND : 100 * MS));
    lock->flags = own->type = LOCK_NONE;
    return step_call(&own->step, lock) && goes_on;
}

/* A lock that was granted before the question must be found. Returns whether it has an answer. */
static bool ask_once(const struct grant *all, struct grant *own, struct call *find)
{
    uint64_t begun_us = world_now_us();
    if (!step_call(&own->step, find))
        return false;
    for (const struct grant *g = all; g < all + THREADS; g++)
        if (find->other == LOCK_NONE && g->type != LOCK_NONE && g->since_us < begun_us)
            excuse(has_lost(g) ? EXCUSE_lock_lost : NO_DOUBT, "%s does not see the lock of %s",
                   own->step.client->host->name, g->step.client->host->name);
    return true;
}

static void step_bursts(struct shelf *shelf)
{
    static uint32_t last_owner;
    if (!shelf->state)
        shelf->state = xcalloc(THREADS, sizeof(struct grant));
    struct grant *own = shelf->state;
    while (own->is_taken)
        own++;
    *own = (struct grant){.is_taken = true, .type = LOCK_NONE, .step = step_begin()};
    bool is_busy = !world_one_in(4);
    if (is_busy)
        own->step.client = site.clients[world_now_us() / BUSY_US % site.client_count];
    struct call *open =
        CALL(create, .inode = shelf->inode, .name = "db", .flags = OPEN_READ | OPEN_WRITE);
    if (step_call(&own->step, open)) {
        struct call *lock = CALL(lock, .handle = open->handle, .tag = ++last_owner);
        for (uint64_t n = is_busy ? world_between(1, LOCKS_MAX) : 1;
             n > 0 && lock_once(shelf->state, own, lock); n--)
            (void)workload_nap(world_below(100 * MS));
        struct call *find =
            CALL(find_lock, .handle = open->handle, .flags = LOCK_EXCLUSIVE, .tag = lock->tag);
        for (uint64_t n = world_one_in(4) ? world_between(1, LOCKS_MAX) : 0;
             n > 0 && ask_once(shelf->state, own, find); n--)
            (void)workload_nap(world_below(200 * MS));
        step_release(&own->step, open->handle);
    }
    own->is_taken = false;
}

const struct workload workload_bursts = {"bursts", THREADS, 10 * SECOND, step_bursts, NULL};

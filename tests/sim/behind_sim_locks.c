/* Beside its other program, each mount has two that lock bytes of one common file. Mostly one mount
 * is busy, so that it takes the lock delegation; the others disturb it. The oracle knows what each
 * program was granted and has not begun to unlock. No grant may conflict with that, and no query
 * may miss it (L12, L49). A lock counts while the leader has its session. */
#include "tests/sim/behind_sim.h"

#include "client/core/state.h"

enum { OWNERS = 2, BYTES = 4, BUSY_MS = 20000, HANGS_MS = 300000 };

struct locker {
    struct lockers *all;
    struct loop_timer timer;
    struct client_lock asked, held; /* held.type is LOCK_NONE without a lock */
    uint64_t session;               /* of `held` */
    uint64_t asked_ms, held_ms;     /* asked_ms 0 = no call is under way */
    bool must_unlock;
    bool is_told;    /* the call for `held` has returned to its program */
    uint64_t queued; /* changes of the mount, when the call began */
};

struct lockers {
    struct client *client;
    unsigned mount;
    bool is_stopped;
    struct client_handle *handle;
    struct locker owners[OWNERS];
};

static struct lockers *living[MOUNTS];
struct lock_counts lock_counts;

/* True if another program has had a conflicting lock since before `since_ms`. */
static bool is_in_the_way(const struct locker *l, uint64_t since_ms)
{
    for (unsigned i = 0; i < MOUNTS * OWNERS; i++) {
        const struct locker *o = living[i / OWNERS] ? &living[i / OWNERS]->owners[i % OWNERS] : l;
        if (o != l && o->held.type != LOCK_NONE && o->held_ms < since_ms &&
            o->held.first <= l->asked.last && l->asked.first <= o->held.last &&
            (o->held.type == LOCK_EXCLUSIVE || l->asked.type == LOCK_EXCLUSIVE) &&
            leader_has_session(o->session))
            return true;
    }
    return false;
}

unsigned lockers_busy_mount(void)
{
    return (unsigned)(loop_now_ms() / BUSY_MS % MOUNTS);
}

static bool is_busy(const struct locker *l)
{
    return l->must_unlock || lockers_busy_mount() == l->all->mount;
}

static void rest(struct locker *l)
{
    l->asked_ms = 0;
    if (!l->all->is_stopped)
        loop_timer_start_ms(&l->timer, between(1, is_busy(l) ? 200 : 2000));
}

static void on_sized(void *arg, int status)
{
    struct locker *l = arg;
    (void)status;
    l->is_told = true;
    rest(l);
}

static bool is_locked_elsewhere(unsigned mount)
{
    for (unsigned i = 0; i < MOUNTS * OWNERS; i++) {
        if (i / OWNERS == mount || !living[i / OWNERS])
            continue;
        const struct locker *o = &living[i / OWNERS]->owners[i % OWNERS];
        if (o->held.type != LOCK_NONE && o->is_told && leader_has_session(o->session))
            return true;
    }
    return false;
}

static void note_grant(struct locker *l)
{
    bool is_local = l->all->handle->file->lock_deleg != NULL;
    l->session = client_session(l->all->client);
    lock_counts.granted++;
    lock_counts.local += is_local;
    l->is_told = false;
    if (is_local && is_locked_elsewhere(l->all->mount))
        fail("L53: mount %u judges locks while another mount has one", l->all->mount);
    /* Without refusals and evictions, only silence ends a session. */
    if (!leader_has_session(l->session) && is_local && !refusals_happen())
        fail("L49: mount %u grants a lock without a session", l->all->mount);
    if (leader_has_session(l->session) && is_in_the_way(l, UINT64_MAX))
        fail("L12: mount %u has got a lock that another program holds", l->all->mount);
    if (l->all->client->queue.answered < l->queued)
        fail("mount %u: a lock has overtaken queued changes", l->all->mount);
    l->held = l->asked;
    l->held_ms = loop_now_ms();
}

static void on_locked(void *arg, int status)
{
    struct locker *l = arg;
    if (l->all->is_stopped)
        return;
    trace("mount %u, owner %lu: lock type %d of %lu to %lu: %d", l->all->mount,
          (unsigned long)l->asked.owner, l->asked.type, (unsigned long)l->asked.first,
          (unsigned long)l->asked.last, status);
    l->must_unlock = l->asked.type != LOCK_NONE && status != -ERR_LOCKED;
    if (status != 0 || l->asked.type == LOCK_NONE) {
        rest(l);
        return;
    }
    note_grant(l);
    client_await_size(l->all->client, client_handle_inode(l->all->handle), on_sized, l);
}

static void on_found(void *arg, int status, const struct client_lock *other)
{
    struct locker *l = arg;
    if (!l->all->is_stopped && status == 0 && other->type == LOCK_NONE &&
        leader_has_session(client_session(l->all->client)) && is_in_the_way(l, l->asked_ms))
        fail("L12: mount %u does not find a lock", l->all->mount);
    rest(l);
}

static void on_opened(void *arg, int status, const struct client_opened *opened)
{
    struct locker *l = arg;
    if (status == 0)
        l->all->handle = opened->handle;
    rest(l);
}

static void act(void *arg)
{
    struct locker *l = arg;
    struct lockers *all = l->all;
    uint64_t first = between(0, BYTES - 1);
    l->asked_ms = loop_now_ms();
    l->queued = all->client->queue.added;
    l->asked = (struct client_lock){
        .kind = LOCK_FCNTL, .owner = (uint64_t)(l - all->owners), .last = LOCK_END};
    l->held.type = LOCK_NONE;
    if (!l->must_unlock) {
        l->asked.type = one_in(2) ? LOCK_SHARED : LOCK_EXCLUSIVE;
        l->asked.first = first;
        l->asked.last = between(first, BYTES - 1);
    }
    if (!all->handle && l == all->owners)
        client_open(all->client, &(struct client_caller){.flags = CALLER_CHECKED},
                    leader_lock_file(), OPEN_READ | OPEN_WRITE, on_opened, l);
    else if (!all->handle || !(is_busy(l) || one_in(20)))
        rest(l);
    else if (!l->must_unlock && one_in(5))
        client_lock_find(all->handle, &l->asked, on_found, l);
    else
        client_lock(all->handle, &l->asked, one_in(20), on_locked, l);
}

struct lockers *lockers_start(struct client *client, unsigned mount)
{
    struct lockers *all = calloc(1, sizeof *all);
    CHECK(all != NULL);
    *all = (struct lockers){.client = client, .mount = mount};
    for (struct locker *l = all->owners; l < all->owners + OWNERS; l++) {
        l->all = all;
        loop_timer_init(&l->timer, the_loop, act, l);
        if (locks_happen())
            loop_timer_start_ms(&l->timer, 1);
    }
    return living[mount] = all;
}

void lockers_stop(struct lockers *all)
{
    all->is_stopped = true;
    living[all->mount] = NULL;
    for (struct locker *l = all->owners; l < all->owners + OWNERS; l++) {
        loop_timer_stop(&l->timer);
        if (l->asked_ms != 0 && loop_now_ms() > l->asked_ms + HANGS_MS)
            fail("mount %u waits for a lock for ever", all->mount);
    }
}

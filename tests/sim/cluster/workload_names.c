/* The workloads in which all mounts meet, with their caches on: on a few names, and on one lock. */
#include "config.h"
#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/history/history.h"
#include "tests/sim/cluster/workload.h"

enum { CALLS_EACH = 25, SEARCH_STEPS_MAX = 1000000, LOCK_TRIES_MAX = 40 };
enum { SPELL_CALLS = 12, SPELLS = 4 };
#define SPELL_US (11 * SECOND) /* after a conflict, no mount takes a directory for 10 s */

/* ---- names: the history of one round must be linearizable (P3) ---- */

struct round {
    uint64_t directories[2];
    struct history history;
    struct history_plan plan;
    struct prng chance;
    unsigned started, running;
    bool has_unknown; /* a call has failed: the round ends early */
    bool has_spells;  /* the clients work in spells, so that one takes the directories */
    struct list ended;
};

static void note_entry(void *op, const struct client_dirent *entry)
{
    history_see_entry(op, entry->name, &entry->attr);
}

bool names_carry_out(struct machine *client, const uint64_t directories[2], bool may_open,
                     struct history_op *op)
{
    static const enum call_kind kinds[HISTORY_KIND_COUNT] = {
        [HISTORY_CREATE] = CALL_mknod,    [HISTORY_MKDIR] = CALL_mkdir,
        [HISTORY_UNLINK] = CALL_unlink,   [HISTORY_RMDIR] = CALL_rmdir,
        [HISTORY_LOOKUP] = CALL_lookup,   [HISTORY_GETATTR] = CALL_getattr,
        [HISTORY_SETATTR] = CALL_setattr, [HISTORY_LINK] = CALL_link,
        [HISTORY_RENAME] = CALL_rename,   [HISTORY_LIST] = CALL_list};
    char name[HISTORY_NAME_SIZE], other_name[HISTORY_NAME_SIZE];
    struct call call = {.kind = kinds[op->kind],
                        .inode = directories[history_directory(op->slot)],
                        .name = (const char *)history_name(op->slot, name).data,
                        .other = directories[history_directory(op->slot2)],
                        .other_name = (const char *)history_name(op->slot2, other_name).data,
                        .flags = op->flags,
                        .tag = op->value,
                        .is_roots = true, /* the uid is the value that the history follows */
                        .set = {.valid = SETATTR_UID, .uid = op->value},
                        .each = note_entry,
                        .arg = op};
    if (op->kind == HISTORY_LINK)
        call.other = op->inode;
    else if (op->kind == HISTORY_LIST)
        call.inode = directories[op->slot];
    else if (op->inode != 0)
        call.inode = op->inode;
    if (op->kind == HISTORY_CREATE && may_open && !world_one_in(3)) {
        call.kind = CALL_create;
        call.flags = OPEN_READ | OPEN_WRITE | OPEN_EXCLUSIVE;
    }
    if (mount_call(client, &call) == 0)
        op->seen = history_see(&call.attr);
    if (call.kind == CALL_create && call.status == 0) {
        op->seen.nlink = 1; /* the attributes are those of the open, which comes later */
        op->seen.value = 0;
        (void)mount_call(client, CALL(release, .handle = call.handle));
    }
    op->status = call.status;
    return op->kind != HISTORY_LIST || call.status != 0 || call.is_end;
}

/* All spells begin at about the same times. So clients collide, or one finds another idle. */
static void await_spell(void)
{
    (void)workload_nap(SPELL_US * world_between(1, 2) - world_now_us() % SPELL_US +
                       world_below(world_one_in(2) ? 50 * MS : 3 * SECOND));
}

static void run_client(void *arg)
{
    struct round *r = arg;
    unsigned number = r->started++;
    unsigned calls = r->has_spells ? SPELLS * SPELL_CALLS : CALLS_EACH;
    for (unsigned i = 0; i < calls && !r->has_unknown && mount_is_up(site.clients[number]); i++) {
        if (r->has_spells && i % SPELL_CALLS == 0)
            await_spell();
        struct history_op op = {.client = number, .invoke_ns = (int64_t)world_now_us() * 1000};
        struct step step = {
            .client = site.clients[number], .begun_us = world_now_us(), .is_calm = site.is_calm};
        history_pick(&r->plan, &r->chance, world_one_in(3), &op);
        if (r->has_spells && op.kind == HISTORY_RENAME && world_one_in(2))
            op.flags = 0;
        if (!names_carry_out(site.clients[number], r->directories, r->has_spells, &op))
            continue;
        op.return_ns = history_is_definite(op.status) ? (int64_t)world_now_us() * 1000 : INT64_MAX;
        if (history_unknown(&op))
            step_judge(&step, CALL(mknod, .inode = r->directories[0], .is_roots = true,
                                   .name = history_kind_name(op.kind), .status = op.status));
        r->has_unknown |= history_unknown(&op) && world_one_in(2);
        history_learn(&r->plan, &r->chance, &op);
        history_add(&r->history, &op);
        (void)workload_nap(1 +
                           world_below(!r->has_spells && world_one_in(4) ? 2 * SECOND : 5 * MS));
    }
    r->running--;
    world_wake_all(&r->ended);
}

/* Another mount looks at it, so that it is not private. */
static uint64_t make_directory(const struct shelf *shelf)
{
    static unsigned last_number;
    char name[NAME_SIZE];
    struct step step = step_begin();
    (void)snprintf(name, sizeof name, "d%u", ++last_number);
    struct call *mkdir = CALL(mkdir, .inode = shelf->inode, .name = name);
    if (!step_call(&step, mkdir))
        return 0;
    step.client = site.clients[step.client == site.clients[0]];
    return mount_call(step.client, CALL(getattr, .inode = mkdir->attr.inode)) == 0
               ? mkdir->attr.inode
               : 0;
}

/* A mount that loses its session may lose the changes that it has acknowledged, and its reads may
 * have shown those. So the outcomes of its calls become unknown. Those of the others stand. Returns
 * whether there was such a mount. */
static bool doubt_lost_sessions(struct history *h)
{
    size_t kept = 0;
    bool has_doubted = false;
    for (size_t i = 0; i < h->count; i++) {
        struct history_op op = h->ops[i];
        bool is_lost = mount_has_lost_since(site.clients[op.client], (uint64_t)op.invoke_ns / 1000);
        has_doubted |= is_lost;
        if (is_lost && !history_unknown(&op) && op.status != 0)
            continue;
        if (is_lost)
            op.return_ns = INT64_MAX;
        h->ops[kept++] = op;
    }
    h->count = kept;
    return has_doubted;
}

/* True unless it is certain that no order exists. */
static bool may_have_order(const struct history *h, char report[HISTORY_REPORT_SIZE])
{
    struct history_figures figures;
    report[0] = '\0';
    if (history_search(h, SEARCH_STEPS_MAX, report, &figures) > 0)
        return false;
    if (figures.undecided == 0)
        count(EVENT_history_checked);
    return true;
}

static void judge(struct history *h)
{
    char report[HISTORY_REPORT_SIZE];
    if (may_have_order(h, report))
        return;
    bool is_explained = doubt_lost_sessions(h) && may_have_order(h, report);
    excuse(is_explained ? EXCUSE_lost_with_session : NO_DOUBT, "no order explains the names: %s",
           report);
}

static void step_names(struct shelf *shelf)
{
    struct round r = {.directories[0] = make_directory(shelf), .plan.groups = 1};
    r.directories[1] = make_directory(shelf);
    r.has_spells = !world_one_in(3);
    if (r.directories[0] == 0 || r.directories[1] == 0)
        return;
    prng_init(&r.chance, world_below(UINT64_MAX));
    for (; r.running < site.client_count; r.running++)
        world_spawn(run_client, &r);
    while (r.running > 0)
        (void)world_wait(&r.ended, NEVER);
    judge(&r.history);
    history_release(&r.history);
}

const struct workload workload_names = {"names", 1, 20 * SECOND, step_names, NULL};

/* ---- locks: one program at a time has the lock, unless its session is lost ---- */

struct holder {
    struct machine *client; /* NULL: none */
    uint64_t since_us;
    uint32_t owner;
};

/* An unmount closes its session some milliseconds before its process ends. */
static bool may_have_lost_lock(const struct holder *holder)
{
    return mount_has_lost_since(holder->client, holder->since_us) ||
           holder->client->daemons[MOUNT].may_exit;
}

static void hold(struct holder *holder, struct step *step, uint32_t owner)
{
    if (holder->client)
        excuse(may_have_lost_lock(holder) ? EXCUSE_lock_lost : NO_DOUBT,
               "%s and %s have the same lock", holder->client->host->name,
               step->client->host->name);
    *holder = (struct holder){step->client, step->begun_us, owner};
    (void)workload_nap(world_below(world_one_in(8) ? 20 * SECOND : SECOND));
    if (holder->owner == owner)
        holder->client = NULL;
}

static void step_locks(struct shelf *shelf)
{
    static uint32_t last_owner;
    struct step step = step_begin();
    struct call *open =
        CALL(create, .inode = shelf->inode, .name = "lock", .flags = OPEN_READ | OPEN_WRITE);
    if (!shelf->state)
        shelf->state = xcalloc(1, sizeof(struct holder));
    if (!step_call(&step, open))
        return;
    struct call *lock =
        CALL(lock, .handle = open->handle, .flags = LOCK_EXCLUSIVE, .tag = ++last_owner);
    for (uint64_t tries = world_between(1, LOCK_TRIES_MAX);
         mount_call(step.client, lock) == -ERR_LOCKED && --tries > 0;)
        world_sleep_us(world_below(200 * MS));
    if (lock->status == 0 && !mount_has_lost_since(step.client, step.begun_us))
        hold(shelf->state, &step, lock->tag);
    else if (lock->status != 0 && lock->status != -ERR_LOCKED)
        step_judge(&step, lock);
    step_release(&step, open->handle);
}

const struct workload workload_locks = {"locks", 3, 3 * SECOND, step_locks, NULL};

/* sim-behind: rounds of calls, faults, and the judge.
 *   SEEDS=n   seeds to run     SEED=s   only this one, or the first of SEEDS
 *   ROUNDS=n  of each seed     TRACE=1  prints each step */
#include "tests/sim/behind_sim.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum {
    WAIT_MS = 100000, /* longer than any session lives in silence */
    REST_MS = 10000,  /* all that was closed is written */
    ENTRIES = 600,
    SETTLE = 60, /* rounds */
    TRIES = 8,
};

/* A call that was made since all was known to be in the log. */
struct entry {
    unsigned mount;
    struct task task;
    struct result result;
    bool is_open; /* its mount ended, and nobody knows whether it was carried out */
};

static struct {
    struct entry entries[ENTRIES];
    unsigned count, synced[MOUNTS]; /* entries before these cannot be lost */
    unsigned omitted[MOUNTS], changes[MOUNTS];
    bool keeps_last[MOUNTS]; /* it was made in the next session */
    bool is_killed[MOUNTS], lost_session[MOUNTS];
    uint64_t told_before[MOUNTS];
} work;

static struct tree before, now, wanted;
static bool is_traced, is_bad, is_calm, needs_leader;
static uint64_t the_seed, calls, lost, kills, losses;

void trace(const char *format, ...)
{
    va_list arguments;
    if (!is_traced)
        return;
    printf("%8lu ", (unsigned long)loop_now_ms() % 100000000);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    printf("\n");
}

void fail(const char *format, ...)
{
    va_list arguments;
    if (is_bad)
        return;
    is_bad = true;
    printf("not ok sim/behind seed=%lu; again: SEED=%lu TRACE=1 tests/sim/sim-behind\n# ",
           (unsigned long)the_seed, (unsigned long)the_seed);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    printf("\n");
}

bool refusals_happen(void)
{
    return the_seed % 2 == 0;
}

bool pauses_happen(void)
{
    return the_seed % 4 == 3;
}

/* These seeds run at the newest level. */
bool locks_happen(void)
{
    return the_seed % 3 != 0;
}

/* ---- waiting ---- */

typedef bool wait_fn(void);

static void wait_until(wait_fn *is_so, const char *what)
{
    uint64_t end_ms = loop_now_ms() + WAIT_MS;
    while (!is_bad && !is_so()) {
        if (loop_now_ms() > end_ms)
            fail("for ever: %s", what);
        (void)loop_next();
    }
}

static void rest(uint64_t ms)
{
    uint64_t end_ms = loop_now_ms() + ms;
    while (loop_now_ms() < end_ms)
        (void)loop_next();
}

static bool are_up(void)
{
    for (unsigned i = 0; i < MOUNTS; i++)
        if (!mount_is_up(i))
            return false;
    return leader_leads();
}

static struct task tasks[MOUNTS];
static struct result results[MOUNTS];
static bool has_run[MOUNTS], is_busy[MOUNTS]; /* in this round */

static bool are_done(void)
{
    bool all = true;
    for (unsigned i = 0; i < MOUNTS; i++) {
        is_busy[i] = is_busy[i] && !mount_is_done(i, &results[i]);
        all = all && !is_busy[i];
    }
    return all;
}

/* ---- the judge ---- */

static bool is_change(const struct entry *e)
{
    return e->task.action > SYNC;
}

static bool is_equal(const struct result *a, const struct result *b)
{
    bool is_late = b->size >= a->certain && b->size < a->size;
    return a->is_good == b->is_good &&
           (!a->is_good || (a->mode == b->mode && a->gid == b->gid &&
                            (a->size == b->size || is_late) && a->list == b->list));
}

static void add(unsigned mount, const struct task *task, bool is_open)
{
    CHECK(work.count < ENTRIES);
    work.entries[work.count++] =
        (struct entry){.mount = mount, .task = *task, .result = results[mount], .is_open = is_open};
}

static void note(unsigned mount, bool is_open)
{
    struct task *task = &tasks[mount];
    calls++;
    task_print(mount, task, &results[mount]);
    if (task->action == SYNC && results[mount].is_good && !is_open)
        work.synced[mount] = work.count;
    if (task->action == TEMPORARY) {
        task->action = MAKE;
        task->size = 0;
        add(mount, task, is_open);
        task->action = UNLINK;
        if (!results[mount].is_good && !is_open)
            return;
    }
    if (task->action != SYNC)
        add(mount, task, is_open);
}

static bool has_ended(unsigned mount)
{
    return work.is_killed[mount] || work.lost_session[mount];
}

/* `left`: so many changes of its mount follow, with this one. */
static bool is_omitted(const struct entry *e, unsigned left)
{
    unsigned kept = work.keeps_last[e->mount];
    return left > kept && left <= work.omitted[e->mount] + kept;
}

/* All calls again, without the last changes of those that ended. The contents of what such a mount
 * made last may be missing. */
static bool replay(void)
{
    unsigned left[MOUNTS];
    memcpy(left, work.changes, sizeof left);
    wanted = before;
    for (unsigned i = 0; i < work.count; i++) {
        const struct entry *e = &work.entries[i];
        unsigned place = is_change(e) ? left[e->mount]-- : 0;
        if (is_change(e) && is_omitted(e, place))
            continue;
        struct result r = tree_run(&wanted, &e->task);
        unsigned from = work.omitted[e->mount] + work.keeps_last[e->mount];
        bool saw_lost = !is_change(e) && left[e->mount] < from; /* what only it knew */
        if (!e->is_open && !saw_lost && !is_equal(&r, &e->result))
            return false;
        bool is_last = left[e->mount] == from && i >= work.synced[e->mount];
        if (has_ended(e->mount) && is_last) /* a directory's sync is one of names */
            tree_doubt(&wanted, &e->task);
    }
    return tree_is_there(&wanted);
}

static unsigned most_omitted(unsigned mount)
{
    unsigned count = 0;
    for (unsigned i = work.synced[mount]; has_ended(mount) && i < work.count; i++)
        count += work.entries[i].mount == mount && is_change(&work.entries[i]);
    return count;
}

static bool search(unsigned mount)
{
    if (mount == MOUNTS)
        return replay();
    unsigned most = most_omitted(mount);
    for (unsigned i = 0; i <= most; i++) {
        work.omitted[mount] = i;
        work.keeps_last[mount] = false;
        if (search(mount + 1))
            return true;
        /* Also with none omitted: the contents of the change before it may be lost. */
        work.keeps_last[mount] = work.lost_session[mount] && i < most;
        if (work.keeps_last[mount] && search(mount + 1))
            return true;
    }
    return false;
}

/* A mount that was not killed has reported its losses; a failed call reports by its result. */
static void check_told(unsigned mount)
{
    unsigned open = 0;
    for (unsigned i = 0; i < work.count; i++)
        open += work.entries[i].mount == mount && work.entries[i].is_open;
    lost += work.omitted[mount];
    bool lost_contents = work.keeps_last[mount] && open == 0;
    if (!work.is_killed[mount] && (work.omitted[mount] > open || lost_contents) &&
        mount_told_lost(mount) == work.told_before[mount])
        fail("mount %u has lost %u changes without a word", mount, work.omitted[mount]);
}

static void begin_anew(void)
{
    before = now;
    memset(&work, 0, sizeof work);
    for (unsigned i = 0; i < MOUNTS; i++)
        work.told_before[i] = mount_told_lost(i);
}

/* Everything is told to the leader: what does it have? */
static void settle(void)
{
    bool is_again = true;
    while (is_again && !is_bad) {
        wait_until(are_up, "a mount has no session");
        rest(REST_MS);
        wait_until(are_up, "a mount has no session");
        for (unsigned i = 0; i < MOUNTS; i++) {
            tasks[i] = (struct task){.action = SYNC, .path.depth = 1};
            is_busy[i] = true;
            mount_run(i, &tasks[i]);
        }
        wait_until(are_done, "a sync");
        is_again = false;
        for (unsigned i = 0; i < MOUNTS; i++) {
            bool lost_session = mount_lost_session(i);
            work.lost_session[i] = work.lost_session[i] || lost_session;
            is_again = is_again || lost_session;
        }
    }
    memset(work.changes, 0, sizeof work.changes);
    for (unsigned i = 0; i < work.count; i++)
        work.changes[work.entries[i].mount] += is_change(&work.entries[i]);
    if (!is_bad && !search(0))
        fail("what is there is not what was done");
    leader_check();
    for (unsigned i = 0; i < MOUNTS && !is_bad; i++)
        check_told(i);
    now = wanted;
    begin_anew();
    trace("settled");
}

/* ---- rounds ---- */

/* Of calls of one round each has a tree of its own: their order does not matter. */
static struct task make_task(unsigned tree, bool is_own)
{
    static const enum action often[] = {
        STAT,  STAT,  LIST,  MKDIR, MKDIR, MAKE,   MAKE,  MAKE,   MAKE,   MAKE, WRITE,
        WRITE, WRITE, CHMOD, CHMOD, CHMOD, UNLINK, RMDIR, RENAME, RENAME, SYNC, TEMPORARY};
    static const uint64_t sizes[] = {0, 0, 100, 5000, 9000};
    struct task task = {.action = often[between(0, sizeof often / sizeof often[0] - 1)]};
    struct path *paths[] = {&task.path, &task.to};
    for (unsigned i = 0; i < 2; i++) {
        paths[i]->depth = (unsigned)between(2, DEPTH);
        paths[i]->names[0] = (uint8_t)tree;
        for (unsigned k = 1; k < paths[i]->depth; k++)
            paths[i]->names[k] = (uint8_t)between(0, one_in(3) ? NAMES - 1 : 1);
    }
    if (!is_own && one_in(2))
        task.action = one_in(2) ? STAT : LIST;
    if (one_in(5) && (task.action == STAT || task.action == CHMOD))
        task.path.depth = 1;
    task.mode = 0700 + (uint32_t)between(0, 077);
    task.size = sizes[between(0, 4)];
    task.way = (enum way)between(0, WAYS - 1);
    task.gid = (uint32_t)between(1, 3);
    return task;
}

/* Most calls by chance name what is not there. */
static struct task make_good_task(unsigned tree)
{
    struct task task;
    unsigned tries = 0;
    do {
        task = make_task(tree, true);
        wanted = now;
    } while (!tree_run(&wanted, &task).is_good && ++tries < TRIES);
    return task;
}

static void kill_one(void)
{
    unsigned mount = (unsigned)between(0, MOUNTS - 1);
    uint64_t session = mount_session(mount);
    trace("mount %u is killed, session %lu", mount, (unsigned long)session);
    work.is_killed[mount] = true;
    kills++;
    mount_kill(mount);
    if (has_run[mount])
        note(mount, is_busy[mount]);
    has_run[mount] = is_busy[mount] = false;
    needs_leader = true; /* a new one waits anew */
    uint64_t end_ms = loop_now_ms() + WAIT_MS;
    while (!is_bad && (!leader_leads() || leader_has_session(session))) {
        if (loop_now_ms() > end_ms)
            fail("session %lu lives for ever", (unsigned long)session);
        (void)loop_next();
    }
    needs_leader = false;
    mount_begin(mount);
}

static bool is_in_trouble(void)
{
    bool is_lost = false;
    for (unsigned i = 0; i < MOUNTS; i++) {
        bool lost_session = mount_lost_session(i) || !leader_has_session(mount_session(i));
        work.lost_session[i] = work.lost_session[i] || lost_session;
        losses += lost_session;
        is_lost = is_lost || work.lost_session[i] || work.is_killed[i];
    }
    return is_lost;
}

/* `is_apart`: nobody looks at what others make, so it stays their own, and much is answered first.
 */
static void play_round(bool is_apart)
{
    unsigned shift = !is_apart && one_in(4) ? (unsigned)between(1, MOUNTS - 1) : 0,
             first = work.count;
    for (unsigned i = 0; i < MOUNTS; i++) {
        has_run[i] = is_busy[i] = !one_in(3);
        tasks[i] = is_apart ? make_good_task(i) : make_task((i + shift) % MOUNTS, shift == 0);
        results[i] = (struct result){.is_good = false};
        if (has_run[i])
            mount_run(i, &tasks[i]);
    }
    if (!is_calm && one_in(150)) {
        for (uint64_t steps = one_in(2) ? 0 : between(0, 30); steps > 0; steps--)
            (void)loop_next();
        (void)are_done();
        kill_one();
    }
    wait_until(are_done, "a call");
    bool is_lost = is_in_trouble();
    for (unsigned i = 0; i < MOUNTS; i++)
        if (has_run[i])
            note(i, work.lost_session[i] && !results[i].is_good);
    if (one_in(10))
        net_check_chunks(); /* L11: right behind a close */
    if (is_lost) {
        settle();
        return;
    }
    for (unsigned i = first; i < work.count; i++) {
        const struct entry *e = &work.entries[i];
        struct result r = tree_run(&now, &e->task);
        if (is_equal(&r, &e->result))
            continue;
        task_print(e->mount, &e->task, &r);
        fail("mount %u has got a wrong answer", e->mount);
    }
    if (one_in(3))
        rest(one_in(20) ? between(1, 3000) : between(1, 5));
}

/* ---- faults ---- */

static void on_trouble(void *arg)
{
    unsigned mount = (unsigned)between(0, MOUNTS - 1);
    (void)arg;
    if (is_calm)
        return;
    after_ms(between(1, one_in(3) ? 10000 : 300), on_trouble, NULL);
    switch (between(0, 9)) {
    case 0:
        if (!needs_leader)
            leader_fall(between(100, one_in(3) ? 8000 : 500));
        return;
    case 1:
        net_cut(mount, between(100, one_in(4) ? 12000 : 3000));
        return;
    case 2:
        net_slow(between(1, 3000));
        return;
    case 3:
        net_check_chunks();
        return;
    case 4:
        if (refusals_happen())
            leader_spoil();
        return;
    default:
        net_break(mount);
    }
}

/* The operator evicts a mount that cannot hear it. Only the lockers work meanwhile. */
static void evict_one(void)
{
    struct bytes body = {0};
    unsigned mount = lockers_busy_mount();
    trace("mount %u is evicted", mount);
    net_cut(mount, REST_MS / 2);
    encode_session_evict(&body, &(struct msg_session_evict){.evicted = mount_session(mount)});
    net_operator(MSG_session_evict, &body);
    rest(REST_MS);
    settle();
}

/* ---- seeds ---- */

static void start(void)
{
    is_calm = false;
    loop_begin(the_seed);
    leader_begin();
    for (unsigned i = 0; i < MOUNTS; i++)
        mount_begin(i);
    wait_until(are_up, "the first sessions");
    rest(3000); /* numbers come with the keep-alives */
    for (unsigned i = 0; i < MOUNTS && !is_bad; i++) {
        tasks[i] = (struct task){
            .action = MKDIR, .path = {.names = {(uint8_t)i}, .depth = 1}, .mode = 0755};
        is_busy[i] = true;
        mount_run(i, &tasks[i]);
    }
    wait_until(are_done, "the first directories");
    tree_begin(&now);
    if (!is_bad)
        begin_anew();
    after_ms(1000, on_trouble, NULL);
}

static bool are_closed(void)
{
    return mounts_open() == 0;
}

static void stop(void)
{
    is_calm = true;
    settle();
    for (unsigned i = 0; i < MOUNTS && !is_bad; i++)
        mount_close(i);
    wait_until(are_closed, "the end of a mount");
    if (is_bad)
        return;
    leader_end();
    while (loop_next())
        ;
    net_end();
}

static uint64_t number_from(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);
    return text && *text ? strtoull(text, NULL, 10) : otherwise;
}

int main(void)
{
    uint64_t first = number_from("SEED", 1), rounds = number_from("ROUNDS", 600);
    uint64_t seeds = number_from("SEEDS", getenv("SEED") ? 1 : 100);
    is_traced = number_from("TRACE", 0) != 0;
    CHECK(setenv("CAIRN_KEY",
                 "cairn1-server-00112233445566778899aabbccddeeff-"
                 "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff",
                 1) == 0);
    for (the_seed = first; the_seed < first + seeds; the_seed++) {
        start();
        for (uint64_t i = 1; i <= rounds && !is_bad; i++) {
            play_round(i % (2 * SETTLE) > SETTLE / 2 && i % (2 * SETTLE) < 3 * SETTLE / 2);
            if (i % SETTLE == 0)
                settle();
            if (i % SETTLE == 0 && refusals_happen() && locks_happen())
                evict_one();
        }
        if (!is_bad)
            stop();
        if (is_bad) {
            (void)fflush(stdout);
            _Exit(EXIT_FAILURE); /* what it was about is still in memory */
        }
    }
    printf("# calls=%lu kills=%lu, lost sessions=%lu, changes=%lu\n", (unsigned long)calls,
           (unsigned long)kills, (unsigned long)losses, (unsigned long)lost);
    printf("# locks=%lu, under a delegation=%lu\n", (unsigned long)lock_counts.granted,
           (unsigned long)lock_counts.local);
    CHECK(seeds < 10 || lock_counts.local > 0);
    printf("ok sim/behind %lu seeds, 0 violations\n", (unsigned long)seeds);
    return EXIT_SUCCESS;
}

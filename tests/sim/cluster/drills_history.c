/* What mounts without caches are told about names and attributes must be linearizable, while
 * metaservers are killed, paused and cut off (P2, P3; R15, R16, R22, R23). The workload `names`
 * does the same with caches. Here the faults come fast, and are aimed at the leader and its lease.
 */
#include "config.h"
#include <stdio.h>

#include "tests/history/history.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"
#include "tests/world/net.h"

#define LENGTH_US MINUTE
enum { GROUPS = 4, THREADS = 8, SEARCH_STEPS_MAX = 20000000 };
/* The first mount gives up soon, so some outcomes are unknown. The last one only reads: a change
 * waits for a quorum, so soon nobody else would ask a leader that has lost its followers. */
enum { HASTY, PATIENT, READER, MOUNTS, HASTY_MS = 1500 };

static struct {
    uint64_t directories[GROUPS][2];
    struct history history;
    struct history_plan plan;
    struct prng chance;
    unsigned started, running, unknown_count;
    bool must_stop;
} run = {.plan.groups = GROUPS};

/* ---- the clients ---- */

static void tune_mount(const struct host *host, struct client_options *options)
{
    options->no_cache = options->waits = true;
    options->deadline_ms = host == site.clients[HASTY]->host ? HASTY_MS : 0;
}

static void call_on(void *arg)
{
    unsigned number = run.started++;
    unsigned mount = number == 0 ? HASTY : number < THREADS - 2 ? PATIENT : READER;
    for ((void)arg; !run.must_stop;) {
        struct history_op op = {.client = number, .invoke_ns = (int64_t)world_now_us() * 1000};
        history_pick(&run.plan, &run.chance, mount == READER, &op);
        EXPECT(names_carry_out(site.clients[mount], run.directories[op.group], true, &op));
        op.return_ns = history_is_definite(op.status) ? (int64_t)world_now_us() * 1000 : INT64_MAX;
        run.unknown_count += history_unknown(&op);
        history_learn(&run.plan, &run.chance, &op);
        history_add(&run.history, &op);
        world_sleep_us(1 + world_below(mount == READER && world_one_in(8) ? SECOND : 30 * MS));
    }
    run.running--;
}

/* ---- faults ---- */

static struct machine *draw_victim(void)
{
    return world_one_in(4) ? any_server() : watch.leader;
}

/* R11: sometimes it rebuilds its database, as after a reboot. */
static void kill_one(void)
{
    char mark[TEXT_SIZE];
    struct machine *victim = draw_victim();
    daemon_kill(&victim->daemons[METASERVER]);
    world_sleep_us(world_between(50 * MS, 1200 * MS));
    (void)snprintf(mark, sizeof mark, "/var/lib/cairn/m%u/database.state", victim->meta_id);
    if (world_one_in(4))
        files_remove(victim->host, mark);
    daemon_start(&victim->daemons[METASERVER]);
}

static void kill_all(void)
{
    for (unsigned i = 0; i < site.server_count; i++)
        daemon_kill(metaserver(i));
    for (unsigned i = 0; i < site.server_count; i++)
        daemon_start(metaserver(i));
    world_sleep_us(1500 * MS);
}

/* The paths between the victim and other hosts, as masks of the hosts' indexes. */
struct cut {
    const struct host *victim;
    uint64_t to, from;
};

static void each_path(struct cut cut, void (*fn)(const struct host *from, const struct host *to))
{
    for (unsigned i = 0; host_at(i); i++) {
        if (cut.to >> i & 1)
            fn(cut.victim, host_at(i));
        if (cut.from >> i & 1)
            fn(host_at(i), cut.victim);
    }
}

static uint64_t all_servers(void)
{
    uint64_t mask = 0;
    for (unsigned i = 0; i < site.server_count; i++)
        mask |= 1ull << site.servers[i]->host->index;
    return mask;
}

/* For longer than its lease. Usually it wakes when the next leader has just taken changes. It may
 * then be unable to hear of that. */
static void pause_one(void)
{
    struct machine *victim = draw_victim();
    struct daemon *d = &victim->daemons[METASERVER];
    struct cut cut = {victim->host, 0, world_one_in(2) ? all_servers() : 0};
    uint64_t end_us = world_now_us() + world_between(400 * MS, 2500 * MS);
    each_path(cut, net_cut);
    d->pauses++;
    daemon_settle(d);
    for (bool awaits_leader = !world_one_in(3);
         awaits_leader ? watch.leader == victim : world_now_us() < end_us;)
        world_sleep_us(10 * MS);
    world_sleep_us(world_between(30 * MS, 600 * MS));
    d->pauses--;
    daemon_settle(d);
    world_sleep_us(100 * MS);
    each_path(cut, net_repair);
}

/* Usually from both other servers, and then some clients still reach it. */
static void cut_one_off(void)
{
    struct cut cut = {draw_victim()->host, world_below(UINT64_MAX), world_below(UINT64_MAX)};
    if (!world_one_in(3))
        cut.to = cut.from = all_servers() | (world_one_in(2) ? cut.to : 0);
    each_path(cut, net_cut);
    world_sleep_us(world_between(400 * MS, 2500 * MS));
    each_path(cut, net_repair);
}

/* ---- the drill ---- */

static void judge(void)
{
    char report[HISTORY_REPORT_SIZE] = "";
    struct history_figures figures;
    if (history_search(&run.history, SEARCH_STEPS_MAX, report, &figures) > 0 ||
        history_rules(&run.history, report) > 0)
        world_fail("the history is not linearizable: %s", report);
    world_note("%zu operations, %u unknown", run.history.count, run.unknown_count);
    EXPECT(figures.undecided == 0 && run.unknown_count * 100 < run.history.count);
}

static void names_without_caches(void)
{
    static void (*const faults_by_lot[])(void) = {kill_one,    kill_one,   kill_one,  kill_all,
                                                  pause_one,   pause_one,  pause_one, cut_one_off,
                                                  cut_one_off, cut_one_off};
    char name[NAME_SIZE];
    for (unsigned i = 0; host_at(i); i++)
        host_at(i)->link_mbit = 0;
    site.tune_mount = tune_mount;
    remount();
    for (unsigned i = 0; i < 2 * GROUPS; i++) {
        (void)snprintf(name, sizeof name, "g%u", i);
        make_directory(name);
        run.directories[i / 2][i % 2] = inode_of(name);
    }
    prng_init(&run.chance, world_below(UINT64_MAX));
    for (; run.running < THREADS; run.running++)
        world_spawn(call_on, NULL);
    for (uint64_t end_us = world_now_us() + LENGTH_US; world_now_us() < end_us;) {
        world_sleep_us(world_between(50 * MS, SECOND));
        faults_by_lot[world_below(sizeof faults_by_lot / sizeof faults_by_lot[0])]();
    }
    run.must_stop = true;
    AWAIT(run.running == 0);
    judge();
}

const struct drill history_drills[] = {
    DRILL(names_without_caches, 3, 1, 1, .metaservers = 3, .clients = MOUNTS),
    {NULL, NULL, {0}},
};

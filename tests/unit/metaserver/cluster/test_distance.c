/* No move brings the copies of a shard nearer, and those that stand too near are parted (D41). */
#include <stdio.h>

#include "tests/unit/metaserver/cluster/balance_fixture.h"

enum { SHARDS = 64, HOSTS = 3 };

static unsigned host_of(uint32_t target)
{
    return (target - 1) % HOSTS;
}

static void join(uint32_t target)
{
    char host[TARGET_TEXT_MAX];
    (void)snprintf(host, sizeof host, "h%u", host_of(target));
    world_stand_in(target, host);
    world.l.views[target - 1].up_since_ms = world.l.now_ms;
    leader_heard(&world.l, target);
}

static void start(unsigned targets, unsigned copies)
{
    world_start(0, SHARDS, 0);
    world.copies = copies;
    world.l.options.layouts_wanted = (struct layout_set){{1u << copies}};
    for (uint32_t id = 1; id <= targets; id++)
        join(id);
    world_settle(NULL);
}

/* Shards with two slots on one host. */
static unsigned near_count(void)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        const struct shard *s = shard_table_shard(&world.l.f.table, world.copies, i);
        unsigned hosts = 0;
        for (unsigned k = 0; k < world.copies; k++)
            hosts |= 1u << host_of(s->slot[k].target);
        count += (unsigned)__builtin_popcount(hosts) < world.copies;
    }
    return count;
}

static void stay_apart(unsigned steps, const uint32_t *silent)
{
    unsigned near = 0;
    for (unsigned i = 0; i < steps; i++) {
        world_pass(1, silent);
        near += near_count();
    }
    CU_ASSERT_EQUAL(near, 0);
}

static void each_host_gets_a_disk(void)
{
    for (unsigned copies = 2; copies <= 3; copies++) {
        start(2 * HOSTS, copies);
        for (uint32_t id = 2 * HOSTS + 1; id <= 3 * HOSTS; id++)
            join(id);
        stay_apart(200, NULL);
        CU_ASSERT_TRUE(world_is_still() && world.moves > 0);
        world_expect_balance();
        world_finish();
    }
}

static void disks_are_exchanged(void)
{
    for (unsigned copies = 2; copies <= 3; copies++) {
        start(HOSTS, copies);
        for (uint32_t id = 1; id <= HOSTS; id++)
            join(HOSTS + id);
        world_pass(20, NULL);
        for (uint32_t id = 1; id <= HOSTS; id++)
            world_set_admin(id, TARGET_DRAINING);
        stay_apart(300, NULL);
        for (uint32_t id = 1; id <= HOSTS; id++)
            CU_ASSERT_EQUAL(slots_of(&world.l.f.table, id).slots, 0);
        world_finish();
    }
}

/* A filled target would take the slot of the dead host. */
static void a_host_dies_during_moves(void)
{
    start(2 * HOSTS, 2);
    for (uint32_t id = 2 * HOSTS + 1; id <= 3 * HOSTS; id++)
        join(id);
    world.ends_per_mille = 0;
    world_pass(30, NULL);
    CU_ASSERT_TRUE(world.moves > 0);
    world_pass(12, SILENT(1, 4, 7));
    world.ends_per_mille = 1000;
    stay_apart(10, SILENT(1, 4, 7));
    world_finish();
}

/* The repair can go only to the host that a move leaves, or to the one that it goes to. */
static void a_host_fails_during_moves(void)
{
    start(2 * HOSTS, 2);
    for (uint32_t id = 2 * HOSTS + 1; id <= 3 * HOSTS; id++)
        join(id);
    world_settle(NULL);
    world.ends_per_mille = 0;
    world_set_admin(2, TARGET_DRAINING);
    world_set_admin(5, TARGET_DRAINING);
    world_pass(30, NULL);
    for (uint32_t id = 1; id <= 3 * HOSTS; id += HOSTS)
        CU_ASSERT_TRUE(shard_table_failed(&world.l.f.table, ++world.l.f.version, id));
    for (unsigned step = 0; step < 50; step++) {
        world_pass(1, SILENT(1, 4, 7));
        for (uint32_t i = 0; i < SHARDS; i++) {
            const struct shard *s = shard_table_shard(&world.l.f.table, 2, i);
            uint32_t stays = s->slot[s->slot[0].target == s->move.outgoing].target;
            CU_ASSERT(s->move.state != SLOT_SYNCING || !s->move.incoming ||
                      host_of(stays) != host_of(s->move.incoming));
        }
        world.ends_per_mille = 200;
    }
    world_finish();
}

static void a_drain_waits_for_the_right_host(void)
{
    uint32_t awaited = 0;
    start(2 * HOSTS, 3);
    CU_ASSERT_EQUAL(shard_table_set_maintenance(&world.l.f.table, ++world.l.f.version, 4, 3600000),
                    0);
    world_set_admin(1, TARGET_DRAINING);
    stay_apart(20, NULL);
    CU_ASSERT_TRUE(leader_blocked(&world.l, 1, JOB_NO_TARGET, &awaited) > 0 && awaited == 4);
    world_set_admin(4, TARGET_ACTIVE);
    stay_apart(200, NULL);
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 1).slots, 0);
    world_finish();
}

static void a_repair_waits_for_a_late_heartbeat(void)
{
    start(2 * HOSTS, 3);
    world_pass(3, SILENT(4));
    CU_ASSERT_EQUAL(shard_table_failed(&world.l.f.table, ++world.l.f.version, 1), true);
    stay_apart(2, SILENT(4));
    stay_apart(100, NULL);
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 1).slots, 0);
    world_finish();
}

/* As release 0.4.0 may have left them. No target is marked. */
static void near_copies_are_parted(void)
{
    start(2 * HOSTS, 2);
    for (uint32_t i = 0; i < 5; i++) {
        struct shard s = world.l.f.table.shards[2][i];
        s.slot[1].target = (s.slot[0].target - 1 + HOSTS) % (2 * HOSTS) + 1;
        s.changed_version = world.l.f.table.version = ++world.l.f.version;
        CU_ASSERT_EQUAL(shard_table_put_shard(&world.l.f.table, 2, i, &s), 0);
    }
    leader_plan(&world.l);
    CU_ASSERT_EQUAL(world.l.plan->too_near, 5);
    world_settle(NULL);
    CU_ASSERT_EQUAL(world.l.plan->too_near + near_count(), 0);
    world_finish();
}

/* It is removed and joins again between two runs of the planner, whose ring has the old number. */
static void a_target_gets_a_new_number(void)
{
    start(HOSTS, 2);
    join(HOSTS + 1);
    leader_plan(&world.l);
    world.l.f.table.targets[HOSTS].id++;
    leader_plan(&world.l);
    CU_ASSERT_EQUAL(world.l.plan->too_near, 0);
    world.l.f.table.targets[HOSTS].id--;
    world_finish();
}

/* A host that is away has its own line in health. */
static void too_few_hosts_are_not_too_near(void)
{
    start(2 * HOSTS, 3);
    world.l.options.down_out_ms = 20000;
    world_settle(SILENT(1, 4));
    CU_ASSERT_TRUE(near_count() == SHARDS && world.l.plan->too_near == 0);
    world_finish();
}

/* Copies beside the others would take the space that writers need. The operator can still say that
 * the host will not return. */
static void a_dead_host_does_not_fill_the_others(void)
{
    start(2 * HOSTS, 3);
    world.l.options.down_out_ms = 20000;
    for (uint32_t id = 1; id <= 2 * HOSTS; id++)
        world_set_space(id, 1000, 78);
    stay_apart(100, SILENT(1, 4));
    CU_ASSERT(leader_blocked(&world.l, 1, JOB_NO_TARGET, NULL) > 0);
    world_set_admin(1, TARGET_DRAINING);
    world_pass(100, SILENT(1, 4));
    CU_ASSERT(slots_of(&world.l.f.table, 1).slots == 0 && slots_of(&world.l.f.table, 4).slots > 0);
    for (uint32_t id = 1; id <= 2 * HOSTS; id++)
        world_set_space(id, 1000, 50);
    world_settle(SILENT(1, 4));
    CU_ASSERT_EQUAL(near_count(), SHARDS);
    world_finish();
}

#define TESTS(T)                            \
    T(a_dead_host_does_not_fill_the_others) \
    T(each_host_gets_a_disk)                \
    T(disks_are_exchanged)                  \
    T(a_host_dies_during_moves)             \
    T(a_host_fails_during_moves)            \
    T(a_drain_waits_for_the_right_host)     \
    T(a_repair_waits_for_a_late_heartbeat)  \
    T(a_target_gets_a_new_number)           \
    T(near_copies_are_parted)               \
    T(too_few_hosts_are_not_too_near)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_distance = {"cluster/distance", NULL, NULL, NULL, NULL, tests};

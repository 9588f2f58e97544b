/* The planner with a table of 4+2 on three hosts. */
#include <stdio.h>

#include "metaserver/cluster/drain_plan.h"
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

#define CODE layout_of_code(CLASS_DEFAULT, 4, 2)

enum { SHARDS = 16, HOSTS = 3, PARTS = 6, AN_HOUR = 120 };

static struct leader l;

static unsigned host_of(uint32_t target)
{
    return (target - 1) % HOSTS;
}

static unsigned cold_slots(uint32_t target)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < SHARDS; i++)
        count += shard_cold_slot(&l.f.table.shards[CODE][i], CODE, target) >= 0;
    return count;
}

/* Each step takes 30 s, and each backfill ends in it. */
static void pass(unsigned steps, const uint32_t *silent)
{
    while (steps-- > 0) {
        leader_pass(&l, 30000, silent);
        leader_plan(&l);
        leader_apply(&l);
        for (uint32_t i = 0; l.f.table.shards[CODE] && i < SHARDS; i++) {
            const struct shard *s = &l.f.table.shards[CODE][i];
            for (unsigned k = 0; k <= PARTS; k++) {
                uint32_t target = k < PARTS ? s->slot[k].target : s->move.incoming;
                (void)(target &&
                       fixture_report(&l.f, CODE, i, s->epoch, target, REPORT_SYNCED, target));
            }
        }
    }
}

static void start_on(unsigned hosts, unsigned targets)
{
    leader_init(&l, targets, SHARDS, 0);
    for (uint32_t id = 1; id <= targets; id++) {
        (void)snprintf(l.f.table.targets[id - 1].host, TARGET_TEXT_MAX, "h%u", (id - 1) % hosts);
        l.views[id - 1].figures = (struct wire_figures){.bytes_total = 100ull << 30};
    }
    layout_set_add(&l.options.layouts_wanted, CODE);
    pass(10, NULL);
    CU_ASSERT_PTR_NOT_NULL_FATAL(l.f.table.shards[CODE]);
}

static void start(unsigned targets)
{
    start_on(HOSTS, targets);
}

/* Each host has two slots of each shard. */
static void finish(void)
{
    for (uint32_t i = 0; i < SHARDS; i++) {
        unsigned on_host[HOSTS] = {0};
        for (unsigned k = 0; k < PARTS; k++)
            on_host[host_of(l.f.table.shards[CODE][i].slot[k].target)]++;
        CU_ASSERT_TRUE(on_host[0] == 2 && on_host[1] == 2);
    }
    CU_ASSERT_TRUE(fixture_sound(&l.f));
    leader_release(&l);
}

static void a_dead_host_keeps_its_slots(void)
{
    start(9);
    pass(AN_HOUR, (uint32_t[]){1, 4, 7, 0});
    CU_ASSERT_TRUE(leader_blocked(&l, 1, JOB_NO_TARGET, NULL) > 0);
    finish();
}

/* The third host has no spare disk, and the first has. */
static void a_slot_without_a_place_stops_no_repair(void)
{
    start(8);
    pass(AN_HOUR, (uint32_t[]){3, 1, 0});
    CU_ASSERT_EQUAL(cold_slots(1), 0);
    CU_ASSERT_EQUAL(cold_slots(3), SHARDS);
    finish();
}

/* The absent disks have what the others need. */
static void below_k_no_slot_is_given_away(void)
{
    start(15);
    const struct shard before = l.f.table.shards[CODE][0];
    pass(AN_HOUR,
         (uint32_t[]){before.slot[0].target, before.slot[1].target, before.slot[2].target, 0});
    for (unsigned k = 0; k < 3; k++)
        CU_ASSERT_EQUAL(l.f.table.shards[CODE][0].slot[k].target, before.slot[k].target);
    finish();
}

/* E16: all stripes have three parts in sync, and their backfills wait. A warm shard still gets its
 * copy. */
static void waiting_backfills_stop_no_repair(void)
{
    start(9);
    layout_set_add(&l.options.layouts_wanted, 2);
    pass(1, NULL);
    for (uint32_t i = 0; i < SHARDS; i++)
        for (unsigned k = 0; k < 3; k++)
            l.f.table.shards[CODE][i].slot[k].state = SLOT_SYNCING;
    for (unsigned i = 0; i < 9; i++) /* many small slots would move at a time */
        l.views[i].figures.chunk_bytes = 30ull << 30;
    const struct shard *warm = &l.f.table.shards[2][0];
    const uint32_t dead[] = {warm->slot[0].target, 0};
    unsigned step = 0;
    for (; step < AN_HOUR && shard_has_member(warm, 2, dead[0], &(enum slot_state){0}); step++) {
        leader_pass(&l, 30000, dead);
        leader_plan(&l);
        leader_apply(&l);
    }
    CU_ASSERT_TRUE(step * 30000 <= l.options.down_out_ms);
    leader_release(&l);
}

static bool may_drain(const uint32_t *targets, unsigned count)
{
    static struct drain_plan plan;
    struct cluster_view v = {.table = &l.f.table,
                             .census = l.census,
                             .targets = l.views,
                             .target_count = LEADER_TARGETS_MAX,
                             .now_ms = l.now_ms,
                             .leader_since_ms = l.since_ms};
    drain_plan_make(&v, targets, count, 2, &plan);
    return plan.is_good;
}

static void a_drain_keeps_the_limit(void)
{
    const uint32_t of_a_host[] = {1, 4};
    start(9);
    CU_ASSERT_FALSE(may_drain(of_a_host, 2));
    CU_ASSERT_TRUE(may_drain(of_a_host, 1));
    leader_set_admin(&l, 1, TARGET_DRAINING);
    pass(AN_HOUR, NULL);
    CU_ASSERT_EQUAL(cold_slots(1), 0);
    finish();
}

/* Two hosts have three parts each, and the table refuses a fourth. Target 2 is one of three disks
 * on its host, and target 1 is one of four. */
static void a_drain_gathers_no_parts_on_few_hosts(void)
{
    start_on(2, 7);
    CU_ASSERT_FALSE(may_drain((uint32_t[]){2}, 1));
    CU_ASSERT_TRUE(may_drain((uint32_t[]){1}, 1));
    leader_set_admin(&l, 1, TARGET_DRAINING);
    pass(AN_HOUR, NULL);
    CU_ASSERT_EQUAL(cold_slots(1), 0);
    leader_release(&l);
}

#define TESTS(T)                              \
    T(a_dead_host_keeps_its_slots)            \
    T(a_slot_without_a_place_stops_no_repair) \
    T(below_k_no_slot_is_given_away)          \
    T(waiting_backfills_stop_no_repair)       \
    T(a_drain_keeps_the_limit)                \
    T(a_drain_gathers_no_parts_on_few_hosts)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_cold = {"cluster/cold", NULL, NULL, NULL, NULL, tests};

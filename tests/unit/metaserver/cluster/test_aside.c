/* B3 to B5: one slow server is put aside, and taken back when it is quick; never several. */
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

static struct leader l;
enum { SHARDS = 16 };

static void start(unsigned targets, unsigned copies)
{
    leader_init(&l, targets, SHARDS, copies);
    l.options.layouts_wanted = (struct layout_set){{1u << copies}};
    l.options.down_out_ms = 20000;
    leader_settle(&l, copies);
}

static void finish(void)
{
    CU_ASSERT_TRUE(fixture_sound(&l.f));
    leader_release(&l);
}

static void set_pace(uint32_t target, enum target_pace pace)
{
    l.views[target - 1].pace = pace;
    l.views[target - 1].aside_ms = l.now_ms;
    leader_step(&l, NULL, 2, SHARDS);
}

static bool is_aside(uint32_t target)
{
    return shard_table_target(&l.f.table, target)->aside;
}

/* Its copies wait for it as for one that is down, and are made anew elsewhere when it stays slow.
 */
static void one(void)
{
    start(5, 2);
    set_pace(2, PACE_SLOW);
    CU_ASSERT_TRUE(is_aside(2));
    CU_ASSERT_EQUAL(slots_of(&l.f.table, 2).in_sync, 0);
    set_pace(2, PACE_UNKNOWN); /* another leader, that has not tried it yet */
    CU_ASSERT_TRUE(is_aside(2));
    uint32_t slots = slots_of(&l.f.table, 2).slots;
    CU_ASSERT_TRUE(slots > 0);
    for (unsigned i = 0; i < 60; i++)
        leader_step(&l, NULL, 2, SHARDS);
    CU_ASSERT_EQUAL(slots_of(&l.f.table, 2).slots, 0);
    CU_ASSERT_EQUAL(cluster_summarize(l.census, &l.f.table, (struct layout_set){0}).full, SHARDS);
    set_pace(2, PACE_QUICK);
    CU_ASSERT_FALSE(is_aside(2));
    finish();
}

/* B3: it is the load, or our own network. */
static void several(void)
{
    start(5, 2);
    l.views[2].pace = PACE_SLOW;
    set_pace(2, PACE_SLOW);
    CU_ASSERT_FALSE(is_aside(2) || is_aside(3));
    set_pace(3, PACE_QUICK);
    CU_ASSERT_TRUE(is_aside(2));
    set_pace(4, PACE_SLOW);
    CU_ASSERT_TRUE(is_aside(2) && !is_aside(4));
    finish();
}

/* B4: what only the slow one has is copied from it. */
static void last_copies(void)
{
    const uint32_t silent[] = {1, 0};
    start(5, 2);
    for (unsigned i = 0; i < 10; i++)
        leader_step(&l, silent, 2, 0);
    CU_ASSERT_EQUAL(shard_table_target(&l.f.table, 1)->state, TARGET_DOWN);
    l.views[1].pace = PACE_SLOW;
    l.views[1].aside_ms = l.now_ms;
    leader_step(&l, silent, 2, 0);
    CU_ASSERT_TRUE(is_aside(2));
    CU_ASSERT_TRUE(slots_of(&l.f.table, 2).in_sync > 0);
    l.options.ignore_storm = true;
    for (unsigned i = 0; i < 100; i++)
        leader_step(&l, silent, 2, SHARDS);
    CU_ASSERT_EQUAL(slots_of(&l.f.table, 2).slots, 0);
    CU_ASSERT_EQUAL(cluster_summarize(l.census, &l.f.table, (struct layout_set){0}).full, SHARDS);
    finish();
}

/* B4: who is silent may be dead; then the slow one has the last copies. */
static void not_beside_a_silent_one(void)
{
    const uint32_t silent[] = {1, 0};
    start(5, 2);
    leader_pass(&l, l.options.suspect_ms, silent);
    l.views[1].pace = PACE_SLOW;
    leader_step(&l, silent, 2, 0);
    CU_ASSERT_FALSE(is_aside(2));
    CU_ASSERT_EQUAL(shard_table_target(&l.f.table, 1)->state, TARGET_UP);
    for (unsigned i = 0; i < 10; i++)
        leader_step(&l, silent, 2, 0);
    CU_ASSERT_TRUE(is_aside(2));
    CU_ASSERT_EQUAL(cluster_summarize(l.census, &l.f.table, (struct layout_set){0}).unavailable, 0);
    finish();
}

#define TESTS(T)               \
    T(one)                     \
    T(several)                 \
    T(not_beside_a_silent_one) \
    T(last_copies)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_aside = {"cluster/aside", NULL, NULL, NULL, NULL, tests};

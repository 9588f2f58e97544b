/* E28: the measure of fault tolerance, against figures worked out by hand and against the planner.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/prng.h"
#include "metaserver/cluster/tolerances.h"
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

#define CODE(k, m) layout_of_code(CLASS_DEFAULT, k, m)
#define HOSTS(...) ((const char *const[]){__VA_ARGS__, NULL})

enum { SHARDS = 64 };

static struct leader l;
static struct tolerances *cache;

static void start(const char *const *hosts, unsigned disks_each)
{
    unsigned count = 0;
    while (hosts[count])
        count++;
    leader_init(&l, count * disks_each, SHARDS, 0);
    for (unsigned i = 0; i < count * disks_each; i++)
        (void)snprintf(l.f.table.targets[i].host, TARGET_TEXT_MAX, "%s", hosts[i / disks_each]);
    cache = tolerances_create();
}

static void finish(void)
{
    tolerances_destroy(cache);
    leader_release(&l);
}

static bool form(unsigned layout)
{
    return shard_table_form(&l.f.table, l.f.table.version + 1, layout) == 0;
}

static bool is(struct tolerance t, int disks, int servers, int racks, int zones)
{
    return t.of[DOMAIN_DISK] == disks && t.of[DOMAIN_SERVER] == servers &&
           t.of[DOMAIN_RACK] == racks && t.of[DOMAIN_ZONE] == zones;
}

static struct tolerance placed(unsigned layout)
{
    return tolerance_placed(cache, &l.f.table, layout);
}

static void two_rooms(void)
{
    start(HOSTS("e/a/1", "e/b/2", "w/a/3", "w/b/4"), 2);
    for (unsigned is_formed = 0; is_formed < 2; is_formed++) {
        CU_ASSERT_TRUE(is(placed(2), 1, 1, 1, 1));
        CU_ASSERT_TRUE(is(placed(3), 2, 2, 2, 1));
        CU_ASSERT_TRUE(is(placed(CODE(2, 2)), 2, 2, 2, 1));
        CU_ASSERT_TRUE(is(placed(CODE(4, 2)), 2, 1, 1, 0));
        CU_ASSERT_TRUE(tolerance_falls(cache, &l.f.table, 2, CODE(4, 2)));
        CU_ASSERT_FALSE(tolerance_falls(cache, &l.f.table, 3, CODE(2, 2)));
        CU_ASSERT_TRUE(is_formed || (form(2) && form(3) && form(CODE(2, 2)) && form(CODE(4, 2))));
    }
    finish();
}

static void two_parts_may_share_a_server(void)
{
    start(HOSTS("1", "2", "3", "4", "5", "6"), 1);
    CU_ASSERT_TRUE(is(placed(CODE(4, 2)), 2, 2, 0, 0));
    CU_ASSERT_FALSE(tolerance_falls(cache, &l.f.table, 3, CODE(4, 2)));
    CU_ASSERT_TRUE(is(placed(CODE(8, 3)), -2, -2, -2, -2));
    finish();
    start(HOSTS("1", "2", "3", "4", "5", "6"), 2);
    CU_ASSERT_TRUE(tolerance_falls(cache, &l.f.table, 3, CODE(4, 2)));
    finish();
}

/* Only `now` follows an outage, so the verdicts stay. Disks in another server change them. */
static void outages_and_moved_disks(void)
{
    start(HOSTS("1", "2", "3"), 2);
    CU_ASSERT_TRUE(form(2) && form(CODE(4, 2)));
    CU_ASSERT_TRUE(is(tolerance_now(cache, &l.f.table, CODE(4, 2)), 2, 1, 0, 0));
    CU_ASSERT_TRUE(shard_table_failed(&l.f.table, l.f.table.version + 1, 6));
    CU_ASSERT_TRUE(is(tolerance_now(cache, &l.f.table, CODE(4, 2)), 1, 0, 0, 0));
    CU_ASSERT_TRUE(is(tolerance_now(cache, &l.f.table, 2), 0, 0, 0, 0));
    CU_ASSERT_FALSE(tolerance_falls(cache, &l.f.table, 2, CODE(4, 2)));
    memcpy(l.f.table.targets[4].host, "1", 2);
    l.f.table.version++;
    CU_ASSERT_TRUE(is(placed(CODE(4, 2)), 2, 0, 0, 0));
    CU_ASSERT_TRUE(is(placed(2), 1, 0, 0, 0));
    CU_ASSERT_TRUE(is(tolerance_promised(cache, &l.f.table, 2), 1, 1, 0, 0));
    finish();
}

/* On any site, a new table survives at least what was planned for it. */
static void the_planner_keeps_the_plan(void)
{
    static const uint8_t codes[][2] = {{2, 0}, {3, 0}, {2, 1}, {2, 2}, {3, 3}, {4, 2}, {8, 3}};
    struct prng chance;
    prng_init(&chance, 1);
    for (unsigned round = 0; round < 100; round++) {
        char names[LEADER_TARGETS_MAX][16];
        const char *hosts[LEADER_TARGETS_MAX + 1] = {NULL};
        uint64_t zones = 1 + prng_below(&chance, 3), racks = 1 + prng_below(&chance, 3);
        for (unsigned i = 0, count = 4 + (unsigned)prng_below(&chance, 16); i < count; i++) {
            (void)snprintf(names[i], sizeof names[i], "%u/%u/%u",
                           (uint8_t)prng_below(&chance, zones), (uint8_t)prng_below(&chance, racks),
                           (uint8_t)prng_below(&chance, 3));
            hosts[i] = names[i];
        }
        start(hosts, 1);
        for (unsigned i = 0; i < sizeof codes / sizeof codes[0]; i++) {
            uint8_t layout = CODE(codes[i][0], codes[i][1]);
            struct tolerance planned = placed(layout);
            bool is_below = form(layout) && tolerance_is_below(placed(layout), planned);
            if (is_below)
                (void)printf("# round %u: %s survives %s, not %s\n", round,
                             layout_text(layout).text, tolerance_text(placed(layout), 3, 2).text,
                             tolerance_text(planned, 3, 2).text);
            CU_ASSERT_FALSE(is_below);
        }
        finish();
    }
}

#define TESTS(T)                    \
    T(two_rooms)                    \
    T(two_parts_may_share_a_server) \
    T(outages_and_moved_disks)      \
    T(the_planner_keeps_the_plan)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_tolerances = {"cluster/tolerances", NULL, NULL, NULL, NULL, tests};

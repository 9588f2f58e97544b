/* What health says of zones. */
#include "tests/unit/tools/health_fixture.h"

#include "common/base/banned.h"

/* c1 and c3 are in the east, c2 and c4 in the west. m1 and m2 are on c1 and c2, m3 is elsewhere. */
static void two_rooms(void)
{
    static const char *const names[] = {"c1", "c2", "c3", "c4"};
    static const char *const hosts[] = {"east/r/c1", "west/r/c2", "east/r/c3", "west/r/c4"};
    static const char *const addresses[] = {"h1:1", "h2:1", "h3:1", "h4:1"};
    healthy();
    target_count = 4;
    for (unsigned i = 0; i < target_count; i++)
        targets[i] = (struct rec_target_status){.target = i + 1,
                                                .name = slice_str(names[i]),
                                                .host = slice_str(hosts[i]),
                                                .address = slice_str(addresses[i]),
                                                .state = TARGET_UP};
    metas[0].address = slice_str("h1:2");
    metas[1].address = slice_str("h2:2");
    metas[2].address = slice_str("h5:2");
}

static void a_quorum_in_one_zone_warns(void)
{
    two_rooms();
    CU_ASSERT_EQUAL(judge().line_count, 0);
    metas[2].zone = slice_str("third");
    CU_ASSERT_EQUAL(judge().line_count, 0);
    metas[2].zone = slice_str("west");
    expect_one(HEALTH_WARN, "QUORUM_IN_ZONE  2 of 3 metaservers are in zone west");
    metas[2].address = slice_str("h3:2");
    expect_one(HEALTH_WARN, "QUORUM_IN_ZONE  2 of 3 metaservers are in zone east");
    targets[1].host = targets[3].host = slice_str("east/r/c2"); /* one zone is none */
    CU_ASSERT_EQUAL(judge().line_count, 0);
}

static void a_lost_zone_is_one_line(void)
{
    two_rooms();
    metas[1].up = 0;
    targets[1].state = TARGET_DOWN;
    expect_one(HEALTH_WARN, "SERVER_DOWN  c2 ");
    targets[3].state = TARGET_DOWN;
    expect_one(HEALTH_WARN, "ZONE_UNREACHABLE  zone west does not respond");
    targets[3].state = TARGET_UP;
    targets[3].pace = PACE_ASIDE;
    expect_one(HEALTH_WARN, "ZONE_UNREACHABLE  zone west is running, but its link");
}

/* The leader knows machines only by the option `host`. */
static void wrong_hosts_warn(void)
{
    healthy();
    targets[2] = targets[1];
    targets[2].target = target_count = 3;
    targets[0].address = slice_str("10.0.0.1:7101");
    targets[1].address = slice_str("10.0.0.1:7102");
    targets[2].address = slice_str("10.0.0.1:7103");
    targets[0].host = targets[1].host = targets[2].host = slice_str("n1");
    CU_ASSERT_EQUAL(judge().line_count, 0);
    targets[2].address = slice_str("10.0.0.2:7101");
    expect_one(HEALTH_WARN, "TOO_NEAR  all chunkservers");
    targets[2].host = slice_str("n2");
    CU_ASSERT_EQUAL(judge().line_count, 0);
    targets[1].host = slice_str("n1b");
    expect_one(HEALTH_WARN, "TOO_NEAR  the chunkservers at 10.0.0.1 ");
}

CU_TestInfo tests_health_zones[] = {{"a_quorum_in_one_zone_warns", a_quorum_in_one_zone_warns},
                                    {"a_lost_zone_is_one_line", a_lost_zone_is_one_line},
                                    {"wrong_hosts_warn", wrong_hosts_warn},
                                    CU_TEST_INFO_NULL};

/* Runs the tests of the planners. */
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {suite_plan,        suite_drain,   suite_drain_plan, suite_drain_jobs,
                             suite_maintenance, suite_life,    suite_balance,    suite_distance,
                             suite_capacity,    suite_aside,   suite_trash_plan, suite_retention,
                             suite_room,        suite_classes, suite_cold,       suite_tolerances,
                             CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

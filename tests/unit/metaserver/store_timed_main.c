/* Runs those tests of the metaserver's log that sleep. */
#include "tests/unit/metaserver/store_fixture.h"
#include "common/base/banned.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {
        {"metastore/log", NULL, NULL, fixture_setup, fixture_teardown, log_timed_tests},
        CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

/* Runs those tests of chunkserver/store that sleep, or use a real timer. */
#include "tests/unit/chunkserver/store/fixture.h"
#include "tests/unit/chunkserver/store/suites.h"
#include "common/base/banned.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {
        {"store/crash", NULL, NULL, fixture_setup, fixture_teardown, store_crash_timed_tests},
        {"store/threads", NULL, NULL, fixture_setup, fixture_teardown, store_thread_tests},
        {"store/kill", NULL, NULL, fixture_setup, fixture_teardown, store_kill_tests},
        {"store/bad_disk", NULL, NULL, fixture_setup, fixture_teardown, store_bad_disk_timed_tests},
        CU_SUITE_INFO_NULL};
    int status = tap_run(suites, argc, argv);
    fixture_program_end();
    return status;
}

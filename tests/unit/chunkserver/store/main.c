/* Runs the tests of chunkserver/store that need no clock. timed_main.c has the others. */
#include "tests/unit/chunkserver/store/fixture.h"
#include "tests/unit/chunkserver/store/suites.h"
#include "common/base/banned.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {
        {"store/operations", NULL, NULL, fixture_setup, fixture_teardown, store_operation_tests},
        {"store/changes", NULL, NULL, fixture_setup, fixture_teardown, store_change_tests},
        {"store/crash", NULL, NULL, fixture_setup, fixture_teardown, store_crash_tests},
        {"store/faults", NULL, NULL, fixture_setup, fixture_teardown, store_fault_tests},
        {"store/import", NULL, NULL, fixture_setup, fixture_teardown, store_import_tests},
        {"store/index", NULL, NULL, fixture_setup, fixture_teardown, store_index_tests},
        {"store/left", NULL, NULL, fixture_setup, fixture_teardown, store_left_tests},
        {"store/lost", NULL, NULL, fixture_setup, fixture_teardown, store_lost_tests},
        {"store/names", NULL, NULL, fixture_setup, fixture_teardown, store_name_tests},
        {"store/strays", NULL, NULL, fixture_setup, fixture_teardown, store_strays_tests},
        {"store/bad_disk", NULL, NULL, fixture_setup, fixture_teardown, store_bad_disk_tests},
        {"store/disk", NULL, NULL, NULL, NULL, store_disk_tests},
        {"store/kernel", NULL, NULL, NULL, NULL, store_kernel_tests},
        CU_SUITE_INFO_NULL};
    int status = tap_run(suites, argc, argv);
    fixture_program_end();
    return status;
}

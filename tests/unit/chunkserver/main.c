/* Runs the tests of chunkserver. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "tests/lib/test_key.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

int main(int argc, char **argv)
{
    if (argc == 3 && strcmp(argv[1], JOURNAL_MODEL_WORKER) == 0)
        return journal_model_worker(argv[2]);
    (void)test_tls(); /* options are read with it, too */
    CU_SuiteInfo suites[] = {
        {"chunkserver/views", NULL, NULL, NULL, NULL, view_tests},
        {"chunkserver/lease", NULL, NULL, NULL, NULL, lease_tests},
        {"chunkserver/options", NULL, NULL, NULL, NULL, option_tests},
        {"chunkserver/device", NULL, NULL, NULL, NULL, device_tests},
        {"chunkserver/power_cuts", NULL, NULL, NULL, NULL, power_cut_tests},
        {"chunkserver/journal", NULL, NULL, NULL, NULL, journal_tests},
        {"chunkserver/journal_model", NULL, NULL, NULL, NULL, journal_model_tests},
        {"chunkserver/life", NULL, NULL, fixture_setup, fixture_teardown, life_tests},
        {"chunkserver/allowlist", NULL, NULL, fixture_setup, fixture_teardown, allowlist_tests},
        {"chunkserver/daemon", NULL, NULL, fixture_setup, fixture_teardown, daemon_tests},
        {"chunkserver/cluster", NULL, NULL, fixture_setup, fixture_teardown, cluster_tests},
        {"chunkserver/bad_disk", NULL, NULL, fixture_setup, fixture_teardown, bad_disk_tests},
        {"chunkserver/returns", NULL, NULL, fixture_setup, fixture_teardown, return_tests},
        {"chunkserver/stray", NULL, NULL, fixture_setup, fixture_teardown, stray_tests},
        {"chunkserver/losses", NULL, NULL, fixture_setup, fixture_teardown, loss_tests},
        {"chunkserver/dead_chunks", NULL, NULL, fixture_setup, fixture_teardown, dead_chunks_tests},
        {"chunkserver/copy_tasks", NULL, NULL, fixture_setup, fixture_teardown, copy_task_tests},
        {"chunkserver/cow", NULL, NULL, fixture_setup, fixture_teardown, cow_tests},
        {"chunkserver/coroutines", NULL, NULL, fixture_setup, fixture_teardown, coroutine_tests},
        {"chunkserver/load", NULL, NULL, fixture_setup, fixture_teardown, load_tests},
        CU_SUITE_INFO_NULL};
    (void)signal(SIGPIPE, SIG_IGN);
    if (log_open(NULL, getenv("LOG") ? LOG_DEBUG : LOG_ERROR) != 0)
        return 1;
    return tap_run(suites, argc, argv);
}

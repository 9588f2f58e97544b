/* Runs the tests of the metaserver daemon: processes of the world, killed and started again. */
#include "tests/unit/metaserver/daemon_fixture.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {
        {"metaserver/clients", daemons_setup, daemons_teardown, NULL, NULL, daemon_client_tests},
        {"metaserver/moves", daemons_setup, daemons_teardown, NULL, NULL, daemon_move_tests},
        {"metaserver/locks", daemons_setup, daemons_teardown, NULL, NULL, daemon_lock_tests},
        {"metaserver/private", daemons_setup, daemons_teardown, daemon_private_begin,
         daemon_private_end, daemon_private_tests},
        {"metaserver/dir_delegs", daemons_setup, daemons_teardown, daemon_private_begin,
         daemon_private_end, daemon_dir_deleg_tests},
        {"metaserver/targets", daemons_setup, daemons_teardown, NULL, NULL, daemon_target_tests},
        {"metaserver/jobs", daemons_setup, daemons_teardown, NULL, NULL, daemon_job_tests},
        {"metaserver/expiry", daemons_setup, daemons_teardown, NULL, NULL, daemon_expiry_tests},
        {"metaserver/space", daemons_setup, daemons_teardown, NULL, NULL, daemon_space_tests},
        {"metaserver/trash", daemons_setup, daemons_teardown, NULL, NULL, daemon_trash_tests},
        {"metaserver/quotas", daemons_setup, daemons_teardown, NULL, NULL, daemon_quota_tests},
        {"metaserver/tails", daemons_setup, daemons_teardown, NULL, NULL, daemon_tail_tests},
        CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

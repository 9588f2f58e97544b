/* The tests of common/net that need no kernel, in the world. */
#include "tests/lib/tap.h"

extern CU_SuiteInfo suite_rpc, suite_rpc_limits, suite_hostile, suite_leader, suite_roles,
    suite_paths, suite_tls, suite_clock, suite_flow, suite_turns, suite_offload;

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {suite_rpc,   suite_rpc_limits, suite_hostile, suite_leader,
                             suite_roles, suite_paths,      suite_tls,     suite_clock,
                             suite_flow,  suite_turns,      suite_offload, CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

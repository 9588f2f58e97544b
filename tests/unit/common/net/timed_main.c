/* All tests of common/net, on real sockets, threads and timers. */
#include "tests/lib/tap.h"

extern CU_SuiteInfo suite_loop, suite_work, suite_sock, suite_rpc, suite_rpc_limits, suite_hostile,
    suite_leader, suite_roles, suite_paths, suite_tls, suite_service, suite_key, suite_abort,
    suite_clock;

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {suite_loop,       suite_work,    suite_sock,        suite_rpc,
                             suite_rpc_limits, suite_hostile, suite_leader,      suite_roles,
                             suite_paths,      suite_tls,     suite_service,     suite_key,
                             suite_abort,      suite_clock,   CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

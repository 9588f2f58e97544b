/* Runs the unit tests of tools that need the kernel: real directories, or a child process. */
#include "tests/unit/tools/test_tools.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {{"transfer/races", NULL, NULL, NULL, NULL, tests_copy_races},
                             {"transfer/tree", NULL, NULL, NULL, NULL, tests_copy_tree},
                             {"tools/date", NULL, NULL, NULL, NULL, tests_date},
                             {"tools/deliver", NULL, NULL, NULL, NULL, tests_deliver},
                             {"tools/dev_cluster", NULL, NULL, NULL, NULL, tests_dev_cluster},
                             {"tools/host_class", NULL, NULL, NULL, NULL, tests_host_class},
                             {"tools/job_wait", NULL, NULL, NULL, NULL, tests_job_wait},
                             {"tools/orders", NULL, NULL, NULL, NULL, tests_orders},
                             CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

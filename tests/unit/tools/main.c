/* Runs the unit tests of tools that need no kernel, in the world. */
#include "tests/unit/tools/test_tools.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {{"services/alert", NULL, NULL, NULL, NULL, tests_alert},
                             {"tools/command", NULL, NULL, NULL, NULL, tests_command},
                             {"transfer/filter", NULL, NULL, NULL, NULL, tests_copy_filter},
                             {"transfer/rules", NULL, NULL, NULL, NULL, tests_copy_rules},
                             {"tools/examine", NULL, NULL, NULL, NULL, tests_examine},
                             {"tools/figures", NULL, NULL, NULL, NULL, tests_figures},
                             {"tools/health", NULL, NULL, NULL, NULL, tests_health},
                             {"tools/health/space", NULL, NULL, NULL, NULL, tests_health_space},
                             {"tools/health/zones", NULL, NULL, NULL, NULL, tests_health_zones},
                             {"tools/job_text", NULL, NULL, NULL, NULL, tests_job_text},
                             {"tools/join_line", NULL, NULL, NULL, NULL, tests_join_line},
                             {"tools/json", NULL, NULL, NULL, NULL, tests_json},
                             {"tools/progress", NULL, NULL, NULL, NULL, tests_progress},
                             {"tools/recover", NULL, NULL, NULL, NULL, tests_recover},
                             {"tools/snapshots", NULL, NULL, NULL, NULL, tests_snapshots},
                             {"tools/text", NULL, NULL, NULL, NULL, tests_text},
                             {"services/web", NULL, NULL, NULL, NULL, tests_web},
                             CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

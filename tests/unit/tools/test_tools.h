/* The tests of each file, listed in main.c or timed_main.c. */
#ifndef CAIRN_TESTS_UNIT_TOOLS_TEST_TOOLS_H
#define CAIRN_TESTS_UNIT_TOOLS_TEST_TOOLS_H

#include "tests/lib/tap.h"

extern CU_TestInfo tests_alert[], tests_command[], tests_copy_filter[], tests_copy_races[],
    tests_copy_rules[], tests_copy_tree[], tests_deliver[], tests_dev_cluster[], tests_examine[],
    tests_figures[], tests_health[], tests_health_space[], tests_health_zones[], tests_host_class[],
    tests_job_text[], tests_job_wait[], tests_join_line[], tests_json[], tests_orders[],
    tests_progress[], tests_recover[], tests_snapshots[], tests_text[], tests_date[], tests_web[];

#endif

/* The test lists of this program, one per file. */
#ifndef CAIRN_TESTS_UNIT_STORE_SUITES_H
#define CAIRN_TESTS_UNIT_STORE_SUITES_H

#include "tests/lib/tap.h"

extern CU_TestInfo store_operation_tests[];
extern CU_TestInfo store_bad_disk_tests[], store_bad_disk_timed_tests[];
extern CU_TestInfo store_change_tests[];
extern CU_TestInfo store_crash_tests[], store_crash_timed_tests[];
extern CU_TestInfo store_disk_tests[], store_kernel_tests[];
extern CU_TestInfo store_fault_tests[];
extern CU_TestInfo store_import_tests[];
extern CU_TestInfo store_index_tests[];
extern CU_TestInfo store_kill_tests[];
extern CU_TestInfo store_left_tests[];
extern CU_TestInfo store_lost_tests[];
extern CU_TestInfo store_name_tests[];
extern CU_TestInfo store_strays_tests[];
extern CU_TestInfo store_thread_tests[];

#endif

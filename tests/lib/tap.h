/* Runs CUnit suites and prints one line per test: "ok NAME" or "not ok NAME" (what check.sh
 * counts). */
#ifndef CAIRN_TESTS_LIB_TAP_H
#define CAIRN_TESTS_LIB_TAP_H

#include <CUnit/CUnit.h>

/* `suites` ends with CU_SUITE_INFO_NULL. Returns the exit code for main. With arguments, only the
 * suites or tests whose name contains one of them are run. PART=2/4 in the environment runs the
 * second of every four tests, so that several processes can share a program that mostly waits. */
int tap_run(CU_SuiteInfo *suites, int argc, char **argv);

/* The test that runs cannot show what it is for, and is counted as skipped. The caller returns
 * from the test. `reason` must stay valid until then. */
void tap_skip(const char *reason);

#endif

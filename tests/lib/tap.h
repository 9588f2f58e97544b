/* Runs CUnit suites and prints one line per test: "ok NAME" or "not ok NAME" (what check.sh
 * counts). */
#ifndef CAIRN_TESTS_LIB_TAP_H
#define CAIRN_TESTS_LIB_TAP_H

#include <stdint.h>
#include <CUnit/CUnit.h>

/* `suites` ends with CU_SUITE_INFO_NULL. Returns the exit code for main. With arguments, only the
 * suites or tests whose name contains one of them are run. -NAME leaves that test out. */
int tap_run(CU_SuiteInfo *suites, int argc, char **argv);

/* The test that runs cannot show what it is for, and is counted as skipped. The caller returns
 * from the test. `reason` must stay valid until then. */
void tap_skip(const char *reason);

/* The seed of a random test: SEED, or else CAIRN_DEFAULT_SEED, or else `drawn`. */
uint64_t tap_seed(uint64_t drawn);

/* A long test does TEST_PERCENT of its work, 1 to 100. The check sets it; without it all is done.
 * Returns that share of `count` rounds, and at least 1. */
unsigned tap_scaled(unsigned count);

/* Whether an exhaustive test tries this place, such as an offset. The sample has TEST_PERCENT of
 * all places, and is the same in each run. */
bool tap_is_sampled(uint64_t place);

#endif

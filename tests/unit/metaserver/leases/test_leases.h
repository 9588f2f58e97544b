/* The suites of test-metaserver-leases. */
#ifndef CAIRN_TESTS_TEST_LEASES_H
#define CAIRN_TESTS_TEST_LEASES_H

#include "tests/lib/tap.h"

extern CU_TestInfo tests_claims[], tests_pause[];
void pause_setup(void);
void pause_teardown(void);

#endif

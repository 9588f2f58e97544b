/* The suites of test-client. */
#ifndef CAIRN_TESTS_TEST_CLIENT_H
#define CAIRN_TESTS_TEST_CLIENT_H

#include "tests/lib/tap.h"

extern CU_TestInfo tests_op[], tests_client[], tests_session[], tests_lock[], tests_write_behind[],
    tests_deleg[], tests_chunk_map[], tests_attr_cache[], tests_open_order[], tests_deep_trees[],
    tests_resend_base[];
void cache_setup(void);
void cache_teardown(void);
void client_setup(void);
void client_teardown(void);

#endif

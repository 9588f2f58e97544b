/* The suites of test-chunkserver. */
#ifndef CAIRN_TESTS_UNIT_CHUNKSERVER_SUITES_H
#define CAIRN_TESTS_UNIT_CHUNKSERVER_SUITES_H

#include "tests/unit/chunkserver/fixture.h"

extern CU_TestInfo view_tests[], lease_tests[], option_tests[], device_tests[], life_tests[],
    daemon_tests[], cluster_tests[], bad_disk_tests[], load_tests[], stray_tests[],
    dead_chunks_tests[], copy_task_tests[], return_tests[], loss_tests[], allowlist_tests[],
    cow_tests[], coroutine_tests[], power_cut_tests[], journal_tests[], journal_model_tests[];

/* With this first argument, the program is the second process of test_journal_model.c. */
#define JOURNAL_MODEL_WORKER "--journal-model-worker"
int journal_model_worker(const char *address);

#endif

/* CUnit with one line per test. */
#include "tests/lib/tap.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <CUnit/TestRun.h>
#include <CUnit/TestDB.h>

static unsigned tests_failed, tests_run;
static const char *skip_reason; /* of the test that runs */
static struct timespec begun;

void tap_skip(const char *reason)
{
    skip_reason = reason;
}

uint64_t tap_seed(uint64_t drawn)
{
    const char *text = getenv("SEED") ? getenv("SEED") : getenv("CAIRN_DEFAULT_SEED");
    return text ? strtoull(text, NULL, 0) : drawn;
}

static unsigned percent(void)
{
    const char *text = getenv("TEST_PERCENT");
    unsigned long value = text ? strtoul(text, NULL, 10) : 0;
    return value >= 1 && value <= 100 ? (unsigned)value : 100;
}

unsigned tap_scaled(unsigned count)
{
    return (unsigned)(((uint64_t)count * percent() + 99) / 100);
}

bool tap_is_sampled(uint64_t place)
{
    /* Multiples of the golden ratio spread evenly, and keep step with no size of a record. */
    uint64_t fraction = place * UINT64_C(0x9e3779b97f4a7c15) >> 32;
    return (fraction * 100 >> 32) < percent();
}

static void on_start(const CU_pTest test, const CU_pSuite suite)
{
    (void)test;
    (void)suite;
    skip_reason = NULL;
    (void)clock_gettime(CLOCK_MONOTONIC, &begun);
}

static void on_complete(const CU_pTest test, const CU_pSuite suite, const CU_pFailureRecord failure)
{
    tests_run++;
    tests_failed += failure != NULL;
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    long ms = (now.tv_sec - begun.tv_sec) * 1000 + (now.tv_nsec - begun.tv_nsec) / 1000000;
    printf("%s %s: %s", failure ? "not ok" : "ok", suite->pName, test->pName);
    if (skip_reason && !failure)
        printf(" # skipped: %s", skip_reason);
    else if (ms >= 1000)
        printf(" # %ld s", ms / 1000);
    putchar('\n');
    for (CU_pFailureRecord f = failure; f; f = f->pNext)
        printf("#   %s:%u: %s\n", f->strFileName ? f->strFileName : "?", f->uiLineNumber,
               f->strCondition ? f->strCondition : "?");
    fflush(stdout);
}

static void on_suite_init_failure(const CU_pSuite suite)
{
    tests_failed++;
    printf("not ok %s: suite set-up\n", suite->pName);
}

static bool wanted(const char *suite, const char *test, int argc, char **argv)
{
    bool has_choice = false, is_chosen = false;
    for (int i = 1; i < argc; i++) {
        if (argv[i][0] == '-' && strcmp(test, argv[i] + 1) == 0)
            return false;
        has_choice |= argv[i][0] != '-';
        is_chosen |= strstr(suite, argv[i]) || strstr(test, argv[i]);
    }
    return is_chosen || !has_choice;
}

int tap_run(CU_SuiteInfo *suites, int argc, char **argv)
{
    if (CU_initialize_registry() != CUE_SUCCESS || CU_register_suites(suites) != CUE_SUCCESS) {
        fprintf(stderr, "cannot register the suites: %s\n", CU_get_error_msg());
        return 2;
    }
    for (CU_pSuite suite = CU_get_registry()->pSuite; suite; suite = suite->pNext) {
        bool any = false;
        for (CU_pTest test = suite->pTest; test; test = test->pNext) {
            bool is_wanted = wanted(suite->pName, test->pName, argc, argv);
            any = any || is_wanted;
            if (!is_wanted)
                (void)CU_set_test_active(test, CU_FALSE);
        }
        if (!any) /* its set-up would run all the same */
            (void)CU_set_suite_active(suite, CU_FALSE);
    }
    (void)CU_set_fail_on_inactive(CU_FALSE);
    CU_set_test_start_handler(on_start);
    CU_set_test_complete_handler(on_complete);
    CU_set_suite_init_failure_handler(on_suite_init_failure);
    (void)CU_run_all_tests();
    CU_cleanup_registry();
    return tests_failed || tests_run == 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

/* Which scheduled snapshots are taken and kept. */
#include <string.h>

#include "common/base/retention.h"
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

#define HOUR   (INT64_C(3600) * 1000000000)
#define MONDAY (HOUR * 24 * 4)

static int64_t times[64];
static unsigned count;

static void look_at(struct retention l, int64_t now_ns)
{
    if (retention_is_due(l, times, count, now_ns)) {
        memmove(times + 1, times, count++ * sizeof *times);
        times[0] = now_ns;
    }
    for (unsigned at; (at = retention_surplus(l, times, count)) < count;)
        memmove(times + at, times + at + 1, (--count - at) * sizeof *times);
}

static void keeps_the_first_of_each_period(void)
{
    const struct retention l = {.hourly = 2, .daily = 2, .weekly = 2};
    const int hours[] = {24 * 24 + 5, 24 * 24 + 4, 24 * 24, 23 * 24, 21 * 24, 14 * 24};
    count = 0;
    for (int64_t at = 0; at <= hours[0] * HOUR + HOUR / 2; at += HOUR / 2)
        look_at(l, MONDAY + at);
    CU_ASSERT_EQUAL_FATAL(count, 6);
    for (unsigned i = 0; i < count; i++)
        CU_ASSERT_EQUAL(times[i], MONDAY + hours[i] * HOUR);
}

static void outlasts_a_wrong_clock(void)
{
    const struct retention l = {.hourly = 5}, off = {.hourly = 0};
    count = 0;
    for (int hour = 0; hour < 5; hour++)
        look_at(l, hour * HOUR);
    look_at(l, 10000 * HOUR);
    look_at(l, 5 * HOUR);
    look_at(off, 6 * HOUR);
    CU_ASSERT(count == 5 && times[0] == 5 * HOUR && times[4] == 2 * HOUR);
}

/* Leaders with a right and a wrong date take turns. */
static void a_period_counts_once(void)
{
    const struct retention l = {.hourly = 1, .daily = 3};
    const int hours[] = {0, 24, 48, 10000, 49, 10001, 50};
    count = 0;
    for (size_t i = 0; i < sizeof hours / sizeof hours[0]; i++)
        look_at(l, hours[i] * HOUR);
    CU_ASSERT(count == 4 && times[2] == 48 * HOUR && times[3] == 24 * HOUR);
}

/* 1972 was a leap year. */
static void keeps_the_first_of_each_month(void)
{
    const int days[] = {730 + 31 + 29, 730 + 31, 730, 730 - 31};
    count = 0;
    for (int day = 600; day < days[0] + 20; day++)
        look_at((struct retention){.monthly = 4}, day * 24 * HOUR);
    CU_ASSERT_EQUAL_FATAL(count, 4);
    for (unsigned i = 0; i < count; i++)
        CU_ASSERT_EQUAL(times[i], days[i] * 24 * HOUR);
}

static CU_TestInfo tests[] = {{"keeps_the_first_of_each_month", keeps_the_first_of_each_month},
                              {"keeps_the_first_of_each_period", keeps_the_first_of_each_period},
                              {"outlasts_a_wrong_clock", outlasts_a_wrong_clock},
                              {"a_period_counts_once", a_period_counts_once},
                              CU_TEST_INFO_NULL};
CU_SuiteInfo suite_retention = {"cluster/retention", NULL, NULL, NULL, NULL, tests};

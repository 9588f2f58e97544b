/* Outliers among measurements (outliers.h). The limits are wide, because one measurement of a few
 * seconds varies by a third. */
#include "tools/bench/outliers.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { RATE_FACTOR = 2, LATENCY_FACTOR = 3, LATENCY_MARGIN_US = 1000 };

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* 0 if there is no other. */
static uint64_t median_of_others(const uint64_t *values, size_t count, size_t at, bool prefers_high)
{
    uint64_t *others = xcalloc(count, sizeof *others);
    size_t other_count = 0;
    for (size_t i = 0; i < count; i++)
        if (i != at && values[i] != 0)
            others[other_count++] = values[i];
    qsort(others, other_count, sizeof *others, compare);
    uint64_t median = other_count == 0 ? 0 : others[(other_count - !prefers_high) / 2];
    free(others);
    return median;
}

bool outlier_by_rate(const uint64_t *values, size_t count, size_t at, uint64_t *ret_usual)
{
    *ret_usual = median_of_others(values, count, at, true);
    return values[at] != 0 && values[at] < *ret_usual / RATE_FACTOR;
}

bool outlier_by_latency(const uint64_t *values, size_t count, size_t at, uint64_t *ret_usual)
{
    *ret_usual = median_of_others(values, count, at, false);
    return *ret_usual != 0 && values[at] > *ret_usual * LATENCY_FACTOR &&
           values[at] > *ret_usual + LATENCY_MARGIN_US;
}

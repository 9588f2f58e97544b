/* Finds the disk or link that is much worse than its peers. Pure; any thread. */
#ifndef CAIRN_TOOLS_BENCH_OUTLIERS_H
#define CAIRN_TOOLS_BENCH_OUTLIERS_H

#include <stddef.h>
#include <stdint.h>

/* Both compare values[at] with the median of the others, which they put into *ret_usual. Zeros were
 * not measured, and do not count. Of two middle values the better one is the median. */

/* Bytes a second: true if it is under half of that. */
bool outlier_by_rate(const uint64_t *values, size_t count, size_t at, uint64_t *ret_usual);
/* Microseconds: true if it is over three times that, and over a millisecond more. */
bool outlier_by_latency(const uint64_t *values, size_t count, size_t at, uint64_t *ret_usual);

#endif

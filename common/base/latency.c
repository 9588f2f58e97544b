/* Percentiles of a small sample (latency.h). */
#include "common/base/latency.h"

#include "common/base/check.h"
#include "common/base/banned.h"

void latencies_add(struct latencies *all, uint64_t us)
{
    CHECK(all->count < LATENCIES_MAX);
    unsigned at = all->count++;
    for (; at > 0 && all->us[at - 1] > us; at--)
        all->us[at] = all->us[at - 1];
    all->us[at] = us < UINT32_MAX ? (uint32_t)us : UINT32_MAX;
}

uint32_t latencies_percentile(const struct latencies *all, unsigned percent)
{
    return all->count == 0 ? 0 : all->us[(all->count * percent + 99) / 100 - 1];
}

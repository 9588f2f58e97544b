/* A small sample of latencies, and its percentiles. Pure. */
#ifndef CAIRN_BASE_LATENCY_H
#define CAIRN_BASE_LATENCY_H

#include <stdint.h>

enum { LATENCIES_MAX = 1000 };

/* A zeroed one is empty. */
struct latencies {
    unsigned count;
    uint32_t us[LATENCIES_MAX]; /* ascending */
};

/* The sample must not be full. Values above UINT32_MAX count as that. */
void latencies_add(struct latencies *all, uint64_t us);
/* By the nearest-rank method; 0 for an empty sample. percent: 1 to 100. */
uint32_t latencies_percentile(const struct latencies *all, unsigned percent);

#endif

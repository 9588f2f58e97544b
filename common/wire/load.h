/* Arithmetic on latency histograms and on the load of clients. Any thread. */
#ifndef CAIRN_WIRE_LOAD_H
#define CAIRN_WIRE_LOAD_H

#include "common/wire/types.h"

/* The longest duration that `bucket` counts: 100 us, 300 us, 1 ms ... 10 s. The last bucket has no
 * limit: UINT64_MAX. */
uint64_t latency_limit_us(unsigned bucket);
unsigned latency_bucket(uint64_t duration_us);
void latency_note(struct wire_latency *l, uint64_t duration_us);
void latency_add(struct wire_latency *sum, const struct wire_latency *more);
uint64_t latency_count(const struct wire_latency *l);
/* The bucket that holds this percentile (1 to 100); 0 for an empty histogram. */
unsigned latency_percentile_bucket(const struct wire_latency *l, unsigned percent);

void load_add(struct wire_load *sum, const struct wire_load *more);
/* What was added between two samples. A figure that has fallen counts as 0. */
struct wire_load load_since(const struct wire_load *now, const struct wire_load *before);
/* One number by which loads are ranked. A call weighs as much as LOAD_CALL_BYTES: a mount does
 * about as many calls a second as it moves such pieces. */
enum { LOAD_CALL_BYTES = 32 << 10 };
uint64_t load_weight(const struct wire_load *l);

#endif

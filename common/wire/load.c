/* Arithmetic on latency histograms and on the load of clients. */
#include "common/wire/load.h"

#include "common/base/banned.h"

/* From a cached answer to a change of leader, in steps that people read easily. */
static const uint64_t limits_us[LATENCY_BUCKETS] = {
    100, 300, 1000, 3000, 10000, 30000, 100000, 300000, 1000000, 3000000, 10000000, UINT64_MAX};

uint64_t latency_limit_us(unsigned bucket)
{
    return limits_us[bucket];
}

unsigned latency_bucket(uint64_t duration_us)
{
    unsigned bucket = 0;
    while (duration_us > limits_us[bucket])
        bucket++;
    return bucket;
}

void latency_note(struct wire_latency *l, uint64_t duration_us)
{
    l->counts[latency_bucket(duration_us)]++;
    l->sum_us += duration_us;
}

void latency_add(struct wire_latency *sum, const struct wire_latency *more)
{
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++)
        sum->counts[i] += more->counts[i];
    sum->sum_us += more->sum_us;
}

uint64_t latency_count(const struct wire_latency *l)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++)
        count += l->counts[i];
    return count;
}

unsigned latency_percentile_bucket(const struct wire_latency *l, unsigned percent)
{
    uint64_t may_be_above = latency_count(l) * (100 - percent) / 100, above = 0;
    unsigned bucket = LATENCY_BUCKETS - 1;
    while (bucket > 0 && above + l->counts[bucket] <= may_be_above)
        above += l->counts[bucket--];
    return bucket;
}

void load_add(struct wire_load *sum, const struct wire_load *more)
{
    sum->read_bytes += more->read_bytes;
    sum->write_bytes += more->write_bytes;
    sum->errors += more->errors;
    latency_add(&sum->latency, &more->latency);
}

static uint64_t rise(uint64_t now, uint64_t before)
{
    return now > before ? now - before : 0;
}

struct wire_load load_since(const struct wire_load *now, const struct wire_load *before)
{
    struct wire_load more = {.read_bytes = rise(now->read_bytes, before->read_bytes),
                             .write_bytes = rise(now->write_bytes, before->write_bytes),
                             .errors = rise(now->errors, before->errors),
                             .latency.sum_us = rise(now->latency.sum_us, before->latency.sum_us)};
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++)
        more.latency.counts[i] = rise(now->latency.counts[i], before->latency.counts[i]);
    return more;
}

uint64_t load_weight(const struct wire_load *l)
{
    return l->read_bytes + l->write_bytes + latency_count(&l->latency) * LOAD_CALL_BYTES;
}

/* The load of the last hour, and the growth of the last 30 days. */
#include "tools/web/history.h"

#include "common/wire/load.h"
#include "tools/cli/json.h"

#include "common/base/banned.h"

enum {
    SAMPLES = HISTORY_MS / HISTORY_STEP_MS,
    POINTS_MAX = 150, /* two or three pixels for each */
    /* Clients report about once a second, so one sample has one, two or three of their reports. */
    WINDOW_MIN = 3,
    HOUR_MS = 3600000,
    DAY_MS = 24 * HOUR_MS,
};

/* Only while all copies exist, and are counted. Else a repair would pass for growth. */
static void add_hour(struct history *h, const struct look *now)
{
    const struct msg_status_r *s = &now->survey.status;
    uint64_t bytes = 0;
    if (s->shards_under + s->shards_unavailable > 0 ||
        (h->hour_count > 0 &&
         now->at_ms < h->hours[(h->hour_count - 1) % HISTORY_HOURS].at_ms + HOUR_MS))
        return;
    for (const struct rec_target_status *t = now->disks; t < now->disks + now->disk_count; t++) {
        if (t->state == TARGET_UP && t->heard_ms == UINT32_MAX)
            return;
        bytes += t->state == TARGET_UP ? t->figures.chunk_bytes : 0;
    }
    bytes -= s->trash_bytes < bytes ? s->trash_bytes : bytes;
    h->hours[h->hour_count++ % HISTORY_HOURS] = (struct history_hour){now->at_ms, bytes};
}

json_t *history_growth_json(const struct history *h)
{
    if (h->hour_count == 0)
        return json_null();
    struct history_hour first =
        h->hours[h->hour_count > HISTORY_HOURS ? h->hour_count % HISTORY_HOURS : 0];
    struct history_hour last = h->hours[(h->hour_count - 1) % HISTORY_HOURS];
    uint64_t span_ms = last.at_ms - first.at_ms;
    if (span_ms < DAY_MS)
        return json_null();
    return json_pack("{s:f s:o}", "bytes_a_day",
                     ((double)last.bytes - (double)first.bytes) * DAY_MS / (double)span_ms,
                     "span_ms", json_of_number(span_ms));
}

void history_add(struct history *h, const struct look *now, const struct look *before)
{
    add_hour(h, now);
    /* Each leader counts from zero. */
    if (!before || before->session_list.term != now->session_list.term)
        return;
    struct activity all = {.ms = now->at_ms - before->at_ms,
                           .load =
                               load_since(&now->session_list.total, &before->session_list.total)};
    for (unsigned i = 0; i < now->disk_count; i++)
        all.resync_bytes += disk_activity(now, &now->disks[i], before).resync_bytes;
    h->samples[h->count++ % SAMPLES] = (struct history_sample){now->at_ms, all};
}

/* As Prometheus estimates it: the durations are taken to be spread evenly over their bucket. */
static json_t *p99_json(const struct wire_latency *l)
{
    unsigned bucket = latency_percentile_bucket(l, 99);
    uint64_t low_us = bucket ? latency_limit_us(bucket - 1) : 0;
    double rank = 0.99 * (double)latency_count(l);
    if (l->counts[bucket] == 0)
        return json_null();
    if (bucket == LATENCY_BUCKETS - 1)
        return json_of_number(low_us);
    for (unsigned i = 0; i < bucket; i++)
        rank -= (double)l->counts[i];
    double width_us = (double)(latency_limit_us(bucket) - low_us);
    return json_of_number(low_us + (uint64_t)(width_us * rank / (double)l->counts[bucket]));
}

/* The mean of up to `window` samples that end with number `last`, and have no gap between them. */
static json_t *point_json(const struct history *h, uint64_t last, uint64_t window, uint64_t now_ms)
{
    uint64_t end_ms = h->samples[last % SAMPLES].at_ms;
    struct activity sum = {0};
    for (uint64_t back = 0; back < window && back <= last; back++) {
        const struct history_sample *s = &h->samples[(last - back) % SAMPLES];
        if (s->at_ms != end_ms - sum.ms)
            break;
        sum.ms += s->activity.ms;
        sum.resync_bytes += s->activity.resync_bytes;
        load_add(&sum.load, &s->activity.load);
    }
    return json_pack(
        "{s:o s:o s:o s:o s:o s:o s:o s:o s:o}", "age_ms", json_of_number(now_ms - end_ms),
        "span_ms", json_of_number(sum.ms), "read", rate_json(sum.load.read_bytes, sum.ms), "write",
        rate_json(sum.load.write_bytes, sum.ms), "resync", rate_json(sum.resync_bytes, sum.ms),
        "calls", rate_json(latency_count(&sum.load.latency), sum.ms), "errors",
        rate_json(sum.load.errors, sum.ms), "mean_us", mean_json(&sum.load.latency), "p99_us",
        p99_json(&sum.load.latency));
}

json_t *history_json(const struct history *h, uint64_t now_ms, uint64_t span_ms)
{
    json_t *points = json_array();
    uint64_t first = h->count > SAMPLES ? h->count - SAMPLES : 0;
    while (first < h->count && now_ms - h->samples[first % SAMPLES].at_ms > span_ms)
        first++;
    uint64_t step = (h->count - first) / (POINTS_MAX - 1) + 1;
    /* The same samples make the points of each reply, so that the lines do not tremble. */
    for (uint64_t i = first; i < h->count; i++)
        if (i % step == 0 || i == h->count - 1)
            json_array_append_new(points,
                                  point_json(h, i, step > WINDOW_MIN ? step : WINDOW_MIN, now_ms));
    return points;
}

/* The load and the space of the past, for the graphs (history.h). A *look* is one query of the
 * cluster, every two seconds.
 *
 * There are five *ranges*, each a ring of samples with its own step. The hour gets one sample
 * for each look. In the coarser ranges, a look is merged into the newest sample until that is a
 * step long. Samples are numbered from the first that was ever added.
 *
 * A graph comes from one range. In the hour, several samples (a *window*) make one point. The
 * growth is the change of `stored` over the month. For a restart, the samples are saved as
 * arrays of numbers. */
#include "services/web/history.h"

#include "common/wire/load.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

enum {
    POINTS_MAX = 150, /* of the finest range: two or three pixels for each */
    /* Clients report about once a second, so one sample has one, two or three of their reports. */
    WINDOW_MIN = 3,
    HOUR_MS = 3600000,
    DAY_MS = 24 * HOUR_MS,
};

/* The file of `cairn web` has the ranges in this order. */
enum { RANGE_HOUR, RANGE_DAY, RANGE_WEEK, RANGE_MONTH, RANGE_YEAR };
static const struct {
    uint64_t step_ms, samples;
} shapes[HISTORY_RANGES] = {
    [RANGE_HOUR] = {HISTORY_STEP_MS, HISTORY_SAMPLES},
    [RANGE_DAY] = {HOUR_MS / 6, 144},
    [RANGE_WEEK] = {HOUR_MS, 168},
    [RANGE_MONTH] = {DAY_MS / 4, 120},
    [RANGE_YEAR] = {DAY_MS, 366},
};

/* The number of the oldest sample that the range still has. */
static uint64_t oldest_of(const struct history *h, unsigned range)
{
    uint64_t count = h->ranges[range].count;
    return count > shapes[range].samples ? count - shapes[range].samples : 0;
}

static const struct history_sample *sample_at(const struct history *h, unsigned range,
                                              uint64_t number)
{
    return &h->ranges[range].samples[number % shapes[range].samples];
}

static void append(struct history *h, unsigned range, const struct history_sample *s)
{
    h->ranges[range].samples[h->ranges[range].count++ % shapes[range].samples] = *s;
}

static void activity_add(struct activity *sum, const struct activity *more)
{
    sum->ms += more->ms;
    sum->resync_bytes += more->resync_bytes;
    load_add(&sum->load, &more->load);
}

/* ---- adding ---- */

/* Sets the space of a sample. It stays unknown if the leader has not yet heard of a disk that is
 * up (`heard_ms` is UINT32_MAX). `stored` counts only while all copies exist, or a repair would
 * look like growth. */
static void measure_space(const struct look *now, struct history_sample *sample)
{
    const struct msg_status_r *s = &now->survey.status;
    uint64_t stored = 0, used = 0, size = 0;
    for (const struct rec_target_status *t = now->disks; t < now->disks + now->disk_count; t++) {
        if (t->state != TARGET_UP)
            continue;
        if (t->heard_ms == UINT32_MAX)
            return;
        stored += t->figures.chunk_bytes;
        used += t->figures.bytes_used;
        size += t->figures.bytes_total;
    }
    sample->bytes_used = used;
    sample->bytes_size = size;
    sample->has_stored = s->shards_under + s->shards_unavailable == 0;
    sample->stored_ms = now->at_ms;
    sample->stored = stored - (s->trash_bytes < stored ? s->trash_bytes : stored);
}

/* Adds a sample to a coarse range. It extends the newest sample, unless that would become longer
 * than a step. */
static void merge(struct history *h, unsigned range, struct history_sample s)
{
    struct history_range *r = &h->ranges[range];
    struct history_sample *last = &r->samples[(r->count - 1) % shapes[range].samples];
    uint64_t since_ms = s.at_ms - last->at_ms, step_ms = shapes[range].step_ms;
    if (r->count == 0 || since_ms + last->span_ms > step_ms) {
        /* Join it to the previous sample. After a longer pause, the graph has a gap. */
        if (r->count > 0 && since_ms <= step_ms)
            s.span_ms = since_ms;
        append(h, range, &s);
        return;
    }
    last->at_ms = s.at_ms;
    last->span_ms += since_ms;
    activity_add(&last->activity, &s.activity);
    if (s.bytes_size > 0) {
        last->bytes_used = s.bytes_used;
        last->bytes_size = s.bytes_size;
    }
    if (!last->has_stored) {
        last->has_stored = s.has_stored;
        last->stored_ms = s.stored_ms;
        last->stored = s.stored;
    }
}

void history_add(struct history *h, const struct look *now, const struct look *before)
{
    struct history_sample s = {.at_ms = now->at_ms};
    measure_space(now, &s);
    /* Each leader counts from zero. */
    if (before && before->session_list.term == now->session_list.term) {
        s.span_ms = s.activity.ms = now->at_ms - before->at_ms;
        s.activity.load = load_since(&now->session_list.total, &before->session_list.total);
        for (unsigned i = 0; i < now->disk_count; i++)
            s.activity.resync_bytes += disk_activity(now, &now->disks[i], before).resync_bytes;
        append(h, RANGE_HOUR, &s);
    }
    for (unsigned range = RANGE_DAY; range < HISTORY_RANGES; range++)
        merge(h, range, s);
}

/* ---- graphs ---- */

json_t *history_growth_json(const struct history *h)
{
    const struct history_sample *first = NULL, *last = NULL;
    for (uint64_t i = oldest_of(h, RANGE_MONTH); i < h->ranges[RANGE_MONTH].count; i++)
        if (sample_at(h, RANGE_MONTH, i)->has_stored) {
            last = sample_at(h, RANGE_MONTH, i);
            first = first ? first : last;
        }
    uint64_t span_ms = first ? last->stored_ms - first->stored_ms : 0;
    if (span_ms < DAY_MS)
        return json_null();
    return json_pack("{s:f s:o}", "bytes_a_day",
                     ((double)last->stored - (double)first->stored) * DAY_MS / (double)span_ms,
                     "span_ms", json_of_number(span_ms));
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

static json_t *load_point(const struct history_sample *s, uint64_t now_ms)
{
    const struct activity *a = &s->activity;
    return json_pack(
        "{s:o s:o s:o s:o s:o s:o s:o s:o s:o}", "age_ms", json_of_number(now_ms - s->at_ms),
        "span_ms", json_of_number(s->span_ms), "read", rate_json(a->load.read_bytes, a->ms),
        "write", rate_json(a->load.write_bytes, a->ms), "resync", rate_json(a->resync_bytes, a->ms),
        "calls", rate_json(latency_count(&a->load.latency), a->ms), "errors",
        rate_json(a->load.errors, a->ms), "mean_us", mean_json(&a->load.latency), "p99_us",
        p99_json(&a->load.latency));
}

static json_t *space_point(const struct history_sample *s, uint64_t now_ms)
{
    return json_pack("{s:o s:o s:o s:o}", "age_ms", json_of_number(now_ms - s->at_ms), "span_ms",
                     json_of_number(s->span_ms), "used",
                     s->bytes_size ? json_of_number(s->bytes_used) : json_null(), "size",
                     s->bytes_size ? json_of_number(s->bytes_size) : json_null());
}

/* The sum of up to `window` samples that end with number `last`, and have no gap between them. */
static struct history_sample window_of(const struct history *h, unsigned range, uint64_t last,
                                       uint64_t window)
{
    struct history_sample sum = *sample_at(h, range, last);
    for (uint64_t back = 1; back < window && back <= last; back++) {
        const struct history_sample *s = sample_at(h, range, last - back);
        if (s->at_ms != sum.at_ms - sum.span_ms)
            break;
        sum.span_ms += s->span_ms;
        activity_add(&sum.activity, &s->activity);
    }
    return sum;
}

/* From the finest range that is long enough for the span, or for all that is known. */
static json_t *points_json(const struct history *h, uint64_t now_ms, uint64_t span_ms,
                           json_t *(*point)(const struct history_sample *s, uint64_t now_ms))
{
    json_t *points = json_array();
    unsigned range = RANGE_HOUR;
    const struct history_sample *oldest = sample_at(h, RANGE_YEAR, oldest_of(h, RANGE_YEAR));
    uint64_t known_ms = now_ms - oldest->at_ms + oldest->span_ms;
    uint64_t needed_ms = known_ms < span_ms ? known_ms : span_ms;
    while (range < RANGE_YEAR && needed_ms > shapes[range].step_ms * shapes[range].samples)
        range++;
    uint64_t first = oldest_of(h, range), count = h->ranges[range].count;
    while (first < count && now_ms - sample_at(h, range, first)->at_ms > span_ms)
        first++;
    uint64_t step = range == RANGE_HOUR ? (count - first) / (POINTS_MAX - 1) + 1 : 1;
    uint64_t window = range == RANGE_HOUR && step < WINDOW_MIN ? WINDOW_MIN : step;
    /* The same samples make the points of each reply, so that the lines do not tremble. */
    for (uint64_t i = first; i < count; i++)
        if (i % step == 0 || i == count - 1) {
            struct history_sample sum = window_of(h, range, i, window);
            json_array_append_new(points, point(&sum, now_ms));
        }
    return points;
}

json_t *history_json(const struct history *h, uint64_t now_ms, uint64_t span_ms)
{
    return points_json(h, now_ms, span_ms, load_point);
}

json_t *history_space_json(const struct history *h, uint64_t now_ms)
{
    return points_json(h, now_ms, shapes[RANGE_YEAR].step_ms * shapes[RANGE_YEAR].samples,
                       space_point);
}

/* ---- over a restart ---- */

enum { NAMED_NUMBERS = 12, NUMBERS = NAMED_NUMBERS + LATENCY_BUCKETS };

/* A saved sample is an array of these, and only grows at its end. The two times are ages there. A
 * `stored_ms` of -1 means that it has none. */
static void list_numbers(struct history_sample *s, uint64_t *ret_numbers[NUMBERS])
{
    struct wire_load *l = &s->activity.load;
    uint64_t *const named[NAMED_NUMBERS] = {
        &s->at_ms,      &s->span_ms,     &s->bytes_used,  &s->bytes_size,
        &s->stored_ms,  &s->stored,      &s->activity.ms, &s->activity.resync_bytes,
        &l->read_bytes, &l->write_bytes, &l->errors,      &l->latency.sum_us};
    for (unsigned i = 0; i < NUMBERS; i++)
        ret_numbers[i] = i < NAMED_NUMBERS ? named[i] : &l->latency.counts[i - NAMED_NUMBERS];
}

static json_t *save_sample(struct history_sample s, uint64_t now_ms)
{
    uint64_t *numbers[NUMBERS];
    json_t *row = json_array();
    s.at_ms = now_ms - s.at_ms;
    s.stored_ms = s.has_stored ? now_ms - s.stored_ms : UINT64_MAX;
    list_numbers(&s, numbers);
    for (unsigned i = 0; i < NUMBERS; i++)
        json_array_append_new(row, json_of_number(*numbers[i]));
    return row;
}

json_t *history_save(const struct history *h, uint64_t now_ms)
{
    json_t *ranges = json_array();
    for (unsigned range = 0; range < HISTORY_RANGES; range++) {
        json_t *rows = json_array();
        for (uint64_t i = oldest_of(h, range); i < h->ranges[range].count; i++)
            json_array_append_new(rows, save_sample(*sample_at(h, range, i), now_ms));
        json_array_append_new(ranges, rows);
    }
    return ranges;
}

void history_load(struct history *h, const json_t *saved, uint64_t saved_ms)
{
    for (unsigned range = 0; range < HISTORY_RANGES; range++) {
        const json_t *rows = json_array_get(saved, range);
        for (size_t k = 0; k < json_array_size(rows); k++) {
            const json_t *row = json_array_get(rows, k);
            struct history_sample s = {.at_ms = 0};
            uint64_t *numbers[NUMBERS];
            list_numbers(&s, numbers);
            for (unsigned i = 0; i < NUMBERS; i++)
                *numbers[i] = (uint64_t)json_integer_value(json_array_get(row, i));
            s.has_stored = s.stored_ms != UINT64_MAX;
            s.at_ms = saved_ms - s.at_ms;
            s.stored_ms = saved_ms - s.stored_ms;
            if (json_array_size(row) >= NUMBERS)
                append(h, range, &s);
        }
    }
}

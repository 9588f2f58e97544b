/* The load and the space of the past, for the graphs of the page. The older it is, the coarser. One
 * thread.
 *
 * Times are those of loop_now_ms. Those from before the boot have wrapped around, so compare only
 * their differences. */
#ifndef CAIRN_SERVICES_WEB_HISTORY_H
#define CAIRN_SERVICES_WEB_HISTORY_H

#include "services/web/look.h"

enum {
    HISTORY_STEP_MS = 2000,
    HISTORY_MS = 3600000,                           /* of the finest range */
    HISTORY_RANGES = 5,                             /* an hour, a day, a week, a month, a year */
    HISTORY_SAMPLES = HISTORY_MS / HISTORY_STEP_MS, /* most in one range */
};

struct history_sample {
    uint64_t at_ms, span_ms;         /* its end, and its length */
    struct activity activity;        /* of all clients, and the resync of all disks */
    uint64_t bytes_used, bytes_size; /* of the disks that are up, at its end; size 0 = not known */
    bool has_stored;                 /* at some moment all copies existed, and were counted */
    uint64_t stored_ms, stored;      /* the first such moment; the bytes of all copies of files */
};

/* Zeroed by the owner. Each range is a ring: its oldest sample is dropped. */
struct history {
    struct history_range {
        struct history_sample samples[HISTORY_SAMPLES];
        uint64_t count; /* ever added */
    } ranges[HISTORY_RANGES];
};

/* Adds what happened between two looks. `before` may be NULL. */
void history_add(struct history *h, const struct look *now, const struct look *before);

/* The caller owns each JSON value. */
/* At most 170 points of the last `span_ms`, the oldest first. */
json_t *history_json(const struct history *h, uint64_t now_ms, uint64_t span_ms);
/* The same of the space: up to a year, with a point for each day. */
json_t *history_space_json(const struct history *h, uint64_t now_ms);
/* The mean growth in bytes a day, and the time that it covers; null during the first day. */
json_t *history_growth_json(const struct history *h);

/* All samples, with their ages at `now_ms`. */
json_t *history_save(const struct history *h, uint64_t now_ms);
/* Fills an empty history with what was saved at `saved_ms`. Passes over what it cannot read. */
void history_load(struct history *h, const json_t *saved, uint64_t saved_ms);

#endif

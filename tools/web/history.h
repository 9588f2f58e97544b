/* The load of the last hour, for the graphs of the page, and the stored bytes of 30 days. Longer
 * history is for Prometheus. One thread. */
#ifndef CAIRN_TOOLS_WEB_HISTORY_H
#define CAIRN_TOOLS_WEB_HISTORY_H

#include "tools/web/look.h"

enum { HISTORY_STEP_MS = 2000, HISTORY_MS = 3600000, HISTORY_HOURS = 30 * 24 };

struct history_sample {
    uint64_t at_ms;
    struct activity activity; /* of all clients, and the resync of all disks */
};

/* Zeroed by the owner. A ring: the oldest sample is dropped. */
struct history {
    struct history_sample samples[HISTORY_MS / HISTORY_STEP_MS];
    uint64_t count; /* ever added */
    struct history_hour {
        uint64_t at_ms, bytes; /* of all copies */
    } hours[HISTORY_HOURS];
    uint64_t hour_count; /* ever added */
};

/* Adds what happened between two looks. `before` may be NULL. */
void history_add(struct history *h, const struct look *now, const struct look *before);
/* At most 150 points of the last `span_ms`, the oldest first. The caller owns the result. */
json_t *history_json(const struct history *h, uint64_t now_ms, uint64_t span_ms);
/* The mean growth in bytes a day, and the time that it covers; null during the first day. */
json_t *history_growth_json(const struct history *h);

#endif

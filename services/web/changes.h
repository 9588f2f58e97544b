/* What has changed lately, as the differences between one look and the next. One thread. */
#ifndef CAIRN_SERVICES_WEB_CHANGES_H
#define CAIRN_SERVICES_WEB_CHANGES_H

#include "services/web/look.h"

enum { CHANGES_MAX = 200 };

struct change {
    uint64_t at_ms;   /* of its last occurrence */
    uint64_t span_ms; /* from its first occurrence to the last */
    unsigned times;
    enum health health;
    bool is_over; /* the text is of a problem that has ended */
    char text[HEALTH_LINE_MAX + 2 * TARGET_NAME_MAX];
};

/* Zeroed by the owner. The oldest change is first, and is dropped when the list is full. */
struct changes {
    struct change items[CHANGES_MAX];
    unsigned count;
};

/* A change that repeats within a day replaces its earlier entry, and is counted. So nothing that
 * flaps, such as the leadership, pushes the other changes out. */
void changes_note(struct changes *c, enum health health, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Notes problems that began or ended, a new leader, and what changed of jobs, disks and mounts. */
void changes_compare(struct changes *c, const struct look *now, const struct look *before);
/* The newest first. The caller owns the result. */
json_t *changes_json(const struct changes *c, uint64_t now_ms);
/* Adds those that changes_json gave at `saved_ms`. Passes over what it cannot read. */
void changes_load(struct changes *c, const json_t *saved, uint64_t saved_ms);

#endif

/* The problems of a cluster, what the operator was told of each, and when the next alert is due.
 *
 * An alert always tells all problems of its moment. So the times here decide only when one is sent.
 * No I/O and no clock: times are those of loop_now_ms. One thread. */
#ifndef CAIRN_SERVICES_ALERT_PROBLEMS_H
#define CAIRN_SERVICES_ALERT_PROBLEMS_H

#include <jansson.h>

#include "admin/report/health.h"

struct problem {
    struct health_line line; /* as it was last seen */
    enum health now, told;   /* HEALTH_OK = it does not exist */
    bool is_listed;          /* in the last report. One may last without that, as in an outage */
    bool is_owed;            /* it has lasted long enough for an alert, which was not sent yet */
    unsigned ends;           /* how often it has ended lately */
    uint64_t changed_ms;     /* when `now` last changed */
    uint64_t untold_ms;      /* for how long it was worse than `told`, in sum */
};

/* The owner zeroes it, and sets the first three fields. */
struct problems {
    const char *machine; /* this sender. Its own failures are no news that it could send */
    uint64_t after_ms;   /* a change must last so long */
    unsigned rank;       /* senders before this one. Each gets `after_ms` to send first */
    /* At most one for each code and disk. One that has ended is dropped after 120 times after_ms.
     */
    struct problem *items;
    unsigned count;
    uint64_t seen_ms;
};
void problems_release(struct problems *p);

/* Takes the warnings and errors of a report. `status` is NULL if the cluster gave none: then no
 * problem ends. */
void problems_see(struct problems *p, const struct health_report *report,
                  const struct msg_status_r *status, uint64_t now_ms);
bool problems_are_due(const struct problems *p);
/* The operator has got an alert with the problems that are listed now. */
void problems_mark_told(struct problems *p);
/* True if an alert that was sent `age_ms` before the last report can have told of all that has
 * changed. An older alert with the same problems was about an earlier occurrence. */
bool problems_may_be_told(const struct problems *p, uint64_t age_ms);
/* The worst of those that are listed. */
enum health problems_health(const struct problems *p);

/* What was told or is owed, to outlive the process. The caller owns the result. */
json_t *problems_save(const struct problems *p);
/* Passes over what it cannot read. */
void problems_load(struct problems *p, const json_t *saved, uint64_t now_ms);

#endif

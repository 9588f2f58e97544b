/* What a schedule of snapshots does next. Pure; any thread.
 *
 * A schedule keeps the first snapshot of each of its last hours, days, weeks and months, in UTC.
 * Only periods that have a snapshot count. So neither a long outage nor a wrong clock costs more
 * than one snapshot of each kind. */
#ifndef CAIRN_BASE_RETENTION_H
#define CAIRN_BASE_RETENTION_H

#include <stdint.h>

/* All zero: there is no schedule. */
struct retention {
    uint16_t hourly, daily, weekly, monthly;
};
/* The counts of a row or a message with these fields. */
#define RETENTION_OF(x) ((struct retention){(x).hourly, (x).daily, (x).weekly, (x).monthly})

static inline unsigned retention_total(struct retention r)
{
    return (unsigned)r.hourly + r.daily + r.weekly + r.monthly;
}

/* The larger of both counts, for each kind. */
struct retention retention_of_both(struct retention a, struct retention b);
/* The counts that are left when so much time has passed without a new snapshot. */
struct retention retention_after(struct retention r, uint64_t elapsed_s);

/* `times_ns`: of the scheduled snapshots, the last one taken first. True if the present period of
 * the shortest kind has none. */
bool retention_is_due(struct retention r, const int64_t *times_ns, unsigned count, int64_t now_ns);
/* The position of the oldest snapshot that no period keeps; `count` if there is none. */
unsigned retention_surplus(struct retention r, const int64_t *times_ns, unsigned count);

#endif

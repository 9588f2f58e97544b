/* The calendar of scheduled snapshots. */
#include "metaserver/cluster/retention.h"

#include "common/base/banned.h"

enum period_kind { HOURS, DAYS, WEEKS, KINDS };

/* 1970 began on a Thursday, and weeks begin on Monday. */
static int64_t period_of(int64_t time_ns, enum period_kind kind)
{
    int64_t hours = time_ns / 1000000000 / 3600;
    return kind == HOURS ? hours : kind == DAYS ? hours / 24 : (hours / 24 + 3) / 7;
}

static bool has_period(const int64_t *times_ns, unsigned count, int64_t time_ns,
                       enum period_kind kind)
{
    for (unsigned i = 0; i < count; i++)
        if (period_of(times_ns[i], kind) == period_of(time_ns, kind))
            return true;
    return false;
}

bool retention_is_due(const struct fs_lane *l, const int64_t *times_ns, unsigned count,
                      int64_t now_ns)
{
    enum period_kind kind = l->hourly ? HOURS : l->daily ? DAYS : WEEKS;
    return lane_has_schedule(l) && !has_period(times_ns, count, now_ns, kind);
}

unsigned retention_surplus(const struct fs_lane *l, const int64_t *times_ns, unsigned count)
{
    unsigned left[KINDS] = {l->hourly, l->daily, l->weekly}, surplus = count;
    for (unsigned i = 0; lane_has_schedule(l) && i < count; i++) {
        bool is_kept = false;
        for (enum period_kind kind = HOURS; kind < KINDS; kind++) {
            if (left[kind] > 0 && !has_period(times_ns + i + 1, count - i - 1, times_ns[i], kind)) {
                left[kind]--;
                is_kept = true;
            }
        }
        surplus = is_kept ? surplus : i;
    }
    return surplus;
}

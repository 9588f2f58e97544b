/* Decides when a scheduled snapshot is due, and which one is surplus (retention.h). A *period*
 * is one hour, day, week or month of the calendar, as a number. */
#include "common/base/retention.h"

#include "common/base/banned.h"

enum period_kind { HOURS, DAYS, WEEKS, MONTHS, KINDS };

/* Hinnant, chrono-Compatible Low-Level Date Algorithms, civil_from_days. Its years begin in March.
 */
static int64_t month_of(int64_t days)
{
    int64_t era = (days + 719468) / 146097, day = (days + 719468) % 146097;
    int64_t year = (day - day / 1460 + day / 36524 - day / 146096) / 365;
    day -= 365 * year + year / 4 - year / 100;
    return (era * 400 + year) * 12 + (5 * day + 2) / 153;
}

/* 1970 began on a Thursday, and weeks begin on Monday. */
static int64_t period_of(int64_t time_ns, enum period_kind kind)
{
    int64_t hours = time_ns / 1000000000 / 3600;
    if (kind == MONTHS)
        return month_of(hours / 24);
    if (kind == HOURS)
        return hours;
    if (kind == DAYS)
        return hours / 24;
    return (hours / 24 + 3) / 7;
}

static bool has_period(const int64_t *times_ns, unsigned count, int64_t time_ns,
                       enum period_kind kind)
{
    for (unsigned i = 0; i < count; i++)
        if (period_of(times_ns[i], kind) == period_of(time_ns, kind))
            return true;
    return false;
}

static uint16_t larger(uint16_t a, uint16_t b)
{
    return a > b ? a : b;
}

struct retention retention_of_both(struct retention a, struct retention b)
{
    return (struct retention){larger(a.hourly, b.hourly), larger(a.daily, b.daily),
                              larger(a.weekly, b.weekly), larger(a.monthly, b.monthly)};
}

static uint16_t less(uint16_t count, uint64_t periods)
{
    return count > periods ? (uint16_t)(count - periods) : 0;
}

struct retention retention_after(struct retention r, uint64_t elapsed_s)
{
    uint64_t hours = elapsed_s / 3600, days = hours / 24;
    return (struct retention){less(r.hourly, hours), less(r.daily, days), less(r.weekly, days / 7),
                              less(r.monthly, days / 31)};
}

static enum period_kind shortest_period(struct retention r)
{
    if (r.hourly)
        return HOURS;
    if (r.daily)
        return DAYS;
    if (r.weekly)
        return WEEKS;
    return MONTHS;
}

bool retention_is_due(struct retention r, const int64_t *times_ns, unsigned count, int64_t now_ns)
{
    enum period_kind kind = shortest_period(r);
    return retention_total(r) > 0 && !has_period(times_ns, count, now_ns, kind);
}

/* Goes from the newest snapshot to the oldest. A snapshot is the first of its period if no older
 * one lies in that period. It is then kept, and uses up one of that kind's count. For example,
 * with hourly = 2 and snapshots at 11:00, 10:30, 10:00 and 9:00, those of 11:00 and 10:00 are
 * kept. */
unsigned retention_surplus(struct retention r, const int64_t *times_ns, unsigned count)
{
    unsigned left[KINDS] = {r.hourly, r.daily, r.weekly, r.monthly}, surplus = count;
    for (unsigned i = 0; retention_total(r) > 0 && i < count; i++) {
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

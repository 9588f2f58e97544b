/* Fetches and prints the list of snapshots and schedules, and predicts how many snapshots a
 * change of retention would expire (snapshots.h).
 *
 * The list has a record for each directory with snapshots or a schedule, and one for each
 * snapshot, the oldest first. A *retention* is four counts: how many hourly, daily, weekly and
 * monthly snapshots to keep. */
#include "admin/report/snapshots.h"

#include <time.h>

#include "common/base/escape.h"
#include "common/base/wall.h"
#include "common/wire/mirror.h"
#include "admin/text/text.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

int snapshots_fetch(struct blocking_client *b, struct bytes *out,
                    struct msg_snapshot_list_r *ret_list, struct err_text *why)
{
    int status = admin_ask(b, MESSAGE(snapshot_list), MSG_snapshot_list_r, out, why);
    return status ? status : decode_snapshot_list_r(bytes_slice(out), ret_list);
}

uint64_t snapshots_find_dir(const struct msg_snapshot_list_r *list, const char *path,
                            uint64_t inode)
{
    struct rec_snapshot_dir d;
    uint64_t named = 0;
    unsigned count = 0;
    for (struct slice at = list->dirs.raw; rec_snapshot_dir_next(&at, &d);) {
        if (d.dir == inode)
            return inode;
        if (slice_equal(d.path, slice_str(path))) {
            named = d.dir;
            count++;
        }
    }
    return count == 1 ? named : 0;
}

static bool next_dir(struct slice *at, uint64_t only, struct rec_snapshot_dir *d)
{
    while (rec_snapshot_dir_next(at, d))
        if (only == 0 || d->dir == only)
            return true;
    return false;
}

static bool next_snapshot(struct slice *at, uint64_t dir, struct rec_snapshot_info *s)
{
    while (rec_snapshot_info_next(at, s))
        if (s->dir == dir)
            return true;
    return false;
}

static bool has_schedule(const struct rec_snapshot_dir *d)
{
    return retention_total(RETENTION_OF(*d)) > 0;
}

const char *schedule_text(struct retention r, char ret_text[SCHEDULE_TEXT_SIZE])
{
    (void)snprintf(ret_text, SCHEDULE_TEXT_SIZE, "%u hourly, %u daily, %u weekly, %u monthly",
                   r.hourly, r.daily, r.weekly, r.monthly);
    return ret_text;
}

struct retention snapshots_schedule_of(const struct msg_snapshot_list_r *list, uint64_t dir)
{
    struct rec_snapshot_dir d;
    struct slice at = list->dirs.raw;
    return next_dir(&at, dir, &d) ? RETENTION_OF(d) : (struct retention){0};
}

/* ---- the prediction of expiry ----
 *
 * Only scheduled snapshots expire, and their `token` says which retention applies:
 * - Token 0: this cluster's schedule has taken the snapshot. The directory's schedule applies.
 * - SNAPSHOT_RECEIVED: a mirror's round has taken it, while this cluster was a standby. Each count
 *   is the larger of the schedule's and the *site's retention*, which `cairn mirror follow` sets.
 *   After a failover no such snapshots follow, so the counts shrink as time passes. */

/* Counts the scheduled snapshots with this token that the retention `r` would not keep. */
static unsigned count_beyond(const struct msg_snapshot_list_r *list, uint64_t dir, uint64_t token,
                             struct retention r)
{
    int64_t times_ns[SNAPSHOTS_MAX], *first = times_ns + SNAPSHOTS_MAX;
    struct rec_snapshot_info s;
    unsigned count = 0, beyond = 0;
    for (struct slice at = list->snapshots.raw;
         count < SNAPSHOTS_MAX && next_snapshot(&at, dir, &s);)
        if (s.is_scheduled && s.token == token) {
            *--first = s.time_ns; /* backwards, because retention_surplus needs the newest first */
            count++;
        }
    /* An empty retention keeps none of the received snapshots. */
    if (token == SNAPSHOT_RECEIVED && retention_total(r) == 0)
        return count;
    /* Remove one surplus snapshot at a time, until the retention keeps all that are left. */
    for (unsigned at; (at = retention_surplus(r, first, count)) < count; beyond++)
        memmove(first + at, first + at + 1, (--count - at) * sizeof *first);
    return beyond;
}

static struct retention site_retention(const struct rec_snapshot_dir *d)
{
    return (struct retention){d->received_hourly, d->received_daily, d->received_weekly,
                              d->received_monthly};
}

/* The retention that applies to received snapshots now. d->primary_ns is when this cluster
 * became primary, or 0 if it is not. */
static struct retention received_retention(const struct rec_snapshot_dir *d,
                                           struct retention schedule)
{
    int64_t primary_s = d->primary_ns != 0 ? time(NULL) - d->primary_ns / 1000000000 : 0;
    return retention_after(retention_of_both(site_retention(d), schedule),
                           primary_s > 0 ? (uint64_t)primary_s : 0);
}

unsigned snapshots_beyond(const struct msg_snapshot_list_r *list, uint64_t dir,
                          struct retention schedule)
{
    struct rec_snapshot_dir d;
    unsigned count = count_beyond(list, dir, 0, schedule);
    for (struct slice at = list->dirs.raw; rec_snapshot_dir_next(&at, &d);)
        if (d.dir == dir)
            count += count_beyond(list, dir, SNAPSHOT_RECEIVED, received_retention(&d, schedule));
    return count;
}

unsigned snapshots_received_beyond(const struct msg_snapshot_list_r *list,
                                   const struct rec_snapshot_dir *d, struct retention site)
{
    return count_beyond(list, d->dir, SNAPSHOT_RECEIVED, retention_of_both(site, RETENTION_OF(*d)));
}

/* ---- output ---- */

/* Returns the bytes that its snapshots hold. */
static uint64_t print_dir(FILE *out, const struct rec_snapshot_dir *d, struct slice snapshots)
{
    char path[4 * QUOTA_PATH_MAX + 1], name[4 * SNAPSHOT_NAME_MAX + 1];
    char taken[TEXT_SIZE], held[TEXT_SIZE], frees[TEXT_SIZE], kept[SCHEDULE_TEXT_SIZE];
    struct rec_snapshot_info s;
    uint64_t sum = 0;
    (void)fputs(escape_text(d->path, path, sizeof path), out);
    if (has_schedule(d))
        (void)fprintf(out, "   keeps %s", schedule_text(RETENTION_OF(*d), kept));
    struct retention received = received_retention(d, RETENTION_OF(*d));
    if (retention_total(site_retention(d)) > 0 && retention_total(received) > 0)
        (void)fprintf(out, "   of the mirror: keeps %s", schedule_text(received, kept));
    if (d->is_held)
        (void)fputs("   held: none expires", out);
    (void)fprintf(out, "\n  %-*s  %10s  %10s  %s\n", DATE_WIDTH, "TAKEN", "HOLDS", "WITH OLDER",
                  "NAME");
    while (next_snapshot(&snapshots, d->dir, &s)) {
        sum += s.held_bytes;
        (void)fprintf(out, "  %s  %10s  %10s  %s\n", date_text(s.time_ns, taken),
                      text_bytes(s.held_bytes, held), text_bytes(sum, frees),
                      escape_text(s.name, name, sizeof name));
    }
    return sum;
}

void snapshots_print(FILE *out, const struct msg_snapshot_list_r *list, uint64_t only)
{
    struct rec_snapshot_dir d;
    uint64_t held = 0;
    bool has_some = false;
    for (struct slice at = list->dirs.raw; next_dir(&at, only, &d); has_some = true)
        held += print_dir(out, &d, list->snapshots.raw);
    if (!has_some)
        (void)fputs("There are no snapshots.\n", out);
    if (held > 0)
        (void)fputs(
            "To free the space under WITH OLDER, remove that snapshot and all older ones.\n", out);
    if (list->is_sweeping)
        (void)fputs("The cluster is still freeing the space of removed snapshots.\n", out);
}

json_t *snapshots_json(const struct msg_snapshot_list_r *list, uint64_t only)
{
    char taken[TEXT_SIZE];
    struct rec_snapshot_dir d;
    struct rec_snapshot_info s;
    json_t *snapshots = json_array(), *schedules = json_array();
    for (struct slice dirs = list->dirs.raw; next_dir(&dirs, only, &d);) {
        if (has_schedule(&d))
            (void)json_array_append_new(
                schedules, json_pack("{s:o s:i s:i s:i s:i s:b}", "path", json_of_slice(d.path),
                                     "hourly", d.hourly, "daily", d.daily, "weekly", d.weekly,
                                     "monthly", d.monthly, "held", d.is_held));
        for (struct slice at = list->snapshots.raw; next_snapshot(&at, d.dir, &s);)
            (void)json_array_append_new(
                snapshots,
                json_pack("{s:o s:o s:s s:b s:o}", "path", json_of_slice(d.path), "name",
                          json_of_slice(s.name), "time", date_utc_text(s.time_ns, taken),
                          "scheduled", s.is_scheduled, "held_bytes", json_of_number(s.held_bytes)));
    }
    return json_pack("{s:b s:o s:o}", "is_sweeping", list->is_sweeping, "snapshots", snapshots,
                     "schedules", schedules);
}

uint64_t snapshots_newest_ms(const struct msg_snapshot_list_r *list, uint64_t only, int64_t now_ns)
{
    struct rec_snapshot_info s;
    uint64_t least_ms = UINT64_MAX;
    for (struct slice at = list->snapshots.raw; rec_snapshot_info_next(&at, &s);) {
        uint64_t age_ms = wall_age_ms(s.time_ns, now_ns);
        if ((only == 0 || s.dir == only) && age_ms < least_ms)
            least_ms = age_ms;
    }
    return least_ms;
}

unsigned snapshots_count_schedules(const struct msg_snapshot_list_r *list)
{
    struct rec_snapshot_dir d;
    unsigned count = 0;
    for (struct slice at = list->dirs.raw; rec_snapshot_dir_next(&at, &d);)
        count += has_schedule(&d);
    return count;
}

json_t *snapshot_dirs_json(const struct msg_snapshot_list_r *list, int64_t now_ns)
{
    struct rec_snapshot_dir d;
    struct rec_snapshot_info s;
    json_t *rows = json_array();
    for (struct slice dirs = list->dirs.raw; rec_snapshot_dir_next(&dirs, &d);) {
        uint64_t count = 0, held = 0;
        for (struct slice at = list->snapshots.raw; next_snapshot(&at, d.dir, &s); count++)
            held += s.held_bytes;
        (void)json_array_append_new(
            rows, json_pack("{s:o s:o s:o s:o s:{s:i s:i s:i s:i}}", "path", json_of_slice(d.path),
                            "count", json_of_number(count), "held_bytes", json_of_number(held),
                            "newest_age_ms",
                            count ? json_of_number(snapshots_newest_ms(list, d.dir, now_ns))
                                  : json_null(),
                            "keeps", "hourly", d.hourly, "daily", d.daily, "weekly", d.weekly,
                            "monthly", d.monthly));
    }
    return rows;
}

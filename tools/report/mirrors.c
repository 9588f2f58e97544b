/* The texts about mirrors (mirrors.h). */
#include "tools/report/mirrors.h"

#include <stdarg.h>

#include "common/base/escape.h"

#include "common/base/banned.h"

enum {
    LATE_ROUNDS = 3,
    LATE_MIN_MS = 180000,
    PROGRESS_OLD_MS = 60000, /* the service reports every 10 s */
    STATE_SIZE = 200,
};

struct rec_site mirrors_site(const struct msg_status_r *s)
{
    struct rec_site site;
    struct slice at = s->site.raw;
    return rec_site_next(&at, &site) ? site : (struct rec_site){.role = SITE_PRIMARY};
}

const char *site_role_name(enum site_role role)
{
    static const char *const names[SITE_ROLES_END] = {
        [SITE_PRIMARY] = "primary", [SITE_RELEASED] = "switchover", [SITE_DEMOTING] = "demoting",
        [SITE_STANDBY] = "standby", [SITE_PROMOTING] = "promoting", [SITE_RESTORED] = "restored",
    };
    return (unsigned)role < SITE_ROLES_END ? names[role] : "unknown";
}

uint64_t mirrors_age_ms(const struct msg_status_r *s, int64_t time_ns)
{
    return time_ns == 0           ? UINT64_MAX
           : time_ns < s->time_ns ? ((uint64_t)s->time_ns - (uint64_t)time_ns) / 1000000
                                  : 0;
}

uint64_t mirrors_best_age_ms(const struct msg_status_r *s)
{
    struct rec_site site = mirrors_site(s);
    struct rec_standby one;
    int64_t newest_ns = site.role == SITE_STANDBY ? site.complete_ns : 0;
    for (struct slice at = s->standbys.raw;
         site.role != SITE_STANDBY && rec_standby_next(&at, &one);)
        newest_ns = one.complete_ns > newest_ns ? one.complete_ns : newest_ns;
    return mirrors_age_ms(s, newest_ns);
}

/* ---- texts ---- */

static bool is_in_round(const struct msg_status_r *s, const struct rec_site *site)
{
    return site->bytes_found > 0 && mirrors_age_ms(s, site->progress_ns) < PROGRESS_OLD_MS;
}

static uint64_t eta_ms(const struct rec_site *site)
{
    return site->bytes_per_s == 0 || site->bytes_found < site->bytes_done
               ? UINT64_MAX
               : (site->bytes_found - site->bytes_done) / site->bytes_per_s * 1000;
}

/* "complete up to 6m12s ago" */
static const char *copy_text(const struct msg_status_r *s, int64_t complete_ns, uint64_t failed,
                             char ret_text[STATE_SIZE])
{
    char age[TEXT_SIZE], count[TEXT_SIZE];
    if (complete_ns == 0)
        return "no complete copy yet";
    (void)text_duration(mirrors_age_ms(s, complete_ns), age);
    if (failed == 0)
        (void)snprintf(ret_text, STATE_SIZE, "complete up to %s ago", age);
    else
        (void)snprintf(ret_text, STATE_SIZE, "up to %s ago, except for %s %s", age,
                       text_count(failed, count), text_plural(failed, "file", "files"));
    return ret_text;
}

static const char *round_text(const struct rec_site *site, char ret_text[STATE_SIZE])
{
    char done[TEXT_SIZE], left[TEXT_SIZE], rate[TEXT_SIZE], eta[TEXT_SIZE] = "unknown";
    if (eta_ms(site) != UINT64_MAX)
        (void)text_duration(eta_ms(site), eta);
    (void)snprintf(
        ret_text, STATE_SIZE, "a round is running: %s done, %s left, %s, ETA %s",
        text_bytes(site->bytes_done, done),
        text_bytes(site->bytes_found > site->bytes_done ? site->bytes_found - site->bytes_done : 0,
                   left),
        text_rate(site->bytes_per_s, 1000, rate), eta);
    return ret_text;
}

/* What the operator must do in a role between primary and standby. */
static const char *advice(const struct rec_site *site)
{
    switch (site->role) {
    case SITE_RELEASED:
        return site->has_yielded ? "its standby has taken over; run there: cairn client add NAME "
                                   "--mirror, and here the command that it prints"
                                 : "a switchover has begun; run on the standby: cairn mirror "
                                   "failover, or here: cairn mirror switchover --undo";
    case SITE_DEMOTING:
        return "cairn mirror follow has not finished; run it again";
    case SITE_PROMOTING:
        return "cairn mirror failover has not finished; run it again";
    default:
        return "its metadata was restored, and the other site may be primary by now; run: cairn "
               "mirror failover --force, or: cairn mirror follow";
    }
}

void mirrors_print(const struct msg_status_r *s, const char *first)
{
    char name[TABLE_CELL_MAX], text[STATE_SIZE], error[MIRROR_TEXT_MAX], every[TEXT_SIZE];
    struct rec_site site = mirrors_site(s);
    struct rec_standby one;
    if (site.role == SITE_STANDBY)
        (void)printf("%sstandby of %s   %s   a round every %s\n", first,
                     escape_text(site.source_name, name, sizeof name),
                     copy_text(s, site.complete_ns, site.failed, text),
                     text_duration(site.every_s * UINT64_C(1000), every));
    else if (site.role != SITE_PRIMARY)
        (void)printf("%sread-only: %s\n", first, advice(&site));
    if (site.role == SITE_STANDBY && is_in_round(s, &site))
        (void)printf("%s%s\n", first, round_text(&site, text));
    if (site.role == SITE_STANDBY && site.error.size > 0)
        (void)printf("%slast error: %s\n", first, escape_text(site.error, error, sizeof error));
    for (struct slice at = s->standbys.raw;
         site.role != SITE_STANDBY && rec_standby_next(&at, &one);)
        (void)printf("%s%s %s   %s\n", first,
                     site.role == SITE_PRIMARY ? "primary, with the standby" : "its standby is",
                     escape_text(one.name, name, sizeof name),
                     one.is_primary ? "has failed over, and is primary"
                                    : copy_text(s, one.complete_ns, one.failed, text));
}

static json_t *json_of_ms(uint64_t ms)
{
    return ms == UINT64_MAX ? json_null() : json_of_number(ms);
}

json_t *mirrors_json(const struct msg_status_r *s)
{
    struct rec_site site = mirrors_site(s);
    struct rec_standby one;
    json_t *standbys = json_array(), *source = json_null();
    for (struct slice at = s->standbys.raw; rec_standby_next(&at, &one);)
        json_array_append_new(
            standbys, json_pack("{s:o s:o s:o s:b}", "name", json_of_slice(one.name), "age_ms",
                                json_of_ms(mirrors_age_ms(s, one.complete_ns)), "failed_files",
                                json_of_number(one.failed), "is_primary", one.is_primary != 0));
    if (site.role == SITE_STANDBY)
        source =
            json_pack("{s:o s:o s:o s:o s:o s:o s:o}", "address", json_of_slice(site.source_name),
                      "every_ms", json_of_number(site.every_s * UINT64_C(1000)), "failed_files",
                      json_of_number(site.failed), "error", json_of_slice(site.error), "bytes_done",
                      json_of_number(is_in_round(s, &site) ? site.bytes_done : 0), "bytes_total",
                      json_of_number(is_in_round(s, &site) ? site.bytes_found : 0), "eta_ms",
                      json_of_ms(is_in_round(s, &site) ? eta_ms(&site) : UINT64_MAX));
    return json_pack("{s:s s:o s:o s:o}", "role", site_role_name(site.role), "age_ms",
                     json_of_ms(mirrors_best_age_ms(s)), "source", source, "standbys", standbys);
}

/* ---- health ---- */

static void __attribute__((format(printf, 4, 5)))
add(struct health_report *r, const char *name, enum health health, const char *format, ...)
{
    char text[HEALTH_LINE_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    health_insert(r, r->cluster_lines++, name, health, text);
}

/* `since_ns`: when the mirror began. */
static bool is_late(const struct msg_status_r *s, int64_t complete_ns, int64_t since_ns,
                    uint32_t every_s)
{
    uint64_t age_ms = mirrors_age_ms(s, complete_ns ? complete_ns : since_ns);
    return age_ms > LATE_MIN_MS && age_ms > LATE_ROUNDS * UINT64_C(1000) * every_s;
}

static void judge_standby(const struct msg_status_r *s, const struct rec_standby *one,
                          struct health_report *r)
{
    char name[TABLE_CELL_MAX], text[STATE_SIZE];
    (void)escape_text(one->name, name, sizeof name);
    if (one->is_primary)
        add(r, name, HEALTH_ERR,
            "MIRROR_SPLIT  the standby %s has failed over, so both clusters accept writes; unmount "
            "this one everywhere, and fail back: cairn mirror failback; or to end that mirror: "
            "cairn client rm %s",
            name, name);
    else if (is_late(s, one->complete_ns, one->since_ns, one->every_s))
        add(r, name, HEALTH_WARN,
            "MIRROR_LATE  the standby %s is behind (%s); see there: cairn mirror status; if it no "
            "longer exists, run: cairn client rm %s",
            name, copy_text(s, one->complete_ns, 0, text), name);
    else if (one->failed != 0)
        add(r, name, HEALTH_WARN,
            "MIRROR_INCOMPLETE  the standby %s lacks the newest version of %s %s; run: cairn "
            "damage ls, and there: cairn mirror status",
            name, text_count(one->failed, text), text_plural(one->failed, "file", "files"));
}

void health_judge_mirrors(const struct msg_status_r *s, struct health_report *r)
{
    char text[STATE_SIZE], state[STATE_SIZE], error[240];
    struct rec_site site = mirrors_site(s);
    struct rec_standby one;
    (void)escape_text(site.error, error, sizeof error);
    for (struct slice at = s->standbys.raw;
         site.role == SITE_PRIMARY && rec_standby_next(&at, &one);)
        judge_standby(s, &one, r);
    if (site.role != SITE_PRIMARY && site.role != SITE_STANDBY)
        add(r, "", HEALTH_WARN, "MIRROR_READ_ONLY  this cluster is neither primary nor standby: %s",
            advice(&site));
    else if (site.role == SITE_STANDBY && is_late(s, site.complete_ns, site.role_ns, site.every_s))
        add(r, "", HEALTH_WARN, "MIRROR_LATE  this standby is behind its source (%s); %s",
            copy_text(s, site.complete_ns, 0, text),
            is_in_round(s, &site) ? round_text(&site, state)
            : *error              ? error
                                  : "see: systemctl status cairn-mirror");
    else if (site.role == SITE_STANDBY && site.failed != 0)
        add(r, "", HEALTH_WARN,
            "MIRROR_INCOMPLETE  this standby lacks the newest version of %s %s: %s",
            text_count(site.failed, text), text_plural(site.failed, "file", "files"),
            *error ? error : "see: cairn mirror status");
}

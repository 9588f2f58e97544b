/* Describes mirrors from the leader's status, as text, as JSON and as lines of health
 * (mirrors.h).
 *
 * The *site record* has this cluster's role and, at a standby, the state of its rounds. A struct
 * rec_standby describes a standby's *copy*. A source has one for each standby, from its reports.
 * mirrors_own_copy builds the same record at the standby, so both sites use the same texts.
 *
 * In a copy, `complete_ns` is the time up to which it has the source's files, or 0 before the
 * first round has ended. `paths` has the mirrored directories, each followed by a newline. Its
 * *gaps* are the files that have `failed`, the exports that are `missing`, possible damage at the
 * standby (`is_suspect`), and settings that could not be saved (`lacks_settings`). */
#include "admin/report/mirrors.h"

#include <stdarg.h>
#include <string.h>

#include "common/base/checksum.h"
#include "common/base/escape.h"
#include "common/base/wall.h"

#include "common/base/banned.h"

enum {
    LATE_ROUNDS = 3,
    LATE_MIN_MS = 180000,
    PROGRESS_OLD_MS = 60000, /* the service reports every 10 s */
    STATE_SIZE = 200,
    COPY_SIZE = 2 * MIRRORS_TEXT_SIZE + 2 * TEXT_SIZE,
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
    return time_ns == 0 ? UINT64_MAX : wall_age_ms(time_ns, s->time_ns);
}

/* Hashes three signs of damage: lost chunks, a check of all files that is due because copies
 * were given up or the last one was incomplete, and a check that has found damaged files. So the
 * stamp changes with each new loss. */
uint64_t mirrors_damage_stamp(const struct msg_status_r *s)
{
    struct rec_target_status t;
    struct rec_note note;
    uint64_t signs[3] = {0};
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state == TARGET_UP && t.figures.lost_chunks > 0)
            signs[0] = s->loss_stamp + 1;
    if (health_check_is_due(s, UINT64_MAX))
        signs[1] = health_note(s, NOTE_FORGOT).table_version + 1;
    for (struct slice at = s->notes.raw; rec_note_next(&at, &note);)
        if (note.kind == NOTE_FILES_CHECKED && note.count > 0)
            signs[2] = (uint64_t)note.time_ns;
    if ((signs[0] | signs[1] | signs[2]) == 0)
        return 0;
    uint8_t hash[SHA1_SIZE];
    checksum_sha1(signs, sizeof signs, hash);
    return load_u64(hash) >> 1 | 1; /* neither 0 nor MIRROR_UNCHECKED */
}

struct rec_standby mirrors_own_copy(const struct msg_status_r *s)
{
    struct rec_site site = mirrors_site(s);
    uint64_t stamp = mirrors_damage_stamp(s);
    /* site.checked is the last stamp whose damage a round has dealt with. */
    bool is_unchecked = site.checked == MIRROR_UNCHECKED || (stamp != 0 && stamp != site.checked);
    return (struct rec_standby){.since_ns = site.role_ns,
                                .complete_ns = site.complete_ns,
                                .every_s = site.every_s,
                                .failed = site.failed,
                                .paths = site.paths,
                                .share = site.share,
                                .missing = site.missing,
                                .is_suspect = is_unchecked || s->shards_unavailable > 0,
                                .lacks_settings = site.lacks_settings,
                                .error = site.error};
}

bool mirrors_is_complete(const struct rec_standby *copy)
{
    return copy->complete_ns != 0 && copy->failed == 0 && copy->missing == 0 && !copy->is_suspect &&
           !copy->lacks_settings;
}

static bool has_all(const struct rec_standby *copy)
{
    return slice_equal(copy->paths, slice_str("/\n"));
}

double mirrors_share(const struct rec_standby *copy)
{
    if (has_all(copy))
        return 1;
    return copy->share != 0 ? (double)copy->share / MIRROR_SHARE_ALL : -1;
}

/* This standby's copy, or else the newest that a standby has. */
static struct rec_standby best_copy(const struct msg_status_r *s)
{
    struct rec_standby best = {.complete_ns = 0}, one;
    if (mirrors_site(s).role == SITE_STANDBY)
        return mirrors_own_copy(s);
    for (struct slice at = s->standbys.raw; rec_standby_next(&at, &one);)
        best = one.complete_ns > best.complete_ns ? one : best;
    return best;
}

/* ---- texts ---- */

const char *mirrors_scope_text(const struct rec_standby *copy, char ret_text[MIRRORS_TEXT_SIZE])
{
    char names[MIRRORS_TEXT_SIZE - 64];
    struct bytes list = {0};
    if (copy->paths.size == 0)
        return "directories not reported";
    if (has_all(copy))
        return "all directories";
    for (size_t i = 0; i + 1 < copy->paths.size; i++)
        if (copy->paths.data[i] == '\n')
            bytes_append(&list, ", ", 2);
        else
            bytes_append(&list, copy->paths.data + i, 1);
    int size = snprintf(ret_text, MIRRORS_TEXT_SIZE, "only %s",
                        escape_text(bytes_slice(&list), names, sizeof names));
    if (copy->share != 0)
        (void)snprintf(ret_text + size, MIRRORS_TEXT_SIZE - (size_t)size, " (%u %% of the data)",
                       copy->share / (MIRROR_SHARE_ALL / 100));
    bytes_release(&list);
    return ret_text;
}

const char *mirrors_gaps_text(const struct rec_standby *copy, char ret_text[MIRRORS_TEXT_SIZE])
{
    char count[TEXT_SIZE], files[2 * TEXT_SIZE] = "", trees[2 * TEXT_SIZE] = "";
    if (copy->missing != 0)
        (void)snprintf(trees, sizeof trees, " and %u whole %s", copy->missing,
                       text_plural(copy->missing, "directory", "directories"));
    if (copy->failed != 0)
        (void)snprintf(files, sizeof files, " and %s %s", text_count(copy->failed, count),
                       text_plural(copy->failed, "file", "files"));
    char all[MIRRORS_TEXT_SIZE - 16];
    if (snprintf(all, sizeof all, "%s%s%s%s", trees, files,
                 copy->lacks_settings ? " and the newest settings" : "",
                 copy->is_suspect ? " and files that may be damaged or unavailable" : "") == 0)
        return "";
    (void)snprintf(ret_text, MIRRORS_TEXT_SIZE, "except for%s", all + strlen(" and"));
    return ret_text;
}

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

/* "complete up to 6m12s ago; all directories" */
static const char *copy_text(const struct msg_status_r *s, const struct rec_standby *copy,
                             char ret_text[COPY_SIZE])
{
    char age[TEXT_SIZE], gaps[MIRRORS_TEXT_SIZE], space[MIRRORS_TEXT_SIZE];
    const char *scope = mirrors_scope_text(copy, space);
    (void)text_duration(mirrors_age_ms(s, copy->complete_ns), age);
    if (copy->complete_ns == 0)
        (void)snprintf(ret_text, COPY_SIZE, "no complete copy yet; %s", scope);
    else if (mirrors_is_complete(copy))
        (void)snprintf(ret_text, COPY_SIZE, "complete up to %s ago; %s", age, scope);
    else
        (void)snprintf(ret_text, COPY_SIZE, "up to %s ago, %s; %s", age,
                       mirrors_gaps_text(copy, gaps), scope);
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
                                   "--mirror, and here the command that it prints; if that "
                                   "failover was a mistake, see: cairn mirror switchover --undo"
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
    char name[TABLE_CELL_MAX], text[COPY_SIZE], error[MIRROR_TEXT_MAX], every[TEXT_SIZE];
    struct rec_site site = mirrors_site(s);
    struct rec_standby one = mirrors_own_copy(s);
    if (site.role == SITE_STANDBY)
        (void)printf("%sstandby of %s   %s   a round every %s\n", first,
                     escape_text(site.source_name, name, sizeof name), copy_text(s, &one, text),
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
                     one.is_primary ? "has failed over, and is primary" : copy_text(s, &one, text));
}

static json_t *json_of_ms(uint64_t ms)
{
    return ms == UINT64_MAX ? json_null() : json_of_number(ms);
}

/* Adds what the copy has and lacks. Returns `object`. */
static json_t *add_copy(json_t *object, const struct msg_status_r *s,
                        const struct rec_standby *copy)
{
    char scope[MIRRORS_TEXT_SIZE];
    double share = mirrors_share(copy);
    json_t *paths = json_array();
    struct slice path;
    for (struct slice at = copy->paths; mirror_next_path(&at, &path);)
        json_array_append_new(paths, json_of_slice(path));
    json_object_update_new(
        object, json_pack("{s:o s:b s:o s:o s:b s:o s:o s:o}", "age_ms",
                          json_of_ms(mirrors_age_ms(s, copy->complete_ns)), "is_complete",
                          mirrors_is_complete(copy), "failed_files", json_of_number(copy->failed),
                          "missing_directories", json_of_number(copy->missing), "may_be_damaged",
                          copy->is_suspect != 0, "directories", paths, "share",
                          share < 0 ? json_null() : json_real(share), "scope",
                          json_of_text(mirrors_scope_text(copy, scope))));
    return object;
}

json_t *mirrors_json(const struct msg_status_r *s)
{
    struct rec_site site = mirrors_site(s);
    struct rec_standby best = best_copy(s), one;
    json_t *standbys = json_array(), *source = json_null();
    for (struct slice at = s->standbys.raw; rec_standby_next(&at, &one);)
        json_array_append_new(standbys,
                              add_copy(json_pack("{s:o s:b}", "name", json_of_slice(one.name),
                                                 "is_primary", one.is_primary != 0),
                                       s, &one));
    if (site.role == SITE_STANDBY)
        source =
            json_pack("{s:o s:o s:o s:o s:o s:o s:o}", "address", json_of_slice(site.source_name),
                      "every_ms", json_of_number(site.every_s * UINT64_C(1000)), "failed_files",
                      json_of_number(site.failed), "error", json_of_slice(site.error), "bytes_done",
                      json_of_number(is_in_round(s, &site) ? site.bytes_done : 0), "bytes_total",
                      json_of_number(is_in_round(s, &site) ? site.bytes_found : 0), "eta_ms",
                      json_of_ms(is_in_round(s, &site) ? eta_ms(&site) : UINT64_MAX));
    return add_copy(json_pack("{s:s s:o s:o}", "role", site_role_name(site.role), "source", source,
                              "standbys", standbys),
                    s, &best);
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

bool mirrors_is_late(const struct msg_status_r *s, const struct rec_standby *copy)
{
    uint64_t age_ms = mirrors_age_ms(s, copy->complete_ns ? copy->complete_ns : copy->since_ns);
    return age_ms > LATE_MIN_MS && age_ms > LATE_ROUNDS * UINT64_C(1000) * copy->every_s;
}

static bool has_gaps(const struct rec_standby *copy)
{
    return copy->complete_ns != 0 && !mirrors_is_complete(copy);
}

static void judge_standby(const struct msg_status_r *s, const struct rec_standby *one,
                          struct health_report *r)
{
    char name[TABLE_CELL_MAX], text[COPY_SIZE], error[160];
    (void)escape_text(one->name, name, sizeof name);
    (void)escape_text(one->error, error, sizeof error);
    if (one->is_primary)
        add(r, name, HEALTH_ERR,
            "MIRROR_SPLIT  the standby %s has failed over, so both clusters accept writes; unmount "
            "this one everywhere, and fail back: cairn mirror failback; or to end that mirror: "
            "cairn client rm %s",
            name, name);
    else if (mirrors_is_late(s, one))
        add(r, name, HEALTH_WARN,
            "MIRROR_LATE  the standby %s is behind (%.150s); see there: cairn mirror status; if it "
            "no "
            "longer exists, run: cairn client rm %s",
            name, copy_text(s, one, text), name);
    else if (has_gaps(one))
        add(r, name, HEALTH_WARN,
            "MIRROR_INCOMPLETE  the standby %s has a copy, %s%s%s; see there: cairn mirror status",
            name, mirrors_gaps_text(one, text), *error ? ": " : "", error);
}

/* Missing exports are ignored during a round, because a new export has no copy until its turn
 * comes. */
static void judge_own_copy(const struct msg_status_r *s, const struct rec_site *site,
                           struct health_report *r)
{
    char text[COPY_SIZE], state[STATE_SIZE], error[240];
    struct rec_standby own = mirrors_own_copy(s);
    const char *remedy = own.is_suspect ? "the next round repairs what it can from the source"
                                        : "see: systemctl status cairn-mirror";
    if (site->error.size > 0)
        remedy = escape_text(site->error, error, sizeof error);
    if (is_in_round(s, site))
        own.missing = 0;
    if (mirrors_is_late(s, &own))
        add(r, "", HEALTH_WARN, "MIRROR_LATE  this standby is behind its source (%.150s); %s",
            copy_text(s, &own, text), is_in_round(s, site) ? round_text(site, state) : remedy);
    else if (has_gaps(&own))
        add(r, "", HEALTH_WARN, "MIRROR_INCOMPLETE  this standby has a copy, %s: %s",
            mirrors_gaps_text(&own, text), remedy);
    if (site->removed > 0)
        add(r, "", HEALTH_WARN,
            "MIRROR_REMOVED  the source has removed %u %s, whose snapshots never expire here; "
            "restore what you need, and remove them; see: cairn snapshot ls",
            site->removed, text_plural(site->removed, "export", "exports"));
}

void health_judge_mirrors(const struct msg_status_r *s, struct health_report *r)
{
    struct rec_site site = mirrors_site(s);
    struct rec_standby one;
    if (site.role == SITE_STANDBY)
        judge_own_copy(s, &site, r);
    else if (site.role != SITE_PRIMARY)
        add(r, "", HEALTH_WARN, "MIRROR_READ_ONLY  this cluster is neither primary nor standby: %s",
            advice(&site));
    else if (site.wants_standby && s->standbys.count == 0)
        add(r, "", HEALTH_WARN,
            "MIRROR_NONE  this cluster has failed over, and has no standby; to add one: cairn "
            "client add NAME --mirror; to go on without one: cairn mirror off");
    for (struct slice at = s->standbys.raw;
         site.role == SITE_PRIMARY && rec_standby_next(&at, &one);)
        judge_standby(s, &one, r);
}

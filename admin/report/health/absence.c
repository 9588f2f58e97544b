/* The lines of health about servers and disks that do not do their work, and about the copies
 * that are missing as a result (health.h). Each line says what the cluster will do, and when.
 *
 * One cause gets one line. health_judge_absence is called for each target, and picks the first
 * cause that applies: its whole zone is unreachable; the disk has failed or is offline while its
 * server is up; its server is down; it is starting; it hangs; it is slow. The line of a server
 * also covers the metaserver on that machine.
 *
 * A line with `costs_copies` explains why shards are degraded. health_judge_copies runs last. If
 * there is exactly one such line, it adds the share of degraded data to that line. Otherwise it
 * writes a line of its own.
 *
 * In the status, `heard_ms` is UINT32_MAX if this leader has never heard the target. PACE_ASIDE
 * means that a target is so slow that it serves only shards without another copy. s->vanished is
 * not 0 while so many targets are down that the leader rebuilds nothing. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "admin/text/text.h"
#include "admin/report/health.h"
#include "admin/report/job_text.h"
#include "admin/report/server_text.h"
#include "admin/report/take_out.h"

#include "common/base/banned.h"

enum {
    PHRASE_SIZE = 300,
    FORGOTTEN_MS = 3600000, /* a disk of a running server is not offline on purpose for so long */
};

static void __attribute__((format(printf, 5, 6)))
add(struct health_report *r, const char *name, enum health health, bool costs_copies,
    const char *format, ...)
{
    char text[HEALTH_LINE_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    health_insert(r, r->line_count, name, health, text);
    r->lines[r->line_count - 1].costs_copies = costs_copies;
}

/* True if the target is down, and that needs a line. A drained target may be switched off, and
 * one that hangs or is starting gets another kind of line. */
static bool is_missed(const struct rec_target_status *t)
{
    return t->state == TARGET_DOWN && !t->hang_ms && !t->start_phase &&
           (t->admin != TARGET_DRAINING || t->slots > 0);
}

/* True if the metaserver is down on the target's machine, and both or neither are in
 * maintenance. */
static bool is_away_with(const struct rec_meta_status *m, const struct rec_target_status *t)
{
    return !m->up && is_one_machine(m->address, t->address) &&
           (m->in_maintenance != 0) == (t->admin == TARGET_MAINTENANCE);
}

bool health_names_meta(const struct msg_status_r *s, const struct rec_meta_status *m)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (is_missed(&t) && is_away_with(m, &t) && !server_is_up(s, &t))
            return true;
    return false;
}

/* ---- phrases ---- */

static const char *metas_phrase(const struct msg_status_r *s, const struct rec_target_status *t,
                                char ret_text[PHRASE_SIZE])
{
    struct rec_meta_status m;
    size_t size = 0;
    ret_text[0] = '\0';
    for (struct slice at = s->metas.raw; size < PHRASE_SIZE && rec_meta_status_next(&at, &m);)
        if (is_away_with(&m, t))
            size += (size_t)snprintf(ret_text + size, PHRASE_SIZE - size, "%s m%u",
                                     size ? " and" : ", with its metaserver", m.node);
    return ret_text;
}

/* True if the cluster has lost chunks, or may have. An absent disk may then have their only good
 * bytes as strays (E8), so no line may advise removing it. */
static bool is_anything_lost(const struct msg_status_r *s)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state == TARGET_UP && t.figures.lost_chunks > 0)
            return true;
    return take_out_must_keep(s);
}

static const char *rebuild_phrase(const struct msg_status_r *s, const struct rec_target_status *t,
                                  char ret_text[PHRASE_SIZE])
{
    char time[TEXT_SIZE], of_class[TEXT_SIZE];
    if (t->slots == 0 && is_anything_lost(s))
        return "it may hold data that the cluster has lost";
    if (t->slots == 0 && s->shards_under == 0)
        return "all its data has been rebuilt on other disks";
    if (s->vanished)
        return "rebuilding is suspended";
    if (t->slots_blocked > 0) {
        (void)snprintf(ret_text, PHRASE_SIZE, "no other disk%s can store %s copies",
                       health_of_class(s, t->disk_class, of_class),
                       t->slots_blocked < t->slots || s->shards_under > t->slots_blocked
                           ? "some of its"
                           : "its");
        return ret_text;
    }
    if (t->rebuild_in_ms == 0 || t->slots == 0)
        return s->shards_unavailable ? "its data is being rebuilt wherever another copy is online"
                                     : "its data is being rebuilt";
    (void)snprintf(ret_text, PHRASE_SIZE, "rebuilding starts in %s",
                   text_duration(t->rebuild_in_ms, time));
    return ret_text;
}

/* "c1.2 (/mnt/d2 on sdb, serial ZA1B2C3D)", or with the address if the place is not known. */
static const char *disk_phrase(const struct rec_target_status *t, char ret_text[PHRASE_SIZE])
{
    struct slice place = t->directory.size ? disk_place(t) : t->address;
    (void)snprintf(ret_text, PHRASE_SIZE, "%.*s (%.*s%s%.*s)", (int)t->name.size,
                   (const char *)t->name.data, (int)place.size, (const char *)place.data,
                   t->device.size ? " on " : "", (int)t->device.size,
                   t->device.size ? (const char *)t->device.data : "");
    return ret_text;
}

/* ---- causes ---- */

static void judge_maintenance(const struct rec_target_status *t, const char *name, const char *with,
                              struct health_report *r)
{
    char left[TEXT_SIZE];
    if (t->admin_left_ms)
        add(r, name, HEALTH_OK, true,
            "MAINTENANCE  %s is offline for maintenance%s; rebuilding starts in %s unless it "
            "returns",
            name, with, text_duration(t->admin_left_ms, left));
    else
        add(r, name, HEALTH_OK, true,
            "MAINTENANCE  %s is offline for maintenance%s; its data is not rebuilt until you run: "
            "cairn server maintenance %s --off",
            name, with, name);
}

static bool is_in_endless_maintenance(const struct rec_target_status *t)
{
    return t->admin == TARGET_MAINTENANCE && t->admin_left_ms == 0;
}

/* One note for a server that is up, because nothing else reminds the operator of it. */
static void judge_endless_maintenance(const struct msg_status_r *s,
                                      const struct rec_target_status *t, struct health_report *r)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status other;
    char name[TARGET_NAME_MAX];
    while (rec_target_status_next(&cursor, &other) && other.target != t->target)
        if (other.state == TARGET_UP && is_in_endless_maintenance(&other) &&
            is_same_server(&other, t))
            return;
    add(r, server_name(s, t, name), HEALTH_OK, false,
        "MAINTENANCE  %s is up, but in maintenance without a time limit, so its data is not "
        "rebuilt if it goes down; to end that, run: cairn server maintenance %s --off",
        name, name);
}

/* One line for a server that is down. Its missed target with the lowest number adds the line,
 * with the sums of all. */
static void judge_server(const struct msg_status_r *s, const struct rec_target_status *t,
                         struct health_report *r)
{
    char name[TARGET_NAME_MAX], with[PHRASE_SIZE], rebuild[PHRASE_SIZE], time[TEXT_SIZE];
    char seen[2 * TEXT_SIZE] = "";
    struct rec_target_status other, sum = *t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &other);) {
        if (other.target == t->target || !is_missed(&other) || !is_same_server(&other, t) ||
            (other.admin == TARGET_MAINTENANCE) != (t->admin == TARGET_MAINTENANCE))
            continue;
        if (other.target < t->target)
            return;
        sum.slots += other.slots;
        sum.slots_blocked += other.slots_blocked;
        if (other.slots_blocked > 0)
            sum.disk_class = other.disk_class;
        if (other.heard_ms < sum.heard_ms) {
            sum.heard_ms = other.heard_ms;
            sum.rebuild_in_ms = other.rebuild_in_ms;
        }
    }
    (void)server_name(s, t, name);
    (void)metas_phrase(s, t, with);
    struct slice place = machine_of(t->address).size ? machine_of(t->address) : t->address;
    if (sum.heard_ms != UINT32_MAX)
        (void)snprintf(seen, sizeof seen, "it was last seen %s ago; ",
                       text_duration(sum.heard_ms, time));
    bool is_needed = sum.slots > 0 || is_anything_lost(s);
    if (t->admin == TARGET_MAINTENANCE)
        judge_maintenance(t, name, with, r);
    else
        add(r, name, HEALTH_WARN, true,
            "SERVER_DOWN  %s (%.*s) is down%s; %s%s; start the server%s%s", name, (int)place.size,
            (const char *)place.data, with, seen, rebuild_phrase(s, &sum, rebuild),
            is_needed ? "" : ", or run: sudo cairn server retire ", is_needed ? "" : name);
}

/* The drain of this disk that has not ended. */
static bool find_drain(const struct msg_job_list_r *jobs, uint32_t target,
                       struct rec_job_info *ret_job)
{
    struct rec_job_info job;
    uint32_t drained;
    for (struct slice at = jobs->jobs.raw; rec_job_info_next(&at, &job);) {
        if (job.kind != JOB_DRAIN || (job.state != JOB_RUNNING && job.state != JOB_PAUSED))
            continue;
        for (struct wire_in in = wire_in_of(job.targets); get_u32(&in, &drained);)
            if (drained == target) {
                *ret_job = job;
                return true;
            }
    }
    return false;
}

/* `cairn disk replace` adds a disk and drains the old one, and the cluster records no link between
 * them. So the successor is known only if it is mounted where the old disk was. 0 = none. */
static uint32_t successor_of(const struct msg_status_r *s, const struct rec_target_status *old)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state == TARGET_UP && is_same_server(&t, old) && t.directory.size > 0 &&
            slice_equal(t.directory, old->directory))
            return t.target;
    return 0;
}

/* The operator has acted already, so the line must not advise a replacement. */
static void judge_replacement(const struct msg_status_r *s, const struct rec_target_status *t,
                              const char *name, const struct rec_job_info *drain,
                              struct health_report *r)
{
    char disk[PHRASE_SIZE], rebuild[PHRASE_SIZE], job[JOB_NAME_MAX], new_name[TARGET_NAME_MAX];
    uint32_t successor = successor_of(s, t);
    bool has_failed = t->state == TARGET_FAILED, is_paused = drain->state == JOB_PAUSED;
    (void)job_name(drain->kind, drain->job, job);
    add(r, name, HEALTH_WARN, true, "%s  %s %s, and is being %s%s (job %s); %s; %s %s",
        has_failed ? "DISK_FAILED" : "DISK_DOWN", disk_phrase(t, disk),
        has_failed ? "has failed" : "is offline", successor ? "replaced by " : "drained",
        successor ? target_name(s, successor, new_name) : "", job, rebuild_phrase(s, t, rebuild),
        is_paused ? "the job is paused, so run: cairn job resume"
                  : "to see the progress, run: cairn job show",
        job);
}

static void judge_disk(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                       const struct rec_target_status *t, const char *name, struct health_report *r)
{
    char disk[PHRASE_SIZE], rebuild[PHRASE_SIZE];
    struct rec_job_info drain;
    struct slice place = disk_place(t);
    bool has_failed = t->state == TARGET_FAILED;
    /* The mount point is known only if the target's directory is MOUNTPOINT/cairn. */
    if (place.size == t->directory.size)
        place = slice_str("DIRECTORY");
    if (!has_failed && is_in_endless_maintenance(t) && t->heard_ms >= FORGOTTEN_MS)
        add(r, name, HEALTH_WARN, true,
            "DISK_DOWN  %s is offline, but its server is up; its data is not rebuilt during "
            "maintenance; mount it again, or end the maintenance",
            disk_phrase(t, disk));
    else if (!has_failed && t->admin == TARGET_MAINTENANCE)
        judge_maintenance(t, name, "", r);
    else if (!has_failed && is_anything_lost(s))
        add(r, name, HEALTH_WARN, true,
            "DISK_DOWN  %s is offline, but its server is up; %s; mount it again",
            disk_phrase(t, disk), rebuild_phrase(s, t, rebuild));
    else if (find_drain(jobs, t->target, &drain))
        judge_replacement(s, t, name, &drain, r);
    else
        add(r, name, HEALTH_WARN, true,
            "%s  %s %s; %s; mount %sa new disk, and run on its server: sudo cairn disk replace "
            "%s %.*s",
            has_failed ? "DISK_FAILED" : "DISK_DOWN", disk_phrase(t, disk),
            has_failed ? "has failed" : "is offline, but its server is up",
            rebuild_phrase(s, t, rebuild), has_failed ? "" : "it again; or mount ", name,
            (int)place.size, (const char *)place.data);
}

static void judge_hang(const struct msg_status_r *s, const struct rec_target_status *t,
                       const char *name, struct health_report *r)
{
    char disk[PHRASE_SIZE], rebuild[PHRASE_SIZE], time[TEXT_SIZE];
    bool is_out = t->pace == PACE_ASIDE || t->state == TARGET_DOWN;
    add(r, name, HEALTH_WARN, is_out,
        "DISK_HANGS  %s has completed no I/O for %s; %s; check the disk and the kernel log",
        disk_phrase(t, disk), text_duration(t->hang_ms + (uint64_t)t->heard_ms, time),
        is_out ? rebuild_phrase(s, t, rebuild) : "writes to it are stalled");
}

static void judge_start(const struct rec_target_status *t, const char *name,
                        struct health_report *r)
{
    char disk[PHRASE_SIZE];
    if (t->start_phase == START_SCANNING)
        add(r, name, HEALTH_WARN, true,
            "DISK_STARTING  %s is rebuilding its index; %u %% is done; leave its server running",
            disk_phrase(t, disk), t->scan_percent);
    else
        add(r, name, t->admin == TARGET_MAINTENANCE ? HEALTH_OK : HEALTH_WARN, true,
            "DISK_STARTING  %s is loading its index; this takes a few minutes at most",
            disk_phrase(t, disk));
}

/* One line for a server, however many disks it has. */
static void judge_pace(const struct msg_status_r *s, const struct rec_target_status *t,
                       struct health_report *r)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status other;
    char name[TARGET_NAME_MAX];
    while (rec_target_status_next(&cursor, &other) && other.target != t->target)
        if (other.state == TARGET_UP && other.pace == t->pace && is_same_server(&other, t))
            return;
    add(r, server_name(s, t, name), HEALTH_WARN, t->pace == PACE_ASIDE,
        "SLOW  %s (%.*s) is much slower than the other servers, %s; check its network and disks",
        name, (int)t->address.size, (const char *)t->address.data,
        t->pace == PACE_ASIDE ? "so clients fail over to them where possible"
                              : "but stays in use because several servers are slow");
}

void health_judge_absence(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                          const struct rec_target_status *t, struct health_report *r)
{
    char name[TARGET_NAME_MAX];
    (void)snprintf(name, sizeof name, "%.*s", (int)t->name.size, (const char *)t->name.data);
    if (health_zone_names_target(s, t))
        health_judge_zone(s, t, r);
    else if (t->state == TARGET_FAILED || (is_missed(t) && server_is_up(s, t)))
        judge_disk(s, jobs, t, name, r);
    else if (is_missed(t))
        judge_server(s, t, r);
    else if (t->state == TARGET_DOWN && t->start_phase)
        judge_start(t, name, r);
    else if (t->hang_ms && t->state != TARGET_OUT)
        judge_hang(s, t, name, r);
    else if (t->state == TARGET_UP && t->pace >= PACE_SLOW)
        judge_pace(s, t, r);
    if (t->state == TARGET_UP && is_in_endless_maintenance(t))
        judge_endless_maintenance(s, t, r);
}

/* ---- missing copies ---- */

const char *health_degraded_text(const struct msg_status_r *s, char ret_text[HEALTH_DEGRADED_SIZE])
{
    char share[TEXT_SIZE];
    (void)health_share(s, s->shards_last_copy ? s->shards_last_copy : s->shards_under,
                       s->shards_last_copy ? s->bytes_last_copy : s->bytes_under, share);
    (void)snprintf(ret_text, HEALTH_DEGRADED_SIZE, "%s %s", share,
                   s->shards_last_copy ? "has one copy left (no redundancy)" : "is degraded");
    return ret_text;
}

static const char *healing_phrase(const struct msg_status_r *s, char ret_text[PHRASE_SIZE])
{
    char of_class[TEXT_SIZE];
    struct rec_target_status t;
    bool waits = s->vanished != 0;
    for (struct slice at = s->targets.raw; !s->vanished && rec_target_status_next(&at, &t);) {
        if (t.slots_blocked > 0 && t.state != TARGET_UP && t.admin != TARGET_DRAINING) {
            (void)snprintf(ret_text, PHRASE_SIZE,
                           "no server can store some of the missing copies; start or add a server "
                           "with a disk%s, or set fewer replicas",
                           health_of_class(s, t.disk_class, of_class));
            return ret_text;
        }
        waits |= t.slots > 0 &&
                 (t.rebuild_in_ms > 0 || (t.state == TARGET_DOWN && t.admin == TARGET_MAINTENANCE));
    }
    return waits              ? "rebuilding is waiting for the disks that are offline"
           : s->slots_no_room ? "rebuilding is waiting for free space"
                              : "the missing copies are being rebuilt";
}

static void describe_alone(const struct msg_status_r *s, char ret_text[HEALTH_LINE_MAX])
{
    struct rec_target_status t;
    struct bytes holders = {0};
    char names[TARGETS_TEXT_MAX], healing[PHRASE_SIZE], copies[HEALTH_DEGRADED_SIZE];
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.slots_last > 0)
            put_u32(&holders, t.target);
    if (s->shards_last_copy)
        (void)snprintf(ret_text, HEALTH_LINE_MAX, "LAST_COPY  %s; do not stop %.140s; %s",
                       health_degraded_text(s, copies),
                       targets_text(s, bytes_slice(&holders), names), healing_phrase(s, healing));
    else
        (void)snprintf(ret_text, HEALTH_LINE_MAX, "UNDER_REPLICATED  %s; %s",
                       health_degraded_text(s, copies), healing_phrase(s, healing));
    bytes_release(&holders);
}

/* Takes the line out of the report, and returns it with the missing copies as its second clause. */
static struct health_line join_cause(const struct msg_status_r *s, struct health_report *r,
                                     unsigned at)
{
    char copies[HEALTH_DEGRADED_SIZE];
    struct health_line *cause = &r->lines[at], line = *cause;
    size_t size = strcspn(cause->text, ";");
    (void)snprintf(
        line.text + size, sizeof line.text - size, "; %s%s%s", health_degraded_text(s, copies),
        s->shards_last_copy ? ", so do not stop another server" : "", cause->text + size);
    memmove(cause, cause + 1, (--r->line_count - at) * sizeof *cause);
    return line;
}

/* Reports degraded data. `is_on_purpose`: targets in maintenance are the only cause. A
 * last copy is an error while the leader rebuilds nothing (D26), because the risk then does not
 * end by itself. */
void health_judge_copies(const struct msg_status_r *s, bool is_on_purpose, struct health_report *r)
{
    struct health_line line = {.health = s->vanished && s->shards_last_copy ? HEALTH_ERR
                                         : is_on_purpose                    ? HEALTH_OK
                                                                            : HEALTH_WARN};
    unsigned causes = 0, cause = 0, at = 0;
    if (s->shards_under == 0)
        return;
    for (unsigned i = r->cluster_lines; i < r->line_count; i++)
        if (r->lines[i].costs_copies) {
            causes++;
            cause = i;
        }
    if (causes == 1 && r->lines[cause].health >= line.health)
        line = join_cause(s, r, cause);
    else
        describe_alone(s, line.text);
    /* The line goes before the first line about the cluster that is not more severe. */
    while (at < r->cluster_lines && r->lines[at].health > line.health)
        at++;
    r->cluster_lines++;
    health_insert(r, at, line.server, line.health, line.text);
    r->lines[at].is_at_risk = s->shards_last_copy > 0 && line.health != HEALTH_OK;
}

/* The lines of health about snapshots, their schedules, and exports that use too much space
 * (health.h). A *flaw* in the status is a schedule whose directory has moved, that is on hold,
 * or that leaves out an export below its directory. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/escape.h"
#include "admin/text/text.h"
#include "admin/report/health.h"

#include "common/base/banned.h"

enum { SHOWN_SIZE = 80 }; /* of a path or a name, so that the advice fits into the line */

/* Users choose paths, and root reads these lines in a mail. A path that could pass for advice, or
 * that means more to a shell, stands in quotes. escape_text leaves no quote in it. */
static const char *show_path(struct slice path, char ret_text[SHOWN_SIZE])
{
    char text[SHOWN_SIZE - 2];
    bool is_plain = true;
    for (const char *at = escape_text(path, text, sizeof text); *at; at++)
        is_plain &= isalnum((uint8_t)*at) || (uint8_t)*at >= 0x80 || strchr("/._-+", *at);
    (void)snprintf(ret_text, SHOWN_SIZE, is_plain ? "%s" : "\"%s\"", text);
    return ret_text;
}

/* Root may paste the advised command into a shell. So the command has the result of show_path
 * only if that is an absolute path without quotes, and otherwise a placeholder. */
static const char *path_in_command(const char *shown)
{
    return shown[0] == '/' ? shown : "DIRECTORY";
}

static bool is_space_short(const struct msg_status_r *s)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state == TARGET_UP && t.admin != TARGET_DRAINING && health_is_full(&t.figures))
            return true;
    return s->slots_no_room > 0;
}

static void tell_space(const struct msg_status_r *s, struct health_report *r)
{
    char path[SHOWN_SIZE], name[SHOWN_SIZE], most[3 * SHOWN_SIZE] = "";
    char text[HEALTH_LINE_MAX], size[TEXT_SIZE];
    if (s->snapshot_path.size > 0)
        (void)snprintf(
            most, sizeof most, ", with the largest share in %s, whose oldest snapshot is %s",
            show_path(s->snapshot_path, path), escape_text(s->snapshot_oldest, name, sizeof name));
    (void)snprintf(text, sizeof text,
                   "SNAPSHOTS_HOLD_SPACE  free space is low, and snapshots hold %s%s; remove the "
                   "oldest snapshots first; see: cairn snapshot ls",
                   text_bytes(s->snapshot_bytes, size), most);
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

static void tell_late(const struct msg_status_r *s, struct health_report *r)
{
    char path[SHOWN_SIZE], why[3 * SHOWN_SIZE], text[HEALTH_LINE_MAX], others[TEXT_SIZE] = "";
    if (s->schedules_late > 1)
        (void)snprintf(others, sizeof others, " and of %u more", s->schedules_late - 1);
    (void)snprintf(text, sizeof text,
                   "SNAPSHOT_LATE  the scheduled snapshot of %s%s was not taken%s%s; the leader "
                   "keeps retrying; see: cairn snapshot ls",
                   s->late_path.size ? show_path(s->late_path, path) : "a directory", others,
                   s->late_why.size ? ": " : "", escape_text(s->late_why, why, sizeof why));
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

/* For a late snapshot that is not scheduled, such as that of a mirror's round or of a volume. */
static void tell_waiting(const struct msg_status_r *s, struct health_report *r)
{
    char why[3 * SHOWN_SIZE], text[HEALTH_LINE_MAX];
    (void)snprintf(
        text, sizeof text,
        "SNAPSHOT_LATE  a snapshot or a mirror round is waiting: %s; see: cairn client ls",
        escape_text(s->late_why, why, sizeof why));
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

/* An export may be meant to have no snapshots, so SCHEDULE_GAP is only a hint. */
static void tell_flaw(const struct rec_flaw *f, struct health_report *r)
{
    char path[SHOWN_SIZE], other[SHOWN_SIZE], text[HEALTH_LINE_MAX], more[TEXT_SIZE] = "";
    (void)show_path(f->path, path);
    (void)show_path(f->other, other);
    if (f->count > 1)
        (void)snprintf(more, sizeof more, " and %u more", f->count - 1);
    if (f->kind == SCHEDULE_MOVED)
        (void)snprintf(text, sizeof text,
                       "SCHEDULE_MOVED  the directory with the schedule of %s is now %s; its "
                       "snapshots no longer expire; move the directory back, or set its schedule "
                       "again with: cairn snapshot schedule",
                       other, path);
    else if (f->kind == SCHEDULE_HELD)
        (void)snprintf(
            text, sizeof text,
            "SNAPSHOTS_HELD  the snapshots of %s are on hold, so they do not expire and use more "
            "and more space; to release the hold, run: cairn snapshot hold cairn:%s --off",
            path, path_in_command(path));
    else
        (void)snprintf(text, sizeof text,
                       "SCHEDULE_GAP  the snapshots of %s do not include the export %s%s; to give "
                       "the export a schedule, run: cairn snapshot schedule cairn:%s --daily 7",
                       path, other, more, path_in_command(other));
    health_insert(r, r->cluster_lines++, "", f->kind == SCHEDULE_GAP ? HEALTH_OK : HEALTH_WARN,
                  text);
}

static void tell_full(const struct msg_status_r *s, struct health_report *r)
{
    char name[SHOWN_SIZE], text[HEALTH_LINE_MAX], size[TEXT_SIZE], more[TEXT_SIZE] = "";
    if (s->exports_full > 1)
        (void)snprintf(more, sizeof more, "; %u more exports are full", s->exports_full - 1);
    (void)snprintf(text, sizeof text,
                   "EXPORT_FULL  the export of client %s uses %s including its trash and "
                   "snapshots, which is %s, so its writes are refused%s; see: cairn client ls",
                   escape_text(s->full_client, name, sizeof name), text_bytes(s->full_bytes, size),
                   s->full_unexplained ? "far more than its quota explains" : "its --space limit",
                   more);
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

static void tell_crowded(const struct msg_status_r *s, struct health_report *r)
{
    char name[SHOWN_SIZE], text[HEALTH_LINE_MAX], size[TEXT_SIZE];
    (void)snprintf(text, sizeof text,
                   "EXPORT_FULL  the export of client %s has %s of metadata, more than half of the "
                   "metaservers' free space, so it cannot create files; free space on the "
                   "metaservers, or remove files of that export, purge them from the trash, "
                   "and remove its snapshots that have them",
                   escape_text(s->crowded_client, name, sizeof name),
                   text_bytes(s->crowded_bytes, size));
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

void health_judge_snapshots(const struct msg_status_r *s, struct health_report *r)
{
    if (s->exports_full > 0)
        tell_full(s, r);
    if (s->crowded_bytes > 0)
        tell_crowded(s, r);
    if (s->snapshot_count > 0 && s->snapshot_bytes > 0 && is_space_short(s))
        tell_space(s, r);
    if (s->schedules_late > 0)
        tell_late(s, r);
    else if (s->late_why.size > 0)
        tell_waiting(s, r);
    struct rec_flaw flaw;
    for (struct slice at = s->flaws.raw; rec_flaw_next(&at, &flaw);)
        tell_flaw(&flaw, r);
}

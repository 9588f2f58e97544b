/* Reads the *notes* in the leader's status, and judges the backups by them (health.h). A note
 * records when a periodic duty was last done. What its `count` means depends on its kind. */
#include "admin/report/health.h"

#include "common/base/wall.h"

#include "common/base/banned.h"

/* Finds the note of a kind. If there is none, the age is that of the cluster, from NOTE_FOUNDED. */
struct health_note health_note(const struct msg_status_r *s, enum note_kind kind)
{
    struct slice cursor = s->notes.raw;
    struct rec_note note, found = {.time_ns = s->time_ns};
    while (rec_note_next(&cursor, &note))
        if (note.kind == kind || (note.kind == NOTE_FOUNDED && found.kind != kind))
            found = note;
    return (struct health_note){.is_written = found.kind == kind,
                                .age_ms = wall_age_ms(found.time_ns, s->time_ns),
                                .count = found.count,
                                .table_version = found.table_version,
                                .machine = found.machine,
                                .omitted = found.omitted,
                                .omitted_inodes = found.omitted_inodes,
                                .lists_omissions = found.lists_omissions != 0};
}

/* Reports a rollback or an unfinished restore of the metadata, and an old backup. The package's
 * timer makes a backup daily, and one run may fail without a warning. */
void health_judge_backup(const struct msg_status_r *s, struct health_report *r)
{
    enum { DAY_MS = 86400000, OLD_MS = 2 * DAY_MS };
    char text[HEALTH_LINE_MAX];
    struct health_note backup = health_note(s, NOTE_BACKUP);
    if (s->is_rolled_back)
        health_insert(
            r, r->cluster_lines++, "", HEALTH_ERR,
            "ROLLED_BACK  the metaservers were rolled back to an older state, so even old files "
            "may be unreadable; writes, deletes and backups are suspended; restore the newest "
            "metadata backup from before the rollback with: cairn meta restore");
    else if (s->holds_deletes)
        health_insert(
            r, r->cluster_lines++, "", HEALTH_WARN,
            "DELETES_HELD  deletes and scheduled snapshots are suspended, so no space is freed; "
            "after a rollback, restore a backup from before it; after a restore, run: cairn damage "
            "ls; then run: cairn meta restore --finish");
    if (backup.age_ms <= OLD_MS)
        return;
    (void)snprintf(
        text, sizeof text,
        "BACKUP_OLD  the metadata %s %llu days; on a server, see: journalctl -u cairn-backup, "
        "or run: cairn meta backup DIRECTORY",
        backup.is_written ? "has not been backed up for" : "has never been backed up in",
        (unsigned long long)(backup.age_ms / DAY_MS));
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

/* False if there has been no off-site backup, or if it was turned off, which a count of 0 means. */
bool health_offsite_age(const struct msg_status_r *s, uint64_t *ret_age_ms)
{
    struct health_note copy = health_note(s, NOTE_OFFSITE);
    if (!copy.is_written || copy.count == 0)
        return false;
    *ret_age_ms = copy.age_ms;
    return true;
}

/* The timer runs daily, so one run may fail. A cluster that never had such a copy is not warned. */
void health_judge_offsite(const struct msg_status_r *s, struct health_report *r)
{
    enum { DAY_MS = 86400000 };
    char text[HEALTH_LINE_MAX];
    uint64_t age_ms;
    if (!health_offsite_age(s, &age_ms) || age_ms <= HEALTH_OFFSITE_OLD_MS)
        return;
    (void)snprintf(text, sizeof text,
                   "OFFSITE_OLD  the last complete off-site backup is %llu days old; on the server "
                   "that makes the backup, see: journalctl -u cairn-offsite; if you no longer make "
                   "off-site backups, run: cairn offsite off",
                   (unsigned long long)(age_ms / DAY_MS));
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

/* Notes: when something last happened, and with what result. Each kind has one NOTES row. Most are
 * about periodic duties, such as the check of all files, a backup or an alert. The meaning of
 * `count` depends on the kind. */
#include "metaserver/fs/state.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

enum { OMITTED_MAX = 1024 }; /* each status carries it */

void note_put(struct fs *fs, const struct rec_note *note)
{
    struct bytes row = {0};
    put_rec_note(&row, note);
    row_put(fs, key_of_u64(TABLE_NOTES, note->kind), bytes_slice(&row));
    bytes_release(&row);
}

int fs_get_note(struct fs_view *view, enum note_kind kind, struct rec_note *ret)
{
    struct slice row;
    struct rec_note note;
    int status = row_get(view, key_of_u64(TABLE_NOTES, kind), &row);
    if (status)
        return status;
    if (!rec_note_next(&row, &note) || row.size != 0 || note.kind != kind)
        return -ERR_CORRUPT;
    *ret = note;
    return 0;
}

/* True if data may be lost, for one of three reasons:
 * - The last check of all files has found damaged ones, which its `count` says.
 * - That check was not complete, which a table version of 0 says.
 * - A shard has lost writes since that check began (NOTE_FORGOT). */
bool fs_suspects_loss(struct fs_view *view)
{
    struct rec_note checked, forgot;
    if (fs_get_note(view, NOTE_FILES_CHECKED, &checked) != 0)
        checked = (struct rec_note){.kind = 0};
    return checked.count > 0 || (checked.kind != 0 && checked.table_version == 0) ||
           (fs_get_note(view, NOTE_FORGOT, &forgot) == 0 &&
            forgot.table_version > checked.table_version);
}

/* True for the kinds that note_set may write; the state machine writes the others itself. The kinds
 * from NOTE_ALERT_SENT up to NOTE_GATEWAY are about alerts, and must name their machine. */
static bool may_be_set(const struct op *o, const struct msg_note_set *m)
{
    if (m->kind == NOTE_CLOCK)
        return o->fs->state.level >= LEVEL_TIME_JUMPS;
    if (m->kind >= NOTE_ALERT_SENT && m->kind < NOTE_GATEWAY)
        return m->machine.size > 0;
    return m->kind == NOTE_FILES_CHECKED || m->kind == NOTE_BACKUP || m->kind == NOTE_OFFSITE;
}

int op_note_set(struct op *o, const struct msg_note_set *m)
{
    if (!may_be_set(o, m))
        return -ERR_INVALID;
    if (m->machine.size >= FS_MACHINE_SIZE || m->omitted.size > OMITTED_MAX)
        return -ERR_NAME_TOO_LONG;
    if (o->check_only)
        return 0;
    struct rec_note old;
    if (m->kind == NOTE_CLOCK && fs_get_note(o->view, NOTE_CLOCK, &old) == 0 &&
        old.count != m->count)
        /* NOTE_CLOCK changes when the cluster time has jumped, and when the operator accepts the
         * jump. The dates in the trash may be wrong then, so all its rows age from now on. */
        trash_date_all(o);
    note_put(o->fs, &(struct rec_note){.kind = m->kind,
                                       .time_ns = o->now_ns,
                                       .count = m->count,
                                       .table_version = m->table_version,
                                       .machine = m->machine,
                                       .omitted = m->omitted});
    return reply_done(o);
}

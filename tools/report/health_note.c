/* When the periodic duties of a cluster were last done. */
#include "tools/report/health.h"

#include "common/base/banned.h"

struct health_note health_note(const struct msg_status_r *s, enum note_kind kind)
{
    struct slice cursor = s->notes.raw;
    struct rec_note note, found = {.time_ns = s->time_ns};
    while (rec_note_next(&cursor, &note))
        if (note.kind == kind || (note.kind == NOTE_FOUNDED && found.kind != kind))
            found = note;
    uint64_t age_ns = (uint64_t)s->time_ns - (uint64_t)found.time_ns;
    return (struct health_note){.is_written = found.kind == kind,
                                .age_ms = found.time_ns < s->time_ns ? age_ns / 1000000 : 0,
                                .count = found.count,
                                .table_version = found.table_version};
}

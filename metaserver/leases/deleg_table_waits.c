/* Says how long a holder has kept others waiting, and whether that is too long (deleg_table.h). It
 * changes nothing. deleg_table.c sets the times of the holds. */
#include "metaserver/leases/deleg_table_private.h"

#include "common/base/banned.h"

uint64_t deleg_table_writer_recalled_ms(const struct deleg_table *c, uint64_t inode)
{
    const struct held_file *f = map_get(&c->files, inode);
    if (f)
        LIST_EACH_OF(const struct hold, h, &f->holds, of_file)
            if (h->mode == DELEG_MODE_WRITE)
                return h->asked_ms;
    return 0;
}

uint64_t deleg_table_wanted_since(const struct deleg_table *c, uint64_t session)
{
    const struct holder *own = map_get(&c->sessions, session);
    uint64_t since = 0;
    if (!own || list_empty(&c->waiting))
        return 0;
    LIST_EACH_OF(const struct hold, h, &own->holds, of_session) {
        if (h->asked_ms == 0)
            break;
        bool is_wanted = h->mode != DELEG_MODE_NONE && !list_empty(&h->file->waiting);
        /* A job may have recalled the file long before the request. */
        uint64_t wanted_ms = h->asked_ms > h->wanted_ms ? h->asked_ms : h->wanted_ms;
        if (is_wanted && (since == 0 || wanted_ms < since))
            since = wanted_ms;
    }
    return since;
}

bool deleg_table_is_too_silent(struct holder_progress progress, uint64_t now_ms)
{
    return now_ms >= progress.heard_ms + HOLDER_SILENT_MS;
}

bool deleg_table_is_stuck(uint64_t since_ms, struct holder_progress progress, uint64_t now_ms)
{
    if (since_ms < progress.blocked_ms)
        since_ms = progress.blocked_ms;
    if (now_ms >= since_ms + HOLDER_LONGEST_MS)
        return true;
    return now_ms >= since_ms + HOLDER_SLOW_MS && now_ms >= progress.moved_ms + HOLDER_SLOW_MS;
}

/* What the leader's sessions need only beside leaders of release 0.9.1. The release after this one
 * deletes this file, and its uses.
 *
 * Such a leader logs a *write list* in the row of a hard mount's session, and after an election it
 * trusts that the mount writes no file that the list lacks. It may lead again, so this leader
 * erases each list that it finds. Until that is applied, the session gets no write delegation, and
 * no batch of it is logged, because a batch may create files. */
#include "metaserver/sessions/previous_release.h"

#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

void previous_release_find_write_list(struct metaserver *m, struct session_state *s)
{
    struct bytes list = {};
    fs_session_writes(meta_view(m), s->id, &list);
    s->write_list = list.size > 0 ? WRITE_LIST_LOGGED : WRITE_LIST_NONE;
    bytes_release(&list);
}

static void on_erased(struct metaserver *m, void *arg, int status)
{
    struct session_state *s = session_find(m, (uintptr_t)arg);
    if (s && s->write_list == WRITE_LIST_ERASING)
        s->write_list = status == 0 ? WRITE_LIST_NONE : WRITE_LIST_LOGGED;
}

void previous_release_erase_write_list(struct metaserver *m, struct session_state *s)
{
    if (s->write_list != WRITE_LIST_LOGGED)
        return;
    s->write_list = WRITE_LIST_ERASING;
    changes_propose(m, MESSAGE(session_writes, .session = s->id), on_erased, session_as_arg(s->id));
}

bool previous_release_lets_write(const struct metaserver *m, uint64_t session)
{
    const struct session_state *s = session_find(m, session);
    return !s || s->write_list == WRITE_LIST_NONE;
}

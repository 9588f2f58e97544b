/* Proposes marks_stamp for each ended session that has left marks.
 *
 * A mount that has not heard of its session's end can still write and fsync, because a mark spares
 * it the leader. So the stamp waits until the chunkservers have fenced the session (L16). With an
 * earlier stamp, a backup could see the new mtime, and copy the file before its last write (D71).
 *
 * The marks are in the replicated state, so a new leader continues, also after a restore. Each
 * session gets a command of its own, so a slow recall of leases holds up no other. */
#include "metaserver/sessions/stamping.h"

#include "common/base/log.h"
#include "metaserver/fs/chunks/marks.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

/* After a failure, the next tick tries again. */
static void on_stamped(struct metaserver *m, void *arg, int status)
{
    uint64_t session = (uintptr_t)arg;
    if (m->sessions)
        (void)map_remove(&m->sessions->stamping, session);
    if (status == 0)
        log_info("session.stamped",
                 "session=%llu: the files that it was syncing when it ended have a new mtime",
                 (unsigned long long)session);
}

static void propose_stamp(struct metaserver *m, uint64_t session)
{
    struct rec_inode_ref files[MARKS_MAX];
    unsigned count = fs_marked_files(meta_view(m), session, files);
    (void)map_put(&m->sessions->stamping, session, session_as_arg(session));
    changes_propose(
        m, MESSAGE(marks_stamp, .ended = session, .inodes = {.count = count, .items = files}),
        on_stamped, session_as_arg(session));
}

/* A proposal may end the term. */
void stamping_tick(struct metaserver *m)
{
    uint64_t session = 0;
    while (m->sessions && fs_next_ended_marker(meta_view(m), session, &session) == 0)
        if (delegs_is_fenced(m, session) && !map_get(&m->sessions->stamping, session))
            propose_stamp(m, session);
}

bool stamping_is_owed(struct metaserver *m, uint64_t session)
{
    struct rec_inode_ref files[MARKS_MAX];
    return fs_marked_files(meta_view(m), session, files) > 0;
}

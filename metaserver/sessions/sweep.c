/* The leader's part of removing leftovers (metaserver/fs/leftover.h): it proposes one step at a
 * time, so the changes of clients go in between. A new leader finds the rest in the state. The
 * same entry, `sweep`, also continues the count of each owner's files after an upgrade, and
 * shrinks an audit log that is over its size. */
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/sweep.h"

#include "common/base/banned.h"

static void on_swept(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    m->is_sweeping = false;
    if (status == 0) /* else the next tick tries again */
        sweep_tick(m);
}

static bool has_work(struct metaserver *m)
{
    return fs_has_leftovers(meta_view(m)) || fs_is_counting(m->fs) || fs_audit(m->fs).is_over_size;
}

void sweep_tick(struct metaserver *m)
{
    if (!meta_is_ready(m) || m->is_sweeping || !has_work(m) ||
        space_refusal(m, false, MSG_sweep) != 0)
        return;
    m->is_sweeping = true;
    changes_propose(m, MESSAGE(sweep), on_swept, NULL);
}

/* The leader's part of the count after an upgrade from level 1: it proposes one step at a time, so
 * the changes of clients go in between. The cursor is in the state, and a new leader continues. */
#include "common/base/log.h"
#include "metaserver/daemon.h"
#include "metaserver/sessions/changes.h"

#include "common/base/banned.h"

static void on_counted(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    m->is_counting = false;
    if (status == 0) /* else the next tick tries again */
        sums_tick(m);
}

void sums_tick(struct metaserver *m)
{
    if (!meta_is_ready(m) || m->is_counting || fs_level(m->fs) < LEVEL_SUMS)
        return;
    bool is_complete = fs_has_sums(meta_view(m));
    if (is_complete == m->was_counting)
        log_info(is_complete ? "sums.complete" : "sums.counting", "applied=%llu",
                 (unsigned long long)meta_applied(m));
    m->was_counting = !is_complete;
    if (is_complete || space_refusal(m, false, MSG_sums_count) != 0)
        return;
    m->is_counting = true;
    changes_propose(m, MESSAGE(sums_count), on_counted, NULL);
}

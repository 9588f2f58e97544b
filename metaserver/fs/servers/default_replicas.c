/* Reads the cluster's default number of replicas from the state (default_replicas.h). */
#include "config.h"
#include "metaserver/fs/servers/default_replicas.h"

#include "metaserver/fs/servers/job.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

static bool was_founded_without_number(const struct fs_state *s)
{
    return s->layout != 0 && layout_copies(s->layout) == REPLICAS_AT_FIRST &&
           s->initial_targets == INITIAL_TARGETS_UNCHOSEN;
}

uint8_t fs_default_replicas(const struct fs *fs, struct fs_view *view)
{
    struct inode root;
    if (was_founded_without_number(&fs->state) && inode_get(view, ROOT_INODE, &root) == 0)
        return layout_copies(root.layout);
    return layout_copies(fs->state.layout);
}

bool fs_replicas_are_unchosen(const struct fs *fs)
{
    unsigned count = 0;
    const struct job *jobs = fs_jobs(fs, &count);
    for (unsigned i = 0; i < count; i++) {
        bool follows_a_gap = jobs[i].number != i + 1; /* the forgotten job may have named one */
        if (follows_a_gap || (jobs[i].kind == JOB_COPIES && jobs[i].of_copies.request.copies != 0))
            return false;
    }
    return was_founded_without_number(&fs->state);
}

/* The invariants of layout jobs at the leader. Their counters decide when a job may start a file,
 * and when it is done, so a wrong one stops it or ends it early. */
#include "common/base/check.h"
#include "metaserver/jobs/layout_job.h"
#include "metaserver/jobs/layout_run.h"

#include "common/base/banned.h"

static void assert_files(const struct layout_jobs *c)
{
    unsigned in_hand[JOBS_RUNNING_MAX] = {0}, copying[JOBS_RUNNING_MAX] = {0}, waiting = 0;
    MAP_EACH(e, &c->by_inode) {
        const struct moving *f = e->value;
        in_hand[f->run]++;
        copying[f->run] += f->state != MOVING_WAITING;
        waiting += f->state == MOVING_WAITING;
    }
    CHECK(waiting == c->waiting);
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
        CHECK(in_hand[i] == c->runs[i].in_hand && copying[i] == c->runs[i].copying);
}

static void assert_tasks(const struct layout_jobs *c)
{
    unsigned copiers[JOBS_RUNNING_MAX] = {0};
    MAP_EACH(e, &c->tasks.copiers) {
        const struct copier *copier = e->value;
        uint64_t bytes = 0;
        for (unsigned i = 0; i < copier->count; i++)
            bytes += copier->tasks[i].ask.length;
        CHECK(bytes == copier->bytes);
        for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
            copiers[i] += copier->by_run[i] > 0;
    }
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
        CHECK(copiers[i] == c->tasks.copiers_of[i]);
}

void layout_job_assert(const struct metaserver *m)
{
    assert_files(m->layout_jobs);
    assert_tasks(m->layout_jobs);
}

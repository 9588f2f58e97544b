/* Checks the counters of the layout jobs at the leader, by computing each from scratch. They decide
 * when a job may start a file, and when it is done, so a wrong one stops the job or ends it early.
 *
 * A *run* is one job. A file is *in hand* of a run while it has a `struct moving`. A *copier* is a
 * target with its unfinished copy tasks, each of which copies one chunk. */
#include "common/base/check.h"
#include "metaserver/jobs/layout_job.h"
#include "metaserver/mover/layout_run.h"

#include "common/base/banned.h"

/* Counts the tasks of files. Asserts that each task belongs to a file that is being copied, or else
 * to a bundle that the mover is making. */
static uint64_t count_tasks_of_files(const struct layout_jobs *c)
{
    uint64_t count = 0;
    MAP_EACH(e, &c->tasks.copiers) {
        const struct copier *copier = e->value;
        for (unsigned i = 0; i < copier->count; i++) {
            const struct moving *f = map_get(&c->by_inode, copier->tasks[i].file);
            CHECK(f ? f->state == MOVING_COPYING
                    : map_get(&c->bundlings, copier->tasks[i].file) != NULL);
            count += f != NULL;
        }
    }
    return count;
}

static void assert_files(const struct layout_jobs *c)
{
    unsigned in_hand[JOBS_RUNNING_MAX] = {0}, copying[JOBS_RUNNING_MAX] = {0}, waiting = 0;
    unsigned lost[JOBS_RUNNING_MAX] = {0};
    uint64_t tasks = 0;
    MAP_EACH(e, &c->by_inode) {
        const struct moving *f = e->value;
        CHECK(f->is_proposed == (f->state == MOVING_BEGINNING || f->state == MOVING_ENDING));
        in_hand[f->run]++;
        copying[f->run] += f->state != MOVING_WAITING;
        lost[f->run] += moving_is_lost(f);
        waiting += f->state == MOVING_WAITING;
        tasks += f->state == MOVING_COPYING ? f->given - f->copied : 0;
    }
    CHECK(waiting == c->waiting && tasks == count_tasks_of_files(c));
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        CHECK(in_hand[i] == c->runs[i].in_hand && copying[i] == c->runs[i].copying);
        CHECK(lost[i] == c->runs[i].lost);
    }
}

static void assert_tasks(const struct layout_jobs *c)
{
    unsigned copiers[RUNS_END] = {0};
    MAP_EACH(e, &c->tasks.copiers) {
        const struct copier *copier = e->value;
        uint64_t bytes = 0;
        for (unsigned i = 0; i < copier->count; i++)
            bytes += copier->tasks[i].ask.length;
        CHECK(bytes == copier->bytes);
        for (unsigned i = 0; i < RUNS_END; i++)
            copiers[i] += copier->by_run[i] > 0;
    }
    for (unsigned i = 0; i < RUNS_END; i++)
        CHECK(copiers[i] == c->tasks.copiers_of[i]);
}

void layout_job_assert(const struct metaserver *m)
{
    assert_files(m->layout_jobs);
    assert_tasks(m->layout_jobs);
}

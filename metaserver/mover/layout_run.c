/* Small helpers on the state that the layout jobs, the cold rules' jobs and the mover share
 * (layout_run.h). */
#include "metaserver/mover/layout_run.h"

#include "common/base/banned.h"

enum { SOON_MS = 5 };

void layout_job_hurry(struct layout_jobs *c)
{
    loop_timer_start_ms(&c->soon, SOON_MS);
}

bool layout_job_is_of_this_term(const struct metaserver *m, uint64_t term)
{
    return m->is_leader && m->leader_term == term;
}

/* Stops at 0. Files may grow after they were counted, so more can be done than was counted. */
static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

void layout_job_less_left(struct layout_job_run *run, const struct layout_job_left *done)
{
    struct layout_job_left *counts[] = {&run->counted, &run->left};
    for (unsigned i = 0; i < 2; i++)
        *counts[i] = (struct layout_job_left){less(counts[i]->files, done->files),
                                              less(counts[i]->chunks, done->chunks),
                                              less(counts[i]->bytes, done->bytes)};
}

/* A job that applies one cold rule (docs/internals/cold.md, "The reconciler"). It has three phases:
 * 1. WAITING for a pass of the reconciler that begins after the job. That scan of all files yields
 *    the *worklist*: the ranges of inodes in which the rule has work.
 * 2. SCANNING the worklist. Each chunk that is still due goes into `hand`, the set of bundles that
 *    the mover is making for this job.
 * 3. ENDING, until the mover has finished these bundles.
 *
 * The job visits each file once, so it ends although new files keep coming. It counts the chunks
 * that it has to leave as they are, for the command's exit code. */
#include "metaserver/mover/cooling.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/mover/mover.h"
#include "metaserver/mover/reconciler.h"

enum { LOOKS_MAX = 4000 }; /* rows that are read in one tick */

struct cooling {
    struct bundlings hand;
    enum { COOLING_WAITING, COOLING_SCANNING, COOLING_ENDING } phase;
    uint64_t pass; /* that it waits for */
    struct worklist work;
    int64_t set_ns; /* when the rule that it applies was set */
};

static void start(struct reconciler *r, struct cooling *c, struct layout_job_run *run, uint64_t dir)
{
    c->hand = (struct bundlings){.run = run, .dir = dir};
    bundlings_init(&c->hand);
    c->phase = COOLING_WAITING;
    c->pass = reconciler_wake(r);
}

struct cooling *cooling_create(struct reconciler *r, struct layout_job_run *run,
                               const struct job *job)
{
    struct cooling *c = xcalloc(1, sizeof *c);
    start(r, c, run, job->of_copies.inode);
    return c;
}

void cooling_destroy(struct metaserver *m, struct cooling *take_cooling)
{
    if (!take_cooling)
        return;
    bundlings_drop(m, &take_cooling->hand);
    worklist_release(&take_cooling->work);
    free(take_cooling);
}

/* A command that sets the rule again joins the running job, which then starts over. */
static void follow_rule(struct metaserver *m, struct cooling *c)
{
    int64_t set_ns = fs_cold_rule_at(meta_view(m), c->hand.dir).set_ns;
    if (set_ns == c->set_ns)
        return;
    c->set_ns = set_ns;
    bundlings_drop(m, &c->hand);
    start(m->layout_jobs->reconciler, c, c->hand.run, c->hand.dir);
}

void cooling_tend(struct metaserver *m, struct cooling *c)
{
    follow_rule(m, c);
    bundlings_tend(m, &c->hand);
}

struct intake {
    struct metaserver *m;
    struct bundlings *hand;
};

/* Called with the verdict on each chunk of the worklist. In the states from COLD_DUE on, the chunk
 * does not meet its rule; only in COLD_DUE can the job change that. Returns false to pause the
 * scan. */
static bool take_chunk(void *arg, const struct verdict *v)
{
    const struct intake *in = arg;
    if (v->rule.dir != in->hand->dir || v->state < COLD_DUE)
        return true;
    if (v->moves && v->state == COLD_DUE)
        bundlings_add(in->m, in->hand, bundling_order_of(v));
    else
        in->hand->refused++;
    return bundlings_have_room(in->m, in->hand);
}

static void take_work(struct metaserver *m, struct cooling *c)
{
    struct layout_job_run *run = c->hand.run;
    reconciler_get_work(m->layout_jobs->reconciler, c->hand.dir, &c->work);
    run->left = (struct layout_job_left){c->work.due.chunks, c->work.due.chunks, c->work.due.bytes};
    run->is_counted = true;
    c->phase = COOLING_SCANNING;
}

static void take_chunks(struct metaserver *m, struct cooling *c)
{
    struct policy_context context = reconciler_context(m, LOOKS_MAX);
    if (worklist_scan(&c->work, &context, take_chunk, &(struct intake){m, &c->hand}))
        c->phase = COOLING_ENDING;
    policy_context_release(&context);
}

/* True if an operator has started a job for the same rule. */
static bool is_superseded(const struct metaserver *m, const struct cooling *c)
{
    unsigned count;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (const struct job *j = jobs; j < jobs + count; j++)
        if (job_is_running(j) && j->kind == JOB_COPIES && j->number > c->hand.run->job &&
            j->of_copies.inode == c->hand.dir && j->of_copies.goal != GOAL_LAYOUT &&
            j->of_copies.goal != GOAL_RECONCILE)
            return true;
    return false;
}

bool cooling_go_on(struct metaserver *m, struct cooling *c, struct msg_job_end *end)
{
    follow_rule(m, c);
    if (c->phase == COOLING_WAITING && reconciler_passed(m->layout_jobs->reconciler) >= c->pass)
        take_work(m, c);
    if (c->phase == COOLING_SCANNING && c->hand.run->is_running && bundlings_have_room(m, &c->hand))
        take_chunks(m, c);
    if (c->phase == COOLING_ENDING)
        bundlings_close(m, &c->hand);
    end->refused = c->hand.refused;
    end->lost = c->hand.lost;
    bool is_done = c->phase == COOLING_ENDING && list_empty(&c->hand.all);
    return is_done || c->hand.is_stuck || is_superseded(m, c);
}

uint32_t cooling_count(const struct metaserver *m, const struct cooling *c,
                       uint32_t blocked[JOB_REASONS_END])
{
    return bundlings_count(m, &c->hand, blocked);
}

/* A job that applies one cold rule (docs/internals/cold.md, "The reconciler"). It gets files from
 * the reconciler's passes in the order of their inodes, and starts a conversion for each chunk that
 * has an action. It visits each file once, so it ends although new files keep coming. It counts
 * what it has to leave, for the command's exit code. */
#include "metaserver/jobs/cooling.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/jobs/bundling.h"
#include "metaserver/jobs/conversion.h"
#include "metaserver/jobs/reconciler.h"

enum { LOOKS_MAX = 4000 }; /* in one tick */

struct cooling {
    struct conversions hand;
    struct bundlings small;
    struct feed feed;
    size_t feed_at;  /* the byte of the next file in it */
    uint32_t index;  /* the next chunk of that file */
    bool is_counted; /* the run has the figures of this feed */
    int64_t set_ns;  /* of the rule that it applies */
};

static void ask_for_files(struct reconciler *r, struct cooling *c)
{
    reconciler_fill(r, &c->feed);
    c->feed_at = c->index = 0;
    c->is_counted = false;
}

struct cooling *cooling_create(struct reconciler *r, struct layout_job_run *run,
                               const struct job *job)
{
    struct cooling *c = xcalloc(1, sizeof *c);
    conversions_init(&c->hand, run, job->of_copies.inode, &c->small);
    c->small = (struct bundlings){.run = run, .dir = job->of_copies.inode};
    bundlings_init(&c->small);
    c->feed.dir = job->of_copies.inode;
    list_init(&c->feed.node);
    ask_for_files(r, c);
    return c;
}

void cooling_destroy(struct metaserver *m, struct cooling *take_cooling)
{
    if (!take_cooling)
        return;
    conversions_drop(m, &take_cooling->hand);
    bundlings_drop(m, &take_cooling->small);
    reconciler_leave(&take_cooling->feed);
    free(take_cooling);
}

/* A command that sets the rule again joins the running job, which then starts over. E25: while the
 * rule had another code, the inventory may have called the parts of its tries dead. */
static void follow_rule(struct metaserver *m, struct cooling *c)
{
    int64_t set_ns = fs_cold_rule_at(meta_view(m), c->feed.dir).set_ns;
    if (set_ns == c->set_ns)
        return;
    c->set_ns = set_ns;
    conversions_drop(m, &c->hand);
    bundlings_drop(m, &c->small);
    c->small.refused = 0;
    conversions_init(&c->hand, c->hand.run, c->feed.dir, &c->small);
    c->feed.last = 0;
    ask_for_files(m->layout_jobs->reconciler, c);
}

void cooling_tend(struct metaserver *m, struct cooling *c)
{
    follow_rule(m, c);
    conversions_tend(m, &c->hand);
    bundlings_tend(m, &c->small);
}

struct intake {
    struct metaserver *m;
    struct conversions *hand;
};

static bool take_chunk(void *arg, const struct verdict *v)
{
    const struct intake *in = arg;
    if (v->rule.dir != in->hand->dir)
        return true;
    if (v->action == POLICY_PACK)
        bundlings_add_due(in->m, in->hand->small, v);
    else if (v->action != POLICY_NOTHING)
        conversions_add(in->m, in->hand, v);
    else
        in->hand->refused += v->state >= COLD_DUE;
    return in->hand->count < CONVERSIONS_MAX;
}

static void take_files(struct metaserver *m, struct cooling *c)
{
    struct policy_context context = reconciler_context(m, LOOKS_MAX);
    struct bytes *overlong = &c->small.overlong;
    while (overlong->size > 0 && c->hand.count < CONVERSIONS_MAX) {
        struct verdict v;
        overlong->size -= sizeof(uint64_t);
        if (policy_judge(&context, load_u64(overlong->data + overlong->size), 0, &v))
            (void)take_chunk(&(struct intake){m, &c->hand}, &v);
    }
    while (c->feed_at < c->feed.files.size && c->hand.count < CONVERSIONS_MAX &&
           context.looks > 0 && bundlings_have_room(m, &c->small)) {
        uint64_t inode;
        memcpy(&inode, c->feed.files.data + c->feed_at, sizeof inode);
        if (!policy_visit(&context, inode, &c->index, take_chunk, &(struct intake){m, &c->hand}))
            continue;
        c->feed_at += sizeof inode;
        c->index = 0;
    }
    policy_context_release(&context);
    if (c->feed_at == c->feed.files.size)
        bundlings_close(m, &c->small);
}

/* True if an operator has started a job for the same rule. */
static bool is_superseded(const struct metaserver *m, const struct cooling *c)
{
    unsigned count;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (const struct job *j = jobs; j < jobs + count; j++)
        if (job_is_running(j) && j->kind == JOB_COPIES && j->number > c->hand.run->job &&
            j->of_copies.inode == c->feed.dir && j->of_copies.goal != GOAL_LAYOUT &&
            j->of_copies.goal != GOAL_RECONCILE)
            return true;
    return false;
}

bool cooling_go_on(struct metaserver *m, struct cooling *c, struct msg_job_end *end)
{
    struct layout_job_run *run = c->hand.run;
    follow_rule(m, c);
    if (c->feed.state == FEED_READY && !c->is_counted) {
        const struct rec_cold_total *due = &c->feed.due;
        run->left = (struct layout_job_left){due->chunks, due->chunks, due->bytes};
        run->is_counted = c->is_counted = true;
    }
    if (c->feed.state == FEED_READY && run->is_running)
        take_files(m, c);
    bool is_used_up = c->feed.state == FEED_READY && c->feed_at == c->feed.files.size &&
                      c->hand.count == 0 && list_empty(&c->small.all) &&
                      c->small.overlong.size == 0;
    if (is_used_up && c->feed.has_more) {
        ask_for_files(m->layout_jobs->reconciler, c);
        return false;
    }
    end->refused = c->hand.refused + c->small.refused;
    end->lost = c->hand.lost;
    return is_used_up || c->hand.is_stuck || is_superseded(m, c);
}

uint32_t cooling_count(const struct metaserver *m, const struct cooling *c,
                       uint32_t blocked[JOB_REASONS_END])
{
    return conversions_count(m, &c->hand, blocked) + bundlings_count(m, &c->small, blocked);
}

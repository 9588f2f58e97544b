/* The commands that start, change and end jobs (job.h). The leader checks whether a job can succeed
 * before it proposes. The checks here must hold even if its knowledge was stale.
 *
 * A job is a drain of targets, or a JOB_COPIES, which changes the layouts in a tree. A start has
 * one of three results:
 * - The same job runs already. It only takes the new rate, so the command can be repeated.
 * - The start is refused: one of its targets is being drained, a running job is *at odds* with it
 *   because that wants another layout for the same files, or too many jobs run.
 * - A new job begins. A drain marks its targets as draining, and a JOB_COPIES changes its top
 *   directory. */
#include "metaserver/fs/state.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/level.h"
#include "metaserver/fs/places/cold.h"

#include "common/base/banned.h"

static int compare_ids(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return x < y ? -1 : x > y;
}

/* Reads the request's targets into `ret`, sorted and without duplicates. */
static int read_targets(const struct op *o, const struct msg_job_start *m, struct job *ret)
{
    struct rec_target_ref ref;
    struct slice cursor = m->targets.raw;
    unsigned count = 0, kept = 0;
    if (m->targets.count == 0 || m->targets.count > JOB_TARGETS_MAX)
        return -ERR_INVALID;
    while (rec_target_ref_next(&cursor, &ref)) {
        if (!target_known(o->fs, ref.target))
            return -ERR_NO_ENTRY;
        ret->targets[count++] = ref.target;
    }
    qsort(ret->targets, count, sizeof ret->targets[0], compare_ids);
    for (unsigned i = 0; i < count; i++)
        if (i == 0 || ret->targets[i] != ret->targets[i - 1])
            ret->targets[kept++] = ret->targets[i];
    for (unsigned i = kept; i < count; i++)
        ret->targets[i] = 0;
    ret->target_count = kept;
    return 0;
}

static bool same_targets(const struct job *a, const struct job *b)
{
    return a->target_count == b->target_count &&
           memcmp(a->targets, b->targets, a->target_count * sizeof a->targets[0]) == 0;
}

/* Whether `above` is `inode`, or a directory above it. Only directories know what is above them. */
static bool is_within(struct fs_view *v, uint64_t inode, uint64_t above)
{
    struct inode i;
    while (inode != above) {
        if (inode == ROOT_INODE || inode_get(v, inode, &i) != 0 || !S_ISDIR(i.mode))
            return false;
        inode = i.parent;
    }
    return true;
}

static bool contradict(struct layout_request a, struct layout_request b)
{
    return (a.copies && b.copies && a.copies != b.copies) ||
           (a.disks && b.disks && a.disks != b.disks);
}

static bool are_at_odds(struct fs_view *v, const struct job_copies *a, const struct job_copies *b)
{
    if (!contradict(a->request, b->request) || (a->uid != 0 && b->uid != 0 && a->uid != b->uid))
        return false; /* jobs of different users change different inodes */
    return a->inode == b->inode || (a->is_recursive && is_within(v, b->inode, a->inode)) ||
           (b->is_recursive && is_within(v, a->inode, b->inode));
}

const struct job *fs_job_at_odds(const struct fs *fs, struct fs_view *view,
                                 const struct job_copies *wanted)
{
    for (unsigned i = 0; i < fs->jobs.count; i++) {
        const struct job *j = &fs->jobs.list[i];
        if (job_is_running(j) && j->kind == JOB_COPIES && are_at_odds(view, &j->of_copies, wanted))
            return j;
    }
    return NULL;
}

/* Such a job stays out of the directories whose rule names a code. */
const struct job *fs_job_warming(const struct fs *fs, struct fs_view *view, uint64_t dir)
{
    if (fs_cold_rule_of(view, dir).layout != 0)
        return NULL;
    for (unsigned i = 0; i < fs->jobs.count; i++) {
        const struct job *j = &fs->jobs.list[i];
        if (job_is_running(j) && j->kind == JOB_COPIES && j->of_copies.goal == GOAL_WARM &&
            is_within(view, dir, j->of_copies.inode))
            return j;
    }
    return NULL;
}

static bool are_same(const struct job *a, const struct job *b)
{
    const struct job_copies *x = &a->of_copies, *y = &b->of_copies;
    return a->kind == b->kind && same_targets(a, b) && x->inode == y->inode &&
           x->request.copies == y->request.copies && x->request.disks == y->request.disks &&
           x->goal == y->goal && x->is_recursive == y->is_recursive && x->uid == y->uid;
}

/* True if another job may start. Root has a limit of its own, so users cannot block it. A user must
 * have fewer jobs than there are free places, so that some stay for other users. */
static bool has_place(const struct fs *fs, const struct job *wanted)
{
    unsigned admins = 0, users = 0, own = 0;
    for (unsigned i = 0; i < fs->jobs.count; i++) {
        const struct job *j = &fs->jobs.list[i];
        if (!job_is_running(j))
            continue;
        admins += j->of_copies.uid == 0; /* drains have uid 0, too */
        users += j->of_copies.uid != 0;
        own += j->of_copies.uid == wanted->of_copies.uid;
    }
    return wanted->of_copies.uid == 0 ? admins < JOBS_OF_ADMIN_MAX
                                      : users + own < JOBS_OF_USERS_MAX;
}

/* -ERR_EXISTS: exactly this runs already, as *ret_number. */
static int check_running(const struct fs *fs, struct fs_view *v, const struct job *wanted,
                         uint32_t *ret_number)
{
    for (unsigned i = 0; i < fs->jobs.count; i++) {
        const struct job *j = &fs->jobs.list[i];
        if (job_is_running(j) && are_same(j, wanted)) {
            *ret_number = j->number;
            return -ERR_EXISTS;
        }
    }
    for (unsigned i = 0; i < wanted->target_count; i++)
        if (fs_job_draining(fs, wanted->targets[i]))
            return -ERR_REFUSED;
    if (wanted->kind == JOB_COPIES && fs_job_at_odds(fs, v, &wanted->of_copies))
        return -ERR_REFUSED;
    return has_place(fs, wanted) ? 0 : -ERR_LIMIT;
}

static int reply_start(struct op *o, uint32_t number, bool is_new)
{
    encode_job_start_r(o->reply, &(struct msg_job_start_r){.job = number, .is_new = is_new});
    return 0;
}

/* The rate 0 keeps the job's limit, because that is what a caller sends who names no rate. */
static int start_again(struct op *o, uint32_t number, uint64_t rate_max)
{
    struct job *j = job_of(o->fs, number);
    bool is_named = rate_max != 0 || job_cools(j); /* a rule comes with all its options */
    if (is_named && rate_max != j->rate_max) {
        j->rate_max = rate_max;
        job_put(o->fs, j);
    }
    return reply_start(o, number, false);
}

int op_job_start(struct op *o, const struct msg_job_start *m)
{
    struct job wanted = {.kind = (enum job_kind)m->kind, .rate_max = m->rate_max};
    uint32_t number = 0;
    if (m->kind != JOB_DRAIN && m->kind != JOB_COPIES)
        return -ERR_INVALID;
    if (m->by.size >= JOB_TEXT_MAX)
        return -ERR_NAME_TOO_LONG;
    if (memchr(m->by.data, 0, m->by.size))
        return -ERR_INVALID; /* the row could not be read back */
    int status =
        m->kind == JOB_COPIES ? job_read_copies(o, m, &wanted) : read_targets(o, m, &wanted);
    if (status == 0)
        status = check_running(o->fs, o->view, &wanted, &number);
    if ((status == 0 || status == -ERR_EXISTS) && !o->check_only)
        job_set_rule(o, m);
    if (status == -ERR_EXISTS)
        return o->check_only ? 0 : start_again(o, number, wanted.rate_max);
    if (status || o->check_only)
        return status;
    struct job *j = job_append(o->fs);
    wanted.number = j->number;
    wanted.state = JOB_RUNNING;
    wanted.started_ns = o->now_ns;
    for (unsigned i = 0; i < wanted.target_count; i++)
        if (target_known(o->fs, wanted.targets[i])->admin == TARGET_DRAINING)
            wanted.drained_before |= UINT64_C(1) << i;
    memcpy(wanted.by, m->by.data, m->by.size);
    *j = wanted;
    job_put(o->fs, j);
    if (j->kind == JOB_COPIES)
        job_begin_copies(o, &j->of_copies);
    else
        admin_set(o, j->targets, j->target_count, TARGET_DRAINING);
    return reply_start(o, j->number, true);
}

/* Ends the job. The targets of a drain become active again, except those that were draining before
 * it. What was moved stays where it is, and the planner cancels the moves that are under way. */
static void cancel(struct op *o, struct job *j)
{
    uint32_t active[JOB_TARGETS_MAX];
    unsigned count = 0;
    struct job cancelled = *j; /* job_finish may drop an older one and move the list */
    job_finish(o->fs, j, JOB_CANCELLED, o->now_ns);
    for (unsigned i = 0; i < cancelled.target_count; i++) {
        const struct target *t = target_known(o->fs, cancelled.targets[i]);
        bool is_kept_empty = (cancelled.drained_before & UINT64_C(1) << i) != 0;
        if (t && t->admin == TARGET_DRAINING && !is_kept_empty && !fs_job_draining(o->fs, t->id))
            active[count++] = t->id;
    }
    admin_set(o, active, count, TARGET_ACTIVE);
}

int op_job_set(struct op *o, const struct msg_job_set *m)
{
    struct job *j = job_of(o->fs, m->job);
    if (m->action < JOB_RATE || m->action > JOB_CANCEL)
        return -ERR_INVALID;
    if (!j)
        return -ERR_NO_ENTRY;
    if (j->state == JOB_CANCELLED && m->action == JOB_CANCEL)
        return reply_done(o);
    if (!job_is_running(j))
        return -ERR_REFUSED;
    if (o->check_only)
        return 0;
    struct job before = *j;
    switch ((enum job_action)m->action) {
    case JOB_RATE:
        j->rate_max = m->rate_max;
        break;
    case JOB_PAUSE:
        j->state = JOB_PAUSED;
        break;
    case JOB_RESUME:
        j->state = JOB_RUNNING;
        break;
    case JOB_CANCEL:
        cancel(o, j);
        return reply_done(o);
    }
    if (j->rate_max != before.rate_max || j->state != before.state)
        job_put(o->fs, j);
    return reply_done(o);
}

/* Checks a drain again: since the leader looked, a slot may have come back, or its replacement may
 * have died. The operator could then remove the last good copy (D18). A repeat changes nothing. */
int op_job_end(struct op *o, const struct msg_job_end *m)
{
    struct job *j = job_of(o->fs, m->job);
    if (!j)
        return -ERR_NO_ENTRY;
    if (!job_is_running(j))
        return reply_done(o);
    if (j->kind == JOB_DRAIN && !fs_job_is_empty(o->fs, j))
        return -ERR_REFUSED;
    if (o->check_only)
        return 0;
    if (j->kind == JOB_COPIES) {
        j->of_copies.refused = m->refused;
        j->of_copies.lost = m->lost;
    }
    job_finish(o->fs, j, JOB_DONE, o->now_ns);
    return reply_done(o);
}

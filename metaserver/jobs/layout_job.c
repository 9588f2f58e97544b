/* Runs the layout jobs at the leader (layout_job.h). Each job in the replicated state gets a *run*,
 * which walks the job's tree a few thousand names at a time. The walk hands each file with chunks
 * to layout_job_file.c. Directories and files without chunks need no copy, so one log entry changes
 * many of them. A job that cools gets its files from the reconciler instead (cooling.c).
 *
 * Users create, write and move files during the walk, so one walk proves nothing. A job ends only
 * after a whole walk has found nothing to do, and was not disturbed by a moved directory. Files
 * with lost bytes are given up, and counted in the job's result.
 *
 * That rule also covers a change of leader. Only the job and its finished files are in the state.
 * The new leader walks from the top, and skips what has its layout already.
 *
 * Invariants (layout_job_assert.c checks the counters behind them):
 * - A file is in the hand of at most one run, even if the trees of two jobs overlap.
 * - A run ends its job only when each file in its hand is given up.
 * - The batch of changes belongs to one run, and does not change while it is proposed. Each file in
 *   it is pinned, because a mount may have written chunks that it has not committed yet.
 *
 * A file is *in hand* while it has a `struct moving`: its chunks are being copied, or it waits for
 * another try. A second walk, the *count*, runs ahead of the first, and only adds up the work for
 * the progress report.
 *
 * The tick and the heartbeats of this file also drive the reconciler and the packer, because all
 * three share the copy tasks. */
#include "metaserver/mover/mover.h"
#include "metaserver/jobs/layout_job.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/cluster/summary.h"
#include "metaserver/mover/cooling.h"
#include "metaserver/jobs/layout_job_file.h"
#include "metaserver/mover/packer.h"
#include "metaserver/mover/reconciler.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/targets/last_figures.h"

enum {
    LOOKS_MAX = 2000,   /* names in one tick: a few ms of the loop */
    FILES_MAX = 1024,   /* files that one job copies at a time */
    WAITING_MAX = 4096, /* waiting files; more are left to a later walk */
    WALK_PAUSE_MS = 10000,
    LOST_PAUSE_MS = 30000,
};

static void on_soon(void *arg);

struct layout_jobs *layout_job_create(struct metaserver *m)
{
    struct layout_jobs *c = xcalloc(1, sizeof *c);
    map_init(&c->by_inode, random_u64());
    c->reconciler = reconciler_create();
    c->packer = packer_create();
    map_init(&c->bundlings, 0);
    map_init(&c->overlong, 0);
    map_init(&c->tasks.copiers, random_u64());
    for (unsigned i = 0; i < MOVING_LISTS; i++)
        list_init(&c->files[i]);
    loop_timer_init(&c->soon, m->loop, on_soon, m);
    return c;
}

/* ---- inodes that change without copying ---- */

static void clear_changes(struct metaserver *m, struct inode_changes *ch)
{
    for (unsigned i = 0; i < ch->count; i++)
        if (ch->is_pinned[i] && layout_job_is_of_this_term(m, ch->term))
            delegs_unpin(m, ch->inodes[i].inode);
    ch->count = ch->files = 0;
}

static void on_changed(struct metaserver *m, void *arg, int status)
{
    struct inode_changes *ch = arg;
    ch->is_proposed = false;
    if (status == 0)
        layout_job_less_left(ch->run, &(struct layout_job_left){.files = ch->files});
    clear_changes(m, ch);
}

static void propose_changes(struct metaserver *m)
{
    struct inode_changes *ch = &m->layout_jobs->changes;
    if (ch->count == 0 || ch->is_proposed)
        return;
    ch->is_proposed = true;
    changes_propose(m,
                    MESSAGE(layout_job_change, .job = ch->run->job,
                            .inodes = {.count = ch->count, .items = ch->inodes}),
                    on_changed, ch);
}

/* True if the run may add an inode to the batch. All runs share one batch, one run at a time. */
static bool may_change(const struct layout_jobs *c, const struct layout_job_run *run)
{
    const struct inode_changes *ch = &c->changes;
    return !ch->is_proposed &&
           (ch->count == 0 || (ch->run == run && ch->count < COPIES_CHANGES_MAX));
}

static void add_change(struct metaserver *m, struct layout_job_run *run,
                       const struct layout_job_item *item)
{
    struct inode_changes *ch = &m->layout_jobs->changes;
    bool is_file = S_ISREG(item->attr.mode);
    CHECK(may_change(m->layout_jobs, run));
    ch->run = run;
    ch->term = m->leader_term;
    ch->is_pinned[ch->count] = is_file;
    ch->inodes[ch->count++] = (struct rec_inode_ref){.inode = item->attr.inode};
    ch->files += is_file;
}

/* ---- walks ---- */

/* Starts on an inode that needs the change: adds it to the batch, begins its copy, or lets it wait
 * for its pin. `f` is NULL if the file is not in hand yet. */
static void take_item(struct metaserver *m, struct layout_job_run *run, struct moving *f,
                      const struct layout_job_item *item)
{
    struct layout_jobs *c = m->layout_jobs;
    bool copies_chunks = item->chunk_total > 0;
    /* An inode deep in the tree may get another layout than the top, which may need more disks than
     * there are. */
    int status =
        targets_suffice(m, layout_request_apply(run->walk.wanted.request, item->attr.layout), NULL);
    /* A private inode must wait until its mount has returned it. Otherwise the whole batch would
     * wait for that mount, and keep its files pinned. */
    if (status == 0 && private_puts_off_job(m, item->attr.inode))
        status = -ERR_BUSY;
    if (status == 0 && S_ISREG(item->attr.mode))
        status = delegs_pin(m, item->attr.inode);
    if (!copies_chunks && status == 0) {
        if (f)
            moving_drop(m, f);
        add_change(m, run, item);
        return;
    }
    if (!f && status != 0 && c->waiting >= WAITING_MAX + c->lost) {
        run->is_passed_over = true;
        return;
    }
    if (!f)
        f = moving_add(c, run, item->attr.inode);
    if (status != 0)
        moving_put_off(m, f, status);
    else
        moving_begin(m, f, item);
}

static bool has_room(const struct layout_jobs *c, const struct layout_job_run *run)
{
    return may_change(c, run) && run->copying < FILES_MAX;
}

/* Retries a waiting file whose time has come. */
static void try_again(struct metaserver *m, struct moving *f)
{
    struct layout_jobs *c = m->layout_jobs;
    struct layout_job_run *run = &c->runs[f->run];
    struct layout_job_item item;
    if (!run->is_running || !has_room(c, run))
        return;
    int status = layout_job_look(meta_view(m), f->inode, &item);
    if (status != 0) {
        moving_put_off(m, f, status);
    } else if (!layout_job_is_needed(meta_view(m), &run->walk.wanted, f->inode, item.attr.layout) ||
               layout_job_would_warm(meta_view(m), &run->walk.wanted, f->inode)) {
        moving_drop(m, f);
    } else {
        moving_insist(m, f, &item);
        take_item(m, run, f, &item);
    }
}

/* Advances the files in hand: puts off those that have lost a copier or their pin, retries those
 * that are due, and ends those that are copied. */
static void tend_files(struct metaserver *m)
{
    struct layout_jobs *c = m->layout_jobs;
    uint64_t now = loop_now_ms(), lost;
    while ((lost = copy_tasks_find_lost(&c->tasks, fs_shard_table(m->fs))) != 0)
        if (!bundling_on_lost_task(m, lost))
            moving_put_off(m, map_get(&c->by_inode, lost), -ERR_UNAVAILABLE);
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
        if (c->runs[i].cooling)
            cooling_tend(m, c->runs[i].cooling);
    packer_tend(m);
    /* The hungry files are those with chunks that have no task yet. A lost pin means that a client
     * wants to write. */
    LIST_EACH_OF(struct moving, f, &c->files[MOVING_HUNGRY], node) {
        if (!delegs_is_pin_kept(m, f->inode))
            moving_put_off(m, f, -ERR_FILE_OPEN);
    }
    LIST_EACH_OF(struct moving, f, &c->files[MOVING_ALL_ELSE], node) {
        if (f->state == MOVING_WAITING && now >= f->due_ms)
            try_again(m, f);
        else if (f->state == MOVING_COPYING && !delegs_is_pin_kept(m, f->inode))
            moving_put_off(m, f, -ERR_FILE_OPEN);
        else if (f->state == MOVING_COPYING && f->copied == f->given && now >= f->due_ms)
            moving_end(m, f);
    }
    if (now < c->look_at_lost_ms)
        return;
    c->look_at_lost_ms = now + LOST_PAUSE_MS;
    LIST_EACH_OF(struct moving, f, &c->files[MOVING_LOST], node) {
        if (now >= f->due_ms)
            try_again(m, f);
    }
}

static void continue_count(struct metaserver *m, struct layout_job_run *run, unsigned looks)
{
    struct layout_job_item item;
    if (run->count.is_over)
        return;
    while (!run->count.is_over && looks > 0) {
        if (layout_job_walk_next(&run->count, meta_view(m), &looks, &item) <= 0)
            continue;
        run->counted.files += S_ISREG(item.attr.mode);
        run->counted.chunks += item.chunk_total;
        run->counted.bytes += fs_copied_bytes(item.attr.size, item.chunk_total);
    }
    if (run->count.is_over) {
        run->left = run->counted;
        run->is_counted = true;
    }
}

/* True if this run has given up this version of the file. Another run's failure does not count,
 * because a server may have returned with the lost bytes since. */
static bool has_given_up(const struct layout_jobs *c, const struct layout_job_run *run,
                         const struct moving *f, const struct layout_job_item *item)
{
    return f && f->given_up.data_version == item->attr.data_version &&
           (f->given_up.runs & UINT64_C(1) << (run - c->runs)) != 0;
}

/* Starts afresh on a file that is already in hand: another run has given it up or is paused, or
 * this run gave it up and it was written since. `given_up` is kept, so that no run tries it
 * twice. */
static void take_over(struct metaserver *m, struct layout_job_run *run, struct moving *f,
                      const struct layout_job_item *item)
{
    struct given_up given_up = f->given_up;
    moving_drop(m, f);
    take_item(m, run, NULL, item);
    f = map_get(&m->layout_jobs->by_inode, item->attr.inode);
    if (f)
        f->given_up = given_up;
}

/* Looks at up to `looks` names, and starts on each inode that needs the change. A file that another
 * running job has in hand is passed over. */
static void continue_walk(struct metaserver *m, struct layout_job_run *run, unsigned looks)
{
    struct layout_job_item item;
    while (!run->walk.is_over && looks > 0 && has_room(m->layout_jobs, run)) {
        if (layout_job_walk_next(&run->walk, meta_view(m), &looks, &item) <= 0)
            continue;
        struct moving *f = map_get(&m->layout_jobs->by_inode, item.attr.inode);
        bool is_ours = f && &m->layout_jobs->runs[f->run] == run;
        if (has_given_up(m->layout_jobs, run, f, &item)) {
            run->lost_seen++;
            continue;
        }
        run->has_found = true;
        if (!f) {
            take_item(m, run, NULL, &item);
        } else if (moving_is_lost(f) || (!is_ours && !m->layout_jobs->runs[f->run].is_running)) {
            take_over(m, run, f, &item);
        } else if (!is_ours) {
            run->others++;
            run->is_passed_over = true;
        }
    }
}

static void begin_walk(struct layout_job_run *run)
{
    struct job_copies wanted = run->walk.wanted;
    layout_job_walk_begin(&run->walk, &wanted);
    layout_job_walk_begin(&run->count, &wanted);
    run->has_found = run->is_passed_over = false;
    run->others = run->lost_seen = 0;
    run->counted = (struct layout_job_left){0, 0, 0};
    run->again_ms = loop_now_ms() + WALK_PAUSE_MS;
}

/* ---- the end of a job ---- */

static void on_job_ended(struct metaserver *m, void *arg, int status)
{
    (void)m, (void)status; /* refused or lost: the next tick asks again */
    struct layout_job_run *run = arg;
    run->is_ending = false;
}

static void end_job(struct metaserver *m, struct layout_job_run *run, const struct msg_job_end *end)
{
    const struct job *j = fs_job(m->fs, run->job);
    if (run->is_ending)
        return;
    log_info("job.end", "job=%u files=%u bytes=%llu refused=%llu lost=%llu: finished", run->job,
             j->slots_done, (unsigned long long)j->bytes_done, (unsigned long long)end->refused,
             (unsigned long long)end->lost);
    run->is_ending = true;
    changes_propose(m, MESSAGE_OF(job_end, end), on_job_ended, run);
}

static void continue_cooling(struct metaserver *m, struct layout_job_run *run)
{
    struct msg_job_end end = {.job = run->job};
    if (cooling_go_on(m, run->cooling, &end) && run->is_running)
        end_job(m, run, &end);
}

/* Continues both walks. When the walk is over and its work is done, begins another walk, or ends
 * the job if this one has found nothing. */
static void continue_run(struct metaserver *m, struct layout_job_run *run, unsigned looks)
{
    const struct layout_jobs *c = m->layout_jobs;
    continue_count(m, run, looks); /* first, so that the count stays ahead of the walk */
    continue_walk(m, run, looks);
    if (!run->walk.is_over || (c->changes.count > 0 && c->changes.run == run))
        return;
    /* If the walk has passed over a file, the next one begins after a pause. Otherwise wait until
     * each file in hand is finished or given up. */
    if (run->is_passed_over ? loop_now_ms() < run->again_ms : run->in_hand > run->lost)
        return;
    if (run->has_found || run->walk.is_disturbed) {
        begin_walk(run);
        return;
    }
    CHECK(run->in_hand == run->lost);
    end_job(m, run,
            &(struct msg_job_end){
                .job = run->job, .refused = run->walk.refused, .lost = run->lost_seen});
}

/* ---- jobs ---- */

static void end_run(struct metaserver *m, struct layout_job_run *run)
{
    struct layout_jobs *c = m->layout_jobs;
    unsigned number = (unsigned)(run - c->runs);
    for (unsigned i = 0; i < MOVING_LISTS; i++)
        LIST_EACH_OF(struct moving, f, &c->files[i], node) {
            f->given_up.runs &= ~(UINT64_C(1) << number); /* a later run reuses this bit */
            if (f->run == number)
                moving_drop(m, f);
        }
    if (c->changes.run == run && !c->changes.is_proposed)
        clear_changes(m, &c->changes);
    cooling_destroy(m, run->cooling);
    (void)reconciler_wake(c->reconciler);
    layout_job_walk_release(&run->walk);
    layout_job_walk_release(&run->count);
    *run = (struct layout_job_run){.job = 0, .is_ending = run->is_ending};
}

static struct layout_job_run *run_of(const struct layout_jobs *c, uint32_t job)
{
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
        if (job != 0 && c->runs[i].job == job)
            return (struct layout_job_run *)(uintptr_t)&c->runs[i];
    return NULL;
}

static void begin_run(struct layout_jobs *c, const struct job *j)
{
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        struct layout_job_run *run = &c->runs[i];
        if (run->job != 0 || run->is_ending)
            continue;
        run->job = j->number;
        run->walk.wanted = j->of_copies;
        if (job_cools(j))
            run->cooling = cooling_create(c->reconciler, run, j);
        else
            begin_walk(run);
        return;
    }
}

static void look_at_jobs(struct metaserver *m)
{
    struct layout_jobs *c = m->layout_jobs;
    unsigned count;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        const struct job *j = c->runs[i].job ? fs_job(m->fs, c->runs[i].job) : NULL;
        if (c->runs[i].job && (!j || !job_is_running(j)))
            end_run(m, &c->runs[i]);
    }
    c->running = 0;
    for (unsigned i = 0; i < count; i++) {
        if (jobs[i].kind != JOB_COPIES || !job_is_running(&jobs[i]))
            continue;
        if (!run_of(c, jobs[i].number))
            begin_run(c, &jobs[i]);
        struct layout_job_run *run = run_of(c, jobs[i].number);
        if (run)
            run->is_running = jobs[i].state == JOB_RUNNING;
        c->running += jobs[i].state == JOB_RUNNING;
    }
}

/* True if the state was rolled back, or the disks have had no chance to show that. A move that such
 * a state has unfinished may have ended in the lost history. Another try would give up its chunks,
 * which are the only ones now, and a recovery would not find them (D4).
 *
 * A disk that was away during the lost history shows nothing. So after a start of all metaservers,
 * the leader waits for the disks (rollback_wait.h). If their memory was reverted, too, nothing
 * tells that from an election. So each leader waits for half of the disks. One is enough after
 * down_out, because the others may be dead, and their removal may need a job. */
static bool may_be_rolled_back(struct metaserver *m)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    unsigned heard = 0;
    if (m->is_rolled_back || fs_is_rolled_back(m->fs, meta_view(m)))
        return true;
    if (!last_figures_has_met_all(m))
        return true;
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        heard += h && h->heard_ms != 0;
    }
    bool has_waited = loop_now_ms() >= m->leader_ready_ms + fs_config(m->fs, CONFIG_down_out);
    return 2 * heard < t->target_count && !(heard > 0 && has_waited);
}

/* False without free space, and until all writing clients outside exports have listed their open
 * files to a new leader. For clients in an export, delegs_pin waits file by file. */
static bool may_begin(struct metaserver *m)
{
    return space_refusal(m, false, MSG_meta_set_copies) == 0 &&
           !sessions_may_write_unreported(m, ROOT_INODE);
}

static void on_soon(void *arg)
{
    struct metaserver *m = arg;
    if (!meta_is_ready(m) || !may_begin(m) || may_be_rolled_back(m))
        return;
    tend_files(m);
    propose_changes(m);
    moving_feed(m);
}

void layout_job_tick(struct metaserver *m)
{
    struct layout_jobs *c = m->layout_jobs;
    look_at_jobs(m);
    if (!may_begin(m))
        return;
    if (may_be_rolled_back(m)) { /* counting changes nothing */
        for (struct layout_job_run *run = c->runs; run < c->runs + JOBS_RUNNING_MAX; run++)
            if (run->job && !run->cooling)
                continue_count(m, run, LOOKS_MAX / JOBS_RUNNING_MAX);
        return;
    }
    tend_files(m);
    reconciler_tick(m);
    packer_tick(m);
    c->turn++;
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        struct layout_job_run *run = &c->runs[(c->turn + i) % JOBS_RUNNING_MAX];
        if (run->cooling)
            continue_cooling(m, run);
        else if (run->job && run->is_running)
            continue_run(m, run, LOOKS_MAX / c->running + 1);
        else if (run->job) /* paused: the operator still wants to see what is left */
            continue_count(m, run, LOOKS_MAX / JOBS_RUNNING_MAX);
    }
    propose_changes(m);
    moving_feed(m);
}

void layout_job_start(struct metaserver *m)
{
    struct layout_jobs *c = m->layout_jobs;
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
        end_run(m, &c->runs[i]);
    packer_start(m);
    copy_tasks_begin(&c->tasks, m->leader_term);
    reconciler_start(c->reconciler);
}

void layout_job_destroy(struct metaserver *m)
{
    struct layout_jobs *c = m->layout_jobs;
    if (!c)
        return;
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
        end_run(m, &c->runs[i]);
    packer_destroy(m, c->packer);
    loop_timer_stop(&c->soon);
    copy_tasks_release(&c->tasks);
    map_release(&c->by_inode);
    map_release(&c->bundlings);
    map_release(&c->overlong);
    reconciler_destroy(c->reconciler);
    free(c);
}

/* ---- heartbeats ---- */

void layout_job_on_heartbeat(struct metaserver *m, const struct msg_heartbeat *ask)
{
    struct layout_jobs *c = m->layout_jobs;
    struct slice cursor = ask->copied.raw;
    struct rec_copy_result result;
    struct copy_task task;
    while (rec_copy_result_next(&cursor, &result)) {
        if (!copy_tasks_take(&c->tasks, ask->target, ask->incarnation, result.task, &task))
            continue; /* a repeated result, or the file was put off */
        if (!bundling_on_result(m, ask->target, &task, &result))
            moving_on_result(m, &task, &result);
    }
    if (ask->copied.count > 0) {
        moving_feed(m);
        layout_job_hurry(c);
    }
}

bool layout_job_any_running(const struct metaserver *m)
{
    return m->layout_jobs->running > 0 || packer_is_busy(m);
}

void layout_job_fill(struct metaserver *m, const struct msg_heartbeat *ask,
                     struct msg_heartbeat_r *r, struct rec_copy_task list[COPY_TASKS_MAX])
{
    const struct copier *copier =
        copy_tasks_of(&m->layout_jobs->tasks, ask->target, ask->incarnation);
    uint64_t rates[RUNS_END] = {[RUN_OF_PACKER] = fs_config(m->fs, CONFIG_background_bandwidth)};
    if (!copier)
        return;
    for (unsigned i = 0; i < copier->count; i++)
        list[i] = copier->tasks[i].ask;
    r->copies = (struct wire_list){.count = copier->count, .items = list};
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        const struct job *job = fs_job(m->fs, m->layout_jobs->runs[i].job);
        rates[i] = job ? job->rate_max : 0;
    }
    r->copy_rate = copy_tasks_rate(&m->layout_jobs->tasks, ask->target, rates);
}

/* ---- progress reports ---- */

void layout_job_info(const struct metaserver *m, uint32_t job, struct rec_job_info *ret)
{
    const struct layout_job_run *run = run_of(m->layout_jobs, job);
    ret->is_counting = !run || !run->is_counted;
    if (!run)
        return;
    ret->slots_left = run->left.files < UINT32_MAX ? (uint32_t)run->left.files : UINT32_MAX;
    ret->chunks_left = run->left.chunks;
    ret->bytes_left = run->left.bytes;
    if (run->cooling)
        ret->slots_moving = cooling_count(m, run->cooling, (uint32_t[JOB_REASONS_END]){0});
    for (unsigned i = 0; i < MOVING_LISTS; i++)
        LIST_EACH_OF(const struct moving, f, &m->layout_jobs->files[i], node) {
            ret->slots_moving += f->run == run - m->layout_jobs->runs && f->state != MOVING_WAITING;
        }
}

unsigned layout_job_blocked(const struct metaserver *m, uint32_t job, struct rec_job_blocked *rows,
                            unsigned count, uint32_t *ret_files)
{
    const struct layout_job_run *run = run_of(m->layout_jobs, job);
    uint32_t files[JOB_REASONS_END] = {0};
    for (unsigned i = 0; run && i < MOVING_LISTS; i++)
        LIST_EACH_OF(const struct moving, f, &m->layout_jobs->files[i], node) {
            files[f->reason] += f->run == run - m->layout_jobs->runs;
        }
    if (run)
        files[JOB_OTHER_JOB] = run->others;
    if (run && run->cooling)
        (void)cooling_count(m, run->cooling, files);
    if (run && !last_figures_has_met_all(m)) {
        struct rec_job_info info = {0};
        layout_job_info(m, job, &info);
        files[JOB_UNHEARD] = info.slots_left > 0 ? info.slots_left : 1;
    }
    /* Report a missing source only if a shard really is unavailable. A new table, a new epoch or a
     * timeout gives the same error with no server down. */
    if (files[JOB_NO_SOURCE] > 0 &&
        cluster_summarize(m->census, fs_shard_table(m->fs), fs_layouts_unused(m->fs)).unavailable ==
            0) {
        files[JOB_NO_REPLY] = files[JOB_NO_SOURCE];
        files[JOB_NO_SOURCE] = 0;
    }
    for (unsigned reason = 1; reason < JOB_REASONS_END; reason++) {
        if (files[reason] == 0)
            continue;
        rows[count++] =
            (struct rec_job_blocked){.job = job, .reason = (uint8_t)reason, .slots = files[reason]};
        *ret_files += files[reason];
    }
    return count;
}

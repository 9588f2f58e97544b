/* Makes one bundle (bundling.h). The steps:
 *
 * 1. GATHERING: its set adds members.
 * 2. SEALING: bundle_seal makes each member unchangeable. Busy files are left out.
 * 3. BEGINNING: bundle_begin reserves a number.
 * 4. READY: it waits for whole shards, and for its turn.
 * 5. WRITING, WRITTEN: one task writes its replicas. A cold single has none.
 * 6. ENCODING: for a code, a task at each member of the cold shard makes its part.
 * 7. COMMITTING: bundle_commit gives the members their places.
 *
 * The members keep their old copies until step 7 is applied, and that command checks all that the
 * data depends on. So any failure may abort the bundle, and return to step 3. Each try has a new
 * number, so no delete of an earlier one can meet it. A new leader continues nothing: its packer
 * aborts the drafts, and its next pass finds the chunks again.
 *
 * Invariants: a bundling is in layout_jobs.bundlings exactly while it has a number, and has tasks
 * only then. One with a pending command is not freed before that command's callback.
 *
 * A bundling belongs to a *set*, which is that of a cold rule's job (`set->run` is not NULL) or one
 * of the packer's. A job persists where the packer soon gives up. To *judge* a member is to ask
 * policy_judge what its chunk needs now; the answer is a *verdict*. The *form* of a bundle is its
 * layout, its code and its compression, and whether it is a single. */
#include "metaserver/mover/bundling.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/mover/job_rates.h"
#include "metaserver/mover/readiness.h"
#include "metaserver/mover/reconciler.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"

#include "common/base/banned.h"

enum {
    SEALS_MAX = 128, /* pending at a time, of one bundling */
    TRIES_MAX = 4,   /* but a job tries a single until it is stuck */
};

/* ---- life ---- */

static void enter_step(struct bundling *b, enum step step)
{
    b->step = step;
    b->reason = 0;
    b->since_ms = loop_now_ms();
}

static void forget_number(struct metaserver *m, struct bundling *b)
{
    copy_tasks_drop(&m->layout_jobs->tasks, b->number);
    CHECK(map_get(&m->layout_jobs->bundlings, b->number) == b);
    (void)map_remove(&m->layout_jobs->bundlings, b->number);
    b->number = 0;
}

/* Gives up the number and the tasks of the present try, and proposes bundle_abort. It proposes
 * nothing while a command is pending, because the abort could overtake a commit. The packer later
 * aborts a draft that is left over. */
static void abort_try(struct metaserver *m, struct bundling *b)
{
    uint64_t number = b->number;
    if (number == 0)
        return;
    forget_number(m, b);
    if (b->pending == 0 && meta_is_ready(m) && layout_job_is_of_this_term(m, b->term))
        changes_propose(m, MESSAGE(bundle_abort, .bundle = number), NULL, NULL);
}

static void release(struct bundling *take_b)
{
    CHECK(take_b->pending == 0 && take_b->number == 0);
    bytes_release(&take_b->plan);
    free(take_b);
}

void bundling_drop(struct metaserver *m, struct bundling *b)
{
    abort_try(m, b);
    bundlings_remove(b);
    if (b->pending == 0)
        release(b);
}

/* Call it first when a command has ended. False: `b` is dropped, and may be freed. */
static bool is_answered(struct metaserver *m, struct bundling *b)
{
    CHECK(b->pending > 0);
    b->pending--;
    bool is_alive = b->set != NULL;
    if (is_alive)
        layout_job_hurry(m->layout_jobs);
    else if (b->pending == 0)
        release(b);
    return is_alive;
}

static void propose(struct metaserver *m, struct bundling *b, struct wire_message command,
                    meta_command_fn *done, void *arg)
{
    b->pending++;
    changes_propose(m, command, done, arg);
}

/* Releases the context, and charges the set's budget for the rows that it has read. The context
 * began with 0 looks and has counted down, so its value is negative. */
static void end_judging(struct bundling *b, struct policy_context *context)
{
    b->set->looks += context->looks;
    policy_context_release(context);
}

/* Judges the member's slot. False if that has another chunk now. */
static bool judge(const struct member *x, struct policy_context *context, struct verdict *ret)
{
    return policy_judge(context, x->rec.inode, x->rec.id.index, ret) &&
           chunk_id_equal(&ret->chunk.id, &x->rec.id);
}

/* True if the job's rule still asks for this form of the chunk. */
static bool is_wanted(const struct member *x, struct policy_context *context, struct verdict *ret)
{
    const struct bundling *b = x->of;
    return judge(x, context, ret) && ret->moves && ret->state == COLD_DUE &&
           ret->rule.dir == b->set->dir && bundle_form_equal(&ret->form, &b->form);
}

/* True if the chunk must be added to the set again. Either it has turned out too long for a small
 * member, and needs a single. Or its move has revealed bytes behind the file's end, which a second
 * move trims; the leader cannot know the length of a loose chunk. */
static bool needs_second_move(const struct member *x, const struct verdict *v)
{
    const struct bundling *b = x->of;
    if (!v->moves || v->state != COLD_DUE)
        return false;
    if (v->form.is_single && !b->form.is_single)
        return true;
    return b->step == STEP_DONE && v->trimmed_length != 0 && x->trimmed_length == 0;
}

void bundling_finish(struct metaserver *m, struct bundling *b)
{
    struct bundlings *set = b->set;
    struct policy_context context = reconciler_context(m, 0);
    struct bundling_order *again = xcalloc(b->count, sizeof *again);
    unsigned again_count = 0;
    struct verdict v;
    for (const struct member *x = b->members; set->run && x < b->members + b->count; x++) {
        /* The states from COLD_DUE on are those in which the chunk does not meet its policy. */
        if (!judge(x, &context, &v) || v.rule.dir != set->dir || v.state < COLD_DUE)
            continue;
        if (needs_second_move(x, &v))
            again[again_count++] = bundling_order_of(&v);
        else
            set->refused++;
    }
    end_judging(b, &context);
    bundling_drop(m, b);
    for (unsigned i = 0; i < again_count; i++)
        bundlings_add(m, set, again[i]);
    free(again);
}

static enum job_reason reason_of_failure(int status)
{
    if (status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT)
        return JOB_LOST;
    if (status == -ERR_NO_SPACE)
        return JOB_NO_ROOM;
    return status == -ERR_NOT_SYNCED || status == -ERR_STALE ? JOB_REPAIR : JOB_NO_SOURCE;
}

/* Aborts the try, and returns to step 3 after a pause, or gives the bundling up. Each try of a
 * single reads another replica, so its member counts as damaged only after COPIES_MAX tries have
 * met lost bytes. May free `b`. */
static void try_failed(struct metaserver *m, struct bundling *b, int status)
{
    CHECK(b->pending == 0); /* or the abort could overtake a commit */
    log_info("bundle.failed", "bundle=%llu error=%s: its files stay as they are",
             (unsigned long long)b->number, err_name(status));
    abort_try(m, b);
    enter_step(b, STEP_BEGINNING);
    b->reason = (uint8_t)reason_of_failure(status);
    uint64_t pause_ms = (uint64_t)PAUSE_FIRST_MS << (b->tries < 8 ? b->tries : 8);
    b->due_ms = loop_now_ms() + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
    b->tries++;
    b->set->given_bytes = 0; /* or a chunk that keeps failing could use up the whole rate */
    if (b->form.is_single && b->reason == JOB_LOST && ++b->lost_tries == COPIES_MAX) {
        b->set->lost++;
        bundling_drop(m, b);
    } else if (b->tries == TRIES_MAX && !(b->form.is_single && b->set->run)) {
        bundling_finish(m, b);
    }
}

/* Records what blocks the bundling (0 = nothing), and pauses it. The packer gives up after
 * PACKER_MS. May free `b`. */
static void wait_for(struct metaserver *m, struct bundling *b, enum job_reason reason)
{
    b->reason = (uint8_t)reason;
    if (reason == 0)
        b->since_ms = loop_now_ms();
    else if (!b->set->run && loop_now_ms() >= b->since_ms + PACKER_MS)
        bundling_finish(m, b);
    else
        b->due_ms = loop_now_ms() + PAUSE_FIRST_MS;
}

/* ---- 2. sealing ---- */

static bool has_sealed_too_long(const struct bundling *b)
{
    return b->set && loop_now_ms() >= b->since_ms + (b->set->run ? BUSY_MS : PACKER_MS);
}

static void on_sealed(struct metaserver *m, void *arg, int status)
{
    struct member *x = arg;
    CHECK(x->state == MEMBER_SEALING && x->of->step == STEP_SEALING);
    if (x->is_pinned && layout_job_is_of_this_term(m, x->of->term))
        delegs_unpin(m, x->rec.inode);
    x->is_pinned = false;
    if (status == 0) {
        x->state = MEMBER_SEALED;
    } else if (status == -ERR_NO_ENTRY || status == -ERR_INVALID || has_sealed_too_long(x->of)) {
        x->state = MEMBER_OUT;
    } else {
        x->state = MEMBER_LOOSE;
        x->of->due_ms = loop_now_ms() + PAUSE_FIRST_MS;
    }
    (void)is_answered(m, x->of);
}

/* Proposes bundle_seal for a loose member if it can be sealed now, or leaves the member out. A
 * bundle must have bytes that no power cut can take back, so all writes of the file must be
 * flushed. Freezing the file also needs a pin, since the log does not show uncommitted writes.
 * Returns true only if the file is idle, and waits for nothing but that flush. */
static bool try_seal(struct metaserver *m, struct bundling *b, struct member *x,
                     struct policy_context *context)
{
    if (chunk_is_sealed(meta_view(m), &x->rec.id)) {
        x->state = MEMBER_SEALED;
        return false;
    }
    struct verdict v;
    context->view = meta_view(m);
    bool is_there = b->set->run ? is_wanted(x, context, &v) : judge(x, context, &v);
    if (!is_there || v.form.is_single != b->form.is_single ||
        (!b->form.is_single && !space_has_slack(m))) { /* E46: the metaservers lack space */
        x->state = MEMBER_OUT;
        return false;
    }
    bool is_idle = x->data_version == v.data_version;
    x->data_version = v.data_version;
    if (v.data_version > m->unflushed.in_sync_index)
        return is_idle;
    if (map_get(&m->layout_jobs->by_inode, v.inode) ||
        (!v.is_frozen && delegs_pin(m, v.inode) != 0))
        return false;
    x->state = MEMBER_SEALING;
    x->is_pinned = !v.is_frozen;
    x->rec.length = v.length;
    propose(m, b,
            MESSAGE(bundle_seal, .inode = v.inode, .data_version = v.data_version,
                    .index = x->rec.id.index, .is_single = b->form.is_single),
            on_sealed, x);
    return false;
}

/* Tries to seal all loose members. After the time limit, the bundling goes on without the busy
 * ones. But a job waits without a limit if all that is missing is a flush, because one shard that
 * is down holds up all flushes. */
static void seal_all(struct metaserver *m, struct bundling *b)
{
    unsigned loose = 0, unflushed = 0, sealed = 0;
    bool is_late = has_sealed_too_long(b);
    struct policy_context context = reconciler_context(m, 0); /* a seal changes no rule */
    for (struct member *x = b->members; x < b->members + b->count && b->pending < SEALS_MAX; x++) {
        if (x->state == MEMBER_LOOSE)
            unflushed += try_seal(m, b, x, &context);
        loose += x->state == MEMBER_LOOSE;
        sealed += x->state == MEMBER_SEALED;
    }
    end_judging(b, &context);
    if (loose > unflushed)
        b->reason = JOB_FILE_OPEN;
    else
        b->reason = unflushed > 0 && is_late ? JOB_NO_SOURCE : 0;
    if (b->pending > 0)
        return;
    if (loose > 0 && (!is_late || (loose == unflushed && b->set->run)))
        b->due_ms = loop_now_ms() + PAUSE_FIRST_MS;
    else if (sealed == 0)
        bundling_finish(m, b);
    else
        enter_step(b, STEP_BEGINNING);
}

/* ---- 3. a number ---- */

static void on_begun(struct metaserver *m, void *arg, int status)
{
    struct bundling *b = arg;
    struct msg_bundle_begin_r r;
    if (!is_answered(m, b))
        return;
    if (status == 0)
        status = decode_bundle_begin_r(m->command_reply, &r);
    if (status != 0) {
        try_failed(m, b, status);
        return;
    }
    CHECK(b->step == STEP_BEGINNING && b->number == 0);
    b->number = r.bundle;
    (void)map_put(&m->layout_jobs->bundlings, b->number, b);
    b->step = STEP_READY; /* the reason of an earlier failure stays until it is tried */
    b->since_ms = loop_now_ms();
    if (bundling_obstacle(m, b) == JOB_NO_TARGET) /* a table must be formed */
        m->plan_at_ms = 0;
}

/* Judges the member of a single again, and notes its blocks and where its move frees space. False:
 * the chunk is not to move any more, and `b` is freed. Always true for other bundles, and for a
 * chunk that was added without a file (inode 0). */
static bool confirm_single(struct metaserver *m, struct bundling *b)
{
    struct verdict v;
    struct rec_copy_task source = {.layout = b->form.layout};
    if (!b->form.is_single || b->members->rec.inode == 0)
        return true;
    struct policy_context context = reconciler_context(m, 0);
    bool is_there =
        b->set->run ? is_wanted(b->members, &context, &v) : judge(b->members, &context, &v);
    end_judging(b, &context);
    if (!is_there || !bundle_form_equal(&v.form, &b->form)) {
        bundling_finish(m, b);
        return false;
    }
    fs_find_source(meta_view(m), &v.chunk.id, &source);
    b->data_blocks = v.blocks;
    b->frees.layout = source.cold.layout != 0 ? source.cold.layout : source.layout;
    b->frees.shard =
        ring_shard_of_chunk(source.id.inode, source.id.index, fs_shard_table(m->fs)->shard_count);
    if (!policy_frees_space(&v))
        b->frees.layout = 0;
    return true;
}

static void reserve_number(struct metaserver *m, struct bundling *b)
{
    if (!confirm_single(m, b))
        return;
    if (b->set->run && b->form.code != 0 && !code_may_form(m, b->set->dir))
        wait_for(m, b, JOB_NO_TARGET);
    else
        propose(m, b,
                MESSAGE(bundle_begin, .export_id = b->export_id, .layout = b->form.layout,
                        .code = b->form.code, .is_single = b->form.is_single),
                on_begun, b);
}

/* ---- 4. to 6. tasks ---- */

/* What to report when no task could be issued. Busy targets are no obstacle, but a job keeps
 * showing the reason of its last failure. */
static enum job_reason reason_of_refusal(const struct bundling *b, int status)
{
    if (status == -ERR_BUSY) /* the targets have enough work */
        return b->tries > 0 && b->set->run ? b->reason : 0;
    return status == -ERR_NOT_SYNCED ? JOB_REPAIR : JOB_NO_SOURCE;
}

/* Issues the tasks of the step. May free `b`. */
static void give_tasks(struct metaserver *m, struct bundling *b, enum step step)
{
    struct bundlings *set = b->set;
    enum job_reason reason = bundling_obstacle(m, b);
    if (reason == JOB_REPAIR && !set->run && b->step == STEP_READY) {
        try_failed(m, b, -ERR_NOT_SYNCED); /* the next number has other shards */
        return;
    }
    int status = -ERR_BUSY;
    if (reason == 0)
        status = step == STEP_WRITING ? bundling_write(m, b) : bundling_encode(m, b);
    if (status != 0) {
        wait_for(m, b, reason != 0 ? reason : reason_of_refusal(b, status));
        return;
    }
    enter_step(b, step);
    if (!b->form.is_single)
        return;
    uint8_t layout = b->form.code != 0 ? b->form.code : b->form.layout;
    set->writing_count++;
    set->given_ms = loop_now_ms();
    set->given_bytes =
        (uint64_t)b->members->rec.length * layout_copies(layout) / layout_needed(layout);
}

static void start_try(struct metaserver *m, struct bundling *b)
{
    if (b->form.is_single && !bundlings_have_turn(m, b->set)) {
        b->reason = b->tries > 0 ? b->reason : 0;
        b->since_ms = loop_now_ms();
        return;
    }
    if (!confirm_single(m, b))
        return;
    if (bundling_plan(m, b) == 0)
        bundling_finish(m, b);
    else
        give_tasks(m, b, b->form.is_single && b->form.code != 0 ? STEP_ENCODING : STEP_WRITING);
}

bool bundling_is_under_way(const struct metaserver *m, uint64_t bundle)
{
    return map_get(&m->layout_jobs->bundlings, bundle) != NULL;
}

bool bundling_on_result(struct metaserver *m, uint32_t target, const struct copy_task *task,
                        const struct rec_copy_result *result)
{
    struct bundling *b = map_get(&m->layout_jobs->bundlings, task->file);
    if (!b)
        return false;
    CHECK(b->step == STEP_WRITING || (b->step == STEP_ENCODING && b->tasks_left > 0));
    if (b->set->run)
        pace_copied(m->pace, b->set->run->job, result->bytes);
    if (result->error == ERR_NO_SPACE)
        bundlings_note_full(m, b, target);
    int status = result->error != 0 ? -(int)result->error : bundling_take_result(m, b, result);
    if (status != 0)
        try_failed(m, b, status);
    else if (b->cold.length == 0) /* all were left out */
        bundling_finish(m, b);
    else if (b->step == STEP_WRITING)
        enter_step(b, STEP_WRITTEN);
    return true;
}

bool bundling_on_lost_task(struct metaserver *m, uint64_t key)
{
    struct bundling *b = map_get(&m->layout_jobs->bundlings, key);
    if (b)
        try_failed(m, b, -ERR_UNAVAILABLE);
    return b != NULL;
}

/* ---- 7. committing ---- */

static void on_committed(struct metaserver *m, void *arg, int status)
{
    struct bundling *b = arg;
    if (!is_answered(m, b))
        return;
    if (status != 0) {
        try_failed(m, b, status);
        return;
    }
    CHECK(b->step == STEP_COMMITTING && b->pending == 0);
    log_debug("bundle.made", "bundle=%llu chunks=%u", (unsigned long long)b->number, b->count);
    forget_number(m, b);
    bundlings_note_commit(b->set);
    enter_step(b, STEP_DONE); /* bundling_tend finishes it, on a view that has the commit */
}

/* A job judges each member once more, so a rename, a write or a new clone stops its move. */
static uint32_t list_members(struct metaserver *m, struct bundling *b, struct bytes *list)
{
    struct policy_context context = reconciler_context(m, 0);
    uint32_t count = 0;
    for (struct member *x = b->members; x < b->members + b->count; x++) {
        struct verdict v = {.slots = 0};
        if (x->state != MEMBER_SEALED)
            continue;
        x->rec.is_left_out = b->set->run && !is_wanted(x, &context, &v);
        x->rec.slots = v.slots;
        put_rec_member(list, &x->rec);
        count++;
    }
    end_judging(b, &context);
    return count;
}

static void commit(struct metaserver *m, struct bundling *b)
{
    struct msg_bundle_commit c = {.bundle = b->number, .job = b->set->run ? b->set->run->job : 0};
    struct bytes list = {0};
    if (bundling_obstacle(m, b) != 0) { /* E42 */
        try_failed(m, b, -ERR_STALE);
        return;
    }
    c.members.count = list_members(m, b, &list);
    c.members.raw = bytes_slice(&list);
    if (b->form.code != 0) {
        c.cold = b->cold;
        c.compresses = b->form.compresses;
        c.epoch = b->epoch;
        c.stored_blocks = (uint32_t)(b->part_bytes / BLOCK_SIZE);
    }
    c.data_blocks = b->data_blocks;
    CHECK(b->step == (b->form.code != 0 ? STEP_ENCODING : STEP_WRITTEN) && b->cold.length > 0);
    CHECK(b->number != 0 && copy_tasks_count(&m->layout_jobs->tasks, b->number) == 0);
    enter_step(b, STEP_COMMITTING);
    propose(m, b, MESSAGE_OF(bundle_commit, &c), on_committed, b);
    bytes_release(&list);
}

/* ---- all steps ---- */

/* Takes the next step, if it is due. Without `may_begin`, only work that is complete goes on to its
 * commit, and the time limit of the present step starts again. */
void bundling_tend(struct metaserver *m, struct bundling *b, bool may_begin)
{
    bool is_made = b->form.code == 0 ? b->step == STEP_WRITTEN
                                     : b->step == STEP_ENCODING && b->tasks_left == 0;
    if (loop_now_ms() < b->due_ms || (b->pending > 0 && b->step != STEP_SEALING))
        return;
    if (b->step == STEP_DONE)
        bundling_finish(m, b);
    else if (is_made)
        commit(m, b);
    else if (!may_begin)
        b->since_ms = loop_now_ms();
    else if (b->step == STEP_SEALING)
        seal_all(m, b);
    else if (b->step == STEP_BEGINNING && loop_now_ms() >= b->set->rest_end_ms)
        reserve_number(m, b);
    else if (b->step == STEP_READY)
        start_try(m, b);
    else if (b->step == STEP_WRITTEN)
        give_tasks(m, b, STEP_ENCODING);
}

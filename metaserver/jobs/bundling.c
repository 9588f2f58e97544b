/* Makes one bundle (bundling.h). The steps:
 *
 * 1. GATHERING: its owner adds members.
 * 2. SEALING: bundle_seal makes each member unchangeable. Busy files are left out.
 * 3. BEGINNING: bundle_begin reserves a number.
 * 4. READY, WRITING: when its shards are whole, one task writes the bundle.
 * 5. WRITTEN, ENCODING: for a code, a task at each member of the cold shard makes its part.
 * 6. COMMITTING: bundle_commit gives the members their places.
 *
 * The members keep their old copies until step 6 is applied, and that command checks all that the
 * data depends on. So any failure may abort the bundle, and return to step 3. A new leader
 * continues nothing: its packer aborts the drafts, and finds the chunks again.
 *
 * Invariants: a bundling is in layout_jobs.bundlings exactly while it has a number, and has tasks
 * only then. One with a pending command is not freed before that command's callback. */
#include "metaserver/jobs/bundling.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/bundles/bundles.h"
#include "metaserver/jobs/bundling_state.h"
#include "metaserver/jobs/job_rates.h"
#include "metaserver/jobs/readiness.h"
#include "metaserver/jobs/reconciler.h"
#include "metaserver/jobs/rewrite.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"

#include "common/base/banned.h"

enum {
    CLOSED_MAX = 4,  /* of one set; one while space is short */
    SEALS_MAX = 128, /* pending at a time, of one bundling */
    TRIES_MAX = 4,
    PAUSE_MS = 500,
    FULL_MS = 5000,    /* after a disk has refused a bundle */
    BUSY_MS = 60000,   /* a job waits so long for a file to be flushed and idle */
    PACKER_MS = 3000,  /* the packer waits so long for a file, or for a shard */
    STUCK_MS = 600000, /* a job of the reconciler waits so long for a shard */
    OVERLONG_MAX = 65536,
};

/* ---- life ---- */

static void enter(struct bundling *b, enum step step)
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

/* Not while a commit is pending: the abort could overtake it. The packer finds what is left. */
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

static void drop(struct metaserver *m, struct bundling *b)
{
    struct bundlings *set = b->set;
    abort_try(m, b);
    if (set->run)
        layout_job_less_left(set->run, &(struct layout_job_left){b->count, b->count,
                                                                 (uint64_t)b->blocks * BLOCK_SIZE});
    CHECK(set->closed_count > 0 || b->step == STEP_GATHERING);
    set->closed_count -= b->step != STEP_GATHERING;
    list_remove(&b->node);
    b->set = NULL;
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

/* True if the job's rule still asks for this form of the chunk. */
static bool is_wanted(const struct bundling *b, const struct member *x,
                      struct policy_context *context)
{
    struct verdict v;
    return policy_judge(context, x->rec.inode, 0, &v) && v.action == POLICY_PACK &&
           chunk_id_equal(&v.chunk.id, &x->rec.id) && v.rule.dir == b->set->dir &&
           v.rule.layout == b->form.code && v.rule.compresses == b->form.compresses;
}

/* Ends it, and counts the chunks that still need a bundle. */
static void finish(struct metaserver *m, struct bundling *b)
{
    struct policy_context context = reconciler_context(m, 0);
    for (const struct member *x = b->members; b->set->run && x < b->members + b->count; x++)
        if (policy_is_overlong(&context, &x->rec.id))
            put_u64(&b->set->overlong, x->rec.inode);
        else
            b->set->refused += is_wanted(b, x, &context);
    policy_context_release(&context);
    drop(m, b);
}

/* May free `b`. */
static void try_failed(struct metaserver *m, struct bundling *b, int status)
{
    CHECK(b->pending == 0); /* or the abort could overtake a commit */
    log_info("bundle.failed", "bundle=%llu error=%s: its files stay as they are",
             (unsigned long long)b->number, err_name(status));
    abort_try(m, b);
    enter(b, STEP_BEGINNING);
    b->reason = status == -ERR_NO_SPACE ? JOB_NO_ROOM : JOB_NO_SOURCE;
    b->due_ms = loop_now_ms() + ((uint64_t)PAUSE_MS << b->tries);
    if (status == -ERR_NO_SPACE)
        b->set->rest_end_ms = loop_now_ms() + FULL_MS;
    if (++b->tries == TRIES_MAX)
        finish(m, b);
}

/* A job of an operator waits for what blocks it. May free `b`. */
static void wait_for(struct metaserver *m, struct bundling *b, enum job_reason reason)
{
    const struct job *job = b->set->run ? fs_job(m->fs, b->set->run->job) : NULL;
    uint64_t waited_ms = loop_now_ms() - b->since_ms;
    b->reason = (uint8_t)reason;
    if (job ? job->of_copies.goal == GOAL_RECONCILE && waited_ms >= STUCK_MS
            : reason != 0 && waited_ms >= PACKER_MS)
        finish(m, b);
}

/* ---- 1. gathering ---- */

static void close_one(struct metaserver *m, struct bundling *b)
{
    if (b->count < b->set->members_min && b->blocks < BUNDLE_BLOCKS_MIN * b->set->members_min) {
        drop(m, b);
        return;
    }
    b->set->closed_count++;
    enter(b, STEP_SEALING);
    layout_job_hurry(m->layout_jobs);
}

void bundlings_close(struct metaserver *m, struct bundlings *set)
{
    LIST_EACH_OF(struct bundling, b, &set->all, node)
        if (b->step == STEP_GATHERING)
            close_one(m, b);
}

static struct bundling *find_open(struct metaserver *m, struct bundlings *set,
                                  struct bundle_form form, uint16_t export_id)
{
    LIST_EACH_OF(struct bundling, b, &set->all, node) {
        if (b->step == STEP_GATHERING && b->export_id != export_id)
            close_one(m, b);
        else if (b->step == STEP_GATHERING && memcmp(&b->form, &form, sizeof form) == 0)
            return b;
    }
    struct bundling *b = xcalloc(1, sizeof *b);
    b->set = set;
    b->form = form;
    b->export_id = export_id;
    b->term = m->leader_term;
    list_append(&set->all, &b->node);
    return b;
}

void bundlings_add(struct metaserver *m, struct bundlings *set, struct bundle_form form,
                   const struct chunk_id *id, uint64_t inode, uint32_t length)
{
    struct bundling *b = find_open(m, set, form, export_of(id->inode));
    CHECK(b->step == STEP_GATHERING && b->count < BUNDLE_MEMBERS_MAX);
    b->members[b->count++] =
        (struct member){.of = b, .rec = {.id = *id, .length = length, .inode = inode}};
    b->blocks += member_blocks(length);
    if (b->count == BUNDLE_MEMBERS_MAX ||
        (b->blocks >= BUNDLE_BLOCKS_MIN &&
         b->blocks >= class_disks_of(m, layout_class(form.layout)).bundle_blocks))
        close_one(m, b);
}

/* ---- 2. sealing ---- */

static void on_sealed(struct metaserver *m, void *arg, int status)
{
    struct member *x = arg;
    CHECK(x->state == MEMBER_SEALING && x->of->step == STEP_SEALING);
    if (x->is_pinned && layout_job_is_of_this_term(m, x->of->term))
        delegs_unpin(m, x->rec.inode);
    x->is_pinned = false;
    x->state = status == 0                                         ? MEMBER_SEALED
               : status == -ERR_NO_ENTRY || status == -ERR_INVALID ? MEMBER_OUT
                                                                   : MEMBER_LOOSE;
    (void)is_answered(m, x->of);
}

/* As for a code, all writes must be flushed, and a new generation needs a pin. */
static void seal(struct metaserver *m, struct bundling *b, struct member *x)
{
    struct small_file f;
    if (chunk_is_sealed(meta_view(m), &x->rec.id)) {
        x->state = MEMBER_SEALED;
    } else if (!fs_small_file(meta_view(m), x->rec.inode, &f) ||
               !chunk_id_equal(&f.chunk, &x->rec.id)) {
        x->state = MEMBER_OUT;
    } else if (!space_has_slack(m)) { /* E46 */
        x->state = MEMBER_OUT;
    } else if (f.data_version <= m->unflushed.clean_index &&
               !map_get(&m->layout_jobs->by_inode, f.inode) &&
               (f.is_frozen || delegs_pin(m, f.inode) == 0)) {
        x->state = MEMBER_SEALING;
        x->is_pinned = !f.is_frozen;
        x->rec.length = f.length;
        propose(m, b, MESSAGE(bundle_seal, .inode = f.inode, .data_version = f.data_version),
                on_sealed, x);
    }
}

static void seal_all(struct metaserver *m, struct bundling *b)
{
    unsigned loose = 0, sealed = 0;
    bool is_late = loop_now_ms() >= b->since_ms + (b->set->run ? BUSY_MS : PACKER_MS);
    for (struct member *x = b->members; x < b->members + b->count && b->pending < SEALS_MAX; x++) {
        if (x->state == MEMBER_LOOSE)
            seal(m, b, x);
        loose += x->state == MEMBER_LOOSE;
        sealed += x->state == MEMBER_SEALED;
    }
    b->reason = loose > 0 ? JOB_FILE_OPEN : 0;
    if (b->pending > 0 || (loose > 0 && !is_late))
        return;
    if (sealed == 0)
        finish(m, b);
    else
        enter(b, STEP_BEGINNING);
}

/* ---- 3. a number ---- */

static struct copy_task task_of(const struct metaserver *m, const struct bundling *b)
{
    return (struct copy_task){
        .ask = {.id = {.inode = b->number},
                .layout = b->form.layout,
                .new_layout = b->form.layout,
                .contents_layout = bundle_contents_layout(b->form.layout, b->form.code),
                .length = b->blocks * BLOCK_SIZE},
        .run = b->set->run ? (unsigned)(b->set->run - m->layout_jobs->runs) : RUN_OF_PACKER,
        .file = b->number,
        .absent_max = b->form.absent_max};
}

static enum job_reason obstacle_of(struct metaserver *m, const struct bundling *b)
{
    struct copy_task task = task_of(m, b);
    return bundle_obstacle(m, &task, b->form.code);
}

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
    enter(b, STEP_READY);
    if (obstacle_of(m, b) == JOB_NO_TARGET) /* a table must be formed */
        m->plan_at_ms = 0;
}

static void begin(struct metaserver *m, struct bundling *b)
{
    if (b->set->run && !code_may_form(m, b->set->dir))
        wait_for(m, b, JOB_NO_TARGET);
    else
        propose(m, b,
                MESSAGE(bundle_begin, .export_id = b->export_id, .layout = b->form.layout,
                        .code = b->form.code),
                on_begun, b);
}

/* ---- 4. writing ---- */

static uint64_t rate_of(const struct metaserver *m, const struct bundling *b)
{
    const struct job *job = b->set->run ? fs_job(m->fs, b->set->run->job) : NULL;
    return job ? job->rate_max : fs_config(m->fs, CONFIG_background_bandwidth);
}

/* Lists the sealed members with their present places. Returns their blocks. */
static uint32_t make_plan(struct metaserver *m, struct bundling *b)
{
    uint32_t blocks = 0;
    struct sealed s;
    CHECK(copy_tasks_count(&m->layout_jobs->tasks, b->number) == 0); /* a task borrows the plan */
    bytes_clear(&b->plan);
    for (struct member *x = b->members; x < b->members + b->count; x++) {
        CHECK(x->state != MEMBER_SEALING && !x->is_pinned);
        bool has_place = x->state == MEMBER_SEALED && fs_stored(meta_view(m), &x->rec.id, &s) &&
                         (s.cold.layout == 0 || s.packed.bundle != 0);
        /* The packer leaves a chunk that a job has given a code meanwhile. */
        if (!has_place || (!b->set->run && s.cold.layout != b->form.code)) {
            x->state = MEMBER_OUT;
            continue;
        }
        x->rec.bundle = s.packed.bundle;
        member_put_source(&b->plan, &s, x->rec.length);
        blocks += member_blocks(x->rec.length);
    }
    return blocks;
}

static void write_bundle(struct metaserver *m, struct bundling *b)
{
    enum job_reason reason = obstacle_of(m, b);
    struct copy_task task = task_of(m, b);
    if (reason == 0 && make_plan(m, b) == 0) {
        finish(m, b);
        return;
    }
    task.ask.members = bytes_slice(&b->plan);
    if (reason == 0 && rewrite_give(m, &task, rate_of(m, b)) == 0)
        enter(b, STEP_WRITING);
    else if (reason == JOB_REPAIR && !b->set->run) /* the next number has other shards */
        try_failed(m, b, -ERR_NOT_SYNCED);
    else
        wait_for(m, b, reason);
}

/* The result lists the members of the plan in order, with what the bundle has of each. */
static int take_contents(struct metaserver *m, struct bundling *b, struct slice contents)
{
    struct map *overlong = &m->layout_jobs->overlong;
    if (overlong->count > OVERLONG_MAX) {
        map_release(overlong);
        map_init(overlong, 0);
    }
    struct rec_member got;
    uint32_t blocks = 0;
    for (struct member *x = b->members; x < b->members + b->count; x++) {
        if (x->state != MEMBER_SEALED)
            continue;
        if (!rec_member_next(&contents, &got) || !chunk_id_equal(&got.id, &x->rec.id))
            return -ERR_PROTOCOL;
        if (got.is_left_out)
            (void)map_put(overlong, got.id.inode, (void *)(uintptr_t)got.id.generation);
        x->rec.seq = got.seq;
        x->rec.length = got.length;
        x->state = got.length != 0 ? MEMBER_SEALED : MEMBER_OUT;
        blocks += member_blocks(got.length);
    }
    b->cold = (struct cold){.length = blocks * BLOCK_SIZE};
    return blocks <= CHUNK_BLOCK_COUNT ? 0 : -ERR_PROTOCOL;
}

/* ---- 5. encoding ---- */

static void encode(struct metaserver *m, struct bundling *b)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    enum job_reason reason = obstacle_of(m, b);
    struct copy_task task = task_of(m, b);
    task.ask.new_layout = b->form.code;
    task.ask.length = b->cold.length;
    task.ask.compresses = b->form.compresses;
    task.ask.may_use_reserve = b->set->frees_space ? 2 : 1;
    if (reason != 0 || rewrite_give_parts(m, &task, b->tries, rate_of(m, b)) != 0) {
        wait_for(m, b, reason != 0 ? reason : JOB_NO_SOURCE);
        return;
    }
    b->epoch = shard_table_shard(t, b->form.code, ring_shard_of_chunk(b->number, 0, t->shard_count))
                   ->epoch;
    b->tasks_left = layout_copies(b->form.code);
    CHECK(copy_tasks_count(&m->layout_jobs->tasks, b->number) == b->tasks_left);
    b->part_bytes = 0;
    enter(b, STEP_ENCODING);
}

/* E6: all parts must be of the same bytes. */
static int take_part(struct bundling *b, const struct rec_copy_result *result)
{
    if (b->cold.layout == 0 && result->cold.length == b->cold.length)
        b->cold = result->cold;
    b->part_bytes += result->bytes;
    b->tasks_left--;
    return cold_equal(&b->cold, &result->cold) ? 0 : -ERR_STALE;
}

/* ---- 6. committing ---- */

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
    b->set->made_ms = loop_now_ms();
    enter(b, STEP_COMMITTING); /* bundlings_tend finishes it, on a view that has the commit */
}

/* E44: a job may have given the member another code since the packer took it. */
static bool may_move(struct metaserver *m, const struct bundling *b, const struct member *x,
                     struct policy_context *context)
{
    struct rec_copy_task source;
    if (b->set->run)
        return is_wanted(b, x, context);
    fs_find_source(meta_view(m), &x->rec.id, &source);
    return source.cold.layout == b->form.code;
}

/* The view does not show such a commit yet. */
static bool is_job_committing(const struct metaserver *m)
{
    MAP_EACH(e, &m->layout_jobs->bundlings) {
        const struct bundling *b = e->value;
        if (b->step == STEP_COMMITTING && b->set->run)
            return true;
    }
    return false;
}

static void commit(struct metaserver *m, struct bundling *b)
{
    if (!b->set->run && is_job_committing(m))
        return;
    struct msg_bundle_commit c = {.bundle = b->number, .job = b->set->run ? b->set->run->job : 0};
    struct bytes list = {0};
    if (obstacle_of(m, b) != 0) {
        try_failed(m, b, -ERR_STALE);
        return;
    }
    struct policy_context context = reconciler_context(m, 0);
    for (struct member *x = b->members; x < b->members + b->count; x++) {
        if (x->state != MEMBER_SEALED)
            continue;
        x->rec.is_left_out = !may_move(m, b, x, &context);
        put_rec_member(&list, &x->rec);
        c.members.count++;
    }
    policy_context_release(&context);
    c.members.raw = bytes_slice(&list);
    if (b->form.code != 0) {
        c.cold = b->cold;
        c.compresses = b->form.compresses;
        c.epoch = b->epoch;
        c.stored_blocks = (uint32_t)(b->part_bytes / BLOCK_SIZE);
    }
    CHECK(b->step == (b->form.code != 0 ? STEP_ENCODING : STEP_WRITTEN) && b->cold.length > 0);
    CHECK(b->number != 0 && copy_tasks_count(&m->layout_jobs->tasks, b->number) == 0);
    enter(b, STEP_COMMITTING);
    propose(m, b, MESSAGE_OF(bundle_commit, &c), on_committed, b);
    bytes_release(&list);
}

/* ---- tasks ---- */

bool bundling_is_under_way(const struct metaserver *m, uint64_t bundle)
{
    return map_get(&m->layout_jobs->bundlings, bundle) != NULL;
}

bool bundling_on_result(struct metaserver *m, const struct copy_task *task,
                        const struct rec_copy_result *result)
{
    struct bundling *b = map_get(&m->layout_jobs->bundlings, task->file);
    if (!b)
        return false;
    CHECK(b->step == STEP_WRITING || (b->step == STEP_ENCODING && b->tasks_left > 0));
    if (b->set->run)
        pace_copied(m->pace, b->set->run->job, result->bytes);
    int status = -(int)result->error;
    if (status == 0)
        status =
            b->step == STEP_WRITING ? take_contents(m, b, result->members) : take_part(b, result);
    if (status != 0)
        try_failed(m, b, status);
    else if (b->cold.length == 0) /* all were left out */
        finish(m, b);
    else if (b->step == STEP_WRITING)
        enter(b, STEP_WRITTEN);
    return true;
}

bool bundling_on_lost_task(struct metaserver *m, uint64_t key)
{
    struct bundling *b = map_get(&m->layout_jobs->bundlings, key);
    if (b)
        try_failed(m, b, -ERR_UNAVAILABLE);
    return b != NULL;
}

/* ---- a set ---- */

void bundlings_init(struct bundlings *set)
{
    list_init(&set->all);
}

bool bundlings_have_room(const struct metaserver *m, const struct bundlings *set)
{
    return set->closed_count == 0 || (set->closed_count < CLOSED_MAX && !any_class_is_short(m));
}

/* A proposal may be applied at once, and its callback drops only its own bundling. */
void bundlings_tend(struct metaserver *m, struct bundlings *set)
{
    uint64_t now_ms = loop_now_ms();
    bool may_begin = bundles_are_allowed(m) && (!set->run || set->run->is_running);
    LIST_EACH_OF(struct bundling, b, &set->all, node) {
        bool is_written = b->step == STEP_WRITTEN && b->form.code == 0;
        if (b->step == STEP_SEALING && may_begin)
            seal_all(m, b);
        else if (b->pending > 0 || now_ms < b->due_ms)
            continue;
        else if (b->step == STEP_COMMITTING)
            finish(m, b);
        else if (is_written || (b->step == STEP_ENCODING && b->tasks_left == 0))
            commit(m, b);
        else if (!may_begin)
            b->since_ms = now_ms;
        else if (b->step == STEP_BEGINNING && now_ms >= set->rest_end_ms)
            begin(m, b);
        else if (b->step == STEP_READY)
            write_bundle(m, b);
        else if (b->step == STEP_WRITTEN)
            encode(m, b);
    }
}

void bundlings_drop(struct metaserver *m, struct bundlings *set)
{
    LIST_EACH_OF(struct bundling, b, &set->all, node)
        drop(m, b);
    bytes_release(&set->overlong);
}

uint32_t bundlings_count(const struct metaserver *m, const struct bundlings *set,
                         uint32_t blocked[JOB_REASONS_END])
{
    uint32_t writing = 0;
    LIST_EACH_OF(const struct bundling, b, &set->all, node) {
        blocked[fs_config(m->fs, CONFIG_hold_deletes) ? JOB_HELD : b->reason] += b->count;
        writing += b->step >= STEP_WRITING ? b->count : 0;
    }
    return writing;
}

/* Converts single chunks for a job that applies a cold rule (docs/internals/cold.md, "Encoding" and
 * "Copying"). Both actions have the same steps:
 *
 * 1. FOUND: it waits until the file can be pinned. To seal a chunk, all writes must be flushed,
 * too.
 * 2. PREPARING: cold_seal makes the chunk unchangeable; or chunk_copy_begin reserves a generation.
 * 3. READY: it waits for its shard, and for the job's rate and window.
 * 4. TRYING: copy tasks write the parts, or the copy.
 * 5. COMMITTING: cold_commit or chunk_copy_end switches to them. A copy is then FOUND again.
 *
 * The chunk is judged again before steps 2, 4 and 5, so a rename, a write or a new clone stops it.
 * The old replicas or parts stay until step 5 is applied, and that command checks everything that
 * the data depends on (E2, E25). So any failure may simply return to an earlier step. A new leader
 * continues nothing: its next pass finds the chunk again.
 *
 * Invariants: a conversion has tasks only while it is TRYING, and a pin only while its command is
 * pending. At most one conversion of a chunk encodes it at a time, and at most one of a file
 * copies. A conversion with a pending command is not freed before that command's callback. */
#include "metaserver/jobs/conversion.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/bundles/bundles.h"
#include "metaserver/jobs/bundling.h"
#include "metaserver/jobs/conversion_state.h"
#include "metaserver/jobs/job_rates.h"
#include "metaserver/jobs/readiness.h"
#include "metaserver/jobs/reconciler.h"
#include "metaserver/jobs/rewrite.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/targets/targets.h"

enum {
    TEND_LOOKS =
        20000, /* rows for the verdicts of one call; only deep or much-linked files need so many */
    PAUSE_FIRST_MS = 250,
    PAUSE_MAX_MS = 30000,
    BUSY_MS = 60000,   /* then a chunk of a file that is being written is left to the next job */
    STUCK_MS = 600000, /* then a job of the reconciler leaves what is blocked to the next one */
};

/* Tasks name a conversion where they name a moving file. No live inode has this bit. */
#define CONVERSION_KEY (UINT64_C(1) << 63)

/* ---- conversions in hand ---- */

static bool copies(const struct conversion *c)
{
    return c->plan.action == POLICY_COPY;
}

static bool is_proposed(const struct conversion *c)
{
    return c->step == STEP_PREPARING || c->step == STEP_COMMITTING;
}

static void set_step(struct metaserver *m, struct conversion *c, enum step step)
{
    if (c->step == STEP_TRYING)
        copy_tasks_drop(&m->layout_jobs->tasks, c->key);
    c->of->trying += (step >= STEP_TRYING) - (c->step >= STEP_TRYING);
    c->step = step;
}

/* Not while a commit is pending: that may wait for a lease, and the abort would overtake it. */
static void discard_output(struct metaserver *m, struct conversion *c)
{
    bool may_propose = c->has_output && meta_is_ready(m) && layout_job_is_of_this_term(m, c->term);
    CHECK(c->step == STEP_FOUND && !c->is_pinned);
    c->has_output = false;
    if (may_propose && copies(c))
        changes_propose(m, MESSAGE(chunk_copy_abort, .copy = c->copy, .layout = c->plan.layout),
                        NULL, NULL);
    else if (may_propose)
        changes_propose(m,
                        MESSAGE(cold_abort, .id = c->plan.chunk.id, .layout = c->plan.rule.layout),
                        NULL, NULL);
}

static void drop(struct metaserver *m, struct conversion *c)
{
    bool is_pending = is_proposed(c);
    CHECK(c->of && c->of->count > 0);
    set_step(m, c, STEP_FOUND);
    layout_job_less_left(c->of->run, &(struct layout_job_left){1, 1, c->plan.length});
    (void)map_remove(&m->layout_jobs->conversions, c->key);
    list_remove(&c->node);
    c->of->count--;
    c->of = NULL;
    if (is_pending)
        return;
    discard_output(m, c);
    free(c);
}

static void give_up(struct metaserver *m, struct conversion *c)
{
    c->of->refused++;
    drop(m, c);
}

static uint64_t doubled(uint64_t pause_ms)
{
    return pause_ms * 2 < PAUSE_MAX_MS ? pause_ms * 2 : PAUSE_MAX_MS;
}

static void put_off(struct metaserver *m, struct conversion *c, enum step step,
                    enum job_reason reason)
{
    CHECK(!is_proposed(c));
    set_step(m, c, step);
    c->reason = (uint8_t)reason;
    c->due_ms = loop_now_ms() + c->pause_ms;
    c->pause_ms = doubled(c->pause_ms);
    if (step == STEP_FOUND)
        discard_output(m, c);
}

static void propose(struct metaserver *m, struct conversion *c, enum step step,
                    struct wire_message command, meta_command_fn *done)
{
    CHECK(c->step == (step == STEP_PREPARING ? STEP_FOUND : STEP_TRYING));
    CHECK(!copies(c) || delegs_is_pin_in_use(m, c->plan.inode));
    set_step(m, c, step);
    c->reason = 0;
    c->term = m->leader_term;
    changes_propose(m, command, done, c);
}

/* Call it first when a command has ended. False: `c` is freed. */
static bool is_answered(struct metaserver *m, struct conversion *c, int status)
{
    if (c->is_pinned && layout_job_is_of_this_term(m, c->term))
        delegs_unpin(m, c->plan.inode);
    c->is_pinned = false;
    if (!c->of) {
        discard_output(m, c);
        free(c);
        return false;
    }
    CHECK(is_proposed(c));
    set_step(m, c, STEP_FOUND);
    layout_job_hurry(m->layout_jobs);
    if (status != -ERR_NO_ENTRY && status != -ERR_INVALID && status != -ERR_CANCELLED)
        return true;
    c->of->refused += status == -ERR_INVALID;
    drop(m, c);
    return false;
}

/* Judges the slot as it is now. False: this job has nothing to do for it, and `c` is freed. */
static bool judge(struct metaserver *m, struct conversion *c, struct verdict *ret)
{
    struct policy_context context = reconciler_context(m, 0);
    bool is_ours = policy_judge(&context, c->plan.inode, c->plan.chunk.id.index, ret) &&
                   (c->of->run->job != 0 ? ret->rule.dir == c->of->dir : ret->needs_unpacking);
    if (is_ours && c->of->run->job == 0)
        ret->action = POLICY_COPY;
    c->of->looks += context.looks;
    policy_context_release(&context);
    if (is_ours && ret->action != POLICY_NOTHING && ret->action != POLICY_PACK)
        return true;
    if (is_ours && ret->action == POLICY_PACK) /* its copy is small */
        bundlings_add_due(m, c->of->small, ret);
    else
        c->of->refused += is_ours && ret->state >= COLD_DUE;
    drop(m, c);
    return false;
}

/* The same for a prepared conversion. Also false if its plan is void; it then begins again. */
static bool confirm(struct metaserver *m, struct conversion *c, struct verdict *ret)
{
    const struct verdict *plan = &c->plan;
    if (!judge(m, c, ret))
        return false;
    if (ret->action == plan->action && chunk_id_equal(&ret->chunk.id, &plan->chunk.id) &&
        (copies(c) ? ret->generation == c->copy.generation
                   : ret->is_sealed && ret->rule.layout == plan->rule.layout &&
                         ret->rule.compresses == plan->rule.compresses))
        return true;
    put_off(m, c, STEP_FOUND, JOB_FILE_OPEN);
    return false;
}

/* ---- preparing ---- */

/* May free `c`. */
static void put_off_busy(struct metaserver *m, struct conversion *c)
{
    c->pause_ms = PAUSE_FIRST_MS;
    if (loop_now_ms() >= c->found_ms + BUSY_MS)
        give_up(m, c);
    else
        put_off(m, c, STEP_FOUND, JOB_FILE_OPEN);
}

static void on_prepared(struct metaserver *m, void *arg, int status)
{
    struct conversion *c = arg;
    if (!is_answered(m, c, status))
        return;
    if (status != 0) {
        put_off_busy(m, c);
        return;
    }
    set_step(m, c, STEP_READY);
    if (!copies(c) && !fs_shard_table(m->fs)->shards[c->plan.rule.layout])
        m->plan_at_ms = 0;
}

/* A copy, like a move, is void as soon as the file's generation rises. */
static bool is_being_copied(const struct metaserver *m, uint64_t inode)
{
    MAP_EACH(e, &m->layout_jobs->conversions) {
        const struct conversion *c = e->value;
        if (c->plan.inode == inode && copies(c) && c->step != STEP_FOUND)
            return true;
    }
    return false;
}

/* Parts must be of bytes that no power cut can take back, so all writes of the file must be
 * flushed. A new generation also needs a pin, since the log does not show uncommitted writes. */
static void prepare(struct metaserver *m, struct conversion *c)
{
    struct verdict v;
    if (is_being_copied(m, c->plan.inode)) {
        c->found_ms = loop_now_ms();
        c->reason = 0;
        return;
    }
    if (!judge(m, c, &v))
        return;
    bool is_unwritten = v.data_version == c->plan.data_version;
    c->plan = v;
    if (!copies(c) && !code_may_form(m, v.rule.dir)) {
        put_off(m, c, STEP_FOUND, JOB_NO_TARGET);
        return;
    }
    bool seals = !copies(c) && v.chunk.cold.layout == 0;
    bool is_unflushed = seals && v.data_version > m->unflushed.clean_index;
    bool needs_pin = copies(c) || (seals && !v.is_frozen);
    if (is_unflushed && is_unwritten) { /* a shard that is down holds up all flushes */
        c->pause_ms = PAUSE_FIRST_MS;
        put_off(m, c, STEP_FOUND, loop_now_ms() < c->found_ms + BUSY_MS ? 0 : JOB_NO_SOURCE);
        return;
    }
    if (is_unflushed || map_get(&m->layout_jobs->by_inode, v.inode) ||
        (needs_pin && delegs_pin(m, v.inode) != 0)) {
        put_off_busy(m, c);
        return;
    }
    uint32_t job = c->of->run->job, index = v.chunk.id.index;
    c->is_pinned = needs_pin;
    c->copy = (struct chunk_id){v.inode, index, v.generation + 1};
    struct msg_chunk_copy_begin begin = {
        .job = job, .inode = v.inode, .index = index, .generation = c->copy.generation};
    struct msg_cold_seal seal = {.job = job,
                                 .inode = v.inode,
                                 .index = index,
                                 .data_version = v.data_version,
                                 .layout = v.rule.layout};
    propose(m, c, STEP_PREPARING,
            copies(c) ? MESSAGE_OF(chunk_copy_begin, &begin) : MESSAGE_OF(cold_seal, &seal),
            on_prepared);
}

/* ---- trying ---- */

/* The targets keep the rate only within a task: each begins with a full bucket. */
static bool is_its_turn(const struct conversions *all, uint64_t rate)
{
    return all->trying < all->window && loop_now_ms() >= all->rest_end_ms &&
           (rate == 0 || loop_now_ms() - all->given_ms >= all->given_bytes * 1000 / rate);
}

/* Clones share chunks, and their jobs may overlap. */
static bool is_being_encoded(const struct metaserver *m, const struct chunk_id *id)
{
    MAP_EACH(e, &m->layout_jobs->conversions) {
        const struct conversion *c = e->value;
        if (c->step >= STEP_TRYING && !copies(c) && chunk_id_equal(&c->plan.chunk.id, id))
            return true;
    }
    return false;
}

static bool relieves(const struct metaserver *m, const struct conversion *c)
{
    return policy_frees_space_on(&c->plan, fs_shard_table(m->fs), c->of->full_target);
}

/* E30: each stripe may need this disk, so only a chunk that frees space there can unblock the job.
 * Those go first, and the one that has just failed goes last. */
static void put_relief_first(const struct metaserver *m, struct conversion *failed,
                             uint32_t full_target)
{
    struct conversions *all = failed->of;
    struct list *first = NULL; /* of the others; the loop only moves nodes before it */
    all->full_target = full_target;
    list_remove(&failed->node);
    LIST_EACH_OF(struct conversion, c, &all->all, node)
        if (!relieves(m, c)) {
            first = first ? first : &c->node;
        } else if (first) {
            list_remove(&c->node);
            list_insert_before(first, &c->node);
        }
    list_append(&all->all, &failed->node);
}

static int give_parts(struct metaserver *m, struct conversion *c, struct copy_task *task,
                      uint64_t rate)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    const struct verdict *v = &c->plan;
    const struct shard *shard = shard_table_shard(
        t, v->rule.layout,
        ring_shard_of_chunk(v->chunk.id.inode, v->chunk.id.index, t->shard_count));
    if (is_being_encoded(m, &v->chunk.id) || fs_sealed_has_garbage(meta_view(m), &v->chunk))
        return -ERR_BUSY;
    if (!shard)
        return -ERR_NO_ENTRY;
    if (!code_is_wide_enough(m, v->rule.layout))
        return -ERR_NOT_SYNCED;
    task->ask.new_layout = v->rule.layout;
    task->ask.length = v->chunk.cold.layout != 0 ? v->chunk.cold.length : v->length;
    task->ask.compresses = v->rule.compresses;
    task->ask.may_use_reserve = policy_frees_space(v) + relieves(m, c);
    c->epoch = shard->epoch;
    c->tasks_left = layout_copies(v->rule.layout);
    return rewrite_give_parts(m, task, c->tries, rate);
}

static int give_copy(struct metaserver *m, struct conversion *c, struct copy_task *task,
                     uint64_t rate)
{
    fs_find_source(meta_view(m), &c->plan.chunk.id, &task->ask);
    task->ask.new_layout = c->plan.layout;
    task->ask.new_inode = c->copy.inode;
    task->ask.new_generation = c->copy.generation;
    task->ask.length = c->plan.length_in_file;
    c->tasks_left = 1;
    return rewrite_give(m, task, rate);
}

static void begin_try(struct metaserver *m, struct conversion *c, uint64_t rate)
{
    struct verdict v;
    if (!is_its_turn(c->of, rate)) {
        c->reason = c->tries == 0 ? 0 : c->reason;
        return;
    }
    if (!confirm(m, c, &v))
        return;
    c->plan = v;
    struct copy_task task = {.ask = {.id = v.chunk.id, .layout = v.layout, .cold = v.chunk.cold},
                             .file = c->key};
    task.run = c->of->run->job ? (unsigned)(c->of->run - m->layout_jobs->runs) : RUN_OF_PACKER;
    int status = copies(c) ? give_copy(m, c, &task, rate) : give_parts(m, c, &task, rate);
    c->reason = status == -ERR_UNAVAILABLE            ? JOB_NO_SOURCE
                : status == -ERR_NOT_SYNCED           ? JOB_REPAIR
                : status == -ERR_NO_ENTRY             ? JOB_NO_TARGET
                : status == -ERR_BUSY && c->tries > 0 ? c->reason
                                                      : 0;
    if (status != 0) {
        c->due_ms = loop_now_ms() + PAUSE_FIRST_MS;
        return;
    }
    CHECK(c->tasks_left > 0 && copy_tasks_count(&m->layout_jobs->tasks, c->key) == c->tasks_left);
    set_step(m, c, STEP_TRYING);
    c->has_output = true;
    c->bytes = 0;
    c->cold = (struct cold){0};
    c->tries++;
    c->of->given_ms = loop_now_ms();
    c->of->given_bytes = (uint64_t)task.ask.length * layout_copies(task.ask.new_layout) /
                         layout_needed(task.ask.new_layout);
}

/* Each try reads another replica. So the chunk is given up only if all have lost bytes. A copy
 * needs a new generation for each try (D12). */
static void try_failed(struct metaserver *m, struct conversion *c, uint32_t error)
{
    struct conversions *all = c->of;
    bool is_damaged = error == ERR_LOST_CHUNK || error == ERR_CORRUPT,
         is_full = error == ERR_NO_SPACE;
    all->given_bytes = 0; /* or one chunk that keeps failing could take all turns */
    put_off(m, c, copies(c) || is_full ? STEP_FOUND : STEP_READY,
            is_damaged ? JOB_LOST
            : is_full  ? JOB_NO_ROOM
                       : JOB_NO_SOURCE);
    c->found_ms = loop_now_ms();
    if (is_full && loop_now_ms() >= all->rest_end_ms) {
        all->window = 1;
        all->rest_end_ms = loop_now_ms() + all->rest_ms;
        all->rest_ms = doubled(all->rest_ms);
    }
    if (!is_damaged || ++c->lost_tries < COPIES_MAX)
        return;
    all->lost++;
    drop(m, c);
}

/* E6: all parts must be of the same bytes. */
static bool fits(struct conversion *c, const struct cold *made)
{
    const struct cold *old = &c->plan.chunk.cold;
    if (c->cold.layout == 0)
        c->cold = *made;
    return cold_equal(&c->cold, made) && made->layout == c->plan.rule.layout &&
           made->warm_layout == (old->layout != 0 ? old->warm_layout : c->plan.layout);
}

bool conversion_on_result(struct metaserver *m, uint32_t target, const struct copy_task *task,
                          const struct rec_copy_result *result)
{
    struct conversion *c = map_get(&m->layout_jobs->conversions, task->file);
    if (!c)
        return false;
    CHECK(c->step == STEP_TRYING && c->tasks_left > 0);
    pace_copied(m->pace, c->of->run->job, result->bytes);
    c->bytes += result->bytes;
    if (result->error == ERR_NO_SPACE && !copies(c))
        put_relief_first(m, c, target);
    if (result->error != 0 || (!copies(c) && !fits(c, &result->cold)))
        try_failed(m, c, result->error);
    else
        c->tasks_left--;
    return true;
}

bool conversion_on_lost_task(struct metaserver *m, uint64_t key)
{
    struct conversion *c = map_get(&m->layout_jobs->conversions, key);
    if (c)
        try_failed(m, c, ERR_UNAVAILABLE);
    return c != NULL;
}

/* ---- committing ---- */

static void on_committed(struct metaserver *m, void *arg, int status)
{
    struct conversion *c = arg;
    c->has_output = c->has_output && status != 0;
    if (!is_answered(m, c, status))
        return;
    if (status != 0) {
        put_off(m, c, copies(c) ? STEP_FOUND : STEP_READY, copies(c) ? JOB_FILE_OPEN : JOB_REPAIR);
        return;
    }
    c->of->moved_ms = c->found_ms = loop_now_ms();
    c->of->rest_ms = PAUSE_FIRST_MS;
    c->of->full_target = 0;
    c->of->window += c->of->window < c->of->count;
    c->tries = 0;
    if (!copies(c))
        drop(m, c);
}

static void commit(struct metaserver *m, struct conversion *c)
{
    const struct verdict *plan = &c->plan;
    struct verdict now;
    if (!confirm(m, c, &now))
        return;
    if (copies(c) && rewrite_absent_count(m, plan->layout, &c->copy) > 0) { /* E42 */
        put_off(m, c, STEP_FOUND, JOB_REPAIR);
        return;
    }
    if (copies(c) && delegs_pin(m, plan->inode) != 0) {
        put_off(m, c, STEP_FOUND, JOB_FILE_OPEN);
        return;
    }
    CHECK(c->has_output && copy_tasks_count(&m->layout_jobs->tasks, c->key) == 0);
    CHECK(copies(c) || c->cold.layout == plan->rule.layout); /* `fits` has accepted the parts */
    c->is_pinned = copies(c);
    struct msg_chunk_copy_end end = {.job = c->of->run->job,
                                     .copy = c->copy,
                                     .inode = plan->inode,
                                     .data_version = plan->data_version};
    struct msg_cold_commit cold = {
        .job = c->of->run->job,
        .id = plan->chunk.id,
        .cold = c->cold,
        .compresses = plan->rule.compresses,
        .epoch = c->epoch,
        .garbage = plan->chunk.garbage,
        .slots = now.slots,
        .data_blocks = plan->chunk.data_blocks != 0 ? plan->chunk.data_blocks : plan->blocks,
        .stored_blocks = (uint32_t)(c->bytes / BLOCK_SIZE),
        .inode = plan->inode};
    propose(m, c, STEP_COMMITTING,
            copies(c) ? MESSAGE_OF(chunk_copy_end, &end) : MESSAGE_OF(cold_commit, &cold),
            on_committed);
}

/* ---- all conversions of a job ---- */

void conversions_init(struct conversions *all, struct layout_job_run *run, uint64_t dir,
                      struct bundlings *small)
{
    *all = (struct conversions){.run = run,
                                .dir = dir,
                                .small = small,
                                .window = 1,
                                .rest_ms = PAUSE_FIRST_MS,
                                .moved_ms = loop_now_ms()};
    list_init(&all->all);
}

void conversions_add(struct metaserver *m, struct conversions *all, const struct verdict *v)
{
    struct conversion *c = xmalloc(sizeof *c);
    *c = (struct conversion){.of = all,
                             .key = CONVERSION_KEY | ++m->layout_jobs->last_conversion,
                             .plan = *v,
                             .found_ms = loop_now_ms(),
                             .moved_ms = loop_now_ms(),
                             .pause_ms = PAUSE_FIRST_MS};
    list_append(&all->all, &c->node);
    (void)map_put(&m->layout_jobs->conversions, c->key, c);
    all->count++;
}

void conversions_drop(struct metaserver *m, struct conversions *all)
{
    while (!list_empty(&all->all))
        drop(m, CONTAINER_OF(all->all.next, struct conversion, node));
}

/* The reconciler's jobs must end, or they would keep others from starting. A job of an operator
 * waits. If most places are taken, the blocked yield sooner to those of other shards. */
static bool is_stuck(struct conversion *c, const struct job *job, uint64_t now_ms)
{
    bool has_failed = c->tries > 1 || c->reason != 0;
    c->moved_ms = has_failed && c->of->run->is_running ? c->moved_ms : now_ms;
    return job->of_copies.goal == GOAL_RECONCILE && c->step < STEP_TRYING && !is_proposed(c) &&
           c->reason != 0 &&
           now_ms >= c->moved_ms + (c->of->count > CONVERSIONS_MAX / 2 ? BUSY_MS : STUCK_MS);
}

/* A proposal may be applied at once, and its callback drops only its own conversion. */
void conversions_tend(struct metaserver *m, struct conversions *all)
{
    uint64_t now_ms = loop_now_ms();
    bool may_begin = all->run->is_running && !fs_config(m->fs, CONFIG_hold_deletes);
    const struct job of_packer = {.rate_max = fs_config(m->fs, CONFIG_background_bandwidth),
                                  .of_copies.goal = GOAL_RECONCILE};
    all->looks = TEND_LOOKS;
    LIST_EACH_OF(struct conversion, c, &all->all, node) {
        const struct job *job = all->run->job != 0 ? fs_job(m->fs, all->run->job) : &of_packer;
        if (!job)
            return;
        if (all->looks <= 0) { /* the next call begins here */
            list_remove(&all->all);
            list_append(&c->node, &all->all);
            return;
        }
        if (is_stuck(c, job, now_ms)) {
            all->is_stuck = all->is_stuck || now_ms >= all->moved_ms + STUCK_MS;
            give_up(m, c);
        } else if (c->step == STEP_TRYING && c->tasks_left == 0) {
            commit(m, c);
        } else if (c->step == STEP_FOUND && may_begin && now_ms >= c->due_ms) {
            prepare(m, c);
        } else if (c->step == STEP_READY && may_begin && now_ms >= c->due_ms) {
            begin_try(m, c, job->rate_max);
        }
    }
}

uint32_t conversions_count(const struct metaserver *m, const struct conversions *all,
                           uint32_t blocked[JOB_REASONS_END])
{
    LIST_EACH_OF(const struct conversion, c, &all->all, node)
        blocked[fs_config(m->fs, CONFIG_hold_deletes) ? JOB_HELD : c->reason]++;
    return all->trying;
}

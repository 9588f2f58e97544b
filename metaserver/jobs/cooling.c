/* A job that cools, at the leader (docs/internals/cold.md, "Cooling"). It replaces the replicas of
 * chunks by an erasure code. One walk finds the warm chunks of its rules, and each becomes a
 * *stripe* with these steps:
 *
 * 1. FOUND: it waits until all writes of the file are flushed, and the file can be pinned or is
 *    frozen already.
 * 2. SEALING: cold_seal makes the chunk unchangeable. A later write makes a new chunk.
 * 3. SEALED: it waits until its cold shard is whole, and the job's rate allows another try.
 * 4. MAKING: each member of the cold shard has a copy task, and makes its part from a replica.
 * 5. COMMITTING: cold_commit makes the chunk cold, and queues its replicas for deletion.
 *
 * The replicas stay until step 5 is applied. That entry is refused unless the cold shard is whole
 * and has the epoch of step 4, so the targets that have made the parts are exactly its members
 * (E2).
 *
 * A failed try needs no cleaning: a sealed chunk cannot change, so the next try makes the same
 * parts. The same holds for a new leader, whose walk finds the chunk again because it is still
 * warm.
 *
 * Invariants: a stripe has tasks only while it is MAKING, and holds a pin only while it is SEALING.
 * At most one stripe of a chunk is MAKING or COMMITTING. A stripe with a pending command is not
 * freed before that command's callback. */
#include "metaserver/jobs/cooling.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/cold/cool_walk.h"
#include "metaserver/jobs/job_rates.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/targets/targets.h"

enum {
    STRIPES_MAX = 256, /* in hand; a shard that is not whole holds up its own */
    PAUSE_FIRST_MS = 250,
    PAUSE_MAX_MS = 30000,
    BUSY_MS = 60000,   /* then a chunk of a file that is being written is left to the next job */
    STUCK_MS = 600000, /* then the daily job leaves a rule to the next day */
    DAY_S = 86400,
};

/* Tasks name a stripe where they name a moving file. No live inode has this bit. */
#define STRIPE_KEY (UINT64_C(1) << 63)

enum stripe_state { STRIPE_FOUND, STRIPE_SEALING, STRIPE_SEALED, STRIPE_MAKING, STRIPE_COMMITTING };

/* A chunk on its way to be cold. */
struct stripe {
    struct list node;
    struct cooling *of; /* NULL: it is dropped, and its command's callback frees it */
    uint64_t key, term;
    enum stripe_state state;
    struct coolable chunk;
    struct fs_cold_rule rule;
    bool is_pinned;
    uint8_t reason;    /* enum job_reason: why it is blocked; 0 = none */
    uint64_t moved_ms; /* when it last was not blocked */
    uint64_t found_ms, due_ms, pause_ms;
    unsigned tries, lost_tries;
    uint64_t epoch; /* of its cold shard, when the tasks were issued */
    unsigned made;
    struct cold cold; /* as the first task has reported it */
};

struct cooling {
    struct layout_job_run *run;
    struct cool_walk walk, count;
    struct fs_cold_rule rule; /* of the job's directory, when the walks began */
    struct list stripes;
    unsigned stripe_count;
    uint64_t refused, lost;         /* chunks that stay warm */
    uint64_t given_ms, given_bytes; /* the parts of the last try */
};

/* ---- stripes in hand ---- */

static bool is_proposed(const struct stripe *s)
{
    return s->state == STRIPE_SEALING || s->state == STRIPE_COMMITTING;
}

static void drop(struct metaserver *m, struct stripe *s)
{
    CHECK(s->of && s->of->stripe_count > 0);
    copy_tasks_drop(&m->layout_jobs->tasks, s->key);
    layout_job_less_left(s->of->run, &(struct layout_job_left){1, 1, s->chunk.length});
    (void)map_remove(&m->layout_jobs->stripes, s->key);
    list_remove(&s->node);
    s->of->stripe_count--;
    s->of = NULL;
    if (!is_proposed(s))
        free(s);
}

static void put_off(struct metaserver *m, struct stripe *s, enum stripe_state state,
                    enum job_reason reason)
{
    if (s->state == STRIPE_MAKING)
        copy_tasks_drop(&m->layout_jobs->tasks, s->key);
    s->state = state;
    s->reason = (uint8_t)reason;
    s->due_ms = loop_now_ms() + s->pause_ms;
    s->pause_ms = s->pause_ms * 2 < PAUSE_MAX_MS ? s->pause_ms * 2 : PAUSE_MAX_MS;
}

/* Call it first when the stripe's command has ended. False: `s` is freed, or the job is over. */
static bool is_answered(struct metaserver *m, struct stripe *s, int status)
{
    CHECK(is_proposed(s) && (!s->is_pinned || s->state == STRIPE_SEALING));
    if (s->is_pinned && layout_job_is_of_this_term(m, s->term))
        delegs_unpin(m, s->chunk.inode);
    s->is_pinned = false;
    s->state = STRIPE_FOUND;
    if (!s->of) {
        free(s);
        return false;
    }
    layout_job_hurry(m->layout_jobs);
    if (status != -ERR_NO_ENTRY && status != -ERR_INVALID && status != -ERR_CANCELLED)
        return true;
    drop(m, s);
    return false;
}

/* ---- the seal ---- */

static void on_sealed(struct metaserver *m, void *arg, int status)
{
    struct stripe *s = arg;
    if (!is_answered(m, s, status))
        return;
    if (status != 0) {
        put_off(m, s, STRIPE_FOUND, JOB_FILE_OPEN);
        return;
    }
    s->state = STRIPE_SEALED;
    s->pause_ms = PAUSE_FIRST_MS;
    if (!fs_shard_table(m->fs)->shards[s->rule.layout])
        m->plan_at_ms = 0;
}

/* Since the walk, an operator may have changed the rule, set another below it, or given the file
 * more replicas. True: `s` is freed. */
static bool drop_if_unwanted(struct metaserver *m, struct stripe *s)
{
    struct fs_cold_rule now = fs_cold_rule_of(meta_view(m), s->chunk.inode);
    bool is_same_code = now.layout == s->rule.layout;
    if (is_same_code && !cool_keeps_replicas(&now, &s->chunk))
        return false;
    s->of->refused += is_same_code;
    drop(m, s);
    return true;
}

/* E15: servers may have gone since the rule was set. */
static bool may_form(const struct metaserver *m, const struct fs_cold_rule *rule)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    if (t->shards[rule->layout])
        return true;
    bool *stays = xcalloc(t->target_count + 1, sizeof *stays);
    for (unsigned i = 0; i < t->target_count; i++)
        stays[i] = t->targets[i].disk_class == layout_class(rule->layout) &&
                   t->targets[i].state == TARGET_UP && target_ring_weight(&t->targets[i]) > 0;
    bool is_apart = shard_table_cold_places(t, rule->layout, stays) == layout_copies(rule->layout);
    free(stays);
    return (is_apart || rule->is_forced) &&
           targets_suffice(m, rule->layout, &(struct err_text){""}) == 0;
}

/* The parts must be of bytes that no power cut can take back, so all writes of the file must be
 * flushed. A freeze also needs a pin, since the log does not show uncommitted writes. */
static void seal(struct metaserver *m, struct stripe *s)
{
    struct coolable now;
    if (!cool_look(meta_view(m), s->chunk.inode, s->chunk.id.index, &now)) {
        drop(m, s);
        return;
    }
    s->chunk.layout = now.layout;
    if (drop_if_unwanted(m, s))
        return;
    if (!may_form(m, &s->rule)) {
        put_off(m, s, STRIPE_FOUND, JOB_NO_TARGET);
        return;
    }
    bool is_unwritten = now.data_version == s->chunk.data_version;
    s->chunk = now;
    if (now.data_version > m->unflushed.clean_index ||
        map_get(&m->layout_jobs->by_inode, now.inode) ||
        (!now.is_frozen && delegs_pin(m, now.inode) != 0)) {
        bool is_flushing = is_unwritten && now.data_version > m->unflushed.clean_index;
        s->pause_ms = PAUSE_FIRST_MS;
        put_off(m, s, STRIPE_FOUND, is_flushing ? 0 : JOB_FILE_OPEN);
        if (is_flushing || loop_now_ms() < s->found_ms + BUSY_MS)
            return;
        s->of->refused++;
        drop(m, s);
        return;
    }
    s->is_pinned = !now.is_frozen;
    s->state = STRIPE_SEALING;
    s->reason = 0;
    s->term = m->leader_term;
    changes_propose(m,
                    MESSAGE(cold_seal, .job = s->of->run->job, .inode = now.inode,
                            .index = now.id.index, .data_version = now.data_version,
                            .layout = s->rule.layout),
                    on_sealed, s);
}

/* ---- the parts ---- */

static const struct shard *shard_of(const struct metaserver *m, const struct stripe *s)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    return shard_table_shard(
        t, s->rule.layout,
        ring_shard_of_chunk(s->chunk.id.inode, s->chunk.id.index, t->shard_count));
}

/* Clones share chunks, and jobs may overlap. A second part builder could replace committed
 * parts. */
static bool is_being_made(const struct metaserver *m, const struct chunk_id *id)
{
    MAP_EACH(e, &m->layout_jobs->stripes) {
        const struct stripe *s = e->value;
        if (s->state >= STRIPE_MAKING && chunk_id_equal(&s->chunk.id, id))
            return true;
    }
    return false;
}

/* The targets keep the rate only within a part: each task begins with a full bucket. */
static bool is_too_early(const struct cooling *c, uint64_t rate)
{
    return rate != 0 && loop_now_ms() - c->given_ms < c->given_bytes * 1000 / rate;
}

static void make(struct metaserver *m, struct stripe *s)
{
    const struct shard *shard = shard_of(m, s);
    const struct job *job = fs_job(m->fs, s->of->run->job);
    struct copy_task task = {.ask = {.id = s->chunk.id,
                                     .layout = s->chunk.layout,
                                     .new_layout = s->rule.layout,
                                     .length = s->chunk.length,
                                     .compresses = s->rule.compresses},
                             .run = (unsigned)(s->of->run - m->layout_jobs->runs),
                             .file = s->key};
    if (!chunk_is_sealed(meta_view(m), &s->chunk.id) ||
        fs_chunk_cold(meta_view(m), &s->chunk.id).layout != 0 || !job) {
        drop(m, s);
        return;
    }
    if (drop_if_unwanted(m, s))
        return;
    if (is_too_early(s->of, job->rate_max) || is_being_made(m, &s->chunk.id)) {
        s->reason = s->tries == 0 ? 0 : s->reason; /* it only waits for its turn */
        return;
    }
    int status = copy_tasks_give_parts(&m->layout_jobs->tasks, fs_shard_table(m->fs), &task,
                                       s->tries, job->rate_max);
    s->reason = status == -ERR_UNAVAILABLE  ? JOB_NO_SOURCE
                : status != -ERR_NOT_SYNCED ? 0
                : shard                     ? JOB_REPAIR
                                            : JOB_NO_TARGET;
    if (status != 0)
        return;
    s->state = STRIPE_MAKING;
    s->epoch = shard->epoch;
    s->made = 0;
    s->tries++;
    s->of->given_ms = loop_now_ms();
    s->of->given_bytes =
        (uint64_t)s->chunk.length * layout_copies(s->rule.layout) / layout_needed(s->rule.layout);
}

/* Each try reads another replica. So the chunk stays warm only if all have lost bytes. */
static void try_failed(struct metaserver *m, struct stripe *s, uint32_t error)
{
    bool is_damaged = error == ERR_LOST_CHUNK || error == ERR_CORRUPT;
    s->of->given_bytes = 0; /* or one stripe that keeps failing could take all turns */
    put_off(m, s, STRIPE_SEALED,
            is_damaged              ? JOB_LOST
            : error == ERR_NO_SPACE ? JOB_NO_ROOM
                                    : JOB_NO_SOURCE);
    if (!is_damaged || ++s->lost_tries < COPIES_MAX)
        return;
    s->of->lost++;
    drop(m, s);
}

bool cooling_on_result(struct metaserver *m, const struct copy_task *task,
                       const struct rec_copy_result *result)
{
    struct stripe *s = map_get(&m->layout_jobs->stripes, task->file);
    if (!s)
        return false;
    CHECK(s->state == STRIPE_MAKING && s->made < layout_copies(s->rule.layout));
    pace_copied(m->pace, s->of->run->job, result->bytes);
    if (s->made == 0)
        s->cold = result->cold;
    /* E6: all parts must be of the same bytes. */
    if (result->error != 0 || !cold_equal(&s->cold, &result->cold) ||
        s->cold.layout != s->rule.layout || s->cold.warm_layout != s->chunk.layout)
        try_failed(m, s, result->error);
    else
        s->made++;
    return true;
}

bool cooling_on_lost_task(struct metaserver *m, uint64_t key)
{
    struct stripe *s = map_get(&m->layout_jobs->stripes, key);
    if (s)
        try_failed(m, s, ERR_UNAVAILABLE);
    return s != NULL;
}

/* ---- the commit ---- */

static void on_committed(struct metaserver *m, void *arg, int status)
{
    struct stripe *s = arg;
    if (!is_answered(m, s, status))
        return;
    if (status == 0)
        drop(m, s);
    else
        put_off(m, s, STRIPE_SEALED, JOB_REPAIR);
}

static void commit(struct metaserver *m, struct stripe *s)
{
    if (drop_if_unwanted(m, s))
        return;
    s->state = STRIPE_COMMITTING;
    changes_propose(m,
                    MESSAGE(cold_commit, .job = s->of->run->job, .id = s->chunk.id, .cold = s->cold,
                            .compresses = s->rule.compresses, .epoch = s->epoch),
                    on_committed, s);
}

/* ---- the job ---- */

static void begin_walks(struct cooling *c, const struct job *job)
{
    cool_walk_begin(&c->walk, job);
    cool_walk_begin(&c->count, job);
    c->run->counted = (struct layout_job_left){0, 0, 0};
    c->refused = c->lost = 0;
}

static void end_walks(struct metaserver *m, struct cooling *c)
{
    LIST_EACH_OF(struct stripe, s, &c->stripes, node)
        drop(m, s);
    cool_walk_release(&c->walk);
    cool_walk_release(&c->count);
}

struct cooling *cooling_create(struct layout_job_run *run, const struct job *job)
{
    struct cooling *c = xcalloc(1, sizeof *c);
    c->run = run;
    list_init(&c->stripes);
    begin_walks(c, job);
    return c;
}

void cooling_destroy(struct metaserver *m, struct cooling *take_cooling)
{
    if (!take_cooling)
        return;
    end_walks(m, take_cooling);
    free(take_cooling);
}

/* The daily job must end, or no other would begin. A job of an operator waits for him. */
static bool gives_up(struct metaserver *m, struct stripe *s, uint64_t now_ms)
{
    const struct job *job = fs_job(m->fs, s->of->run->job);
    bool has_failed = s->tries > 1 || s->reason != 0;
    s->moved_ms = has_failed && s->of->run->is_running ? s->moved_ms : now_ms;
    if (!job || job->of_copies.goal != GOAL_COOL_ALL || s->state >= STRIPE_MAKING ||
        is_proposed(s) || s->reason == 0 || now_ms < s->moved_ms + STUCK_MS)
        return false;
    if (s->of->walk.rule.dir == s->rule.dir)
        cool_walk_skip_rule(&s->of->walk);
    s->of->refused++;
    drop(m, s);
    return true;
}

/* A proposal may be applied at once, and its callback drops only its own stripe. */
void cooling_tend(struct metaserver *m, struct cooling *c)
{
    uint64_t now_ms = loop_now_ms();
    bool may_begin = c->run->is_running && !fs_config(m->fs, CONFIG_hold_deletes);
    LIST_EACH_OF(struct stripe, s, &c->stripes, node) {
        if (gives_up(m, s, now_ms))
            continue;
        if (s->state == STRIPE_MAKING && s->made == layout_copies(s->rule.layout))
            commit(m, s);
        else if (s->state == STRIPE_FOUND && may_begin && now_ms >= s->due_ms)
            seal(m, s);
        else if (s->state == STRIPE_SEALED && may_begin && now_ms >= s->due_ms)
            make(m, s);
    }
}

static void count(struct metaserver *m, struct cooling *c, unsigned looks)
{
    struct layout_job_run *run = c->run;
    struct coolable chunk;
    while (cool_walk_next(&c->count, meta_view(m), &looks, &chunk)) {
        run->counted.files++;
        run->counted.chunks++;
        run->counted.bytes += chunk.length;
    }
    run->left = run->counted;
    run->is_counted = c->count.is_over;
}

static void add(struct metaserver *m, struct cooling *c, const struct coolable *chunk)
{
    struct stripe *s = xcalloc(1, sizeof *s);
    *s = (struct stripe){.of = c,
                         .key = STRIPE_KEY | ++m->layout_jobs->last_stripe,
                         .chunk = *chunk,
                         .rule = c->walk.rule,
                         .found_ms = loop_now_ms(),
                         .moved_ms = loop_now_ms(),
                         .pause_ms = PAUSE_FIRST_MS};
    list_append(&c->stripes, &s->node);
    (void)map_put(&m->layout_jobs->stripes, s->key, s);
    c->stripe_count++;
}

/* A command that changes the rule joins the running job. So that job walks again. */
static void follow_rule(struct metaserver *m, struct cooling *c)
{
    const struct job *job = fs_job(m->fs, c->run->job);
    if (!job || job->of_copies.goal != GOAL_COOL)
        return;
    struct fs_cold_rule now = fs_cold_rule_of(meta_view(m), job->of_copies.inode);
    if (now.layout == c->rule.layout && now.after_s == c->rule.after_s &&
        now.compresses == c->rule.compresses && now.is_forced == c->rule.is_forced)
        return;
    c->rule = now;
    end_walks(m, c);
    begin_walks(c, job);
}

bool cooling_go_on(struct metaserver *m, struct cooling *c, unsigned looks, struct msg_job_end *end)
{
    struct coolable chunk;
    follow_rule(m, c);
    count(m, c, looks);
    while (c->run->is_running && c->stripe_count < STRIPES_MAX &&
           cool_walk_next(&c->walk, meta_view(m), &looks, &chunk))
        add(m, c, &chunk);
    end->refused = c->refused + c->walk.refused;
    end->lost = c->lost;
    return c->walk.is_over && c->stripe_count == 0;
}

uint32_t cooling_count(const struct metaserver *m, const struct cooling *c,
                       uint32_t blocked[JOB_REASONS_END])
{
    uint32_t moving = 0;
    LIST_EACH_OF(const struct stripe, s, &c->stripes, node) {
        moving += s->state == STRIPE_MAKING;
        blocked[fs_config(m->fs, CONFIG_hold_deletes) ? JOB_HELD : s->reason]++;
    }
    return moving;
}

/* ---- the daily job ---- */

/* Due a day after the last one, and a day after the oldest rule was set, which had its own job. */
static bool is_daily_due(struct metaserver *m)
{
    int64_t before_ns = wall_now_ns() - (int64_t)DAY_S * 1000000000;
    struct fs_cold_rule rule = {0};
    unsigned count;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (const struct job *j = jobs; j < jobs + count; j++)
        if (j->of_copies.goal == GOAL_COOL_ALL && (job_is_running(j) || j->started_ns > before_ns))
            return false;
    while (fs_next_cold_rule(meta_view(m), rule.dir + 1, &rule) == 0)
        if (rule.layout != 0 && rule.set_ns <= before_ns)
            return !fs_config(m->fs, CONFIG_hold_deletes);
    return false;
}

void cooling_start_daily(struct metaserver *m)
{
    enum { LOOK_EVERY_MS = 60000 };
    if (loop_now_ms() < m->layout_jobs->look_at_rules_ms)
        return;
    m->layout_jobs->look_at_rules_ms = loop_now_ms() + LOOK_EVERY_MS;
    if (!is_daily_due(m))
        return;
    log_info("cooling.daily", "the job for all cold rules begins");
    changes_propose(m,
                    MESSAGE(job_start, .kind = JOB_COPIES, .goal = GOAL_COOL_ALL,
                            .inode = ROOT_INODE, .recursive = 1, .by = slice_str("the leader"),
                            .path = slice_str("/")),
                    NULL, NULL);
}

/* The reconciler (reconciler.h). A *pass* scans all inodes over many ticks, and gets a *verdict* on
 * each chunk: whether it meets the cold rule of its directory, and whether it must move. A pass
 * collects:
 * - totals for each rule, for the reports;
 * - a *worklist* for each rule, and one for the packer: the ranges of inodes that have work;
 * - the *votes*: for each chunk that clones share, the forms that its files want.
 *
 * After a pass, the reconciler starts a job for each rule that has work. It also tells the planner
 * what fault tolerance the rules ask of each code, so that the planner can *widen* the code's
 * table, which spreads each stripe over more servers.
 *
 * Files change during a pass, so its results are only hints: a job judges each chunk again before
 * each step, and whatever a pass has missed, the next one finds. That is also why a new leader
 * needs nothing from the old one.
 *
 * Invariant: `found` is of one complete pass. So a job that gets its work also finds the votes. */
#include "metaserver/mover/reconciler.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/cluster/tolerances.h"
#include "metaserver/mover/layout_run.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

enum {
    PASS_LOOKS = 20000,    /* rows that are read in one tick: a few ms of the loop */
    EXAMINE_LOOKS = 20000, /* for one request */
    RANGES_MAX = 65536,    /* of one worklist; the last one then grows */
    GAP_SLOTS = 16,        /* so many without work do not end a range */
    JOBS_STARTED_MAX = 4,  /* at a time; the operator needs the other places */
    REST_MS = 3600000,     /* between two passes; half of it between two jobs of a rule */
    REST_SHORT_MS = 2000,  /* between passes while space is short, plus REST_TIMES the last one */
    REST_TIMES = 4,
    REST_FAILED_MS = 600000, /* while space is short, after a job that has achieved nothing */
};

struct inode_range {
    uint64_t first, last;
};

struct work_found {
    struct worklist list;
    uint64_t last_slot; /* findings.slots when the last work was found */
};

struct rule_found {
    struct policy_totals totals;
    struct work_found work;
};

/* The results of one pass. */
struct findings {
    struct map rules; /* directory of a rule -> struct rule_found */
    struct work_found packer;
    struct votes votes;
    uint64_t slots; /* that it has judged */
};

struct reconciler {
    struct findings found, finding; /* of the last complete pass, and of the one under way */
    bool is_wanted, is_scanning;
    uint64_t begun, passed; /* numbers of passes */
    struct policy_cursor at;
    uint64_t begun_ms, ended_ms, took_ms;
    uint64_t running_ms;   /* when a pass last left a job running; 0 = none has in this process */
    uint64_t last_started; /* the rule of the last job, so that all rules take turns */
};

static void findings_init(struct findings *f, const struct votes *before)
{
    *f = (struct findings){.slots = 0};
    map_init(&f->rules, random_u64());
    votes_init(&f->votes, random_u64(), before);
}

static void findings_release(struct findings *f)
{
    MAP_EACH(e, &f->rules)
        worklist_release(&((struct rule_found *)e->value)->work.list);
    map_release_and_free(&f->rules);
    worklist_release(&f->packer.list);
    votes_release(&f->votes);
}

/* NULL if the last pass has found no file of that rule. */
static const struct policy_totals *totals_of(const struct reconciler *r, uint64_t dir)
{
    const struct rule_found *found = map_get(&r->found.rules, dir);
    return found ? &found->totals : NULL;
}

struct reconciler *reconciler_create(void)
{
    struct reconciler *r = xcalloc(1, sizeof *r);
    findings_init(&r->found, NULL);
    findings_init(&r->finding, NULL);
    return r;
}

void reconciler_start(struct reconciler *r)
{
    findings_release(&r->found);
    findings_release(&r->finding);
    r->is_wanted = true;
    r->is_scanning = false;
    r->passed = 0;
}

void reconciler_destroy(struct reconciler *take_reconciler)
{
    reconciler_start(take_reconciler);
    free(take_reconciler);
}

uint64_t reconciler_wake(struct reconciler *r)
{
    r->is_wanted = true;
    return r->begun + 1;
}

uint64_t reconciler_passed(const struct reconciler *r)
{
    return r->passed;
}

/* ---- worklists ---- */

/* Adds the chunk's file to the worklist. `slot` counts the chunk slots of the pass. Work that is
 * near the last range extends it, so that the list stays short. */
static void add_work(struct work_found *w, uint64_t slot, const struct verdict *v)
{
    struct bytes *all = &w->list.ranges;
    struct inode_range *ranges = (void *)all->data;
    size_t count = all->size / sizeof *ranges;
    w->list.due.chunks += v->state == COLD_DUE;
    w->list.due.bytes += v->state == COLD_DUE ? v->length : 0;
    if (count > 0 && (ranges[count - 1].last == v->inode || slot <= w->last_slot + GAP_SLOTS ||
                      count == RANGES_MAX))
        ranges[count - 1].last = v->inode;
    else
        bytes_append(all, &(struct inode_range){v->inode, v->inode}, sizeof *ranges);
    w->last_slot = slot;
}

void reconciler_get_work(const struct reconciler *r, uint64_t dir, struct worklist *w)
{
    const struct rule_found *rule = dir != 0 ? map_get(&r->found.rules, dir) : NULL;
    const struct worklist *found = rule ? &rule->work.list : &r->found.packer.list;
    worklist_release(w);
    if (dir != 0 && !rule)
        return;
    bytes_append(&w->ranges, found->ranges.data, found->ranges.size);
    w->due = found->due;
}

bool worklist_scan(struct worklist *w, struct policy_context *c, policy_visit_fn *each, void *arg)
{
    for (struct inode_range range; w->at < w->ranges.size; w->at += sizeof range) {
        memcpy(&range, w->ranges.data + w->at, sizeof range);
        if (w->cursor.inode < range.first)
            w->cursor = (struct policy_cursor){range.first, 0};
        if (!policy_scan(c, &w->cursor, range.last, each, arg))
            return false;
    }
    return true;
}

void worklist_release(struct worklist *w)
{
    bytes_release(&w->ranges);
    *w = (struct worklist){.at = 0};
}

/* ---- the context ---- */

static bool is_less_safe(void *arg, uint8_t to, uint8_t from)
{
    struct metaserver *m = arg;
    return tolerance_falls(m->tolerances, fs_shard_table(m->fs), from, to);
}

void reconciler_find_wanted(struct metaserver *m, struct tolerance ret_wanted[LAYOUT_END])
{
    const struct shard_table *table = fs_shard_table(m->fs);
    struct wire_attr attr;
    memset(ret_wanted, 0, LAYOUT_END * sizeof *ret_wanted);
    for (struct fs_cold_rule rule = {.dir = 0};
         fs_next_cold_rule(meta_view(m), rule.dir + 1, &rule) == 0;) {
        if (rule.layout == 0 || rule.is_forced || fs_get_attr(meta_view(m), rule.dir, &attr) != 0 ||
            attr.layout == 0 || attr.nlink == 0)
            continue;
        const struct policy_totals *t = totals_of(m->layout_jobs->reconciler, rule.dir);
        struct tolerance *wanted = &ret_wanted[rule.layout];
        *wanted = tolerance_max(*wanted, TOLERANCE_OF_A_SERVER);
        LAYOUT_EACH(layout)
            if (layout == attr.layout || (t && layout_set_has(t->replaced, layout)))
                *wanted = tolerance_max(*wanted, tolerance_promised(m->tolerances, table, layout));
    }
}

/* Raises `wanted` for the chunks that cannot cool yet because their replicas survive more than the
 * code does, if a wide table would let them cool. Health does not use this part, since these chunks
 * have lost no tolerance so far. */
static void add_awaited(struct metaserver *m, struct tolerance wanted[LAYOUT_END])
{
    const struct shard_table *table = fs_shard_table(m->fs);
    MAP_EACH(e, &m->layout_jobs->reconciler->found.rules) {
        const struct policy_totals *t = totals_of(m->layout_jobs->reconciler, e->key);
        struct fs_cold_rule rule = fs_cold_rule_at(meta_view(m), e->key);
        if (rule.layout == 0 || rule.is_forced)
            continue;
        LAYOUT_EACH(layout) {
            if (!layout_set_has(t->awaited, layout))
                continue;
            struct tolerance goal = tolerance_max(wanted[rule.layout],
                                                  tolerance_promised(m->tolerances, table, layout));
            if (tolerances_take_width(m->tolerances, table, rule.layout, goal))
                wanted[rule.layout] = goal;
        }
    }
}

static void tell_planner(struct metaserver *m)
{
    struct tolerance wanted[LAYOUT_END];
    reconciler_find_wanted(m, wanted);
    add_awaited(m, wanted);
    tolerances_set_wanted(m->tolerances, wanted);
}

/* Returns true if any class is short. */
static bool find_short_classes(const struct metaserver *m, bool ret_is_short[CLASS_COUNT])
{
    const struct shard_table *table = fs_shard_table(m->fs);
    bool is_any = false;
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        const struct target_report *h = targets_report(m, t->id);
        if (t->state == TARGET_UP && target_ring_weight(t) > 0 && h && h->has_figures &&
            h->figures.bytes_used > h->figures.bytes_total / 100 * CLASS_SHORT_PERCENT)
            is_any = ret_is_short[t->disk_class] = true;
    }
    return is_any;
}

/* Small files that have not changed since this time are packed. INT64_MIN: none is, because packing
 * is off, or because the metaservers have little space for its rows (E46). */
static int64_t rested_ns(struct metaserver *m)
{
    uint64_t after_ms = fs_config(m->fs, CONFIG_pack_after);
    int64_t now_ns = wall_cluster_ns();
    if (after_ms > (uint64_t)now_ns / 1000000 || !space_has_slack(m))
        return INT64_MIN;
    return now_ns - (int64_t)after_ms * 1000000;
}

struct policy_context reconciler_context(struct metaserver *m, int64_t looks)
{
    struct policy_context c = {.fs = m->fs,
                               .view = meta_view(m),
                               .now_ns = wall_cluster_ns(),
                               .rested_ns = rested_ns(m),
                               .votes = &m->layout_jobs->reconciler->found.votes,
                               .overlong = &m->layout_jobs->overlong,
                               .is_less_safe = is_less_safe,
                               .arg = m,
                               .looks = looks};
    (void)find_short_classes(m, c.is_short);
    return c;
}

/* ---- starting jobs ---- */

struct jobs_of_rule {
    bool is_running;        /* any job for its directory, also a paused one */
    const struct job *last; /* the last that has applied the rule, and has ended; or NULL */
};

static struct jobs_of_rule find_jobs(const struct metaserver *m, uint64_t dir)
{
    struct jobs_of_rule found = {false, NULL};
    unsigned count;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (const struct job *j = jobs; j < jobs + count; j++) {
        if (j->kind != JOB_COPIES || j->of_copies.inode != dir || j->of_copies.goal == GOAL_LAYOUT)
            continue;
        found.is_running = found.is_running || job_is_running(j);
        found.last = job_is_running(j) ? found.last : j;
    }
    return found;
}

/* True if the rule may get its next job. The pause is half an hour. While space is short there is
 * none, unless the last job was cancelled or has achieved nothing. */
static bool has_rested(const struct reconciler *r, const struct job *last, bool is_short)
{
    if (!last)
        return true;
    bool has_failed = last->chunks_done == 0 && last->of_copies.refused + last->of_copies.lost > 0;
    int64_t rest_ms = !is_short || last->state == JOB_CANCELLED ? REST_MS / 2
                      : has_failed                              ? REST_FAILED_MS
                                                                : 0;
    int64_t rested_ms = (wall_cluster_ns() - last->ended_ns) / 1000000;
    if (rested_ms < -REST_MS) /* the clock was set back, so only this process can tell */
        rested_ms = r->running_ms == 0 ? rest_ms : (int64_t)(loop_now_ms() - r->running_ms);
    return rested_ms >= rest_ms;
}

static void start_job(struct metaserver *m, const struct fs_cold_rule *rule, uint64_t due_bytes)
{
    struct fs_quota named = {.dir = rule->dir};
    (void)fs_quota_find_path(meta_view(m), &named, &(unsigned){0});
    size_t size = strlen(named.path), cut = size >= JOB_PATH_MAX ? size - JOB_PATH_MAX + 1 : 0;
    log_info("cooling.due", "dir=%llu bytes=%llu: a job applies the cold rule",
             (unsigned long long)rule->dir, (unsigned long long)due_bytes);
    changes_propose(m,
                    MESSAGE(job_start, .kind = JOB_COPIES, .goal = GOAL_RECONCILE,
                            .inode = rule->dir, .recursive = 1, .rate_max = rule->rate_max,
                            .by = slice_str("the leader"), .path = slice_str(named.path + cut)),
                    NULL, NULL);
}

static void start_jobs(struct metaserver *m, struct reconciler *r)
{
    bool is_short = find_short_classes(m, (bool[CLASS_COUNT]){false});
    unsigned count, running = 0;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (const struct job *j = jobs; j < jobs + count; j++)
        running += j->state == JOB_RUNNING && j->of_copies.goal == GOAL_RECONCILE;
    uint64_t turn = r->last_started;
    /* Round robin: first the rules after the one that got the last job, then the others. */
    for (unsigned half = 0; half < 2; half++) {
        struct fs_cold_rule rule = {.dir = half == 0 ? turn : 0};
        while (running < JOBS_STARTED_MAX &&
               fs_next_cold_rule(meta_view(m), rule.dir + 1, &rule) == 0 &&
               (half == 0 || rule.dir <= turn)) {
            const struct policy_totals *t = totals_of(r, rule.dir);
            struct jobs_of_rule its = find_jobs(m, rule.dir);
            if (!t || t->by_state[COLD_DUE].chunks == 0 || its.is_running ||
                !has_rested(r, its.last, is_short))
                continue;
            start_job(m, &rule, t->by_state[COLD_DUE].bytes);
            r->last_started = rule.dir;
            running++;
        }
    }
    if (running > 0)
        r->running_ms = loop_now_ms();
}

/* ---- a pass ---- */

/* One tick of a pass. */
struct stride {
    struct findings *finding;
    struct fs_view *view;
    bool has_rules;
    uint64_t measured; /* the last inode that was asked for its footprint */
    struct rec_inode_ref stale[MEASURED_FILES_MAX];
    uint32_t stale_count;
};

/* Lists the file for files_measure if its recorded disk usage, its *footprint*, is out of date.
 * That happens when a chunk that it shares with another file has moved. No row leads from a chunk
 * to its clones, so only a pass finds these files. */
static void note_footprint(struct stride *s, const struct verdict *v)
{
    bool has_moved = v->chunk.cold.layout != 0 || v->chunk.packed.bundle != 0;
    if (!has_moved || v->chunk.id.inode == v->inode || s->measured == v->inode)
        return;
    s->measured = v->inode;
    if (fs_footprint_is_stale(s->view, v->inode))
        s->stale[s->stale_count++] = (struct rec_inode_ref){.inode = v->inode};
}

/* Adds one chunk to the findings. The states from COLD_DUE on are those in which it does not meet
 * its rule. Returns false to end this tick's scan, when the list of stale files is full. */
static bool note_verdict(void *arg, const struct verdict *v)
{
    struct stride *s = arg;
    struct findings *f = s->finding;
    f->slots++;
    note_footprint(s, v);
    if (v->slots > 1 && (s->has_rules || v->chunk.packed.layout != 0))
        votes_add(&f->votes, &v->chunk.id, v->slots, v->inode, v->vote);
    if (v->moves && v->state != COLD_DUE)
        add_work(&f->packer, f->slots, v);
    struct rule_found *rule = v->rule.dir != 0 ? map_get(&f->rules, v->rule.dir) : NULL;
    if (v->rule.dir != 0 && !rule)
        (void)map_put(&f->rules, v->rule.dir, rule = xcalloc(1, sizeof *rule));
    if (rule)
        policy_totals_add(&rule->totals, v);
    if (rule && v->state >= COLD_DUE)
        add_work(&rule->work, f->slots, v);
    return s->stale_count < MEASURED_FILES_MAX;
}

static void begin_pass(struct metaserver *m, struct reconciler *r)
{
    tell_planner(m);
    r->is_scanning = true;
    r->is_wanted = false;
    r->begun++;
    r->at = (struct policy_cursor){0, 0};
    r->begun_ms = loop_now_ms();
}

static bool has_rules(struct fs_view *v)
{
    return fs_next_cold_rule(v, 0, &(struct fs_cold_rule){0}) != -ERR_NO_ENTRY;
}

/* True if the pass is complete. */
static bool continue_pass(struct metaserver *m, struct reconciler *r)
{
    struct policy_context c = reconciler_context(m, PASS_LOOKS);
    struct stride s = {.finding = &r->finding, .view = c.view, .has_rules = has_rules(c.view)};
    /* Skip the scan if packing is off, and no rule, cold chunk or bundle exists. */
    bool is_idle = c.rested_ns == INT64_MIN && !s.has_rules && fs_cold_totals(c.view).chunks == 0 &&
                   fs_next_bundle(c.view, 0, &(struct bundle){.members = 0}) == -ERR_NO_ENTRY;
    bool is_complete = is_idle || policy_scan(&c, &r->at, UINT64_MAX, note_verdict, &s);
    policy_context_release(&c);
    if (s.stale_count > 0)
        changes_propose(m,
                        MESSAGE(files_measure, .files = {.count = s.stale_count, .items = s.stale}),
                        NULL, NULL);
    return is_complete;
}

static void end_pass(struct metaserver *m, struct reconciler *r)
{
    findings_release(&r->found);
    r->found = r->finding;
    findings_init(&r->finding, &r->found.votes);
    r->is_scanning = false;
    r->passed = r->begun;
    tell_planner(m);
    r->ended_ms = loop_now_ms();
    r->took_ms = r->ended_ms - r->begun_ms;
    log_debug("cooling.pass", "ms=%llu rules=%zu", (unsigned long long)r->took_ms,
              r->found.rules.count);
    if (!fs_config(m->fs, CONFIG_hold_deletes))
        start_jobs(m, r);
}

static bool is_pass_due(struct metaserver *m, const struct reconciler *r)
{
    uint64_t rested_ms = loop_now_ms() - r->ended_ms;
    return r->is_wanted || rested_ms >= REST_MS ||
           (rested_ms >= REST_SHORT_MS + REST_TIMES * r->took_ms &&
            find_short_classes(m, (bool[CLASS_COUNT]){false}) && has_rules(meta_view(m)));
}

void reconciler_tick(struct metaserver *m)
{
    struct reconciler *r = m->layout_jobs->reconciler;
    /* A verdict needs to know which classes are short. */
    if (!r->is_scanning && is_pass_due(m, r) && !targets_first_unheard(m))
        begin_pass(m, r);
    if (r->is_scanning && continue_pass(m, r))
        end_pass(m, r);
}

/* ---- reports ---- */

void reconciler_report(struct metaserver *m, struct msg_status_r *status)
{
    struct fs_cold_totals cold = fs_cold_totals(meta_view(m));
    status->cold_bytes = cold.bytes;
    status->cold_replica_bytes = cold.replica_bytes;
    status->cold_part_bytes = cold.part_bytes;
    MAP_EACH(e, &m->layout_jobs->reconciler->found.rules) {
        const struct policy_totals *t = totals_of(m->layout_jobs->reconciler, e->key);
        status->cold_due_bytes += t->by_state[COLD_DUE].bytes;
        status->cold_stuck_bytes += t->by_state[COLD_NO_SPACE].bytes;
        if (t->overdue_bytes > 0 && !find_jobs(m, e->key).is_running)
            status->cold_stuck_bytes += t->overdue_bytes;
    }
}

static void answer_totals(struct rpc_request *take_request, const struct policy_totals *t,
                          struct msg_cold_report_r *reply)
{
    struct rec_cold_total list[COLD_STATES_END];
    for (unsigned state = 0; t && state < COLD_STATES_END; state++)
        if (t->by_state[state].chunks > 0)
            list[reply->totals.count++] = t->by_state[state];
    reply->totals.items = list;
    rpc_answer(take_request, MESSAGE_OF(cold_report_r, reply));
}

void reconciler_on_report(struct metaserver *m, struct rpc_request *take_request)
{
    const struct reconciler *r = m->layout_jobs->reconciler;
    struct msg_cold_report ask;
    int status = decode_cold_report(take_request->body, &ask);
    if (status != 0)
        rpc_reply_error(take_request, status, NULL, NULL);
    else
        answer_totals(take_request, totals_of(r, ask.dir),
                      &(struct msg_cold_report_r){
                          .age_ms = r->passed != 0 ? loop_now_ms() - r->ended_ms : UINT64_MAX});
}

static bool add_to_totals(void *arg, const struct verdict *v)
{
    policy_totals_add(arg, v);
    return true;
}

void reconciler_on_examine(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_cold_examine ask;
    struct policy_totals totals = {0};
    struct rec_inode_ref file;
    int status = decode_cold_examine(take_request->body, &ask);
    if (status == 0)
        status = meta_refresh_view(m);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    struct msg_cold_report_r reply = {.index = ask.index};
    struct policy_context c = reconciler_context(m, EXAMINE_LOOKS);
    while (c.looks > 0 && rec_inode_ref_next(&ask.files.raw, &file)) {
        for (unsigned state = 0; reply.index > 0 && state < COLD_STATES_END; state++)
            totals.last_inode[state] = file.inode; /* an earlier reply has counted the file */
        if (!policy_visit(&c, file.inode, &reply.index, add_to_totals, &totals))
            break;
        reply.files_done++;
        reply.index = 0;
    }
    policy_context_release(&c);
    answer_totals(take_request, &totals, &reply);
}

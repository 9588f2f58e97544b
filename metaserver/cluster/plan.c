/* One run of the planner (plan.h). planner_run, at the end of this file, lists the steps. This file
 * judges the targets, declares the dead ones offline, forms and removes tables, and detects storms.
 * The other steps have files of their own.
 *
 * Each target first gets a *standing*, which is valid for this run:
 *   WELL     it is up, and was heard recently
 *   SUSPECT  it is up, but silent for suspect_ms, or not yet heard by this leader
 *   EXPIRED  it is up in the table, but its lease has certainly run out
 *   DOWN     it is down in the table, or was put aside for being slow
 *   FAILED   its disk has failed, or it was removed
 *
 * A target is declared offline only when its lease and a margin have passed since this leader last
 * heard it, or since this leader became ready if that is later. So it has stopped serving, even if
 * an earlier leader granted its last lease. A new leader also moves no slot during that time,
 * because it cannot yet tell a live target from a dead one.
 *
 * Invariant: a plan that takes targets offline, fails them, or puts them aside changes no slot.
 * These commands give shards new epochs, so the changes would be ignored. */
#include "metaserver/cluster/plan_private.h"

#include <stdlib.h>
#include <string.h>

#include "metaserver/cluster/balance.h"
#include "metaserver/cluster/tolerances.h"

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/lease_margin.h"
#include "common/base/banned.h"

struct plan_options plan_options_default(void)
{
    return (struct plan_options){
        .lease_ms = 3000,
        .margin_ms = lease_margin_ms(3000),
        .suspect_ms = 1250, /* two heartbeats of 500 ms and a half */
        .down_out_ms = 600000,
        .receptions_max = 2,
        .sends_max = 2,
        .small_max = 16, /* as many as a chunkserver fills at a time */
        .slot_bytes = 32 << 20,
        .replacements_max = 64,
        .settle_ms = 10000,
        .stuck_ms = 20000,
        .initial_targets = 1,
        .layouts_wanted = {{1u << 2}},
        .unused_ms = 300000, /* so that a table does not come and go with each file */
    };
}

/* A round of moves takes some heartbeats, however little they carry. A nearly empty disk shall need
 * no more rounds with 16,384 shards than with 1,024. */
struct plan_options plan_options_for(uint32_t shard_count)
{
    struct plan_options o = plan_options_default();
    uint32_t times = shard_count > 1024 ? shard_count / 1024 : 1;
    o.small_max *= times;
    o.replacements_max *= times;
    return o;
}

struct planner *planner_create(void)
{
    return xcalloc(1, sizeof(struct planner));
}

void planner_destroy(struct planner *p)
{
    if (!p)
        return;
    plan_release_rings(p);
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        balance_destroy(p->balances[i]);
    free(p->fillings);
    free(p);
}

struct standing_of *standing_of(const struct planning *p, uint32_t target)
{
    const struct target *t = shard_table_target(p->view->table, target);
    CHECK(t != NULL);
    return &p->standings[t - p->view->table->targets];
}

/* The target that fills the shard's new members, which is the last one in sync. NULL if there is
 * none, as in a cold shard, whose members rebuild their own parts. */
struct standing_of *plan_source(const struct planning *p, unsigned layout, uint32_t shard)
{
    struct chain_view chain = shard_table_chain(p->view->table, layout, shard);
    return chain.insync_count > 0 ? standing_of(p, chain.member[chain.insync_count - 1]) : NULL;
}

/* ---- the standing of each target ---- */

const struct target_view *plan_view_of(const struct cluster_view *view, uint32_t target)
{
    unsigned low = 0, high = view->target_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (view->targets[middle].target == target)
            return &view->targets[middle];
        if (view->targets[middle].target < target)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

uint64_t target_view_free(const struct target_view *v)
{
    uint64_t taken = v->figures.bytes_used + v->figures.bytes_reserve;
    if (figures_inodes_free(&v->figures) == 0)
        return 0; /* a disk without inodes is a full disk */
    return taken < v->figures.bytes_total ? v->figures.bytes_total - taken : 0;
}

static uint64_t lease_end_ms(const struct planning *p, const struct standing_of *s)
{
    return s->silent_since_ms + p->options->lease_ms + p->options->margin_ms;
}

/* Sets the target's standing, and lists it in the plan if its disk has just failed. The silence of
 * a target that this leader has not heard counts from the takeover, because the previous leader may
 * have granted a lease until then (docs/internals/placement.md, "Leases"). */
static void judge(const struct planning *p, const struct target *t, struct standing_of *s)
{
    const struct target_view *seen = plan_view_of(p->view, t->id);
    uint64_t now = p->view->now_ms, since = p->view->leader_since_ms;
    bool heard = seen && seen->heard;
    s->target = t->id;
    s->pace = &p->paces[t->disk_class];
    s->is_drained = t->admin == TARGET_DRAINING;
    s->is_maintained = t->admin == TARGET_MAINTENANCE;
    s->silent_since_ms = heard && seen->heard_ms > since ? seen->heard_ms : since;
    s->receptions = seen ? seen->receptions : 0;
    uint64_t silent_ms = now > s->silent_since_ms ? now - s->silent_since_ms : 0;
    if (t->state == TARGET_FAILED || t->state == TARGET_OUT)
        s->standing = STANDING_FAILED;
    else if (t->state != TARGET_UP) {
        s->standing = STANDING_DOWN;
        /* down_out counts from the last progress of its start. */
        if (seen && seen->starting_ms > s->silent_since_ms)
            s->silent_since_ms = seen->starting_ms;
    } else if (now >= lease_end_ms(p, s))
        s->standing = STANDING_EXPIRED;
    else if (t->aside) {
        s->standing = STANDING_DOWN;
        s->is_aside = true;
        s->silent_since_ms = seen && seen->aside_ms ? seen->aside_ms : now;
    } else if (!heard || silent_ms >= p->options->suspect_ms)
        s->standing = STANDING_SUSPECT;
    else
        s->standing = STANDING_WELL;
    if (t->state == TARGET_UP && seen && seen->failed)
        p->plan->failed[p->plan->failed_count++] = t->id;
}

/* One drain_of for all targets of a job. */
static void assign_drains(const struct planning *p)
{
    unsigned count = 0;
    for (unsigned i = 0; i < p->view->drain_count; i++) {
        const struct drain_view *d = &p->view->drains[i];
        if (!shard_table_target(p->view->table, d->target))
            continue;
        unsigned at = 0;
        while (at < count && p->drains[at].job != d->job)
            at++;
        if (at == count)
            p->drains[count++] = (struct drain_of){
                .job = d->job, .is_paused = d->is_paused, .rate_max = d->rate_max};
        standing_of(p, d->target)->drain = &p->drains[at];
    }
}

/* Counts the slots of a cold shard that are in sync, and those that are being rebuilt. With fewer
 * than k slots in sync, a rebuild may wait for long. It is then not counted, so that it holds up no
 * other repair (E16). */
static void count_backfills(const struct planning *p, const struct shard *s, unsigned layout,
                            uint32_t *syncing)
{
    bool has_sources = shard_cold_in_sync(s, layout) >= layout_needed(layout);
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct standing_of *its = standing_of(p, s->slot[i].target);
        its->in_sync += s->slot[i].state == SLOT_INSYNC;
        syncing[its - p->standings] += has_sources && s->slot[i].state == SLOT_SYNCING;
    }
    if (s->move.incoming && has_sources)
        syncing[standing_of(p, s->move.incoming) - p->standings]++;
}

/* Adds a busy shard to the counts of its targets: slots, slots in sync, and resyncs sent. `syncing`
 * counts the resyncs that each target receives, in the table's order. */
static void count_transfers(const struct planning *p, unsigned layout, uint32_t shard,
                            uint32_t *syncing)
{
    const struct shard_table *table = p->view->table;
    struct chain_view chain = shard_table_chain(table, layout, shard);
    const struct shard *s = shard_table_shard(table, layout, shard);
    for (unsigned i = 0; i < layout_copies(layout) && s->epoch > 0; i++)
        standing_of(p, s->slot[i].target)->slots++;
    if (s->move.incoming && s->move.state == SLOT_SYNCING) {
        const struct standing_of *from = standing_of(p, s->move.outgoing);
        if (from->drain)
            from->drain->moves++;
    }
    if (layout_is_cold(layout) && s->epoch > 0)
        count_backfills(p, s, layout, syncing);
    for (unsigned i = 0; i < chain.insync_count; i++)
        standing_of(p, chain.member[i])->in_sync++;
    if (shard_proof(s).waits)
        return; /* it waits for a witness or the operator, so no resync runs */
    for (unsigned i = chain.insync_count; i < chain.member_count; i++) {
        syncing[standing_of(p, chain.member[i]) - p->standings]++;
        if (plan_is_stuck(p, chain.member[i]))
            continue;
        standing_of(p, chain.member[chain.insync_count - 1])->sends++;
    }
}

/* Fills p->standings. The census has the counts of the stable shards (in sync, up, and not moving),
 * so only the other, busy shards are read. */
static void judge_all(const struct planning *p)
{
    const struct shard_table *table = p->view->table;
    uint32_t *syncing = xcalloc(table->target_count + 1, sizeof *syncing);
    for (unsigned i = 0; i < table->target_count; i++)
        judge(p, &table->targets[i], &p->standings[i]);
    assign_drains(p);
    TABLE_EACH(layout) {
        for (unsigned i = 0; table->shards[layout] && i < table->target_count; i++) {
            p->standings[i].slots += census_stable_slots(p->view->census, layout, i);
            p->standings[i].in_sync += census_stable_slots(p->view->census, layout, i);
        }
        CENSUS_EACH_BUSY(shard, p->view->census, layout)
            count_transfers(p, layout, shard, syncing);
    }
    for (unsigned i = 0; i < table->target_count; i++)
        if (p->standings[i].receptions < syncing[i] && !plan_is_stuck(p, p->standings[i].target))
            p->standings[i].receptions = syncing[i];
    plan_note_fillings(p, syncing);
    free(syncing);
}

/* ---- dead targets ---- */

/* Delays declaring an expired target dead while the shard's other in-sync targets are silent, too.
 * If they are declared dead together, all stay in sync. One after the other, the first would count
 * as stale although it lacks nothing. */
static void wait_for_suspects(const struct planning *p, unsigned layout, uint32_t shard)
{
    struct chain_view chain = shard_table_chain(p->view->table, layout, shard);
    bool suspect = false;
    for (unsigned i = 0; i < chain.insync_count; i++) {
        enum standing standing = standing_of(p, chain.member[i])->standing;
        if (standing == STANDING_WELL)
            return;
        suspect = suspect || standing == STANDING_SUSPECT;
    }
    for (unsigned i = 0; suspect && i < chain.insync_count; i++) {
        struct standing_of *s = standing_of(p, chain.member[i]);
        s->wait = s->wait || s->standing == STANDING_EXPIRED;
    }
}

/* Lists the expired targets as offline. Also sets wake_at_ms to the next end of a lease or of
 * down_out. */
static void plan_offline(const struct planning *p)
{
    const struct shard_table *table = p->view->table;
    struct plan *plan = p->plan;
    bool any = false;
    for (unsigned i = 0; i < table->target_count; i++)
        any = any || p->standings[i].standing == STANDING_EXPIRED;
    LAYOUT_EACH(layout)
        for (uint32_t shard = 0; any && table->shards[layout] && shard < table->shard_count;
             shard++)
            wait_for_suspects(p, layout, shard);
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct standing_of *s = &p->standings[i];
        uint64_t end_ms = lease_end_ms(p, s);
        if (table->targets[i].state == TARGET_UP && end_ms > p->view->now_ms &&
            end_ms < plan->wake_at_ms)
            plan->wake_at_ms = end_ms;
        uint64_t out_ms = s->silent_since_ms + p->options->down_out_ms;
        if (s->standing == STANDING_DOWN && s->slots > 0 && out_ms > p->view->now_ms &&
            out_ms < plan->wake_at_ms)
            plan->wake_at_ms = out_ms;
        if (s->standing != STANDING_EXPIRED)
            continue;
        /* Wait for suspects (wait_for_suspects) for one more lease at most, even if one suspect
         * follows another. */
        if (s->wait && p->view->now_ms < end_ms + p->options->lease_ms)
            continue;
        plan->offline[plan->offline_count++] = (struct rec_target_life){
            .target = s->target, .incarnation = table->targets[i].incarnation};
    }
}

/* ---- forming and removing tables ---- */

/* Removes an unused table after unused_ms, or at once during a drain, which would otherwise have to
 * move its empty slots. */
static void plan_unform(const struct planning *p)
{
    bool any_drained = false;
    for (unsigned i = 0; i < p->view->table->target_count; i++)
        any_drained = any_drained || (p->standings[i].is_drained && p->standings[i].slots > 0);
    TABLE_EACH(layout) {
        uint64_t *since_ms = &p->planner->unused_since_ms[layout];
        if (!layout_set_has(p->view->unused, layout)) {
            *since_ms = 0;
            continue;
        }
        if (*since_ms == 0 || *since_ms < p->view->leader_since_ms)
            *since_ms = p->view->now_ms;
        if (any_drained || p->view->now_ms >= *since_ms + p->options->unused_ms)
            p->plan->unform_layout = layout; /* one after the other */
    }
}

/* True if a table on the targets that are well survives a server, and also a rack or a zone if one
 * on all targets would. */
static bool is_apart(const struct shard_table *table, unsigned layout, const bool *is_well)
{
    struct domains *all = domains_create(table, NULL), *well = domains_create(table, is_well);
    struct tolerance wanted =
        tolerance_min(tolerance_planned(all, layout, false), (struct tolerance){{1, 1, 1, 1}});
    bool is_enough = !tolerance_is_below(tolerance_planned(well, layout, false),
                                         tolerance_max(wanted, TOLERANCE_OF_A_SERVER));
    domains_destroy(all);
    domains_destroy(well);
    return is_enough;
}

/* A cold table is formed with its parts too near only if no further target may return. */
static bool may_form_cold(const struct planning *p, unsigned layout)
{
    const struct shard_table *table = p->view->table;
    bool *is_well = xcalloc(table->target_count + 1, sizeof *is_well), are_all_well = true;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        if (t->disk_class != layout_class(layout) || target_ring_weight(t) == 0 ||
            t->state == TARGET_FAILED)
            continue;
        is_well[i] = p->standings[i].standing == STANDING_WELL;
        are_all_well = are_all_well && is_well[i];
    }
    bool may_form = are_all_well || is_apart(table, layout, is_well);
    free(is_well);
    return may_form;
}

/* Proposes one wanted table that is not formed yet, if its class has a well target for each slot.
 * Only the cluster's first table also waits for initial_targets. */
static void plan_form(const struct planning *p)
{
    const struct shard_table *table = p->view->table;
    unsigned well[CLASS_COUNT] = {0}, all_well = 0;
    struct layout_set formed = {0};
    bool is_first = true; /* no table is formed yet */
    if (p->plan->weight_count > 0 || p->plan->unform_layout)
        return; /* first let the new weights, or the removal of a table, take effect */
    for (unsigned i = 0; i < table->target_count; i++)
        if (p->standings[i].standing == STANDING_WELL &&
            target_ring_weight(&table->targets[i]) > 0) {
            well[table->targets[i].disk_class]++;
            all_well++;
        }
    TABLE_EACH(layout)
        if (table->shards[layout]) {
            layout_set_add(&formed, layout);
            is_first = false;
        }
    TABLE_EACH(layout) {
        struct layout_set with_it = formed;
        layout_set_add(&with_it, layout);
        if (!layout_set_has(p->options->layouts_wanted, layout) || table->shards[layout] ||
            well[layout_class(layout)] < layout_copies(layout) ||
            (is_first && all_well < p->options->initial_targets) ||
            !shard_table_fits(table, with_it) ||
            (layout_is_cold(layout) && !may_form_cold(p, layout)))
            continue;
        p->plan->form_layout = layout;
        return; /* one after the other: each is a command of its own */
    }
}

/* True if a new leader still awaits the target's first heartbeat. It does not count as away. */
static bool is_not_known_yet(const struct planning *p, const struct standing_of *s)
{
    const struct target_view *seen = plan_view_of(p->view, s->target);
    return s->standing == STANDING_SUSPECT && !(seen && seen->heard);
}

/* A storm: more than a third of the targets are away. The network is then the likely cause, and
 * replacing them would copy everything in vain (D26). One host is never a storm, however many disks
 * it has. */
static void look_for_a_storm(const struct planning *p)
{
    unsigned total = 0, vanished = 0;
    const char *host = NULL;
    bool is_one_host = true;
    for (unsigned i = 0; i < p->view->table->target_count; i++) {
        const struct standing_of *s = &p->standings[i];
        const struct target *t = &p->view->table->targets[i];
        bool away = s->standing != STANDING_WELL && s->standing != STANDING_FAILED &&
                    !is_not_known_yet(p, s);
        if (away && s->is_maintained)
            continue; /* its absence was announced */
        total += s->slots > 0 || s->standing == STANDING_WELL;
        if (!away || s->slots == 0)
            continue;
        vanished++;
        if (host && strcmp(host, t->host) != 0)
            is_one_host = false;
        host = t->host;
    }
    p->plan->vanished = vanished;
    p->plan->storm = !is_one_host && vanished * 3 > total;
}

static void plan_clear(struct plan *plan)
{
    plan->failed_count = plan->offline_count = plan->replacement_count = plan->blocked_count = 0;
    plan->unform_layout = plan->form_layout = plan->vanished = plan->aside_count = 0;
    plan->weight_count = plan->waiting = plan->balance_left = plan->too_near = 0;
    plan->storm = false;
    plan->wake_at_ms = UINT64_MAX;
}

void planner_run(struct planner *planner, const struct cluster_view *view,
                 const struct plan_options *options, struct plan *ret_plan)
{
    struct planning p = {
        .drains = calloc(view->drain_count + 1, sizeof *p.drains),
        .view = view,
        .options = options,
        .standings = calloc(view->table->target_count + 1, sizeof *p.standings),
        .planner = planner,
        .plan = ret_plan,
    };
    CHECK(p.standings != NULL && p.drains != NULL);
    plan_clear(ret_plan);
    census_update(view->census, view->table);
    judge_all(&p);
    plan_update_ring(&p);
    plan_count_too_near(&p);
    plan_set_pace(&p);
    plan_offline(&p);
    plan_aside(&p);
    plan_weights(&p);
    plan_unform(&p);
    plan_form(&p);
    look_for_a_storm(&p);
    bool may_replace = !ret_plan->storm || options->ignore_storm;
    /* Each target gets one lease's time to be heard by a new leader before data moves. */
    uint64_t settled_ms = view->leader_since_ms + options->lease_ms + options->margin_ms;
    /* Targets that leave by this plan give their shards new epochs: replace in the next run. */
    bool steady = ret_plan->offline_count == 0 && ret_plan->failed_count == 0 &&
                  ret_plan->aside_count == 0 && ret_plan->unform_layout == 0;
    if (may_replace && steady && view->now_ms >= settled_ms)
        plan_replacements(&p);
    if (!may_replace)
        plan_block_drains(&p, JOB_STORM);
    free(p.standings);
    free(p.drains);
}

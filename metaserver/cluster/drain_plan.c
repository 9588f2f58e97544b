/* Estimates a drain, and checks whether it can succeed. drain_plan.h describes each check. Each
 * class of disks is treated by itself, in three steps, which are the sections of this file:
 * 1. What there is. Each target gets a `struct place`, with its role in the drain and its slots. A
 *    target reports only its total size, so all its slots are taken to be equally large.
 * 2. Where it would go. A simulation gives each leaving slot to the target that the planner would
 *    choose, and adds the bytes to that target. The slots of other running drains are placed first,
 *    because they compete for the space.
 * 3. The checks. Most of them compare the targets before the drain with those that stay
 *    *afterwards*. */
#include "metaserver/cluster/drain_plan.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "metaserver/cluster/cluster_ring.h"
#include "metaserver/cluster/plan_private.h"
#include "metaserver/cluster/tolerances.h"
#include "common/base/banned.h"

/* One target, in the order of the table. */
struct place {
    const struct target *target;
    const struct target_view *seen; /* NULL: it is not up, or has reported no figures */
    bool leaves;
    bool leaves_too; /* by another drain: its slots take space first */
    bool receives;   /* up, active, and it stays */
    bool stays;      /* it counts among the servers afterwards; one in maintenance returns */
    uint32_t slots;
    uint64_t slot_bytes;  /* a slot of it holds so much */
    uint64_t added_bytes; /* what it would receive */
    uint32_t added_slots;
};

/* The part of a drain in one class of disks. The targets of other classes have empty places. */
struct drain {
    uint8_t disk_class;
    const struct cluster_view *view;
    const struct shard_table *table;
    struct place *places;
    uint64_t mean_bytes, mean_chunks;  /* of a slot */
    uint64_t chunk_bytes;              /* of a chunk, on average */
    struct ring *ring, *ring_of_table; /* the second is the view for the layout being placed */
    uint64_t no_room_bytes;            /* of slots whose possible receivers are all full */
    uint64_t no_target_bytes;          /* of slots that no target may take now */
    /* The last two fields are arguments for pending_of. With heed_room, a target needs free
     * space. */
    bool heed_room;
    uint64_t moving_bytes; /* of the slot that is being placed */
};

static struct place *place_of(const struct drain *d, uint32_t target)
{
    const struct target *t = shard_table_target(d->table, target);
    return t ? &d->places[t - d->table->targets] : NULL;
}

/* As place_of, for a target that must exist because a slot names it. */
static struct place *place_known(const struct drain *d, uint32_t target)
{
    struct place *p = place_of(d, target);
    CHECK(p != NULL);
    return p;
}

/* ---- what there is ---- */

static void count_slots_of(const struct drain *d, unsigned layout, struct drain_load *load)
{
    for (unsigned i = 0; i < d->table->target_count; i++) {
        uint32_t slots = census_stable_slots(d->view->census, layout, i);
        d->places[i].slots += slots;
        load->slots += d->places[i].leaves ? slots : 0;
    }
    CENSUS_EACH_BUSY(n, d->view->census, layout) {
        const struct shard *s = &d->table->shards[layout][n];
        for (unsigned i = 0; s->epoch > 0 && i < layout_copies(layout); i++) {
            struct place *p = place_known(d, s->slot[i].target);
            p->slots++;
            load->slots += p->leaves;
            load->moving +=
                p->leaves && s->move.incoming != 0 && s->move.outgoing == s->slot[i].target;
        }
    }
}

/* Estimates the size of a slot on each target, and adds the data of the leaving targets to `load`.
 * A target without figures gets the mean of the others. */
static void size_slots(struct drain *d, struct drain_load *load)
{
    uint64_t bytes = 0, chunks = 0, slots = 0;
    for (unsigned i = 0; i < d->table->target_count; i++) {
        const struct place *p = &d->places[i];
        bytes += p->seen ? p->seen->figures.chunk_bytes : 0;
        chunks += p->seen ? p->seen->figures.chunks : 0;
        slots += p->seen ? p->slots : 0;
    }
    d->mean_bytes = slots ? bytes / slots : 0;
    d->chunk_bytes = chunks ? bytes / chunks : 0;
    d->mean_chunks = slots ? chunks / slots : 0;
    for (unsigned i = 0; i < d->table->target_count; i++) {
        struct place *p = &d->places[i];
        if (p->slots == 0)
            continue;
        p->slot_bytes = p->seen ? p->seen->figures.chunk_bytes / p->slots : d->mean_bytes;
        if (!p->leaves)
            continue;
        load->bytes += p->seen ? p->seen->figures.chunk_bytes : d->mean_bytes * p->slots;
        load->chunks += p->seen ? p->seen->figures.chunks : d->mean_chunks * p->slots;
    }
}

static void place_init(const struct drain *d, const struct target *t, const uint32_t *targets,
                       unsigned target_count, struct place *ret)
{
    const struct target_view *seen = plan_view_of(d->view, t->id);
    bool has_weight = target_ring_weight(t) > 0, is_up = t->state == TARGET_UP;
    bool returns = t->admin == TARGET_MAINTENANCE && t->state == TARGET_DOWN;
    *ret = (struct place){.target = t, .seen = seen && seen->has_figures && is_up ? seen : NULL};
    for (unsigned i = 0; i < target_count; i++)
        ret->leaves = ret->leaves || targets[i] == t->id;
    ret->leaves_too = !ret->leaves && t->admin == TARGET_DRAINING;
    ret->receives = !ret->leaves && has_weight && is_up && t->admin == TARGET_ACTIVE;
    ret->stays = !ret->leaves && has_weight && (is_up || returns);
}

/* True if one of the targets is of this class. An unknown target counts for the default class. */
static bool has_class(const struct shard_table *table, const uint32_t *targets, unsigned count,
                      unsigned disk_class)
{
    for (unsigned i = 0; i < count; i++) {
        const struct target *t = shard_table_target(table, targets[i]);
        if ((t ? t->disk_class : CLASS_DEFAULT) == disk_class)
            return true;
    }
    return false;
}

/* Adds to `load`. */
static void drain_init(struct drain *d, const struct cluster_view *view, uint8_t disk_class,
                       const uint32_t *targets, unsigned target_count, struct drain_load *load)
{
    *d = (struct drain){.disk_class = disk_class, .view = view, .table = view->table};
    d->places = xcalloc(view->table->target_count + 1, sizeof *d->places);
    for (unsigned i = 0; i < view->table->target_count; i++)
        if (view->table->targets[i].disk_class == disk_class)
            place_init(d, &view->table->targets[i], targets, target_count, &d->places[i]);
    census_update(view->census, view->table);
    TABLE_EACH_OF(disk_class, layout)
        if (plan_counts_table(view, layout))
            count_slots_of(d, layout, load);
    size_slots(d, load);
}

static void drain_release(struct drain *d)
{
    ring_destroy(d->ring);
    free(d->places);
}

/* Adds the slots that a leaving target has already lost to a replacement, while the replacement
 * still awaits the data. */
static void count_owed(const struct drain *d, struct drain_load *load)
{
    TABLE_EACH_OF(d->disk_class, layout)
        CENSUS_EACH_BUSY(n, d->view->census, layout)
            for (unsigned i = 0; plan_counts_table(d->view, layout) && i < layout_copies(layout);
                 i++) {
                const struct slot *slot = &d->table->shards[layout][n].slot[i];
                const struct place *of = slot->instead_of ? place_of(d, slot->instead_of) : NULL;
                if (!of || !of->leaves)
                    continue;
                load->slots++;
                load->moving++;
                load->bytes += d->mean_bytes;
                load->chunks += d->mean_chunks;
            }
}

void drain_load(const struct cluster_view *view, const uint32_t *targets, unsigned target_count,
                struct drain_load *ret_load)
{
    *ret_load = (struct drain_load){0};
    for (unsigned i = 0; i < CLASS_COUNT; i++) {
        struct drain d;
        if (!has_class(view->table, targets, target_count, i))
            continue;
        drain_init(&d, view, (uint8_t)i, targets, target_count, ret_load);
        count_owed(&d, ret_load);
        drain_release(&d);
    }
}

/* ---- where it would go ---- */

static uint64_t used_bytes(const struct place *p)
{
    if (!p->seen)
        return 0;
    return p->seen->figures.bytes_used < p->seen->figures.bytes_total
               ? p->seen->figures.bytes_used
               : p->seen->figures.bytes_total;
}

static uint64_t free_bytes(const struct drain *d, const struct place *p)
{
    uint64_t left = p->seen ? target_view_free(p->seen) : 0;
    /* Chunks like those that move may use up its inodes first. */
    if (left > 0 && d->chunk_bytes > 0 &&
        figures_inodes_free(&p->seen->figures) < left / d->chunk_bytes)
        left = p->seen->figures.inodes_free * d->chunk_bytes;
    return p->added_bytes < left ? left - p->added_bytes : 0;
}

/* The callback of ring_replacement, which prefers the target with the lowest result. RING_CLOSED
 * excludes a target. RING_BUSY makes the slot wait, instead of going to a target that is nearer to
 * the other copies. */
static uint32_t pending_of(const void *arg, uint32_t id)
{
    const struct drain *d = arg;
    const struct place *p = place_of(d, id);
    if (!p || !p->receives)
        return RING_CLOSED;
    if (d->heed_room && free_bytes(d, p) < d->moving_bytes)
        return RING_BUSY; /* wait for space, rather than spread the copies less */
    return p->added_slots;
}

/* Lists the targets that have or will get a slot of the shard, except that of `leaving_slot`. */
static unsigned list_taken(const struct shard *s, unsigned layout, unsigned leaving_slot,
                           const uint32_t *given, unsigned given_count,
                           uint32_t ret_taken[2 * SLOTS_MAX])
{
    unsigned count = 0;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (i != leaving_slot)
            ret_taken[count++] = s->slot[i].target;
    if (s->move.incoming)
        ret_taken[count++] = s->move.incoming;
    for (unsigned i = 0; i < given_count; i++)
        ret_taken[count++] = given[i];
    return count;
}

/* Simulates the moves of one shard: those of the other drains if `others` is set, else those of
 * this drain. `given` lists the receivers so far, since no target may get two slots of a shard.
 *
 * A slot that finds no receiver is tried again without regard to space. If that succeeds, the slot
 * counts in no_room_bytes, and is still added to that receiver. Otherwise it counts in
 * no_target_bytes. */
static void place_shard(struct drain *d, unsigned layout, uint32_t number, bool others)
{
    const struct shard *s = &d->table->shards[layout][number];
    uint32_t given[SLOTS_MAX], taken[2 * SLOTS_MAX], target;
    unsigned given_count = 0;
    for (unsigned i = 0; s->epoch > 0 && i < layout_copies(layout); i++) {
        const struct place *from = place_known(d, s->slot[i].target);
        if (others ? !from->leaves_too : !from->leaves)
            continue;
        unsigned count = list_taken(s, layout, i, given, given_count, taken);
        d->moving_bytes = from->slot_bytes;
        if (s->move.incoming && s->move.outgoing == s->slot[i].target &&
            place_known(d, s->move.incoming)->receives) {
            target = s->move.incoming; /* it is on its way */
        } else {
            d->heed_room = true;
            int status =
                ring_replacement(d->ring_of_table, number, taken, count, pending_of, d, &target);
            if (status != 0) {
                d->heed_room = false;
                status = ring_replacement(d->ring_of_table, number, taken, count, pending_of, d,
                                          &target);
                *(status == 0 ? &d->no_room_bytes : &d->no_target_bytes) += from->slot_bytes;
            }
            if (status != 0)
                continue;
            given[given_count++] = target;
        }
        place_known(d, target)->added_bytes += from->slot_bytes;
        place_known(d, target)->added_slots++;
    }
}

static void place_all(struct drain *d, bool others)
{
    bool has_any = false;
    d->no_room_bytes = d->no_target_bytes = 0;
    for (unsigned i = 0; i < d->table->target_count; i++)
        has_any |= others ? d->places[i].leaves_too : d->places[i].leaves;
    if (!has_any)
        return;
    TABLE_EACH_OF(d->disk_class, layout) {
        d->ring_of_table = ring_view(d->ring, layout, layout_set_has(d->view->wide, layout));
        for (uint32_t n = 0; plan_counts_table(d->view, layout) && n < d->table->shard_count; n++)
            place_shard(d, layout, n, others);
        ring_destroy(d->ring_of_table);
    }
}

/* ---- the checks ---- */

static struct rec_job_check *add_check(struct drain_plan *plan, enum job_check_kind kind,
                                       uint64_t need, uint64_t have)
{
    CHECK(plan->check_count < DRAIN_CHECKS_MAX);
    struct rec_job_check *c = &plan->checks[plan->check_count++];
    *c = (struct rec_job_check){
        .check = (uint8_t)kind, .is_good = need <= have, .need = need, .have = have};
    plan->is_good = plan->is_good && c->is_good;
    return c;
}

/* True if the target is part of the cluster before the drain, or `afterwards`. */
static bool is_present(const struct place *p, bool afterwards)
{
    return p->stays || (!afterwards && p->leaves);
}

static unsigned count_hosts(const struct drain *d, bool afterwards)
{
    unsigned count = 0;
    for (unsigned i = 0; i < d->table->target_count; i++) {
        const struct place *p = &d->places[i];
        bool is_new = is_present(p, afterwards);
        for (unsigned j = 0; j < i && is_new; j++)
            is_new = !is_present(&d->places[j], afterwards) ||
                     strcmp(d->places[j].target->host, p->target->host) != 0;
        count += is_new;
    }
    return count;
}

/* By the table's order of targets. The caller frees it. */
static bool *list_counted(const struct drain *d, bool afterwards)
{
    bool *is_counted = xcalloc(d->table->target_count + 1, sizeof *is_counted);
    for (unsigned i = 0; i < d->table->target_count; i++)
        is_counted[i] = is_present(&d->places[i], afterwards);
    return is_counted;
}

/* The parts that the targets can hold with at most `most` on a host. */
static unsigned count_places(const struct drain *d, unsigned most, bool afterwards)
{
    unsigned places = 0;
    for (const struct place *p = d->places; p < d->places + d->table->target_count; p++) {
        unsigned before = 0;
        if (!is_present(p, afterwards))
            continue;
        for (const struct place *other = d->places; other < p; other++)
            before +=
                is_present(other, afterwards) && strcmp(other->target->host, p->target->host) == 0;
        places += before < most;
    }
    return places;
}

/* The parts of a cold shard that fit afterwards, up to all. A host may have m of them (E14). If the
 * hosts are too few for that, it may have as many as it must today, and no more (E15). */
static unsigned count_cold_places(const struct drain *d, unsigned layout)
{
    unsigned parts = layout_copies(layout), most = layout_parity(layout);
    while (most < parts && count_places(d, most, false) < parts)
        most++;
    unsigned places = count_places(d, most, true);
    return places < parts ? places : parts;
}

/* How many of the layout's slots the remaining targets can keep apart; the result is compared with
 * layout_copies. For replicas it is the number of hosts, or that of the targets if the hosts are
 * too few even before the drain. */
static unsigned servers_for(const struct drain *d, unsigned layout)
{
    unsigned targets = 0;
    if (layout_is_cold(layout))
        return count_cold_places(d, layout);
    for (unsigned i = 0; i < d->table->target_count; i++)
        targets += d->places[i].stays;
    return count_hosts(d, false) >= layout_copies(layout) ? count_hosts(d, true) : targets;
}

/* True if the table for so many copies is in use. One that is wanted and not formed yet counts,
 * because writers wait for it; unless its last file has gone again (`unused`). */
static bool needs_servers(const struct drain *d, unsigned layout)
{
    return plan_counts_table(d->view, layout) ||
           (layout_set_has(d->view->wanted, layout) && !layout_set_has(d->view->unused, layout));
}

/* A target in maintenance, which could take slots when it is back; 0 = none. */
static uint32_t find_maintained(const struct drain *d)
{
    for (unsigned i = 0; i < d->table->target_count; i++)
        if (d->places[i].stays && d->places[i].target->admin == TARGET_MAINTENANCE)
            return d->places[i].target->id;
    return 0;
}

static void check_space(struct drain *d, uint64_t need, struct drain_plan *plan)
{
    uint64_t have = 0;
    bool are_enough = true;
    place_all(d, true);
    for (unsigned i = 0; i < d->table->target_count; i++)
        have += d->places[i].receives ? free_bytes(d, &d->places[i]) : 0;
    place_all(d, false);
    TABLE_EACH_OF(d->disk_class, layout)
        are_enough = are_enough &&
                     (!needs_servers(d, layout) || servers_for(d, layout) >= layout_copies(layout));
    /* A lack of servers is reported by the checks SERVERS and COPIES, not here again. */
    uint64_t unplaced = d->no_room_bytes + (are_enough ? d->no_target_bytes : 0);
    /* The total free space may suffice, but be on the wrong targets. The check must fail then,
     * too. */
    if (unplaced > 0 && have >= need)
        have = need > unplaced ? need - unplaced : 0;
    struct rec_job_check *c = add_check(plan, JOB_CHECK_SPACE, need, have);
    c->target = c->is_good ? 0 : find_maintained(d);
}

static void check_servers(const struct drain *d, unsigned layout_of_new, struct drain_plan *plan)
{
    if (layout_class(layout_of_new) == d->disk_class)
        (void)add_check(plan, JOB_CHECK_SERVERS, layout_copies(layout_of_new),
                        servers_for(d, layout_of_new));
    TABLE_EACH_OF(d->disk_class, layout)
        if (needs_servers(d, layout))
            add_check(plan, JOB_CHECK_COPIES, layout_copies(layout), servers_for(d, layout))
                ->layout = (uint8_t)layout;
}

static struct domains *create_domains(const struct drain *d, bool afterwards)
{
    bool *is_counted = list_counted(d, afterwards);
    struct domains *domains = domains_create(d->table, is_counted);
    free(is_counted);
    return domains;
}

/* Keeps in `worst` the table whose tolerance falls most; of equal ones, the table that survives
 * most. `need` and `have` are the tolerances plus one. The comparison is of need - have, rearranged
 * so that no unsigned value becomes negative. */
static void note_worst(struct rec_job_check *worst, uint8_t layout, int before, int after)
{
    uint64_t need = before < 0 ? 0 : before + 1u, have = after < 0 ? 0 : after + 1u;
    if (need + worst->have > worst->need + have ||
        (need + worst->have == worst->need + have && need > worst->need))
        *worst = (struct rec_job_check){.need = need, .have = have, .layout = layout};
}

/* No table may survive less than before. Racks and zones are always reported where they matter.
 * Hosts are reported only if their tolerance falls although enough servers stay, because a lack of
 * servers has failed another check already. */
static void check_tolerance(const struct drain *d, unsigned layout_of_new, struct drain_plan *plan)
{
    static const enum job_check_kind checks[DOMAIN_KINDS] = {[DOMAIN_SERVER] = JOB_CHECK_HOSTS,
                                                             [DOMAIN_RACK] = JOB_CHECK_RACKS,
                                                             [DOMAIN_ZONE] = JOB_CHECK_ZONES};
    struct domains *before = create_domains(d, false), *after = create_domains(d, true);
    struct rec_job_check worst[DOMAIN_KINDS] = {{0}};
    unsigned racks = domains_count(before, d->disk_class, DOMAIN_RACK),
             zones = domains_count(before, d->disk_class, DOMAIN_ZONE);
    TABLE_EACH_OF(d->disk_class, layout) {
        if (layout != layout_of_new && !needs_servers(d, layout))
            continue;
        bool is_wide = layout_set_has(d->view->wide, layout);
        struct tolerance had = tolerance_planned(before, layout, is_wide),
                         has = tolerance_planned(after, layout, is_wide);
        for (enum domain_kind kind = DOMAIN_SERVER; kind < DOMAIN_KINDS; kind++)
            if (kind != DOMAIN_SERVER ||
                (has.of[kind] < had.of[kind] && servers_for(d, layout) >= layout_copies(layout)))
                note_worst(&worst[kind], layout, had.of[kind], has.of[kind]);
    }
    for (enum domain_kind kind = DOMAIN_SERVER; kind < DOMAIN_KINDS; kind++)
        if (worst[kind].need > 0 && domain_kind_matters(kind, racks, zones))
            add_check(plan, checks[kind], worst[kind].need, worst[kind].have)->layout =
                worst[kind].layout;
    domains_destroy(before);
    domains_destroy(after);
}

static uint64_t per_mille(uint64_t part, uint64_t whole)
{
    if (whole == 0)
        return 0;
    return whole < UINT64_MAX / 4000 ? part * 1000 / whole : part / (whole / 1000);
}

/* Finds the receiver that would be fullest afterwards. It may fill up to its reserve, or stay as
 * full as it is today. */
static void check_fullest(const struct drain *d, struct drain_plan *plan)
{
    const struct place *fullest = NULL;
    uint64_t most = 0, today = 0, limit = 1000;
    bool any = false;
    for (unsigned i = 0; i < d->table->target_count; i++)
        any = any || d->places[i].added_slots > 0;
    for (unsigned i = 0; i < d->table->target_count; i++) {
        const struct place *p = &d->places[i];
        if (!p->receives || !p->seen || (any && p->added_slots == 0))
            continue;
        uint64_t used = used_bytes(p), total = p->seen->figures.bytes_total;
        uint64_t after = per_mille(used + p->added_bytes, total);
        if (fullest && after <= most)
            continue;
        fullest = p;
        most = after;
        today = per_mille(used, total);
        limit = 1000 - per_mille(p->seen->figures.bytes_reserve, total);
    }
    if (today > limit)
        limit = today;
    add_check(plan, JOB_CHECK_FULLEST, most, limit)->target = fullest ? fullest->target->id : 0;
}

/* True if fewer than k parts of a cold shard are in sync, and a leaving target with a further part
 * is offline. */
static bool is_needed_part_lost(const struct drain *d, const struct shard *s, unsigned layout)
{
    bool is_away = false;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        is_away |= s->slot[i].state == SLOT_OFFLINE && place_known(d, s->slot[i].target)->leaves;
    return is_away && shard_cold_in_sync(s, layout) < layout_needed(layout);
}

/* True if all good copies of a replicated shard are on leaving targets that are not up. */
static bool is_last_copy_lost(const struct drain *d, const struct shard *s, unsigned layout)
{
    bool leaves = false, went_back = shard_proof(s).went_back;
    for (unsigned i = 0; s->epoch > 0 && i < layout_copies(layout); i++) {
        const struct slot *slot = &s->slot[i];
        const struct place *p = place_of(d, slot->target);
        /* An authority whose disk was rolled back counts as in sync, but its witnesses have the
         * good copies. */
        if (went_back ? !(slot->marks & SLOT_WITNESS)
                      : slot->state != SLOT_INSYNC && slot->state != SLOT_LEAVING)
            continue;
        if (!p->leaves || p->target->state == TARGET_UP)
            return false;
        leaves = true;
    }
    return leaves;
}

static void check_last_copy(const struct drain *d, struct drain_plan *plan)
{
    uint64_t count = 0;
    TABLE_EACH_OF(d->disk_class, layout)
        for (uint32_t n = 0; plan_counts_table(d->view, layout) && n < d->table->shard_count; n++)
            count += (layout_is_cold(layout) ? is_needed_part_lost : is_last_copy_lost)(
                d, &d->table->shards[layout][n], layout);
    (void)add_check(plan, JOB_CHECK_LAST_COPY, count, 0);
}

void drain_plan_make(const struct cluster_view *view, const uint32_t *targets,
                     unsigned target_count, unsigned layout, struct drain_plan *ret_plan)
{
    *ret_plan = (struct drain_plan){.is_good = true};
    for (unsigned i = 0; i < CLASS_COUNT; i++) {
        struct drain d;
        uint64_t bytes_before = ret_plan->load.bytes;
        unsigned first = ret_plan->check_count;
        if (!has_class(view->table, targets, target_count, i))
            continue;
        drain_init(&d, view, (uint8_t)i, targets, target_count, &ret_plan->load);
        d.ring = cluster_ring_create(view->table, i, targets, target_count);
        check_space(&d, ret_plan->load.bytes - bytes_before, ret_plan);
        check_servers(&d, layout, ret_plan);
        check_tolerance(&d, layout, ret_plan);
        check_fullest(&d, ret_plan);
        check_last_copy(&d, ret_plan);
        drain_release(&d);
        while (first < ret_plan->check_count)
            ret_plan->checks[first++].disk_class = (uint8_t)i;
    }
}

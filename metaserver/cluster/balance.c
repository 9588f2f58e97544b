/* The planner: moves slots until the load of each target fits its weight. Each class of disks has a
 * balance of its own.
 *
 * Each run of the planner has two steps here:
 * 1. plan_balance keeps a *placement plan*, which lists the targets of each shard as they were
 *    (`from`) and as they shall be (`to`). It makes a new one if the inputs have changed, or if the
 *    shard table no longer fits the old one.
 * 2. plan_balance_moves starts some of the moves that are still missing. When none is missing, it
 *    clears the targets' mark `rebalance`.
 *
 * The *load* of a target is its number of slots. A *changed* target is one whose load the plan
 * shall correct: it has the mark, or its disk is overfull. A *closed* target keeps its slots, but
 * receives none. A *row* is the list of one shard's targets in `from` or `to`. `p->plan` is not the
 * placement plan, but the commands that this run proposes. */
#include "metaserver/cluster/balance.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "common/base/banned.h"

enum { GIVES_PART = 10 /* of its slots that an overfull target gives away at a time */ };

struct balance {
    uint8_t disk_class;
    uint64_t digest;      /* of what the plan was made from, besides the slots */
    uint64_t fit_version; /* the shard table fitted the plan at this version */
    uint32_t shard_count, planned;
    bool is_usable;                              /* in this run: every slot is well */
    bool is_possible;                            /* there are enough targets */
    uint32_t *from[LAYOUT_END], *to[LAYOUT_END]; /* by layout, then [shard * copies + slot] */
};

/* What a plan is made from. */
struct inputs {
    uint32_t *loads; /* slots, by the table's order of targets, as the next three */
    uint32_t *weights;
    bool *is_changed, *is_closed;
    unsigned changed_count;
    uint64_t digest;
};

static void clear(struct balance *b)
{
    TABLE_EACH_OF(b->disk_class, layout) {
        free(b->from[layout]);
        free(b->to[layout]);
    }
    *b = (struct balance){.disk_class = b->disk_class};
}

void balance_destroy(struct balance *b)
{
    if (!b)
        return;
    clear(b);
    free(b);
}

/* ---- the present ---- */

/* The target that the slot will have once the shard's current move has ended. */
static uint32_t holder(const struct shard *s, unsigned slot)
{
    CHECK(s);
    bool moves = s->move.incoming && s->slot[slot].target == s->move.outgoing;
    return moves ? s->move.incoming : s->slot[slot].target;
}

static bool holds(const struct shard *s, unsigned copies, uint32_t target)
{
    for (unsigned i = 0; i < copies; i++)
        if (holder(s, i) == target)
            return true;
    return false;
}

static bool is_listed(const uint32_t *row, unsigned copies, uint32_t target)
{
    for (unsigned i = 0; i < copies; i++)
        if (row[i] == target)
            return true;
    return false;
}

/* False while a slot of the class awaits a repair, because repairs come before balancing. A repair
 * that is stuck on a full disk does not count, since balancing may free the space. */
static bool is_every_slot_well(const struct planning *p, const struct balance *b)
{
    const struct shard_table *table = p->view->table;
    TABLE_EACH_OF(b->disk_class, layout)
        CENSUS_EACH_BUSY(shard, p->view->census, layout)
            for (unsigned i = 0; i < layout_copies(layout); i++) {
                const struct slot *slot = &table->shards[layout][shard].slot[i];
                if (slot->state == SLOT_OFFLINE ||
                    (slot->state == SLOT_SYNCING && !plan_is_stuck(p, slot->target)))
                    return false;
            }
    return true;
}

/* ---- the targets that take part ---- */

static void count_loads(const struct planning *p, const struct balance *b, uint32_t *loads)
{
    const struct shard_table *table = p->view->table;
    TABLE_EACH_OF(b->disk_class, layout) {
        for (unsigned i = 0; table->shards[layout] && i < table->target_count; i++)
            loads[i] += census_stable_slots(p->view->census, layout, i);
        CENSUS_EACH_BUSY(shard, p->view->census, layout)
            for (unsigned i = 0; i < layout_copies(layout); i++)
                loads[standing_of(p, holder(&table->shards[layout][shard], i)) - p->standings]++;
    }
}

/* FNV-1a. */
static uint64_t digest_number(uint64_t digest, uint32_t number)
{
    for (unsigned shift = 0; shift < 32; shift += 8)
        digest = (digest ^ (number >> shift & 0xff)) * 0x100000001b3u;
    return digest;
}

static uint64_t digest_text(uint64_t digest, const char *text)
{
    for (; *text; text++)
        digest = (digest ^ (uint8_t)*text) * 0x100000001b3u;
    return digest;
}

/* Fills in the inputs for target i. It has no weight if it is drained, or down without slots. */
static void note_target(const struct planning *p, unsigned i, struct inputs *in)
{
    const struct target *t = &p->view->table->targets[i];
    bool is_up = t->state == TARGET_UP, is_settled = capacity_is_settled(p, t->id);
    bool is_overfull = is_up && capacity_is_overfull(p, t->id);
    in->weights[i] = is_up || in->loads[i] > 0 ? target_ring_weight(t) : 0;
    in->is_closed[i] = !is_up || t->admin != TARGET_ACTIVE || capacity_is_full(p, t->id) ||
                       (t->rebalance && !is_settled);
    in->is_changed[i] = is_up && t->admin == TARGET_ACTIVE && in->weights[i] > 0 && is_settled &&
                        (t->rebalance || is_overfull);
    in->changed_count += in->is_changed[i];
    in->digest = digest_number(in->digest, t->id);
    in->digest = digest_number(in->digest, in->weights[i]);
    in->digest =
        digest_number(in->digest, (uint32_t)in->is_closed[i] << 2 |
                                      (uint32_t)in->is_changed[i] << 1 | (uint32_t)is_overfull);
    in->digest = digest_text(in->digest, t->host);
}

static void inputs_gather(const struct planning *p, const struct balance *b, struct inputs *in)
{
    unsigned count = p->view->table->target_count;
    *in = (struct inputs){.loads = calloc(count + 1, sizeof *in->loads),
                          .weights = calloc(count + 1, sizeof *in->weights),
                          .is_changed = calloc(count + 1, sizeof *in->is_changed),
                          .is_closed = calloc(count + 1, sizeof *in->is_closed),
                          .digest = 0xcbf29ce484222325u};
    CHECK(in->loads != NULL && in->weights != NULL && in->is_changed != NULL &&
          in->is_closed != NULL);
    count_loads(p, b, in->loads);
    TABLE_EACH_OF(b->disk_class, layout)
        if (layout_set_has(p->view->wide, layout))
            in->digest = digest_number(in->digest, layout);
    for (unsigned i = 0; i < count; i++)
        if (p->view->table->targets[i].disk_class == b->disk_class)
            note_target(p, i, in);
}

static void inputs_release(const struct inputs *in)
{
    free(in->loads);
    free(in->weights);
    free(in->is_changed);
    free(in->is_closed);
}

/* Lowers the weight of each overfull target in `in`, so that the plan takes a tenth of its slots
 * away. A plan allows a target 105 % of its fair share, so the weight is scaled by goal / (1.05 *
 * fair). For example, with a load and a fair share of 100 slots, the goal is 89, and a weight of
 * 1,000 becomes 847. A weight never falls below half, or the other disks would fill up instead. */
static void lower_overfull(const struct planning *p, const struct inputs *in)
{
    const struct shard_table *table = p->view->table;
    uint64_t weight_total = 0, load_total = 0;
    for (unsigned i = 0; i < table->target_count; i++) {
        weight_total += in->weights[i];
        load_total += in->loads[i];
    }
    for (unsigned i = 0; i < table->target_count; i++) {
        uint64_t fair = load_total * in->weights[i] / (weight_total ? weight_total : 1);
        if (!in->is_changed[i] || fair == 0 || !capacity_is_overfull(p, table->targets[i].id))
            continue;
        uint64_t goal = in->loads[i] - in->loads[i] / GIVES_PART - 1;
        uint64_t weight = in->weights[i] * goal * 100 / (fair * 105);
        uint64_t least = in->weights[i] / 2 + 1;
        if (in->loads[i] > 0 && weight < in->weights[i])
            in->weights[i] = (uint32_t)(weight < least ? least : weight);
    }
}

/* ---- the plan ---- */

static void read_slots(const struct shard_table *table, unsigned layout, uint32_t *ids)
{
    unsigned copies = layout_copies(layout);
    for (uint32_t shard = 0; shard < table->shard_count; shard++)
        for (unsigned i = 0; i < copies; i++)
            ids[(size_t)shard * copies + i] = holder(&table->shards[layout][shard], i);
}

/* Replaces the placement plan by a new one, which starts from the present slots. */
static void make_placement(const struct planning *p, const struct inputs *in, struct balance *b)
{
    const struct shard_table *table = p->view->table;
    uint32_t *changed = xcalloc((size_t)2 * table->target_count + 1, sizeof *changed);
    uint32_t *closed = changed + table->target_count;
    struct placement placement = {
        .shard_count = table->shard_count, .changed = changed, .closed = closed};
    struct placement_report report = {0};
    clear(b);
    lower_overfull(p, in);
    for (unsigned i = 0; i < table->target_count; i++) {
        if (in->is_changed[i])
            changed[placement.changed_count++] = table->targets[i].id;
        if (in->is_closed[i])
            closed[placement.closed_count++] = table->targets[i].id;
    }
    struct ring *ring = shard_table_ring(table, b->disk_class, in->weights);

    *b = (struct balance){.disk_class = b->disk_class,
                          .digest = in->digest,
                          .shard_count = table->shard_count,
                          .is_possible = true};
    TABLE_EACH_OF(b->disk_class, layout) {
        size_t count = (size_t)table->shard_count * layout_copies(layout);
        if (!table->shards[layout])
            continue;
        b->from[layout] = xcalloc(count + 1, sizeof **b->from);
        b->to[layout] = xcalloc(count + 1, sizeof **b->to);
        read_slots(table, layout, b->from[layout]);
        memcpy(b->to[layout], b->from[layout], count * sizeof **b->to);
        struct ring *view = ring_view(ring, layout, layout_set_has(p->view->wide, layout));
        placement.ring = view;
        placement.copies = layout_copies(layout);
        b->is_possible &= placement_plan(&placement, b->to[layout], &report) == 0;
        b->planned += report.moved;
        ring_destroy(view);
    }
    ring_destroy(ring);
    free(changed);
}

/* True if the shard is on its way from its row in `from` to its row in `to`: each of its targets is
 * in one of the rows, and it still has each target that is in both. That may be false after a
 * repair, or if a move has failed that was under way when the plan was made. */
static bool fits_shard(const struct balance *b, const struct shard *s, unsigned layout,
                       uint32_t shard)
{
    unsigned copies = layout_copies(layout);
    const uint32_t *from = b->from[layout] + (size_t)shard * copies;
    const uint32_t *to = b->to[layout] + (size_t)shard * copies;
    for (unsigned i = 0; i < copies; i++) {
        uint32_t target = holder(s, i);
        if (!is_listed(from, copies, target) && !is_listed(to, copies, target))
            return false;
        if (is_listed(from, copies, to[i]) && !holds(s, copies, to[i]))
            return false;
    }
    return true;
}

static bool fits(const struct balance *b, const struct shard_table *table)
{
    if (b->shard_count != table->shard_count || b->fit_version > table->version)
        return false;
    TABLE_EACH_OF(b->disk_class, layout) {
        if ((b->from[layout] != NULL) != (table->shards[layout] != NULL))
            return false;
        SHARD_EACH_CHANGED(shard, table, layout, b->fit_version)
            if (!fits_shard(b, &table->shards[layout][shard], layout, shard))
                return false;
    }
    return true;
}

/* Keeps, remakes or drops the placement plan of one class. None is needed unless a target is
 * changed, or the copies of a shard stand too near. */
static void balance_class(struct planning *p, uint8_t disk_class)
{
    struct balance **kept = &p->planner->balances[disk_class], none = {.disk_class = disk_class};
    struct inputs in;
    inputs_gather(p, &none, &in);
    if (in.changed_count == 0 && p->too_near[disk_class] == 0) {
        balance_destroy(*kept);
        *kept = NULL;
        inputs_release(&in);
        return;
    }
    if (!*kept) {
        *kept = xmalloc(sizeof **kept);
        **kept = none;
    }
    struct balance *b = *kept;
    b->is_usable = is_every_slot_well(p, b);
    if (b->is_usable && (b->digest != in.digest || !fits(b, p->view->table))) {
        make_placement(p, &in, b);
        b->is_usable = true;
    }
    if (b->is_usable)
        b->fit_version = p->view->table->version;
    inputs_release(&in);
}

void plan_balance(struct planning *p)
{
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        balance_class(p, (uint8_t)i);
}

/* ---- its moves ---- */

static bool may_receive(const struct planning *p, uint32_t target)
{
    const struct standing_of *s = standing_of(p, target);
    return s->standing == STANDING_WELL && !s->is_maintained && !s->is_drained &&
           s->receptions < s->pace->moves_max.receptions && plan_has_room(p, s);
}

uint32_t balance_destination(const struct planning *p, unsigned layout, uint32_t shard,
                             uint32_t target)
{
    const struct balance *b = p->planner->balances[layout_class(layout)];
    const struct shard *s = shard_table_shard(p->view->table, layout, shard);
    unsigned copies = layout_copies(layout);
    uint32_t destination = RING_CLOSED;
    if (!b || !b->is_usable || !b->is_possible || !s || !holds(s, copies, target))
        return RING_CLOSED;
    const uint32_t *row = b->to[layout] + (size_t)shard * copies;
    if (is_listed(row, copies, target))
        return RING_CLOSED;
    for (unsigned i = 0; i < copies; i++) {
        const struct standing_of *in = standing_of(p, row[i]);
        if (holds(s, copies, row[i]) || in->standing != STANDING_WELL || in->is_maintained ||
            in->is_drained || !plan_has_room(p, in) ||
            plan_brings_nearer(p, s, layout, target, row[i]))
            continue;
        if (may_receive(p, row[i]))
            return row[i];
        destination = RING_BUSY;
    }
    return destination;
}

/* One slot of a shard that the plan wants elsewhere; slots of drained targets go by the drain. */
struct wanted_move {
    uint32_t outgoing, incoming;
    unsigned count;   /* slots of this shard that have yet to move */
    bool is_complete; /* no move is under way, and none can be made, not even by a drain */
};

/* Looks for an outgoing and an incoming target whose exchange brings the copies no nearer. Each
 * step needs this test, because the plan keeps the copies apart only at its end (D41). Returns
 * false if no such pair exists. Sets the pair in `move` only if both targets can begin now. */
static bool pair_up(const struct planning *p, const struct shard *s, unsigned layout,
                    const uint32_t *row, struct wanted_move *move)
{
    unsigned copies = layout_copies(layout);
    bool has_pair = false;
    for (unsigned i = 0; i < copies; i++) {
        uint32_t out = s->slot[i].target;
        for (unsigned k = 0; !is_listed(row, copies, out) && k < copies; k++) {
            if (holds(s, copies, row[k]) || plan_brings_nearer(p, s, layout, out, row[k]))
                continue;
            const struct standing_of *from = standing_of(p, out);
            has_pair = true;
            if (from->standing == STANDING_WELL && !from->is_drained && may_receive(p, row[k])) {
                move->outgoing = out;
                move->incoming = row[k];
            }
        }
    }
    return has_pair;
}

static struct wanted_move wanted_move(const struct planning *p, const struct balance *b,
                                      unsigned layout, uint32_t shard)
{
    unsigned copies = layout_copies(layout);
    const struct shard *s = shard_table_shard(p->view->table, layout, shard);
    const uint32_t *row = b->to[layout] + (size_t)shard * copies;
    struct wanted_move move = {0, 0, 0, false};
    unsigned leave = 0, enter = 0;
    for (unsigned i = 0; i < copies; i++) {
        uint32_t out = holder(s, i);
        leave += !is_listed(row, copies, out) && !standing_of(p, out)->is_drained;
        enter += !holds(s, copies, row[i]);
    }
    if (!s->move.incoming && !pair_up(p, s, layout, row, &move))
        enter = 0; /* the shard stays as it is, since distance outranks load */
    move.count = leave < enter ? leave : enter;
    move.is_complete = enter == 0 && s->move.incoming == 0;
    return move;
}

/* Proposes the move, unless no pair can begin now, or the source is not well or at its limit. A
 * cold shard has no single source, and does not move while deletes are held after a restore
 * (E13). */
static void start_move(const struct planning *p, uint8_t layout, uint32_t shard,
                       const struct wanted_move *move)
{
    const struct shard *s = shard_table_shard(p->view->table, layout, shard);
    struct standing_of *source = plan_source(p, layout, shard);
    if (move->incoming == 0 || (!source && p->view->holds_deletes))
        return;
    if (source &&
        (source->standing != STANDING_WELL || source->sends >= source->pace->moves_max.sends))
        return;
    if (source)
        source->sends++;
    standing_of(p, move->incoming)->receptions++;
    p->plan->replacements[p->plan->replacement_count++] =
        (struct rec_slot_change){.layout = layout,
                                 .shard = shard,
                                 .epoch = s->epoch,
                                 .old_target = move->outgoing,
                                 .new_target = move->incoming};
}

/* Ends a balance: clears the mark of each target that has its share now. An overfull target is
 * judged again in the next run. */
static void end_balance(struct planning *p, struct balance *b)
{
    const struct shard_table *table = p->view->table;
    struct inputs in;
    inputs_gather(p, b, &in);
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        if (t->rebalance && in.is_changed[i] && !in.is_closed[i])
            plan_weight_of(p, t)->rebalance = 0;
    }
    inputs_release(&in);
    if (b->planned > 0)
        clear(b);
}

/* True if the plan leaves the shard as it was. The shard then still has those targets, or the plan
 * would not fit. */
static bool plan_keeps_shard(const struct balance *b, unsigned layout, uint32_t shard)
{
    size_t copies = layout_copies(layout), at = shard * copies;
    return memcmp(b->from[layout] + at, b->to[layout] + at, copies * sizeof **b->to) == 0;
}

static void move_class(struct planning *p, struct balance *b, bool has_turn, unsigned limit)
{
    const struct shard_table *table = p->view->table;
    bool is_complete = true;
    if (!b || !b->is_usable || !b->is_possible)
        return;
    TABLE_EACH_OF(b->disk_class, layout)
        for (uint32_t shard = 0; table->shards[layout] && shard < table->shard_count; shard++) {
            if (plan_keeps_shard(b, layout, shard) &&
                !census_is_busy(p->view->census, layout, shard))
                continue;
            struct wanted_move move = wanted_move(p, b, layout, shard);
            p->plan->balance_left += move.count;
            is_complete = is_complete && move.is_complete;
            if (move.count > 0 && has_turn && p->plan->replacement_count < limit)
                start_move(p, layout, shard, &move);
        }
    if (is_complete && p->plan->weight_count == 0)
        end_balance(p, b);
}

void plan_balance_moves(struct planning *p, unsigned limit)
{
    /* A balance starts moves only in a run in which no repair or drain starts, or waits for its
     * turn. */
    bool has_turn = p->plan->waiting == 0 && p->plan->replacement_count == 0;
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        move_class(p, p->planner->balances[i], has_turn, limit);
}

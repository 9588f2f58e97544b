/* The planner: reacts to the sizes that disks report.
 *
 * Fullness. A disk is *full* above PERCENT_FULL (90 %), and then receives no more slots. It is
 * *overfull* above PERCENT_OVERFULL, and then gives some slots away (balance.c). The table's mark
 * `full` steers new files away from a disk; it is set at the higher limit, and cleared at the lower
 * one.
 *
 * Weights. The weight of a target decides its share of the slots, and follows its capacity. A
 * changed weight moves data, so as few weights as possible change:
 * 1. weigh computes the *wanted* weights, whose mean is RING_WEIGHT_MEAN (1,000).
 * 2. typical_ratio finds the factor between the wanted and the present weights of most targets.
 * 3. propose_weights divides each wanted weight by that factor, and proposes the result if it
 *    differs from the present weight by more than a tenth.
 *
 * For example, three disks of 1 TB weigh 1,000 each, and a disk of 5 TB joins. The wanted weights
 * are 500, 500, 500 and 2,500, and the typical ratio is 0.5. So the three keep their weights, and
 * the new disk gets 5,000. */
#include "common/base/clamp.h"
#include "metaserver/cluster/balance.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/ring/placement.h"
#include "common/base/banned.h"

enum {
    PERCENT_OVERFULL = 95, /* its slots may go, and new files begin elsewhere until it is below
                              PERCENT_FULL again */
    HYSTERESIS = 10,       /* a weight changes by more than a tenth or not at all */
    WEIGHT_LEAST = RING_WEIGHT_MEAN / 100,
    WEIGHT_MOST = RING_WEIGHT_MEAN * 100, /* 25,600 points: more would make the ring slow */
};

/* ---- which targets may take part ---- */

/* True if the target has been up for settle_ms under this leader, and so is worth filling. */
bool capacity_is_settled(const struct planning *p, uint32_t target)
{
    const struct target_view *v = plan_view_of(p->view, target);
    if (!v || !v->heard)
        return false;
    uint64_t since =
        v->up_since_ms > p->view->leader_since_ms ? v->up_since_ms : p->view->leader_since_ms;
    return p->view->now_ms >= since + p->options->settle_ms;
}

/* True if more than `percent` of the bytes or inodes are used. The reserve counts as used, because
 * nothing can be written to it. */
static bool is_fuller(const struct wire_figures *f, unsigned percent)
{
    return figures_inodes_percent(f) >= percent ||
           (f->bytes_total > 0 &&
            (f->bytes_used + f->bytes_reserve) / percent > f->bytes_total / 100);
}

/* True if the disk is above PERCENT_FULL, or has no space for one more slot. */
bool capacity_is_full(const struct planning *p, uint32_t target)
{
    const struct target_view *v = plan_view_of(p->view, target);
    return v && (is_fuller(&v->figures, PERCENT_FULL) ||
                 standing_of(p, target)->bytes_free < standing_of(p, target)->pace->room_bytes);
}

bool capacity_is_overfull(const struct planning *p, uint32_t target)
{
    const struct target_view *v = plan_view_of(p->view, target);
    if (!v)
        return false;
    /* Strays will be deleted soon, so they count as free. Otherwise ever more slots would leave. */
    struct wire_figures f = v->figures;
    f.bytes_used = f.bytes_used > f.stray_bytes ? f.bytes_used - f.stray_bytes : 0;
    f.inodes_free += f.stray_chunks;
    return is_fuller(&f, PERCENT_OVERFULL);
}

/* ---- weights ---- */

struct weighing {
    unsigned count;
    uint64_t *capacities;
    uint32_t *wanted;             /* of RING_WEIGHT_MEAN for their mean */
    const struct target **target; /* by their order */
    uint64_t *ratios; /* wanted to present, in thousandths, of those that have settled */
};

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static uint32_t clamp(uint64_t weight)
{
    return (uint32_t)clamp_u64(weight, WEIGHT_LEAST, WEIGHT_MOST);
}

/* Lists the targets of one class that are well and have reported a size, and computes their wanted
 * weights. Once the class has a table, a target must also be settled. */
static void weigh(const struct planning *p, unsigned disk_class, struct weighing *w)
{
    const struct shard_table *table = p->view->table;
    bool is_formed = false;
    TABLE_EACH_OF(disk_class, layout)
        is_formed = is_formed || table->shards[layout];
    w->count = 0;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        const struct target_view *v = plan_view_of(p->view, t->id);
        if (t->disk_class != disk_class || p->standings[i].standing != STANDING_WELL || !v ||
            v->figures.bytes_total <= v->figures.bytes_reserve || t->weight == 0 ||
            (is_formed && !capacity_is_settled(p, t->id)))
            continue;
        w->capacities[w->count] = v->figures.bytes_total - v->figures.bytes_reserve;
        w->target[w->count++] = t;
    }
    placement_weights(w->capacities, w->count, w->wanted);
    /* Clamp before comparing, or a weight at its limit would always look wrong. */
    for (unsigned i = 0; i < w->count; i++)
        w->wanted[i] = clamp(w->wanted[i]);
}

static uint64_t ratio_of(const struct weighing *w, unsigned i)
{
    return (uint64_t)w->wanted[i] * 1000 / w->target[i]->weight;
}

/* The median ratio of wanted to present weight. Only proportions matter, so weights are scaled by
 * it. Most targets then keep theirs when a disk of another size joins. Targets with the mark
 * `rebalance` are left out, unless all have it. The result is in thousandths. */
static uint64_t typical_ratio(const struct weighing *w)
{
    unsigned count = 0;
    for (unsigned i = 0; i < w->count; i++)
        if (!w->target[i]->rebalance)
            w->ratios[count++] = ratio_of(w, i);
    for (unsigned i = 0; count == 0 && i < w->count; i++)
        w->ratios[i] = ratio_of(w, i);
    count = count ? count : w->count;
    qsort(w->ratios, count, sizeof *w->ratios, compare_u64);
    return w->ratios[count / 2];
}

/* The target's record in plan->weights. A missing record is added, with the current values. */
struct rec_target_weight *plan_weight_of(struct planning *p, const struct target *t)
{
    struct plan *plan = p->plan;
    for (unsigned i = 0; i < plan->weight_count; i++)
        if (plan->weights[i].target == t->id)
            return &plan->weights[i];
    plan->weights[plan->weight_count] = (struct rec_target_weight){
        .target = t->id, .weight = t->weight, .rebalance = t->rebalance, .full = t->full};
    return &plan->weights[plan->weight_count++];
}

/* True if the target will get the mark `full` when it fills up. That is so if it lacks the mark, or
 * if these figures will clear the mark. A target that is aside is never marked. */
bool target_may_be_marked_full(const struct target *t, const struct wire_figures *figures)
{
    return !t->aside && !(t->full && is_fuller(figures, PERCENT_FULL));
}

/* Sets `full` above PERCENT_OVERFULL, and clears it below PERCENT_FULL. */
static void mark_full(struct planning *p)
{
    const struct shard_table *table = p->view->table;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        const struct target_view *v = plan_view_of(p->view, t->id);
        if (p->standings[i].standing != STANDING_WELL || !v || !v->has_figures)
            continue;
        if (is_fuller(&v->figures, t->full ? PERCENT_FULL : PERCENT_OVERFULL) != t->full)
            plan_weight_of(p, t)->full = !t->full;
    }
}

/* Proposes the weights that differ by more than a tenth, and marks their targets for a balance. If
 * the scale has drifted by more than a factor of two, all targets get their wanted weights. That
 * alone hardly changes the proportions, and so marks no target. */
static void propose_weights(struct planning *p, const struct weighing *w, uint64_t typical)
{
    bool has_drifted = typical > 2000 || typical < 500;
    for (unsigned i = 0; i < w->count; i++) {
        const struct target *t = w->target[i];
        uint32_t fair = clamp((uint64_t)w->wanted[i] * 1000 / (typical ? typical : 1));
        uint64_t apart = fair > t->weight ? fair - t->weight : t->weight - fair;
        bool differs = apart * HYSTERESIS > t->weight;
        if (!differs && !has_drifted)
            continue;
        uint32_t weight = has_drifted ? w->wanted[i] : fair;
        if (weight == t->weight && (t->rebalance || !differs))
            continue;
        struct rec_target_weight *row = plan_weight_of(p, t);
        row->weight = weight;
        row->rebalance = differs || t->rebalance;
    }
}

void plan_weights(struct planning *p)
{
    const struct shard_table *table = p->view->table;
    size_t size = table->target_count + 1;
    struct weighing w = {.capacities = calloc(size, sizeof *w.capacities),
                         .wanted = calloc(size, sizeof *w.wanted),
                         .target = calloc(size, sizeof *w.target),
                         .ratios = calloc(size, sizeof *w.ratios)};
    CHECK(w.capacities != NULL && w.wanted != NULL && w.target != NULL && w.ratios != NULL);
    for (unsigned i = 0; i < CLASS_COUNT; i++) {
        weigh(p, i, &w);
        if (w.count > 0)
            propose_weights(p, &w, typical_ratio(&w));
    }
    mark_full(p);
    free(w.capacities);
    free(w.wanted);
    free(w.target);
    free(w.ratios);
}

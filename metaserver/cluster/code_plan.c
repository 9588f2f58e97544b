/* Judges an erasure code before the operator sets a rule with it (code_plan.h). The reply gives the
 * fault tolerance and the capacity of the code, those of the replicas for comparison, and a better
 * code if one exists.
 *
 * A table is *wide* if the planner spreads the parts of each stripe over as many servers as
 * possible. Otherwise up to m parts may share a server. A wide table survives more, but may hold
 * less on servers of unequal size. */
#include "metaserver/cluster/code_plan.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "metaserver/cluster/plan_private.h"

enum { BETTER_PERCENT = 5 }; /* a smaller gain is not worth wider stripes */

/* The disks of one class that are up, stay, and have reported their size. */
struct site {
    const struct shard_table *table;
    struct tolerances *tolerances;
    struct domains *domains;
    struct ring *ring;
    struct placement_disk *disks;
    unsigned disk_count;
    uint64_t largest_bytes;
    struct layout_set wide;    /* the tables that are wide already */
    struct tolerance replicas; /* what the rule will ask of its code */
};

static void site_init(struct site *s, const struct cluster_view *view,
                      struct tolerances *tolerances, unsigned disk_class)
{
    const struct shard_table *t = view->table;
    uint32_t *weights = xcalloc(t->target_count + 1, sizeof *weights);
    uint64_t most = (UINT64_C(1) << 58) / (t->target_count + 1); /* for placement_room */
    bool *counts = xcalloc(t->target_count + 1, sizeof *counts);
    *s = (struct site){.table = t,
                       .tolerances = tolerances,
                       .wide = view->wide,
                       .disks = xcalloc(t->target_count + 1, sizeof *s->disks)};
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target *x = &t->targets[i];
        const struct target_view *v = plan_view_of(view, x->id);
        if (x->disk_class != disk_class || x->state != TARGET_UP || target_ring_weight(x) == 0 ||
            !v || v->figures.bytes_total <= v->figures.bytes_reserve)
            continue;
        uint64_t bytes = v->figures.bytes_total - v->figures.bytes_reserve;
        bytes = bytes < most ? bytes : most;
        counts[i] = true;
        s->largest_bytes = bytes > s->largest_bytes ? bytes : s->largest_bytes;
        s->disks[s->disk_count++] = (struct placement_disk){.id = x->id, .free = bytes};
        weights[i] = RING_WEIGHT_MEAN / RING_POINTS_PER_WEIGHT + 1; /* only its domains matter */
    }
    s->ring = shard_table_ring(t, disk_class, weights);
    s->domains = domains_create(t, counts);
    free(counts);
    free(weights);
}

/* True if the planner would make the code's table wide, because only then does it survive what the
 * replicas do. */
static bool will_widen(const struct site *s, uint8_t layout)
{
    return tolerance_takes_width(s->domains, layout, s->replicas);
}

/* Bytes of files that the empty disks would hold. */
static uint64_t capacity_of(const struct site *s, uint8_t layout)
{
    struct ring *view =
        ring_view(s->ring, layout, layout_set_has(s->wide, layout) || will_widen(s, layout));
    uint64_t bytes = placement_room(view, layout_copies(layout), s->disks, s->disk_count);
    ring_destroy(view);
    return bytes * layout_needed(layout);
}

/* What the code would survive: as its table is placed now, or as planned on the disks that are up
 * if the table has yet to be formed or widened. */
static struct tolerance tolerance_of(const struct site *s, uint8_t layout)
{
    bool is_wide = will_widen(s, layout);
    return s->table->shards[layout] && !is_wide ? tolerance_placed(s->tolerances, s->table, layout)
                                                : tolerance_planned(s->domains, layout, is_wide);
}

/* Looks for a code that survives `wanted`, and holds over BETTER_PERCENT more than the best so far.
 * `best` is that capacity, and 0 while no code is safe enough, not even `layout`. Codes with the
 * parity of `layout` come first. Less parity is tried only while `best` is 0. */
static void find_better(const struct site *s, uint8_t layout, struct tolerance wanted,
                        struct msg_code_plan_r *r)
{
    uint64_t best = tolerance_is_below(tolerance_unpack(r->tolerance), wanted) ? 0 : r->capacity;
    for (unsigned m = layout_parity(layout); m >= 1 && (best == 0 || m == layout_parity(layout));
         m--)
        for (unsigned k = DATA_PARTS_MIN; k <= DATA_PARTS_MAX; k++) {
            uint8_t other = layout_of_code(layout_class(layout), k, m);
            uint64_t its =
                tolerance_is_below(tolerance_of(s, other), wanted) ? 0 : capacity_of(s, other);
            if (its <= best + best / 100 * BETTER_PERCENT)
                continue;
            best = r->better_capacity = its;
            r->better_layout = other;
        }
}

struct msg_code_plan_r code_plan_make(const struct cluster_view *view,
                                      struct tolerances *tolerances,
                                      const struct msg_code_plan *ask)
{
    struct site s;
    uint8_t disk_class = layout_class(ask->layout), beside = layout_of(disk_class, ask->copies);
    site_init(&s, view, tolerances, disk_class);
    s.replicas =
        tolerance_promised(tolerances, s.table, ask->warm_layout ? ask->warm_layout : beside);
    struct tolerance its = tolerance_of(&s, ask->layout), present = {{0}};
    if (ask->present_layout != 0 && ask->present_layout != ask->layout)
        present = tolerance_promised(tolerances, s.table, ask->present_layout);
    struct msg_code_plan_r r = {.servers = domains_count(s.domains, disk_class, DOMAIN_SERVER),
                                .racks = domains_count(s.domains, disk_class, DOMAIN_RACK),
                                .zones = domains_count(s.domains, disk_class, DOMAIN_ZONE),
                                .disks = s.disk_count,
                                .largest_disk_bytes = s.largest_bytes,
                                .survives_server = its.of[DOMAIN_SERVER] > 0,
                                .tolerance = tolerance_pack(its),
                                .replica_tolerance = tolerance_pack(s.replicas),
                                .present_tolerance = tolerance_pack(present),
                                .capacity = capacity_of(&s, ask->layout),
                                .replica_capacity = capacity_of(&s, beside)};
    find_better(&s, ask->layout,
                tolerance_max(tolerance_max(s.replicas, present), TOLERANCE_OF_A_SERVER), &r);
    ring_destroy(s.ring);
    domains_destroy(s.domains);
    free(s.disks);
    return r;
}

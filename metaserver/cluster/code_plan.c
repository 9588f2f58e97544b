/* Judges an erasure code; see code_plan.h. */
#include "metaserver/cluster/code_plan.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "metaserver/cluster/plan_private.h"

enum { BETTER_PERCENT = 5 }; /* a smaller gain is not worth wider stripes */

struct site {
    const struct shard_table *table;
    struct ring *ring;
    struct placement_disk *disks;
    bool *counts; /* by the table's order of targets */
    unsigned disk_count, server_count;
    uint64_t largest_bytes;
};

static void site_init(struct site *s, const struct cluster_view *view, unsigned disk_class)
{
    const struct shard_table *t = view->table;
    uint32_t *weights = xcalloc(t->target_count + 1, sizeof *weights);
    uint64_t most = (UINT64_C(1) << 58) / (t->target_count + 1); /* for placement_room */
    *s = (struct site){.table = t,
                       .disks = xcalloc(t->target_count + 1, sizeof *s->disks),
                       .counts = xcalloc(t->target_count + 1, sizeof *s->counts)};
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target *x = &t->targets[i];
        const struct target_view *v = plan_view_of(view, x->id);
        if (x->disk_class != disk_class || x->state != TARGET_UP || target_ring_weight(x) == 0 ||
            !v || v->figures.bytes_total <= v->figures.bytes_reserve)
            continue;
        uint64_t bytes = v->figures.bytes_total - v->figures.bytes_reserve;
        bytes = bytes < most ? bytes : most;
        bool is_new = true;
        for (unsigned j = 0; j < i; j++)
            is_new = is_new && !(s->counts[j] && strcmp(t->targets[j].host, x->host) == 0);
        s->counts[i] = true;
        s->server_count += is_new;
        s->largest_bytes = bytes > s->largest_bytes ? bytes : s->largest_bytes;
        s->disks[s->disk_count++] = (struct placement_disk){.id = x->id, .free = bytes};
        weights[i] = RING_WEIGHT_MEAN / RING_POINTS_PER_WEIGHT + 1; /* only its domains matter */
    }
    s->ring = shard_table_ring(t, disk_class, weights);
    free(weights);
}

/* Bytes of files that the empty disks would hold. */
static uint64_t capacity_of(const struct site *s, uint8_t layout)
{
    struct ring *view = ring_view(s->ring, layout);
    uint64_t bytes = placement_room(view, layout_copies(layout), s->disks, s->disk_count);
    ring_destroy(view);
    return bytes * layout_needed(layout);
}

static bool survives_a_server(const struct site *s, uint8_t layout)
{
    return shard_table_cold_places(s->table, layout, s->counts) == layout_copies(layout);
}

struct msg_code_plan_r code_plan_make(const struct cluster_view *view, uint8_t layout,
                                      unsigned copies)
{
    struct site s;
    site_init(&s, view, layout_class(layout));
    struct msg_code_plan_r r = {.servers = s.server_count,
                                .disks = s.disk_count,
                                .largest_disk_bytes = s.largest_bytes,
                                .survives_server = survives_a_server(&s, layout),
                                .capacity = capacity_of(&s, layout),
                                .replica_capacity =
                                    capacity_of(&s, layout_of(layout_class(layout), copies))};
    uint64_t best = r.survives_server ? r.capacity : 0;
    /* The same parity first: a code with less is no better, unless this one does not fit. */
    for (unsigned m = layout_parity(layout); m >= 1 && (best == 0 || m == layout_parity(layout));
         m--)
        for (unsigned k = DATA_PARTS_MIN; k <= DATA_PARTS_MAX; k++) {
            uint8_t other = layout_of_code(layout_class(layout), k, m);
            uint64_t its = survives_a_server(&s, other) ? capacity_of(&s, other) : 0;
            if (its <= best + best / 100 * BETTER_PERCENT)
                continue;
            best = r.better_capacity = its;
            r.better_layout = other;
        }
    ring_destroy(s.ring);
    free(s.disks);
    free(s.counts);
    return r;
}

/* The planner: how far the copies of a shard stand apart. No move may bring them nearer (D41). */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "metaserver/cluster/cluster_ring.h"
#include "metaserver/cluster/plan_private.h"
#include "common/base/banned.h"

/* FNV-1a over what the ring is made of. A target that joins again has only a new number. */
static uint64_t digest_targets(const struct shard_table *table)
{
    uint64_t digest = 0xcbf29ce484222325u;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        uint8_t key[UUID_SIZE + sizeof t->weight + sizeof t->host + sizeof t->id];
        uint32_t weight = target_ring_weight(t);
        memcpy(key, t->uuid.bytes, UUID_SIZE);
        memcpy(key + UUID_SIZE, &weight, sizeof t->weight);
        memcpy(key + UUID_SIZE + sizeof t->weight, t->host, sizeof t->host);
        memcpy(key + sizeof key - sizeof t->id, &t->id, sizeof t->id);
        for (size_t byte = 0; byte < sizeof key; byte++)
            digest = (digest ^ key[byte]) * 0x100000001b3u;
    }
    return digest;
}

void plan_release_rings(struct planner *planner)
{
    for (unsigned i = 0; i < CLASS_COUNT; i++) {
        for (unsigned m = 0; m <= PARITY_MAX; m++)
            ring_destroy(planner->views[i][m]);
        ring_destroy(planner->rings[i]);
    }
    TABLE_EACH(layout) {
        free(planner->spreads[layout].of_shard);
        planner->spreads[layout].of_shard = NULL;
    }
}

void plan_update_ring(const struct planning *p)
{
    const struct shard_table *table = p->view->table;
    uint64_t digest = digest_targets(table);
    if (p->planner->rings[0] && p->planner->ring_digest == digest)
        return;
    plan_release_rings(p->planner);
    for (unsigned i = 0; i < CLASS_COUNT; i++) {
        p->planner->rings[i] = cluster_ring_create(table, i, NULL, 0);
        for (unsigned m = 0; m <= PARITY_MAX; m++)
            p->planner->views[i][m] =
                ring_view(p->planner->rings[i], layout_of_code(i, DATA_PARTS_MIN, m), false);
    }
    p->planner->ring_digest = digest;
}

uint64_t plan_nearness(const struct planning *p, const struct shard *s, unsigned layout,
                       uint32_t outgoing, uint32_t incoming)
{
    uint32_t ids[SLOTS_MAX] = {0};
    for (unsigned i = 0; i < layout_copies(layout); i++)
        ids[i] = s->slot[i].target == outgoing ? incoming : s->slot[i].target;
    return placement_nearness(plan_ring(p, layout), ids, layout_copies(layout));
}

bool plan_brings_nearer(const struct planning *p, const struct shard *s, unsigned layout,
                        uint32_t outgoing, uint32_t incoming)
{
    return plan_nearness(p, s, layout, outgoing, incoming) > plan_nearness(p, s, layout, 0, 0);
}

bool plan_admits(const struct planning *p, const struct shard *s, unsigned layout,
                 uint32_t outgoing, uint32_t incoming)
{
    return !layout_is_cold(layout) ||
           shard_cold_admits(p->view->table, s, layout, outgoing, incoming);
}

static uint32_t open_if_up(const void *arg, uint32_t id)
{
    return standing_of(arg, id)->standing < STANDING_DOWN ? 0 : RING_CLOSED;
}

/* The best that the targets which are up allow; UINT64_MAX if they are too few. */
static uint64_t least_nearness(const struct planning *p, unsigned layout)
{
    uint32_t ids[SLOTS_MAX] = {0};
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (ring_replacement(plan_ring(p, layout), 0, ids, i, open_if_up, p, &ids[i]) != 0)
            return UINT64_MAX;
    return placement_nearness(plan_ring(p, layout), ids, layout_copies(layout));
}

static bool shares_a_host(const struct shard_table *table, const struct shard *s, unsigned layout)
{
    for (unsigned i = 1; i < layout_copies(layout); i++)
        for (unsigned k = 0; k < i; k++)
            if (strcmp(shard_table_target(table, s->slot[i].target)->host,
                       shard_table_target(table, s->slot[k].target)->host) == 0)
                return true;
    return false;
}

static void judge_spread(const struct planning *p, struct spreads *all, unsigned layout,
                         uint32_t shard)
{
    const struct shard *s = &p->view->table->shards[layout][shard];
    enum spread spread = SPREAD_GOOD;
    if (plan_nearness(p, s, layout, 0, 0) > all->least_nearness)
        spread = SPREAD_TOO_NEAR;
    else if (all->lacks_hosts && shares_a_host(p->view->table, s, layout))
        spread = SPREAD_SHARES_HOST; /* D58: no balance helps */
    all->counts[all->of_shard[shard]]--;
    all->counts[spread]++;
    all->of_shard[shard] = (uint8_t)spread;
}

static const struct spreads *update_spreads(const struct planning *p, unsigned layout)
{
    const struct shard_table *table = p->view->table;
    struct spreads *all = &p->planner->spreads[layout];
    uint64_t least = least_nearness(p, layout);
    bool lacks_hosts = shard_table_class_lacks_hosts(table, layout);
    bool is_wide = layout_set_has(p->view->wide, layout);
    if (!all->of_shard || all->least_nearness != least || all->lacks_hosts != lacks_hosts ||
        all->is_wide != is_wide || all->shard_count != table->shard_count ||
        all->version > table->version) {
        free(all->of_shard);
        *all = (struct spreads){.of_shard = xcalloc(table->shard_count + 1, 1),
                                .shard_count = table->shard_count,
                                .counts[SPREAD_GOOD] = table->shard_count,
                                .least_nearness = least,
                                .lacks_hosts = lacks_hosts,
                                .is_wide = is_wide};
    }
    SHARD_EACH_CHANGED(n, table, layout, all->version)
        judge_spread(p, all, layout, n);
    all->version = table->version;
    return all;
}

void plan_count_too_near(struct planning *p)
{
    TABLE_EACH(layout) {
        p->plan->too_near_in[table_index(layout)] = 0;
        if (layout_copies(layout) == 1 || !plan_counts_table(p->view, layout))
            continue;
        const uint32_t *counts = update_spreads(p, layout)->counts;
        p->plan->too_near += counts[SPREAD_TOO_NEAR] + counts[SPREAD_SHARES_HOST];
        p->plan->too_near_in[table_index(layout)] =
            counts[SPREAD_TOO_NEAR] + counts[SPREAD_SHARES_HOST];
        p->too_near[layout_class(layout)] += counts[SPREAD_TOO_NEAR];
    }
}

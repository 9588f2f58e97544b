/* The planner: measures how near the copies of a shard stand to each other. The *nearness* of a
 * shard grows with the hosts, zones and racks that its copies share; only the order of two values
 * has a meaning. This file has three parts:
 * - The rings, which know the failure domains of the targets. They are cached between runs. Each
 *   class of disks has one, and a *view* of it for each parity m, in which m parts on one host do
 *   not count as near.
 * - The tests for one move, which must not bring the copies nearer (D41).
 * - The count of the shards that are *too near*: the targets that are up would allow more distance.
 *   Each shard's verdict (its *spread*) is cached, so that a run reads only the shards that have
 *   changed. */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "metaserver/cluster/cluster_ring.h"
#include "metaserver/cluster/plan_private.h"
#include "common/base/banned.h"

/* FNV-1a over all that the rings are made of. It includes the id, because a target that joins again
 * may differ in nothing else. */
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

/* Also drops the cached spreads, which were computed with these rings. */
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

/* Rebuilds the rings if a target has changed. Call it before the functions below. */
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

/* The nearness of the shard with `incoming` in place of `outgoing`. With both 0, as it is now. */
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

/* False if the shard table would refuse the change, because it puts too many parts of a cold shard
 * on one host (E15). */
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

/* The lowest nearness that the targets which are up allow; UINT64_MAX if they are too few. */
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
        spread = SPREAD_SHARES_HOST; /* the class has too few hosts, so no balance helps (D58) */
    all->counts[all->of_shard[shard]]--;
    all->counts[spread]++;
    all->of_shard[shard] = (uint8_t)spread;
}

/* Brings the cached verdicts of one table up to date. If an input of the verdicts has changed, the
 * cache starts again at version 0, so that all shards count as changed. */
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

/* plan->too_near is for health, and counts both bad spreads. p->too_near counts only the shards
 * that a balance can improve. */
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

/* Builds the ring of a table's targets, *forms* the table of a layout by assigning its slots for
 * the first time, and gives an unused table up again.
 *
 * Epochs must keep rising across these steps, or a late message about an old table could apply to a
 * new one. So `unformed` remembers an epoch that no shard of the old table has exceeded, and a new
 * table begins above it. */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "common/ring/shard_private.h"
#include "common/base/banned.h"

/* A text that does not parse counts as a host name, without rack and zone. */
static struct placement_domain domain_of(const char *text)
{
    struct placement_domain domain = {{0}, {0}, {0}};
    if (placement_domain_parse(text, &domain) != 0) {
        size_t size = strnlen(text, sizeof domain.host - 1);
        memcpy(domain.host, text, size);
        domain.host[size] = 0;
    }
    return domain;
}

struct ring *shard_table_ring(const struct shard_table *t, unsigned disk_class,
                              const uint32_t *weights)
{
    unsigned count = 0;
    struct ring_target *targets = xcalloc(t->target_count + 1, sizeof *targets);
    struct placement_domain *domains = xcalloc(t->target_count + 1, sizeof *domains);
    for (unsigned i = 0; i < t->target_count; i++) {
        if (t->targets[i].disk_class != disk_class)
            continue;
        domains[i] = domain_of(t->targets[i].host);
        targets[count++] = (struct ring_target){.id = t->targets[i].id,
                                                .uuid = t->targets[i].uuid,
                                                .host = domains[i].host,
                                                .rack = domains[i].rack,
                                                .zone = domains[i].zone,
                                                .weight = weights[i]};
    }
    struct ring *ring = ring_create(targets, count);
    free(targets);
    free(domains);
    return ring;
}

/* ---- forming ---- */

/* Assigns all slots by a placement plan. The result must never change, because metaservers replay
 * it from their logs (test-common-ring, plan_form_never_changes). */
static int assign(const struct shard_table *t, unsigned layout, uint32_t *ids)
{
    uint32_t *weights = xcalloc(t->target_count + 1, sizeof *weights);
    for (unsigned i = 0; i < t->target_count; i++)
        if (target_is_up(t, t->targets[i].id))
            weights[i] = target_ring_weight(&t->targets[i]);
    struct ring *ring = shard_table_ring(t, layout_class(layout), weights);
    struct ring *view = ring_view(ring, layout, false);
    struct placement p = {
        .ring = view, .shard_count = t->shard_count, .copies = layout_copies(layout)};
    int status = placement_plan(&p, ids, NULL);
    ring_destroy(view);
    ring_destroy(ring);
    free(weights);
    return status;
}

/* Marks the targets of the class that took no part in the new table, so that they get their share
 * later. If this is the only table of its class, the others have their share now, and lose the
 * mark. */
static void note_shares(struct shard_table *t, unsigned layout)
{
    bool is_first = true;
    TABLE_EACH_OF(layout_class(layout), other)
        is_first = is_first && (other == layout || !t->shards[other]);
    for (unsigned i = 0; i < t->target_count; i++) {
        struct target *target = &t->targets[i];
        bool took_part = target_is_up(t, target->id) && target_ring_weight(target) > 0;
        if (target->disk_class == layout_class(layout))
            target->rebalance = !took_part || (target->rebalance && !is_first);
    }
}

int shard_table_form(struct shard_table *t, uint64_t version, unsigned layout)
{
    if (!layout_is_table(layout) || t->shard_count == 0)
        return -ERR_INVALID;
    if (t->shards[layout])
        return -ERR_EXISTS;
    uint32_t *ids = xcalloc((size_t)t->shard_count * layout_copies(layout), sizeof *ids);
    int status = assign(t, layout, ids);
    if (status == 0) {
        t->shards[layout] = xcalloc(t->shard_count, sizeof **t->shards);
        for (uint32_t i = 0; i < t->shard_count; i++) {
            for (unsigned slot = 0; slot < layout_copies(layout); slot++)
                t->shards[layout][i].slot[slot] = (struct slot){
                    .target = ids[(size_t)i * layout_copies(layout) + slot], .state = SLOT_INSYNC};
            /* Above all epochs of an earlier table, or targets would take the new ones for old. */
            t->shards[layout][i].epoch = t->unformed[layout];
            shard_changed(t, &t->shards[layout][i], layout, version);
        }
        note_shares(t, layout);
    }
    free(ids);
    return status;
}

void shard_table_raise_above_losses(struct shard_table *t, unsigned layout)
{
    uint64_t highest = 0;
    LAYOUT_EACH(other) {
        highest = t->unformed[other] > highest ? t->unformed[other] : highest;
        for (uint32_t i = 0; t->shards[other] && i < t->shard_count; i++)
            if (t->shards[other][i].forgot_epoch > highest)
                highest = t->shards[other][i].forgot_epoch;
    }
    for (uint32_t i = 0; i < t->shard_count; i++)
        if (t->shards[layout][i].epoch <= highest)
            t->shards[layout][i].epoch = highest + 1;
}

bool shard_table_unform(struct shard_table *t, uint64_t version, unsigned layout)
{
    if (!layout_is_table(layout) || !t->shards[layout])
        return false;
    /* The floor of a later table's epochs. It is never 0, which would mean "never given up". */
    uint64_t above = version;
    for (uint32_t i = 0; i < t->shard_count; i++) {
        uint64_t last = t->shards[layout][i].epoch + 1; /* the epoch in which its members leave */
        above = last > above ? last : above;
    }
    free(t->shards[layout]);
    t->shards[layout] = NULL;
    t->unformed[layout] = above;
    t->version = version;
    return true;
}

/* Counts shards and slots for `cairn status` (summary.h). The census already has the counts of the
 * stable shards, which are in sync, up and not moving. So only the other, busy shards are read.
 *
 * Two states come from a full restart (shard_proof). A shard `waits` if its authority may serve
 * nothing until a witness returns or the operator decides. `went_back` means that the authority's
 * disk is an older state of itself, so it does not count as a last copy. */
#include "metaserver/cluster/summary.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

static bool is_good(enum slot_state state)
{
    return state == SLOT_INSYNC || state == SLOT_LEAVING;
}

bool cluster_slot_is_good(const struct shard_table *table, unsigned layout, const struct slot *slot)
{
    const struct target *t = shard_table_target(table, slot->target);
    CHECK(t != NULL);
    /* held_epoch is 0 only if the target was never in sync in this slot. */
    bool has_parts = layout_is_cold(layout) && slot->held_epoch != 0;
    return (has_parts || is_good(slot->state)) && t->state == TARGET_UP;
}

static unsigned good_copies(const struct shard_table *table, unsigned layout, const struct shard *s)
{
    unsigned good = 0;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        good += cluster_slot_is_good(table, layout, &s->slot[i]);
    return good;
}

static void count_shard(const struct shard_table *table, unsigned layout, const struct shard *s,
                        struct cluster_summary *summary)
{
    if (s->epoch == 0)
        return;
    unsigned good = good_copies(table, layout, s);
    summary->shards++;
    if (good > 0 && shard_proof(s).waits) {
        summary->waiting++;
        good = 0;
    }
    unsigned needed = layout_needed(layout);
    bool is_full = layout_is_cold(layout) ? shard_cold_in_sync(s, layout) == layout_copies(layout)
                                          : good == layout_copies(layout);
    summary->full += is_full;
    summary->under += good >= needed && !is_full;
    summary->last_copy += good == needed && layout_copies(layout) > 1 && !shard_proof(s).went_back;
    summary->unavailable += good < needed;
}

struct cluster_summary cluster_summarize(struct census *census, const struct shard_table *table,
                                         struct layout_set unused)
{
    struct cluster_summary summary = {0};
    census_update(census, table);
    TABLE_EACH(layout) {
        if (layout_set_has(unused, layout))
            continue;
        uint32_t stable = census_stable_shards(census, layout);
        summary.shards += stable;
        summary.full += stable;
        CENSUS_EACH_BUSY(i, census, layout)
            count_shard(table, layout, &table->shards[layout][i], &summary);
    }
    return summary;
}

/* Adds a busy shard to the counts of its targets. A table that is not used (`is_used`) has no last
 * copies, and no shards that wait. */
static void count_slots(const struct shard_table *table, unsigned layout, const struct shard *s,
                        bool is_used, struct slot_counts *counts)
{
    bool waits = is_used && shard_proof(s).waits;
    bool is_last = is_used && !waits && !shard_proof(s).went_back && layout_copies(layout) > 1 &&
                   good_copies(table, layout, s) == layout_needed(layout);
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        const struct slot *slot = &s->slot[i];
        const struct target *t = shard_table_target(table, slot->target);
        const struct target *before = shard_table_target(table, slot->instead_of);
        CHECK(t != NULL);
        struct slot_counts *its = &counts[t - table->targets];
        its->slots++;
        its->in_sync += is_good(slot->state);
        its->moving += s->move.incoming != 0 && s->move.outgoing == t->id;
        its->last += is_last && is_good(slot->state) && t->state == TARGET_UP;
        its->early += (slot->marks & SLOT_EARLY) != 0;
        its->went_back += waits && (slot->marks & SLOT_WENT_BACK);
        its->awaited += waits && (slot->marks & SLOT_WITNESS) && slot->state == SLOT_OFFLINE;
        if (before)
            counts[before - table->targets].owed++;
    }
    const struct target *next = shard_table_target(table, s->move.incoming);
    if (next) {
        counts[next - table->targets].slots++;
        counts[next - table->targets].in_sync += is_good(s->move.state);
    }
}

struct slot_counts *cluster_count_slots(struct census *census, const struct shard_table *table,
                                        struct layout_set unused)
{
    struct slot_counts *counts = xcalloc(table->target_count + 1, sizeof *counts);
    census_update(census, table);
    TABLE_EACH(layout) {
        for (unsigned i = 0; table->shards[layout] && i < table->target_count; i++) {
            counts[i].slots += census_stable_slots(census, layout, i);
            counts[i].in_sync += census_stable_slots(census, layout, i);
        }
        CENSUS_EACH_BUSY(i, census, layout)
            if (table->shards[layout] && table->shards[layout][i].epoch != 0)
                count_slots(table, layout, &table->shards[layout][i],
                            !layout_set_has(unused, layout), counts);
    }
    return counts;
}

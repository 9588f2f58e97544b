/* Counts of the shard table for people. */
#include "metaserver/cluster/summary.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

static bool is_good(enum slot_state state)
{
    return state == SLOT_INSYNC || state == SLOT_LEAVING;
}

/* How many copies are in sync and up. */
static unsigned good_copies(const struct shard_table *table, unsigned copies, const struct shard *s)
{
    unsigned good = 0;
    for (unsigned i = 0; i < copies; i++) {
        const struct target *t = shard_table_target(table, s->slot[i].target);
        CHECK(t != NULL);
        good += is_good(s->slot[i].state) && t->state == TARGET_UP;
    }
    return good;
}

static void count_shard(const struct shard_table *table, unsigned copies, const struct shard *s,
                        struct cluster_summary *summary)
{
    if (s->epoch == 0)
        return;
    unsigned good = good_copies(table, copies, s);
    summary->shards++;
    if (good > 0 && shard_proof(s).waits) {
        summary->waiting++;
        good = 0;
    }
    summary->full += good == copies;
    summary->under += good > 0 && good < copies;
    summary->last_copy += good == 1 && copies > 1 && !shard_proof(s).went_back;
    summary->unavailable += good == 0;
}

struct cluster_summary cluster_summarize(const struct shard_table *table, unsigned unused)
{
    struct cluster_summary summary = {0};
    for (unsigned copies = 1; copies <= COPIES_MAX; copies++)
        for (uint32_t i = 0;
             table->shards[copies] && !(unused & 1u << copies) && i < table->shard_count; i++)
            count_shard(table, copies, &table->shards[copies][i], &summary);
    return summary;
}

static void count_slots(const struct shard_table *table, unsigned copies, const struct shard *s,
                        bool is_used, struct slot_counts *counts)
{
    bool waits = is_used && shard_proof(s).waits;
    bool is_last = is_used && !waits && !shard_proof(s).went_back && copies > 1 &&
                   good_copies(table, copies, s) == 1;
    for (unsigned i = 0; i < copies; i++) {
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

struct slot_counts *cluster_count_slots(const struct shard_table *table, unsigned unused)
{
    struct slot_counts *counts = xcalloc(table->target_count + 1, sizeof *counts);
    for (unsigned copies = 1; copies <= COPIES_MAX; copies++)
        for (uint32_t i = 0; table->shards[copies] && i < table->shard_count; i++)
            if (table->shards[copies][i].epoch != 0)
                count_slots(table, copies, &table->shards[copies][i], !(unused & 1u << copies),
                            counts);
    return counts;
}

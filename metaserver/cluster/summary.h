/* Counts of the shard table for people (`cairn status`). Pure; one thread at a time.
 */
#ifndef CAIRN_METASERVER_CLUSTER_SUMMARY_H
#define CAIRN_METASERVER_CLUSTER_SUMMARY_H

#include "common/ring/shard_table.h"
#include "metaserver/cluster/census.h"

/* Every formed shard of every table is one of full, under and unavailable. */
struct cluster_summary {
    uint32_t shards;
    uint32_t full;        /* all slots in sync and up */
    uint32_t under;       /* some, not all */
    uint32_t last_copy;   /* of these: one, while more are wanted; or k parts */
    uint32_t unavailable; /* none: its in-sync targets are down, or it waits */
    uint32_t waiting;     /* of these: its authority is up, and waits (struct shard_proof) */
};

/* True if the slot has the data, and is up. A target that has just returned still has its parts. */
bool cluster_slot_is_good(const struct shard_table *table, unsigned layout,
                          const struct slot *slot);

/* `unused`: tables that do not count. Both functions update the census. */
struct cluster_summary cluster_summarize(struct census *census, const struct shard_table *table,
                                         struct layout_set unused);

struct slot_counts {
    uint32_t slots;
    uint32_t in_sync;
    uint32_t moving; /* to another target */
    uint32_t owed;   /* given away because it had gone, and not filled there yet; not in `slots` */
    uint32_t last;   /* of the summary's `last_copy`: those whose copy is here */
    uint32_t early, went_back; /* with SLOT_EARLY; with SLOT_WENT_BACK, in a shard that waits */
    uint32_t awaited;          /* it is a witness that is away, in a shard that waits */
};

/* What each target of the table has, in the table's order; a slot on its way to it counts. The
 * caller frees it. */
struct slot_counts *cluster_count_slots(struct census *census, const struct shard_table *table,
                                        struct layout_set unused);

#endif

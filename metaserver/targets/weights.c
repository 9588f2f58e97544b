/* Turns the counts of shards in `cairn status` into bytes: how much data lacks copies, is
 * unavailable, and so on. A hash spreads the chunks over the shards of a table, so each shard is
 * taken to hold the mean of its table. That also works for a shard whose disks have never reported
 * to this leader.
 *
 * This file also corrects the number of lost chunks, in which each part of a cold chunk counts. */
#include "metaserver/targets/weights.h"

#include <string.h>

#include "metaserver/cluster/summary.h"

#include "common/base/banned.h"

/* Of one target's report, so that no sum overflows: 4 PiB. */
#define TABLE_BYTES_MAX ((uint64_t)1 << 52)

void weights_on_heartbeat(struct target_report *h, const struct msg_heartbeat *ask)
{
    struct rec_table_bytes table;
    memset(h->table_bytes, 0, sizeof h->table_bytes);
    for (struct slice at = ask->tables.raw; rec_table_bytes_next(&at, &table);)
        if (layout_is_table(table.layout) && table.bytes < TABLE_BYTES_MAX)
            h->table_bytes[table_index(table.layout)] = table.bytes;
    struct slice lost = ask->lost_parts.raw;
    h->lost_count = 0;
    while (h->lost_count < LOST_SHARDS_MAX && rec_lost_parts_next(&lost, &h->lost[h->lost_count]))
        h->lost_count++;
}

/* A target that is down counts with its last report, as long as it has its slots. */
static const struct target_report *report_of(const struct metaserver *m, uint32_t target)
{
    const struct target_report *h = targets_report(m, target);
    return h && h->has_figures ? h : NULL;
}

/* The bytes of data in a mean shard, without redundancy. That is the bytes which the targets report
 * for this table, divided by their filled slots, times k for an erasure code.
 *
 * The *census* counts each target's slots in *stable* shards, which are in sync, up and not moving.
 * It must be up to date. The other shards are *busy*, and their slots are counted here. A slot that
 * is still being filled does not count. */
static uint64_t shard_bytes(const struct metaserver *m, unsigned layout)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct map has_busy_slot = {0};
    uint64_t slots = 0, bytes = 0;
    CENSUS_EACH_BUSY(n, m->census, layout)
        for (unsigned i = 0; i < layout_copies(layout); i++) {
            const struct slot *slot = &t->shards[layout][n].slot[i];
            if (!report_of(m, slot->target) || slot->state == SLOT_SYNCING)
                continue;
            (void)map_put(&has_busy_slot, slot->target, &has_busy_slot);
            slots++;
        }
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = report_of(m, t->targets[i].id);
        uint32_t stable = census_stable_slots(m->census, layout, i);
        if (!h || (stable == 0 && !map_get(&has_busy_slot, h->target)))
            continue;
        slots += stable;
        bytes += h->table_bytes[table_index(layout)];
    }
    map_release(&has_busy_slot);
    return slots > 0 ? bytes / slots * layout_needed(layout) : 0;
}

/* Adds one table to the status. cluster_summarize takes the set of layouts to ignore. */
static void add_table(struct metaserver *m, uint8_t layout, struct msg_status_r *r)
{
    struct layout_set others;
    memset(&others, 0xff, sizeof others);
    layout_set_remove(&others, layout);
    struct cluster_summary s = cluster_summarize(m->census, fs_shard_table(m->fs), others);
    uint64_t bytes = shard_bytes(m, layout);
    r->data_bytes += bytes * s.shards;
    r->bytes_under += bytes * s.under;
    r->bytes_last_copy += bytes * s.last_copy;
    r->bytes_unavailable += bytes * s.unavailable;
    r->bytes_waiting += bytes * s.waiting;
    r->bytes_too_near += bytes * m->plan->too_near_in[table_index(layout)];
}

/* Returns by how much the sum of the targets' lost parts exceeds the number of lost cold chunks. A
 * lost chunk has lost bytes in several parts. Each member of a shard has one part of each chunk, so
 * the member with most such parts gives the number of chunks, or a lower bound. For example, counts
 * of 3, 3 and 2 in one shard are 3 chunks and 5 repeats. */
static uint64_t count_lost_repeats(const struct metaserver *m)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct map most_of_shard = {0};
    uint64_t repeats = 0;
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++) {
        const struct target_report *h = targets_report(m, x->id);
        for (uint32_t i = 0; h && x->state == TARGET_UP && i < h->lost_count; i++) {
            uint64_t key = (uint64_t)h->lost[i].layout << 32 | h->lost[i].shard;
            uintptr_t most = (uintptr_t)map_get(&most_of_shard, key), its = h->lost[i].count;
            repeats += its < most ? its : most;
            if (its > most)
                (void)map_put(&most_of_shard, key, (void *)its);
        }
    }
    map_release(&most_of_shard);
    return repeats;
}

void weights_report(struct metaserver *m, struct msg_status_r *r)
{
    struct layout_set unused = fs_layouts_empty(m->fs);
    TABLE_EACH(layout)
        if (fs_shard_table(m->fs)->shards[layout] && !layout_set_has(unused, layout))
            add_table(m, layout, r);
    r->lost_repeats = count_lost_repeats(m);
}

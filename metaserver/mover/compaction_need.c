/* Decides when a bundle is compacted (compaction_need.h). A compaction copies the *live* blocks of
 * a bundle into a new one, to free the *dead* blocks of removed members. With an eighth dead, that
 * copies seven bytes for each one freed (E43). So a bundle is due if it has these dead blocks:
 * - half of it, while space is ample;
 * - an eighth, while its class or its export is short of space;
 * - any, if one of its disks or its export's limit has refused a writer;
 * - any, if the *sweep* wants it, which erases removed bytes within 30 days.
 *
 * A bundle with a lost block is due even without dead blocks. The loss may be in a removed file, or
 * in the table of contents. No file would then name it, and health would report it for ever.
 *
 * A bundle whose shard lacks a replica or a part is not compacted, because that could lower its
 * redundancy. The exception is a warm bundle on a nearly full disk that has just refused a write of
 * the bundle's own export. */
#include "metaserver/mover/compaction_need.h"

#include "common/ring/ring.h"
#include "metaserver/mover/reconciler.h"
#include "metaserver/mover/rewrite.h"
#include "metaserver/targets/exports.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

enum {
    NEW_MS = 3000,      /* after a refusal, the figures and the scan of bundles follow so soon */
    LIMITED_MS = 30000, /* at the limit of an export, a writer fails, and may try again */
    AMPLE_PARTS = 2,    /* a bundle is sparse if one of so many parts is dead */
    SHORT_PARTS = 8,
    AWAITED_PARTS = 64, /* with less, a writer would time out before it has gained a MiB */
};

void compaction_sight_init(struct metaserver *m, struct compaction_sight *s, uint64_t sweep_index)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    s->sweep_index = sweep_index;
    for (unsigned disk_class = 0; disk_class < CLASS_COUNT; disk_class++)
        s->of_class[disk_class] = class_disks_of(m, disk_class);
    map_init(&s->lost_bundles, 0);
    map_init(&s->limited_exports, 0);
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        const struct target_report *h = targets_report(m, t->id);
        for (uint32_t i = 0; h && t->state == TARGET_UP && i < h->lost_bundle_count; i++)
            (void)map_put(&s->lost_bundles, h->lost_bundles[i], m);
        if (h && h->limited_ms != 0 && loop_now_ms() < h->limited_ms + LIMITED_MS)
            (void)map_put(&s->limited_exports, h->limited_export, m);
    }
}

void compaction_sight_release(struct compaction_sight *s)
{
    map_release(&s->lost_bundles);
    map_release(&s->limited_exports);
}

/* ---- disks ---- */

static bool is_recent(uint64_t then_ms)
{
    return then_ms != 0 && loop_now_ms() < then_ms + TARGETS_REFUSAL_MS;
}

/* The second test is for a tiny disk, whose reserve stops writers before it is CLASS_SHORT_PERCENT
 * full. */
bool compaction_disk_is_short(const struct metaserver *m, uint32_t target)
{
    const struct target_report *h = targets_report(m, target);
    return h && h->has_figures &&
           (h->figures.bytes_used >= h->figures.bytes_total / 100 * CLASS_SHORT_PERCENT ||
            h->figures.bytes_used + 2 * h->figures.bytes_reserve >= h->figures.bytes_total);
}

/* True if the disk has recently refused space, and free bytes would help. A reservation of a chunk
 * must leave twice the reserve free (store_check_room). A disk with more space than that refuses
 * only for want of inodes. */
bool compaction_disk_refuses(const struct metaserver *m, uint32_t target)
{
    const struct target_report *h = targets_report(m, target);
    return h && is_recent(h->lacked_space_ms) &&
           (compaction_disk_is_short(m, target) ||
            h->figures.bytes_used + 2 * h->figures.bytes_reserve + CHUNK_SIZE >
                h->figures.bytes_total);
}

bool compaction_refusal_is_known(const struct metaserver *m, uint32_t target)
{
    const struct target_report *h = targets_report(m, target);
    return h && is_recent(h->lacked_space_ms) && loop_now_ms() >= h->lacks_since_ms + NEW_MS;
}

/* True if the disk is nearly full, and has just refused a write of this export. The export must
 * match, so that one export's writes cost no other export its redundancy (P8). */
static bool refuses_export(const struct metaserver *m, uint32_t target, uint16_t export_id)
{
    const struct target_report *h = targets_report(m, target);
    return compaction_disk_is_short(m, target) && is_recent(h->refused_ms) &&
           h->refused_export == export_id;
}

/* ---- a bundle ---- */

static bool is_sparse(const struct metaserver *m, const struct compaction_sight *s, uint8_t layout,
                      const struct bundle *b)
{
    const struct class_disks *d = &s->of_class[layout_class(layout)];
    uint16_t export_id = export_of(b->id.inode);
    uint64_t dead = bundle_dead_blocks(b);
    bool is_short =
        d->fullest_percent >= CLASS_SHORT_PERCENT || map_get(&m->tight_exports, export_id);
    /* Any dead block is enough if the bundle may have a loss that no heartbeat could list, or if
     * the export's limit refuses writers. */
    if (d->has_unlisted_losses ||
        (exports_is_full(m, export_id) && map_get(&s->limited_exports, export_id)))
        return dead > 0;
    return dead * (is_short ? SHORT_PARTS : AMPLE_PARTS) >= b->blocks;
}

/* The preface has the rules. */
struct compaction_need compaction_need_of(struct metaserver *m, const struct compaction_sight *s,
                                          const struct bundle *b)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    uint64_t dead = bundle_dead_blocks(b);
    bool has_loss = map_get(&s->lost_bundles, b->id.inode) != NULL;
    struct compaction_need need = {.is_swept = dead > 0 && b->since < s->sweep_index};
    if (dead == 0 && !has_loss)
        return need;
    uint8_t code = fs_chunk_cold(meta_view(m), &b->id).layout, layout = code ? code : b->layout;
    const struct shard *shard =
        shard_table_shard(t, layout, ring_shard_of_chunk(b->id.inode, b->id.index, t->shard_count));
    bool is_refusing = false, may_degrade = false;
    for (unsigned i = 0; shard && i < layout_copies(layout); i++) {
        uint32_t target = shard->slot[i].target;
        if (!shard_has_in_sync(shard, layout, target))
            continue;
        need.targets[need.target_count++] = target;
        is_refusing |= compaction_disk_refuses(m, target);
        may_degrade |= code == 0 && refuses_export(m, target, export_of(b->id.inode));
    }
    need.absent_max = (uint8_t)rewrite_absent_count(m, layout, &b->id);
    if (need.absent_max > 0 && !may_degrade)
        return (struct compaction_need){.is_swept = need.is_swept};
    if (dead * AWAITED_PARTS >= b->blocks)
        need.dead_bytes = dead * BLOCK_SIZE / layout_needed(layout);
    need.is_due = has_loss || is_refusing || need.is_swept || is_sparse(m, s, layout, b);
    return need;
}

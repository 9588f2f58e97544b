/* The shard table with which restored metadata begins (docs/internals/backup.md).
 *
 * Slots may have moved since the backup, so the table `t` comes from a target's disk. The table in
 * the `backup` only supplies what the targets do not know. The result looks like the table after a
 * power cut of all servers: all targets are down, and unflushed writes may be lost. */
#include <string.h>

#include "common/ring/shard_private.h"
#include "common/base/banned.h"

bool shard_table_may_follow(const struct shard_table *t, const struct shard_table *backup)
{
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target *then = shard_table_target(backup, t->targets[i].id);
        if (then && memcmp(&then->uuid, &t->targets[i].uuid, sizeof then->uuid) != 0)
            return false;
    }
    return t->shard_count == backup->shard_count;
}

static uint32_t first_unused_id(const struct shard_table *t)
{
    uint32_t next = t->target_count > 0 ? t->targets[t->target_count - 1].id + 1 : 1;
    return next > t->target_next ? next : t->target_next;
}

/* The table comes from a target's disk, and lacks the fields that only the state machine knows.
 * This fills them in, and marks the target down. */
static void restore_target(const struct shard_table *t, const struct shard_table *backup,
                           struct target *target)
{
    const struct target *then = shard_table_target(backup, target->id);
    if (target->state == TARGET_UP)
        target->state = TARGET_DOWN;
    if (target->admin == TARGET_MAINTENANCE)
        target->admin = TARGET_ACTIVE;
    target->aside = false;
    target->rebalance = !then || then->rebalance;
    target->flushed_index = then ? then->flushed_index : 0;
    target->faults = shard_table_has_went_back(t, target->id) ? DISK_WENT_BACK : 0;
}

static void restore_shard(struct shard_table *t, struct shard *s, unsigned layout, uint64_t version,
                          uint64_t epoch_min)
{
    for (unsigned i = 0; i < layout_copies(layout); i++)
        /* A target's table has no held_epoch. A complete slot lacks no write, so it counts as in
         * sync until now. */
        if (s->slot[i].marks & SLOT_COMPLETE)
            s->slot[i].held_epoch = s->epoch;
    if (s->epoch < epoch_min)
        s->epoch = epoch_min;
    (void)shard_settle(t, s, layout);
    s->forgot_epoch = layout_is_cold(layout) ? 0 : s->epoch + 1; /* parts are always flushed */
    shard_changed(t, s, layout, version);
}

void shard_table_restore(struct shard_table *t, const struct shard_table *backup, uint64_t version,
                         uint64_t epoch_min)
{
    t->version = t->known_since = version;
    t->target_next = first_unused_id(backup);
    for (unsigned i = 0; i < t->target_count; i++)
        restore_target(t, backup, &t->targets[i]);
    TABLE_EACH(layout) {
        bool was_formed = t->unformed[layout] || backup->unformed[layout] || backup->shards[layout];
        /* A table that once existed and is absent now counts as given up. If it is formed again,
         * its epochs begin above epoch_min. */
        t->unformed[layout] = was_formed && !t->shards[layout] ? epoch_min : 0;
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++)
            restore_shard(t, &t->shards[layout][i], layout, version, epoch_min);
    }
}

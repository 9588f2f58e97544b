/* Removes targets from the table permanently. An empty target goes at once. A lost target's slots
 * are given up only on the operator's command. Only here can a copy that is not in sync become the
 * authority (D19), or a shard start again without its data. Reading a missing chunk is then an
 * error, never zeros (D8).
 *
 * A removed target is TARGET_OUT. For each shard of replicas, remove_from has three outcomes:
 *   1. An in-sync slot remains, and nothing is lost.
 *   2. Otherwise the copy that was in sync last becomes the authority (best_copy).
 *   3. Without any copy, the shard gets new targets (begin_anew).
 * The last two set forgot_epoch, so that the clients' next fsync reports the loss. */
#include <string.h>

#include "common/base/check.h"
#include "common/ring/shard_private.h"
#include "common/base/banned.h"

static bool is_out(const struct shard_table *t, uint32_t id)
{
    const struct target *target = shard_table_target(t, id);
    return !target || target->state == TARGET_OUT;
}

static bool is_listed(const struct shard_removal *r, uint32_t id)
{
    for (unsigned i = 0; i < r->count; i++)
        if (r->targets[i] == id)
            return true;
    return false;
}

/* ---- checks ---- */

static bool has_other_receiver(const struct shard_table *t, unsigned layout,
                               const struct shard_removal *r)
{
    for (unsigned i = 0; i < t->target_count; i++)
        if (target_may_receive(t, layout, t->targets[i].id) && !is_listed(r, t->targets[i].id))
            return true;
    return false;
}

/* True if the removal leaves the shard without any target. */
static bool loses_all(const struct shard_table *t, const struct shard *s, unsigned layout,
                      const struct shard_removal *r)
{
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (!is_listed(r, s->slot[i].target) && !is_out(t, s->slot[i].target))
            return false;
    return s->epoch > 0 && (!s->move.incoming || is_listed(r, s->move.incoming));
}

int shard_table_check_removal(const struct shard_table *t, const struct shard_removal *r)
{
    for (unsigned i = 0; i < r->count; i++) {
        const uint32_t *id = &r->targets[i];
        const struct target *target = shard_table_target(t, *id);
        CHECK(target != NULL);
        bool is_empty = !shard_table_holds(t, id, 1) && !shard_table_owes(t, id, 1);
        if (target->state != TARGET_OUT && !is_empty &&
            (target->state == TARGET_UP || !r->data_loss))
            return -ERR_REFUSED;
    }
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++)
            if (loses_all(t, &t->shards[layout][i], layout, r) && !has_other_receiver(t, layout, r))
                return -ERR_NO_SPACE;
    return 0;
}

/* ---- the last good copy is lost ---- */

/* A copy that may take the place of the last good one. */
struct candidate {
    uint32_t target; /* 0 = none */
    uint64_t held_epoch;
};

/* Replaces `best` by this copy if that was in sync later; on a tie, if only this one is up. */
static void consider(const struct shard_table *t, struct candidate *best, uint32_t target,
                     uint64_t held_epoch)
{
    if (is_out(t, target))
        return;
    if (!best->target || held_epoch > best->held_epoch ||
        (held_epoch == best->held_epoch && target_is_up(t, target) &&
         !target_is_up(t, best->target)))
        *best = (struct candidate){target, held_epoch};
}

/* Chooses the copy that was in sync last, since it lacks the fewest writes. A copy that was never
 * in sync (held_epoch 0) is only partial, and ranks last. The former target of a slot
 * (`instead_of`) counts, too, unless its disk has failed: it keeps its copy until the slot is
 * filled. */
static struct candidate best_copy(const struct shard_table *t, const struct shard *s,
                                  unsigned layout)
{
    struct candidate best = {0};
    for (unsigned i = 0; i < layout_copies(layout); i++)
        consider(t, &best, s->slot[i].target, s->slot[i].held_epoch);
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        const struct slot *slot = &s->slot[i];
        const struct target *left = shard_table_target(t, slot->instead_of);
        if (slot->left_epoch != 0 && left && left->state != TARGET_FAILED)
            consider(t, &best, left->id, slot->left_epoch);
    }
    return best;
}

/* The slot for the new authority: its own, if it has one. Otherwise it prefers that of a removed
 * target to its former slot, so that the target that is being filled there stays a member. */
static struct slot *slot_for(const struct shard_table *t, struct shard *s, unsigned layout,
                             uint32_t id)
{
    struct slot *found = shard_slot_of(s, layout, id);
    if (found)
        return found;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct slot *slot = &s->slot[i];
        bool was_its = slot->instead_of == id;
        if (is_out(t, slot->target) || (was_its && !found))
            found = slot;
        if (was_its) {
            slot->instead_of = 0;
            slot->left_epoch = 0;
            slot->marks = 0;
        }
    }
    CHECK(found != NULL);
    return found;
}

static bool shares_host(const struct shard_table *t, const struct shard *s, unsigned count,
                        const struct target *with)
{
    for (unsigned i = 0; i < count; i++)
        if (strcmp(shard_table_target(t, s->slot[i].target)->host, with->host) == 0)
            return true;
    return false;
}

static bool has_slot(const struct shard *s, unsigned count, uint32_t id)
{
    for (unsigned i = 0; i < count; i++)
        if (s->slot[i].target == id)
            return true;
    return false;
}

/* Restarts a shard that has lost all copies, on targets that are up. Prefers distinct hosts, and
 * starts at another target for each shard, to spread the load. Only the first slot is in sync: any
 * old chunks that its target has become the shard's contents. If targets are too few, the remaining
 * slots are left to the planner. The choice is replayed from logs: it must never change. */
static void begin_anew(const struct shard_table *t, struct shard *s, unsigned layout,
                       uint32_t number)
{
    unsigned filled = 0;
    for (unsigned pass = 0; pass < 2; pass++)
        for (unsigned i = 0; i < t->target_count && filled < layout_copies(layout); i++) {
            const struct target *target = &t->targets[(number + i) % t->target_count];
            if (!target_may_receive(t, layout, target->id) || has_slot(s, filled, target->id) ||
                (pass == 0 && shares_host(t, s, filled, target)))
                continue;
            s->slot[filled] =
                (struct slot){.target = target->id, .state = filled ? SLOT_SYNCING : SLOT_INSYNC};
            filled++;
        }
    CHECK(filled > 0);
}

/* ---- removal ---- */

static void replace_authority(const struct shard_table *t, struct shard *s, unsigned layout,
                              uint32_t number)
{
    struct candidate best = best_copy(t, s, layout);
    s->forgot_epoch = s->epoch + 1;
    if (best.target)
        *slot_for(t, s, layout, best.target) =
            (struct slot){.target = best.target, .state = SLOT_INSYNC};
    else
        begin_anew(t, s, layout, number);
}

static bool remove_from(const struct shard_table *t, struct shard *s, unsigned layout,
                        uint32_t number)
{
    bool changed = false, keeps_in_sync_slot = false;
    if (layout_is_cold(layout))
        return cold_settle(t, s, layout);
    if (s->move.incoming && s->move.state == SLOT_INSYNC) {
        changed = true;
        if (is_out(t, s->move.incoming))
            move_revert(s, layout, false);
        else if (is_out(t, s->move.outgoing))
            move_finish(s, layout);
        else
            changed = false;
    }
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct slot *slot = &s->slot[i];
        if (slot_is_good(slot) && !is_out(t, slot->target)) {
            keeps_in_sync_slot = true;
        } else if (slot->state == SLOT_INSYNC) {
            slot_set(s, slot, SLOT_OFFLINE);
            changed = true;
        }
    }
    changed = move_settle_filling(t, s, layout) || changed;
    changed = marks_remove(t, s, layout) || changed;
    if (!keeps_in_sync_slot)
        replace_authority(t, s, layout, number);
    return changed;
}

void shard_table_remove(struct shard_table *t, uint64_t version, const struct shard_removal *r)
{
    for (unsigned i = 0; i < t->target_count; i++)
        if (is_listed(r, t->targets[i].id)) {
            t->targets[i].state = TARGET_OUT;
            target_changed(t, &t->targets[i], version);
        }
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++) {
            struct shard *s = &t->shards[layout][i];
            if (s->epoch > 0 && remove_from(t, s, layout, i))
                shard_changed(t, s, layout, version);
        }
    t->version = version;
}

void shard_table_drop(struct shard_table *t, uint32_t id)
{
    unsigned at = 0;
    while (at < t->target_count && t->targets[at].id != id)
        at++;
    CHECK(at < t->target_count);
    uint32_t next = t->targets[t->target_count - 1].id + 1;
    if (t->target_next < next)
        t->target_next = next;
    t->target_count--;
    t->known_since = t->version;
    memmove(&t->targets[at], &t->targets[at + 1], (t->target_count - at) * sizeof *t->targets);
}

/* The planner: records which slots cannot move, why, and which target they wait for. The status of
 * a job shows this list (plan->blocked). The reasons are those of enum job_reason, and 0 means
 * none. */
#include "common/base/check.h"
#include "metaserver/cluster/plan_private.h"
#include "common/base/banned.h"

/* Adds `slots` slots of `target` to the row with this reason and this `waits_for` (0 = no target in
 * particular). */
void plan_note_blocked(const struct planning *p, uint32_t target, enum job_reason reason,
                       uint32_t waits_for, uint32_t slots)
{
    struct plan *plan = p->plan;
    struct plan_blocked *b = plan->blocked, *end = b + plan->blocked_count;
    bool is_full = plan->blocked_count == PLAN_BLOCKED_MAX;
    /* If the list is full, a row of the same target and reason takes the slots. Without one they
     * are not shown. */
    while (b < end &&
           (b->target != target || b->reason != reason || (b->waits_for != waits_for && !is_full)))
        b++;
    if (b == end && is_full)
        return;
    if (b == end) {
        *b = (struct plan_blocked){.target = target, .reason = reason, .waits_for = waits_for};
        plan->blocked_count++;
    }
    b->slots += slots;
}

static bool is_in_sync(const struct slot *slot)
{
    return slot->state == SLOT_INSYNC || slot->state == SLOT_LEAVING;
}

/* True if the target can be the source of a copy. That includes a target whose heartbeat is late,
 * and one that was put aside for being slow. */
bool plan_is_there(const struct planning *p, uint32_t target)
{
    const struct standing_of *s = standing_of(p, target);
    return s->standing == STANDING_WELL || s->standing == STANDING_SUSPECT || s->is_aside;
}

/* The target of another slot that is not in sync, or 0. That repair comes first, or the drain could
 * take away the last good copy (D18). */
static uint32_t missing_copy(const struct shard *s, unsigned layout, unsigned drained)
{
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (i != drained && !is_in_sync(&s->slot[i]))
            return s->slot[i].target;
    return 0;
}

/* Why the slot of a drained target cannot begin to move; 0 if it can, or has begun. In this order:
 * - JOB_NO_SOURCE: no in-sync replica is on a target that runs.
 * - JOB_HELD: the shard is cold, and deletes are held after a restore.
 * - JOB_REPAIR: another slot is not in sync, or this one is still being filled. */
enum job_reason plan_reason_of(const struct planning *p, const struct shard *s, unsigned layout,
                               unsigned slot, uint32_t *ret_waits_for)
{
    const struct slot *drained = &s->slot[slot];
    bool any_source = false;
    uint32_t source = 0;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        if (!is_in_sync(&s->slot[i]))
            continue;
        any_source = any_source || plan_is_there(p, s->slot[i].target);
        source = source ? source : s->slot[i].target;
    }
    if (layout_is_cold(layout))
        any_source = true; /* missing_copy names what it waits for */
    *ret_waits_for = source;
    if (!any_source)
        return JOB_NO_SOURCE;
    if (layout_is_cold(layout) && p->view->holds_deletes && !s->move.incoming) {
        *ret_waits_for = 0;
        return JOB_HELD;
    }
    if (s->move.incoming && s->move.outgoing == drained->target)
        return 0;
    *ret_waits_for = missing_copy(s, layout, slot);
    if (*ret_waits_for)
        return JOB_REPAIR;
    *ret_waits_for = drained->target;
    return drained->state == SLOT_SYNCING ? JOB_REPAIR : 0;
}

/* Records all slots of the drains that are not paused as blocked for `reason`. */
void plan_block_drains(const struct planning *p, enum job_reason reason)
{
    const struct shard_table *table = p->view->table;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct standing_of *s = &p->standings[i];
        bool is_paused = s->drain && s->drain->is_paused;
        if (s->is_drained && !is_paused && s->slots > 0)
            plan_note_blocked(p, s->target, reason, 0, s->slots);
    }
}

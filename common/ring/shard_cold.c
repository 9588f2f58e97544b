/* The rules of a cold shard (docs/internals/cold.md, "Shards"). Each slot holds other parts, so
 * slots never change places. Parts never change, so there is no chain and no authority. INSYNC says
 * that the target is up, and has a part of each cold chunk of the shard.
 *
 * A slot is OFFLINE exactly while its target is not up. When the target returns, the slot is
 * SYNCING, until the target itself reports that its *backfill* has rebuilt the missing parts. A
 * move fills the incoming target in the same way, and ends with that report. Cold slots have no
 * marks, and are never LEAVING.
 *
 * layout_copies is k + m here, layout_needed is k, and layout_parity is m. A host should not hold
 * more than m parts, because its failure would lose the data. */
#include <string.h>

#include "common/ring/shard_private.h"

/* ---- look-ups ---- */

unsigned shard_cold_in_sync(const struct shard *s, unsigned layout)
{
    unsigned count = 0;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        count += s->slot[i].state == SLOT_INSYNC;
    return count;
}

bool shard_cold_is_whole(const struct shard *s, unsigned layout)
{
    return s && !s->move.incoming && shard_cold_in_sync(s, layout) == layout_copies(layout);
}

int shard_cold_slot(const struct shard *s, unsigned layout, uint32_t target)
{
    uint32_t holder = target != 0 && s->move.incoming == target ? s->move.outgoing : target;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (s->slot[i].target == holder)
            return (int)i;
    return -1;
}

static bool is_same_host(const struct shard_table *t, uint32_t a, uint32_t b)
{
    const struct target *x = shard_table_target(t, a), *y = shard_table_target(t, b);
    return x && y && strcmp(x->host, y->host) == 0;
}

/* Counts the slots that are on the host of `target`, or are moving there. The slot of `except` does
 * not count. */
static unsigned count_beside(const struct shard_table *t, const struct shard *s, unsigned layout,
                             uint32_t target, uint32_t except)
{
    unsigned count = 0;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        uint32_t holder = s->slot[i].target;
        bool arrives = holder == s->move.outgoing && is_same_host(t, s->move.incoming, target);
        count += holder != except && (arrives || is_same_host(t, holder, target));
    }
    return count;
}

/* A host may hold m parts. If one holds more already, the others may hold as many. */
bool shard_cold_admits(const struct shard_table *t, const struct shard *s, unsigned layout,
                       uint32_t outgoing, uint32_t incoming)
{
    unsigned most = layout_parity(layout), beside = count_beside(t, s, layout, incoming, outgoing);
    for (unsigned i = 0; i < layout_copies(layout) && most <= beside; i++) {
        unsigned count = count_beside(t, s, layout, s->slot[i].target, 0);
        most = count > most ? count : most;
    }
    return beside < most;
}

/* ---- changes ---- */

static void leave_sync(const struct shard *s, struct slot *slot, enum slot_state to)
{
    slot_set(s, slot, to);
    slot->marks = 0;
}

/* Makes the slots fit their targets, and drops a move whose incoming target is not up. */
bool cold_settle(const struct shard_table *t, struct shard *s, unsigned layout)
{
    bool changed = s->move.incoming && !target_is_up(t, s->move.incoming);
    if (changed)
        s->move = (struct shard_move){0};
    for (struct slot *slot = s->slot; slot < s->slot + layout_copies(layout); slot++) {
        bool is_up = target_is_up(t, slot->target);
        if (is_up == (slot->state != SLOT_OFFLINE))
            continue;
        leave_sync(s, slot, is_up ? SLOT_SYNCING : SLOT_OFFLINE);
        changed = true;
    }
    return changed;
}

/* A new process may have an older disk, or one that has lost files. Its backfill finds out. */
bool cold_register(const struct shard_table *t, struct shard *s, unsigned layout,
                   const struct comeback *c)
{
    struct slot *slot = shard_slot_of(s, layout, c->target);
    if (slot && slot->state == SLOT_INSYNC && c->is_new_process)
        leave_sync(s, slot, SLOT_SYNCING);
    return cold_settle(t, s, layout) ||
           (c->is_new_process && shard_cold_slot(s, layout, c->target) >= 0);
}

/* Applies REPORT_SYNCED, which a target sends about itself. The epoch rises only if the slot has
 * changed its target. The report of a target that has merely returned keeps the epoch, so that it
 * voids no other target's report, and a restart of all servers takes one round of backfills. */
bool cold_report(struct shard_table *t, uint64_t version, struct shard *s,
                 const struct rec_shard_report *report)
{
    int at = shard_cold_slot(s, report->layout, report->target);
    if (at < 0 || report->kind != REPORT_SYNCED || report->reporter != report->target)
        return false;
    struct slot *slot = &s->slot[at];
    bool has_moved = slot->target != report->target;
    uint32_t left = slot->instead_of;
    if (left == 0 && has_moved)
        left = slot->target;
    if (!has_moved && slot->state != SLOT_SYNCING)
        return false;
    *slot = (struct slot){.target = report->target, .state = SLOT_INSYNC};
    if (has_moved)
        s->move = (struct shard_move){0};
    if (left != 0) {
        shard_left(s, left, report->chunks, report->bytes);
        shard_changed(t, s, report->layout, version);
        return true;
    }
    /* s->left would still match the unchanged epoch. Clear it if an earlier command has set it, so
     * that it is not counted twice. */
    if (s->changed_version != version)
        s->left = (struct shard_left){0};
    shard_set_version(t, s, report->layout, version);
    t->version = version;
    return true;
}

/* With fewer than k slots in sync, nothing can be rebuilt, and the slot's own target may have the
 * parts that the others need. So the slot is then given away only if the operator has removed that
 * target. */
static bool may_replace(const struct shard_table *t, const struct shard *s, unsigned layout,
                        const struct slot *slot)
{
    return shard_cold_in_sync(s, layout) >= layout_needed(layout) ||
           shard_table_target(t, slot->target)->state == TARGET_OUT;
}

/* Gives a slot to another target: by a move if it is in sync, and at once otherwise. */
bool cold_change(struct shard_table *t, uint64_t version, const struct rec_slot_change *c)
{
    struct shard *s = shard_at_epoch(t, c->layout, c->shard, c->epoch);
    struct slot *slot = s ? shard_slot_of(s, c->layout, c->old_target) : NULL;
    if (!slot || s->move.outgoing == c->old_target ||
        shard_cold_slot(s, c->layout, c->new_target) >= 0 ||
        !target_may_receive(t, c->layout, c->new_target) ||
        !shard_cold_admits(t, s, c->layout, c->old_target, c->new_target))
        return false;
    if (slot->state == SLOT_INSYNC)
        return shard_table_move(t, version, c->layout, c->shard, c->epoch, c->old_target,
                                c->new_target);
    if (!may_replace(t, s, c->layout, slot))
        return false;
    shard_target_of(t, c->old_target)->rebalance |= slot->state == SLOT_OFFLINE;
    slot_give(s, slot, c->new_target);
    shard_changed(t, s, c->layout, version);
    return true;
}

/* ---- invariants ---- */

int cold_check(const struct shard_table *t, unsigned layout, uint32_t number, struct err_text *why)
{
    const struct shard *s = &t->shards[layout][number];
    const char *fault = NULL;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        const struct slot *slot = &s->slot[i];
        const struct target *target = shard_table_target(t, slot->target);
        if (!target || target->disk_class != layout_class(layout) ||
            slot->target == s->move.incoming || shard_cold_slot(s, layout, slot->target) != (int)i)
            fault = "a slot has no target of its own";
        else if (slot->marks || slot->state == SLOT_LEAVING ||
                 target_is_up(t, slot->target) != (slot->state != SLOT_OFFLINE))
            fault = "a slot does not fit its target";
    }
    if (s->move.incoming && (s->move.state != SLOT_SYNCING || !target_is_up(t, s->move.incoming) ||
                             shard_cold_slot(s, layout, s->move.incoming) < 0))
        fault = "its move fits no slot";
    return fault ? err_set(ERR_CORRUPT, why, "shard %u-%x: %s", layout, number, fault) : 0;
}

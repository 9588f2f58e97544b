/* The planner: which slots get another target. These are the slots whose target is gone
 * permanently, and those that a drained target still has.
 *
 * A run lists all such slots, and sorts them: repairs before drains, and shards with the fewest
 * good copies first. It then starts as many as the limits of each source and receiver allow (D25).
 * What must wait is found again by the next run, so there is no queue that a change of leader could
 * lose.
 *
 * A slot of a replicated shard is replaced only while the shard has a good copy to fill it from. A
 * drained slot that is in sync is *moved*: it stays in sync until its successor is. Each change
 * names the shard's epoch, and is ignored if the shard has changed since.
 *
 * The functions run in this order: find_all_lost lists the slots, replace_slot checks the limits
 * for one of them, and `choose` picks its target. A `struct lost_slot` is either a repair or, with
 * is_drained, a move. The *taken* targets are those that the shard has besides that slot. Two
 * copies are *near* if they share a host, a rack or a zone. */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "metaserver/cluster/balance.h"
#include "common/base/banned.h"

/* A drained target is itself the source for some of its shards, and its sends are limited. If the
 * other sources ran ahead, this one disk would set the pace at the end, and the time left could not
 * be estimated. So a drain starts no further move in a run in which this many of its slots wait for
 * such a source. */
enum { LEAD_MAX = 8 };
/* The part of a disk, above its reserve, that is_spared keeps free. With that much space, the trash
 * is not purged early, and users can go on writing for long. */
enum { PERCENT_SPARED = 25 };

struct lost_slot {
    uint32_t shard, target;
    uint8_t layout, good; /* good_copies */
    bool is_drained;      /* nothing is lost; its target shall be empty */
};

struct lost_slots {
    struct lost_slot *slots;
    size_t count, capacity;
};

/* How many more failures make the shard unreadable. */
static unsigned good_copies(const struct planning *p, const struct shard *s, unsigned layout)
{
    unsigned good = 0;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        good += (s->slot[i].state == SLOT_INSYNC || s->slot[i].state == SLOT_LEAVING) &&
                plan_is_there(p, s->slot[i].target);
    return good < layout_needed(layout) ? 0 : good - layout_needed(layout) + 1;
}

static bool is_out_of_time(const struct planning *p, const struct standing_of *s)
{
    return p->view->now_ms >= s->silent_since_ms + p->options->down_out_ms;
}

/* True if the target's slot must be replaced now. A target that is down gets down_out to return,
 * and one in maintenance gets any time. There is no wait for a failed or drained disk, nor if one
 * good replica of three or more is left. With two replicas, or with parts, the wait applies even
 * without redundancy, or every restart would start a repair (docs/internals/placement.md). */
static bool is_lost(const struct planning *p, const struct standing_of *s, unsigned layout,
                    unsigned good)
{
    bool is_leaving = s->is_drained && !(s->drain && s->drain->is_paused);
    bool is_urgent = !layout_is_cold(layout) && layout_copies(layout) >= 3 && good == 1;
    if (s->standing == STANDING_FAILED || (s->standing == STANDING_DOWN && is_leaving))
        return true;
    if (s->is_maintained) /* it said that it comes back */
        return s->standing == STANDING_DOWN && is_urgent;
    return s->standing == STANDING_DOWN && (is_urgent || is_out_of_time(p, s));
}

/* True if the slot needs another target: its own is gone permanently, or is too full to finish the
 * resync. */
static bool needs_another(const struct planning *p, const struct slot *slot, unsigned layout,
                          unsigned good)
{
    const struct standing_of *s = standing_of(p, slot->target);
    /* H5: a witness may have the only good copy, and is not asked any more once its slot is given
     * away. */
    if (slot->marks & SLOT_WITNESS)
        return slot->state == SLOT_OFFLINE &&
               (s->standing == STANDING_FAILED || (!s->is_maintained && is_out_of_time(p, s)));
    return slot->state == SLOT_OFFLINE
               ? is_lost(p, s, layout, good)
               : slot->state == SLOT_SYNCING && plan_is_stuck(p, slot->target);
}

/* A replica may be replaced if a good copy is left to fill it from. The same holds for a cold slot,
 * with two exceptions: it is not replaced while it is moving, and the slot of a removed target is
 * replaced even without sources. */
static bool may_be_replaced(const struct planning *p, const struct shard *s, unsigned layout,
                            uint32_t target, unsigned good)
{
    if (!layout_is_cold(layout))
        return good > 0;
    return s->move.outgoing != target &&
           (good > 0 || shard_table_target(p->view->table, target)->state == TARGET_OUT);
}

static void lost_slots_add(struct lost_slots *lost, struct lost_slot slot)
{
    if (lost->count == lost->capacity) {
        lost->capacity = lost->capacity ? lost->capacity * 2 : 256;
        lost->slots = xrealloc(lost->slots, lost->capacity * sizeof *lost->slots);
    }
    lost->slots[lost->count++] = slot;
}

/* Lists the shard's drained slots that may begin to move, and records those that are blocked. Only
 * one will move, but the first may have to wait for a target that the others do not need. `repair`
 * is the shard's entry in the list; its target is 0 unless a slot is listed for repair. */
static void find_drained(const struct planning *p, const struct shard *s, struct lost_slot repair,
                         struct lost_slots *lost)
{
    uint32_t waits_for;
    for (unsigned i = 0; i < layout_copies(repair.layout); i++) {
        const struct standing_of *holder = standing_of(p, s->slot[i].target);
        if (!holder->is_drained || holder->target == repair.target ||
            (holder->drain && holder->drain->is_paused))
            continue;
        enum job_reason reason = plan_reason_of(p, s, repair.layout, i, &waits_for);
        if (reason)
            plan_note_blocked(p, holder->target, reason, waits_for, 1);
        else if (!repair.target && !s->move.incoming && s->slot[i].state == SLOT_INSYNC &&
                 (holder->standing == STANDING_WELL || holder->is_aside))
            lost_slots_add(lost, (struct lost_slot){repair.shard, holder->target, repair.layout,
                                                    repair.good, true});
    }
}

/* True if a move that is being filled must be cancelled. Either the incoming disk is stuck, or a
 * replica has gone offline meanwhile. In that case the incoming target would take the offline slot
 * instead, which must not bring the copies nearer (D41). */
static bool is_in_vain(const struct planning *p, const struct shard *s, unsigned layout)
{
    if (!s->move.incoming || s->move.state != SLOT_SYNCING)
        return false;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (s->slot[i].state == SLOT_OFFLINE && !layout_is_cold(layout) &&
            plan_brings_nearer(p, s, layout, s->slot[i].target, s->move.incoming))
            return true;
    return plan_is_stuck(p, s->move.incoming);
}

/* A change without a new target cancels the move. */
static void cancel_move(const struct planning *p, const struct shard *s, unsigned layout,
                        uint32_t shard)
{
    if (p->plan->replacement_count < PLAN_REPLACEMENTS_MAX)
        p->plan->replacements[p->plan->replacement_count++] = (struct rec_slot_change){
            .layout = (uint8_t)layout,
            .shard = shard,
            .epoch = s->epoch,
            .old_target = s->move.outgoing,
        };
}

/* Lists the shard's slots that need a repair, or else those that a drain may move. A warm shard
 * gets one repair at a time. A cold shard lists all, because the limit of m parts on a host (E15)
 * may leave the first of them without a target. */
static void find_lost(const struct planning *p, unsigned layout, uint32_t shard,
                      struct lost_slots *lost)
{
    const struct shard *s = shard_table_shard(p->view->table, layout, shard);
    if (s->epoch == 0)
        return;
    if (is_in_vain(p, s, layout)) {
        cancel_move(p, s, layout, shard);
        return;
    }
    unsigned good = shard_proof(s).waits ? 0 : good_copies(p, s, layout);
    uint32_t gone = 0;
    for (unsigned i = 0; i < layout_copies(layout) && (!gone || layout_is_cold(layout)); i++)
        if (may_be_replaced(p, s, layout, s->slot[i].target, good) &&
            needs_another(p, &s->slot[i], layout, good)) {
            gone = s->slot[i].target;
            lost_slots_add(lost,
                           (struct lost_slot){shard, gone, (uint8_t)layout, (uint8_t)good, false});
        }
    find_drained(p, s, (struct lost_slot){shard, gone, (uint8_t)layout, (uint8_t)good, false},
                 lost);
}

static int compare_lost(const void *a, const void *b)
{
    const struct lost_slot *x = a, *y = b;
    if (x->is_drained != y->is_drained)
        return x->is_drained ? 1 : -1;
    if (x->good != y->good)
        return x->good < y->good ? -1 : 1;
    if (x->shard != y->shard)
        return x->shard < y->shard ? -1 : 1;
    if (x->layout != y->layout)
        return x->layout < y->layout ? -1 : 1;
    return x->target < y->target ? -1 : x->target > y->target;
}

/* ---- choosing ---- */

/* The argument of pending_of: the conditions under which a target may receive the slot. */
struct asking {
    const struct planning *p;
    const struct lost_slot *lost;
    uint32_t receptions_max;
    uint32_t full; /* the result for a target without space; 0 = space does not matter */
    bool now;      /* a target that is at receptions_max counts as busy */
    const uint32_t *taken;
    unsigned taken_count; /* 0 turns is_spared off */
};

static const struct resync_limits *limits_of(const struct planning *p, const struct lost_slot *lost)
{
    const struct slot_pace *pace = &p->paces[layout_class(lost->layout)];
    return lost->is_drained ? &pace->moves_max : &pace->repairs_max;
}

/* True if the target must not get the slot, because its host has another copy of the shard, and the
 * disk would have less than PERCENT_SPARED free. With as many servers as copies, the copies of a
 * dead server can only go to such hosts. Without this rule they would fill those hosts, and stop
 * all writers. */
static bool is_spared(const struct asking *asking, const struct standing_of *s)
{
    const struct planning *p = asking->p;
    const char *host = shard_table_target(p->view->table, s->target)->host;
    const struct target_view *v = plan_view_of(p->view, s->target);
    uint64_t spared = v ? v->figures.bytes_total / 100 * PERCENT_SPARED : 0;
    struct standing_of smaller = *s;
    smaller.bytes_free -= spared < s->bytes_free ? spared : s->bytes_free;
    for (const uint32_t *id = asking->taken; id < asking->taken + asking->taken_count; id++)
        if (plan_is_there(p, *id) &&
            strcmp(shard_table_target(p->view->table, *id)->host, host) == 0)
            return !plan_has_room(p, &smaller);
    return false;
}

/* The callback of ring_replacement, which prefers the target with the fewest receptions.
 * RING_CLOSED excludes a target. RING_BUSY makes the slot wait, instead of going to a nearer
 * target. */
static uint32_t pending_of(const void *arg, uint32_t id)
{
    const struct asking *asking = arg;
    const struct planning *p = asking->p;
    const struct standing_of *s = standing_of(p, id);
    /* A target in maintenance may go down at any moment, and its new copy would be stale. */
    if (s->standing != STANDING_WELL || s->is_maintained)
        return RING_CLOSED;
    const struct lost_slot *lost = asking->lost;
    if (!plan_admits(p, shard_table_shard(p->view->table, lost->layout, lost->shard), lost->layout,
                     lost->target, id))
        return RING_CLOSED;
    if (asking->taken_count > 0 && is_spared(asking, s))
        return RING_CLOSED;
    if (asking->full && !plan_has_room(p, s))
        return asking->full;
    return asking->now && s->receptions >= asking->receptions_max ? RING_BUSY : s->receptions;
}

/* Chooses the slot's new target. A missing copy may go to a target that spreads the copies less
 * well, but never to a full disk, which would refuse the data. A drained copy still exists, so it
 * waits for space in the right place. It prefers the target that a balance would fill.
 *
 * -ERR_BUSY: the candidates are at their limits. -ERR_NO_SPACE: they are too full. -ERR_NO_ENTRY:
 * there is no candidate. */
static int choose(const struct planning *p, const struct lost_slot *lost, const uint32_t *taken,
                  unsigned taken_count, uint32_t *ret_target)
{
    const struct ring *ring = plan_ring(p, lost->layout);
    const struct standing_of *old = standing_of(p, lost->target);
    bool may_return =
        old->standing == STANDING_DOWN && !old->is_drained && !layout_is_cold(lost->layout);
    struct asking asking = {.p = p,
                            .lost = lost,
                            .receptions_max = limits_of(p, lost)->receptions,
                            .full = lost->is_drained ? RING_BUSY : RING_CLOSED,
                            .now = true,
                            .taken = taken,
                            .taken_count = may_return ? taken_count : 0};
    uint32_t destination = lost->is_drained
                               ? balance_destination(p, lost->layout, lost->shard, lost->target)
                               : RING_CLOSED;
    if (destination == RING_BUSY)
        return -ERR_BUSY;
    if (destination != RING_CLOSED) {
        *ret_target = destination;
        return 0;
    }
    int status =
        ring_replacement(ring, lost->shard, taken, taken_count, pending_of, &asking, ret_target);
    uint32_t later;
    /* After a failure, search again with one condition less, only to learn whether space is the
     * cause. */
    if (status == -ERR_NO_ENTRY && !lost->is_drained) {
        asking.full = 0;
        if (ring_replacement(ring, lost->shard, taken, taken_count, pending_of, &asking, &later) !=
            -ERR_NO_ENTRY)
            status = -ERR_NO_SPACE;
    }
    if (status == -ERR_BUSY && lost->is_drained) {
        asking.now = false;
        if (ring_replacement(ring, lost->shard, taken, taken_count, pending_of, &asking, &later) ==
            -ERR_BUSY)
            status = -ERR_NO_SPACE;
    }
    return status;
}

struct expecting {
    const struct planning *p;
    bool is_drained;
};

/* A callback of ring_replacement that admits only the absent targets which are worth a wait. A
 * missing copy waits only for a target whose heartbeat is late. A drained copy still exists, so it
 * also waits for a target that may return. */
static uint32_t open_if_expected(const void *arg, uint32_t id)
{
    const struct expecting *e = arg;
    const struct standing_of *s = standing_of(e->p, id);
    bool may_return = s->is_maintained || s->standing == STANDING_EXPIRED ||
                      (s->standing == STANDING_DOWN && !is_out_of_time(e->p, s));
    bool is_late = s->standing == STANDING_SUSPECT && !s->is_maintained;
    return is_late || (e->is_drained && may_return && s->standing != STANDING_FAILED) ? 0
                                                                                      : RING_CLOSED;
}

/* If `chosen` would bring the copies nearer (D41), returns an absent target that would keep them
 * farther apart, and is worth a wait. Otherwise 0. */
static uint32_t farther_later(const struct planning *p, const struct lost_slot *lost,
                              const uint32_t *taken, unsigned taken_count, uint32_t chosen)
{
    const struct shard *s = shard_table_shard(p->view->table, lost->layout, lost->shard);
    struct expecting e = {p, lost->is_drained};
    uint32_t later;
    if (!plan_brings_nearer(p, s, lost->layout, lost->target, chosen) ||
        ring_replacement(plan_ring(p, lost->layout), lost->shard, taken, taken_count,
                         open_if_expected, &e, &later) != 0)
        return 0;
    return plan_nearness(p, s, lost->layout, lost->target, later) <
                   plan_nearness(p, s, lost->layout, lost->target, chosen)
               ? later
               : 0;
}

/* For a slot that no target can take: a target that could, if it were up and not in maintenance. 0
 * = none. */
static uint32_t awaited(const struct planning *p, unsigned layout, const uint32_t *taken,
                        unsigned taken_count)
{
    for (unsigned i = 0; i < p->view->table->target_count; i++) {
        const struct standing_of *s = &p->standings[i];
        bool is_taken = p->view->table->targets[i].disk_class != layout_class(layout) ||
                        s->is_drained || s->standing == STANDING_FAILED ||
                        (s->standing == STANDING_WELL && !s->is_maintained);
        for (unsigned j = 0; j < taken_count; j++)
            is_taken = is_taken || taken[j] == s->target;
        if (!is_taken)
            return s->target;
    }
    return 0;
}

static unsigned list_taken(const struct shard *s, const struct lost_slot *lost,
                           uint32_t ret_taken[SLOTS_MAX + 1])
{
    unsigned count = 0;
    for (unsigned i = 0; i < layout_copies(lost->layout); i++)
        if (s->slot[i].target != lost->target)
            ret_taken[count++] = s->slot[i].target;
    if (s->move.incoming)
        ret_taken[count++] = s->move.incoming;
    return count;
}

/* True if, after a repair to `target`, the shard's running move would bring the copies nearer
 * (D41). The move is then cancelled first. */
static bool spoils_move(const struct planning *p, const struct shard *s,
                        const struct lost_slot *lost, uint32_t target)
{
    struct shard repaired = *s;
    for (unsigned i = 0; i < layout_copies(lost->layout); i++)
        if (s->slot[i].target == lost->target)
            repaired.slot[i].target = target;
    return s->move.incoming && s->move.state == SLOT_SYNCING &&
           plan_brings_nearer(p, &repaired, lost->layout, s->move.outgoing, s->move.incoming);
}

/* Proposes a new target for the slot. If it cannot, the slot counts as waiting for its turn, or is
 * recorded as blocked. A slot that waits only for its drain's rate is neither. */
static void replace_slot(const struct planning *p, const struct lost_slot *lost)
{

    const struct shard *s = shard_table_shard(p->view->table, lost->layout, lost->shard);
    struct standing_of *source = plan_source(p, lost->layout, lost->shard);
    struct drain_of *drain = lost->is_drained ? standing_of(p, lost->target)->drain : NULL;
    uint32_t taken[SLOTS_MAX + 1], target;
    unsigned taken_count = list_taken(s, lost, taken);
    /* Obey the source's limit, unless this is the repair of a shard's last good copy. That repair
     * must not wait behind shards with more copies, and the receiver's limit still bounds it. */
    if (source && (lost->good > 1 || lost->is_drained) &&
        source->sends >= limits_of(p, lost)->sends) {
        p->plan->waiting++;
        if (drain && source->drain == drain)
            drain->held_back++;
        return;
    }
    if (drain && drain->held_back >= LEAD_MAX) {
        p->plan->waiting++;
        return;
    }
    if (drain && !plan_may_drain(p, standing_of(p, lost->target)))
        return;
    int status = choose(p, lost, taken, taken_count, &target);
    if (status == 0 && !plan_admits(p, s, lost->layout, lost->target, target))
        status = -ERR_NO_ENTRY;
    uint32_t later = status == 0 ? farther_later(p, lost, taken, taken_count, target) : 0;
    if (later && standing_of(p, later)->standing != STANDING_SUSPECT) {
        plan_note_blocked(p, lost->target, JOB_NO_TARGET, later, 1);
        return;
    }
    if (later)
        status = -ERR_BUSY;
    p->plan->waiting += status == -ERR_BUSY;
    if (status == -ERR_NO_ENTRY)
        plan_note_blocked(p, lost->target, JOB_NO_TARGET,
                          awaited(p, lost->layout, taken, taken_count), 1);
    if (status == -ERR_NO_SPACE)
        plan_note_blocked(p, lost->target, JOB_NO_ROOM, 0, 1);
    if (status != 0)
        return;
    if (spoils_move(p, s, lost, target)) {
        cancel_move(p, s, lost->layout, lost->shard);
        return;
    }
    if (source)
        source->sends++;
    standing_of(p, target)->receptions++;
    if (drain)
        drain->moves++;
    p->plan->replacements[p->plan->replacement_count++] = (struct rec_slot_change){
        .layout = lost->layout,
        .shard = lost->shard,
        .epoch = s->epoch,
        .old_target = lost->target,
        .new_target = target,
    };
}

/* True if this plan already changes the shard. A second change would name an epoch that the first
 * has ended. The sort keeps a shard's slots together, so only the last change is compared. */
static bool has_just_changed(const struct plan *plan, const struct lost_slot *lost)
{
    unsigned count = plan->replacement_count;
    return count > 0 && plan->replacements[count - 1].layout == lost->layout &&
           plan->replacements[count - 1].shard == lost->shard;
}

/* False for all targets of a healthy cluster, which saves the walk over all shards. A stuck target
 * may have no slot yet, only moves that must be cancelled. */
static bool needs_a_look(const struct planning *p, const struct standing_of *s)
{
    bool loses_slots = s->slots > 0 && (s->standing >= STANDING_DOWN || s->is_drained);
    return loses_slots || plan_is_stuck(p, s->target);
}

/* A stable shard has a slot to give away only if its target is drained. */
static void find_all_lost(const struct planning *p, struct lost_slots *lost)
{
    const struct shard_table *table = p->view->table;
    const struct census *census = p->view->census;
    bool *is_drained = xcalloc(table->target_count + 1, sizeof *is_drained), any = false;
    for (unsigned i = 0; i < table->target_count; i++) {
        any = any || needs_a_look(p, &p->standings[i]);
        is_drained[i] = p->standings[i].is_drained;
    }
    TABLE_EACH(layout)
        for (uint32_t n = 0; any && table->shards[layout] && n < table->shard_count; n++)
            if (census_is_busy(census, layout, n) || census_has_any(census, layout, n, is_drained))
                find_lost(p, layout, n, lost);
    free(is_drained);
}

void plan_replacements(struct planning *p)
{
    struct lost_slots lost = {0};
    unsigned limit = p->options->replacements_max < PLAN_REPLACEMENTS_MAX
                         ? p->options->replacements_max
                         : PLAN_REPLACEMENTS_MAX;
    find_all_lost(p, &lost);
    plan_balance(p);
    if (lost.count > 0) {
        qsort(lost.slots, lost.count, sizeof *lost.slots, compare_lost);
        for (size_t i = 0; i < lost.count && p->plan->replacement_count < limit; i++)
            if (!has_just_changed(p->plan, &lost.slots[i]))
                replace_slot(p, &lost.slots[i]);
    }
    free(lost.slots);
    if (p->plan->replacement_count < limit)
        plan_balance_moves(p, limit);
}

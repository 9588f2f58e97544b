/* Moves an in-sync slot to another target. The incoming target is filled, and becomes an additional
 * in-sync member. The outgoing target leaves when it reports that it serves no more reads. So no
 * write waits for a lease to expire, and the number of good copies never drops.
 *
 * A move has two phases, which move.state tells:
 *   1. SLOT_SYNCING, *filling*: a resync fills the incoming target, and the outgoing slot is
 *      INSYNC. REPORT_SYNCED from the last in-sync member ends this phase.
 *   2. SLOT_INSYNC, *leaving*: both targets get all writes, and the outgoing slot is LEAVING.
 *      REPORT_LEFT from the outgoing target ends the move (move_finish).
 *
 * The move_settle_* functions adapt a move to failures, and return true if they have changed it.
 * They compare the *ranks* of targets: up, put aside as slow, or down. */
#include "common/base/check.h"
#include "common/ring/shard_private.h"
#include "common/base/banned.h"

bool shard_table_move(struct shard_table *t, uint64_t version, unsigned layout, uint32_t shard,
                      uint64_t epoch, uint32_t outgoing, uint32_t incoming)
{
    struct shard *s = shard_at_epoch(t, layout, shard, epoch);
    struct slot *slot = s ? shard_slot_of(s, layout, outgoing) : NULL;
    if (!slot || slot->state != SLOT_INSYNC || s->move.incoming ||
        shard_slot_of(s, layout, incoming) || !target_may_receive(t, layout, incoming) ||
        target_rank(t, outgoing) == RANK_DOWN)
        return false;
    shard_changed(t, s, layout, version);
    s->move =
        (struct shard_move){.incoming = incoming, .outgoing = outgoing, .state = SLOT_SYNCING};
    return true;
}

bool shard_table_move_cancel(struct shard_table *t, uint64_t version, unsigned layout,
                             uint32_t shard, uint64_t epoch)
{
    struct shard *s = shard_at_epoch(t, layout, shard, epoch);
    if (!s || !s->move.incoming || s->move.state != SLOT_SYNCING)
        return false;
    s->move = (struct shard_move){0};
    shard_changed(t, s, layout, version);
    return true;
}

bool shard_table_change(struct shard_table *t, uint64_t version, const struct rec_slot_change *c)
{
    if (c->new_target == 0)
        return shard_table_move_cancel(t, version, c->layout, c->shard, c->epoch);
    if (layout_is_cold(c->layout))
        return cold_change(t, version, c);
    return shard_table_replace(t, version, c->layout, c->shard, c->epoch, c->old_target,
                               c->new_target) ||
           shard_table_move(t, version, c->layout, c->shard, c->epoch, c->old_target,
                            c->new_target);
}

static struct slot *outgoing_slot(struct shard *s, unsigned layout)
{
    struct slot *slot = shard_slot_of(s, layout, s->move.outgoing);
    CHECK(slot != NULL);
    return slot;
}

/* The incoming target takes the slot, as the last in-sync member. */
void move_finish(struct shard *s, unsigned layout)
{
    struct slot *slot = outgoing_slot(s, layout);
    CHECK(slot->state == SLOT_LEAVING && s->move.state == SLOT_INSYNC);
    shard_left(s, slot->target, s->move.chunks, s->move.bytes);
    slot->target = s->move.incoming;
    slot_set(s, slot, SLOT_INSYNC);
    shard_move_behind(s, layout, slot);
    s->move = (struct shard_move){0};
}

/* The outgoing target keeps its slot, in sync. With `again` the incoming one is filled again;
 * otherwise the move ends. */
void move_revert(struct shard *s, unsigned layout, bool again)
{
    slot_set(s, outgoing_slot(s, layout), SLOT_INSYNC);
    s->move.state = SLOT_SYNCING;
    s->move.chunks = s->move.bytes = 0; /* the next REPORT_SYNCED counts them again */
    if (!again)
        s->move = (struct shard_move){0};
}

/* Ends the leaving phase if either target ranks below the best in-sync member. The other target
 * keeps or takes the slot. */
bool move_settle_in_sync(const struct shard_table *t, struct shard *s, unsigned layout)
{
    enum target_rank best = shard_best_other(t, s, layout, 0);
    if (!s->move.incoming || s->move.state != SLOT_INSYNC)
        return false;
    if (target_rank(t, s->move.incoming) < best)
        move_revert(s, layout, false);
    else if (target_rank(t, s->move.outgoing) < best)
        move_finish(s, layout);
    else
        return false;
    return true;
}

/* An OFFLINE slot, else a SYNCING one, else NULL. */
static struct slot *find_slot_out_of_sync(struct shard *s, unsigned layout)
{
    struct slot *found = NULL;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (s->slot[i].state == SLOT_OFFLINE || (s->slot[i].state == SLOT_SYNCING && !found))
            found = &s->slot[i];
    return found;
}

/* No target may leave a shard that lacks a copy. So if another slot is not in sync in the leaving
 * phase, the incoming target takes that slot, and the outgoing target stays. A target that was
 * being filled in that slot becomes the incoming one of a new move. */
bool move_settle_short(const struct shard_table *t, struct shard *s, unsigned layout)
{
    struct slot *slot = find_slot_out_of_sync(s, layout);
    if (!s->move.incoming || s->move.state != SLOT_INSYNC || !slot ||
        shard_best_other(t, s, layout, 0) == RANK_DOWN)
        return false;
    struct shard_move next = {0};
    if (slot->state == SLOT_OFFLINE)
        slot_set(s, slot, SLOT_SYNCING);
    else if (target_may_receive(t, layout, slot->target))
        next = (struct shard_move){
            .incoming = slot->target, .outgoing = s->move.outgoing, .state = SLOT_SYNCING};
    slot_set(s, outgoing_slot(s, layout), SLOT_INSYNC);
    shard_left(s, slot->instead_of ? slot->instead_of : slot->target, s->move.chunks,
               s->move.bytes);
    slot->target = s->move.incoming;
    slot->instead_of = 0;
    slot_set(s, slot, SLOT_INSYNC);
    shard_move_behind(s, layout, slot);
    s->move = next;
    return true;
}

/* In the filling phase: drops the move if the incoming target is not up. If the outgoing slot is no
 * longer in sync, the incoming target takes it at once, as SYNCING. */
bool move_settle_filling(const struct shard_table *t, struct shard *s, unsigned layout)
{
    if (!s->move.incoming || s->move.state != SLOT_SYNCING)
        return false;
    struct slot *slot = outgoing_slot(s, layout);
    if (target_is_up(t, s->move.incoming)) {
        if (slot->state == SLOT_INSYNC)
            return false;
        slot_give(s, slot, s->move.incoming);
    }
    s->move = (struct shard_move){0};
    return true;
}

/* Applies a report about the incoming or the leaving target. If one of the two is reported out of
 * sync in the leaving phase, the other keeps or takes the slot. */
bool move_report(const struct shard_table *t, struct shard *s,
                 const struct rec_shard_report *report)
{
    bool is_incoming = s->move.incoming && s->move.incoming == report->target;
    bool is_leaving =
        s->move.incoming && s->move.state == SLOT_INSYNC && s->move.outgoing == report->target;
    bool has_other_up = shard_best_other(t, s, report->layout, report->target) != RANK_DOWN;
    struct chain_view chain;
    switch (report->kind) {
    case REPORT_SYNCED:
        chain = shard_table_chain(t, report->layout, report->shard);
        CHECK(chain.insync_count > 0);
        if (!is_incoming || s->move.state != SLOT_SYNCING ||
            chain.member[chain.insync_count - 1] != report->reporter ||
            target_rank(t, report->reporter) == RANK_DOWN || !target_is_up(t, report->target))
            return false;
        s->move.state = SLOT_INSYNC;
        s->move.chunks = report->chunks;
        s->move.bytes = report->bytes;
        slot_set(s, outgoing_slot(s, report->layout), SLOT_LEAVING);
        return true;
    case REPORT_OUT_OF_SYNC:
    case REPORT_SILENT:
        if (!has_other_up || (!is_leaving && !(is_incoming && s->move.state == SLOT_INSYNC)))
            return false;
        if (is_incoming)
            move_revert(s, report->layout, true);
        else if (target_is_up(t, s->move.incoming))
            move_finish(s, report->layout);
        else
            return false;
        return true;
    case REPORT_LEFT:
        if (!is_leaving || report->reporter != report->target || !target_is_up(t, s->move.incoming))
            return false;
        move_finish(s, report->layout);
        return true;
    default:
        return false;
    }
}

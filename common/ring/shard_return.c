/* Which copy counts when all in-sync members of a shard were down (docs/internals/authority.md).
 * The first one to return is the authority, but its disk proves nothing: it compares its chunks
 * with those of the witnesses, and the highest version wins. Sources: Ceph's up_thru, and Kafka's
 * eligible leader replicas (KIP-966), for SLOT_COMPLETE.
 *
 * The marks of the slots (enum slot_marks) keep track of this:
 *   1. A slot that falls out of sync is marked complete. Before the chain acknowledges anything
 *      without it, the chain sends REPORT_WRITES, which clears that mark. The leader logs the same
 *      report before it promises anything without that slot (H12).
 *   2. When the authority returns, proof_begin makes the complete slots witnesses, and marks the
 *      authority as early. The shard waits while it is early and a witness is away.
 *   3. shard_table_end_wait clears that mark after return_wait.
 *   4. REPORT_COMPARED clears the marks of the witnesses that are up. A second in-sync copy clears
 *      all of them.
 *
 * A disk *went back* if it registers with a lower log index in its label than it has reported
 * before, as an old image of it does. Such a target is complete nowhere. Where it is the authority,
 * the shard waits for a witness, for the *right disk* to return, or for the operator
 * (shard_table_accept).
 *
 * The functions that return a bool return true if they have changed something. */
#include "common/base/check.h"
#include "common/ring/shard_private.h"
#include "common/base/banned.h"

/* ---- look-ups ---- */

struct shard_proof shard_proof(const struct shard *s)
{
    struct shard_proof proof = {0};
    for (unsigned i = 0; i < COPIES_MAX; i++) {
        const struct slot *slot = &s->slot[i];
        bool is_witness = (slot->marks & SLOT_WITNESS) != 0;
        proof.present += is_witness && slot->state == SLOT_SYNCING;
        proof.away += is_witness && slot->state == SLOT_OFFLINE;
        proof.is_early = proof.is_early || (slot->marks & SLOT_EARLY);
        proof.went_back = proof.went_back || (slot->marks & SLOT_WENT_BACK);
        proof.has_complete = proof.has_complete || (slot->marks & SLOT_COMPLETE);
        proof.has_heir =
            proof.has_heir || (slot->marks == SLOT_COMPLETE && slot->state == SLOT_OFFLINE);
    }
    proof.waits = (proof.is_early && proof.away > 0) || (proof.went_back && proof.present == 0);
    return proof;
}

/* The target that the marks of a slot describe. */
static uint32_t last_holder(const struct slot *slot)
{
    return slot->instead_of ? slot->instead_of : slot->target;
}

/* True unless the target was removed. Even a failed disk may be mounted again. */
static bool may_return(const struct shard_table *t, uint32_t id)
{
    const struct target *target = shard_table_target(t, id);
    return target && target->state != TARGET_OUT;
}

/* ---- marks ---- */

static bool unmark(struct slot *slot, unsigned marks)
{
    bool had = (slot->marks & marks) != 0;
    slot->marks &= (uint8_t)~marks;
    return had;
}

static bool unmark_all(struct shard *s, unsigned marks)
{
    bool had = false;
    for (unsigned i = 0; i < COPIES_MAX; i++)
        had = unmark(&s->slot[i], marks) || had;
    return had;
}

/* Part of each change of a shard: clears the marks that no longer apply. */
void marks_settle(struct shard *s)
{
    unsigned in_sync = s->move.incoming && s->move.state == SLOT_INSYNC;
    for (unsigned i = 0; i < COPIES_MAX; i++)
        in_sync += slot_is_good(&s->slot[i]);
    if (in_sync > 1)
        (void)unmark_all(s, SLOT_WITNESS);
    struct shard_proof proof = shard_proof(s);
    if (proof.present + proof.away == 0)
        (void)unmark_all(s, SLOT_EARLY);
    /* A witness that has lost its page cache may have the highest version of a chunk, and yet lack
     * acknowledged writes. A later fsync must learn that (H1). */
    for (unsigned i = 0; i < COPIES_MAX; i++) {
        const struct slot *slot = &s->slot[i];
        if ((slot->marks & SLOT_WITNESS) && (slot->marks & SLOT_FORGOT) &&
            s->forgot_epoch <= slot->held_epoch)
            s->forgot_epoch = slot->held_epoch + 1;
    }
}

/* A target has returned. Updates the marks of the slots in which it was last in sync. */
bool marks_register(struct shard *s, unsigned layout, const struct comeback *c)
{
    bool changed = false;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct slot *slot = &s->slot[i];
        uint8_t before = slot->marks;
        if (slot_is_good(slot) || last_holder(slot) != c->target)
            continue;
        if (c->went_back)
            (void)unmark(slot, SLOT_COMPLETE | SLOT_WITNESS);
        if (c->has_forgotten && (slot->marks & (SLOT_COMPLETE | SLOT_WITNESS)))
            slot->marks |= SLOT_FORGOT;
        changed = changed || slot->marks != before;
    }
    return changed;
}

/* Clears the marks of removed targets, so that the shard does not wait for them. */
bool marks_remove(const struct shard_table *t, struct shard *s, unsigned layout)
{
    bool changed = false;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        if (!may_return(t, last_holder(&s->slot[i])))
            changed = unmark(&s->slot[i], SLOT_MARKS) || changed;
    }
    return changed;
}

/* ---- the authority returns ---- */

/* Compares the label of a target that registers with what the log knows of it, and sets
 * c->went_back and c->is_restored. For example, the log knows index 500, and at version 900 a disk
 * registers with 300. That disk went back, and the right disk's index must lie in [500, 900), which
 * right_from and right_before record. */
void disk_register(const struct shard_table *t, struct target *target, uint64_t version,
                   uint64_t flushed_index, struct comeback *c)
{
    /* Only the right disk has an index in this range. The older disk came with a lower one, and has
     * since seen only entries beyond the range. The right disk counts as went_back, too, because it
     * lacks what was written to the older disk meanwhile. */
    c->is_restored = flushed_index >= target->right_from && flushed_index < target->right_before;
    c->went_back = c->is_restored || flushed_index < target->flushed_index;
    if (c->is_restored) {
        target->right_from = target->right_before = 0;
    } else if (c->went_back) {
        target->right_from =
            target->flushed_index > target->right_from ? target->flushed_index : target->right_from;
        if (!shard_table_has_went_back(t, target->id))
            target->right_before = version;
    }
    if (c->went_back)
        target->faults |= DISK_WENT_BACK;
    /* Ignore an index that the log has not reached: it is from before a restore of the metadata
     * (D4). */
    if (flushed_index < version)
        target->flushed_index = flushed_index;
}

/* Returns one slot to a complete target from which it was given away, so that this target can be a
 * witness (H5). It still has its copy, since no chunkserver removes a shard before it is whole
 * again. False if there is no such slot. */
static bool return_one_slot(const struct shard_table *t, struct shard *s, unsigned layout)
{
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct slot *slot = &s->slot[i];
        uint32_t holder = slot->instead_of;
        struct slot *other = shard_slot_of(s, layout, holder);
        /* A holder that has a slot of its own has its marks there. One that is merely filling
         * another target's slot swaps places. */
        if (!(slot->marks & SLOT_COMPLETE) || !may_return(t, holder) ||
            (other && !other->instead_of))
            continue;
        if (other)
            slot_give(s, other, slot->target);
        if (s->move.incoming == holder)
            s->move = (struct shard_move){0};
        slot_give(s, slot, holder);
        return true;
    }
    return false;
}

/* The target has just become the authority. Makes the complete members its witnesses. */
bool proof_begin(const struct shard_table *t, struct shard *s, unsigned layout,
                 const struct comeback *c)
{
    struct slot *authority = shard_slot_of(s, layout, c->target);
    bool changed = c->went_back;
    CHECK(authority != NULL && slot_is_good(authority));
    while (return_one_slot(t, s, layout))
        changed = true;
    /* The authority's previous process may have written chunks that this one does not find. Its
     * witnesses may hold old copies of them, so only complete members are asked (H3). */
    if (c->is_new_process)
        (void)unmark_all(s, SLOT_WITNESS);
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct slot *slot = &s->slot[i];
        if (!(slot->marks & SLOT_COMPLETE) || slot->instead_of || !may_return(t, slot->target))
            continue;
        slot->marks |= SLOT_WITNESS;
        authority->marks |= SLOT_EARLY;
        changed = true;
    }
    /* The shard acknowledged nothing while it had SLOT_WENT_BACK, so the right disk has all its
     * writes. In a shard without the mark, that disk is now out of date. */
    if (c->is_restored && (authority->marks & SLOT_WENT_BACK))
        (void)unmark(authority, SLOT_WENT_BACK);
    else if (c->went_back)
        authority->marks |= SLOT_WENT_BACK;
    return changed;
}

/* Applies REPORT_WRITES or REPORT_COMPARED. A comparison with a witness also vouches for a disk
 * that went back. */
bool proof_report(struct shard *s, enum shard_report_kind kind)
{
    bool changed = false;
    if (kind == REPORT_WRITES)
        return unmark_all(s, SLOT_COMPLETE);
    for (unsigned i = 0; i < COPIES_MAX; i++)
        if (s->slot[i].state == SLOT_SYNCING)
            changed = unmark(&s->slot[i], SLOT_WITNESS) || changed;
    if (changed)
        (void)unmark_all(s, SLOT_WENT_BACK);
    return changed;
}

/* ---- commands ---- */

/* Clears `mark` from all slots of the target, and calls `change` (may be NULL) for those shards. */
static bool change_marked(struct shard_table *t, uint64_t version, uint32_t target, unsigned mark,
                          void (*change)(const struct shard_table *, struct shard *))
{
    bool any = false;
    LAYOUT_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++) {
            struct shard *s = &t->shards[layout][i];
            struct slot *slot = shard_slot_of(s, layout, target);
            if (!slot || !unmark(slot, mark))
                continue;
            if (change)
                change(t, s);
            (void)shard_settle(t, s, layout);
            shard_changed(t, s, layout, version);
            any = true;
        }
    return any;
}

bool shard_table_end_wait(struct shard_table *t, uint64_t version, uint32_t id,
                          uint64_t incarnation)
{
    const struct target *target = shard_table_target(t, id);
    return target && target->incarnation == incarnation &&
           change_marked(t, version, id, SLOT_EARLY, NULL);
}

/* No complete copy is available. Members that were in sync earlier become witnesses, since they may
 * be newer than the disk that went back. */
static void accept_loss(const struct shard_table *t, struct shard *s)
{
    s->forgot_epoch = s->epoch + 1;
    (void)unmark_all(s, SLOT_EARLY);
    for (unsigned i = 0; i < COPIES_MAX; i++) {
        struct slot *slot = &s->slot[i];
        if (slot->held_epoch != 0 && may_return(t, slot->target))
            slot->marks |= SLOT_WITNESS;
    }
}

bool shard_table_has_went_back(const struct shard_table *t, uint32_t target)
{
    LAYOUT_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++)
            for (unsigned k = 0; k < layout_copies(layout); k++) {
                const struct slot *slot = &t->shards[layout][i].slot[k];
                if (slot->target == target && (slot->marks & SLOT_WENT_BACK))
                    return true;
            }
    return false;
}

bool shard_table_accept(struct shard_table *t, uint64_t version, uint32_t id)
{
    struct target *target = shard_target_of(t, id);
    if (!target || !target->faults)
        return false;
    target->faults = 0;
    target->right_from = target->right_before = 0;
    (void)change_marked(t, version, id, SLOT_WENT_BACK, accept_loss);
    return true;
}

bool shard_table_note_disk(struct shard_table *t, const struct rec_disk_news *news)
{
    struct target *target = shard_target_of(t, news->target);
    if (!target || target->incarnation != news->incarnation || target->state != TARGET_UP)
        return false;
    if (news->flushed_index > target->flushed_index)
        target->flushed_index = news->flushed_index;
    if (news->lacked)
        target->faults |= DISK_LACKED;
    if (news->rotted)
        target->faults |= DISK_ROTTED;
    if (news->has_unverified)
        target->faults |= DISK_UNVERIFIED;
    return true;
}

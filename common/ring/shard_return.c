/* Which copy counts when all in-sync members of a shard were down (docs/internals/authority.md).
 * The first one to return is the authority, but its disk proves nothing: it compares its chunks
 * with those of the witnesses, and the highest version wins. Sources: Ceph's up_thru, and Kafka's
 * eligible leader replicas (KIP-966), for SLOT_COMPLETE. */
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

void disk_register(const struct shard_table *t, struct target *target, uint64_t version,
                   uint64_t flushed_index, struct comeback *c)
{
    /* Only the right disk has an index in this range. The older disk came with a lower one, and has
     * since seen only entries beyond the range. */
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

/* H5: a complete target whose slot was given away still has its copy, since no chunkserver removes
 * a shard before it is whole again. It gets its slot back, so that it can be asked. */
static bool give_one_back(const struct shard_table *t, struct shard *s, unsigned layout)
{
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct slot *slot = &s->slot[i];
        uint32_t holder = slot->instead_of;
        struct slot *other = shard_slot_of(s, layout, holder);
        if (!(slot->marks & SLOT_COMPLETE) || !may_return(t, holder) ||
            (other && !other->instead_of))
            continue; /* in a slot of its own it has marks of its own */
        if (other)
            slot_give(s, other, slot->target);
        if (s->move.incoming == holder)
            s->move = (struct shard_move){0};
        slot_give(s, slot, holder);
        return true;
    }
    return false;
}

bool proof_begin(const struct shard_table *t, struct shard *s, unsigned layout,
                 const struct comeback *c)
{
    struct slot *authority = shard_slot_of(s, layout, c->target);
    bool changed = c->went_back;
    CHECK(authority != NULL && slot_is_good(authority));
    while (give_one_back(t, s, layout))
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
static void take_what_is_left(const struct shard_table *t, struct shard *s)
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
    (void)change_marked(t, version, id, SLOT_WENT_BACK, take_what_is_left);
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
    return true;
}

/* The shard table's changes: one function for each row of the rule table in
 * docs/internals/placement.md. They run in the replicated state machine, so they must be
 * deterministic.
 *
 * A slot is INSYNC (it has every acknowledged write), SYNCING (a resync is filling it), OFFLINE, or
 * LEAVING (in sync, but about to be replaced by a move). slot_is_good means INSYNC or LEAVING. Each
 * target has a *rank*: up, put aside because it is slow, or down. In each shard, only the in-sync
 * targets of the highest rank stay in sync. So the last good copy is never given up, however slow
 * it is, and if all are down, all stay in sync.
 *
 * Most commands follow one pattern:
 *   1. Change the target, or the slot that the command names.
 *   2. shard_settle makes the states of all slots fit the ranks of their targets.
 *   3. If anything has changed, shard_changed raises the shard's epoch. So during a change,
 *      s->epoch + 1 is the new epoch.
 *
 * A target that registers is described by a struct comeback. If it is in sync and no other in-sync
 * target is up, it becomes the authority. The functions proof_* and marks_* (shard_return.c) keep
 * the marks that choose its witnesses, move_* (shard_move.c) handle a slot that is moving, and
 * cold_* have the rules of erasure-coded shards. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/shard_private.h"
#include "common/base/banned.h"

/* ---- the only places where slots and epochs are written ---- */

static const uint8_t allowed_transitions[4] = {
    [SLOT_OFFLINE] = 1u << SLOT_SYNCING,
    [SLOT_SYNCING] = 1u << SLOT_INSYNC | 1u << SLOT_OFFLINE,
    [SLOT_INSYNC] = 1u << SLOT_SYNCING | 1u << SLOT_OFFLINE | 1u << SLOT_LEAVING,
    [SLOT_LEAVING] = 1u << SLOT_INSYNC,
};

/* A slot that falls out of sync remembers the epoch, and is marked complete: so far nothing was
 * acknowledged without it. */
void slot_set(const struct shard *s, struct slot *slot, enum slot_state to)
{
    CHECK(allowed_transitions[slot->state] & 1u << to);
    if (slot->state == SLOT_INSYNC && to != SLOT_LEAVING) {
        slot->held_epoch = s->epoch;
        slot->marks = SLOT_COMPLETE;
    } else if (to == SLOT_INSYNC) {
        slot->held_epoch = slot->left_epoch = 0;
        slot->marks = 0;
    }
    slot->is_intact = false;
    slot->state = to;
}

void shard_changed(struct shard_table *t, struct shard *s, unsigned layout, uint64_t version)
{
    CHECK(version >= s->changed_version);
    if (!s->move.incoming)
        s->move.outgoing = 0;
    marks_settle(s);
    s->epoch++;
    shard_set_version(t, s, layout, version);
    t->version = version;
}

void target_changed(struct shard_table *t, struct target *target, uint64_t version)
{
    target->changed_version = t->version = version;
}

/* Renumbers the current epoch to at least `epoch`, if `member` is in the shard. Call it before the
 * change, so that a target that falls out of sync gets the new number as its held_epoch. */
static void epoch_at_least(struct shard *s, unsigned layout, uint32_t member, uint64_t epoch)
{
    if (s->epoch < epoch && (s->move.incoming == member || shard_slot_of(s, layout, member)))
        s->epoch = epoch;
}

/* Records for the caller of the command that a slot has finally left `target`, with its size. Call
 * it before shard_changed. */
void shard_left(struct shard *s, uint32_t target, uint64_t chunks, uint64_t bytes)
{
    s->left = (struct shard_left){
        .epoch = s->epoch + 1, .target = target, .chunks = chunks, .bytes = bytes};
}

/* Gives a slot that is not in sync to another target, as SYNCING. `instead_of` and `left_epoch`
 * remember its former target. If a slot is given away several times, they keep the first, because
 * the later ones never had all the data. */
void slot_give(const struct shard *s, struct slot *slot, uint32_t to)
{
    CHECK(!slot_is_good(slot));
    if (!slot->instead_of) {
        slot->instead_of = slot->target;
        slot->left_epoch = slot->held_epoch;
    }
    slot->held_epoch = 0;
    if (slot->instead_of == to) { /* back to its first target */
        slot->held_epoch = slot->left_epoch;
        slot->instead_of = 0;
        slot->left_epoch = 0;
    }
    slot->target = to;
    slot->marks &= (uint8_t)~SLOT_WITNESS;
    if (slot->state == SLOT_SYNCING)
        slot_set(s, slot, SLOT_OFFLINE);
    slot_set(s, slot, SLOT_SYNCING);
}

struct target *shard_target_of(struct shard_table *t, uint32_t id)
{
    return (struct target *)(uintptr_t)shard_table_target(t, id);
}

enum target_rank target_rank(const struct shard_table *t, uint32_t id)
{
    const struct target *target = shard_table_target(t, id);
    if (!target || target->state != TARGET_UP)
        return RANK_DOWN;
    return target->aside ? RANK_ASIDE : RANK_UP;
}

bool target_is_up(const struct shard_table *t, uint32_t id)
{
    return target_rank(t, id) == RANK_UP;
}

bool target_may_receive(const struct shard_table *t, unsigned layout, uint32_t id)
{
    const struct target *target = shard_table_target(t, id);
    return target && target_is_up(t, id) && target->admin != TARGET_DRAINING &&
           target->disk_class == layout_class(layout);
}

/* The highest rank among the in-sync members other than `target`; with 0, among all of them. */
enum target_rank shard_best_other(const struct shard_table *t, const struct shard *s,
                                  unsigned layout, uint32_t target)
{
    enum target_rank best = RANK_DOWN;
    if (s->move.incoming && s->move.incoming != target && s->move.state == SLOT_INSYNC)
        best = target_rank(t, s->move.incoming);
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        enum target_rank rank = target_rank(t, s->slot[i].target);
        if (s->slot[i].target != target && slot_is_good(&s->slot[i]) && rank > best)
            best = rank;
    }
    return best;
}

struct slot *shard_slot_of(struct shard *s, unsigned layout, uint32_t target)
{
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (s->slot[i].target == target)
            return &s->slot[i];
    return NULL;
}

/* Moves a slot that has become in sync behind the other in-sync slots. In a chain, a member may
 * hold operations that its successors lack, but never the reverse. */
void shard_move_behind(struct shard *s, unsigned layout, struct slot *joined)
{
    struct slot moved = *joined;
    unsigned from = (unsigned)(joined - s->slot), to = from;
    for (unsigned i = from + 1; i < layout_copies(layout); i++)
        if (slot_is_good(&s->slot[i]))
            to = i;
    for (unsigned i = from; i < to; i++)
        s->slot[i] = s->slot[i + 1];
    s->slot[to] = moved;
}

/* Makes the states of the slots fit their targets. Each slot needs a rank: an in-sync slot the best
 * rank of all in-sync members, a witness any but down, and every other slot a target that is up. A
 * slot whose target lacks that rank goes OFFLINE. An OFFLINE witness that has it becomes SYNCING;
 * other OFFLINE slots return only through shard_register. */
bool shard_settle(const struct shard_table *t, struct shard *s, unsigned layout)
{
    if (layout_is_cold(layout))
        return cold_settle(t, s, layout);
    bool changed = move_settle_in_sync(t, s, layout);
    enum target_rank best = shard_best_other(t, s, layout, 0);
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        struct slot *slot = &s->slot[i];
        bool is_witness = (slot->marks & SLOT_WITNESS) != 0; /* is asked even if put aside */
        enum target_rank needed = RANK_UP;
        if (slot_is_good(slot))
            needed = best;
        else if (is_witness)
            needed = RANK_ASIDE;
        bool is_there = target_rank(t, slot->target) >= needed;
        if (slot->state == SLOT_OFFLINE ? !(is_witness && is_there) : is_there)
            continue;
        slot_set(s, slot, is_there ? SLOT_SYNCING : SLOT_OFFLINE);
        changed = true;
    }
    changed = move_settle_short(t, s, layout) || changed;
    return move_settle_filling(t, s, layout) || changed;
}

/* ---- register ---- */

/* `id`, in sync while no other in-sync target is up, becomes the authority. The others are down
 * and would only stall the chain. */
static bool others_go_offline(struct shard *s, unsigned layout, uint32_t id)
{
    bool changed = false;
    if (s->move.incoming && s->move.state == SLOT_INSYNC) {
        if (s->move.incoming == id)
            move_finish(s, layout);
        else
            move_revert(s, layout, false);
        changed = true;
    }
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        if (s->slot[i].target == id || s->slot[i].state != SLOT_INSYNC)
            continue;
        slot_set(s, &s->slot[i], SLOT_OFFLINE);
        changed = true;
    }
    return changed;
}

/* An in-sync target has a new process, while another in-sync target is up. It may have lost writes,
 * so it is no longer in sync. */
static void process_replaced(struct shard *s, unsigned layout, struct slot *slot)
{
    if (slot->state == SLOT_LEAVING)
        move_finish(s, layout);
    else if (slot->state == SLOT_INSYNC)
        slot_set(s, slot, SLOT_SYNCING);
}

/* Makes the returning target the authority: it is in sync, and no other in-sync target is up. */
static bool become_authority(const struct shard_table *t, struct shard *s, unsigned layout,
                             const struct comeback *c)
{
    bool changed = others_go_offline(s, layout, c->target);
    /* The authority may give chunks new versions, so no offline copy is known to be as good any
     * more. */
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        changed = changed || s->slot[i].is_intact;
        s->slot[i].is_intact = false;
    }
    /* Unsynced writes may have gone with the page cache. A client's later fsync must learn that
     * (P1). */
    if (c->has_forgotten)
        s->forgot_epoch = s->epoch + 1;
    changed = shard_settle(t, s, layout) || changed;
    return (c->was_away && proof_begin(t, s, layout, c)) || changed;
}

/* True if a returning target that is not in sync may become the authority, because the in-sync
 * targets are all down (H11). It must be complete, so that nothing was acknowledged without it. It
 * must have lost nothing: it stopped cleanly, no resync has touched its copy, and its disk is the
 * same. And the shard must have no move, and no unfinished comparison. */
static bool may_become_authority(const struct shard_table *t, const struct shard *s,
                                 unsigned layout, const struct slot *slot, const struct comeback *c)
{
    if (!slot || !slot->is_intact || slot->marks != SLOT_COMPLETE || c->went_back ||
        c->has_forgotten)
        return false;
    CHECK(slot->state == SLOT_OFFLINE && slot->instead_of == 0);
    struct shard_proof proof = shard_proof(s);
    return shard_best_other(t, s, layout, c->target) == RANK_DOWN && !s->move.incoming &&
           !proof.went_back && proof.present + proof.away == 0;
}

/* Updates one shard for a target that has come up. A new process raises the epoch even if no slot
 * changes. Reports by or about the old process must not count any more. And the target may have
 * lost writes, whose versions it would otherwise issue again. */
static bool shard_register(struct shard_table *t, struct shard *s, unsigned layout,
                           const struct comeback *c)
{
    uint32_t id = c->target;
    bool changed = c->is_new_process;
    struct slot *slot = shard_slot_of(s, layout, id);
    if (layout_is_cold(layout))
        return cold_register(t, s, layout, c);
    if (!slot && s->move.incoming != id)
        return marks_register(s, layout, c);
    if (c->is_new_process && may_become_authority(t, s, layout, slot, c)) {
        slot_set(s, slot, SLOT_SYNCING);
        slot_set(s, slot, SLOT_INSYNC);
    }
    if (shard_has_in_sync(s, layout, id) && shard_best_other(t, s, layout, id) == RANK_DOWN) {
        changed = become_authority(t, s, layout, c) || changed;
        /* The target is the incoming one of a move. A new process must be filled again. */
    } else if (!slot) {
        if (s->move.state == SLOT_INSYNC && c->is_new_process)
            move_revert(s, layout, true);
    } else if (slot->state == SLOT_OFFLINE && target_is_up(t, id)) {
        slot_set(s, slot, SLOT_SYNCING);
        changed = true;
    } else if (c->is_new_process) {
        process_replaced(s, layout, slot);
    }
    changed = marks_register(s, layout, c) || changed;
    return shard_settle(t, s, layout) || changed;
}

static int copy_text(char ret[TARGET_TEXT_MAX], struct slice text)
{
    if (text.size >= TARGET_TEXT_MAX)
        return -ERR_NAME_TOO_LONG;
    memset(ret, 0, TARGET_TEXT_MAX);
    if (text.size)
        memcpy(ret, text.data, text.size);
    return 0;
}

static struct target *add_target(struct shard_table *t)
{
    if (t->target_count == TARGET_COUNT_MAX)
        return NULL;
    if (t->target_count == t->target_capacity) {
        t->target_capacity = t->target_capacity ? t->target_capacity * 2 : 16;
        t->targets = xrealloc(t->targets, t->target_capacity * sizeof *t->targets);
    }
    struct target *target = &t->targets[t->target_count];
    memset(target, 0, sizeof *target);
    target->id = t->target_count > 0 ? t->targets[t->target_count - 1].id + 1 : 1;
    if (target->id < t->target_next)
        target->id = t->target_next;
    t->target_count++;
    return target;
}

int shard_table_register(struct shard_table *t, uint64_t version,
                         const struct target_registration *r, uint32_t *ret_target)
{
    struct target known = {0};
    int status = copy_text(known.name, r->name);
    if (status == 0)
        status = copy_text(known.address, r->address);
    if (status == 0)
        status = copy_text(known.host, r->host);
    if (status != 0)
        return status;
    const struct target *found = shard_table_target_by_uuid(t, &r->uuid);
    struct target *target = found ? shard_target_of(t, found->id) : add_target(t);
    if (!target)
        return -ERR_LIMIT;
    if (found && target->incarnation > r->incarnation)
        return -ERR_STALE; /* a message of a process that has been replaced */
    struct comeback c = {.target = target->id,
                         .has_forgotten = found && r->memory_since > target->incarnation};
    disk_register(t, target, version, r->flushed_index, &c);
    c.is_new_process = !found || target->incarnation != r->incarnation || c.went_back;
    /* Even the same process may have lost writes while it was away, because a virtual machine can
     * be rolled back with its memory (H8). */
    c.was_away = c.is_new_process || target->state != TARGET_UP;
    known.flushed_index = target->flushed_index;
    known.right_from = target->right_from;
    known.right_before = target->right_before;
    known.faults = target->faults;
    known.id = target->id;
    known.uuid = r->uuid;
    known.state = TARGET_UP;
    known.incarnation = r->incarnation;
    known.weight = found ? target->weight : r->weight;
    known.disk_class = found ? target->disk_class : r->disk_class;
    known.admin = target->admin;
    known.aside = target->aside;
    /* A target that has moved to another failure domain may spoil the spread of its shards. */
    known.rebalance = !found || target->rebalance || strcmp(known.host, target->host) != 0;
    known.maintenance_ms = target->maintenance_ms;
    known.maintenance_version = target->maintenance_version;
    *target = known;
    target_changed(t, target, version);
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++) {
            struct shard *s = &t->shards[layout][i];
            if (c.is_new_process)
                epoch_at_least(s, layout, known.id, r->epoch_min);
            if (shard_register(t, s, layout, &c))
                shard_changed(t, s, layout, version);
        }
    *ret_target = known.id;
    return 0;
}

/* ---- offline ---- */

static bool settle_all_shards(struct shard_table *t, uint64_t version)
{
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++)
            if (shard_settle(t, &t->shards[layout][i], layout))
                shard_changed(t, &t->shards[layout][i], layout, version);
    return true;
}

bool shard_table_offline(struct shard_table *t, uint64_t version, const uint32_t *targets,
                         const uint64_t *incarnations, unsigned count)
{
    bool any = false;
    for (unsigned i = 0; i < count; i++) {
        struct target *target = shard_target_of(t, targets[i]);
        if (!target || target->state != TARGET_UP || target->incarnation != incarnations[i])
            continue;
        target->state = TARGET_DOWN;
        target_changed(t, target, version);
        any = true;
    }
    return any && settle_all_shards(t, version);
}

bool shard_table_goodbye(struct shard_table *t, uint64_t version, uint32_t target,
                         uint64_t incarnation)
{
    if (!shard_table_offline(t, version, &target, &incarnation, 1))
        return false;
    LAYOUT_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++) {
            struct shard *s = &t->shards[layout][i];
            struct slot *slot = shard_slot_of(s, layout, target);
            /* Only a slot that has fallen out of sync by this very command is intact. */
            if (slot && s->changed_version == version && slot->state == SLOT_OFFLINE &&
                slot->held_epoch + 1 == s->epoch && slot->held_epoch != 0)
                slot->is_intact = true;
        }
    return true;
}

bool shard_table_failed(struct shard_table *t, uint64_t version, uint32_t id)
{
    struct target *target = shard_target_of(t, id);
    if (!target || target->state == TARGET_FAILED || target->state == TARGET_OUT)
        return false;
    target->state = TARGET_FAILED;
    target_changed(t, target, version);
    return settle_all_shards(t, version);
}

bool shard_table_set_aside(struct shard_table *t, uint64_t version, const uint32_t *targets,
                           unsigned count, bool aside)
{
    bool any = false;
    for (unsigned i = 0; i < count; i++) {
        struct target *target = shard_target_of(t, targets[i]);
        if (!target || target->aside == aside)
            continue;
        target->aside = aside;
        target_changed(t, target, version);
        any = true;
    }
    /* Targets that are taken back return to their shards as if they had registered. */
    if (!any || aside)
        return any && settle_all_shards(t, version);
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++) {
            bool changed = false;
            for (unsigned k = 0; k < count; k++)
                changed = (target_is_up(t, targets[k]) &&
                           shard_register(t, &t->shards[layout][i], layout,
                                          &(struct comeback){.target = targets[k]})) ||
                          changed;
            if (changed)
                shard_changed(t, &t->shards[layout][i], layout, version);
        }
    return true;
}

/* Cancels the moves that are not in sync yet and no longer fit: those into a target whose drain
 * begins, and those out of a target whose drain ends. */
static void settle_moves_of(struct shard_table *t, uint64_t version, const struct target *target,
                            enum target_admin admin)
{
    bool drained = target->admin == TARGET_DRAINING, shall_drain = admin == TARGET_DRAINING;
    if (drained == shall_drain)
        return;
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++) {
            struct shard *s = &t->shards[layout][i];
            if ((shall_drain ? s->move.incoming : s->move.outgoing) == target->id)
                (void)shard_table_move_cancel(t, version, layout, i, s->epoch);
        }
}

int shard_table_set_admin(struct shard_table *t, uint64_t version, uint32_t id,
                          enum target_admin admin)
{
    struct target *target = shard_target_of(t, id);
    if (!target)
        return -ERR_NO_ENTRY;
    if (target->admin != admin)
        target_changed(t, target, version);
    settle_moves_of(t, version, target, admin);
    /* After a drain the target must get its share of slots back. */
    target->rebalance =
        target->rebalance || (target->admin == TARGET_DRAINING && admin != TARGET_DRAINING);
    target->admin = admin;
    if (admin != TARGET_MAINTENANCE)
        target->maintenance_ms = target->maintenance_version = 0;
    return 0;
}

int shard_table_set_maintenance(struct shard_table *t, uint64_t version, uint32_t id,
                                uint64_t for_ms)
{
    struct target *target = shard_target_of(t, id);
    if (!target)
        return -ERR_NO_ENTRY;
    target->admin = TARGET_MAINTENANCE;
    target->maintenance_ms = for_ms;
    target->maintenance_version = version;
    target_changed(t, target, version);
    return 0;
}

bool shard_table_set_weight(struct shard_table *t, uint64_t version,
                            const struct rec_target_weight *w)
{
    struct target *target = shard_target_of(t, w->target);
    if (!target)
        return false;
    target->weight = w->weight;
    target->rebalance = w->rebalance != 0;
    target->full = w->full != 0;
    target_changed(t, target, version);
    return true;
}

/* ---- reports and replacement ---- */

struct shard *shard_at_epoch(struct shard_table *t, unsigned layout, uint32_t shard, uint64_t epoch)
{
    const struct shard *s = shard_table_shard(t, layout, shard);
    return s && s->epoch == epoch && epoch > 0 ? &t->shards[layout][shard] : NULL;
}

/* REPORT_SYNCED: makes a SYNCING slot in sync. Only its source, the last in-sync member, may report
 * that. */
static bool apply_synced(const struct shard_table *t, struct shard *s, struct slot *slot,
                         const struct rec_shard_report *report)
{
    struct chain_view chain = shard_table_chain(t, report->layout, report->shard);
    CHECK(chain.insync_count > 0);
    bool by_source = chain.member[chain.insync_count - 1] == report->reporter;
    if (slot->state != SLOT_SYNCING || !by_source ||
        target_rank(t, report->reporter) == RANK_DOWN || !target_is_up(t, slot->target))
        return false;
    /* While a move's incoming target is in sync, it is last in the chain. This slot would come
     * before it, and may lack writes that the incoming target has. So the report is ignored, and
     * the source repeats it. */
    if (s->move.incoming && s->move.state == SLOT_INSYNC)
        return false;
    slot_set(s, slot, SLOT_INSYNC);
    if (slot->instead_of)
        shard_left(s, slot->instead_of, report->chunks, report->bytes);
    slot->instead_of = 0;
    shard_move_behind(s, report->layout, slot);
    return true;
}

/* REPORT_OUT_OF_SYNC or REPORT_SILENT: takes a slot out of sync, if another in-sync target is
 * up. */
static bool apply_out_of_sync(const struct shard_table *t, struct shard *s, struct slot *slot,
                              const struct rec_shard_report *report)
{
    if (slot->state != SLOT_INSYNC ||
        shard_best_other(t, s, report->layout, report->target) == RANK_DOWN)
        return false;
    slot_set(s, slot, target_is_up(t, slot->target) ? SLOT_SYNCING : SLOT_OFFLINE);
    return true;
}

/* No slot becomes in sync while the shard waits, or has a witness to compare. Reports about the two
 * targets of a move go to move_report. */
bool shard_table_report(struct shard_table *t, uint64_t version,
                        const struct rec_shard_report *report)
{
    struct shard *s = shard_at_epoch(t, report->layout, report->shard, report->epoch);
    struct slot *slot = s ? shard_slot_of(s, report->layout, report->target) : NULL;
    if (s && layout_is_cold(report->layout))
        return cold_report(t, version, s, report);
    if (!s || !shard_has_in_sync(s, report->layout, report->reporter))
        return false;
    struct shard_proof proof = shard_proof(s);
    bool changed;
    if (report->kind == REPORT_WRITES || report->kind == REPORT_COMPARED)
        changed = !proof.waits && proof_report(s, (enum shard_report_kind)report->kind);
    else if (report->kind == REPORT_SYNCED && (proof.waits || proof.present > 0))
        changed = false;
    else if (slot && slot->state != SLOT_LEAVING && report->kind == REPORT_SYNCED)
        changed = apply_synced(t, s, slot, report);
    else if (slot && slot->state != SLOT_LEAVING &&
             (report->kind == REPORT_OUT_OF_SYNC || report->kind == REPORT_SILENT))
        changed = apply_out_of_sync(t, s, slot, report);
    else
        changed = move_report(t, s, report);
    if (!changed)
        return false;
    (void)shard_settle(t, s, report->layout);
    shard_changed(t, s, report->layout, version);
    if (report->kind == REPORT_LEFT)
        /* For one epoch, the shard names the target that has left. That target serves no reads, so
         * the others need not wait for the end of its lease. */
        s->move.outgoing = report->target;
    return true;
}

bool shard_table_replace(struct shard_table *t, uint64_t version, unsigned layout, uint32_t shard,
                         uint64_t epoch, uint32_t old_target, uint32_t new_target)
{
    struct shard *s = shard_at_epoch(t, layout, shard, epoch);
    struct slot *slot = s ? shard_slot_of(s, layout, old_target) : NULL;
    if (!slot || slot_is_good(slot) || shard_slot_of(s, layout, new_target) ||
        s->move.incoming == new_target || !target_may_receive(t, layout, new_target) ||
        shard_best_other(t, s, layout, 0) == RANK_DOWN)
        return false;
    if (shard_proof(s).waits || ((slot->marks & SLOT_WITNESS) && slot->state == SLOT_SYNCING))
        return false;
    /* A target that loses an OFFLINE slot shall get its share back when it returns. A SYNCING
     * target is replaced for lack of space, so it shall not. */
    bool was_lost = slot->state == SLOT_OFFLINE;
    slot_give(s, slot, new_target);
    shard_target_of(t, old_target)->rebalance =
        was_lost || shard_target_of(t, old_target)->rebalance;
    shard_changed(t, s, layout, version);
    return true;
}

/* A placement plan: an assignment follows the cluster with as few moves as possible. placement_plan
 * runs the five steps that placement.h lists, and the sections here have the same numbers. Step 3
 * is in plan_claim.c.
 *
 * The plan names a target by its index in the ring, and calls it a *member*. slots[shard * copies +
 * slot] is the member that holds a slot, or NOBODY. A member's *standing* has its fair `share` of
 * slots, its `limit`, which is a little higher, and its present `load`. *Nearness* measures the
 * failure domains that copies share; lower is better.
 *
 * A *demand* restricts who may receive a slot. From the strictest to the weakest:
 *   - DEMAND_WANTS: a changed target that is below its share.
 *   - DEMAND_ROOM: any target that is below its limit.
 *   - DEMAND_NONE: any target that has weight and is not closed. */
#include "common/ring/placement.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/xalloc.h"
#include "common/ring/plan_private.h"
#include "common/base/banned.h"

/* A plan may add a fifth to its moves to balance unchanged targets. So the total stays within 1.25
 * times what must move. */
enum { BALANCE_PART = 5 };

/* Marks these targets as closed, or else as changed. */
static void mark_members(const struct plan_state *s, const uint32_t *ids, unsigned count,
                         bool closed)
{
    for (unsigned i = 0; i < count; i++) {
        uint32_t member = ring_member_of(s->ring, ids[i]);
        if (member == NOBODY)
            continue;
        if (closed)
            s->standing[member].closed = true;
        else
            s->standing[member].changed = true;
    }
}

static void read_slots(struct plan_state *s, const uint32_t *ids)
{
    for (uint64_t i = 0; i < s->slot_count; i++) {
        uint32_t member = ring_member_of(s->ring, ids[i]);
        uint64_t first = i - i % s->copies;
        if (member != NOBODY && (!s->ring->members[member].has_points ||
                                 ring_is_among(member, s->slots + first, (unsigned)(i - first))))
            member = NOBODY; /* leaves, or stands twice in a chain */
        s->slots[i] = member;
        if (member != NOBODY)
            s->standing[member].load++;
    }
}

static void init(struct plan_state *s, const uint32_t *ids)
{
    const struct ring *r = s->ring;
    uint64_t *shares = xcalloc(r->member_count + 1, sizeof *shares);
    s->slots = xcalloc(s->slot_count + 1, sizeof *s->slots);
    s->standing = xcalloc(r->member_count + 1, sizeof *s->standing);
    s->tally = xcalloc(r->member_count + 1, sizeof *s->tally);
    s->starts = xcalloc(s->in->shard_count, sizeof *s->starts);
    ring_shares(r, s->in->shard_count, s->copies, shares);
    for (uint32_t i = 0; i < r->member_count; i++) {
        s->standing[i].share = shares[i];
        s->standing[i].limit = ring_share_limit(shares[i]);
    }
    free(shares);
    mark_members(s, s->in->changed, s->in->changed_count, false);
    mark_members(s, s->in->closed, s->in->closed_count, true);
    read_slots(s, ids);
}

/* ---- 1: slots of targets that leave ---- */

/* Finds the least possible nearness first, and then the strictest demand that a target at that
 * nearness meets. So distance outranks load. The slot stays empty if no target may receive. */
static void fill_slot(struct plan_state *s, uint32_t shard, unsigned slot)
{
    uint32_t others[COPIES_LIMIT], member = 0;
    unsigned count = plan_others(s, shard, slot, others);
    uint64_t least = plan_least_nearness(s, others, count, DEMAND_NONE);
    int first = s->in->changed_count > 0 ? DEMAND_WANTS : DEMAND_ROOM;
    for (int demand = first; least != UINT64_MAX && demand <= DEMAND_NONE; demand++) {
        if (plan_choose(s, shard, others, count, (enum demand)demand, least, &member)) {
            plan_put(s, shard, slot, member);
            return;
        }
    }
}

static void fill_empty_slots(struct plan_state *s)
{
    for (uint64_t i = 0; i < s->slot_count; i++)
        if (s->slots[i] == NOBODY)
            fill_slot(s, (uint32_t)(i / s->copies), (unsigned)(i % s->copies));
}

/* ---- 2 and 5: targets above their limit ---- */

/* Moves a slot to a target that meets the demand, unless that brings the copies nearer together. A
 * target above its limit is the lesser harm. */
static bool move_away(struct plan_state *s, uint32_t shard, unsigned slot, enum demand demand)
{
    uint32_t others[COPIES_LIMIT], member;
    unsigned count = plan_others(s, shard, slot, others);
    uint32_t holder = s->slots[(uint64_t)shard * s->copies + slot];
    uint64_t least = plan_least_nearness(s, others, count, demand);
    if (least > ring_nearness_to(s->ring, holder, others, count) ||
        !plan_choose(s, shard, others, count, demand, least, &member))
        return false;
    plan_put(s, shard, slot, member);
    return true;
}

/* Moves up to `budget` slots away from targets that are above their limit. With `changed`, only
 * from changed targets. */
static void relieve_overloaded(struct plan_state *s, bool changed, enum demand demand,
                               uint64_t budget)
{
    for (uint64_t i = 0; i < s->slot_count && budget > 0; i++) {
        const struct standing *m = s->slots[i] == NOBODY ? NULL : &s->standing[s->slots[i]];
        if (m && m->load > m->limit && (m->changed || !changed))
            budget -= move_away(s, (uint32_t)(i / s->copies), (unsigned)(i % s->copies), demand);
    }
}

/* ---- 4: copies that could stand further apart ---- */

static uint64_t shard_nearness(const struct plan_state *s, uint32_t shard)
{
    uint32_t members[COPIES_LIMIT];
    unsigned count = plan_others(s, shard, s->copies, members);
    uint64_t sum = 0;
    for (unsigned i = 1; i < count; i++)
        sum += ring_nearness_to(s->ring, members[i], members, i);
    return sum;
}

/* Moves the copy that gains most distance from the others; on a tie, that of the busiest target.
 * `most` is the best gain so far, `from` its slot, and `nearness` the nearness after that move.
 * False if no move gains anything. */
static bool separate_one_copy(struct plan_state *s, uint32_t shard, enum demand demand)
{
    uint64_t most = 0, nearness = 0;
    unsigned from = 0, count;
    uint32_t others[COPIES_LIMIT], member;
    for (unsigned slot = 0; slot < s->copies; slot++) {
        uint32_t holder = s->slots[(uint64_t)shard * s->copies + slot];
        if (holder == NOBODY)
            continue;
        count = plan_others(s, shard, slot, others);
        uint64_t now = ring_nearness_to(s->ring, holder, others, count);
        uint64_t least = now ? plan_least_nearness(s, others, count, demand) : 0;
        if (least >= now || now - least < most ||
            (now - least == most &&
             !plan_is_busier(s, holder, s->slots[(uint64_t)shard * s->copies + from])))
            continue;
        most = now - least;
        nearness = least;
        from = slot;
    }
    count = plan_others(s, shard, from, others);
    if (most == 0 || !plan_choose(s, shard, others, count, demand, nearness, &member))
        return false;
    plan_put(s, shard, from, member);
    return true;
}

static void spread(struct plan_state *s)
{
    uint64_t least = ring_least_nearness(s->ring, s->copies);
    for (uint32_t shard = 0; shard < s->in->shard_count; shard++) {
        for (unsigned i = 0; i < s->copies && shard_nearness(s, shard) > least; i++)
            if (!separate_one_copy(s, shard, DEMAND_ROOM))
                break;
        /* A target above its limit is better than copies that die together. */
        for (unsigned i = 0; i < s->copies && shard_nearness(s, shard) > least; i++)
            if (!separate_one_copy(s, shard, DEMAND_NONE))
                break;
    }
}

/* ---- all ---- */

static void finish(const struct plan_state *s, uint32_t *ids, struct placement_report *ret_report)
{
    struct placement_report report = {0};
    for (uint64_t i = 0; i < s->slot_count; i++) {
        uint32_t before = ring_member_of(s->ring, ids[i]);
        bool leaves = before == NOBODY || !s->ring->members[before].has_points;
        if (s->slots[i] == NOBODY) {
            report.unfilled++;
            continue;
        }
        report.refilled += leaves;
        report.moved += !leaves && s->slots[i] != before;
        ids[i] = s->ring->members[s->slots[i]].id;
    }
    for (uint32_t i = 0; i < s->ring->member_count; i++)
        report.above_limit += s->standing[i].load > s->standing[i].limit;
    if (!ret_report)
        return;
    placement_spread(s->ring, s->in->shard_count, s->copies, ids, &report.spread);
    *ret_report = report;
}

int placement_plan(const struct placement *p, uint32_t *ids, struct placement_report *ret_report)
{
    struct plan_state s = {.in = p,
                           .ring = p->ring,
                           .copies = p->copies,
                           .slot_count = (uint64_t)p->shard_count * p->copies};
    if (p->copies < 1 || p->copies > COPIES_LIMIT || p->shard_count == 0)
        return -ERR_INVALID;
    if (ring_least_nearness(p->ring, p->copies) == UINT64_MAX)
        return -ERR_NO_SPACE;
    init(&s, ids);
    fill_empty_slots(&s);
    relieve_overloaded(&s, true, DEMAND_WANTS, UINT64_MAX);
    relieve_overloaded(&s, true, DEMAND_ROOM, UINT64_MAX);
    plan_claims(&s);
    spread(&s);
    relieve_overloaded(&s, false, DEMAND_ROOM, p->balance ? UINT64_MAX : s.moves / BALANCE_PART);
    finish(&s, ids, ret_report);
    free(s.slots);
    free(s.standing);
    free(s.tally);
    free(s.starts);
    return 0;
}

/* A step of the placement plan (placement.h): chooses the target for a slot.
 *
 * A *member* is a target, by its index in the ring. Its *standing* has its fair `share` (in slots
 * << SHARE_BITS), its `limit`, its `load`, and the slots that it has `received` in this plan. A
 * *closed* member receives nothing, and a *changed* one has joined, returned or got another weight.
 * *Nearness* measures the failure domains that a member shares with the shard's other copies; lower
 * is better. A *demand* restricts the receivers further: to changed members below their share
 * (DEMAND_WANTS), to members below their limit (DEMAND_ROOM), or not at all.
 *
 * A caller first asks plan_least_nearness for the best distance. plan_choose then follows the
 * shard's *walk*, clockwise on the ring, and compares the first few members at that distance.
 * plan_put assigns the slot. */
#include "common/base/check.h"
#include "common/ring/plan_private.h"
#include "common/base/banned.h"

/* Gets the members of a shard's slots, without slot `except` and empty ones. Returns their
 * count. */
unsigned plan_others(const struct plan_state *s, uint32_t shard, unsigned except,
                     uint32_t ret_members[COPIES_LIMIT])
{
    unsigned count = 0;
    for (unsigned i = 0; i < s->copies; i++) {
        uint32_t member = s->slots[(uint64_t)shard * s->copies + i];
        if (i != except && member != NOBODY)
            ret_members[count++] = member;
    }
    return count;
}

bool plan_wants(const struct plan_state *s, uint32_t member)
{
    const struct standing *m = &s->standing[member];
    return m->changed && !m->closed && m->load < m->share >> SHARE_BITS;
}

static bool may_receive(const struct plan_state *s, uint32_t member, enum demand demand)
{
    const struct standing *m = &s->standing[member];
    if (!s->ring->members[member].has_points || m->closed)
        return false;
    if (demand == DEMAND_ROOM)
        return m->load < m->limit;
    return demand != DEMAND_WANTS || plan_wants(s, member);
}

/* Counts the shard's other copies by host, zone and rack: `by` is 1 to add them, and -1 to clear
 * the tally again. Each candidate then costs one lookup instead of a loop over all slots. With a
 * wide erasure code, the plan would otherwise outlast an election (E21). */
static void tally_others(const struct plan_state *s, const uint32_t *others, unsigned count, int by)
{
    for (unsigned i = 0; i < count; i++) {
        const struct ring_member *m = &s->ring->members[others[i]];
        s->tally[m->host].in.hosts += (unsigned)by;
        s->tally[m->zone].in.zones += (unsigned)by;
        s->tally[m->rack].in.racks += (unsigned)by;
        s->tally[others[i]].is_taken = by > 0;
    }
}

/* The member's nearness to the tallied copies. UINT64_MAX if it is one of them, or does not meet
 * the demand. */
static uint64_t nearness_of(const struct plan_state *s, uint32_t member, enum demand demand)
{
    const struct ring_member *m = &s->ring->members[member];
    if (s->tally[member].is_taken || !may_receive(s, member, demand))
        return UINT64_MAX;
    return ring_nearness_of(s->ring, (struct neighbours){s->tally[m->host].in.hosts,
                                                         s->tally[m->zone].in.zones,
                                                         s->tally[m->rack].in.racks});
}

uint64_t plan_least_nearness(const struct plan_state *s, const uint32_t *others, unsigned count,
                             enum demand demand)
{
    uint64_t least = UINT64_MAX;
    tally_others(s, others, count, 1);
    for (uint32_t i = 0; i < s->ring->member_count && least > 0; i++) {
        uint64_t nearness = nearness_of(s, i, demand);
        least = nearness < least ? nearness : least;
    }
    tally_others(s, others, count, -1);
    return least;
}

/* a / share_a < b / share_b, without a division; below 2^60, because slots are below 2^20. */
static bool is_less(uint32_t a, uint64_t share_a, uint32_t b, uint64_t share_b)
{
    return a * share_b < b * share_a;
}

bool plan_is_busier(const struct plan_state *s, uint32_t a, uint32_t b)
{
    const struct standing *x = &s->standing[a], *y = &s->standing[b];
    return is_less(y->load, y->share, x->load, x->share);
}

uint32_t plan_start(const struct plan_state *s, uint32_t shard)
{
    if (s->starts[shard] == 0)
        s->starts[shard] = ring_shard_start(s->ring, shard) + 1;
    return s->starts[shard] - 1;
}

/* Chooses among the first REPLACEMENT_CANDIDATES members on the walk that meet the demand and have
 * this nearness. The winner has received least for its share. False if there is none. */
bool plan_choose(const struct plan_state *s, uint32_t shard, const uint32_t *others, unsigned count,
                 enum demand demand, uint64_t nearness, uint32_t *ret_member)
{
    const struct ring *r = s->ring;
    uint32_t seen[REPLACEMENT_CANDIDATES];
    unsigned seen_count = 0, wanted = 0;
    const struct standing *best = NULL;
    if (nearness == UINT64_MAX)
        return false;
    tally_others(s, others, count, 1);
    /* Count the candidates first, so that the walk knows when to stop. */
    for (uint32_t i = 0; i < r->member_count && wanted < REPLACEMENT_CANDIDATES; i++)
        wanted += nearness_of(s, i, demand) == nearness;
    for (uint32_t at = wanted > 0 ? plan_start(s, shard) : 0; seen_count < wanted;
         at = at + 1 == r->point_count ? 0 : at + 1) {
        uint32_t member = r->points[at].target;
        const struct standing *m = &s->standing[member];
        if (nearness_of(s, member, demand) != nearness || ring_is_among(member, seen, seen_count))
            continue;
        seen[seen_count++] = member;
        /* If all targets are at their limit, choose by load, not by slots received. */
        if (!best ||
            (demand == DEMAND_NONE ? is_less(m->load, m->share, best->load, best->share)
                                   : is_less(m->received, m->share, best->received, best->share))) {
            best = m;
            *ret_member = member;
        }
    }
    tally_others(s, others, count, -1);
    return wanted > 0;
}

void plan_put(struct plan_state *s, uint32_t shard, unsigned slot, uint32_t member)
{
    uint32_t *at = &s->slots[(uint64_t)shard * s->copies + slot];
    CHECK(member < s->ring->member_count);
    if (*at != NOBODY)
        s->standing[*at].load--;
    *at = member;
    s->standing[member].load++;
    s->standing[member].received++;
    s->moves++;
}

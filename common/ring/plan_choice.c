/* A step of the placement plan: chooses the target for a slot. */
#include "common/base/check.h"
#include "common/ring/plan_private.h"
#include "common/base/banned.h"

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

/* E21: a wide code has many slots, and each meets many members. So the others are counted once. */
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

/* To the tallied others. UINT64_MAX if it is one of them, or does not meet the demand. */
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
    for (uint32_t i = 0; i < r->member_count && wanted < REPLACEMENT_CANDIDATES; i++)
        wanted += nearness_of(s, i, demand) == nearness;
    if (wanted > 0 && s->starts[shard] == 0)
        s->starts[shard] = ring_shard_start(r, shard) + 1;
    for (uint32_t at = s->starts[shard] - 1; seen_count < wanted;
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

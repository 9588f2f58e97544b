/* A step of the placement plan (placement.h): targets that joined, came back or grew take slots up
 * to their share. Such a target is a *claimant* while plan_wants is true for it. Targets are named
 * by their index in the ring, and shares are in slots << SHARE_BITS.
 *
 * A claimant takes at most one slot of a shard, and never so that the copies share more failure
 * domains (their *nearness*). It looks in this order:
 *   1. In the shards on whose *walk*, clockwise on the ring, it is among the first hosts. That is
 *      where consistent hashing would place it. The window of hosts widens from `copies` to
 *      `copies` + 2.
 *   2. In any shard, from holders that are above their share.
 *   3. In any shard, from holders that are busier than the claimant, relative to their shares. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/plan_private.h"
#include "common/base/banned.h"

/* Which holders give up a slot to a claimant, if the move does not improve the spread. */
enum giver { GIVER_ABOVE_SHARE, GIVER_BUSIER };

static bool may_give(const struct plan_state *s, uint32_t holder, uint32_t claimant,
                     enum giver giver)
{
    const struct standing *h = &s->standing[holder];
    if (giver == GIVER_BUSIER)
        return plan_is_busier(s, holder, claimant);
    return (uint64_t)h->load << SHARE_BITS > h->share;
}

/* Chooses the slot that the claimant takes: the one that gains most distance, and of equal ones
 * that of the busiest holder. Other claimants give nothing. False if there is none, or if the
 * claimant has a slot of this shard already. */
static bool slot_to_give(const struct plan_state *s, uint32_t shard, uint32_t claimant,
                         enum giver giver, unsigned *ret_slot)
{
    uint64_t most = 0;
    uint32_t from = NOBODY;
    for (unsigned slot = 0; slot < s->copies; slot++) {
        uint32_t others[COPIES_LIMIT], holder = s->slots[(uint64_t)shard * s->copies + slot];
        if (holder == claimant)
            return false;
        if (holder == NOBODY || plan_wants(s, holder))
            continue;
        unsigned count = plan_others(s, shard, slot, others);
        uint64_t now = ring_nearness_to(s->ring, holder, others, count);
        uint64_t then = ring_nearness_to(s->ring, claimant, others, count);
        if (then > now || (then == now && !may_give(s, holder, claimant, giver)))
            continue;
        uint64_t gain = now - then;
        if (from == NOBODY || gain > most || (gain == most && plan_is_busier(s, holder, from))) {
            most = gain;
            from = holder;
            *ret_slot = slot;
        }
    }
    return from != NOBODY;
}

static void claim(struct plan_state *s, uint32_t shard, uint32_t claimant, enum giver giver)
{
    unsigned slot;
    if (plan_wants(s, claimant) && slot_to_give(s, shard, claimant, giver, &slot))
        plan_put(s, shard, slot, claimant);
}

/* Offers the shard to the first target of each of the first `window` hosts on its walk. */
static void claim_on_walk(struct plan_state *s, uint32_t shard, unsigned window)
{
    const struct ring *r = s->ring;
    uint32_t hosts[COPIES_LIMIT * 2], at = plan_start(s, shard);
    unsigned count = 0;
    for (uint32_t step = 0; step < r->point_count && count < window; step++) {
        uint32_t member = r->points[at].target;
        at = at + 1 == r->point_count ? 0 : at + 1;
        if (ring_is_among(r->members[member].host, hosts, count))
            continue;
        hosts[count++] = r->members[member].host;
        claim(s, shard, member, GIVER_ABOVE_SHARE);
    }
}

/* Claims slots in any shard, if the walks have not given enough (a share beyond the weight, few
 * shards). Each claimant starts at another shard, so that not all take from the same ones. */
static void claim_anywhere(struct plan_state *s, uint32_t claimant, enum giver giver)
{
    uint32_t shard_count = s->in->shard_count;
    CHECK(shard_count > 0);
    uint32_t start = (uint32_t)((s->ring->members[claimant].id * 2654435761u) % shard_count);
    for (uint32_t i = 0; i < shard_count && plan_wants(s, claimant); i++)
        claim(s, (start + i) % shard_count, claimant, giver);
}

static unsigned count_hosts_with_points(const struct ring *r)
{
    unsigned count = 0;
    bool *is_seen = xcalloc(r->host_count + 1, sizeof *is_seen);
    for (uint32_t i = 0; i < r->member_count; i++)
        if (r->members[i].has_points && !is_seen[r->members[i].host]) {
            is_seen[r->members[i].host] = true;
            count++;
        }
    free(is_seen);
    return count;
}

static bool has_claimant(const struct plan_state *s)
{
    for (uint32_t i = 0; i < s->ring->member_count; i++)
        if (plan_wants(s, i))
            return true;
    return false;
}

void plan_claims(struct plan_state *s)
{
    /* The window must not exceed the number of hosts, or each shard's walk would go round the whole
     * ring. That would outlast an election, and the next leader would make the same plan. */
    unsigned hosts = count_hosts_with_points(s->ring);
    for (unsigned window = s->copies; has_claimant(s) && window <= s->copies + 2; window++)
        for (uint32_t shard = 0; shard < s->in->shard_count; shard++)
            claim_on_walk(s, shard, window < hosts ? window : hosts);
    for (int giver = GIVER_ABOVE_SHARE; giver <= GIVER_BUSIER; giver++)
        for (uint32_t i = 0; i < s->ring->member_count; i++)
            if (plan_wants(s, i))
                claim_anywhere(s, i, (enum giver)giver);
}

/* How far the copies of a shard stand apart. A *member* is a target, by its index in the ring, and
 * has_points means that it has weight.
 *
 * The *nearness* of a copy to others is one number with three digits in base PAIRS: how many of
 * them share its host, its zone, and its rack. So one shared host outweighs all shared zones, and a
 * zone all racks. A shard's nearness is the sum over its pairs, and 0 is best. What cannot be
 * avoided does not count: zones if there is only one, and racks if each zone has only one. For an
 * erasure code, the first host_spare other parts on a host do not count either. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "common/ring/ring_private.h"
#include "common/base/banned.h"

/* More pairs than COPIES_LIMIT copies have: so a sum of one kind never reaches the next. */
enum { PAIRS = 128 };

uint64_t ring_nearness_of(const struct ring *r, struct neighbours n)
{
    uint64_t hosts = n.hosts > r->host_spare ? n.hosts - r->host_spare : 0;
    uint64_t zones = r->zone_count > 1 ? n.zones : 0;
    return (hosts * PAIRS + zones) * PAIRS + (r->rack_count > r->zone_count ? n.racks : 0);
}

uint64_t ring_nearness_to(const struct ring *r, uint32_t member, const uint32_t *others,
                          unsigned count)
{
    const struct ring_member *x = &r->members[member];
    struct neighbours n = {0};
    for (unsigned i = 0; i < count; i++) {
        const struct ring_member *y = &r->members[others[i]];
        n.hosts += x->host == y->host;
        n.zones += x->zone == y->zone;
        n.racks += x->rack == y->rack;
    }
    return ring_nearness_of(r, n);
}

/* The nearness of a shard that is spread as well as possible; UINT64_MAX if fewer targets than
 * copies have weight. A greedy choice is optimal, because the sum is separable and convex over a
 * tree of domains. */
uint64_t ring_least_nearness(const struct ring *r, unsigned copies)
{
    uint32_t chosen[COPIES_LIMIT];
    uint64_t sum = 0;
    CHECK(copies <= COPIES_LIMIT);
    for (unsigned slot = 0; slot < copies; slot++) {
        uint64_t least = UINT64_MAX;
        for (uint32_t i = 0; i < r->member_count && least > 0; i++) {
            uint64_t nearness = ring_nearness_to(r, i, chosen, slot);
            if (r->members[i].has_points && nearness < least && !ring_is_among(i, chosen, slot)) {
                least = nearness;
                chosen[slot] = i;
            }
        }
        if (least == UINT64_MAX)
            return UINT64_MAX;
        sum += least;
    }
    return sum;
}

uint64_t placement_nearness(const struct ring *r, const uint32_t *ids, unsigned count)
{
    uint32_t members[COPIES_LIMIT];
    unsigned known = 0;
    uint64_t sum = 0;
    CHECK(count <= COPIES_LIMIT);
    for (unsigned i = 0; i < count; i++) {
        uint32_t member = ring_member_of(r, ids[i]);
        if (member == NOBODY)
            continue;
        sum += ring_nearness_to(r, member, members, known);
        members[known++] = member;
    }
    return sum;
}

/* Of the shards with the least nearness, builds one with the most slots on one host. */
unsigned placement_weakest(const struct ring *r, unsigned copies, uint32_t *ret_ids)
{
    /* On a tie, the host with the higher `pull` wins: one that was chosen before, and otherwise the
     * one with more targets. */
    uint64_t *pull = xcalloc(r->host_count + 1, sizeof *pull);
    uint32_t chosen[COPIES_LIMIT];
    unsigned count = 0;
    CHECK(copies <= COPIES_LIMIT);
    for (uint32_t i = 0; i < r->member_count; i++)
        pull[r->members[i].host] += r->members[i].has_points;
    for (; count < copies; count++) {
        uint64_t least = UINT64_MAX;
        uint32_t best = NOBODY;
        for (uint32_t i = 0; i < r->member_count; i++) {
            uint64_t nearness = ring_nearness_to(r, i, chosen, count);
            if (!r->members[i].has_points || nearness > least || ring_is_among(i, chosen, count) ||
                (nearness == least && pull[r->members[i].host] <= pull[r->members[best].host]))
                continue;
            least = nearness;
            best = i;
        }
        if (best == NOBODY)
            break;
        chosen[count] = best;
        ret_ids[count] = r->members[best].id;
        pull[r->members[best].host] += r->member_count;
    }
    free(pull);
    return count;
}

/* ---- the report ---- */

/* Counts the zones, racks and hosts that have a target with weight. */
static void count_domains(const struct ring *r, struct placement_spread *spread)
{
    bool *seen = xcalloc((size_t)3 * r->member_count + 1, sizeof *seen);
    bool *racks = seen + r->member_count, *hosts = racks + r->member_count;
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct ring_member *m = &r->members[i];
        if (!m->has_points)
            continue;
        spread->zones += !seen[m->zone];
        spread->racks += !racks[m->rack];
        spread->hosts += !hosts[m->host];
        seen[m->zone] = racks[m->rack] = hosts[m->host] = true;
    }
    free(seen);
}

static void count_shard(const struct ring *r, const uint32_t *members, unsigned count,
                        uint64_t least, struct placement_spread *spread)
{
    bool host = false, rack = false, zone = false;
    uint64_t nearness = 0;
    for (unsigned i = 0; i < count; i++) {
        const struct ring_member *x = &r->members[members[i]];
        nearness += ring_nearness_to(r, members[i], members, i);
        for (unsigned j = 0; j < i; j++) {
            const struct ring_member *y = &r->members[members[j]];

            host = host || x->host == y->host;
            rack = rack || x->rack == y->rack;
            zone = zone || x->zone == y->zone;
        }
    }
    spread->shards_on_one_host += host;
    spread->shards_in_one_rack += rack;
    spread->shards_in_one_zone += zone;
    spread->shards_too_near += nearness > least;
}

void placement_spread(const struct ring *r, uint32_t shard_count, unsigned copies,
                      const uint32_t *ids, struct placement_spread *ret_spread)
{
    uint64_t least = ring_least_nearness(r, copies);
    struct placement_spread spread = {0};
    CHECK(copies <= COPIES_LIMIT);
    count_domains(r, &spread);
    spread.too_few_hosts = spread.hosts < copies;
    for (uint32_t shard = 0; shard < shard_count; shard++) {
        uint32_t members[COPIES_LIMIT];
        unsigned count = 0;
        for (unsigned slot = 0; slot < copies; slot++) {
            uint32_t member = ring_member_of(r, ids[(uint64_t)shard * copies + slot]);
            if (member != NOBODY)
                members[count++] = member;
        }
        count_shard(r, members, count, least, &spread);
    }
    *ret_spread = spread;
}

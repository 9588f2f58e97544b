/* Fair shares of slots, proportional to weights as far as the failure domains allow, and the room
 * that is left on the disks. A *member* is a target, by its index in the ring.
 *
 * Both use a tree: the root, zones, racks, hosts and members. Each node may hold only so many
 * copies of one shard, if the copies are to be spread as well as possible.
 *
 * Shares come from *progressive filling*. All members grow at the same *rate* for each unit of
 * weight, until some node is full. The members below that node are then *settled*, and the rest
 * continue. For example, take 100 shards with 2 copies, and three hosts of weights 3, 1 and 1. By
 * weight they would get 120, 40 and 40 slots. But a host holds only one copy of each shard, so the
 * first is settled at 100, and the others grow to 50 each.
 *
 * Shares are in slots << SHARE_BITS, and rates have RATE_BITS more. Integers give every machine the
 * same result. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "common/ring/ring_private.h"
#include "common/base/banned.h"

enum { RATE_BITS = 12 };

/* A domain of any kind, a single target, or all: a node of the tree. */
struct node {
    uint32_t above;  /* index of its parent; the root's is its own */
    uint32_t copies; /* how many copies of one shard it may hold */
    uint64_t fixed;  /* the sum of the shares of its settled members */
    uint64_t weight; /* the sum of the weights of its other members */
};

/* Nodes: the root, zones, racks, hosts, members. */
struct tree {
    const struct ring *ring;
    struct node *nodes;
    uint32_t zones, racks, hosts, members, end; /* where each kind begins */
    uint64_t shard_scaled;                      /* shard_count << SHARE_BITS */
};

static void build(struct tree *t, const struct ring *r, uint32_t shard_count)
{
    *t = (struct tree){.ring = r, .zones = 1};
    t->racks = t->zones + r->zone_count;
    t->hosts = t->racks + r->rack_count;
    t->members = t->hosts + r->host_count;
    t->end = t->members + r->member_count;
    t->shard_scaled = (uint64_t)shard_count << SHARE_BITS;
    t->nodes = xcalloc(t->end, sizeof *t->nodes);
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct ring_member *m = &r->members[i];
        t->nodes[t->zones + m->zone].above = 0;
        t->nodes[t->racks + m->rack].above = t->zones + m->zone;
        t->nodes[t->hosts + m->host].above = t->racks + m->rack;
        t->nodes[t->members + i].above = t->hosts + m->host;
        t->nodes[t->members + i].copies = m->has_points;
    }
}

/* ---- copies of a shard that a domain may hold ---- */

enum kind { KIND_ZONE, KIND_RACK, KIND_HOST };

static uint32_t domain_of(const struct ring_member *m, enum kind kind)
{
    if (kind == KIND_ZONE)
        return m->zone;
    if (kind == KIND_RACK)
        return m->rack;
    return m->host;
}

/* The most copies of a shard that the domain can hold at the best spread. Chooses greedily, as
 * ring_least_nearness does, and prefers the domain on a tie. */
static uint32_t most_copies(const struct ring *r, unsigned copies, enum kind kind, uint32_t domain)
{
    uint32_t chosen[COPIES_LIMIT], inside = 0;
    for (unsigned slot = 0; slot < copies; slot++) {
        uint64_t least = UINT64_MAX;
        bool is_inside = false;
        for (uint32_t i = 0; i < r->member_count; i++) {
            uint64_t nearness = ring_nearness_to(r, i, chosen, slot);
            bool in = domain_of(&r->members[i], kind) == domain;
            if (!r->members[i].has_points || nearness > least ||
                (nearness == least && (is_inside || !in)) || ring_is_among(i, chosen, slot))
                continue;
            least = nearness;
            is_inside = in;
            chosen[slot] = i;
        }
        if (least == UINT64_MAX)
            break;
        inside += is_inside;
    }
    return inside;
}

/* Sets `copies` of the nodes [from, end). `is_apart`: no two copies need to share a domain of this
 * kind. A host may then still hold host_spare further parts of an erasure code. */
static void allot_kind(const struct tree *t, unsigned copies, uint32_t from, uint32_t end,
                       enum kind kind, bool is_apart)
{
    uint32_t spare = kind == KIND_HOST ? t->ring->host_spare : 0;
    for (uint32_t i = from; i < end; i++)
        t->nodes[i].copies = is_apart ? 1 + spare : most_copies(t->ring, copies, kind, i - from);
}

/* Sets how many copies of a shard each node may hold. Usually the copies need not share any domain,
 * and the search in most_copies is not needed. That shortcut does not apply to zones if there is
 * only one, nor to racks if each zone has only one. */
static void allot_copies(const struct tree *t, unsigned copies)
{
    const struct ring *r = t->ring;
    bool apart = ring_least_nearness(r, copies) == 0;
    allot_kind(t, copies, t->zones, t->racks, KIND_ZONE, apart && r->zone_count > 1);
    allot_kind(t, copies, t->racks, t->hosts, KIND_RACK, apart && r->rack_count > r->zone_count);
    allot_kind(t, copies, t->hosts, t->members, KIND_HOST, apart);
    t->nodes[0].copies = copies;
}

/* ---- progressive filling ---- */

/* Adds `fixed` to a node and to all nodes above it. Adds `weight`, too, or subtracts it with
 * `remove`. */
static void add_up(const struct tree *t, uint32_t node, uint64_t fixed, uint64_t weight,
                   bool remove)
{
    for (;; node = t->nodes[node].above) {
        t->nodes[node].fixed += fixed;
        t->nodes[node].weight += remove ? 0 - weight : weight;
        if (node == 0)
            return;
    }
}

/* Share for each unit of weight at which the node is full. */
static uint64_t rate_of(const struct tree *t, const struct node *n)
{
    uint64_t room = t->shard_scaled * n->copies;
    if (n->weight == 0)
        return UINT64_MAX;
    return n->fixed >= room ? 0 : ((room - n->fixed) << RATE_BITS) / n->weight;
}

static bool is_full(const struct tree *t, uint32_t node, uint64_t rate)
{
    for (;; node = t->nodes[node].above) {
        if (rate_of(t, &t->nodes[node]) <= rate)
            return true;
        if (node == 0)
            return false;
    }
}

/* Settles the shares of the members below the nodes that fill up first. False if all were
 * settled. */
static bool fill_once(const struct tree *t, bool *settled, bool *settles_now, uint64_t *shares)
{
    uint64_t rate = UINT64_MAX;
    for (uint32_t node = 0; node < t->end; node++) {
        uint64_t own = rate_of(t, &t->nodes[node]);
        rate = own < rate ? own : rate;
    }
    if (rate == UINT64_MAX)
        return false;
    for (uint32_t i = 0; i < t->ring->member_count; i++)
        settles_now[i] = !settled[i] && is_full(t, t->members + i, rate);
    for (uint32_t i = 0; i < t->ring->member_count; i++) {
        uint32_t weight = t->ring->members[i].weight;
        if (!settles_now[i])
            continue;
        settled[i] = true;
        shares[i] = (rate * weight) >> RATE_BITS;
        add_up(t, t->members + i, shares[i], weight, true);
    }
    return true;
}

void ring_shares(const struct ring *r, uint32_t shard_count, unsigned copies, uint64_t *ret_shares)
{
    struct tree t;
    bool *settled = calloc((size_t)2 * r->member_count + 1, sizeof *settled);
    CHECK(settled != NULL && copies <= COPIES_LIMIT);
    build(&t, r, shard_count);
    allot_copies(&t, copies);
    for (uint32_t i = 0; i < r->member_count; i++) {
        ret_shares[i] = 0;
        settled[i] = !r->members[i].has_points;
        if (!settled[i])
            add_up(&t, t.members + i, 0, r->members[i].weight, false);
    }
    while (fill_once(&t, settled, settled + r->member_count, ret_shares))
        ;
    free(settled);
    free(t.nodes);
}

uint32_t ring_share_limit(uint64_t share)
{
    return (uint32_t)((share * 105 / 100) >> SHARE_BITS) + 1;
}

int placement_shares(const struct ring *r, uint32_t shard_count, unsigned copies,
                     struct placement_share *ret_shares)
{
    if (copies < 1 || copies > COPIES_LIMIT)
        return -ERR_INVALID;
    uint64_t *shares = xcalloc(r->member_count + 1, sizeof *shares);
    ring_shares(r, shard_count, copies, shares);
    for (uint32_t i = 0; i < r->member_count; i++)
        ret_shares[i] = (struct placement_share){
            .id = r->members[i].id,
            .slots = (double)shares[i] / (1u << SHARE_BITS),
            .limit = shares[i] ? ring_share_limit(shares[i]) : 0,
        };
    free(shares);
    return 0;
}

/* ---- room ---- */

/* True if data of this size fits with all its copies. Here a member's `weight` is its free space,
 * and `fixed` becomes what the nodes below a node can take. Each node passes at most `size` for
 * each copy that it may hold to its parent. Children come after their parents in the array, so one
 * backward pass is enough. */
static bool size_fits(const struct tree *t, uint64_t size)
{
    for (uint32_t i = 0; i < t->end; i++)
        t->nodes[i].fixed = t->nodes[i].weight;
    for (uint32_t i = t->end; i-- > 1;) {
        const struct node *n = &t->nodes[i];
        t->nodes[n->above].fixed += n->fixed < size * n->copies ? n->fixed : size * n->copies;
    }
    return t->nodes[0].fixed >= size * t->nodes[0].copies;
}

static bool has_spare(const struct tree *t, uint32_t node, uint64_t size)
{
    for (; node != 0; node = t->nodes[node].above)
        if (t->nodes[node].fixed > size * t->nodes[node].copies)
            return true;
    return false;
}

uint64_t placement_room(const struct ring *r, unsigned copies, struct placement_disk *disks,
                        unsigned disk_count)
{
    struct tree t;
    uint64_t fits = 0, too_much = 1;
    CHECK(copies >= 1 && copies <= COPIES_LIMIT);
    build(&t, r, 0);
    allot_copies(&t, copies);
    for (unsigned i = 0; i < disk_count; i++) {
        uint32_t member = ring_member_of(r, disks[i].id);
        CHECK(member != NOBODY);
        t.nodes[t.members + member].weight = disks[i].free;
        too_much += disks[i].free;
    }
    /* A binary search for the largest size that fits. */
    while (fits + 1 < too_much) {
        uint64_t size = fits + (too_much - fits) / 2;
        *(size_fits(&t, size) ? &fits : &too_much) = size;
    }
    (void)size_fits(&t, fits);
    for (unsigned i = 0; i < disk_count; i++)
        disks[i].has_spare = has_spare(&t, t.members + ring_member_of(r, disks[i].id), fits);
    free(t.nodes);
    return fits;
}

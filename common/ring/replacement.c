/* Chooses a new target for a single slot (ring_replacement), without a whole placement plan:
 *   1. Find the least *nearness* to the shard's other copies (`taken`) that any open target has.
 *      Nearness measures the shared failure domains. A target is *open* if it has weight, holds no
 *      copy, and is not RING_CLOSED.
 *   2. The candidates are the open targets at that nearness that are not RING_BUSY.
 *   3. Follow the shard's walk, clockwise on the ring. Of the first REPLACEMENT_CANDIDATES
 *      candidates, take the one that is receiving the fewest slots; on a tie, the first.
 *
 * A *member* is a target by its index in the ring. The callback `pending` gives the number of slots
 * that a target is receiving, or one of the two special values. It is the main cost of a plan for
 * many shards, so its results are kept. */
#include "common/base/check.h"
#include "common/base/err.h"
#include "common/ring/ring_private.h"
#include "common/base/banned.h"

struct candidate {
    uint32_t member, receptions;
};

struct search {
    const struct ring *ring;
    uint32_t taken[COPIES_LIMIT]; /* members */
    unsigned taken_count;
    uint64_t nearness; /* the least that a target which is not closed has */
    struct candidate candidates[REPLACEMENT_CANDIDATES];
    unsigned count;
    uint32_t (*pending)(const void *arg, uint32_t id);
    const void *arg;
};

/* The member's pending receptions, RING_BUSY or RING_CLOSED. */
static uint32_t ask(const struct search *s, uint32_t member)
{
    const struct ring_member *m = &s->ring->members[member];
    if (!m->has_points || ring_is_among(member, s->taken, s->taken_count))
        return RING_CLOSED;
    return s->pending(s->arg, m->id);
}

static void find_taken(struct search *s, const uint32_t *ids, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        uint32_t member = ring_member_of(s->ring, ids[i]);
        if (member != NOBODY)
            s->taken[s->taken_count++] = member;
    }
}

/* Steps 1 and 2, in one pass. It keeps only as many candidates as the walk compares. */
static void find_candidates(struct search *s)
{
    s->nearness = UINT64_MAX;
    for (uint32_t i = 0; i < s->ring->member_count; i++) {
        bool has_enough = s->count == REPLACEMENT_CANDIDATES;
        if (has_enough && s->nearness == 0)
            return;
        uint64_t nearness = ring_nearness_to(s->ring, i, s->taken, s->taken_count);
        if (nearness > s->nearness || (nearness == s->nearness && has_enough))
            continue;
        uint32_t receptions = ask(s, i);
        if (receptions == RING_CLOSED)
            continue;
        if (nearness < s->nearness)
            s->count = 0;
        s->nearness = nearness;
        if (receptions != RING_BUSY)
            s->candidates[s->count++] = (struct candidate){i, receptions};
    }
}

/* The member's pending receptions; at least RING_BUSY if it is no candidate. */
static uint32_t receptions_of(const struct search *s, uint32_t member)
{
    for (unsigned i = 0; i < s->count; i++)
        if (s->candidates[i].member == member)
            return s->candidates[i].receptions;
    bool are_all_kept = s->count < REPLACEMENT_CANDIDATES;
    if (are_all_kept || ring_nearness_to(s->ring, member, s->taken, s->taken_count) != s->nearness)
        return RING_CLOSED;
    return ask(s, member);
}

/* Step 3. Returns the member. */
static uint32_t walk(const struct search *s, uint32_t shard)
{
    const struct ring *r = s->ring;
    uint32_t seen[REPLACEMENT_CANDIDATES];
    struct candidate best = {NOBODY, RING_BUSY};
    unsigned seen_count = 0;
    for (uint32_t point = ring_shard_start(r, shard); seen_count < s->count;
         point = point + 1 == r->point_count ? 0 : point + 1) {
        uint32_t member = r->points[point].target;
        if (ring_is_among(member, seen, seen_count))
            continue;
        uint32_t receptions = receptions_of(s, member);
        if (receptions >= RING_BUSY)
            continue;
        seen[seen_count++] = member;
        if (receptions < best.receptions)
            best = (struct candidate){member, receptions};
    }
    return best.member;
}

int ring_replacement(const struct ring *r, uint32_t shard, const uint32_t *taken,
                     unsigned taken_count, uint32_t (*pending)(const void *arg, uint32_t id),
                     const void *arg, uint32_t *ret_id)
{
    struct search s = {.ring = r, .pending = pending, .arg = arg};
    CHECK(taken_count <= COPIES_LIMIT);
    find_taken(&s, taken, taken_count);
    find_candidates(&s);
    if (s.nearness == UINT64_MAX)
        return -ERR_NO_ENTRY;
    if (s.count == 0)
        return -ERR_BUSY;
    *ret_id = r->members[s.count == 1 ? s.candidates[0].member : walk(&s, shard)].id;
    return 0;
}

/* What the steps of a placement plan share. */
#ifndef CAIRN_RING_PLAN_PRIVATE_H
#define CAIRN_RING_PLAN_PRIVATE_H

#include "common/ring/placement.h"
#include "common/ring/ring_private.h"

struct standing {
    uint64_t share;    /* slots << SHARE_BITS */
    uint32_t limit;    /* slots */
    uint32_t load;     /* slots it holds */
    uint32_t received; /* of these by this plan */
    bool changed, closed;
};

/* How many of a shard's other slots are in the domains of this number, or are this member. */
struct tally {
    struct neighbours in;
    bool is_taken;
};

struct plan_state {
    const struct placement *in;
    const struct ring *ring;
    unsigned copies;
    uint64_t slot_count;
    uint32_t *slots;           /* members; NOBODY = to be filled */
    struct standing *standing; /* by member */
    struct tally *tally;       /* by member or domain; all zero outside of plan_choice.c */
    uint32_t *starts;          /* by shard: ring_shard_start + 1; 0 = not computed yet */
    uint64_t moves;            /* so far */
};

/* ---- plan_choice.c: choosing the target for a slot ---- */

/* ring_shard_start, computed once for each shard. */
uint32_t plan_start(const struct plan_state *s, uint32_t shard);

enum demand {
    DEMAND_WANTS, /* a changed target below its share */
    DEMAND_ROOM,  /* below its limit */
    DEMAND_NONE,
};

/* The members of a shard's slots but `except`; returns how many. */
unsigned plan_others(const struct plan_state *s, uint32_t shard, unsigned except,
                     uint32_t ret_members[COPIES_LIMIT]);
/* True for a changed target that is below its share, and not closed. */
bool plan_wants(const struct plan_state *s, uint32_t member);
/* The least nearness to `others` among those that may receive and meet the demand; UINT64_MAX when
 * there is none. */
uint64_t plan_least_nearness(const struct plan_state *s, const uint32_t *others, unsigned count,
                             enum demand demand);
/* Chooses among the next 8 members on the shard's walk that may receive, meet the demand and have
 * this nearness. The winner has received least for its share, or with DEMAND_NONE holds least.
 * False if there is none. */
bool plan_choose(const struct plan_state *s, uint32_t shard, const uint32_t *others, unsigned count,
                 enum demand demand, uint64_t nearness, uint32_t *ret_member);
/* Gives the slot to `member`. */
void plan_put(struct plan_state *s, uint32_t shard, unsigned slot, uint32_t member);

/* True if `a` holds more than `b`, relative to their shares. */
bool plan_is_busier(const struct plan_state *s, uint32_t a, uint32_t b);

/* ---- plan_claim.c ---- */

/* Changed targets take slots up to their share. */
void plan_claims(struct plan_state *s);

#endif

/* Plans which metaservers leave with their servers, and which servers get new ones
 * (voter_plan.h).
 *
 * A metaserver is moved by adding the new one first, and then removing the old one. So an even
 * number of voters means that a move is half done, and the wanted number is one less. If too few
 * *candidates* can take a metaserver, the wanted number falls in steps of two, but not below
 * three.
 *
 * For example, one of 3 voters is leaving. Then `wanted` is 3, `lacking` is 1, and `may_remove`
 * is false. When a candidate has joined, there are 4 voters, `wanted` is still 3, and the old
 * one may be removed. */
#include "admin/requests/voter_plan.h"

#include <stdio.h>
#include <string.h>

#include "common/base/banned.h"

bool targets_find_at(const struct msg_status_r *s, const struct target_set *set,
                     struct slice address, struct rec_target_status *ret)
{
    for (unsigned i = 0; i < set->count; i++)
        if (target_find(s, set->refs[i].target, ret) && is_one_machine(ret->address, address))
            return true;
    return false;
}

bool voter_plan_is_candidate(const struct msg_status_r *s, const struct target_set *leaving,
                             const struct rec_target_status *t)
{
    struct rec_meta_status m;
    struct rec_target_status other;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (m.voter && is_one_machine(m.address, t->address))
            return false;
    return t->state == TARGET_UP && t->admin == TARGET_ACTIVE && machine_of(t->address).size > 0 &&
           !targets_find_at(s, leaving, t->address, &other);
}

static void list_candidates(const struct msg_status_r *s, const struct target_set *leaving,
                            struct voter_plan *plan)
{
    enum { LISTED_MAX = 7 }; /* no cluster has more metaservers */
    struct target_set listed = {0};
    struct rec_target_status t, other;
    char name[TARGET_NAME_MAX];
    for (struct slice at = s->targets.raw;
         listed.count < LISTED_MAX && rec_target_status_next(&at, &t);) {
        size_t size = strlen(plan->candidates);
        if (targets_find_at(s, &listed, t.address, &other) ||
            !voter_plan_is_candidate(s, leaving, &t))
            continue;
        listed.refs[listed.count++].target = t.target;
        (void)snprintf(plan->candidates + size, sizeof plan->candidates - size, "%s%s",
                       size ? " " : "", server_name(s, &t, name));
    }
    plan->candidate_count = listed.count;
}

/* Ranks a metaserver by its value for the quorum: a learner 0, a voter that is down or joining
 * 1, and a working voter 2. The lowest is removed first. */
static int worth(const struct rec_meta_status *m)
{
    return m->voter ? 1 + (m->up && !m->joining) : 0;
}

struct voter_plan voter_plan_of(const struct msg_status_r *s, const struct target_set *leaving,
                                unsigned wanted_before)
{
    struct voter_plan plan = {0};
    struct rec_meta_status m, next = {.node = 0};
    struct rec_target_status t;
    unsigned staying = 0;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);) {
        plan.voters += m.voter;
        if (!target_set_has_meta(leaving, m.node) && !targets_find_at(s, leaving, m.address, &t))
            staying += m.voter;
        else if (next.node == 0 || worth(&m) < worth(&next))
            next = m;
    }
    list_candidates(s, leaving, &plan);
    /* Round down to an odd number. */
    plan.wanted = plan.voters - (plan.voters > 0 && plan.voters % 2 == 0);
    if (wanted_before != 0 && plan.wanted > wanted_before) /* two moves are half done */
        plan.wanted = wanted_before;
    while (plan.wanted > 3 && plan.wanted > staying + plan.candidate_count)
        plan.wanted -= 2;
    plan.lacking = plan.wanted > staying ? plan.wanted - staying : 0;
    plan.next = next.node;
    plan.may_remove = next.node != 0 && plan.voters - next.voter >= plan.wanted;
    return plan;
}

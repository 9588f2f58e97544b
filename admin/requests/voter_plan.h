/* What must happen to the metaservers when servers leave permanently. Pure. */
#ifndef CAIRN_ADMIN_REQUESTS_VOTER_PLAN_H
#define CAIRN_ADMIN_REQUESTS_VOTER_PLAN_H

#include "admin/requests/targets.h"

struct voter_plan {
    unsigned voters;  /* now */
    unsigned wanted;  /* afterwards: an odd number */
    unsigned lacking; /* so many servers must still get a metaserver */
    uint32_t next;    /* the one to remove first; 0 = none runs on the leaving machines */
    bool may_remove;  /* `next`: enough voters stay without it */
    unsigned candidate_count;
    char candidates[TARGETS_TEXT_MAX]; /* servers that can get one: "n4 n5" */
};

/* Judges by the status alone, so it finds the next step after any interruption. `wanted_before`: of
 * this command's last look, or 0. */
struct voter_plan voter_plan_of(const struct msg_status_r *s, const struct target_set *leaving,
                                unsigned wanted_before);
/* True if the target is up and stays, and no metaserver votes on its machine. */
bool voter_plan_is_candidate(const struct msg_status_r *s, const struct target_set *leaving,
                             const struct rec_target_status *t);
/* Finds a target of the set on the machine with this address. */
bool targets_find_at(const struct msg_status_r *s, const struct target_set *set,
                     struct slice address, struct rec_target_status *ret);

#endif

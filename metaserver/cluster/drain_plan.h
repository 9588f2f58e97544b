/* Estimates a drain before it starts: how much data moves, and whether the other targets can take
 * it. The targets of a set are planned together, so none receives from another. Pure; one thread at
 * a time. Bytes are of one copy. */
#ifndef CAIRN_METASERVER_CLUSTER_DRAIN_PLAN_H
#define CAIRN_METASERVER_CLUSTER_DRAIN_PLAN_H

#include "metaserver/cluster/plan.h"

enum { DRAIN_CHECKS_MAX = CLASS_COUNT * (COPIES_MAX + CODE_COUNT + 7) };

/* The data that has yet to leave the drained targets. A moving slot counts until it is gone. A slot
 * that was reassigned because its target died counts until the new target has its data. */
struct drain_load {
    uint32_t slots;
    uint32_t moving; /* of these */
    uint64_t chunks, bytes;
};

/* Computes the load from the sizes that the targets report. For a target that is down or has not
 * reported, it uses the average slot size of the others. Unknown targets hold nothing. */
void drain_load(const struct cluster_view *view, const uint32_t *targets, unsigned target_count,
                struct drain_load *ret_load);

struct drain_plan {
    bool is_good; /* all checks are */
    struct drain_load load;
    unsigned check_count;
    struct rec_job_check checks[DRAIN_CHECKS_MAX];
};

/* `layout`: of new files. Each class that loses a target gets its own checks, which count only its
 * targets. Every check is good exactly when need <= have:
 *
 * SPACE      bytes that move; bytes free on those that can receive, above the reserve and what
 *            other drains will bring. Where one has no space for what placement must give it, less:
 *            what of `need` can be placed. `target`: when it is not good, one in maintenance, which
 *            could take more when it is back.
 * SERVERS    only in the class of new files: their copies; servers that stay. Hosts; targets where
 *            hosts are too few for the copies already today.
 * COPIES     the same for each table that is formed and used, which all have to be moved.
 * ZONES      only with several zones: how many must fail to make a table unavailable, which is its
 *            fault tolerance plus one; the same afterwards. `layout`: the table that loses most.
 * RACKS      the same, only with more racks than zones.
 * HOSTS      the same, only if it fails and SERVERS and COPIES do not.
 * FULLEST    thousandths used of the fullest receiver (or of the fullest that stays) afterwards;
 *            how much it may be: 950, or what it is today.
 * LAST_COPY  shards whose in-sync copies are all on these targets while none of them is up: nothing
 *            can be copied; 0.
 *
 * Where slots go is worked out as the planner would choose, one after the other, so it is close to
 * what will be, not the same. Takes tens of ms for 1,000 targets. */
void drain_plan_make(const struct cluster_view *view, const uint32_t *targets,
                     unsigned target_count, unsigned layout, struct drain_plan *ret_plan);

#endif

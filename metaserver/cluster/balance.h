/* Inside the planner: slots move until the load of each target fits its weight
 * (docs/internals/placement.md, "Balance").
 *
 * The state machine marks a target whose load does not fit (struct target, rebalance): it joins, it
 * lost slots while it was away, its weight has changed. While a target is marked, the planner keeps
 * a placement plan from the present assignment to a balanced one. It starts a few moves at a time,
 * after all repairs and drains. When the plan is done it clears the marks, so nothing moves in a
 * balanced cluster. Shards whose copies stand too near need no mark to get a plan. */
#ifndef CAIRN_METASERVER_CLUSTER_BALANCE_H
#define CAIRN_METASERVER_CLUSTER_BALANCE_H

#include "metaserver/cluster/plan_private.h"

/* ---- balance.c ---- */

/* The placement plan that is being followed. */
struct balance;

void balance_destroy(struct balance *b);
/* Makes or keeps the plan, unless a slot needs repair. Call it before any move is chosen. */
void plan_balance(struct planning *p);
/* The target to which the plan sends this slot of a drained target, so that it need not move twice.
 * RING_BUSY: that target can receive no more now. RING_CLOSED: the plan names none. */
uint32_t balance_destination(const struct planning *p, unsigned layout, uint32_t shard,
                             uint32_t target);
/* After all replacements: starts moves up to the limits, and takes marks away. */
void plan_balance_moves(struct planning *p, unsigned limit);

/* ---- capacity.c ---- */

/* True if the target has been up for settle_ms under this leader, and so is worth filling. */
bool capacity_is_settled(const struct planning *p, uint32_t target);
bool capacity_is_full(const struct planning *p, uint32_t target);
bool capacity_is_overfull(const struct planning *p, uint32_t target);
/* Proposes new weights where they no longer fit the capacities, and marks full targets. */
void plan_weights(struct planning *p);
/* The target's record in plan->weights. A missing one is added, with the current values. */
struct rec_target_weight *plan_weight_of(struct planning *p, const struct target *t);

#endif

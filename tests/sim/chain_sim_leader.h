/* sim-chain's leader, for sim-chain alone. */
#ifndef CAIRN_TESTS_SIM_CHAIN_SIM_LEADER_H
#define CAIRN_TESTS_SIM_CHAIN_SIM_LEADER_H

#include "tests/sim/chain_sim.h"

void leader_init(struct world *w);
bool leader_all_insync(const struct world *w);

/* chain_sim_spoil.c */
void spoil_back_up(struct world *w, unsigned server); /* what its chunks may go back to */
void spoil_stop_all(struct world *w);                 /* SIM_PROGRAM follows, */
void spoil_and_start(struct world *w);                /* which is this */
void spoil_look(struct world *w, unsigned shard);     /* whether all is repaired */

#endif

/* The oracle of the reconciler. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_POLICIES_H
#define CAIRN_TESTS_SIM_CLUSTER_POLICIES_H

/* After the storm: applies all cold rules. Then each file must meet its policy, or a command must
 * say why not. */
void verdict_on_policies(void);

#endif

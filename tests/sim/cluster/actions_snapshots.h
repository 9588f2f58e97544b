/* The rows of actions.c that test P10. Each needs CLAIM_SNAPSHOTS. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_ACTIONS_SNAPSHOTS_H
#define CAIRN_TESTS_SIM_CLUSTER_ACTIONS_SNAPSHOTS_H

/* A tree is wrecked, and `cairn snapshot restore` must bring back each name and byte. */
bool put_back(void);
/* A client with a valid session asks the chunkservers to change the chunks of a snapshot. */
bool forge(void);
/* Months pass under a schedule, which must keep a snapshot of each of the last ones. */
bool months(void);

#endif

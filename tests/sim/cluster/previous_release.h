/* From metaserver_probe.c to drills_reconnects.c: the leader plays one of release 0.9.1. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_PREVIOUS_RELEASE_H
#define CAIRN_TESTS_SIM_CLUSTER_PREVIOUS_RELEASE_H

/* True once: the leader is to log an empty write list for each hard mount. */
bool probe_wants_write_lists(void);
/* While this is true, each proposal to erase a write list fails. */
bool probe_keeps_write_lists(void);

#endif

/* The mounts, as programs see them. A workload is a thread of the test, so it outlives a mount that
 * is killed: its call fails, as a program's does. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_MOUNT_H
#define CAIRN_TESTS_SIM_CLUSTER_MOUNT_H

#include "tests/sim/cluster/call.h"
#include "tests/sim/cluster/site.h"

/* Makes the call, waits, and returns its status. -ERR_CANCELLED: the mount was not there, or has
 * ended meanwhile. A call that hangs fails the seed. */
int mount_call(struct machine *client, struct call *call);
const char *mount_call_name(const struct call *call);

bool mount_is_up(const struct machine *client);
/* The servers that it reaches only through another. */
unsigned mount_relayed_count(const struct machine *client);
/* Rises with each process of the mount. */
unsigned mount_life(const struct machine *client);
/* True if the mount has lost a session, or its process, at that time or later. */
bool mount_has_lost_since(const struct machine *client, uint64_t since_us);
/* Until when the mount may have dropped data of this file; 0 = never. It logs only the first drop,
 * so the answer is NEVER until an fsync has reported that. */
uint64_t mount_dropped_us(const struct machine *client, uint64_t inode);
/* When it last lost changes of its write-behind queue; 0 = never. */
uint64_t mount_last_lost_changes_us(const struct machine *client);
/* When it last logged a drop of any file. */
uint64_t mount_last_dropped_us(const struct machine *client);
/* True if no sync has succeeded since then, so that the next one may report the drop. */
bool mount_has_dropped_since_sync(const struct machine *client);

/* For daemon.c: the mount's process has ended. */
void mount_on_end(struct machine *client);
/* For daemon.c: the leader of this term proposes to end a session that it has not heard for so
 * long. `cause` is the end of its log line. */
void mount_on_expiry_proposed(uint64_t session, uint64_t term, uint64_t silent_ms,
                              const char *cause);
/* For daemon.c: a pause has failed. */
void mount_on_aborted_pause(void);
/* For site.c: the calling process mounts with these options. */
void mount_on_options(const struct client_options *options);
/* For watch.c: such an entry of this term was applied. */
void mount_on_expiry(uint64_t session, uint64_t term);
/* For actions.c: the operator is going to evict the mount. Returns its session; 0 = none. */
uint64_t mount_on_eviction(const struct machine *client);
/* For disasters.c: the metadata is lost, and with it each session. */
void mount_on_disaster(void);

#endif

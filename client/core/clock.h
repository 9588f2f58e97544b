/* The client's clocks: for the times of files, for leases, and for deadlines. On the client's loop.
 */
#ifndef CAIRN_CLIENT_CORE_CLOCK_H
#define CAIRN_CLIENT_CORE_CLOCK_H

#include "client/core/state.h"

/* The time for file timestamps, which is the cluster time: that of the leader's last reply plus the
 * time elapsed since. It lags by the travel time of one reply. It follows each change that this
 * client has seen or made, unless the cluster time has gone back by more than WALL_STEP_NS. */
int64_t client_time_ns(struct client *c);
void client_heard_time(struct client *c, int64_t leader_ns);
/* Records that the leader has made a change at that time. */
void client_heard_change(struct client *c, int64_t ctime_ns);
/* The clock by which leases expire. It runs during suspend. */
uint64_t client_lease_ms(void);
/* The inode's current attributes, or NULL without a lease. Valid until the next reply. */
const struct wire_attr *client_known_attr(struct client *c, uint64_t inode);
/* The deadline of a call that begins now, by loop_now_ms. All stages of the call inherit it. */
uint64_t client_deadline(const struct client *c);

#endif

/* The client's clocks: for the times of files, for leases, and for deadlines. On the client's loop.
 */
#ifndef CAIRN_CLIENT_CORE_CLOCK_H
#define CAIRN_CLIENT_CORE_CLOCK_H

#include "client/core/state.h"

/* The leader's time, for the times of files: theirs are all by its clock. What it said last and
 * what has passed since it arrived here; so it is late by the way of one answer, but never before a
 * change that was heard of, or an own earlier one. */
int64_t client_time_ns(struct client *c);
void client_heard_time(struct client *c, int64_t leader_ns);
/* A change that the leader has made at that time. */
void client_heard_change(struct client *c, int64_t ctime_ns);
/* The clock by which what is leased ends: it goes on while the machine sleeps. */
uint64_t client_lease_ms(void);
/* NULL unless they are leased; else nobody has changed them. Valid until the next answer. */
const struct wire_attr *client_known_attr(struct client *c, uint64_t inode);
/* When a call that begins now ends at the latest (of loop_now_ms). Its stages inherit that: each of
 * the functions below is told when the call that it is a part of ends. */
uint64_t client_deadline(const struct client *c);

#endif

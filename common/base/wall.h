/* The wall clock. No time limit may depend on it, because it can be set (R25). Any thread.
 *
 * A server does not trust its own clock alone. It follows the *cluster time*, which is the median
 * of the clocks of all servers (docs/internals/time.md). */
#ifndef CAIRN_BASE_WALL_H
#define CAIRN_BASE_WALL_H

#include <stdint.h>

/* A host whose clock is so near the cluster time uses its own, which has no network jitter. */
#define WALL_NEAR_NS INT64_C(4000000000)
/* A time that is at most so far ahead of the cluster time is waited for, so that times ascend. One
 * that is further ahead comes from a wrong clock. Above 2 * WALL_NEAR_NS, because two leaders can
 * differ by that much. Log entries of level 8 depend on this value. */
#define WALL_STEP_NS INT64_C(10000000000)

/* This host's own clock, in ns since 1970. */
int64_t wall_now_ns(void);
/* The time since the boot in ns, including suspends. Nobody can set it. */
int64_t wall_uptime_ns(void);

/* Tells this process the present cluster time. 0 is ignored. */
void wall_follow(int64_t cluster_ns);
/* The cluster time, carried on from the last wall_follow. Before that, the host's own clock. */
int64_t wall_cluster_ns(void);
/* How far a time that has just arrived is ahead of the cluster time; negative = behind. Takes any
 * value; 0 means that the peer sent no time, and gives 0. The result is too low by the time that
 * the message has travelled. */
int64_t wall_skew_ms(int64_t other_ns);
/* The age of something that is dated `then_ns`. A date that is over WALL_STEP_NS ahead comes from a
 * wrong clock, and must not pass for recent, so its distance counts as its age. */
uint64_t wall_age_ms(int64_t then_ns, int64_t now_ns);

#endif

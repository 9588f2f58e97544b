/* The wall clock, to compare it with those of other hosts. A skew is shown to people. No time limit
 * may depend on this clock, because it can be set (R25). Any thread. */
#ifndef CAIRN_BASE_WALL_H
#define CAIRN_BASE_WALL_H

#include <stdint.h>

int64_t wall_now_ns(void);
/* How far a time that has just arrived is ahead of this host's clock; negative = behind. Takes any
 * value; 0 means that the peer sent no time, and gives 0. The result is too low by the time that
 * the message has travelled. */
int64_t wall_skew_ms(int64_t other_ns);

#endif

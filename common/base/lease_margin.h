/* How long to wait for the end of a target lease that another machine counts on its own clock. */
#ifndef CAIRN_BASE_LEASE_MARGIN_H
#define CAIRN_BASE_LEASE_MARGIN_H

#include <stdint.h>

/* The time to wait beyond the lease, in ms. It covers late processing, and a holder whose clock is
 * slower by up to a seventh. */
static inline uint32_t lease_margin_ms(uint64_t lease_ms)
{
    return lease_ms > 3000 ? (uint32_t)(lease_ms / 6) : 500;
}

#endif

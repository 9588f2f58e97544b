/* Keeps a number within bounds. Any thread. */
#ifndef CAIRN_COMMON_BASE_CLAMP_H
#define CAIRN_COMMON_BASE_CLAMP_H

#include <stdint.h>

/* The number in [low, high] that is nearest to `value`. `low` must not be above `high`. */
static inline uint64_t clamp_u64(uint64_t value, uint64_t low, uint64_t high)
{
    if (value < low)
        return low;
    if (value > high)
        return high;
    return value;
}

#endif

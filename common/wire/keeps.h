/* The field `keeps` of session_open. Besides saying that a client caches, it carries the timeout of
 * a mount. The session's row has the byte as it was sent, so a new leader knows the timeout of a
 * mount that it has never heard. Pure.
 *
 * A tool names its timeout only if that is longer than the default. It is then patient: its
 * requests wait for the private inodes of a silent mount as long as a pause would (F34). */
#ifndef CAIRN_WIRE_KEEPS_H
#define CAIRN_WIRE_KEEPS_H

#include <stdint.h>

enum {
    KEEPS_NOTHING = 0,
    KEEPS_PLAIN = 1, /* a tool that names no timeout */
    /* The values in between are the timeout of a soft mount, in steps. */
    KEEPS_HARD = 255,
    KEEPS_STEP_MS = 2000,
    KEEPS_PLAIN_MS = 60000, /* the default timeout */
};

/* For a soft mount. Rounds up, to between 4 s and 508 s. */
static inline uint8_t keeps_of_timeout(uint64_t ms)
{
    uint64_t steps = (ms + KEEPS_STEP_MS - 1) / KEEPS_STEP_MS;
    if (steps <= KEEPS_PLAIN)
        return KEEPS_PLAIN + 1;
    if (steps >= KEEPS_HARD)
        return KEEPS_HARD - 1;
    return (uint8_t)steps;
}

/* UINT64_MAX for a hard mount. */
static inline uint64_t keeps_timeout_ms(uint8_t keeps)
{
    if (keeps == KEEPS_HARD)
        return UINT64_MAX;
    if (keeps == KEEPS_PLAIN)
        return KEEPS_PLAIN_MS;
    return (uint64_t)keeps * KEEPS_STEP_MS;
}

#endif

/* When the next checkpoint is due. Its cost grows with the state, so the interval must, too. */
#ifndef CAIRN_METASERVER_NODE_CHECKPOINT_DUE_H
#define CAIRN_METASERVER_NODE_CHECKPOINT_DUE_H

#include <stdint.h>

enum {
    CHECKPOINT_LOG_FACTOR = 8,   /* the log is in memory, and a start may have to replay it */
    CHECKPOINT_TIME_FACTOR = 20, /* a quiet cluster spends 5 % of its time on checkpoints at most */
};

/* The bytes of log after which a checkpoint is due: the size of the last checkpoint, but between 1
 * and CHECKPOINT_LOG_FACTOR times the option. */
static inline uint64_t checkpoint_due_bytes(uint64_t option_bytes, uint64_t last_bytes)
{
    if (last_bytes / CHECKPOINT_LOG_FACTOR >= option_bytes)
        return option_bytes * CHECKPOINT_LOG_FACTOR;
    return last_bytes > option_bytes ? last_bytes : option_bytes;
}

/* The time after which a checkpoint is due, from the end of the last one. */
static inline uint64_t checkpoint_due_ms(uint64_t option_ms, uint32_t took_ms)
{
    uint64_t least_ms = (uint64_t)took_ms * CHECKPOINT_TIME_FACTOR;
    return least_ms > option_ms ? least_ms : option_ms;
}

/* What is left at a start of an interval that began `age_ms` ago by the wall clock. If that clock
 * went back by a whole interval, the age is unknown, and nothing is left. */
static inline uint64_t checkpoint_due_left_ms(uint64_t option_ms, int64_t age_ms)
{
    if (age_ms < 0)
        return -(uint64_t)age_ms < option_ms ? option_ms : 0;
    return (uint64_t)age_ms < option_ms ? option_ms - (uint64_t)age_ms : 0;
}

#endif

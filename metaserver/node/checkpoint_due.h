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

#endif

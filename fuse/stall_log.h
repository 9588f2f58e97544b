/* Logs that a mount waits for the cluster, and that it no longer does. A hard mount returns no
 * error, so nothing else would say why programs or a shutdown hang. On the loop. */
#ifndef CAIRN_FUSE_STALL_LOG_H
#define CAIRN_FUSE_STALL_LOG_H

#include "common/net/loop.h"

struct mount;

struct stall_log {
    const struct mount *m;
    struct loop_timer timer;
    enum stall { STALL_NONE, STALL_CALLS, STALL_END } logged;
    bool had_ended; /* at the last look */
};

/* The mount is borrowed until stall_log_stop. */
void stall_log_start(struct stall_log *s, const struct mount *m);
void stall_log_stop(struct stall_log *s);

#endif

/* Records a mount's operations while `cairn trace` reads them (client/api/trace_ioctl.h). While
 * nobody does, m->trace is NULL, and nothing here runs. On the loop. */
#ifndef CAIRN_FUSE_OPS_TRACE_H
#define CAIRN_FUSE_OPS_TRACE_H

#include "client/api/trace_ioctl.h"
#include "fuse/kernel/timing.h"
#include "fuse/ops/state.h"

/* Replies to a TRACE_IOCTL on `inode`, and starts the trace if it is off. */
void trace_read(fuse_req_t req, uint64_t inode, struct slice in);
/* Records a call before its reply is sent, so its caller still exists. The trace must be on. */
void trace_add(struct mount *m, const struct timed_call *t);
/* Frees the trace, if it is on. */
void trace_stop(struct mount *m);

#endif

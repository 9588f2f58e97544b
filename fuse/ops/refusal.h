/* The reply to a buffered write that fails (Q9). The kernel has copied its bytes into the
 * page cache already, and newer kernels keep them there. So the mount invalidates those pages, and
 * replies then. On the loop. */
#ifndef CAIRN_FUSE_OPS_REFUSAL_H
#define CAIRN_FUSE_OPS_REFUSAL_H

#include "client/api/range.h"
#include "fuse/ops/state.h"

/* Replies to `req` with the error `status`. `req` is NULL if it was interrupted. */
void refusal_start(struct mount *m, fuse_req_t req, uint64_t inode, struct deleg_range written,
                   int status);
/* The mount ends: all get their replies. After invalidations_destroy. */
void refusals_end(struct mount *m);

#endif

/* Replies to reads that wait until the kernel has the file's size (L54).
 *
 * Another mount may have extended the file. A read caches a whole page, also the bytes behind the
 * kernel's old size. The kernel zeroes those at a write-back, and before it extends the file. A
 * mapping then writes the zeros into the file. So a mount that may write pushes the size before the
 * first page of each delegation. On the loop. */
#ifndef CAIRN_FUSE_OPS_HELD_READS_H
#define CAIRN_FUSE_OPS_HELD_READS_H

#include "fuse/ops/request.h"

/* For a successful read of `r->inode` into the page cache. False: the caller replies now. True:
 * this has taken `r` and copied the `size` bytes of the pieces, and replies later. The replies of
 * one file keep their order, because the first short one tells the kernel of a truncate. */
bool held_reads_take(struct request *r, const struct slice *pieces, unsigned count, size_t size);

#endif

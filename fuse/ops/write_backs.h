/* Runs the barriers of a mount (fuse/kernel/barrier.h): it passes the kernel's requests to them,
 * and carries out their duties. From Linux 6.16 on, the kernel waits for its write-backs by itself.
 * No file is registered then, so no barrier runs. On the loop. */
#ifndef CAIRN_FUSE_OPS_WRITE_BACKS_H
#define CAIRN_FUSE_OPS_WRITE_BACKS_H

#include "fuse/ops/request.h"

void write_backs_init(struct mount *m);
/* After INIT, which resets the connection's limits. */
void write_backs_start(const struct mount *m);
/* After the mount has ended. Waiting requests fail. */
void write_backs_release(struct mount *m);

/* Call them with each file that the kernel gets, and before it is freed. */
void write_backs_on_open(struct mount *m, const struct open_file *file);
void write_backs_on_release(struct mount *m, const struct open_file *file);
/* True if the request is the marker of a barrier. It then needs nothing else. */
bool write_backs_take_marker(struct mount *m, const uint8_t *request, size_t size);

/* For a direct read or write of `r->size` bytes at `r->offset`. Calls then(r), perhaps at once,
 * when the mount has what programs have stored there through a mapping. The mount may have ended by
 * then.
 */
void write_backs_flush(struct request *r, loop_fn *then);
/* Calls then(r), perhaps at once, when the mount has what programs had stored into `inode` before
 * they unmapped it. Inode 0 stands for all files. If the request has been interrupted or the mount
 * has ended by then, it ends the request instead. */
void write_backs_await(struct request *r, uint64_t inode, loop_fn *then);

#endif

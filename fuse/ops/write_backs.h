/* Runs the barriers of a mount (fuse/kernel/barrier.h): it passes the kernel's requests to them,
 * and carries out their duties. From Linux 6.16 on, the kernel waits for its write-backs by itself.
 * No file is registered then, so no barrier runs. On the loop. */
#ifndef CAIRN_FUSE_OPS_WRITE_BACKS_H
#define CAIRN_FUSE_OPS_WRITE_BACKS_H

#include "fuse/ops/request.h"

void write_backs_init(struct mount *m);
/* After INIT, which resets the connection's limits. */
void write_backs_start(struct mount *m);
/* After the mount has ended. Waiting requests fail. */
void write_backs_release(struct mount *m);

/* Call them with each file that the kernel gets, and before it is freed. */
void write_backs_on_open(struct mount *m, const struct open_file *file);
void write_backs_on_release(struct mount *m, const struct open_file *file);
/* True if the request is the marker of a barrier. It then needs nothing else. */
bool write_backs_take_marker(struct mount *m, const uint8_t *request, size_t size);

/* True if any handle of this file can be mapped for writing. */
bool write_backs_may_come(const struct mount *m, const struct open_file *any);
/* Returns such a handle of the inode, or NULL. */
struct open_file *write_backs_find_mappable(const struct mount *m, uint64_t inode);
/* True if the kernel must not take this file's size from a reply (L70). It may not have the size of
 * the last append yet, and would then zero the last page beyond the new size. It does so without a
 * lock, so a mapping may have the next append in that page by then, and write back the zeros. */
bool write_backs_size_is_unsafe(const struct mount *m, uint64_t inode);

/* Each of the following calls then(r), perhaps at once. By then the request may have been
 * interrupted, or the mount have ended. */

/* Waits until the mount has what programs had stored into `inode` before they unmapped it. Inode 0
 * stands for all files. */
void write_backs_await(struct request *r, uint64_t inode, loop_fn *then);
/* Waits until the mount also has what is still dirty in these bytes of `r->file`. Drops their
 * pages, but only if the file can be mapped for writing. */
void write_backs_flush(struct request *r, struct deleg_range range, loop_fn *then);
/* The same for a direct call of `r->size` bytes at `r->offset`, unless the kernel has done it. */
void write_backs_flush_direct(struct request *r, loop_fn *then);

/* The same as write_backs_await for all files, without a request. */
void write_backs_await_all(struct mount *m, loop_fn *then, void *arg);

#endif

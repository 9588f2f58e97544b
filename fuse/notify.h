/* The threads that invalidate the kernel's caches. They wait for locked pages. */
#ifndef CAIRN_FUSE_NOTIFY_H
#define CAIRN_FUSE_NOTIFY_H

#include "fuse/mount.h"
#include "client/api/range.h"

struct notify *notify_create(struct loop *loop, struct fuse_session *session);
/* Drops the queued notices. A thread may wait for a page that only the reply to a request releases.
 * So this calls refuse(arg) repeatedly until all threads have ended. */
void notify_destroy(struct notify *n, loop_fn *refuse, void *arg);

/* Attributes, and pages of these ranges, soon; then done(arg) on the loop. */
void notify_inval(struct notify *n, uint64_t inode, const struct deleg_range *ranges,
                  unsigned count, loop_fn *done, void *arg);
/* The file has at least `size` bytes, more than 0. No page changes. Then done(arg) on the loop. */
void notify_size(struct notify *n, uint64_t inode, uint64_t size, loop_fn *done, void *arg);
/* The name, which is copied, of the directory `inode`. This waits for the kernel's lock of
 * `parent`. Then done(arg) on the loop. */
void notify_name(struct notify *n, uint64_t inode, uint64_t parent, const char *name, loop_fn *done,
                 void *arg);
/* Pages and attributes of the inode, soon. */
void notify_invalidate(struct notify *n, uint64_t inode);

#endif

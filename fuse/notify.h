/* Invalidations of the kernel's caches. The notifier carries them out (notifier.h). On the loop. */
#ifndef CAIRN_FUSE_NOTIFY_H
#define CAIRN_FUSE_NOTIFY_H

#include "fuse/mount.h"
#include "client/api/range.h"

/* Starts the notifier for the /dev/fuse `device`, and again whenever it ends. `device` and
 * `mount_point` are borrowed. -ERR_IO with the reason. */
int notify_create(struct loop *loop, int device, const char *mount_point, struct notify **ret,
                  struct err_text *why);
/* Tells the notifier to end. No `done` runs afterwards. */
void notify_stop(struct notify *n);
/* Waits for its end. Call it after notify_stop, and close `device` before: the notifier may wait
 * for a request that the mount has read. */
void notify_destroy(struct notify *n);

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

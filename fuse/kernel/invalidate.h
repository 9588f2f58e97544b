/* Invalidations of the kernel's caches. The notifier carries them out (notifier.h). On the loop. */
#ifndef CAIRN_FUSE_KERNEL_INVALIDATE_H
#define CAIRN_FUSE_KERNEL_INVALIDATE_H

#include "client/api/range.h"
#include "common/base/err.h"
#include "common/net/loop.h"

struct invalidations;

struct invalidations_options {
    int device;              /* /dev/fuse; borrowed */
    const char *mount_point; /* borrowed */
    bool is_patient;         /* the first start is tried again, too */
    loop_fn *on_failure;     /* the notifier has ended, and no other one can be started */
    void *arg;
};

/* Starts the notifier, and again whenever it ends. -ERR_IO with the reason. */
int invalidations_create(struct loop *loop, const struct invalidations_options *options,
                         struct invalidations **ret, struct err_text *why);
/* Drops the unfinished notices; no `done` runs. The notifier ends by itself. */
void invalidations_destroy(struct invalidations *n);

/* Attributes, and pages of these ranges, soon; then done(arg) on the loop. */
void invalidate_ranges(struct invalidations *n, uint64_t inode, const struct deleg_range *ranges,
                       unsigned count, loop_fn *done, void *arg);
/* The file has at least `size` bytes, more than 0. No page changes. Then done(arg) on the loop. */
void invalidate_size(struct invalidations *n, uint64_t inode, uint64_t size, loop_fn *done,
                     void *arg);
/* The name, which is copied, of the directory `inode`. This waits for the kernel's lock of
 * `parent`. Then done(arg) on the loop. */
void invalidate_name(struct invalidations *n, uint64_t inode, uint64_t parent, const char *name,
                     loop_fn *done, void *arg);
/* Pages and attributes of the inode, soon. */
void invalidate_inode(struct invalidations *n, uint64_t inode);

#endif

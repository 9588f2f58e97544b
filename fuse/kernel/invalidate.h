/* The mount's pending invalidations of the kernel's caches. The notifier carries them out
 * (notifier.h). This file keeps each one until then, with its callback and its time limit, so no
 * caller needs a list or a timer. Those of one inode end in order, but for
 * those that say otherwise. On the loop. */
#ifndef CAIRN_FUSE_KERNEL_INVALIDATE_H
#define CAIRN_FUSE_KERNEL_INVALIDATE_H

#include <sys/types.h>

#include "client/api/range.h"
#include "common/base/err.h"
#include "common/net/loop.h"

struct invalidations;

struct invalidations_options {
    int device;              /* /dev/fuse; borrowed */
    int lifeline;            /* see notifier_start; borrowed */
    const char *mount_point; /* borrowed */
    bool is_patient;         /* the first start is tried again, too */
    loop_fn *on_failure;     /* the notifier has ended, and no other one can be started */
    void *arg;
};

/* Starts the notifier, and again whenever it ends. -ERR_IO with the reason. */
int invalidations_create(struct loop *loop, const struct invalidations_options *options,
                         struct invalidations **ret, struct err_text *why);
/* Runs the remaining callbacks with -ERR_CANCELLED. The notifier ends by itself. */
void invalidations_destroy(struct invalidations *n);
/* True if the kernel has not acted on all of them yet. */
bool invalidations_are_pending(const struct invalidations *n);

/* `done` runs exactly once, and never inside the call that got it. Its status:
 *   0               the kernel has acted;
 *   -ERR_TIMEOUT    the limit has passed first. The invalidation goes on;
 *   -ERR_CANCELLED  from invalidations_destroy. It must not start another invalidation then.
 * A caller needs a limit if the kernel may wait for a lock that only its own reply releases. */
struct invalidate_wait {
    void (*done)(void *arg, uint64_t inode, int status); /* or NULL */
    void *arg;
    unsigned limit_ms; /* 0 = none */
};

/* Drops the attributes, and the pages of these ranges, which are copied. */
void invalidate_ranges(struct invalidations *n, uint64_t inode, const struct deleg_range *ranges,
                       unsigned count, struct invalidate_wait wait);
/* Drops the attributes and all pages. */
void invalidate_inode(struct invalidations *n, uint64_t inode);
/* Drops only the attributes. It overtakes the inode's other invalidations. */
void invalidate_attributes(struct invalidations *n, uint64_t inode, struct invalidate_wait wait);
/* Raises the kernel's size of the file to `size` bytes, more than 0. No page changes. */
void invalidate_size(struct invalidations *n, uint64_t inode, uint64_t size,
                     struct invalidate_wait wait);
/* The same for a caller that holds up locked pages of the file. It overtakes the file's other
 * invalidations, and `done` does not wait for a page: some ms later at most, the size is taken. */
void invalidate_size_at_once(struct invalidations *n, uint64_t inode, uint64_t size,
                             struct invalidate_wait wait);
/* For a truncate: `done` runs when no size above `size` can reach the kernel any more. It
 * waits for no invalidation, because the truncate blocks the write-backs that those wait for. */
void invalidate_end_sizes(struct invalidations *n, uint64_t inode, uint64_t size,
                          struct invalidate_wait wait);
/* Has the kernel queue the marker of a barrier. It overtakes the file's invalidations. */
void invalidate_mark(struct invalidations *n, uint64_t inode, uint64_t marker);
/* Drops the entry `name` of the directory `inode`, for a lookup by `thread`. The kernel needs the
 * lock of `parent` for that. The name is copied. */
void invalidate_name(struct invalidations *n, uint64_t inode, uint64_t parent, const char *name,
                     pid_t thread, struct invalidate_wait wait);
/* Waits again for an invalidate_name of this thread that has passed its limit; once for each.
 * False: there is none, and `done` will not run. */
bool invalidate_await_name(struct invalidations *n, pid_t thread, struct invalidate_wait wait);

#endif

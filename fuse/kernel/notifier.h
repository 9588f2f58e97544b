/* The notifier: a process beside the mount that invalidates the kernel's caches.
 *
 * An invalidation waits for page and directory locks that only replies release, and no signal ends
 * that wait. A thread of the mount would keep its process and /dev/fuse alive after a kill or a
 * crash, and nothing would reply any more (L34). The notifier outlives the mount instead. It has a
 * clone of /dev/fuse, so the kernel fails the requests that the mount had read. It exits when its
 * invalidations have ended. If the mount has no successor, it refuses the other requests until
 * then.
 *
 * The mount sends one struct notice per message on a socket. The notifier sends its id back when
 * the kernel has acted on it. Notices of one inode keep their order, but an urgent one goes first.
 */
#ifndef CAIRN_FUSE_KERNEL_NOTIFIER_H
#define CAIRN_FUSE_KERNEL_NOTIFIER_H

#include <stdint.h>
#include <sys/types.h>

#include "common/wire/types.h"

enum notice_kind {
    NOTICE_PAGES,     /* attributes, and the pages of `offset` and `size`; offset -1: no page */
    NOTICE_SIZE,      /* the file has at least `offset` + `size` bytes */
    NOTICE_NAME,      /* `name` in `parent` */
    NOTICE_END_SIZES, /* each earlier NOTICE_SIZE beyond `size` has taken effect, or never will */
    NOTICE_ATTR,      /* only the attributes */
    NOTICE_MARK,      /* the kernel queues `marker` (barrier.h) */
};

struct notice {
    uint64_t id, inode, parent, marker;
    off_t offset, size; /* bytes; size 0 = to the end */
    enum notice_kind kind;
    bool may_merge; /* all pages, and no request waits for it */
    /* A NOTICE_SIZE whose page may be locked until the mount has the id back. The kernel takes the
     * size first, so the id returns as soon as the thread sleeps. It then returns twice.
     * A NOTICE_MARK is urgent, too: it must not wait behind a notice that its barrier holds up.
     * A NOTICE_ATTR is urgent, but its id returns only when the kernel has acted. */
    bool is_urgent;
    char name[NAME_LENGTH_MAX + 1];
};

/* Forks the notifier of the mount whose /dev/fuse is `device`, and waits until it is ready. Returns
 * the mount's end of the socket, or -errno. The notifier ends when that is closed. `lifeline` is a
 * socket that hangs up when no successor can come any more; -1 = none can. */
int notifier_start(int device, int lifeline, const char *mount_point);
/* Tells the notifier, before the socket is closed, that this connection gets no successor. */
void notifier_dismiss(int socket_fd);

#endif

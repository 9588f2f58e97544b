/* Which replies the kernel may not have acted on yet. On the loop; the time is an argument.
 *
 * A reply only wakes the calling thread, which stores the attributes when it next runs. If an
 * invalidation overtakes that thread, one of two things goes wrong (L77):
 *   - The kernel stores the attributes afterwards. It does so for a create, a link or a setattr,
 *     and for each reply about an inode that it did not have.
 *   - The kernel discards the reply. A stat still returns its contents, but a permission check goes
 *     on with the mode and owner from before, however old they are.
 * So the mount invalidates attributes only when each reply that has shown them is *taken*. The
 * kernel then has the current permissions, and a later reply that it discards does no harm. A reply
 * is taken if its thread has sent another request, or has ended. That the thread sleeps proves
 * nothing: before the store, it may wait for a page of its buffer or for a security module. After
 * REPLIES_LATE_MS the reply counts as taken, as it does for the expiry.
 *
 * A later reply that the kernel discards must not count as shown, or its entry would be cached with
 * permissions that have changed since. The client's short backoff covers the requests that are
 * answered within REPLIES_LATE_MS, and replies_may_be_discarded finds the slower ones.
 *
 * The table is direct-mapped by thread. If it cannot record a reply, no inode counts as taken for
 * that time. */
#ifndef CAIRN_FUSE_KERNEL_REPLIES_H
#define CAIRN_FUSE_KERNEL_REPLIES_H

#include <stdint.h>
#include <sys/types.h>

enum {
    REPLIES_LATE_MS = 200, /* ATTR_LATE_MS */
    REPLIES_THREADS = 256,
};

/* All zero = empty. */
struct replies {
    struct open_reply {
        pid_t thread;
        uint64_t inode;
        bool has_others;   /* a listing: it counts for all inodes */
        uint64_t taken_ms; /* it counts as taken from then on */
    } open[REPLIES_THREADS];
    uint64_t unrecorded_ms;  /* the replies without a slot count as taken from then on */
    uint64_t invalidated_ms; /* when the last invalidation of attributes ended; 0 = never */
};

/* Records that the reply which `thread` gets now shows the inode's attributes. A thread of
 * another pid namespace is 0. */
void replies_note(struct replies *all, pid_t thread, uint64_t inode, uint64_t now_ms);
/* Call it for each request that arrives from the kernel. */
void replies_on_request(struct replies *all, pid_t thread, uint32_t opcode);
/* True if all replies about the inode are taken. It never blocks. */
bool replies_are_taken(struct replies *all, uint64_t inode, uint64_t now_ms);
/* True if the reply to a request that arrived at `arrived_ms` is slow, and an invalidation of
 * attributes may have come after the request began. The kernel may not cache that reply. */
bool replies_may_be_discarded(const struct replies *all, uint64_t arrived_ms, uint64_t now_ms);

#endif

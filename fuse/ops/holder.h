/* Whether a process holds a lock, by what /proc says. The kernel names only the process that took
 * it, but a lock belongs to a descriptor that others inherit or receive. Holders are:
 *   - the process that took the lock, with all its threads;
 *   - each process that has the file open more often than it and its ancestors have opened it,
 *     unless kcmp(2) shows that it shares none of these with the process that took the lock;
 *   - for flock, and for a fcntl lock that has outlived its locker, also the process that opened
 *     the descriptor, as a shell does for flock(1), and all that a holder has started since then.
 * For a new lock in the same file, all that a holder has started since the open count with fcntl,
 * too: a program may test its lock from a child, as CTDB does.
 * A process counts as the one of an earlier moment only if it was started by then, because the
 * kernel reuses numbers.
 *
 * Never on the loop: /proc waits for a process that is in exec, and exec waits for the mount. */
#ifndef CAIRN_FUSE_OPS_HOLDER_H
#define CAIRN_FUSE_OPS_HOLDER_H

#include <stdint.h>
#include <sys/types.h>

/* A thread at one moment. 0 = one that is not visible from the mount's pid namespace. */
struct holder_thread {
    pid_t id;
    uint64_t at_ms; /* by holder_now_ms */
};

struct holder_lock {
    uint64_t inode, shown_inode; /* the second is its st_ino */
    bool is_flock;
    bool counts_children; /* the question is about a new lock in its file */
    struct holder_thread locker, opener;
    struct holder_thread *openers; /* of all descriptors of the file, also of this one */
    unsigned opener_count;
};

/* The clock of the start times of processes. Any thread. */
uint64_t holder_now_ms(void);
/* When the thread was started; UINT64_MAX if there is none. */
uint64_t holder_started_ms(pid_t thread);
/* True if it has the file of one of the locks open. A thread that held none of them can become a
 * holder only in this way. */
bool holder_has_open(pid_t thread, const struct holder_lock *locks, unsigned lock_count,
                     const uint32_t device[2]);
/* True if it holds one of the locks. `device`: major and minor of the mount. True also in doubt:
 * for a thread that has ended, and for an invisible one if the locker is invisible, too. */
bool holder_holds(pid_t thread, const struct holder_lock *locks, unsigned lock_count,
                  const uint32_t device[2]);

#endif

/* When the mount replies ESTALE, so that the kernel looks a name up again and repeats its call.
 *
 * The kernel repeats on the same thread, so the mount remembers two things for each thread:
 *   - Its last lookup. A rename looks up both names. If another host makes the same rename between
 *     the two lookups, the kernel finds one file under both names, takes them for hard links, and
 *     reports success. Two hosts that take a job by renaming it would both have it.
 *   - The last unlinked inode that it was refused. The kernel opens by inode number what it knows
 *     by a name, which may lead elsewhere by now. A file that is reached through /proc/self/fd has
 *     no name to look up: the kernel asks for the same inode again at once, and then means it.
 *     After a new lookup the kernel does not try a third time. So that open takes what the lookup
 *     has found, also if that is in the trash by now.
 *
 * Both tables are direct-mapped: a collision forgets the older entry. On the mount's loop. */
#ifndef CAIRN_FUSE_KERNEL_ESTALE_H
#define CAIRN_FUSE_KERNEL_ESTALE_H

#include <stdint.h>
#include <sys/types.h>

#include "common/wire/types.h"

enum { ESTALE_THREADS = 64, ESTALE_NAMES = 1024 };

struct estale {
    struct estale_thread {
        pid_t looked_up_by, refused_to, retried_by; /* thread ids; 0 = none */
        uint32_t name;                              /* estale_name of the last lookup, */
        uint64_t found;                             /* and its inode */
        uint64_t twice;                             /* the last inode that was found twice */
        uint64_t refused;                           /* inode */
    } threads[ESTALE_THREADS];
    struct {
        uint32_t name, uid;
    } owners[ESTALE_NAMES];
};

/* A hash of a directory entry. */
uint32_t estale_name(uint64_t parent, const char *name);

/* Whether the thread is in rename(2); the kernel does not say why it looks up. Reads /proc, which
 * does not know that of a thread that was preempted before it could wait for its request. */
enum renaming { RENAMING_NO, RENAMING_YES, RENAMING_UNKNOWN };
enum renaming estale_renaming(pid_t thread);

/* Records a lookup. True if the thread is in a rename and has just found the same inode under
 * another name. For a file with several links it is true only once: both names may be right, and
 * the kernel's second try must then succeed. */
bool estale_found_twice(struct estale *e, pid_t thread, uint32_t name,
                        const struct wire_attr *attr);

/* Records the owner that the kernel is about to see for this name. `attr` NULL = no entry. */
void estale_note_owner(struct estale *e, uint32_t name, const struct wire_attr *attr);
/* True if the kernel last saw another owner than `uid` for this name. False if forgotten. */
bool estale_is_foreign(const struct estale *e, uint32_t name, uint32_t uid);

/* Records an ESTALE for `inode`. A thread of another pid namespace is 0, and gets no retry. */
void estale_note_refusal(struct estale *e, pid_t thread, uint64_t inode);
/* True if `inode` was the last thing refused to the thread. Forgets the refusal. */
bool estale_take_refusal(struct estale *e, pid_t thread, uint64_t inode);
/* The thread begins a lookup. After a refusal that makes it a second try by name. */
void estale_note_lookup(struct estale *e, pid_t thread);
/* True if the thread is in such a second try, and its last lookup has found `inode`. Ends the try.
 */
bool estale_take_retry(struct estale *e, pid_t thread, uint64_t inode);

#endif

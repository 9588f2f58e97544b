/* The libc of the world. A program's call of NAME arrives at sys_NAME (image.sh), on one of its
 * threads. Each function does what Linux does, as far as Cairn relies on it.
 *
 * Include this first. */
#ifndef CAIRN_TESTS_WORLD_LIBC_SYS_H
#define CAIRN_TESTS_WORLD_LIBC_SYS_H

#include "config.h"
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "tests/world/inode.h"
#include "tests/world/process_private.h"
#include "tests/world/thread.h"

/* Declares sys_NAME with the type of NAME, so that the compiler compares them. */
#define SYS(name) typeof(name) sys_##name

/* Defines a call that has no effect in the world, and succeeds. It ignores all arguments. */
#define SYS_DOES_NOTHING(name) \
    long sys_##name(void);     \
    long sys_##name(void)      \
    {                          \
        return 0;              \
    }

/* Defines a call that always fails with this errno. */
#define SYS_FAILS(name, error)     \
    long sys_##name(void);         \
    long sys_##name(void)          \
    {                              \
        return sys_result(-error); \
    }

/* What CLOCK_MONOTONIC shows when a host has just booted. */
#define SYS_BOOT_US (20 * SECOND)

/* Turns a negated errno into -1, and sets errno. */
static inline ssize_t sys_result(ssize_t result)
{
    if (result >= 0)
        return result;
    errno = (int)-result;
    return -1;
}

static inline int sys_status(int result)
{
    return (int)sys_result(result);
}

static inline struct process *sys_process(void)
{
    return thread_self->process;
}

/* The calling process's description, if the descriptor is open and of this kind. Else NULL. */
static inline void *sys_description(int fd, const struct description_ops *ops)
{
    struct description *d = process_description(sys_process(), fd);
    return d && d->ops == ops ? d : NULL;
}

/* Makes the end of the calling process call `destroy`. */
static inline void sys_own(struct resource *r, void (*destroy)(struct resource *r))
{
    r->destroy = destroy;
    list_append(&sys_process()->resources, &r->node);
}

/* ---- what the files of this room share ---- */

struct open_file {
    struct description description;
    struct inode *inode;
    uint64_t position;
    int flags;
};
extern const struct description_ops open_file_ops;

/* Returns a new descriptor of the inode. */
int open_file_install(struct inode *i, int flags);
/* Lets a call reach the inode's disk: waits as long as that takes, and returns 0 or the negated
 * errno of a fault. `name` is an entry of the inode, or NULL. The inode may be freed meanwhile,
 * unless the thread has it in use. */
int sys_reach_disk(enum disk_call_kind kind, const struct inode *i, const char *name,
                   uint64_t offset, uint64_t size);
/* The ioctl of a file. Returns 0 or the negated errno. */
int sys_file_ioctl(int fd, unsigned long request, void *arg);

SYS(close);
SYS(lseek);
SYS(open);
SYS(openat);
SYS(read);
SYS(write);

#endif

/* What the kernel has looked up last.
 *
 * A rename looks up both names. When another host makes the same rename between the two, the kernel
 * finds one file by both, takes them for two links of it, and does nothing, with success: two hosts
 * that take a job by moving it would both have it. Told ESTALE instead, the kernel looks up both
 * names again. */
#ifndef CAIRN_FUSE_FOUND_H
#define CAIRN_FUSE_FOUND_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/wire/types.h"

enum { FOUND_SIZE = 64, FOUND_NAMES = 1024 };

struct found {
    struct {
        pid_t thread;
        uint32_t name;
        uint64_t inode;
    } list[FOUND_SIZE]; /* by thread */
    struct {
        uint32_t name, uid;
    } owners[FOUND_NAMES]; /* by name */
};

/* A number for a name in a folder. */
uint32_t found_name(uint64_t parent, const char *name);

/* The thread waits in a rename: the kernel does not say why it looks a name up. Reads /proc. */
bool found_is_renaming(pid_t thread);

/* The thread is about to hear that this name leads there. True: it is in a rename, and has just
 * found the same file by another name, though it has only one. */
bool found_twice(struct found *f, pid_t thread, uint32_t name, const struct wire_attr *attr);

/* The kernel is about to hear whose file this name means; NULL = nobody's. */
void found_owner(struct found *f, uint32_t name, const struct wire_attr *attr);
/* The last that it heard is that the name means a file of another user. False when that is not
 * remembered. */
bool found_foreign(const struct found *f, uint32_t name, uint32_t uid);

#endif

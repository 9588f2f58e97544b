/* What a side of a copy knows of one name, and what follows from comparing two of them. Pure. */
#ifndef CAIRN_TOOLS_COPY_ENTRY_H
#define CAIRN_TOOLS_COPY_ENTRY_H

#include <stdbool.h>
#include <stdint.h>

#include "client/api/client.h"

struct entry {
    uint32_t mode; /* with S_IFMT; 0 = nothing is there */
    uint32_t uid, gid, nlink, rdev;
    uint64_t device, inode, size;
    uint64_t stored; /* bytes that take space; less than the size: there may be holes */
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint8_t copies;          /* in the cluster; 0 elsewhere */
    uint8_t may_have_xattrs; /* false: there surely are none */
};

/* The time of a copy is that of its source, as far as the target's file system can keep it: some
 * round down to 2 s, ext4 knows nothing before 1901-12-13. */
bool entry_time_kept(int64_t from_ns, int64_t to_ns);
/* Whether a copy would bring nothing new: same kind, size and time; for devices the same number.
 * What a link means is for the caller to compare. */
bool entry_same_contents(const struct entry *from, const struct entry *to);

enum entry_attributes { ENTRY_OWNER = 1, ENTRY_MODE = 2, ENTRY_TIMES = 4 };
/* The mode that a copy may have. Only root gives files away, so what another one copies is his own:
 * the bits that make a program run as its owner or group must not stay then. */
uint32_t entry_mode(const struct entry *from, uint32_t uid, uint32_t gid, bool is_root);
/* Whose a copy can be: root gives files away, others their own ones to a group that they are in. */
void entry_owner(const struct entry *from, const struct entry *to, const struct client_caller *who,
                 uint32_t *ret_uid, uint32_t *ret_gid);
/* Which of them have to be set so that `to` is as `from`: enum entry_attributes. */
unsigned entry_differences(const struct entry *from, const struct entry *to,
                           const struct client_caller *who);
/* Whether `to` may become the copy of `from` by attributes alone. S44: a user can give any file the
 * right size and time. So it must not change its owner, nor gain a set-id bit or its group. */
bool entry_may_stay(const struct entry *from, const struct entry *to,
                    const struct client_caller *who);

#endif

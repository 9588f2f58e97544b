/* Compares the source's entry with the target's. Pure. */
#ifndef CAIRN_TRANSFER_ENTRY_H
#define CAIRN_TRANSFER_ENTRY_H

#include <stdint.h>

#include "transfer/transfer.h"

/* True if the time of a copy is that of its source, as far as the target's file system can keep it:
 * some round down to 2 s, ext4 knows nothing before 1901-12-13. */
bool entry_time_kept(int64_t from_ns, int64_t to_ns);
/* Whether a copy would bring nothing new: same kind, size and time; for devices the same number.
 * The caller compares the texts of symbolic links. */
bool entry_same_contents(const struct entry *from, const struct entry *to);

/* The mode for a copy that is owned by `uid` and `gid`. If a caller other than root cannot keep a
 * file's owner or group, the set-id bits go. The program would otherwise run as that caller. */
uint32_t entry_mode(const struct entry *from, uint32_t uid, uint32_t gid, bool is_root);
/* The owner and group that `who` can give the copy. Root can give any. Other users can only change
 * the group of their own files, to one of their groups. */
void entry_owner(const struct entry *from, const struct entry *to, const struct client_caller *who,
                 uint32_t *ret_uid, uint32_t *ret_gid);
/* The attributes of `to` that must be set to match `from`: a mask of enum entry_attributes. */
unsigned entry_differences(const struct entry *from, const struct entry *to,
                           const struct client_caller *who);
/* Whether `to` may become the copy of `from` by attributes alone. S44: a user can give any file the
 * right size and time. So it must not change its owner, nor gain a set-id bit or its group. */
bool entry_may_stay(const struct entry *from, const struct entry *to,
                    const struct client_caller *who);

#endif

/* Usage and limits by user and group, inside the state machine (docs/internals/quotas.md). state.h
 * includes this file. A row that cannot be read becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_QUOTAS_OWNERS_H
#define CAIRN_METASERVER_FS_QUOTAS_OWNERS_H

#include "common/wire/owners.h"
#include "metaserver/fs/quotas/sums.h"

struct fs_state;

/* As fs_state.counted_below: the count after the upgrade has ended. */
#define OWNERS_COUNTED UINT64_MAX

/* ---- usage (owners.c) ---- */

/* An OWNERS row, or what one inode adds to it. An owner without a row has all zeros. */
struct owner_usage {
    struct totals total;          /* directories count as files here */
    uint64_t trash_bytes;         /* on the disks, of files that only the trash names */
    struct quota_amount reserved; /* the credit of all sessions */
};

int owner_usage_unpack(struct slice value, struct owner_usage *ret); /* -ERR_CORRUPT */
struct owner_usage owner_usage_get(struct fs_view *v, uint64_t owner);
/* Adds `by`, in modular arithmetic. */
void owner_usage_add(struct fs *fs, uint64_t owner, struct owner_usage by);
/* The inode's share, which depends on its row alone. */
struct owner_usage owner_usage_of(const struct inode *i);
/* False for an inode that the count after the upgrade has not reached. */
bool inode_is_counted(const struct fs_state *s, uint64_t number);
/* Call it before the INODES row of `number` becomes `i`, or before it is removed, with NULL. Leaves
 * the view's cursor. */
void owners_follow(struct fs *fs, uint64_t number, const struct inode *i);
/* Counts the next inodes after an upgrade, if any are left. */
void owners_count(struct op *o);

/* ---- limits (owner_limits.c) ---- */

/* An OWNER_LIMITS row. A field that is 0 or empty comes from the next default. */
struct owner_limit {
    struct quota_amount limit; /* each may be QUOTA_UNLIMITED */
    char mail[QUOTA_MAIL_MAX + 1];
};

int owner_limit_unpack(struct slice value, struct owner_limit *ret); /* -ERR_CORRUPT */
/* With all defaults applied; limit 0 = none. */
struct owner_limit owner_limit_in_force(struct fs_view *v, uint64_t owner);
/* The quota_change that names an owner. -ERR_UNAVAILABLE while the usage is being counted;
 * -ERR_BUSY if it needs a pause; -ERR_INVALID; -ERR_RANGE if there are too many limits. */
int owner_limit_change(struct op *o, const struct msg_quota_change *m);

#endif

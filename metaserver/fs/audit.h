/* The audit log, inside the state machine (docs/internals/audit.md). An operation reports each
 * change after its checks. All functions do nothing while the log is off. They change rows, so no
 * slice into the store stays valid, but `name` and `text` may be such slices. */
#ifndef CAIRN_METASERVER_FS_AUDIT_H
#define CAIRN_METASERVER_FS_AUDIT_H

#include "common/wire/audit.h"
#include "metaserver/fs/state.h"

/* The inode has got or lost this name. `text`: the caller's program, or empty. */
void audit_name(struct op *o, enum audit_kind kind, uint32_t uid, const struct inode *i,
                uint64_t dir, struct slice name, struct slice text);
/* The inode has lost this name, as one of the names of `removal` (meta_unlink). */
void audit_remove(struct op *o, uint32_t uid, const struct inode *i, uint64_t dir,
                  struct slice name, struct slice program, uint64_t removal);
void audit_link(struct op *o, const struct msg_meta_link *m, const struct inode *i);
/* The inode has moved. With `is_back` it went the other way, in an exchange. */
void audit_rename(struct op *o, const struct msg_meta_rename *m, const struct inode *i,
                  bool is_back);
/* The inode's rights have changed. `text`: the name of the extended attribute, or empty. */
void audit_rights(struct op *o, enum audit_kind kind, const struct wire_caller *c,
                  const struct inode *i, struct slice text);
/* The file's contents have changed. It is logged once an hour for each user and session, which the
 * inode remembers. So the caller puts the inode afterwards. */
void audit_write(struct op *o, const struct wire_caller *c, struct inode *i);
/* The metadata was restored from a backup. */
void audit_restored(struct op *o);
/* Removes up to `count_max` of the oldest events, while the log is over its size. */
void audit_rotate(struct fs *fs, unsigned count_max);
/* What an event with a row of this size counts towards the size of the log. */
uint64_t audit_weight(size_t value_size);

#endif

/* What the two files of write_behind.h share. */
#ifndef CAIRN_CLIENT_OPS_WRITE_BEHIND_PRIVATE_H
#define CAIRN_CLIENT_OPS_WRITE_BEHIND_PRIVATE_H

#include "client/ops/write_behind.h"

enum { MODE_BITS = 07777 };

/* The leader squashes root if the client was added with --squash-root. */
static inline bool write_behind_is_squashed(const struct client *c, const struct client_caller *who)
{
    return client_is_squashed(c) && (who->uid == 0 || who->gid == 0);
}

/* ACLs and capabilities change with other attributes, by rules that only the leader has. */
static inline bool attr_has_special_xattrs(const struct wire_attr *attr)
{
    return (attr->extras & ~ATTR_HAS_XATTRS) != 0;
}

/* Stores the attributes that the next queued change gives to an inode. Replies to earlier requests
 * are older than this. */
void write_behind_know(struct client *c, const struct wire_attr *attr);

#endif

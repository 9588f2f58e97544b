/* Fills a set of extended attributes, and judges its ACL. Pure. */
#ifndef CAIRN_TRANSFER_XATTRS_H
#define CAIRN_TRANSFER_XATTRS_H

#include "transfer/transfer.h"

/* Adds a copy of name and value. Skips what a copy does not keep: a mount's own "user.cairn."
 * names, XFS's own form of ACLs, "system." names other than POSIX ACLs, and, except for root, all
 * else outside "user.". */
void xattrs_add(struct xattrs *x, const char *name, struct slice value, bool is_root);
/* True if both sets have the same access ACL, or none. */
bool xattrs_have_same_acl(const struct xattrs *a, const struct xattrs *b);
/* The widest part of `mode` that, without this access ACL, gives nobody more than the ACL does. */
uint32_t xattrs_mode_without_acl(struct slice acl, uint32_t mode);

#endif

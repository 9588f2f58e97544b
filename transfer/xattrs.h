/* Fills a set of extended attributes. Pure. */
#ifndef CAIRN_TRANSFER_XATTRS_H
#define CAIRN_TRANSFER_XATTRS_H

#include "transfer/transfer.h"

/* Adds a copy of name and value. Skips what a copy does not keep: a mount's own "user.cairn."
 * names, XFS's own form of ACLs, "system." names other than POSIX ACLs, and, except for root, all
 * else outside "user.". */
void xattrs_add(struct xattrs *x, const char *name, struct slice value, bool is_root);

#endif

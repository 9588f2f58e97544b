/* A set of extended attributes; ACLs are among them, in the kernel's binary form. Pure. */
#ifndef CAIRN_TRANSFER_XATTRS_H
#define CAIRN_TRANSFER_XATTRS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/slice.h"

#define XATTR_ACL         "system.posix_acl_access"
#define XATTR_DEFAULT_ACL "system.posix_acl_default"
#define XATTR_NFS4_ACL    "system.nfs4_acl"
#define XATTR_CAPABILITY  "security.capability"

struct xattrs {
    struct xattr {
        char *name;
        struct slice value; /* in the same block as the name */
    } * items;
    unsigned count, capacity;
    bool lacks_nfs4_acl; /* one was skipped that says more than a mode can */
};

/* Adds a copy of name and value. Skips what a copy does not keep: a mount's own "user.cairn."
 * names, "system." names other than POSIX ACLs, and, except for root, all else outside "user.". */
void xattrs_add(struct xattrs *x, const char *name, struct slice value, bool is_root);
const struct xattr *xattrs_find(const struct xattrs *x, const char *name); /* or NULL */
void xattrs_release(struct xattrs *x);

#endif

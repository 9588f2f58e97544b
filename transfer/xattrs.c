/* A set of extended attributes, with only those that a copy keeps (xattrs.h). An NFSv4 ACL is
 * not kept. If it says more than a mode can, the set records the loss in `lacks_nfs4_acl`. */
#include "transfer/xattrs.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

static bool has_prefix(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

/* XFS shows each ACL a second time, in its own format. To change that attribute changes the ACL. */
static bool is_kept(const char *name, bool is_root)
{
    if (has_prefix(name, "user.cairn.") || has_prefix(name, "trusted.SGI_ACL_"))
        return false;
    if (has_prefix(name, "system."))
        return strcmp(name, XATTR_ACL) == 0 || strcmp(name, XATTR_DEFAULT_ACL) == 0;
    return is_root || has_prefix(name, "user.");
}

static uint32_t xdr_number(const uint8_t *at)
{
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

/* NFS 4 shows an ACL for each file, most often made from its mode. Such a one names no user or
 * group, and new files inherit nothing of it. The form is a count, and then for each entry its
 * type, flags, rights and padded name (RFC 7530, 6.2.1). */
static bool is_only_mode(struct slice acl)
{
    enum { COUNT_SIZE = 4, HEAD_SIZE = 16, INHERITED_BY_FILES_OR_DIRS = 3 };
    for (size_t at = COUNT_SIZE; at < acl.size;) {
        if (acl.size - at < HEAD_SIZE)
            return false;
        uint32_t flags = xdr_number(acl.data + at + 4), size = xdr_number(acl.data + at + 12);
        at += HEAD_SIZE;
        if (size > acl.size - at || (flags & INHERITED_BY_FILES_OR_DIRS))
            return false;
        struct slice who = slice_of(acl.data + at, size);
        if (!slice_equal(who, slice_str("OWNER@")) && !slice_equal(who, slice_str("GROUP@")) &&
            !slice_equal(who, slice_str("EVERYONE@")))
            return false;
        at += (who.size + 3) / 4 * 4;
    }
    return true;
}

void xattrs_add(struct xattrs *x, const char *name, struct slice value, bool is_root)
{
    if (strcmp(name, XATTR_NFS4_ACL) == 0 && !is_only_mode(value))
        x->lacks_nfs4_acl = true;
    if (!is_kept(name, is_root))
        return;
    if (x->count == x->capacity) {
        x->capacity = x->capacity ? 2 * x->capacity : 4;
        x->items = xrealloc(x->items, x->capacity * sizeof *x->items);
    }
    size_t size = strlen(name) + 1;
    char *block = xmalloc(size + value.size);
    memcpy(block, name, size);
    if (value.size)
        memcpy(block + size, value.data, value.size);
    x->items[x->count++] = (struct xattr){block, slice_of(block + size, value.size)};
}

const struct xattr *xattrs_find(const struct xattrs *x, const char *name)
{
    for (unsigned i = 0; i < x->count; i++)
        if (strcmp(x->items[i].name, name) == 0)
            return &x->items[i];
    return NULL;
}

bool xattrs_have_same_acl(const struct xattrs *a, const struct xattrs *b)
{
    const struct xattr *one = xattrs_find(a, XATTR_ACL), *other = xattrs_find(b, XATTR_ACL);
    return one && other ? slice_equal(one->value, other->value) : one == other;
}

/* An ACL is a u32 version and entries of u16 tag, u16 permissions and u32 id. A named user becomes
 * one of the group or of the others, and a member of a named group one of the others. */
uint32_t xattrs_mode_without_acl(struct slice acl, uint32_t mode)
{
    enum { HEAD = 4, ENTRY = 8, NAMED_USER = 0x02, GROUP = 0x04, NAMED_GROUP = 0x08 };
    uint32_t mask = mode >> 3 & 7, group = mask, others = mode & 7;
    for (size_t at = HEAD; at + ENTRY <= acl.size; at += ENTRY) {
        uint32_t tag = acl.data[at], rights = acl.data[at + 2] & mask;
        if (tag == NAMED_USER || tag == GROUP)
            group &= rights;
        if (tag == NAMED_USER || tag == NAMED_GROUP)
            others &= rights;
    }
    return (mode & ~077u) | group << 3 | others;
}

void xattrs_release(struct xattrs *x)
{
    for (unsigned i = 0; i < x->count; i++)
        free(x->items[i].name);
    free(x->items);
    *x = (struct xattrs){0};
}

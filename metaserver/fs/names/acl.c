/* POSIX ACLs, with the algorithms of Linux (fs/posix_acl.c), so that its kernel and we agree.
 *
 * Owner, mask and others of an access ACL are the nine bits of the mode; without a mask the owning
 * group is. The XATTRS row has only what is left of it, so whatever sets the mode changes the ACL,
 * as it must. A default ACL belongs to no mode and is kept whole, in the kernel's binary form:
 *
 *   u32 version, then for each entry: u16 tag, u16 permissions, u32 id       all little-endian */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum {
    ACL_VERSION = 2,
    ACL_HEADER_SIZE = 4,
    ACL_ENTRY_SIZE = 8,
    ACL_ID_NONE = -1,
};

enum acl_tag {
    TAG_OWNER = 0x01,
    TAG_USER = 0x02,
    TAG_OWNING_GROUP = 0x04,
    TAG_GROUP = 0x08,
    TAG_MASK = 0x10,
    TAG_OTHERS = 0x20,
};

struct acl_entry {
    uint16_t tag, rights;
    uint32_t id;
};

/* Takes the first entry of `at` off. */
static bool next_entry(struct slice *at, struct acl_entry *ret)
{
    if (at->size < ACL_ENTRY_SIZE)
        return false;
    *ret = (struct acl_entry){load_u16(at->data), load_u16(at->data + 2), load_u32(at->data + 4)};
    *at = slice_of(at->data + ACL_ENTRY_SIZE, at->size - ACL_ENTRY_SIZE);
    return true;
}

static void put_entry(struct bytes *out, uint16_t tag, uint32_t rights, uint32_t id)
{
    put_u16(out, tag);
    put_u16(out, (uint16_t)(rights & 7));
    put_u32(out, id);
}

/* ---- taken apart and put together ---- */

/* Entries come in the order of their tags; those of the file itself and the mask once. */
static bool may_follow(uint16_t tag, uint16_t before)
{
    bool is_named = tag == TAG_USER || tag == TAG_GROUP;
    switch (tag) {
    case TAG_OWNER:
        return before == 0;
    case TAG_USER:
    case TAG_OWNING_GROUP:
        return before == TAG_OWNER || before == TAG_USER;
    case TAG_GROUP:
    case TAG_MASK:
    case TAG_OTHERS:
        return before >= TAG_OWNING_GROUP && (before < tag || (is_named && before == tag));
    default:
        return false;
    }
}

/* Validates an ACL in the kernel's form, and splits it into the mode bits and the *rest*: the
 * entries of named users, the owning group and named groups. The rest is empty if the mode says it
 * all. */
bool acl_split(struct slice acl, uint32_t *ret_mode, struct bytes *ret_rest)
{
    struct acl_entry e;
    uint16_t before = 0;
    bool has_named = false, has_mask = false;
    uint32_t mode = 0;
    bytes_clear(ret_rest);
    if (acl.size < ACL_HEADER_SIZE || load_u32(acl.data) != ACL_VERSION)
        return false;
    for (acl = slice_of(acl.data + ACL_HEADER_SIZE, acl.size - ACL_HEADER_SIZE);
         next_entry(&acl, &e); before = e.tag) {
        if (!may_follow(e.tag, before) || e.rights > 7)
            return false;
        has_named |= e.tag == TAG_USER || e.tag == TAG_GROUP;
        has_mask |= e.tag == TAG_MASK;
        if (e.tag == TAG_OWNER)
            mode |= (uint32_t)e.rights << 6;
        else if (e.tag == TAG_OTHERS)
            mode |= e.rights;
        else if (e.tag == TAG_MASK)
            mode = (mode & ~0070u) | (uint32_t)e.rights << 3;
        else
            put_entry(ret_rest, e.tag, e.rights, e.id);
        if (e.tag == TAG_OWNING_GROUP)
            mode |= (uint32_t)e.rights << 3;
    }
    if (acl.size != 0 || before != TAG_OTHERS || (has_named && !has_mask))
        return false;
    if (!has_mask)
        bytes_clear(ret_rest);
    *ret_mode = mode;
    return true;
}

/* The reverse of acl_split, for a rest that is not empty. */
void acl_join(uint32_t mode, struct slice rest, struct bytes *ret_acl)
{
    bytes_clear(ret_acl);
    put_u32(ret_acl, ACL_VERSION);
    put_entry(ret_acl, TAG_OWNER, mode >> 6, (uint32_t)ACL_ID_NONE);
    bytes_append(ret_acl, rest.data, rest.size);
    put_entry(ret_acl, TAG_MASK, mode >> 3, (uint32_t)ACL_ID_NONE);
    put_entry(ret_acl, TAG_OTHERS, mode, (uint32_t)ACL_ID_NONE);
}

/* Validates a stored attribute. `extra` says whether it is an access ACL, a default ACL, or
 * neither. */
bool acl_is_sane(uint8_t extra, struct slice value)
{
    struct bytes acl = {0}, rest = {0};
    uint32_t mode;
    if (extra != ATTR_HAS_ACL && extra != ATTR_HAS_DEFAULT_ACL)
        return true;
    if (extra == ATTR_HAS_ACL)
        acl_join(0, value, &acl);
    bool is_sane = acl_split(extra == ATTR_HAS_ACL ? bytes_slice(&acl) : value, &mode, &rest);
    bytes_release(&acl);
    bytes_release(&rest);
    return is_sane;
}

/* ---- rights ---- */

/* Checks the rights of a caller who is not the owner. An entry for the user decides first, then
 * those of the caller's groups, and only without any of these the bits for others. */
int acl_access(struct fs_view *v, const struct inode *i, const struct wire_caller *c, unsigned want)
{
    struct slice row, acl;
    struct acl_entry e;
    unsigned mask = i->mode >> 3 & 7;
    bool in_group = false;
    int status = xattrs_get(v, i, &row);
    if (status)
        return status;
    if (!xattr_find(row, slice_str(XATTR_ACL), &acl))
        return -ERR_CORRUPT;
    while (next_entry(&acl, &e)) {
        if (e.tag == TAG_USER && e.id == c->uid)
            return (e.rights & mask & want) == want ? 0 : -ERR_ACCESS;
        if (e.tag != TAG_USER && caller_in_group(c, e.tag == TAG_GROUP ? e.id : i->gid)) {
            in_group = true; /* one of the groups must grant all that is wanted */
            if ((e.rights & want) == want)
                return (mask & want) == want ? 0 : -ERR_ACCESS;
        }
    }
    return !in_group && (i->mode & want) == want ? 0 : -ERR_ACCESS;
}

/* ---- new inodes ---- */

/* If the directory has a default ACL, it limits the new inode's mode and becomes its access ACL,
 * and a new directory also inherits it as a default. Otherwise the umask applies. */
void acl_inherit(struct op *o, const struct inode *parent, struct inode *i, uint32_t umask)
{
    struct slice row, acl;
    struct bytes rest = {0}, made = {0}, both = {0};
    uint32_t mode;
    if (S_ISLNK(i->mode))
        return;
    if (!(parent->extras & ATTR_HAS_DEFAULT_ACL) || xattrs_get(o->view, parent, &row) != 0 ||
        !xattr_find(row, slice_str(XATTR_DEFAULT_ACL), &acl) || !acl_split(acl, &mode, &rest)) {
        i->mode &= ~(umask & 0777);
        return;
    }
    i->mode &= ~0777u | mode;
    struct slice entries = bytes_slice(&rest);
    if (entries.size > 0)
        (void)xattrs_change(slice_of(NULL, 0), slice_str(XATTR_ACL), &entries, &made);
    if (S_ISDIR(i->mode))
        (void)xattrs_change(bytes_slice(&made), slice_str(XATTR_DEFAULT_ACL), &acl, &both);
    xattrs_put(o->fs, i, bytes_slice(S_ISDIR(i->mode) ? &both : &made));
    bytes_release(&rest);
    bytes_release(&made);
    bytes_release(&both);
}

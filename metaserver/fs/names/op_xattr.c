/* Extended attributes: reading and setting them, and the rights needed.
 *
 *   user.      by the permissions of the file; only files and directories have them
 *   trusted.   root's; others do not even see them
 *   security.  read by all, set by root; but see may_drop_capability
 *   ACLs       read by all, set by the owner */
#include "metaserver/fs/audit.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/snapshots/snapshots.h"

#include "common/base/banned.h"

static bool begins_with(struct slice name, const char *start)
{
    struct slice s = slice_str(start);
    return name.size > s.size && memcmp(name.data, s.data, s.size) == 0;
}

static bool is_called(struct slice name, const char *text)
{
    return slice_equal(name, slice_str(text));
}

/* ---- reading ---- */

static bool may_see(struct fs_view *v, struct slice name, const struct inode *i,
                    const struct wire_caller *c)
{
    if (begins_with(name, "trusted."))
        return caller_is_allowed(c);
    return !begins_with(name, "user.") || inode_access(v, i, c, MAY_READ) == 0;
}

int query_meta_xattrs(struct query *q, const struct msg_meta_xattrs *m)
{
    struct inode i;
    struct slice row;
    struct rec_xattr x;
    struct bytes list = {0}, acl = {0};
    struct msg_meta_xattrs_r reply = {.xattrs = {.count = 0}};
    int status = view_enter(q->view, m->caller.session, m->inode, &i);
    if (status == 0)
        status = xattrs_get(q->view, &i, &row);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    while (rec_xattr_next(&row, &x)) {
        if (!may_see(q->view, x.name, &i, &m->caller))
            continue;
        if (is_called(x.name, XATTR_ACL)) {
            acl_join(i.mode, x.value, &acl);
            x.value = bytes_slice(&acl);
        }
        put_rec_xattr(&list, &x);
        reply.xattrs.count++;
    }
    reply.xattrs.raw = bytes_slice(&list);
    encode_meta_xattrs_r(q->out, &reply);
    bytes_release(&list);
    bytes_release(&acl);
    return 0;
}

/* ---- the right to set ---- */

/* Before a write or a chown, the kernel removes the file's capabilities in the caller's name. If
 * that were refused, the write would fail. */
static bool may_drop_capability(struct fs_view *v, const struct inode *i,
                                const struct msg_meta_set_xattr *m)
{
    return (m->flags & XATTR_REMOVE) && (m->by_handle || m->caller.uid == i->uid ||
                                         inode_access(v, i, &m->caller, MAY_WRITE) == 0);
}

static int acl_right_check(const struct inode *i, const struct msg_meta_set_xattr *m)
{
    if (S_ISLNK(i->mode))
        return -ERR_NOT_SUPPORTED;
    if (is_called(m->name, XATTR_DEFAULT_ACL) && !S_ISDIR(i->mode) && !(m->flags & XATTR_REMOVE))
        return -ERR_ACCESS;
    return caller_owns(&m->caller, i) ? 0 : -ERR_PERMISSION;
}

static int right_check(struct fs_view *v, const struct inode *i, const struct msg_meta_set_xattr *m)
{
    const struct wire_caller *c = &m->caller;
    if (is_called(m->name, XATTR_ACL) || is_called(m->name, XATTR_DEFAULT_ACL))
        return acl_right_check(i, m);
    if (begins_with(m->name, "trusted."))
        return caller_is_allowed(c) ? 0 : -ERR_PERMISSION;
    if (begins_with(m->name, "security.")) {
        bool is_capability = is_called(m->name, XATTR_CAPABILITY);
        return caller_is_allowed(c) || (is_capability && may_drop_capability(v, i, m))
                   ? 0
                   : -ERR_PERMISSION;
    }
    /* Those of user.cairn. are the mount's own, and are no attributes of the file. */
    if (!begins_with(m->name, "user.") || begins_with(m->name, "user.cairn."))
        return -ERR_NOT_SUPPORTED;
    if (!S_ISREG(i->mode) && !S_ISDIR(i->mode))
        return -ERR_PERMISSION;
    if (S_ISDIR(i->mode) && (i->mode & S_ISVTX) && !caller_is_allowed(c) && c->uid != i->uid)
        return -ERR_PERMISSION;
    return inode_access(v, i, c, MAY_WRITE);
}

/* ---- setting ---- */

/* An access ACL sets the mode, and *ret_rest gets the entries that the mode cannot hold. A default
 * ACL is stored whole. */
static int take_acl(struct inode *i, const struct msg_meta_set_xattr *m, struct bytes *ret_rest)
{
    uint32_t mode;
    if (!acl_split(m->value, &mode, ret_rest))
        return -ERR_INVALID;
    if (is_called(m->name, XATTR_DEFAULT_ACL)) {
        bytes_clear(ret_rest);
        bytes_append(ret_rest, m->value.data, m->value.size);
        return 0;
    }
    i->mode = (i->mode & ~0777u) | mode;
    if ((m->flags & XATTR_KILL_SGID) || !caller_keeps_sgid(&m->caller, i))
        i->mode &= ~(uint32_t)S_ISGID;
    return 0;
}

/* Builds the new row. An access ACL also changes i->mode. */
static int build_row(struct fs_view *v, struct inode *i, const struct msg_meta_set_xattr *m,
                     struct bytes *ret_row)
{
    struct slice row, old, value = m->value;
    struct bytes rest = {0};
    bool is_acl = begins_with(m->name, "system."), removes = m->flags & XATTR_REMOVE;
    int status = xattrs_get(v, i, &row);
    if (status)
        return status;
    bool exists = xattr_find(row, m->name, &old);
    /* Removing a missing ACL succeeds. So does removing missing capabilities, because two
     * concurrent writers both do it. */
    bool may_miss = is_acl || is_called(m->name, XATTR_CAPABILITY);
    if (!exists && ((removes && !may_miss) || (m->flags & XATTR_REPLACE_ONLY)))
        return -ERR_NO_DATA;
    if (exists && (m->flags & XATTR_CREATE_ONLY))
        return -ERR_EXISTS;
    if (is_acl && !removes) {
        status = take_acl(i, m, &rest);
        value = bytes_slice(&rest);
        removes = value.size == 0;
    }
    if (status == 0 && !xattrs_change(row, m->name, removes ? NULL : &value, ret_row))
        status = -ERR_NO_SPACE;
    bytes_release(&rest);
    return status;
}

int op_meta_set_xattr(struct op *o, const struct msg_meta_set_xattr *m)
{
    struct inode i;
    struct bytes row = {0};
    if (m->flags &
            ~(uint32_t)(XATTR_CREATE_ONLY | XATTR_REPLACE_ONLY | XATTR_REMOVE | XATTR_KILL_SGID) ||
        (m->name.size > 0 && memchr(m->name.data, 0, m->name.size)))
        return -ERR_INVALID;
    if (m->name.size == 0 || m->name.size > XATTR_NAME_LENGTH_MAX ||
        m->value.size > XATTR_VALUE_MAX)
        return -ERR_RANGE;
    int status = inode_get(o->view, m->inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    status = right_check(o->view, &i, m);
    if (status == 0)
        status = build_row(o->view, &i, m, &row);
    /* A write-behind batch could rewrite a large row 128 times, which would take too long (S35). */
    if (status == 0 && o->block != 0 && row.size > XATTRS_SMALL)
        status = -ERR_INVALID;
    if (status == 0 && !o->check_only) {
        if (begins_with(m->name, "system.") || begins_with(m->name, "security."))
            audit_rights(o, AUDIT_XATTR, &m->caller, &i, m->name);
        xattrs_put(o->fs, &i, bytes_slice(&row));
        inode_changed(o, &i);
        inode_put(o->fs, &i);
        status = reply_entry(o, &i);
    }
    bytes_release(&row);
    return status;
}

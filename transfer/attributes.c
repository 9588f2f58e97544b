/* Gives a copy the owner, mode, ACLs, other extended attributes and times of its source.
 *
 * The order matters. A change of owner clears the set-id bits and the capability, so the owner
 * comes first. The group's bits in the mode of a file with an ACL are only a mask, so they widen
 * only after the source's ACL is set, or an inherited one is removed. Removing an ACL leaves its
 * mask as the group's rights, so the mode is then set again. And only a file that its owner may
 * write can get attributes in "user.".
 *
 * A struct node is a name, an open file or a directory, with its attributes in `entry`. `want`
 * has the extended attributes of the source, and `have` those of the copy. What the destination
 * cannot keep (an owner, an ACL, a class of disks) causes a notice, and is no failure. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "transfer/copy.h"
#include "transfer/xattrs.h"

#include "common/base/banned.h"

enum { LEFT_OUT = 1 }; /* a result of set_one, besides 0 and errors */

static bool is_acl(const char *name)
{
    return strcmp(name, XATTR_ACL) == 0 || strcmp(name, XATTR_DEFAULT_ACL) == 0;
}

/* Sets or removes one attribute. If the target does not support or allow it, the copy warns once
 * and returns LEFT_OUT. */
static int set_one(struct bulk_copy *c, struct node *to, const char *name, struct slice value)
{
    const struct side *side = to->dir->side;
    struct entry writable = to->entry;
    writable.mode |= S_IWUSR;
    if (!side->is_root && !is_acl(name) && writable.mode != to->entry.mode)
        (void)side->ops->set(to, &writable, ENTRY_MODE); /* if it fails, so does the next call */
    int status = side->ops->set_xattr(to, name, value);
    if (status == -ERR_NO_SPACE)
        return -ERR_RANGE; /* no room for more attributes; the disk may not be full */
    if (status != -ERR_NOT_SUPPORTED && status != -ERR_PERMISSION && status != -ERR_ACCESS)
        return status;
    if (!c->has_told_xattrs)
        copy_say(c, is_acl(name) ? "the destination does not support ACLs"
                                 : "the destination does not support all extended attributes");
    c->has_told_xattrs = true;
    return LEFT_OUT;
}

/* Removes the attributes that only the copy has. */
static int remove_others(struct bulk_copy *c, const struct xattrs *want, const struct xattrs *have,
                         struct node *to)
{
    int status = 0;
    for (unsigned i = 0; i < have->count && status >= 0; i++)
        if (!xattrs_find(want, have->items[i].name))
            status = set_one(c, to, have->items[i].name, slice_of(NULL, 0));
    return status < 0 ? status : 0;
}

/* Sets the attributes that are missing or differ: only the ACLs if `acls`, else only the others.
 * If the ACL is left out, narrows the wanted `mode`, so that nobody gains by that. */
static int set_new(struct bulk_copy *c, const struct xattrs *want, const struct xattrs *have,
                   struct node *to, bool acls, uint32_t *mode)
{
    int status = 0;
    for (unsigned i = 0; i < want->count && status >= 0; i++) {
        const struct xattr *one = &want->items[i], *old = xattrs_find(have, one->name);
        if (is_acl(one->name) != acls || (old && slice_equal(old->value, one->value)))
            continue;
        status = set_one(c, to, one->name, one->value);
        if (status == LEFT_OUT && strcmp(one->name, XATTR_ACL) == 0)
            *mode = xattrs_mode_without_acl(one->value, *mode);
    }
    return status < 0 ? status : 0;
}

/* True if an existing file would gain a capability. Only a file that this run has written, and
 * still has open, may gain one. A user could have prepared the contents of any other file (S44). */
static bool gains_capability(const struct xattrs *want, const struct xattrs *have,
                             const struct node *to)
{
    const struct xattr *one = xattrs_find(want, XATTR_CAPABILITY),
                       *old = xattrs_find(have, XATTR_CAPABILITY);
    return !to->file && S_ISREG(to->entry.mode) && one &&
           (!old || !slice_equal(old->value, one->value));
}

void copy_tell_owner(struct bulk_copy *c, const struct entry *from, const struct entry *to)
{
    if (from->uid != to->uid && !c->has_told_owners) {
        c->has_told_owners = true;
        copy_say(c, "ownership is not preserved, because only root can change the owner of a file");
    }
}

/* Counts and reports a new file that has another class of disks than the file `old` that it
 * replaced. */
void copy_tell_class(struct bulk_copy *c, const struct new_file *n, const char *name,
                     const struct entry *old)
{
    unsigned before = layout_class(old->layout), now = layout_class(n->made.layout);
    char text[160];
    if (old->layout == 0 || !S_ISREG(old->mode) || before == now)
        return;
    (void)snprintf(text, sizeof text,
                   "has the disk class %s of its directory now, because it could not keep %s%s",
                   disk_class_name(now), disk_class_name(before),
                   c->options.verbose ? "" : "; -v names all such files");
    if (c->counts.classes_changed++ == 0 || c->options.verbose)
        copy_note(c, n->to, name, text);
}

static void tell_nfs4_acl(struct bulk_copy *c, const struct node *from)
{
    if (c->counts.acls_left_out++ == 0 || c->options.verbose)
        copy_note(c, from->dir, from->name,
                  c->options.verbose
                      ? "has an NFSv4 ACL, which is not copied"
                      : "has an NFSv4 ACL, which is not copied; -v lists all such files");
}

/* A change of the ACL has changed the mode, too, which to->entry does not show. */
static int set_last_mode(struct node *to, const struct entry *like, bool has_new_acl)
{
    const struct side *side = to->dir->side;
    bool differs = entry_differences(like, &to->entry, side->who) & ENTRY_MODE;
    return differs || has_new_acl ? side->ops->set(to, like, ENTRY_MODE) : 0;
}

/* Gives `to` the attributes `like`, and the extended ones `want`. */
static int give(struct bulk_copy *c, struct entry like, const struct xattrs *want, struct node *to)
{
    struct xattrs have = {0};
    struct entry first = like;
    CHECK(copy_may_change(c));
    if (xattrs_find(want, XATTR_ACL) || to->entry.may_have_xattrs)
        first.mode &= to->entry.mode | ~(uint32_t)(S_IRWXG | S_IRWXO);
    unsigned what = entry_differences(&first, &to->entry, to->dir->side->who);
    int status = what ? to->dir->side->ops->set(to, &first, what) : 0;
    copy_tell_owner(c, &like, &to->entry);
    if (status == 0 && to->entry.may_have_xattrs)
        status = to->dir->side->ops->xattrs(to, &have);
    if (status == 0 && gains_capability(want, &have, to))
        status = -ERR_STALE_HANDLE;
    if (status == 0)
        status = remove_others(c, want, &have, to);
    if (status == 0)
        status = set_new(c, want, &have, to, false, &like.mode);
    if (status == 0)
        status = set_new(c, want, &have, to, true, &like.mode);
    if (status == 0 && (want->count > 0 || have.count > 0 || first.mode != like.mode))
        status = set_last_mode(to, &like, !xattrs_have_same_acl(want, &have));
    xattrs_release(&have);
    return status;
}

static int read_wanted(const struct node *from, struct xattrs *ret_want)
{
    return from->entry.may_have_xattrs ? from->dir->side->ops->xattrs(from, ret_want) : 0;
}

/* -ERR_STALE_HANDLE: this file must not get the attributes, so a new copy must replace it. */
int copy_attributes(struct bulk_copy *c, const struct node *from, struct node *to)
{
    struct xattrs want = {0};
    int status = read_wanted(from, &want);
    if (status == 0)
        status = give(c, from->entry, &want, to);
    if (status == 0 && want.lacks_nfs4_acl)
        tell_nfs4_acl(c, from);
    xattrs_release(&want);
    return status;
}

void copy_restrict_dir(struct bulk_copy *c, struct pair *p)
{
    struct node from = {.dir = p->from, .entry = p->like}, to = {.dir = p->to, .entry = p->now};
    struct xattrs want = {0};
    struct entry like = p->like;
    like.mode = (like.mode | S_IRWXU) & (p->now.mode | ~(uint32_t)ACCESSPERMS);
    like.mtime_ns = p->now.mtime_ns; /* so that the times are not set */
    if (read_wanted(&from, &want) == 0)
        (void)give(c, like, &want, &to);
    p->now = to.entry;
    p->now.may_have_xattrs |= want.count > 0;
    xattrs_release(&want);
}

/* Like copy_attributes for two inodes of clusters, for the mirror. `file` is the copy if it is
 * open, or NULL. */
int copy_inode_attributes(struct bulk_copy *c, struct side *from, const struct entry *wanted,
                          struct side *to, const struct entry *had, struct side_file *file)
{
    struct node source = {.dir = side_cluster_top(from, "", wanted->inode), .entry = *wanted};
    struct node copy = {.dir = side_cluster_top(to, "", had->inode), .file = file, .entry = *had};
    /* copy_attributes accepts an mtime that is only rounded. A very different one forces the
     * exact time to be set. */
    if (had->mtime_ns != wanted->mtime_ns)
        copy.entry.mtime_ns = wanted->mtime_ns == INT64_MIN ? 0 : INT64_MIN;
    int status = copy_attributes(c, &source, &copy);
    dir_drop(source.dir);
    dir_drop(copy.dir);
    return status;
}

/* Metadata write-behind for the attributes of private inodes: setattr, an ACL that only restates a
 * mode, and small extended attributes in "user.".
 *
 * A queued change must never fail at the leader. So each function accepts only cases whose result
 * it can predict. It then changes the cache, queues the request, and returns true. Otherwise it
 * changes nothing and returns false, and its caller sends the request to the leader. */
#include <string.h>
#include <sys/stat.h>

#include "client/core/clock.h"
#include "client/core/queue.h"
#include "client/file/data.h"
#include "client/ops/write_behind_private.h"

#include "common/base/banned.h"

enum {
    SET_BITS = SETATTR_MODE | SETATTR_UID | SETATTR_GID | SETATTR_ATIME | SETATTR_MTIME |
               SETATTR_ATIME_NOW | SETATTR_MTIME_NOW | SETATTR_KILL_SUID,
};

/* The inode whose fsync must report the loss of this change, as a file or as a directory. */
static struct kept_queued loss_reporters(const struct wire_attr *attr)
{
    return (struct kept_queued){{S_ISREG(attr->mode) ? attr->inode : 0},
                                {S_ISDIR(attr->mode) ? attr->inode : 0}};
}

/* True if the leader would allow the change, and would change no more than was asked for. So a
 * set-id file is left to the leader, because a chown clears those bits. A caller other than root
 * must be the owner, and must not set a set-gid bit that the leader may clear. Unless the kernel
 * has checked the caller (CALLER_CHECKED), the owner must stay, and a new group must be the
 * caller's own. */
static bool may_set(const struct client *c, const struct wire_attr *attr,
                    const struct client_caller *who, const struct client_setattr *set)
{
    bool is_set_id = !S_ISDIR(attr->mode) && (attr->mode & (S_ISUID | S_ISGID));
    if ((set->valid & ~(uint32_t)SET_BITS) != 0 || attr_has_special_xattrs(attr) || is_set_id)
        return false;
    if (who->uid == 0)
        return true;
    uint32_t uid = set->valid & SETATTR_UID ? set->uid : attr->uid;
    uint32_t gid = set->valid & SETATTR_GID ? set->gid : attr->gid;
    if (c->quotas.limits_owners && (uid != attr->uid || gid != attr->gid))
        return false; /* the file must fit the new owner's quota */
    bool sets_sgid = (set->valid & SETATTR_MODE) && (set->mode & S_ISGID);
    if (who->flags & CALLER_CHECKED)
        return who->uid == attr->uid && (!sets_sgid || gid == who->gid || S_ISDIR(attr->mode));
    return who->uid == attr->uid && uid == attr->uid &&
           (gid == who->gid || (gid == attr->gid && !sets_sgid));
}

/* True if the change must wait for the file's commit, in three cases:
 *   - The file is marked, so the end of the session would replace the new mtime.
 *   - The file is dirty, and the new mtime lies in the future. Its commit would have to carry that
 *     time, but the leader takes no time from a commit that is ahead of its clock.
 *   - A flush is under way whose commit has no place in the queue. That commit would replace the
 *     new time by that of the last write. */
static bool needs_commit(struct client *c, const struct client_file *f,
                         const struct client_setattr *set)
{
    const struct file_data *fd = f ? f->data : NULL;
    bool is_ahead = (set->valid & SETATTR_MTIME) && set->mtime_ns > client_time_ns(c);
    if (f && f->dirty && is_ahead)
        return true;
    if (f && mark_may_exist(f) && (set->valid & (SETATTR_MTIME | SETATTR_MTIME_NOW)))
        return true;
    return fd && !list_empty(&fd->flushes) && !f->place && fd->queued_count != fd->write_count;
}

bool write_behind_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                          const struct client_setattr *set, client_attr_fn *done, void *arg)
{
    const struct wire_attr *known =
        queue_may_add(c) && inode_is_private(c, inode) ? client_known_attr(c, inode) : NULL;
    struct client_file *f = file_find(c, inode);
    struct bytes body = {0};
    if (!known || known->nlink == 0 || needs_commit(c, f, set) ||
        write_behind_is_squashed(c, who) || !may_set(c, known, who, set))
        return false;
    struct wire_attr attr = *known;
    int64_t now_ns = client_time_ns(c);
    attr.ctime_ns = now_ns;
    if (set->valid & SETATTR_MODE)
        attr.mode = (attr.mode & S_IFMT) | (set->mode & MODE_BITS);
    if (set->valid & SETATTR_UID)
        attr.uid = set->uid;
    if (set->valid & SETATTR_GID)
        attr.gid = set->gid;
    if (set->valid & (SETATTR_ATIME | SETATTR_ATIME_NOW))
        attr.atime_ns = (set->valid & SETATTR_ATIME) ? set->atime_ns : now_ns;
    if (set->valid & (SETATTR_MTIME | SETATTR_MTIME_NOW))
        attr.mtime_ns = (set->valid & SETATTR_MTIME) ? set->mtime_ns : now_ns;
    if (f && f->dirty && (set->valid & (SETATTR_MTIME | SETATTR_MTIME_NOW)))
        f->dirty_mtime_ns = attr.mtime_ns; /* what the commit says */
    write_behind_know(c, &attr);
    encode_meta_setattr(&body, &(struct msg_meta_setattr){.caller = meta_caller(who),
                                                          .inode = inode,
                                                          .valid = set->valid,
                                                          .mode = set->mode,
                                                          .uid = set->uid,
                                                          .gid = set->gid,
                                                          .atime_ns = set->atime_ns,
                                                          .mtime_ns = set->mtime_ns});
    queue_add(c, MSG_meta_setattr, &body, loss_reporters(&attr));
    file_overlay(c, &attr);
    done(arg, 0, &attr);
    return true;
}

/* An ACL with the three entries that a mode has, in the kernel's binary form. */
static bool acl_is_mode(struct slice acl, uint32_t *ret_mode)
{
    enum { VERSION = 2, HEAD = 4, ENTRY = 8 };
    static const uint16_t tags[] = {0x01, 0x04, 0x20}; /* owner, owning group, others */
    *ret_mode = 0;
    if (acl.size != HEAD + 3 * ENTRY || load_u32(acl.data) != VERSION)
        return false;
    for (unsigned i = 0; i < 3; i++) {
        const uint8_t *entry = acl.data + HEAD + (size_t)i * ENTRY;
        if (load_u16(entry) != tags[i] || load_u16(entry + 2) > 7)
            return false;
        *ret_mode = *ret_mode << 3 | load_u16(entry + 2);
    }
    return true;
}

static void on_acl_set(void *arg, int status, const struct wire_attr *attr)
{
    (void)arg, (void)status, (void)attr; /* write_behind_setattr has reported success */
}

/* `cp -a` sets an ACL on each file. If that ACL equals a mode, the call is a chmod. The removal of
 * an ACL is a setattr that changes only ctime, because write_behind_setattr refuses an inode that
 * has one. */
bool write_behind_set_acl(struct client *c, const struct client_caller *who, uint64_t inode,
                          struct slice name, struct slice value, uint32_t flags)
{
    const struct wire_attr *known = inode_is_private(c, inode) ? client_known_attr(c, inode) : NULL;
    bool is_access = slice_equal(name, slice_str(XATTR_ACL));
    struct client_setattr set = {.valid = 0};
    if (!known || S_ISLNK(known->mode) ||
        (!is_access && !slice_equal(name, slice_str(XATTR_DEFAULT_ACL))))
        return false;
    if (flags != XATTR_REMOVE) {
        if (!is_access || (flags & ~(uint32_t)XATTR_KILL_SGID) || !acl_is_mode(value, &set.mode))
            return false;
        set.valid = SETATTR_MODE;
        /* The only flag that gets here is XATTR_KILL_SGID. */
        set.mode |= known->mode & (S_ISUID | S_ISVTX | (flags ? 0 : S_ISGID));
    }
    return write_behind_setattr(c, who, inode, &set, on_acl_set, NULL);
}

static bool has_prefix(struct slice name, const char *space)
{
    return name.size > strlen(space) && memcmp(name.data, space, strlen(space)) == 0;
}

/* Builds the list as the leader will. False if that would refuse the change. */
static bool list_with(struct slice list, struct rec_xattr new, uint32_t flags,
                      struct bytes *ret_list)
{
    bool exists = false;
    for (struct rec_xattr x; rec_xattr_next(&list, &x);) {
        if (slice_equal(x.name, new.name))
            exists = true;
        else
            put_rec_xattr(ret_list, &x);
    }
    put_rec_xattr(ret_list, &new);
    return ret_list->size <= XATTRS_SMALL &&
           (flags == 0 || flags == (exists ? XATTR_REPLACE_ONLY : XATTR_CREATE_ONLY));
}

/* Samba gives each file a small attribute in "user.". The mount must have the inode's whole list in
 * its cache. */
bool write_behind_set_xattr(struct client *c, const struct client_caller *who, uint64_t inode,
                            struct slice name, struct slice value, uint32_t flags)
{
    const struct wire_attr *known =
        queue_may_add(c) && inode_is_private(c, inode) ? client_known_attr(c, inode) : NULL;
    struct bytes list = {0}, body = {0};
    struct slice old;
    if (!known || known->nlink == 0 || attr_has_special_xattrs(known) ||
        !(S_ISREG(known->mode) || S_ISDIR(known->mode)))
        return false;
    bool may = (who->flags & CALLER_CHECKED) && has_prefix(name, "user.") &&
               !has_prefix(name, "user.cairn.") &&
               attr_cache_xattrs(&c->cache, inode, client_lease_ms(), &old) &&
               list_with(old, (struct rec_xattr){.name = name, .value = value}, flags, &list);
    if (may) {
        struct wire_attr attr = *known;
        attr.ctime_ns = client_time_ns(c);
        attr.extras = ATTR_HAS_XATTRS;
        write_behind_know(c, &attr);
        attr_cache_xattrs_put(&c->cache, inode, bytes_slice(&list), c->cache.moment);
        encode_meta_set_xattr(
            &body, &(struct msg_meta_set_xattr){
                       .caller = meta_caller(who), .inode = inode, .name = name, .value = value});
        queue_add(c, MSG_meta_set_xattr, &body, loss_reporters(&attr));
    }
    bytes_release(&list);
    return may;
}

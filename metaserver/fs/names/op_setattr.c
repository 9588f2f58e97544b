/* setattr, which is chmod, chown, truncate and utimens in one command; and the update of access
 * times.
 *
 * m->valid says which attributes to set. Two of its bits set none. SETATTR_KILL_SUID clears the
 * set-id bits, as a write must. SETATTR_GENERATION starts a new chunk generation, so that late
 * writes of an earlier writer have no effect. With `by_handle`, the request comes through an open
 * file, whose permissions were checked at the open. */
#include "metaserver/fs/audit.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/chunks/unflushed.h"

#include "common/base/banned.h"

enum {
    MODE_BITS = 07777,
    OWNER_BITS = SETATTR_UID | SETATTR_GID,
    TIME_BITS = SETATTR_ATIME | SETATTR_MTIME,
    NOW_BITS = SETATTR_ATIME_NOW | SETATTR_MTIME_NOW,
    ALL_BITS = SETATTR_MODE | OWNER_BITS | SETATTR_SIZE | TIME_BITS | NOW_BITS | SETATTR_KILL_SUID |
               SETATTR_GENERATION,
};

/* The rules of chown: only a privileged caller may give a file away, and the owner may choose among
 * its own groups. `owner` is true for root, too. */
static int owner_check(const struct inode *i, const struct msg_meta_setattr *m, bool owner)
{
    const struct wire_caller *c = &m->caller;
    if (owner && caller_is_allowed(c))
        return 0;
    if ((m->valid & SETATTR_UID) && (!owner || m->uid != i->uid))
        return -ERR_PERMISSION;
    if ((m->valid & SETATTR_GID) && (!owner || (m->gid != i->gid && !caller_in_group(c, m->gid))))
        return -ERR_PERMISSION;
    return 0;
}

static int size_check(struct fs_view *v, const struct inode *i, const struct msg_meta_setattr *m)
{
    if (S_ISDIR(i->mode))
        return -ERR_IS_DIR;
    if (!S_ISREG(i->mode))
        return -ERR_INVALID;
    if (m->size > FS_FILE_SIZE_MAX)
        return -ERR_FILE_TOO_BIG;
    if (m->by_handle)
        return 0;
    /* As in query_meta_open: a truncate by name fails if the file has no name any more. */
    return i->nlink == 0 ? -ERR_STALE_HANDLE : inode_access(v, i, &m->caller, MAY_WRITE);
}

/* True if the request only clears set-id bits that are not set. Any user may do that, for example
 * with chown(-1, -1). */
static bool changes_nothing(const struct inode *i, const struct msg_meta_setattr *m)
{
    return m->valid == SETATTR_KILL_SUID && set_id_rights(i, &m->caller) == 0;
}

static int setattr_check(struct fs_view *v, const struct msg_meta_setattr *m, struct inode *i)
{
    int status = inode_get(v, m->inode, i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    if (m->valid & ~(uint32_t)ALL_BITS)
        return -ERR_INVALID;
    if (changes_nothing(i, m))
        return 0;
    bool owner = caller_owns(&m->caller, i);
    if ((m->valid & (SETATTR_MODE | TIME_BITS)) && !owner)
        return -ERR_PERMISSION;
    status = owner_check(i, m, owner);
    if (status == 0 && (m->valid & (SETATTR_SIZE | SETATTR_GENERATION)))
        status = size_check(v, i, m);
    if (status == 0 && (m->valid & (NOW_BITS | SETATTR_KILL_SUID)) && !owner && !m->by_handle)
        status = inode_access(v, i, &m->caller, MAY_WRITE);
    return status;
}

/* A chown moves the file's usage to the new user or group, so it must fit their limits. Root may
 * exceed them. A write-behind batch (o->block != 0) is not checked, because a client queues no such
 * change of an ordinary user while there are limits. */
static int admit_new_owners(struct op *o, const struct inode *i, const struct msg_meta_setattr *m)
{
    uint32_t uid = (m->valid & SETATTR_UID) && m->uid != i->uid ? m->uid : 0;
    uint32_t gid = (m->valid & SETATTR_GID) && m->gid != i->gid ? m->gid : 0;
    if (m->caller.uid == 0 || o->block != 0 || (uid == 0 && gid == 0))
        return 0;
    return quota_admit(o, 0, owners_in(i->number, ownership_of(uid, gid)),
                       quota_used(owner_usage_of(i).total));
}

static void set_mode_and_owner(struct op *o, struct inode *i, const struct msg_meta_setattr *m)
{
    uint64_t old_ownership = ownership_of(i->uid, i->gid);
    uint32_t old_mode = i->mode;
    if (m->valid & (OWNER_BITS | SETATTR_KILL_SUID))
        i->mode &= ~set_id_rights(i, &m->caller);
    if (m->valid & SETATTR_UID)
        i->uid = m->uid;
    if (m->valid & SETATTR_GID)
        i->gid = m->gid;
    if ((m->valid & OWNER_BITS) && !S_ISDIR(i->mode))
        capability_drop(o, i);
    if (m->valid & SETATTR_MODE) {
        i->mode = (i->mode & S_IFMT) | (m->mode & MODE_BITS);
        if (!caller_keeps_sgid(&m->caller, i))
            i->mode &= ~(uint32_t)S_ISGID;
    }
    if (ownership_of(i->uid, i->gid) != old_ownership)
        audit_rights(o, AUDIT_CHOWN, &m->caller, i, slice_of(NULL, 0));
    if ((m->valid & SETATTR_MODE) && i->mode != old_mode)
        audit_rights(o, AUDIT_CHMOD, &m->caller, i, slice_of(NULL, 0));
}

int op_meta_setattr(struct op *o, const struct msg_meta_setattr *m)
{
    struct inode i;
    if (inode_is_snap_dir(m->inode))
        return snap_dir_setattr(o, m);
    int status = setattr_check(o->view, m, &i);
    if (status == 0 && (m->valid & SETATTR_SIZE) && o->block == 0 &&
        unflushed_state_of(o->view, i.number) == UNFLUSHED_LOST)
        /* A power cut has taken the file's end, and the leader must cut that off first. */
        status = -ERR_BUSY;
    if (status == 0 && (m->valid & SETATTR_SIZE) && m->size > i.size)
        status = quota_admit_growth(o, &i, m->size - i.size);
    if (status == 0)
        status = admit_new_owners(o, &i, m);
    if (status || o->check_only)
        return status;
    if (changes_nothing(&i, m))
        return reply_entry(o, &i);
    set_mode_and_owner(o, &i, m);
    inode_changed(o, &i);
    if (m->valid & SETATTR_SIZE) {
        audit_write(o, &m->caller, &i);
        file_resize(o, &i, m->size);
        inode_contents_changed(o, &i);
        if (m->caller.uid != 0)
            i.mode &= ~set_id_rights(&i, &m->caller);
    }
    if (m->valid & SETATTR_GENERATION)
        inode_renew(o, &i);
    if (m->valid & SETATTR_ATIME)
        i.atime_ns = m->atime_ns;
    if (m->valid & SETATTR_MTIME)
        i.mtime_ns = m->mtime_ns;
    if (m->valid & SETATTR_ATIME_NOW)
        i.atime_ns = i.ctime_ns;
    if (m->valid & SETATTR_MTIME_NOW)
        i.mtime_ns = i.ctime_ns;
    inode_put(o->fs, &i);
    return reply_entry(o, &i);
}

/* Sets the atime of files that were read; ctime and version stay. Skips a file that has changed
 * since the read, so that a later utimens wins. */
int op_meta_read_times(struct op *o, const struct msg_meta_read_times *m)
{
    struct rec_read_time r;
    struct inode i;
    struct slice cursor = m->files.raw;
    if (m->files.count > READ_TIMES_MAX)
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    while (rec_read_time_next(&cursor, &r)) {
        int64_t atime_ns = r.atime_ns < o->now_ns ? r.atime_ns : o->now_ns;
        if (inode_get(o->view, r.inode, &i) != 0 || !S_ISREG(i.mode) || atime_ns <= i.ctime_ns ||
            atime_ns <= i.atime_ns)
            continue;
        i.atime_ns = atime_ns;
        inode_put_unsaved(o->fs, &i);
    }
    return reply_done(o);
}

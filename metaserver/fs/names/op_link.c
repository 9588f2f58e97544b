/* The commands link, unlink and rmdir. Each first makes all its checks, and changes nothing with
 * `check_only`.
 *
 * A removed name goes to the trash, if that is on. The *victim* is the inode that loses the name.
 * After its last name, it lives on as an *orphan* while sessions have it open, which their *holds*
 * record. Only an orphan that was made with O_TMPFILE can get a name again by a link. */
#include "metaserver/fs/audit.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

static int link_check(struct fs_view *v, const struct msg_meta_link *m, struct inode *i,
                      struct inode *dir, uint64_t *ret_cookie)
{
    int status = name_check(m->name);
    if (status == 0)
        status = inode_get(v, m->inode, i);
    if (status == 0)
        status = directory_get(v, m->parent, dir);
    if (status == 0)
        status = inode_access(v, dir, &m->caller, MAY_EXECUTE);
    if (status == 0)
        status = dentry_place(v, m->parent, m->name, ret_cookie);
    if (status == 0)
        status = directory_writable(v, dir, &m->caller);
    if (status)
        return status;
    /* A directory without links is in the trash, and counts as gone (T1). */
    if (S_ISDIR(i->mode))
        return i->nlink > 0 ? -ERR_PERMISSION : -ERR_NO_ENTRY;
    if (export_of(m->inode) != export_of(m->parent))
        return -ERR_CROSS_DEVICE;
    if (i->nlink == 0 && !hold_may_link(v, m->caller.session, i->number))
        return -ERR_NO_ENTRY; /* an orphan stays one, but for files that were made without a name */
    return i->nlink >= FS_LINK_MAX ? -ERR_TOO_MANY_LINKS : 0;
}

int op_meta_link(struct op *o, const struct msg_meta_link *m)
{
    struct inode i, dir;
    uint64_t cookie;
    int status = link_check(o->view, m, &i, &dir, &cookie);
    if (status == 0)
        status = quota_admit_name(o, &i, dir.number);
    if (status || o->check_only)
        return status;
    audit_link(o, m, &i);
    /* An orphan that gets a name needs no holds, and stops counting as an orphan in its quota. */
    if (i.nlink == 0)
        holds_forget(o, i.number);
    sums_adopt(o, &i);
    i.nlink++;
    sums_name_added(o, &i, dir.number);
    inode_changed(o, &i);
    inode_put(o->fs, &i);
    dentry_put(o->fs, dir.number, cookie, i.number, i.mode, m->name);
    inode_contents_changed(o, &dir);
    inode_put(o->fs, &dir);
    return reply_entry(o, &i);
}

/* Looks up a name with its inode and directory, and checks the caller's right to remove it. A
 * write-behind batch may remove only inodes that are private to its session (may_touch). */
static int victim_check(const struct op *o, uint64_t parent, struct slice name,
                        const struct wire_caller *c, struct inode *dir, struct inode *i,
                        uint64_t *ret_cookie)
{
    struct fs_view *v = o->view;
    struct dentry d;
    int status = name_check(name);
    if (status == 0)
        status = directory_get(v, parent, dir);
    if (status == 0)
        status = inode_access(v, dir, c, MAY_EXECUTE);
    if (status == 0)
        status = dentry_find(v, parent, name, &d);
    if (status == 0)
        status = directory_writable(v, dir, c);
    if (status == 0)
        status = may_touch(o, d.inode) ? inode_get(v, d.inode, i) : -ERR_REFUSED;
    if (status)
        return status;
    *ret_cookie = d.cookie;
    return sticky_check(dir, i, c, CALLER_SAW_FOREIGN);
}

int op_meta_unlink(struct op *o, const struct msg_meta_unlink *m)
{
    struct inode dir, i;
    uint64_t cookie;
    int status = victim_check(o, m->parent, m->name, &m->caller, &dir, &i, &cookie);
    if (status == 0 && S_ISDIR(i.mode))
        status = -ERR_IS_DIR;
    if (status == 0)
        status = inode_check_victim(o, &i);
    if (status || o->check_only)
        return status;
    audit_remove(o, m->caller.uid, &i, dir.number, m->name, m->program, m->removal);
    dentry_remove(o->fs, dir.number, cookie);
    trash_add(o, &i, &dir, m->name,
              &(struct remover){m->caller.uid, m->removal, m->program, false});
    sums_name_removed(o, &i, dir.number);
    inode_contents_changed(o, &dir);
    inode_put(o->fs, &dir);
    inode_drop_link(o, &i);
    return reply_entry(o, &i);
}

int op_meta_rmdir(struct op *o, const struct msg_meta_rmdir *m)
{
    struct inode dir, i;
    uint64_t cookie;
    int status = victim_check(o, m->parent, m->name, &m->caller, &dir, &i, &cookie);
    if (status == 0 && !S_ISDIR(i.mode))
        status = -ERR_NOT_DIR;
    if (status == 0 && !directory_is_empty(o->view, i.number))
        status = -ERR_NOT_EMPTY;
    if (status || o->check_only)
        return status;
    audit_remove(o, m->caller.uid, &i, dir.number, m->name, m->program, m->removal);
    dentry_remove(o->fs, dir.number, cookie);
    trash_add(o, &i, &dir, m->name,
              &(struct remover){m->caller.uid, m->removal, m->program, false});
    sums_name_removed(o, &i, dir.number);
    dir.nlink--;
    inode_contents_changed(o, &dir);
    inode_put(o->fs, &dir);
    inode_drop_link(o, &i);
    return reply_entry(o, &i);
}

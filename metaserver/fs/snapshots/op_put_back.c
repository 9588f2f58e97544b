/* snapshot_put_back: one step of `cairn snapshot restore`, which restores one name. The request has
 * five forms:
 * - With `source`, the name gets a new inode that shares the snapshot's chunks, as a clone does.
 * - With `source` and `from`, a large file gets its next PUT_BACK_SLOTS chunks. Until the last step
 *   it belongs to root and has mode 0, so that no user reads an incomplete file.
 * - With `same_as`, the name becomes a hard link to a live file.
 * - With neither `source` nor `same_as`, the name is removed.
 * - With an empty name, the parent directory itself gets the attributes of `source`.
 *
 * The tool takes a snapshot before it starts, so that the restore can be undone. A step refuses to
 * remove the last name of a file that was written since the newest snapshot. All checks come before
 * the first change. */
#include "metaserver/fs/audit.h"
#include "metaserver/fs/chunks/footprint.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/snapshots/shared.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

struct put_back {
    /* An inode with number 0 is absent. */
    struct inode dir;          /* the live parent */
    struct inode source;       /* as it is in the snapshot */
    struct inode victim;       /* the live inode that has the name now */
    struct inode twin;         /* the live file that `same_as` names */
    uint64_t cookie;           /* the position of the name in `dir` */
    struct bytes xattrs, link; /* of the source; owned */
    struct fs_cold_rule rule;  /* of the source */
    struct rec_chunk_slot slots[PUT_BACK_SLOTS];
    uint32_t count; /* of `slots` */
    uint32_t next;  /* the chunk index at which the next step continues; 0 = none */
};

/* ---- the check ---- */

static void read_slots(struct fs_view *v, uint32_t index, struct put_back *p)
{
    struct rec_chunk_slot slot;
    for (unsigned n = 0; p->next == 0 && slot_from(v, &p->source, index, &slot) == 0; n++) {
        if (n == PUT_BACK_SLOTS)
            p->next = slot.index;
        else if (slot.generation != 0)
            p->slots[p->count++] = slot;
        index = slot.index + 1;
    }
}

static int read_source(struct op *o, const struct fs_snapshot *s,
                       const struct msg_snapshot_put_back *m, struct put_back *p)
{
    struct slice row;
    int status = snapshot_enter(o->view, s, m->source, &p->source);
    if (status == 0 && (status = xattrs_get(o->view, &p->source, &row)) == 0)
        bytes_append(&p->xattrs, row.data, row.size);
    if (status == 0 && S_ISLNK(p->source.mode) &&
        (status = row_get(o->view, key_of_u64(TABLE_LINKS, p->source.number), &row)) == 0)
        bytes_append(&p->link, row.data, row.size);
    if (status == 0 && S_ISREG(p->source.mode))
        read_slots(o->view, m->from, p);
    if (status == 0 && S_ISDIR(p->source.mode))
        p->rule = fs_cold_rule_at(o->view, p->source.number);
    view_leave(o->view);
    if (status == 0 && !snapshot_covers(o, p->source.number, s->number))
        status = -ERR_STALE_HANDLE;
    return status ? status : o->view->failure;
}

static int find_victim(struct op *o, struct slice name, struct put_back *p)
{
    struct dentry d;
    int status = name_check(name);
    if (status == 0)
        status = dentry_find(o->view, p->dir.number, name, &d);
    if (status != 0)
        return status == -ERR_NO_ENTRY ? dentry_place(o->view, p->dir.number, name, &p->cookie)
                                       : status;
    p->cookie = d.cookie;
    if (export_of(d.inode) != export_of(p->dir.number))
        return -ERR_CROSS_DEVICE;
    status = inode_get(o->view, d.inode, &p->victim);
    if (status == 0 && S_ISDIR(p->victim.mode) && !S_ISDIR(p->source.mode) &&
        !directory_is_empty(o->view, d.inode))
        return -ERR_NOT_EMPTY;
    return status ? status : inode_check_victim(o, &p->victim);
}

static int find_link_target(struct op *o, uint64_t number, struct put_back *p)
{
    int status = inode_get(o->view, number, &p->twin);
    if (status == 0 &&
        (S_ISDIR(p->twin.mode) || p->twin.nlink == 0 || p->twin.nlink >= FS_LINK_MAX))
        status = -ERR_NO_ENTRY;
    if (status == 0 && export_of(number) != export_of(p->dir.number))
        status = -ERR_CROSS_DEVICE;
    return status ? status : quota_check_border(o->view, p->twin.counted_in, p->dir.number);
}

/* True if the victim looks like the incomplete file that an earlier step has made of this
 * source. */
static bool is_partly_restored(struct op *o, const struct put_back *p)
{
    const struct inode *i = &p->victim;
    return i->mode == S_IFREG && i->uid == 0 && i->size == p->source.size &&
           S_ISREG(p->source.mode) && i->layout == p->source.layout &&
           cutoff_index(o->view, i->number) == UINT32_MAX;
}

/* True if removing the victim's name loses no data: it has another name, is a directory, or has
 * been neither written nor moved since the newest snapshot. A file that this restore has made is
 * newer than that snapshot, so a repeated step does not replace it. */
static bool is_safe_to_replace(struct op *o, const struct fs_snapshot *s,
                               const struct inode *victim)
{
    uint64_t newest = fs_lane_newest(o->view, s->lane, UINT64_MAX);
    return victim->nlink != 1 || S_ISDIR(victim->mode) ||
           (victim->data_version < newest && victim->history.entered < newest);
}

static int check_request(struct op *o, const struct msg_snapshot_put_back *m, struct put_back *p)
{
    struct fs_snapshot s;
    if (snapshot_get(o->view, m->snapshot, &s) != 0)
        return -ERR_STALE_HANDLE;
    if (snapshot_is_unflushed(o->fs, s.number))
        return -ERR_BUSY;
    int status = export_of(m->parent) == export_of(s.dir)
                     ? directory_get(o->view, m->parent, &p->dir)
                     : -ERR_CROSS_DEVICE;
    if (status == 0 && (m->source || m->same_as))
        status = m->same_as ? find_link_target(o, m->same_as, p) : read_source(o, &s, m, p);
    if (status != 0 || m->name.size == 0)
        return status ? status : S_ISDIR(p->source.mode) ? 0 : -ERR_NOT_DIR;
    status = find_victim(o, m->name, p);
    if (status == 0 &&
        (m->from != 0 ? !is_partly_restored(o, p)
                      : p->victim.number != m->same_as && !is_safe_to_replace(o, &s, &p->victim)))
        return -ERR_EXISTS;
    if (status == 0 && S_ISDIR(p->source.mode) && !S_ISDIR(p->victim.mode))
        status =
            p->dir.nlink < FS_LINK_MAX ? sums_check_depth(o, m->parent, 0) : -ERR_TOO_MANY_LINKS;
    return status;
}

/* ---- the change ---- */

static void copy_source_attributes(struct op *o, const struct put_back *p, struct inode *i)
{
    const struct inode *s = &p->source;
    xattrs_put(o->fs, i, bytes_slice(&p->xattrs));
    if (i->layout != s->layout && inode_needs_table(i->mode))
        inode_set_layout(o->fs, i, s->layout);
    if (S_ISDIR(i->mode))
        cold_rule_copy(o, i->number, p->rule);
    inode_changed(o, i);
    i->mode = p->next ? S_IFREG : s->mode;
    i->uid = p->next ? 0 : s->uid;
    i->gid = s->gid;
    i->rdev = s->rdev;
    i->atime_ns = s->atime_ns;
    i->mtime_ns = s->mtime_ns;
    i->trash.setting = s->trash.setting;
}

/* Gives the inode the source's attributes and the chunks of this step. Stores the inode, and
 * returns its number. */
static uint64_t restore_into(struct op *o, const struct put_back *p, struct inode *i)
{
    struct rec_chunk_slot there;
    copy_source_attributes(o, p, i);
    for (const struct rec_chunk_slot *slot = p->slots; slot < p->slots + p->count; slot++) {
        if (chunk_get(o->view, i, slot->index, &there) == 0)
            continue;
        shared_add(o->fs, slot_chunk(i->number, slot), i->layout, slot->blocks, 0);
        slot_add(o, i, slot);
        i->data_version = o->index;
        i->moving_layout = 0;
    }
    (void)footprint_renew(o->fs, i);
    inode_put(o->fs, i);
    return i->number;
}

static uint64_t make_new(struct op *o, struct put_back *p)
{
    static const struct wire_caller root = {.groups = {NULL, 0}};
    struct inode i = inode_make(o, &p->dir, p->source.mode, 0, &root);
    sums_name_added(o, &i, p->dir.number);
    if (S_ISREG(i.mode))
        inode_set_size(o, &i, p->source.size);
    if (S_ISLNK(i.mode)) {
        i.size = p->link.size;
        row_put(o->fs, key_of_u64(TABLE_LINKS, i.number), bytes_slice(&p->link));
    }
    p->dir.nlink += S_ISDIR(i.mode);
    return restore_into(o, p, &i);
}

static uint64_t add_hard_link(struct op *o, struct put_back *p)
{
    p->twin.nlink++;
    sums_name_added(o, &p->twin, p->dir.number);
    inode_changed(o, &p->twin);
    inode_put(o->fs, &p->twin);
    return p->twin.number;
}

static void remove_victim(struct op *o, struct slice name, struct put_back *p)
{
    bool is_replaced = !S_ISDIR(p->victim.mode) && (p->source.number || p->twin.number);
    audit_name(o, AUDIT_REMOVE, 0, &p->victim, p->dir.number, name, slice_of(NULL, 0));
    dentry_remove(o->fs, p->dir.number, p->cookie);
    trash_add(o, &p->victim, &p->dir, name, &(struct remover){.replaces = is_replaced});
    sums_name_removed(o, &p->victim, p->dir.number);
    p->dir.nlink -= S_ISDIR(p->victim.mode);
    inode_drop_link(o, &p->victim);
}

/* Returns the inode that has the name afterwards. */
static uint64_t apply_request(struct op *o, const struct msg_snapshot_put_back *m,
                              struct put_back *p)
{
    if (m->name.size == 0) {
        (void)restore_into(o, p, &p->dir);
        audit_rights(o, AUDIT_RESTORE, 0, &p->dir, slice_of(NULL, 0));
        return p->dir.number;
    }
    if (m->from != 0)
        return restore_into(o, p, &p->victim);
    /* Nothing is to do if the name already is a directory, the wanted link, or absent, as asked. */
    if (S_ISDIR(p->source.mode) ? S_ISDIR(p->victim.mode)
                                : !m->source && p->victim.number == m->same_as)
        return p->victim.number;
    if (p->victim.number != 0)
        remove_victim(o, m->name, p);
    uint64_t number = m->same_as ? add_hard_link(o, p) : m->source ? make_new(o, p) : 0;
    if (number != 0) {
        struct inode made = m->same_as ? p->twin : p->source;
        made.number = number;
        dentry_put(o->fs, m->parent, p->cookie, number, made.mode, m->name);
        audit_name(o, AUDIT_RESTORE, 0, &made, m->parent, m->name, slice_of(NULL, 0));
    }
    inode_contents_changed(o, &p->dir);
    inode_put(o->fs, &p->dir);
    return number;
}

int op_snapshot_put_back(struct op *o, const struct msg_snapshot_put_back *m)
{
    struct put_back p = {.count = 0};
    enum site_role role = fs_site(o->view).role;
    if (role != SITE_PRIMARY && role != SITE_DEMOTING && role != SITE_PROMOTING)
        return -ERR_READ_ONLY;
    int status = m->source && m->same_as ? -ERR_INVALID : check_request(o, m, &p);
    if (status == 0 && !o->check_only)
        encode_snapshot_put_back_r(o->reply, &(struct msg_snapshot_put_back_r){
                                                 .inode = apply_request(o, m, &p), .next = p.next});
    bytes_release(&p.xattrs);
    bytes_release(&p.link);
    return status;
}

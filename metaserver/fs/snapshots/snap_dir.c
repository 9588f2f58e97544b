/* Implements the virtual directory .snap (SNAP_DIR). Each live directory at or below a snapshotted
 * directory has one. Its entries are the snapshots, and each leads to that live directory as it was
 * in the snapshot. cover.c defines *lanes*.
 *
 * Nothing is stored for a .snap. Its inode is computed from the nearest lane at or above its
 * directory, and its number is the directory's number with that lane's prefix.
 *
 * A .snap below the snapshotted directory is a *lower entrance*: a user who takes it skips the
 * snapshot's directories in between. That must not bypass their permissions (F25). So each skipped
 * directory must have been searchable by everyone, or must still be an ancestor, with the same
 * owner, group and ACL, and no more search permission than it had then. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum { LISTED_MAX = 128 };
#define COOKIE_TOP (UINT64_C(1) << 62)

/* A live directory, its ancestors, and their lanes. The nearest come first. */
struct ancestors {
    unsigned dir_count, lane_count;
    uint64_t dirs[ENTRANCE_DEPTH_MAX + 1];
    uint8_t lanes[SNAPSHOT_LANES];
    struct inode nearest; /* the directory of the first lane */
    int64_t changed_ns;
};

static bool is_export_root(const struct inode *dir)
{
    return dir->number == ROOT_INODE || export_of(dir->parent) != export_of(dir->number);
}

/* A .snap has the mode and group of the nearest lane. So it omits a lane whose own .snap is
 * restricted in a different way. */
static void add_lane(struct fs_view *v, struct ancestors *w, const struct inode *dir, unsigned lane)
{
    struct fs_lane l;
    struct fs_snapshot newest;
    if (fs_get_lane(v, lane, &l) != 0)
        return;
    if (w->lane_count == 0)
        w->nearest = *dir;
    const struct inode_history *its = &dir->history, *first = &w->nearest.history;
    if (its->closed != 0 && (its->closed != first->closed || its->closed_gid != first->closed_gid))
        return;
    w->lanes[w->lane_count++] = (uint8_t)lane;
    if (l.changed_ns == 0 && fs_lane_older(v, lane, UINT64_MAX, &newest) == 0)
        l.changed_ns = newest.time_ns; /* a row that level 3 wrote */
    if (l.changed_ns > w->changed_ns)
        w->changed_ns = l.changed_ns;
}

/* Walks up the live tree from `dir`. The view leaves its snapshot, if it is in one. Returns
 * -ERR_NO_ENTRY if no directory on the way has a lane. */
static int collect_ancestors(struct fs_view *v, uint64_t dir, struct ancestors *ret)
{
    struct inode i;
    view_leave(v);
    *ret = (struct ancestors){0};
    while (ret->dir_count <= ENTRANCE_DEPTH_MAX && directory_get(v, dir, &i) == 0) {
        int lane = i.history.stamp.lanes != 0 ? lane_of(v, dir) : -1;
        ret->dirs[ret->dir_count++] = dir;
        if (lane >= 0)
            add_lane(v, ret, &i, (unsigned)lane);
        if (is_export_root(&i))
            break;
        dir = i.parent;
    }
    return v->failure ? v->failure : ret->lane_count > 0 ? 0 : -ERR_NO_ENTRY;
}

/* Computes the inode of the .snap in `dir`. Its link count is 1, which tells programs such as find
 * that the count says nothing about subdirectories. Its size is 1 if `dir` itself has the lane, and
 * otherwise 0. */
static int make_snap_dir_inode(struct fs_view *v, uint64_t dir, struct inode *ret)
{
    struct ancestors w;
    struct fs_state s;
    int status = collect_ancestors(v, dir, &w);
    if (status == 0)
        status = state_read(v, &s);
    if (status != 0)
        return status;
    *ret =
        (struct inode){.number = inode_with_prefix(dir, (uint16_t)(PREFIX_SNAP_DIRS + w.lanes[0])),
                       .mode = S_IFDIR | (SNAP_DIR_OPEN & ~w.nearest.history.closed),
                       .gid = w.nearest.history.closed_gid,
                       .size = w.nearest.number == dir,
                       .layout = s.layout,
                       .nlink = 1,
                       .atime_ns = w.changed_ns,
                       .mtime_ns = w.changed_ns,
                       .ctime_ns = w.changed_ns,
                       .version = s.applied_index,
                       .data_version = s.applied_index,
                       .parent = dir};
    return 0;
}

/* The lane in the number identifies the export. A nearer lane may have appeared since the client
 * got the number. The old number then stays valid only if the .snap is open to everyone, because
 * the kernel may have cached the permissions of the old lane (F25). */
int snap_dir_get(struct fs_view *v, uint64_t number, struct inode *ret)
{
    struct fs_lane l;
    int status = fs_get_lane(v, (unsigned)(export_of(number) - PREFIX_SNAP_DIRS), &l);
    if (status == 0)
        status = make_snap_dir_inode(v, inode_with_prefix(number, export_of(l.dir)), ret);
    if (status == 0 && ret->number != number && ret->mode != (S_IFDIR | SNAP_DIR_OPEN))
        return -ERR_NO_ENTRY;
    ret->number = number;
    return status;
}

/* ---- from a SNAP_DIR into a snapshot ---- */

static bool is_open_to_all(const struct inode *dir)
{
    return (dir->mode & 0111) == 0111 && !(dir->extras & ATTR_HAS_ACL);
}

/* True if each user who can walk the live path to the .snap could also search `old`, a directory in
 * the snapshot. */
static bool is_searchable_by_live_path(struct fs_view *v, const struct ancestors *w,
                                       const struct inode *old)
{
    struct fs_view live = view_beside(v);
    struct slice then, now;
    struct inode i;
    bool is_ancestor = false;
    for (unsigned n = 1; n < w->dir_count; n++)
        is_ancestor = is_ancestor || w->dirs[n] == old->number;
    bool is_passed = is_ancestor && inode_get(&live, old->number, &i) == 0 && i.uid == old->uid &&
                     i.gid == old->gid && (i.mode & ~old->mode & 0111) == 0;
    if (is_passed && ((i.extras | old->extras) & ATTR_HAS_ACL))
        is_passed = row_get(v, key_of_u64(TABLE_XATTRS, old->number), &then) == 0 &&
                    row_get(&live, key_of_u64(TABLE_XATTRS, old->number), &now) == 0 &&
                    slice_equal(then, now);
    return view_rejoin(v, &live) == 0 && is_passed;
}

/* Replaces *dir by its parent in the snapshot. Returns false at the root of an export, or if the
 * row is newer than the snapshot, which means that the snapshot does not contain the directory. */
static bool step_up(struct fs_view *v, struct inode *dir)
{
    return dir->version <= v->as_of && !is_export_root(dir) && inode_get(v, dir->parent, dir) == 0;
}

/* Enters the snapshot at the directory that holds the .snap, and checks each skipped directory
 * (F25). If access depends on live permissions, the client must not cache the name. */
static int enter_snapshot_at_dir(struct fs_view *v, const struct ancestors *w,
                                 const struct fs_snapshot *s, struct inode *ret, uint8_t *leased)
{
    unsigned depth = 0;
    int status = snapshot_enter(v, s, w->dirs[0], ret);
    if (status != 0)
        return status;
    for (struct inode i = *ret; i.number != s->dir;) {
        if (++depth > ENTRANCE_DEPTH_MAX || !step_up(v, &i) ||
            !(is_open_to_all(&i) || is_searchable_by_live_path(v, w, &i)))
            return v->failure ? v->failure : -ERR_NO_ENTRY;
        *leased |= is_open_to_all(&i) ? 0 : LEASED_NO_NAME;
    }
    v->entrance = (uint8_t)depth;
    return 0;
}

/* Searches the first `count` lanes for a snapshot of this name. The nearest lane wins. */
static int enter_snapshot_by_name(struct fs_view *v, const struct ancestors *w, unsigned count,
                                  struct slice name, struct inode *ret, uint8_t *leased)
{
    struct fs_snapshot s;
    int status = -ERR_NO_ENTRY;
    for (unsigned n = 0; n < count && status == -ERR_NO_ENTRY; n++)
        if ((status = snapshot_by_name(v, w->lanes[n], name, &s)) == 0)
            status = enter_snapshot_at_dir(v, w, &s, ret, leased);
    return status;
}

/* True if the client entered the snapshot at this directory, so that its ".." is the .snap. */
static bool is_entrance(struct fs_view *v, struct inode dir)
{
    struct fs_snapshot s;
    if (v->as_of == 0 || snapshot_get(v, v->as_of, &s) != 0)
        return false;
    for (unsigned depth = v->entrance; depth > 0; depth--)
        if (!step_up(v, &dir))
            return false;
    return dir.number == s.dir;
}

int snap_dir_lookup(struct fs_view *v, const struct inode *dir, struct slice name,
                    struct inode *ret, uint8_t *leased)
{
    struct ancestors w;
    if (slice_equal(name, slice_str("..")))
        return is_entrance(v, *dir) ? make_snap_dir_inode(v, dir->number, ret) : 1;
    if (inode_is_snap_dir(dir->number)) {
        int status = collect_ancestors(v, dir->parent, &w);
        return status ? status : enter_snapshot_by_name(v, &w, w.lane_count, name, ret, leased);
    }
    bool is_virtual = v->as_of == 0 && slice_equal(name, slice_str(SNAP_DIR)) &&
                      fs_find_name(v, dir->number, name, &(uint64_t){0}) == -ERR_NO_ENTRY;
    return is_virtual ? make_snap_dir_inode(v, dir->number, ret) : 1;
}

/* Finds the newest snapshot of all lanes below that number, and returns the position of its lane.
 */
static int next_older(struct fs_view *v, const struct ancestors *w, uint64_t below,
                      struct fs_snapshot *ret)
{
    uint64_t newest = 0;
    int position = 0;
    for (unsigned n = 0; n < w->lane_count; n++) {
        uint64_t its = fs_lane_newest(v, w->lanes[n], below - 1);
        position = its > newest ? (int)n : position;
        newest = its > newest ? its : newest;
    }
    int status = snapshot_get(v, newest, ret);
    return status ? status : position;
}

/* Lists the newest snapshot first. Cookies must rise, so each is COOKIE_TOP minus the snapshot's
 * number. A snapshot is hidden if a nearer lane has an accessible snapshot of the same name. */
int snap_dir_list(struct fs_view *v, const struct inode *dir, uint64_t cookie,
                  int (*add)(void *arg, const struct rec_dirent *entry), void *arg,
                  uint64_t *ret_resume)
{
    struct ancestors w;
    struct fs_snapshot s = {0};
    struct inode i;
    uint8_t leased = 0;
    int status = cookie < COOKIE_TOP ? collect_ancestors(v, dir->parent, &w) : -ERR_NO_ENTRY;
    for (unsigned n = 0; n < LISTED_MAX && status == 0; n++) {
        int position = next_older(v, &w, COOKIE_TOP - cookie, &s);
        if (position < 0)
            return position;
        struct slice name = slice_str(s.name);
        *ret_resume = cookie = COOKIE_TOP - s.number;
        if (enter_snapshot_by_name(v, &w, (unsigned)position, name, &i, &leased) != 0 &&
            enter_snapshot_at_dir(v, &w, &s, &i, &leased) == 0)
            status =
                add(arg,
                    &(struct rec_dirent){.cookie = cookie, .name = name, .attr = view_attr(v, &i)});
    }
    return v->failure ? v->failure : status;
}

/* ---- chmod and chgrp ---- */

/* The mode and group are stored in the inode of the parent directory, so they outlast the lane.
 * Snapshots do not show these fields, so the old row is not saved. */
int snap_dir_setattr(struct op *o, const struct msg_meta_setattr *m)
{
    struct inode i, dir;
    int status = view_enter(o->view, m->caller.session, m->inode, &i);
    if (status != 0)
        return status;
    if (lane_of(o->view, i.parent) < 0 || (m->valid & ~(SETATTR_MODE | SETATTR_GID | SETATTR_UID)))
        return -ERR_READ_ONLY;
    if (m->caller.uid != 0 || ((m->valid & SETATTR_UID) && m->uid != 0))
        return -ERR_PERMISSION;
    status = inode_get(o->view, i.parent, &dir);
    if (status || o->check_only)
        return status;
    if (m->valid & SETATTR_MODE)
        dir.history.closed = (uint16_t)(SNAP_DIR_OPEN & ~m->mode);
    if (m->valid & SETATTR_GID)
        dir.history.closed_gid = m->gid;
    inode_put_unsaved(o->fs, &dir);
    i.mode = S_IFDIR | (SNAP_DIR_OPEN & ~dir.history.closed);
    i.gid = dir.history.closed_gid;
    i.version = o->index;
    i.data_version = o->index - 1; /* the reply is in the state hash, and 0.8 computes this */
    return reply_entry(o, &i);
}

/* Looks up and lists the entries of a .snap (snap_dir.c). Each entry has the name of a snapshot,
 * and leads to the directory of the .snap as it was in that snapshot.
 *
 * So a user can enter a snapshot below its top, and skip the directories in between. Such a place
 * is an *entrance*, and its *depth* is the number of skipped directories. An entrance must not
 * bypass their permissions (F25). The rule is that each skipped directory, as it was in the
 * snapshot, must pass one of two tests:
 * 1. Everyone could search it.
 * 2. It is still on the live path, with the same owner, group and ACL, and with no more search
 *    permission than it had then. A user who has reached the .snap has therefore passed it.
 *
 * For example, /home has the snapshot monday. /home/ann/src/.snap/monday is an entrance of depth 2,
 * which skips /home/ann and /home. On Monday, /home had mode 755, so it passes test 1. /home/ann
 * had mode 700, and passes test 2 as long as it keeps that mode. If Ann changes it to 755, the
 * entry disappears, because other users could otherwise read what she had hidden on Monday. She can
 * still use /home/.snap/monday/ann/src, where each directory is checked in the ordinary way.
 *
 * A snapshot that a standby has taken here has no entry, because the operator has not chosen who
 * may read it (M18). The standby reaches it by its prefix. */
#include "metaserver/fs/snapshots/snap_dir.h"

#include "common/base/check.h"
#include "common/wire/mirror.h"

#include "common/base/banned.h"

enum { LISTED_MAX = 128 }; /* snapshots that one call examines, which bounds its time */
#define COOKIE_TOP (UINT64_C(1) << 62)

/* ---- the permissions of skipped directories ---- */

/* Test 1. */
static bool is_open_to_all(const struct inode *dir)
{
    return (dir->mode & 0111) == 0111 && !(dir->extras & ATTR_HAS_ACL);
}

static bool is_live_ancestor(const struct snap_path *path, uint64_t dir)
{
    for (unsigned n = 1; n < path->dir_count; n++)
        if (path->dirs[n] == dir)
            return true;
    return false;
}

/* True if each user who can search the directory in `live` could also search it as `old`, in the
 * snapshot of `v`. */
static bool is_no_more_open(struct fs_view *v, struct fs_view *live, const struct inode *old)
{
    struct inode now;
    struct slice old_xattrs, xattrs;
    if (inode_get(live, old->number, &now) != 0 || now.uid != old->uid || now.gid != old->gid)
        return false;
    if (now.mode & ~old->mode & 0111)
        return false;
    if (!((now.extras | old->extras) & ATTR_HAS_ACL))
        return true;
    return row_get(v, key_of_u64(TABLE_XATTRS, old->number), &old_xattrs) == 0 &&
           row_get(live, key_of_u64(TABLE_XATTRS, old->number), &xattrs) == 0 &&
           slice_equal(old_xattrs, xattrs);
}

/* Test 2, for `old`, a directory in the snapshot. */
static bool is_searchable_by_live_path(struct fs_view *v, const struct snap_path *path,
                                       const struct inode *old)
{
    struct fs_view live = view_beside(v);
    bool is_passed = is_live_ancestor(path, old->number) && is_no_more_open(v, &live, old);
    return view_rejoin(v, &live) == 0 && is_passed;
}

/* ---- into a snapshot, and out of it ---- */

/* Replaces *dir by its parent in the snapshot. Returns false at the root of an export, or if the
 * row is newer than the snapshot, which means that the snapshot does not contain the directory. */
static bool step_up(struct fs_view *v, struct inode *dir)
{
    return dir->version <= v->as_of && !is_export_root(dir) && inode_get(v, dir->parent, dir) == 0;
}

/* Enters the snapshot at the directory that holds the .snap, and checks each skipped directory. */
static int enter_snapshot(struct fs_view *v, const struct snap_path *path,
                          const struct fs_snapshot *s, struct inode *ret, uint8_t *leased)
{
    unsigned depth = 0;
    if (token_is_mirrors(s->token))
        return -ERR_NO_ENTRY;
    int status = snapshot_enter(v, s, path->dirs[0], ret);
    if (status != 0)
        return status;
    for (struct inode skipped = *ret; skipped.number != s->dir;) {
        depth++;
        if (depth > ENTRANCE_DEPTH_MAX || !step_up(v, &skipped))
            return v->failure ? v->failure : -ERR_NO_ENTRY;
        if (is_open_to_all(&skipped))
            continue;
        if (!is_searchable_by_live_path(v, path, &skipped))
            return v->failure ? v->failure : -ERR_NO_ENTRY;
        *leased |= LEASED_NO_NAME; /* a live chmod can end this access, so it must not be cached */
    }
    CHECK(depth <= ENTRANCE_DEPTH_MAX); /* view_attr puts it into the inode numbers */
    v->entrance = (uint8_t)depth;
    return 0;
}

/* Searches the first `lane_count` lanes for an accessible snapshot of this name. The nearest lane
 * wins. */
static int enter_snapshot_by_name(struct fs_view *v, const struct snap_path *path,
                                  unsigned lane_count, struct slice name, struct inode *ret,
                                  uint8_t *leased)
{
    struct fs_snapshot s;
    CHECK(lane_count <= path->lane_count);
    for (unsigned n = 0; n < lane_count; n++) {
        int status = snapshot_by_name(v, path->lanes[n], name, &s);
        if (status == 0)
            status = enter_snapshot(v, path, &s, ret, leased);
        if (status != -ERR_NO_ENTRY)
            return status;
    }
    return -ERR_NO_ENTRY;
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

/* A real entry with the name .snap hides the virtual one, and a snapshot has no .snap inside. */
static bool names_snap_dir(struct fs_view *v, const struct inode *dir, struct slice name)
{
    return v->as_of == 0 && slice_equal(name, slice_str(SNAP_DIR)) &&
           fs_find_name(v, dir->number, name, &(uint64_t){0}) == -ERR_NO_ENTRY;
}

int snap_dir_lookup(struct fs_view *v, const struct inode *dir, struct slice name,
                    struct inode *ret, uint8_t *leased)
{
    if (slice_equal(name, slice_str("..")))
        return is_entrance(v, *dir) ? snap_dir_make_inode(v, dir->number, ret) : SNAP_ORDINARY_NAME;
    if (inode_is_snap_dir(dir->number)) {
        struct snap_path path;
        int status = snap_path_collect(v, dir->parent, &path);
        if (status != 0)
            return status;
        return enter_snapshot_by_name(v, &path, path.lane_count, name, ret, leased);
    }
    if (names_snap_dir(v, dir, name))
        return snap_dir_make_inode(v, dir->number, ret);
    return SNAP_ORDINARY_NAME;
}

/* ---- the listing ---- */

/* Finds the newest snapshot of all lanes below that number. *ret_nearer is the number of lanes that
 * are nearer than its own. */
static int next_older(struct fs_view *v, const struct snap_path *path, uint64_t below,
                      struct fs_snapshot *ret, unsigned *ret_nearer)
{
    uint64_t newest = 0;
    unsigned nearer = 0;
    for (unsigned n = 0; n < path->lane_count; n++) {
        uint64_t number = fs_lane_newest(v, path->lanes[n], below - 1);
        if (number > newest) {
            newest = number;
            nearer = n;
        }
    }
    int status = snapshot_get(v, newest, ret);
    if (status == 0)
        *ret_nearer = nearer;
    return status;
}

/* Lists the newest snapshot first. Cookies must rise, so each is COOKIE_TOP minus the snapshot's
 * number. The listing agrees with the lookup: it omits a snapshot that fails the rule above, or
 * whose name leads to a snapshot of a nearer lane. */
int snap_dir_list(struct fs_view *v, const struct inode *dir, uint64_t cookie,
                  int (*add)(void *arg, const struct rec_dirent *entry), void *arg,
                  uint64_t *ret_resume)
{
    struct snap_path path;
    struct fs_snapshot s = {0};
    struct inode i;
    uint8_t leased = 0;
    int status = cookie < COOKIE_TOP ? snap_path_collect(v, dir->parent, &path) : -ERR_NO_ENTRY;
    for (unsigned n = 0; n < LISTED_MAX && status == 0; n++) {
        unsigned nearer = 0;
        status = next_older(v, &path, COOKIE_TOP - cookie, &s, &nearer);
        if (status != 0)
            return status;
        struct slice name = slice_str(s.name);
        cookie = COOKIE_TOP - s.number;
        *ret_resume = cookie;
        bool is_hidden = enter_snapshot_by_name(v, &path, nearer, name, &i, &leased) == 0;
        if (is_hidden || enter_snapshot(v, &path, &s, &i, &leased) != 0)
            continue;
        struct rec_dirent entry = {.cookie = cookie, .name = name, .attr = view_attr(v, &i)};
        status = add(arg, &entry);
    }
    return v->failure ? v->failure : status;
}

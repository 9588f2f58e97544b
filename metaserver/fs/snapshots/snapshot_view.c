/* Translates between the inode numbers that clients use in a snapshot and the stored rows.
 *
 * A snapshot stores no inodes of its own. A client names an inode in a snapshot by its live number,
 * in which the *prefix* of the snapshot replaces the number of the export. view_enter reverses that
 * replacement, and sets the view to read all rows as they were when the snapshot was taken.
 * view_attr applies the replacement to the attributes in a reply.
 *
 * For example, a file has the number (export 3, inode 70), and snapshot 900 of that export has the
 * prefix 0x8005. The client asks for (0x8005, 70). view_enter finds snapshot 900 by the prefix, and
 * reads (3, 70) as of log index 900. view_attr then reports the file as (0x8005, 70).
 *
 * A number can also carry the depth of the .snap through which the client came (snap_lookup.c).
 * The view only remembers that depth, and puts it into the numbers of the reply. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* F18: a session that is bound to an export sees only the snapshots of that export. Session 0
 * stands for a caller that sees all. */
static bool may_reach(struct fs_view *v, uint64_t session, uint64_t dir)
{
    struct fs_session s;
    if (session == 0)
        return true;
    if (fs_next_session(v, session - 1, &s) != 0 || s.id != session)
        return false;
    return s.root == 0 || export_of(s.root) == export_of(dir);
}

int snapshot_enter(struct fs_view *v, const struct fs_snapshot *s, uint64_t number,
                   struct inode *ret)
{
    v->as_of = s->number;
    v->prefix = s->prefix;
    v->entrance = 0;
    int status = inode_get(v, inode_with_prefix(number, export_of(s->dir)), ret);
    if (status != 0)
        return status;
    bool had_a_name = ret->history.born < s->number && ret->nlink > 0;
    return had_a_name ? 0 : -ERR_NO_ENTRY;
}

void view_leave(struct fs_view *v)
{
    v->as_of = 0;
}

static int get_snap_dir(struct fs_view *v, uint64_t session, uint64_t number, struct inode *ret)
{
    int status = snap_dir_get(v, number, ret);
    if (status == 0 && !may_reach(v, session, ret->parent))
        return -ERR_NO_ENTRY;
    return status;
}

static int enter_by_prefix(struct fs_view *v, uint64_t session, uint64_t number, struct inode *ret)
{
    struct fs_snapshot s;
    int status = snapshot_by_prefix(v, export_of(number), &s);
    if (status == 0 && !may_reach(v, session, s.dir))
        status = -ERR_NO_ENTRY;
    if (status == 0)
        status = snapshot_enter(v, &s, number_of_snapped(number), ret);
    v->entrance = (uint8_t)entrance_of(number);
    return status;
}

int view_enter(struct fs_view *v, uint64_t session, uint64_t number, struct inode *ret)
{
    if (!inode_is_snapped(number))
        return inode_get(v, number, ret);
    if (inode_is_snap_dir(number))
        return get_snap_dir(v, session, number, ret);
    return enter_by_prefix(v, session, number, ret);
}

struct wire_attr view_attr(const struct fs_view *v, const struct inode *i)
{
    struct wire_attr attr = inode_attr(i);
    if (v->as_of == 0)
        return attr;
    attr.inode = inode_with_prefix(i->number, v->prefix);
    bool has_bits_for_depth = number_of_inode(i->number) >> ENTRANCE_SHIFT == 0;
    if (v->entrance != 0 && has_bits_for_depth)
        attr.inode |= ENTRANCE_FLAG | (uint64_t)v->entrance << ENTRANCE_SHIFT;
    /* F18: prefixes are reused, so the version and the generation tell their snapshots apart. */
    attr.version = attr.data_version = v->as_of;
    attr.restores = (uint32_t)v->as_of;
    attr.atime_ns = attr.mtime_ns; /* the history has no atime */
    return attr;
}

struct wire_attr attr_of_export(uint64_t root)
{
    return (struct wire_attr){.inode = root, .mode = S_IFDIR, .nlink = 2};
}

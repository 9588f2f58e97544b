/* Snapshots as clients see them: their inode numbers, and their list. */
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* ---- into a snapshot ---- */

static bool may_reach(struct fs_view *v, uint64_t session, uint64_t dir)
{
    struct fs_session s;
    return session == 0 || (fs_next_session(v, session - 1, &s) == 0 && s.id == session &&
                            (s.root == 0 || export_of(s.root) == export_of(dir)));
}

int snapshot_enter(struct fs_view *v, const struct fs_snapshot *s, uint64_t number,
                   struct inode *ret)
{
    v->as_of = s->number;
    v->prefix = s->prefix;
    v->entrance = 0;
    int status = inode_get(v, inode_with_prefix(number, export_of(s->dir)), ret);
    return status == 0 && (ret->history.born >= s->number || ret->nlink == 0) ? -ERR_NO_ENTRY
                                                                              : status;
}

void view_leave(struct fs_view *v)
{
    v->as_of = 0;
}

int view_enter(struct fs_view *v, uint64_t session, uint64_t number, struct inode *ret)
{
    struct fs_snapshot s;
    if (!inode_is_snapped(number))
        return inode_get(v, number, ret);
    if (inode_is_snap_dir(number)) {
        int status = snap_dir_get(v, number, ret);
        return status == 0 && !may_reach(v, session, ret->parent) ? -ERR_NO_ENTRY : status;
    }
    int status = snapshot_by_prefix(v, export_of(number), &s);
    if (status == 0 && !may_reach(v, session, s.dir))
        status = -ERR_NO_ENTRY;
    if (status == 0)
        status = snapshot_enter(v, &s, number_of_snapped(number), ret);
    v->entrance = (uint8_t)entrance_of(number);
    return status;
}

/* F18: version and generation tell the snapshots of one prefix apart. The history has no atime. */
struct wire_attr view_attr(const struct fs_view *v, const struct inode *i)
{
    struct wire_attr attr = inode_attr(i);
    if (v->as_of == 0)
        return attr;
    attr.inode = inode_with_prefix(i->number, v->prefix);
    if (v->entrance != 0 && number_of_inode(i->number) >> ENTRANCE_SHIFT == 0)
        attr.inode |= ENTRANCE_FLAG | (uint64_t)v->entrance << ENTRANCE_SHIFT;
    attr.version = attr.data_version = v->as_of;
    attr.restores = (uint32_t)v->as_of;
    attr.atime_ns = attr.mtime_ns;
    return attr;
}

struct wire_attr attr_of_export(uint64_t root)
{
    return (struct wire_attr){.inode = root, .mode = S_IFDIR, .nlink = 2};
}

/* ---- cairn snapshot ls ---- */

static bool has_received(struct fs_view *v, unsigned lane)
{
    for (struct fs_snapshot s = {.number = UINT64_MAX}; fs_lane_older(v, lane, s.number, &s) == 0;)
        if (s.token == SNAPSHOT_RECEIVED)
            return true;
    return false;
}

int query_snapshot_list(struct query *q, const struct msg_snapshot_list *m)
{
    struct msg_snapshot_list_r r = {.is_sweeping = history_is_sweeping(q->view)};
    struct bytes dirs = {0}, snapshots = {0};
    struct fs_lane l;
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++) {
        if (fs_get_lane(q->view, lane, &l) != 0 ||
            (m->dir != 0 && export_of(l.dir) != export_of(m->dir)))
            continue;
        fs_lane_find_path(q->view, &l);
        struct rec_site site =
            has_received(q->view, lane) ? fs_site(q->view) : (struct rec_site){0};
        struct inode dir = {.number = 0};
        (void)inode_get(q->view, l.dir, &dir);
        put_rec_snapshot_dir(
            &dirs,
            &(struct rec_snapshot_dir){.dir = l.dir,
                                       .path = slice_str(l.path),
                                       .hourly = l.hourly,
                                       .daily = l.daily,
                                       .weekly = l.weekly,
                                       .monthly = l.monthly,
                                       .is_held = l.is_held,
                                       .received_hourly = site.hourly,
                                       .received_daily = site.daily,
                                       .received_weekly = site.weekly,
                                       .received_monthly = site.monthly,
                                       .primary_ns = site.role == SITE_PRIMARY ? site.role_ns : 0,
                                       .snap_mode = S_IFDIR | (SNAP_DIR_OPEN & ~dir.history.closed),
                                       .snap_gid = dir.history.closed_gid});
        r.dirs.count++;
    }
    for (struct fs_snapshot s = {0}; fs_next_snapshot(q->view, s.number, &s) == 0;) {
        if (m->dir != 0 && export_of(s.dir) != export_of(m->dir))
            continue;
        r.snapshots.count++;
        put_rec_snapshot_info(&snapshots,
                              &(struct rec_snapshot_info){
                                  .number = s.number,
                                  .dir = s.dir,
                                  .name = slice_str(s.name),
                                  .time_ns = s.time_ns,
                                  .prefix = s.prefix,
                                  .lane = s.lane,
                                  .is_scheduled = s.token == 0 || s.token == SNAPSHOT_RECEIVED,
                                  .held_bytes = s.held_bytes,
                                  .token = s.token});
    }
    r.dirs.raw = bytes_slice(&dirs);
    r.snapshots.raw = bytes_slice(&snapshots);
    encode_snapshot_list_r(q->out, &r);
    bytes_release(&dirs);
    bytes_release(&snapshots);
    return q->view->failure;
}

/* ---- cairn replicas set ---- */

void snapshots_tell_sharing(struct fs_view *v, const struct inode *i, struct msg_meta_usage_r *r)
{
    struct fs_lane l;
    struct fs_state s;
    struct slice key, value;
    uint64_t reads = 0;
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++) {
        if (fs_get_lane(v, lane, &l) != 0 || !(fs_counts_below(v, l.dir, i->number, &reads) ||
                                               (export_of(l.dir) == export_of(i->number) &&
                                                fs_counts_below(v, i->number, l.dir, &reads))))
            continue;
        for (uint64_t n = UINT64_MAX; (n = fs_lane_newest(v, lane, n - 1)) != 0;)
            r->snapshots++;
    }
    if (S_ISDIR(i->mode))
        r->has_clones = row_seek(v, key_of_table(TABLE_SHARED), 1, &key, &value) == 0;
    else if (S_ISREG(i->mode) && state_read(v, &s) == 0)
        r->has_clones = chunks_may_be_shared(v, &s.history, i);
}

/* ---- what a snapshot leaves out ---- */

enum { FIND_READS_MAX = 4096 }; /* for one reply, without its path */

/* No row lists the exports. The root of each is among the first inodes with its prefix. */
uint64_t fs_find_export(struct fs_view *v, uint64_t dir, uint64_t *at)
{
    uint64_t found = 0;
    struct inode i;
    *at = fs_next_inode(v, *at ? *at : inode_with_prefix(0, 1));
    for (uint64_t reads = 0; *at != 0 && found == 0 && reads < FIND_READS_MAX; reads++) {
        bool is_root = inode_get(v, *at, &i) == 0 && S_ISDIR(i.mode) && i.nlink > 0 &&
                       export_of(i.parent) != export_of(*at);
        if (is_root && fs_counts_below(v, i.parent, dir, &reads))
            found = *at;
        uint64_t last = is_root ? inode_with_prefix(UINT64_MAX, export_of(*at)) : *at;
        *at = last < UINT64_MAX ? fs_next_inode(v, last + 1) : 0;
    }
    return found;
}

int query_export_find(struct query *q, const struct msg_export_find *m)
{
    uint64_t at = m->from;
    struct fs_quota found = {.dir = fs_find_export(q->view, m->dir, &at)};
    if (found.dir != 0)
        (void)fs_quota_find_path(q->view, &found, &(unsigned){0});
    encode_export_find_r(q->out, &(struct msg_export_find_r){
                                     .path = slice_str(found.path), .next = at, .dir = found.dir});
    return q->view->failure;
}

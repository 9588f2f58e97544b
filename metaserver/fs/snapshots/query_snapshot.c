/* Answers snapshot_list, for `cairn snapshot ls`. The reply lists each directory that has snapshots
 * or a schedule, and then each snapshot. Such a directory has a *lane*, which is one of 64 rows. */
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* A request that names a directory asks only for the export of that directory. */
static bool is_asked_for(const struct msg_snapshot_list *m, uint64_t dir)
{
    return m->dir == 0 || export_of(dir) == export_of(m->dir);
}

/* True if a mirror has brought one of the lane's snapshots from another cluster. */
static bool has_received_snapshot(struct fs_view *v, unsigned lane)
{
    for (struct fs_snapshot s = {.number = UINT64_MAX}; fs_lane_older(v, lane, s.number, &s) == 0;)
        if (s.token == SNAPSHOT_RECEIVED)
            return true;
    return false;
}

static void put_directory(struct fs_view *v, unsigned lane, struct fs_lane *l, struct bytes *out)
{
    struct rec_site site = {0}; /* its retention applies only to received snapshots */
    struct inode dir = {.number = 0};
    fs_lane_find_path(v, l);
    if (has_received_snapshot(v, lane))
        site = fs_site(v);
    (void)inode_get(v, l->dir, &dir);
    struct rec_snapshot_dir row = {
        .dir = l->dir,
        .path = slice_str(l->path),
        .hourly = l->hourly,
        .daily = l->daily,
        .weekly = l->weekly,
        .monthly = l->monthly,
        .is_held = l->is_held,
        .received_hourly = site.hourly,
        .received_daily = site.daily,
        .received_weekly = site.weekly,
        .received_monthly = site.monthly,
        .primary_ns = site.role == SITE_PRIMARY ? site.role_ns : 0,
        .snap_mode = S_IFDIR | (SNAP_DIR_OPEN & ~dir.history.closed),
        .snap_gid = dir.history.closed_gid,
    };
    put_rec_snapshot_dir(out, &row);
}

static void put_snapshot(const struct fs_snapshot *s, struct bytes *out)
{
    struct rec_snapshot_info row = {
        .number = s->number,
        .dir = s->dir,
        .name = slice_str(s->name),
        .time_ns = s->time_ns,
        .prefix = s->prefix,
        .lane = s->lane,
        .is_scheduled = s->token == 0 || s->token == SNAPSHOT_RECEIVED,
        .held_bytes = s->held_bytes,
        .token = s->token,
    };
    put_rec_snapshot_info(out, &row);
}

int query_snapshot_list(struct query *q, const struct msg_snapshot_list *m)
{
    struct msg_snapshot_list_r r = {.is_sweeping = history_is_sweeping(q->view)};
    struct bytes dirs = {0}, snapshots = {0};
    struct fs_lane l;
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++) {
        if (fs_get_lane(q->view, lane, &l) != 0 || !is_asked_for(m, l.dir))
            continue;
        put_directory(q->view, lane, &l, &dirs);
        r.dirs.count++;
    }
    for (struct fs_snapshot s = {0}; fs_next_snapshot(q->view, s.number, &s) == 0;) {
        if (!is_asked_for(m, s.dir))
            continue;
        put_snapshot(&s, &snapshots);
        r.snapshots.count++;
    }
    r.dirs.raw = bytes_slice(&dirs);
    r.snapshots.raw = bytes_slice(&snapshots);
    encode_snapshot_list_r(q->out, &r);
    bytes_release(&dirs);
    bytes_release(&snapshots);
    return q->view->failure;
}

/* The commands that take and remove a snapshot, and set a schedule. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/chunks/unflushed.h"

#include "common/base/banned.h"

/* ---- lanes ---- */

struct lane_choice {
    struct inode dir;
    struct fs_lane row;
    unsigned lane;
};

/* Finds the directory's lane, or a free one. -ERR_NOT_SUPPORTED: exports have used up the inode
 * prefixes of snapshots. -ERR_NOT_EMPTY: the name SNAP_DIR is taken. -ERR_RANGE: all lanes are. */
static int lane_choose(struct op *o, uint64_t dir, struct lane_choice *ret)
{
    const struct fs_state *s = &o->fs->state;
    struct dentry d;
    if (s->export_next > PREFIX_SNAPSHOTS)
        return -ERR_NOT_SUPPORTED;
    int status = directory_get(o->view, dir, &ret->dir), lane = lane_of(o->view, dir);
    if (status != 0)
        return status;
    if (dentry_find(o->view, dir, slice_str(SNAP_DIR), &d) == 0)
        return -ERR_NOT_EMPTY;
    if (lane < 0 && s->history.lanes == UINT64_MAX)
        return -ERR_RANGE;
    ret->lane = (unsigned)(lane < 0 ? __builtin_ctzll(~s->history.lanes) : lane);
    (void)fs_get_lane(o->view, ret->lane, &ret->row);
    ret->row.dir = dir;
    return 0;
}

/* The leader later checks that the path still leads there. So it must do so now. */
static void lane_set_path(struct op *o, struct fs_lane *l, struct slice path)
{
    memset(l->path, 0, sizeof l->path);
    memcpy(l->path, path.data, path.size < QUOTA_PATH_MAX ? path.size : QUOTA_PATH_MAX);
    fs_lane_find_path(o->view, l);
}

/* A lane lasts while it has a snapshot or a schedule. No snapshot shows a stamp. */
static void lane_settle(struct op *o, struct lane_choice *c)
{
    uint64_t bit = UINT64_C(1) << c->lane, newest = fs_lane_newest(o->view, c->lane, UINT64_MAX);
    if (newest != 0 || lane_has_schedule(&c->row)) {
        o->fs->state.history.lanes |= bit;
        cover_add(&c->dir.history.stamp, (struct cover){bit, newest, 0});
        lane_put(o->fs, c->lane, &c->row);
    } else {
        o->fs->state.history.lanes &= ~bit;
        c->dir.history.stamp.lanes &= ~bit;
        row_remove(o->fs, key_of_u64(TABLE_LANES, c->lane));
    }
    inode_put_unsaved(o->fs, &c->dir);
}

int op_snapshot_schedule(struct op *o, const struct msg_snapshot_schedule *m)
{
    struct lane_choice c;
    if (retention_total(RETENTION_OF(*m)) > SCHEDULE_KEPT_MAX)
        return -ERR_INVALID;
    int status = lane_choose(o, m->dir, &c);
    if (status || o->check_only)
        return status;
    c.row.hourly = m->hourly;
    c.row.daily = m->daily;
    c.row.weekly = m->weekly;
    c.row.monthly = m->monthly;
    lane_set_path(o, &c.row, m->path);
    lane_settle(o, &c);
    return reply_done(o);
}

int op_snapshot_hold(struct op *o, const struct msg_snapshot_hold *m)
{
    struct fs_lane l;
    int lane = lane_of(o->view, m->dir);
    int status = lane < 0 ? -ERR_NO_ENTRY : fs_get_lane(o->view, (unsigned)lane, &l);
    if (status || o->check_only)
        return status;
    l.is_held = m->is_held != 0;
    lane_put(o->fs, (unsigned)lane, &l);
    return reply_done(o);
}

/* ---- prefixes (F18) ---- */

/* Prefixes go round. Mounts drop their caches after each stride, and a freed prefix rests for two.
 */
enum { PREFIX_COUNT = PREFIX_SNAP_DIRS - PREFIX_SNAPSHOTS, STRIDE = 1024, REST = 2 * STRIDE };

static void prefix_put(struct fs *fs, uint16_t prefix, uint64_t number)
{
    uint8_t row[sizeof number];
    store_u64(row, number);
    row_put(fs, key_of_u64(TABLE_PREFIXES, prefix), slice_of(row, sizeof row));
}

static uint16_t prefix_take(struct op *o)
{
    for (;;) {
        uint64_t count = o->fs->state.history.prefixes++;
        uint16_t prefix = (uint16_t)(PREFIX_SNAPSHOTS + count % PREFIX_COUNT);
        struct fs_snapshot user;
        struct slice value;
        if (count % STRIDE == 0 && count + REST >= PREFIX_COUNT)
            o->result->reuses_prefixes = true;
        if (row_get(o->view, key_of_u64(TABLE_PREFIXES, prefix), &value) != 0) {
            prefix_put(o->fs, prefix, o->index);
            return prefix;
        }
        if (snapshot_by_prefix(o->view, prefix, &user) == -ERR_NO_ENTRY)
            row_remove(o->fs, key_of_u64(TABLE_PREFIXES, prefix));
    }
}

static void prefix_free(struct fs *fs, uint16_t prefix)
{
    unsigned next = (unsigned)(fs->state.history.prefixes % PREFIX_COUNT);
    if ((PREFIX_COUNT - next + prefix - PREFIX_SNAPSHOTS) % PREFIX_COUNT < REST)
        prefix_put(fs, prefix, 0);
    else
        row_remove(fs, key_of_u64(TABLE_PREFIXES, prefix));
}

/* ---- snapshots ---- */

static void take(struct op *o, const struct msg_snapshot_take *m, struct lane_choice *c)
{
    struct history_state *h = &o->fs->state.history;
    struct fs_snapshot s = {.number = o->index,
                            .dir = m->dir,
                            .token = m->token,
                            .time_ns = o->now_ns,
                            .prefix = prefix_take(o),
                            .lane = (uint8_t)c->lane};
    memcpy(s.name, m->name.data, m->name.size);
    snapshot_put(o->fs, &s);
    row_put(o->fs, key_of_pair(TABLE_ORDER, s.lane, ~s.number), slice_of(NULL, 0));
    if (!lane_has_schedule(&c->row))
        lane_set_path(o, &c->row, m->path);
    c->row.changed_ns = o->now_ns;
    lane_settle(o, c);
    h->snapshot_count++;
    h->is_guarded = true;
    h->epoch = o->result->snapshot_epoch = s.number;
}

int op_snapshot_take(struct op *o, const struct msg_snapshot_take *m)
{
    struct lane_choice c;
    struct fs_snapshot same;
    int status = m->name.size > SNAPSHOT_NAME_MAX ? -ERR_NAME_TOO_LONG : name_check(m->name);
    if (status == 0)
        status = lane_choose(o, m->dir, &c);
    if (status != 0)
        return status;
    if (snapshot_by_name(o->view, c.lane, m->name, &same) == 0)
        return same.token == m->token ? reply_done(o) : -ERR_EXISTS;
    if (m->token == 0 && !lane_has_schedule(&c.row))
        return -ERR_NO_ENTRY; /* the schedule has ended during the pause */
    if (o->fs->state.history.snapshot_count >= SNAPSHOTS_MAX)
        return -ERR_RANGE;
    if (!m->is_paused || session_is_newer(o, m->session_last, (struct fs_scope){.dir = m->dir}))
        return -ERR_BUSY;
    if (!o->check_only)
        take(o, m, &c);
    return reply_done(o);
}

static int remove_one(struct op *o, const struct fs_snapshot *s)
{
    struct lane_choice c = {.lane = s->lane};
    if (fs_get_lane(o->view, s->lane, &c.row) != 0 || inode_get(o->view, s->dir, &c.dir) != 0)
        return -ERR_CORRUPT;
    row_remove(o->fs, key_of_u64(TABLE_SNAPSHOTS, s->number));
    row_remove(o->fs, key_of_pair(TABLE_ORDER, s->lane, ~s->number));
    prefix_free(o->fs, s->prefix);
    o->fs->state.history.snapshot_count--;
    c.row.changed_ns = o->now_ns;
    lane_settle(o, &c);
    history_begin_sweep(o->fs);
    return 0;
}

int op_snapshot_remove(struct op *o, const struct msg_snapshot_remove *m)
{
    struct fs_snapshot s;
    int status = snapshot_get(o->view, m->number, &s) != 0 || o->check_only ? 0 : remove_one(o, &s);
    return status ? status : reply_done(o);
}

bool snapshot_is_unflushed(const struct fs *fs, uint64_t number)
{
    return fs_unflushed_snapshot(fs) != 0 && number > fs->state.history.flushed;
}

void snapshots_remove_unflushed(struct op *o, const struct inode *file, uint64_t after)
{
    uint64_t lanes = file ? cover_of(o->view, &o->fs->state.history, file).lanes : UINT64_MAX;
    struct fs_snapshot s = {.number = o->fs->state.history.flushed};
    while (fs_unflushed_snapshot(o->fs) != 0 && fs_next_snapshot(o->view, s.number, &s) == 0)
        if (s.number > after && (lanes >> s.lane & 1) &&
            (!file || export_of(s.dir) == export_of(file->number)))
            o->result->snapshots_lost += remove_one(o, &s) == 0;
}

/* Reads and writes the rows of snapshots and lanes (snapshots.h). A snapshot's number is the log
 * index at which it was taken. Four tables lead to it:
 *
 *   SNAPSHOTS  number -> the snapshot
 *   LANES      lane -> its directory and schedule
 *   ORDER      (lane, ~number) -> nothing. The complement sorts a lane's newest snapshot first
 *   PREFIXES   prefix -> number. The prefix begins the numbers of the inodes in the snapshot
 *
 * No snapshot has the number 0, so a search that yields 0 ends with -ERR_NO_ENTRY. */
#include "metaserver/fs/snapshots/snapshots.h"

#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* The rest of the row, or all up to a zero byte, into an array that is all zero. */
static bool get_text(struct wire_in *in, char *text, size_t capacity)
{
    size_t size = strnlen((const char *)in->at, (size_t)(in->end - in->at));
    if (size < capacity)
        memcpy(text, in->at, size);
    in->at += size;
    return size < capacity;
}

static void put_row(struct fs *fs, struct row_key key, struct bytes *take_row)
{
    row_put(fs, key, bytes_slice(take_row));
    bytes_release(take_row);
}

/* ---- lanes ---- */

int fs_get_lane(struct fs_view *v, unsigned lane, struct fs_lane *ret)
{
    struct slice value;
    int status = row_get(v, key_of_u64(TABLE_LANES, lane), &value);
    *ret = (struct fs_lane){0};
    if (status != 0)
        return status;
    struct wire_in in = wire_in_of(value);
    bool is_sane = get_u64(&in, &ret->dir) && get_u16(&in, &ret->hourly) &&
                   get_u16(&in, &ret->daily) && get_u16(&in, &ret->weekly) &&
                   get_text(&in, ret->path, sizeof ret->path);
    /* A row of level 3 ends with the path. In later rows, a zero byte and more fields follow. */
    if (is_sane && get_u8(&in, &(uint8_t){0}))
        is_sane = get_u16(&in, &ret->monthly) && get_u8(&in, &ret->is_held) &&
                  get_i64(&in, &ret->changed_ns);
    return is_sane ? 0 : view_fail(v, -ERR_CORRUPT);
}

void lane_put(struct fs *fs, unsigned lane, const struct fs_lane *l)
{
    struct bytes row = {0};
    put_u64(&row, l->dir);
    put_u16(&row, l->hourly);
    put_u16(&row, l->daily);
    put_u16(&row, l->weekly);
    bytes_append(&row, l->path, strlen(l->path));
    put_u8(&row, 0);
    put_u16(&row, l->monthly);
    put_u8(&row, l->is_held);
    put_i64(&row, l->changed_ns);
    put_row(fs, key_of_u64(TABLE_LANES, lane), &row);
}

/* The directory's own lane is among the lanes of its stamp. The stamp may also have lanes of former
 * ancestors, so each candidate's row is checked. */
int lane_of(struct fs_view *v, uint64_t dir)
{
    struct inode i;
    struct fs_lane l;
    uint64_t lanes = inode_get(v, dir, &i) == 0 ? i.history.stamp.lanes : 0;
    for (; lanes != 0; lanes &= lanes - 1)
        if (fs_get_lane(v, (unsigned)__builtin_ctzll(lanes), &l) == 0 && l.dir == dir)
            return __builtin_ctzll(lanes);
    return -1;
}

unsigned fs_lane_for(struct fs_view *v, uint64_t dir)
{
    struct fs_lane l;
    int own = lane_of(v, dir);
    unsigned lane = 0;
    while (own < 0 && lane < SNAPSHOT_LANES - 1 && fs_get_lane(v, lane, &l) == 0)
        lane++;
    return own < 0 ? lane : (unsigned)own;
}

/* The search for the path of a quota works for any directory, so the lane poses as a quota. */
void fs_lane_find_path(struct fs_view *v, struct fs_lane *l)
{
    struct fs_quota q = {.dir = l->dir};
    unsigned reads = 0;
    memcpy(q.path, l->path, sizeof q.path);
    (void)fs_quota_find_path(v, &q, &reads);
    memcpy(l->path, q.path, sizeof q.path);
}

bool fs_lane_has_moved(struct fs_view *v, const struct fs_lane *l)
{
    return fs_path_is_stale(v, l->path, l->dir);
}

uint64_t fs_lane_newest(struct fs_view *v, unsigned lane, uint64_t number)
{
    struct slice key, value;
    int status = row_seek_of(v, TABLE_ORDER, lane, ~number, &key, &value);
    return status == 0 ? ~key_u64(key, 9) : 0;
}

int fs_lane_older(struct fs_view *v, unsigned lane, uint64_t number, struct fs_snapshot *ret)
{
    return snapshot_get(v, fs_lane_newest(v, lane, number - 1), ret);
}

/* ---- snapshots ---- */

int snapshot_get(struct fs_view *v, uint64_t number, struct fs_snapshot *ret)
{
    struct slice value;
    int status = row_get(v, key_of_u64(TABLE_SNAPSHOTS, number), &value);
    *ret = (struct fs_snapshot){.number = number};
    if (status != 0)
        return status;
    struct wire_in in = wire_in_of(value);
    bool is_sane = get_u64(&in, &ret->dir) && get_u64(&in, &ret->token) &&
                   get_u64(&in, &ret->held_bytes) && get_i64(&in, &ret->time_ns) &&
                   get_u16(&in, &ret->prefix) && get_u8(&in, &ret->lane) &&
                   ret->lane < SNAPSHOT_LANES && get_text(&in, ret->name, sizeof ret->name);
    if (is_sane &&
        get_u8(&in, &(uint8_t){0})) /* from level 8 on, a zero byte and a flag may follow */
        is_sane = get_u8(&in, &ret->is_flushed_alone);
    return is_sane && number != 0 ? 0 : view_fail(v, -ERR_CORRUPT);
}

void snapshot_put(struct fs *fs, const struct fs_snapshot *s)
{
    struct bytes row = {0};
    put_u64(&row, s->dir);
    put_u64(&row, s->token);
    put_u64(&row, s->held_bytes);
    put_i64(&row, s->time_ns);
    put_u16(&row, s->prefix);
    put_u8(&row, s->lane);
    bytes_append(&row, s->name, strlen(s->name));
    if (s->is_flushed_alone) {
        put_u8(&row, 0);
        put_u8(&row, s->is_flushed_alone);
    }
    put_row(fs, key_of_u64(TABLE_SNAPSHOTS, s->number), &row);
}

int fs_next_snapshot(struct fs_view *v, uint64_t after, struct fs_snapshot *ret)
{
    struct slice key, value;
    int status = row_seek(v, key_of_u64(TABLE_SNAPSHOTS, after + 1), 1, &key, &value);
    return status ? status : snapshot_get(v, key_u64(key, 1), ret);
}

int snapshot_by_name(struct fs_view *v, unsigned lane, struct slice name, struct fs_snapshot *ret)
{
    int status = fs_lane_older(v, lane, UINT64_MAX, ret);
    while (status == 0 && !slice_equal(name, slice_str(ret->name)))
        status = fs_lane_older(v, lane, ret->number, ret);
    return status;
}

int snapshot_by_prefix(struct fs_view *v, uint16_t prefix, struct fs_snapshot *ret)
{
    struct slice value;
    int status = row_get(v, key_of_u64(TABLE_PREFIXES, prefix), &value);
    if (status == 0 && value.size != sizeof(uint64_t))
        status = -ERR_CORRUPT;
    return status ? status : snapshot_get(v, load_u64(value.data), ret);
}

bool fs_snapshot_is_gone(struct fs_view *v, uint64_t inode)
{
    struct fs_snapshot s;
    return inode_is_snapped(inode) && snapshot_by_prefix(v, export_of(inode), &s) != 0;
}

void snapshot_count_held(struct fs *fs, uint64_t number, int64_t bytes)
{
    struct fs_snapshot s;
    fs->state.history.held_bytes += (uint64_t)bytes;
    if (bytes == 0 || snapshot_get(&fs->writer, number, &s) != 0)
        return;
    s.held_bytes += (uint64_t)bytes;
    snapshot_put(fs, &s);
}

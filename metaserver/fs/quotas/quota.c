/* Quotas: their rows, the check of a change against them, and the command that sets them. */
#include "metaserver/fs/state.h"
#include "metaserver/fs/snapshots/snapshots.h"

#include "common/base/banned.h"

enum { QUOTA_FIXED_SIZE = 32 };

/* ---- rows ---- */

int quota_unpack(struct slice value, struct quota_row *ret)
{
    const uint8_t *p = value.data;
    if (value.size < QUOTA_FIXED_SIZE || value.size > QUOTA_FIXED_SIZE + QUOTA_PATH_MAX)
        return -ERR_CORRUPT;
    *ret = (struct quota_row){.limit = {load_u64(p), load_u64(p + 8)},
                              .reserved = {load_u64(p + 16), load_u64(p + 24)}};
    memcpy(ret->path, p + QUOTA_FIXED_SIZE, value.size - QUOTA_FIXED_SIZE);
    return 0;
}

struct quota_row quota_get(struct fs_view *v, uint64_t quota)
{
    struct quota_row row = {.path = ""};
    struct slice value;
    if (row_get(v, key_of_u64(TABLE_QUOTAS, quota), &value) == 0)
        view_fail(v, quota_unpack(value, &row));
    return row;
}

static void put_in(struct fs *fs, struct row_key key, const struct quota_row *row)
{
    uint8_t b[QUOTA_FIXED_SIZE + QUOTA_PATH_MAX];
    size_t size = strlen(row->path);
    store_u64(b, row->limit.bytes);
    store_u64(b + 8, row->limit.files);
    store_u64(b + 16, row->reserved.bytes);
    store_u64(b + 24, row->reserved.files);
    memcpy(b + QUOTA_FIXED_SIZE, row->path, size);
    row_put(fs, key, slice_of(b, QUOTA_FIXED_SIZE + size));
}

void quota_put(struct fs *fs, uint64_t quota, const struct quota_row *row)
{
    put_in(fs, key_of_u64(TABLE_QUOTAS, quota), row);
}

static struct sums_state state_of(struct fs_view *v)
{
    struct sums_state state;
    view_fail(v, sums_state_get(v, &state));
    return state;
}

/* ---- which quota ---- */

static uint64_t nearest(struct fs_view *v, uint64_t dir)
{
    for (struct sums s; dir != 0 && !(s = sums_get(v, dir)).has_quota;)
        dir = s.parent;
    return dir;
}

uint64_t quota_at(struct fs_view *v, uint64_t dir)
{
    return state_of(v).quota_count == 0 ? 0 : nearest(v, dir);
}

uint64_t quota_above(struct fs_view *v, uint64_t quota)
{
    return nearest(v, sums_get(v, quota).parent);
}

uint64_t quota_to_pay(struct op *o, uint64_t dir)
{
    uint64_t at = dir;
    if (state_of(o->view).quota_count == 0)
        return 0;
    for (struct sums s; at != 0 && at != o->paid_dir && !(s = sums_get(o->view, at)).has_quota;)
        at = s.parent;
    o->paid_quota = at != 0 && at == o->paid_dir ? o->paid_quota : at;
    o->paid_dir = dir;
    return o->paid_quota;
}

static uint64_t dir_of(const struct inode *i)
{
    return S_ISDIR(i->mode) ? i->number : i->counted_in;
}

struct wire_attr quota_attr(struct fs_view *v, const struct inode *i)
{
    struct wire_attr attr = view_attr(v, i);
    struct sums_state state = state_of(v);
    attr.quota_epoch = state.quota_epoch;
    attr.quota = state.quota_count == 0 || inode_is_snapped(attr.inode) ? 0 : nearest(v, dir_of(i));
    return attr;
}

uint64_t fs_quota_of(struct fs_view *v, uint64_t inode)
{
    struct inode i;
    return inode_get(v, inode, &i) == 0 ? quota_at(v, dir_of(&i)) : 0;
}

bool fs_counts_below(struct fs_view *v, uint64_t inode, uint64_t dir, uint64_t *reads)
{
    struct inode i;
    uint64_t at = inode_get(v, inode, &i) == 0 ? dir_of(&i) : 0;
    for (++*reads; at != 0 && at != dir; ++*reads)
        at = sums_get(v, at).parent;
    return at != 0;
}

uint64_t fs_quota_epoch(struct fs_view *v)
{
    return state_of(v).quota_epoch;
}

int quota_check_border(struct fs_view *v, uint64_t dir, uint64_t other)
{
    return dir == other || quota_at(v, dir) == quota_at(v, other) ? 0 : -ERR_CROSS_DEVICE;
}

/* ---- does it fit? ---- */

static struct quota_amount named_in(struct totals t)
{
    return (struct quota_amount){totals_bytes(t), t.files + t.dirs};
}

static struct quota_amount with_orphans(struct quota_amount a, struct totals t)
{
    struct totals sum = {.bytes = (unsigned __int128)a.bytes + t.orphans.bytes};
    return (struct quota_amount){totals_bytes(sum), a.files + t.orphans.files};
}

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* Of one kind of limit. Lowers *left to what this quota leaves after `need`. */
static int judge_one(uint64_t limit, uint64_t used, uint64_t reserved, uint64_t need,
                     uint64_t *left)
{
    uint64_t unused = less(limit, used), unreserved = less(unused, reserved);
    if (limit == 0)
        return 0;
    if (less(unreserved, need) < *left)
        *left = less(unreserved, need);
    return need > unused ? -ERR_QUOTA : need > unreserved ? -ERR_QUOTA_HELD : 0;
}

int quota_judge(struct op *o, uint64_t quota, struct quota_amount need,
                struct quota_amount *ret_left)
{
    struct quota_amount left = {UINT64_MAX, UINT64_MAX};
    uint64_t held = 0;
    sums_flush(o);
    for (; quota != 0; quota = quota_above(o->view, quota)) {
        struct quota_row q = quota_get(o->view, quota);
        struct totals total = sums_get(o->view, quota).total;
        struct quota_amount used = named_in(total);
        /* The leader hears of a close a moment later. So a call waits for orphans as for credit. */
        q.reserved = with_orphans(q.reserved, total);
        int bytes = judge_one(q.limit.bytes, used.bytes, q.reserved.bytes, need.bytes, &left.bytes);
        int files = judge_one(q.limit.files, used.files, q.reserved.files, need.files, &left.files);
        if (bytes == -ERR_QUOTA || files == -ERR_QUOTA)
            return -ERR_QUOTA;
        if (bytes != 0 || files != 0)
            held = quota; /* the outermost one has the credit of all */
    }
    o->result->held_quota = held;
    *ret_left = left;
    return held != 0 ? -ERR_QUOTA_HELD : 0;
}

int quota_admit(struct op *o, uint64_t dir, struct quota_amount need)
{
    struct quota_amount left;
    if (o->block != 0) {
        credit_pay(o, dir, need);
        return 0;
    }
    uint64_t quota = quota_at(o->view, dir);
    return quota != 0 ? quota_judge(o, quota, need, &left) : 0;
}

int quota_admit_name(struct op *o, const struct inode *i, uint64_t dir)
{
    if (i->nlink > 0)
        return quota_check_border(o->view, i->counted_in, dir);
    if (sums_is_charged(o->view, i) && quota_check_border(o->view, i->counted_in, dir) == 0)
        return 0;
    return quota_admit(o, dir, (struct quota_amount){totals_bytes(totals_of_file(i)), 1});
}

/* ---- set and remove ---- */

/* NULL removes it. */
static void set(struct op *o, uint64_t dir, const struct quota_row *row)
{
    struct sums_state state = state_of(o->view);
    struct sums s = sums_get(o->view, dir);
    if (row) {
        quota_put(o->fs, dir, row);
    } else {
        credits_end_of_quota(o, dir);
        row_remove(o->fs, key_of_u64(TABLE_QUOTAS, dir));
    }
    state.quota_count += (uint32_t)((row != NULL) - s.has_quota);
    s.has_quota = row != NULL;
    sums_put(o->fs, dir, &s);
    sums_state_put(o->fs, &state);
}

void quota_dir_removed(struct op *o, uint64_t dir)
{
    if (!sums_get(o->view, dir).has_quota)
        return;
    struct quota_row row = quota_get(o->view, dir);
    row.reserved = (struct quota_amount){0};
    set(o, dir, NULL);
    put_in(o->fs, key_of_u64(TABLE_TRASHED_QUOTAS, dir), &row);
}

/* No client knows an inode below it, so this needs no pause. */
void quota_dir_restored(struct op *o, uint64_t dir, uint64_t heir)
{
    struct quota_row row = {.path = ""};
    struct slice value;
    if (row_get(o->view, key_of_u64(TABLE_TRASHED_QUOTAS, dir), &value) != 0 ||
        view_fail(o->view, quota_unpack(value, &row)) != 0)
        return;
    row_remove(o->fs, key_of_u64(TABLE_TRASHED_QUOTAS, dir));
    set(o, heir, &row);
}

void quota_dir_freed(struct op *o, uint64_t dir)
{
    struct slice value;
    if (row_get(o->view, key_of_u64(TABLE_TRASHED_QUOTAS, dir), &value) == 0)
        row_remove(o->fs, key_of_u64(TABLE_TRASHED_QUOTAS, dir));
}

static bool is_lower(uint64_t limit, uint64_t old)
{
    return limit != 0 && (old == 0 || limit < old);
}

/* Without a pause, clients go on with the credit and the quotas of inodes that they know. That is
 * right when a limit rises, and when a quota goes that has none around it. */
static bool needs_pause(struct fs_view *v, uint64_t dir, struct quota_amount limit,
                        struct quota_amount old)
{
    if (limit.bytes == 0 && limit.files == 0)
        return (old.bytes != 0 || old.files != 0) && quota_above(v, dir) != 0;
    return is_lower(limit.bytes, old.bytes) || is_lower(limit.files, old.files);
}

/* No client has anything left to pay below the directory. Each forgets all its credit when it hears
 * the epoch, and then returns that of other quotas. */
static void begin_epoch(struct op *o, uint64_t dir)
{
    struct sums_state state = state_of(o->view);
    credits_end_below(o, dir);
    state.quota_epoch = o->result->quota_epoch = o->index;
    sums_state_put(o->fs, &state);
}

int op_quota_change(struct op *o, const struct msg_quota_change *m)
{
    struct inode dir;
    int status = directory_get(o->view, m->dir, &dir);
    if (status != 0)
        return status;
    if (m->path.size > QUOTA_PATH_MAX)
        return -ERR_NAME_TOO_LONG;
    struct quota_amount old = quota_get(o->view, m->dir).limit;
    struct quota_amount limit = {m->bytes == QUOTA_UNCHANGED ? old.bytes : m->bytes,
                                 m->files == QUOTA_UNCHANGED ? old.files : m->files};
    bool has_limit = limit.bytes != 0 || limit.files != 0;
    if (has_limit && !sums_get(o->view, m->dir).has_quota &&
        state_of(o->view).quota_count >= FS_QUOTAS_MAX)
        return -ERR_RANGE;
    bool pauses = needs_pause(o->view, m->dir, limit, old);
    if (pauses &&
        (!m->is_paused || session_is_newer(o, m->session_last, (struct fs_scope){m->dir, true})))
        return -ERR_BUSY;
    if (o->check_only)
        return 0;
    if (pauses)
        begin_epoch(o, m->dir);
    struct quota_row row = {.limit = limit, .reserved = quota_get(o->view, m->dir).reserved};
    memcpy(row.path, m->path.data, m->path.size);
    set(o, m->dir, has_limit ? &row : NULL);
    return reply_done(o);
}

/* ---- for the leader ---- */

static struct fs_quota describe(struct fs_view *v, uint64_t quota)
{
    struct quota_row row = quota_get(v, quota);
    struct totals t = sums_get(v, quota).total;
    struct fs_quota q = {.dir = quota, .limit = row.limit, .used = with_orphans(named_in(t), t)};
    memcpy(q.path, row.path, sizeof q.path);
    return q;
}

int fs_next_quota(struct fs_view *v, uint64_t after, struct fs_quota *ret)
{
    struct slice key, value;
    if (after == UINT64_MAX)
        return -ERR_NO_ENTRY;
    int status = row_seek(v, key_of_u64(TABLE_QUOTAS, after + 1), 1, &key, &value);
    if (status == 0)
        *ret = describe(v, key_u64(key, 1));
    return status ? status : v->failure;
}

/* The quota that leaves least gives the figures. */
static void narrow(uint64_t limit, uint64_t used, uint64_t *least, uint64_t *ret_used)
{
    if (limit != 0 && less(limit, used) < *least) {
        *least = less(limit, used);
        *ret_used = used;
    }
}

void fs_quota_statfs(struct fs_view *v, uint64_t inode, struct msg_meta_statfs_r *r)
{
    struct quota_amount left = {UINT64_MAX, UINT64_MAX}, used = {0};
    for (uint64_t quota = fs_quota_of(v, inode); quota != 0; quota = quota_above(v, quota)) {
        struct fs_quota q = describe(v, quota);
        narrow(q.limit.bytes, q.used.bytes, &left.bytes, &used.bytes);
        narrow(q.limit.files, q.used.files, &left.files, &used.files);
    }
    if (left.bytes != UINT64_MAX) {
        r->bytes_free = left.bytes < r->bytes_free ? left.bytes : r->bytes_free;
        r->bytes_total = used.bytes + r->bytes_free;
    }
    if (left.files != UINT64_MAX) {
        r->files_free = left.files < r->files_free ? left.files : r->files_free;
        r->file_count = used.files;
    }
}

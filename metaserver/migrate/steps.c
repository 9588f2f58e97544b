/* The table of migration steps, which convert the rows of each earlier level.
 *
 * First the COUNTERS row gets its present form and level, so that the state opens. Then each step
 * above the old level runs, in the order of the table. A level needs no step for a row whose old
 * form the state machine reads, or which it fills in the background. */
#include "metaserver/migrate/migrate.h"

#include "common/base/check.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/migrate/replay.h"

#include "common/base/banned.h"

/* What a step returns if it wants to be called again, in a new transaction. */
constexpr int STEP_CONTINUES = 1;
constexpr unsigned BATCH_NAMES = 20000; /* bounds the dirty pages of one transaction */

/* ---- the steps ---- */

/* Adds the name at the cursor to the sums, and advances the cursor. -ERR_NO_ENTRY at the end. */
static int count_name(struct op *o, struct sums_state *cursor)
{
    struct slice key, value;
    struct dentry name;
    struct inode i;
    struct row_key from = key_of_pair(TABLE_NAMES, cursor->next_dir, cursor->next_cookie);
    int status = row_seek(o->view, from, 1, &key, &value);
    if (status == 0)
        status = dentry_unpack(key, value, &name);
    if (status != 0)
        return status;
    cursor->next_dir = key_u64(key, 1);
    cursor->next_cookie = name.cookie + 1;
    if (inode_get(o->view, name.inode, &i) != 0)
        return -ERR_CORRUPT;
    sums_name_added(o, &i, cursor->next_dir);
    if (!S_ISDIR(i.mode))
        inode_put(o->fs, &i);
    return 0;
}

/* Level 1 has no sums. Levels 2 and 3 have counted them in the background, up to the cursor. */
static int count_sums(struct op *o)
{
    struct sums_state cursor;
    int status = sums_state_get(o->view, &cursor);
    if (status != 0 || cursor.next_dir == SUMS_COMPLETE)
        return status;
    for (unsigned n = 0; status == 0 && n < BATCH_NAMES; n++)
        status = count_name(o, &cursor);
    if (status == -ERR_NO_ENTRY)
        cursor.next_dir = SUMS_COMPLETE;
    else if (status != 0)
        return status;
    sums_state_put(o->fs, &cursor);
    return STEP_CONTINUES;
}

/* Otherwise the next power cut would remove all older snapshots. */
static int call_snapshots_flushed(struct op *o)
{
    o->fs->state.history.flushed = o->fs->state.history.epoch;
    return 0;
}

static int list_saved_rows(struct op *o)
{
    history_make_lists(o->fs);
    return 0;
}

bool migration_is_received(struct fs_view *v, uint64_t dir)
{
    struct rec_mirror_tree tree;
    enum site_role role = fs_site(v).role;
    return role != SITE_PRIMARY && role != SITE_RELEASED && mirror_tree_get(v, dir, &tree);
}

/* A standby of level 7 keeps what it receives by a schedule that equals the site's retention. */
static int mark_received_snapshots(struct op *o)
{
    struct rec_site site = fs_site(o->view);
    struct retention of_site = RETENTION_OF(site);
    struct fs_lane lane;
    for (struct fs_snapshot s = {}; fs_next_snapshot(o->view, s.number, &s) == 0;) {
        if (s.token != 0 || !migration_is_received(o->view, s.dir) ||
            fs_get_lane(o->view, s.lane, &lane) != 0)
            continue;
        s.token = SNAPSHOT_RECEIVED;
        snapshot_put(o->fs, &s);
        if (memcmp(&RETENTION_OF(lane), &of_site, sizeof of_site) == 0) {
            lane.hourly = lane.daily = lane.weekly = lane.monthly = 0;
            lane_put(o->fs, s.lane, &lane);
        }
    }
    return 0;
}

static int count_volume_keys(struct op *o)
{
    struct fs_client c;
    int status = fs_next_client(o->view, nullptr, &c);
    for (; status == 0; status = fs_next_client(o->view, &c.id, &c))
        if (c.rights & CLIENT_VOLUMES)
            export_usage_add(o->fs, (struct export_change){export_of(c.root), {.volume_keys = 1}});
    return status == -ERR_NO_ENTRY ? 0 : status;
}

/* ---- the table ---- */

/* A step runs for each state below its level. It adds `counters_size` bytes of zeros to the
 * COUNTERS row, behind those of the steps before it, and then calls `convert`, which may be
 * nullptr. */
static const struct step {
    uint16_t level;
    const char *name;
    size_t counters_size;
    int (*convert)(struct op *o);
} steps[] = {
    {2, "count the trash", 48, nullptr},
    {3, "count snapshots, and keep the client level", 46, nullptr},
    {4, "finish the sums of directories", 0, count_sums},
    {4, "call all snapshots flushed", 9, call_snapshots_flushed},
    {7, "begin the count of owners, and the audit log", 8 * CLASS_COUNT + 44, nullptr},
    {8, "list the saved rows by snapshot", 0, list_saved_rows},
    {8, "mark the snapshots that a standby has received", 0, mark_received_snapshots},
    {8, "count the keys for volumes", 0, count_volume_keys},
};
static const struct step *const steps_end = steps + sizeof steps / sizeof *steps;

/* ---- the COUNTERS row ---- */

/* Places in the row, as state_write fills it. The fields of the steps follow those of level 1. */
constexpr size_t LEVEL_AT = 2;
constexpr size_t STEPS_AT = 153 + 16 * FS_HASHES_KEPT + 24 * COPIES_MAX;
constexpr size_t CLIENT_LEVEL_AT = STEPS_AT + 48;

/* Appends the present form of the row to `out`, and notes its old levels in `g`. */
static int convert_counters(struct slice row, struct migration *g, struct bytes *out)
{
    size_t present = STEPS_AT, missing = 0;
    g->level = load_u16(row.data + LEVEL_AT);
    for (const struct step *s = steps; s < steps_end; s++)
        *(s->level <= g->level ? &present : &missing) += s->counters_size;
    if (row.size < present)
        return -ERR_CORRUPT;
    bytes_append(out, row.data, present);
    for (size_t i = 0; i < missing; i++)
        put_u8(out, 0);
    bytes_append(out, row.data + present, row.size - present);
    g->client_level = load_u16(out->data + CLIENT_LEVEL_AT);
    store_u16(out->data + LEVEL_AT, this_program.level_min);
    store_u16(out->data + CLIENT_LEVEL_AT, (uint16_t)level_for_clients(this_program.level_min));
    return 0;
}

static int rewrite_counters(struct kv *kv, struct migration *g)
{
    struct row_key key = key_of_table(TABLE_COUNTERS);
    struct kv_view *writer;
    struct slice row;
    struct bytes converted = {};
    int status = kv->ops->begin(kv, &writer);
    if (status != 0)
        return status;
    status = kv->ops->get(writer, key_slice(&key), &row);
    if (status == 0)
        status = convert_counters(row, g, &converted);
    if (status == 0)
        status = kv->ops->put(kv, key_slice(&key), bytes_slice(&converted));
    bytes_release(&converted);
    if (status == 0)
        return kv->ops->commit(kv);
    kv->ops->abort(kv);
    return status;
}

/* ---- all of it ---- */

static int run_step(struct fs *fs, const struct step *step)
{
    for (int outcome = STEP_CONTINUES; outcome == STEP_CONTINUES;) {
        struct fs_result result = {};
        struct op o = {.fs = fs,
                       .view = &fs->writer,
                       .index = fs->state.applied_index,
                       .result = &result,
                       .reply = &fs->reply};
        int status = fs_begin_batch(fs);
        if (status != 0)
            return status;
        outcome = step->convert(&o);
        status = fs_commit_batch(fs);
        if (status != 0 || outcome < 0)
            return status != 0 ? status : outcome;
    }
    return 0;
}

int migration_begin(struct kv *take_kv, struct migration *ret)
{
    struct migration g = {};
    bool is_outdated = fs_is_outdated(take_kv);
    int status = is_outdated ? rewrite_counters(take_kv, &g) : 0;
    if (status == 0)
        status = fs_open(take_kv, &g.fs);
    if (status != 0) {
        take_kv->ops->destroy(take_kv);
        return status;
    }
    if (!is_outdated) {
        g.level = fs_level(g.fs);
        g.client_level = fs_client_level(g.fs);
    }
    for (const struct step *s = steps; status == 0 && is_outdated && s < steps_end; s++)
        if (s->level > g.level && s->convert)
            status = run_step(g.fs, s);
    if (status == 0)
        *ret = g;
    else
        fs_close(g.fs);
    return status;
}

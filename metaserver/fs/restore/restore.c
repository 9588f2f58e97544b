/* The state of a backup becomes the beginning of a new history. The disks hold what the lost
 * history wrote, so no number of it may be given out again. */
#include "metaserver/fs/restore/restore.h"

#include "common/base/check.h"
#include "common/ring/ring.h"
#include "metaserver/fs/audit.h"
#include "metaserver/fs/chunks/footprint.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/restore/restore_newer.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/quotas/sums.h"

#include "common/base/banned.h"

/* A client can give a chunk any id. One such chunk must not use up all numbers. */
#define INODE_STEP_MAX (UINT64_C(1) << 40)
#define GENERATION_MAX (UINT32_MAX / 4 * 3)
enum {
    EXPORT_STEP_MAX = 4096,
    BATCH_INODES = 20000, /* bounds the dirty pages of one transaction */
};

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- targets and shards ---- */

static void remove_rows(struct fs *fs, const struct shard_table *t)
{
    for (unsigned i = 0; i < t->target_count; i++)
        row_remove(fs, key_of_u64(TABLE_TARGETS, t->targets[i].id));
    TABLE_EACH(layout)
        for (uint32_t n = 0; t->shards[layout] && n < t->shard_count; n++)
            row_remove(fs, key_of_shard(layout, n));
}

static void replace_table(struct op *o, struct shard_table *take_newest)
{
    struct fs *fs = o->fs;
    struct shard_table *t = &fs->table;
    shard_table_restore(take_newest, t, o->index, epoch_min(fs->state.applied_term));
    CHECK(take_newest->version == fs->state.applied_index);  /* the new history has begun */
    for (unsigned i = 0; i < take_newest->target_count; i++) /* a full restart */
        CHECK(take_newest->targets[i].state != TARGET_UP);
    remove_rows(fs, t);
    for (unsigned i = 0; i < t->target_count; i++)
        if (!shard_table_target(take_newest, t->targets[i].id))
            place_forget(fs, t->targets[i].id);
    shard_table_release(t);
    *t = *take_newest;
    shard_table_init(take_newest, t->shard_count);
    for (unsigned i = 0; i < t->target_count; i++)
        if (t->targets[i].state != TARGET_OUT)
            removed_forget(fs, &t->targets[i].uuid);
    /* Keep all tables. Those that the backup does not use are removed after hold_deletes ends. */
    TABLE_EACH(layout)
        if (t->shards[layout])
            layout_use(fs, (uint8_t)layout);
    table_save(o);
}

/* The backup's jobs are stale: they went on in the lost history. The table says which targets are
 * being drained. */
static void cancel_jobs(struct op *o)
{
    struct job_list *jobs = &o->fs->jobs;
    for (unsigned i = 0; i < jobs->count;)
        if (job_is_running(&jobs->list[i])) {
            job_finish(o->fs, &jobs->list[i], JOB_CANCELLED, o->now_ns);
            i = 0; /* it may have moved the list */
        } else {
            i++;
        }
}

/* ---- numbers ---- */

/* Each session takes a log entry, so none has had a number as high as the index. */
static void end_sessions(struct op *o)
{
    struct fs_session s = {.id = 0};
    while (fs_next_session(o->view, s.id, &s) == 0)
        session_end(o, s.id);
    o->fs->state.session_next = o->index;
}

/* Skips the inode and export numbers that the disks have seen. Chunks of files created after the
 * backup then count as dead, and no new file meets them. */
static void skip_numbers(struct fs_state *s, const struct fs_seen *seen)
{
    uint64_t inode = smaller(seen->inode_number + 1, s->inode_next + INODE_STEP_MAX);
    uint64_t export_id = smaller(seen->export_id + 1u, s->export_next + EXPORT_STEP_MAX);
    s->inode_next = larger(s->inode_next, inode);
    s->export_next = (uint32_t)larger(s->export_next, smaller(export_id, PREFIX_SNAPSHOTS));
}

/* R29: the cluster may have been upgraded since the backup. */
static void raise_level(struct op *o, const struct fs_seen *seen)
{
    struct msg_level_raise m = {.level = (uint16_t)larger(seen->level, o->fs->state.level)};
    for (size_t n = 0; n < seen->bundle_count; n++)
        if (chunk_id_is_single(&seen->bundles[n].id)) /* an older client would call it damaged */
            m.client_level = LEVEL_SINGLES;
    m.level = (uint16_t)larger(m.level, m.client_level);
    (void)op_level_raise(o, &(struct msg_level_raise){.level = m.level}); /* servers go first */
    (void)op_level_raise(o, &m);
}

/* Raises a generation above `least` by a multiple of FS_MOVE_STEP, so that the same backup can be
 * restored again after a move. */
static uint32_t raised(uint32_t generation, uint32_t least)
{
    uint64_t steps = (larger(generation, least) - generation) / FS_MOVE_STEP + 1;
    return (uint32_t)smaller(generation + steps * FS_MOVE_STEP, UINT32_MAX);
}

/* D9, D12: a file may have grown since. Its new chunks, and the bytes behind its end, must not show
 * when it grows again. F8: a newer backup may have a snapshot or a clone of it, so it is frozen.
 * 1: the batch is full, and *next is where to go on. */
static int raise_generations(struct fs *fs, uint32_t generation, uint64_t *next,
                             int64_t *changed_ns)
{
    struct slice key, value;
    struct inode i;
    for (unsigned count = 0; count < BATCH_INODES; count++) {
        int status = row_seek(&fs->writer, key_of_u64(TABLE_INODES, *next), 1, &key, &value);
        if (status == 0)
            status = inode_unpack(key_u64(key, 1), value, &i);
        if (status != 0)
            return status == -ERR_NO_ENTRY ? 0 : status;
        *next = i.number + 1;
        bool is_untouched = i.version < fs->state.applied_index; /* by this restore */
        if (is_untouched && i.ctime_ns > *changed_ns)
            *changed_ns = i.ctime_ns;
        if (!S_ISREG(i.mode))
            continue;
        uint32_t old = i.chunk_generation;
        i.chunk_generation = raised(old, generation);
        CHECK(i.chunk_generation > generation && i.chunk_generation >= old);
        CHECK((i.chunk_generation - old) % FS_MOVE_STEP == 0 || i.chunk_generation == UINT32_MAX);
        i.moving_layout = 0;
        if (i.chunk_total > 0) {
            i.history.frozen_below = i.chunk_generation;
            i.history.frozen_at = fs->state.applied_index;
        }
        (void)footprint_renew(fs, &i);
        inode_put_unsaved(fs, &i);
    }
    return 1;
}

static int renew_files(struct fs *fs, uint32_t generation, int64_t *changed_ns)
{
    uint64_t next = ROOT_INODE;
    int more = 1;
    while (more == 1) {
        int status = fs_begin_batch(fs);
        if (status != 0)
            return status;
        more = raise_generations(fs, generation, &next, changed_ns);
        status = fs_commit_batch(fs);
        if (status != 0 || more < 0)
            return status != 0 ? status : more;
    }
    return 0;
}

/* The chunks of a move are compared with the inode's count, which must be of slots alone. */
static int sweep_all(struct op *o)
{
    CHECK(fs_config(o->fs, CONFIG_hold_deletes)); /* a newer backup may need what it gives up */
    for (bool has_more = true; has_more;) {
        int status = fs_begin_batch(o->fs);
        if (status != 0)
            return status;
        o->removed_rows = 0;
        int swept = op_sweep(o, &(struct msg_sweep){0});
        sums_flush(o);
        bytes_clear(o->reply);
        has_more = fs_has_leftovers(o->view);
        status = fs_commit_batch(o->fs);
        if (status != 0 || swept != 0)
            return status != 0 ? status : swept;
    }
    return 0;
}

static int follow_files(struct op *o, const struct fs_seen *seen, struct fs_restored *restored)
{
    struct fs_found *chunks = seen->newer;
    int status = fs_begin_batch(o->fs);
    if (status != 0)
        return status;
    size_t count = restore_sort_newer(o->view, seen);
    status = fs_commit_batch(o->fs);
    for (size_t at = 0; status == 0 && at < count;) {
        status = fs_begin_batch(o->fs);
        if (status != 0)
            return status;
        for (size_t end = at + BATCH_INODES; at < count && at < end;)
            at += restore_follow_file(o, chunks + at, count - at, restored);
        status = fs_commit_batch(o->fs);
    }
    return status;
}

/* A chunk of a move that was under way does not count, because its file may take a newer one. */
static bool is_named(struct fs_view *v, const struct chunk_id *id)
{
    struct inode i;
    return fs_find_chunk(v, id) == 0 &&
           !(inode_get(v, id->inode, &i) == 0 && i.moving_layout != 0 &&
             id->generation == i.chunk_generation - 1);
}

/* E11: each chunk that the state names is cold if the disks have it so. renew_files freezes it.
 * Its replicas are left to the inventories. */
static int follow_cold(struct op *o, const struct fs_found_cold *found, size_t count)
{
    int status = 0;
    for (size_t at = 0; status == 0 && at < count;) {
        status = fs_begin_batch(o->fs);
        if (status != 0)
            return status;
        for (size_t end = at + BATCH_INODES; at < count && at < end; at++) {
            if (!is_named(o->view, &found[at].id))
                continue;
            struct sealed old;
            bool is_sealed = fs_sealed(o->view, &found[at].id, &old);
            if (is_sealed && (found[at].cold.layout == 0 || old.packed.bundle != 0))
                continue;
            /* The new row must not take the only place of the chunk's bytes away. */
            CHECK(old.packed.bundle == 0 && (old.cold.layout == 0 || found[at].cold.layout != 0));
            sealed_put(o->fs,
                       &(struct sealed){found[at].id, found[at].cold, .garbage = old.garbage});
        }
        status = fs_commit_batch(o->fs);
    }
    return status;
}

/* E34. The replicas and bundles that these chunks leave are left to the inventories.
 * `only_singles`: the files may still drop chunks, and a bundle that loses its last one is
 * discarded. */
static int follow_packed(struct op *o, const struct fs_seen *seen, bool only_singles)
{
    int status = 0;
    for (size_t at = 0; status == 0 && at < seen->packed_count;) {
        status = fs_begin_batch(o->fs);
        if (status != 0)
            return status;
        for (size_t end = at + BATCH_INODES; at < seen->packed_count && at < end; at++)
            if ((!only_singles || packed_is_single(&seen->packed[at].packed)) &&
                is_named(o->view, &seen->packed[at].id))
                restore_follow_member(o, seen, &seen->packed[at]);
        status = fs_commit_batch(o->fs);
    }
    return status;
}

/* ---- silent disks ---- */

/* The chunk may have cooled since the backup, into any table. */
static bool is_silent(const struct fs *fs, const struct layout_set *silent, const struct inode *i,
                      const struct rec_chunk_slot *slot)
{
    struct chunk_id id = slot_chunk(i->number, slot);
    struct layout_set its = silent[ring_shard_of_chunk(id.inode, id.index, fs->table.shard_count)];
    TABLE_EACH(layout)
        if (layout_set_has(its, layout) &&
            (layout == i->layout || (layout_is_cold(layout) && i->size >= COLD_BYTES_MIN)))
            return true;
    return false;
}

static bool is_maybe_old(struct op *o, const struct layout_set *silent, const struct inode *i)
{
    if (!S_ISREG(i->mode) || i->chunk_total == 0)
        return false;
    struct rec_chunk_slot slot = i->first;
    if (slot.generation != 0 && is_silent(o->fs, silent, i, &slot))
        return true;
    for (uint32_t from = 1; from != 0 && slot_seek(o->view, i->number, from, &slot) == 0;
         from = slot.index + 1)
        if (is_silent(o->fs, silent, i, &slot))
            return true;
    return false;
}

/* 1: the batch is full, and *next is where to go on. */
static int mark_some(struct op *o, const struct layout_set *silent, uint64_t *next,
                     struct fs_restored *restored)
{
    struct slice key, value;
    struct inode i;
    for (unsigned count = 0; count < BATCH_INODES; count++) {
        int status = row_seek(o->view, key_of_u64(TABLE_INODES, *next), 1, &key, &value);
        if (status == 0)
            status = inode_unpack(key_u64(key, 1), value, &i);
        if (status != 0)
            return status == -ERR_NO_ENTRY ? 0 : status;
        *next = i.number + 1;
        if (!is_maybe_old(o, silent, &i))
            continue;
        if (i.version < o->index && i.ctime_ns > restored->changed_ns)
            restored->changed_ns = i.ctime_ns;
        i.ctime_ns = i.ctime_ns < o->now_ns ? o->now_ns - 1 : i.ctime_ns;
        i.version = o->index;
        inode_put(o->fs, &i);
        restored->maybe_old_count++;
    }
    return 1;
}

/* P4: the members that have replied may be stale, and only the silent one would know. */
static int mark_maybe_old(struct op *o, const struct layout_set *silent,
                          struct fs_restored *restored)
{
    uint64_t next = ROOT_INODE;
    for (int more = 1; more == 1;) {
        int status = fs_begin_batch(o->fs);
        if (status != 0)
            return status;
        more = mark_some(o, silent, &next, restored);
        status = fs_commit_batch(o->fs);
        if (status != 0 || more < 0)
            return status != 0 ? status : more;
    }
    return 0;
}

/* ---- all of it ---- */

/* Each table has a rule in rows.tbl, and the step that the rule names must exist. */
#define RULE_KEPT                                             true
#define RULE_EMPTIED(step)                                    (sizeof &step > 0)
#define RULE_REVISED(step)                                    (sizeof &step > 0)
#define TABLE(byte, name, key, history, dump, check, restore) _Static_assert(RULE_##restore, #name);
#include "metaserver/fs/rows.tbl"
#undef TABLE

int fs_restore(struct fs *fs, struct shard_table *take_newest, const struct fs_seen *seen,
               int64_t now_ns, struct fs_restored *ret)
{
    *ret = (struct fs_restored){0};
    struct fs_result result = {0};
    struct op o = {.fs = fs,
                   .view = &fs->writer,
                   .index = larger(seen->index, fs->state.applied_index) + FS_RESTORE_STEP,
                   .now_ns = now_ns,
                   .result = &result,
                   .reply = &fs->reply};
    uint64_t term =
        larger(larger(seen->term, fs->state.applied_term) + 1, (uint64_t)(now_ns / 1000000000));
    uint64_t generation =
        smaller(larger(seen->generation + 1ull, first_generation(&o)), GENERATION_MAX);
    int status = fs_begin_batch(fs);
    if (status != 0) {
        shard_table_release(take_newest);
        return status;
    }
    (void)fs_skip(fs, o.index, term);
    cancel_jobs(&o);
    unflushed_forget_all(&o); /* D45: they may have been synced after the backup */
    replace_table(&o, take_newest);
    end_sessions(&o);
    sums_flush(&o); /* their orphans leave the quotas */
    skip_numbers(&fs->state, seen);
    raise_level(&o, seen);
    (void)op_config_set(
        &o, &(struct msg_config_set){.name = slice_str("hold_deletes"), .value = slice_str("1")});
    audit_restored(&o);
    mirror_restored(&o);
    note_put(fs, &(struct rec_note){.kind = NOTE_RESTORED, .time_ns = now_ns, .count = o.index});
    status = fs_commit_batch(fs);
    if (status == 0)
        status = sweep_all(&o);
    if (status == 0) /* first, because a move leaves cold chunks; again below, for new ones */
        status = follow_cold(&o, seen->cold, seen->cold_count);
    if (status == 0)
        status = follow_packed(&o, seen, true);
    if (status == 0)
        status = follow_files(&o, seen, ret);
    if (status == 0 && seen->silent)
        status = mark_maybe_old(&o, seen->silent, ret);
    if (status == 0)
        status = renew_files(fs, (uint32_t)generation, &ret->changed_ns);
    if (status == 0)
        status = follow_cold(&o, seen->cold, seen->cold_count);
    return status != 0 ? status : follow_packed(&o, seen, false);
}

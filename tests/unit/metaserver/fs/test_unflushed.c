/* Unflushed tails: what a power cut takes from a file, and what it must leave. P11, D44. And the
 * marks of files whose mtime is not committed: D70. */
#include "metaserver/fs/restore/restore.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/chunks/marks.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "tests/unit/metaserver/fs/cluster.h"

#define ROOT caller_of(&m, 0, 0)
#define MIB  (UINT64_C(1) << 20)

static uint64_t file, incarnation;

/* One server has the only copy of all shards. */
static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    CU_ASSERT_EQUAL(enlist(1, incarnation = 1), 0);
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 1), 0);
    file = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static struct inode inode_now(void)
{
    struct inode i = {0};
    CU_ASSERT_EQUAL(inode_get(m.view, file, &i), 0);
    return i;
}

static uint64_t epoch_of(uint32_t chunk)
{
    return shard_table_shard(fs_shard_table(m.fs), 1, ring_shard_of_chunk(file, chunk, SHARDS))
        ->epoch;
}

/* Commits a chunk up to this offset of the file. `epoch` 0: that is synced. */
static int commit_in(uint64_t to, uint64_t epoch, bool is_synced)
{
    struct inode i = inode_now();
    uint32_t index = (uint32_t)((to - 1) / CHUNK_SIZE);
    struct rec_chunk_slot slot = {index, i.chunk_generation};
    bool is_new = chunk_get(m.view, &i, index, &slot) != 0;
    struct rec_growth growth = {index, 0, epoch};
    slot.length = (uint32_t)(to - (uint64_t)index * CHUNK_SIZE);
    slot.blocks = (uint32_t)blocks_of(slot.length);
    return APPLY(&m, meta_commit, ROOT, file, to, INT64_MIN, {.count = is_new, .items = &slot},
                 i.chunk_generation, {.count = !is_new, .items = &slot},
                 {.count = epoch != 0, .items = &growth}, is_synced);
}

static void closed(uint64_t to)
{
    CU_ASSERT_EQUAL(commit_in(to, epoch_of((uint32_t)((to - 1) / CHUNK_SIZE)), false), 0);
}

static void fsynced(uint64_t to)
{
    CU_ASSERT_EQUAL(commit_in(to, 0, true), 0);
}

static void restart(bool has_lost_power)
{
    incarnation++;
    CU_ASSERT_EQUAL(APPLY(&m, target_register, .uuid = {{1}}, .incarnation = incarnation,
                          .memory_since = has_lost_power ? incarnation : 1, .name = S("c1"),
                          .address = S("a:1"), .host = S("c1")),
                    0);
}

/* As the leader does. Returns the size of the file. */
static uint64_t cut_all(void)
{
    for (struct fs_unflushed y = {0}; fs_next_unflushed(m.view, &y.ref, &y) == 0;)
        CU_ASSERT_EQUAL(APPLY(&m, unflushed_cut, {.count = 1, .items = &y.ref}), 0);
    return inode_now().size;
}

static uint64_t size_after_power_cut(void)
{
    restart(true);
    return cut_all();
}

static void cuts_what_is_not_synced(void)
{
    struct rec_note note;
    begin();
    fsynced(100);
    closed(200);
    closed(CHUNK_SIZE);
    closed(CHUNK_SIZE + 5);
    restart(false);
    CU_ASSERT_EQUAL(cut_all(), CHUNK_SIZE + 5);
    struct inode before = inode_now();
    restart(true);
    CU_ASSERT(m.result.has_lost_ends);
    CU_ASSERT_EQUAL(ASK(&m, meta_open, ROOT, file, OPEN_READ), -ERR_BUSY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_SIZE, .size = 150), -ERR_BUSY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_synced, ROOT, file, m.index), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(cut_all(), 100);
    struct inode i = inode_now();
    CU_ASSERT(i.chunk_total == 1 && i.first.length == 100 && i.mtime_ns == before.mtime_ns);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, 300, .generation = before.chunk_generation),
                    -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(fs_get_note(m.view, NOTE_FORGOT, &note), -ERR_NO_ENTRY);
    closed(120);
    CU_ASSERT_EQUAL(cut_all(), 120);
    end();
}

static void leaves_what_is_synced(void)
{
    struct fs_unflushed y;
    begin();
    closed(100);
    fsynced(CHUNK_SIZE + 1);
    CU_ASSERT_EQUAL(size_after_power_cut(), CHUNK_SIZE + 1);
    closed(CHUNK_SIZE + 2);
    uint64_t version = m.index;
    closed(CHUNK_SIZE + 3); /* by another mount, during the fsync */
    CU_ASSERT_EQUAL(APPLY(&m, meta_synced, ROOT, file, version), 0);
    CU_ASSERT_EQUAL(size_after_power_cut(), CHUNK_SIZE + 2);
    closed(CHUNK_SIZE + 4);
    CU_ASSERT_EQUAL(fs_next_unflushed(m.view, &(struct rec_unflushed_ref){0}, &y), 0);
    CU_ASSERT_EQUAL(APPLY(&m, unflushed_clear, {.count = 1, .items = &y.ref}), 0);
    CU_ASSERT_EQUAL(size_after_power_cut(), CHUNK_SIZE + 4);
    closed(CHUNK_SIZE + 5);
    CU_ASSERT_EQUAL(commit_in(CHUNK_SIZE + 6, 0, false), 0); /* an ordered commit */
    CU_ASSERT_EQUAL(size_after_power_cut(), CHUNK_SIZE + 6);
    end();
}

/* A write during the fsync has filled a hole before the synced end. */
static void a_lost_middle_is_a_hole(void)
{
    struct rec_chunk_slot slot;
    begin();
    struct rec_chunk_slot slots[] = {{0, inode_now().chunk_generation, 1, 10},
                                     {2, inode_now().chunk_generation, 1, 10}};
    struct rec_growth growth = {0, 0, epoch_of(0)};
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, 128 * MIB + 10, INT64_MIN,
                          {.count = 2, .items = slots}, .unsynced = {.count = 1, .items = &growth},
                          .is_synced = true),
                    0);
    CU_ASSERT_EQUAL(size_after_power_cut(), 128 * MIB + 10);
    struct inode i = inode_now();
    CU_ASSERT(chunk_get(m.view, &i, 0, &slot) != 0 && chunk_get(m.view, &i, 2, &slot) == 0);
    end();
}

static void a_row_outlives_a_truncate(void)
{
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_SIZE, .size = MIB), 0);
    closed(100);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_SIZE), 0);
    closed(1500);
    CU_ASSERT_EQUAL(size_after_power_cut(), 0);
    end();
}

static void reservations_stay(void)
{
    begin();
    struct rec_chunk_slot slots[] = {{0, inode_now().chunk_generation, CHUNK_BLOCK_COUNT},
                                     {1, inode_now().chunk_generation, 7}};
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, .added = {.count = 2, .items = slots},
                          .is_synced = true),
                    0);
    closed(100);
    CU_ASSERT_EQUAL(size_after_power_cut(), 0);
    CU_ASSERT_EQUAL(inode_now().chunk_total, 2);
    end();
}

static void growth_can_be_lost_on_arrival(void)
{
    begin();
    fsynced(100);
    uint64_t epoch = epoch_of(0);
    restart(true);
    CU_ASSERT_EQUAL(commit_in(200, epoch, true), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(commit_in(200, epoch, false), 0);
    CU_ASSERT(m.result.has_lost_ends);
    CU_ASSERT_EQUAL(commit_in(300, epoch_of(0), false), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(cut_all(), 100);
    end();
}

static void nothing_builds_on_an_unflushed_tail(void)
{
    begin();
    uint64_t other = machine_make(&m, ROOT, ROOT_INODE, "g", S_IFREG | 0644);
    closed(2 * MIB);
    CU_ASSERT_EQUAL(APPLY(&m, meta_clone, ROOT, other, file, 0, 2 * MIB), -ERR_NOT_SUPPORTED);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("f"), ROOT_INODE, S("g"), .if_synced = true),
        -ERR_UNSYNCED);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("g"), ROOT_INODE, S("f"),
                          RENAME_FLAG_EXCHANGE, .if_synced = true),
                    -ERR_UNSYNCED);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("f"), ROOT_INODE, S("h"), .if_synced = true), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_synced, ROOT, file, m.index), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_clone, ROOT, other, file, 0, 2 * MIB), 0);
    end();
}

static uint64_t snapshot(const char *name)
{
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_take, ROOT_INODE, S(name), S("/"), 1, true, UINT64_MAX - 1),
                    0);
    return m.index;
}

static void a_snapshot_is_whole_or_gone(void)
{
    begin();
    uint64_t first = snapshot("a");
    CU_ASSERT_EQUAL(fs_unflushed_snapshot(m.fs), first);
    CU_ASSERT_EQUAL(APPLY(&m, unflushed_clear, .snapshot = first), 0);
    closed(100);
    (void)snapshot("b");
    restart(true);
    CU_ASSERT_EQUAL(m.fs->state.history.snapshot_count, 1);
    (void)snapshot("c"); /* it has the lost end */
    CU_ASSERT_EQUAL(cut_all(), 0);
    CU_ASSERT_EQUAL(m.fs->state.history.snapshot_count, 1);
    end();
}

/* D42 */
static void a_move_keeps_the_loss(void)
{
    begin();
    fsynced(100);
    uint64_t epoch = epoch_of(0);
    restart(true);
    struct inode i = inode_now();
    CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_COPIES, .inode = file, .copies = 2), 0);
    uint32_t job = started().job;
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_begin, job, file, i.chunk_generation, i.data_version), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_end, job, file, i.chunk_generation + FS_MOVE_STEP - 1, 1,
                          i.data_version),
                    0);
    CU_ASSERT(inode_now().forgot_epoch > epoch);
    /* A write to a later table does not look older than that loss. */
    CU_ASSERT_EQUAL(enlist(2, 1), 0);
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, shards_form, .layout = 2), 0);
    CU_ASSERT(m.fs->table.shards[2][0].epoch >= inode_now().forgot_epoch);
    end();
}

static void a_restore_cuts_nothing(void)
{
    struct shard_table table;
    struct msg_shard_table_r r;
    struct fs_restored restored;
    begin();
    closed(100);
    shard_table_init(&table, 0);
    CHECK(ASK(&m, shard_table, .since = 0) == 0 &&
          decode_shard_table_r(bytes_slice(&m.out), &r) == 0 &&
          shard_table_update(&table, &r) == 0);
    CU_ASSERT_EQUAL(fs_restore(m.fs, &table, &(struct fs_seen){0}, m.now_ns, &restored), 0);
    CHECK(fs_view_renew(m.view) == 0);
    m.index = m.fs->state.applied_index;
    m.term = m.fs->state.applied_term;
    machine_check_restored(&m);
    CU_ASSERT_EQUAL(cut_all(), 100);
    end();
}

static bool mark(uint64_t inode)
{
    struct msg_meta_entry_r r = {0};
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, inode, .mtime_ns = 1, .sets_mark = 1), 0);
    CU_ASSERT_EQUAL(decode_meta_entry_r(m.result.body, &r), 0);
    return r.is_marked;
}

static unsigned mark_count(void)
{
    struct rec_inode_ref files[MARKS_MAX];
    return fs_marked_files(m.view, ROOT.session, files);
}

static void a_mark_ends_only_on_request(void)
{
    begin();
    struct wire_caller early = ROOT, later = ROOT;
    later.lowest_unanswered = early.sequence;
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, later, file, .mtime_ns = 1, .sets_mark = 1), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unmark, early, file), 0);
    CU_ASSERT_EQUAL(mark_count(), 1);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unmark, ROOT, file), 0);
    CU_ASSERT(mark_count() == 0 && inode_now().mtime_ns == 1);
    CU_ASSERT(mark(file));
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, .valid = SETATTR_MODE, .mode = 06755), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unmark, ROOT, file, .stamps = 1), 0);
    CU_ASSERT_EQUAL(inode_now().mode, S_IFREG | 0755); /* S38 */
    CU_ASSERT(mark_count() == 0 && inode_now().mtime_ns == inode_now().ctime_ns);
    for (unsigned i = 0; i <= MARKS_MAX; i++) { /* P8 */
        char name[16];
        (void)snprintf(name, sizeof name, "%u", i);
        uint64_t other = machine_make(&m, ROOT, ROOT_INODE, name, S_IFREG | 0644);
        CU_ASSERT_EQUAL(mark(other), i < MARKS_MAX);
    }
    end();
}

CU_TestInfo unflushed_tests[] = {
    {"a_mark_ends_only_on_request", a_mark_ends_only_on_request},
    {"a_move_keeps_the_loss", a_move_keeps_the_loss},
    {"a_restore_cuts_nothing", a_restore_cuts_nothing},
    {"cuts_what_is_not_synced", cuts_what_is_not_synced},
    {"leaves_what_is_synced", leaves_what_is_synced},
    {"a_lost_middle_is_a_hole", a_lost_middle_is_a_hole},
    {"a_row_outlives_a_truncate", a_row_outlives_a_truncate},
    {"reservations_stay", reservations_stay},
    {"growth_can_be_lost_on_arrival", growth_can_be_lost_on_arrival},
    {"nothing_builds_on_an_unflushed_tail", nothing_builds_on_an_unflushed_tail},
    {"a_snapshot_is_whole_or_gone", a_snapshot_is_whole_or_gone},
    CU_TEST_INFO_NULL,
};

/* What the removal of a snapshot visits. machine_check compares the lists with the saved rows. */
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { FILES = 3 * LEFTOVER_ROWS };

static struct machine m;

#define ROOT caller_of(&m, 0, 0)

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    CU_ASSERT_EQUAL(
        APPLY(&m, cluster_init, .copies = 1, .shard_count = 8, .level = this_program.level_max), 0);
    CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{1}}), 0);
    m.session = load_u64(m.result.body.data);
}

static uint64_t take(uint64_t dir, const char *name)
{
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, snapshot_take, dir, S(name), S("/"), 1, 1, m.session), 0);
    return m.result.snapshot_epoch;
}

static void make_files(uint64_t dir, char kind, unsigned count)
{
    char name[16];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "%c%u", kind, i);
        (void)machine_make(&m, ROOT, dir, name, S_IFREG | 0644);
    }
}

/* Returns the number of log entries. */
static unsigned settle(void)
{
    unsigned count = 0;
    for (; fs_has_leftovers(m.view); count++)
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, sweep, 0), 0);
    machine_check(&m);
    return count;
}

static unsigned remove_and_settle(uint64_t snapshot)
{
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_remove, snapshot), 0);
    return settle();
}

static bool has_rows(enum table table)
{
    struct slice key, value;
    return row_seek(m.view, key_of_table(table), 1, &key, &value) == 0;
}

static void a_removal_costs_only_its_own_rows(void)
{
    begin();
    uint64_t home = machine_make(&m, ROOT, ROOT_INODE, "home", S_IFDIR | 0755);
    uint64_t other = machine_make(&m, ROOT, ROOT_INODE, "other", S_IFDIR | 0755);
    uint64_t monthly = take(home, "monthly");
    make_files(home, 'a', FILES);
    for (unsigned i = 0; i < 2; i++) {
        uint64_t dir = i == 0 ? other : home, hourly = take(dir, "hourly");
        make_files(dir, 'b', 10);
        CU_ASSERT(remove_and_settle(hourly) <= 1);
    }
    CU_ASSERT(remove_and_settle(monthly) >= FILES / LEFTOVER_ROWS);
    CU_ASSERT_FALSE(has_rows(TABLE_SAVED) || has_rows(TABLE_READERS));
    machine_stop(&m);
}

/* Leaves the state that a migration makes of metadata without lists. */
static void forget_the_lists(void)
{
    struct slice key, value;
    CHECK(fs_begin_batch(m.fs) == 0);
    while (row_seek(&m.fs->writer, key_of_table(TABLE_READERS), 1, &key, &value) == 0) {
        struct row_key row = key_of_table(TABLE_READERS);
        key_add(&row, slice_of(key.data + 1, key.size - 1));
        row_remove(m.fs, row);
    }
    history_make_lists(m.fs);
    CHECK(fs_commit_batch(m.fs) == 0 && fs_view_renew(m.view) == 0);
}

/* The migration comes in the middle of a sweep, and a snapshot goes while the lists are made. */
static void a_migration_makes_the_lists(void)
{
    uint64_t snapshots[3];
    begin();
    for (unsigned i = 0; i < 3; i++) {
        snapshots[i] = take(ROOT_INODE, (const char[]){(char)('a' + i), '\0'});
        make_files(ROOT_INODE, (char)('a' + i), FILES);
    }
    forget_the_lists(); /* so the next sweep passes over all rows, as that of release 0.8 does */
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_remove, snapshots[1]), 0);
    CU_ASSERT_EQUAL(APPLY(&m, sweep, 0), 0);
    forget_the_lists();
    CU_ASSERT_FALSE(has_rows(TABLE_READERS));
    for (unsigned i = 0; i < 14; i++)
        CU_ASSERT_EQUAL(APPLY(&m, sweep, 0), 0);
    CU_ASSERT(fs_has_leftovers(m.view));
    (void)remove_and_settle(snapshots[2]);
    (void)remove_and_settle(snapshots[0]);
    CU_ASSERT_FALSE(has_rows(TABLE_SAVED) || has_rows(TABLE_READERS));
    machine_stop(&m);
}

CU_TestInfo sweep_tests[] = {
    {"a_removal_costs_only_its_own_rows", a_removal_costs_only_its_own_rows},
    {"a_migration_makes_the_lists", a_migration_makes_the_lists},
    CU_TEST_INFO_NULL,
};

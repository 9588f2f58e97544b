/* The replay of old log entries gives them their old effects, or stops. Each case also shows that
 * the next level differs. t0262 replays the logs of real releases. */
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/state.h"
#include "metaserver/migrate/migrate.h"
#include "tests/unit/metaserver/fs/cluster.h"

#define ROOT caller_of(&m, 0, 0)
#define REPLAY(level, name, ...) \
    replay(level, MESSAGE_OF(name, (&(struct msg_##name){__VA_ARGS__})))

static uint64_t file;

static int replay(uint16_t level, struct wire_message message)
{
    struct migration g = {.fs = m.fs, .level = level, .client_level = level};
    bytes_clear(&m.body);
    bytes_clear(&m.envelope);
    message_encode(&m.body, message);
    fs_command_encode(&(struct fs_command){.code = message.code,
                                           .time_ns = m.now_ns,
                                           .body = bytes_slice(&m.body)},
                      &m.envelope);
    int status = migration_replay(&g, ++m.index, m.term, bytes_slice(&m.envelope));
    CHECK(!m.fs->in_batch || fs_commit_batch(m.fs) == 0);
    CHECK(fs_view_renew(m.view) == 0);
    return status;
}

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    CU_ASSERT_EQUAL(enlist(1, 1), 0);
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
    struct inode i = {};
    CU_ASSERT_EQUAL(inode_get(m.view, file, &i), 0);
    return i;
}

static const struct shard *first_shard(unsigned layout)
{
    return shard_table_shard(fs_shard_table(m.fs), layout, 0);
}

static void level_1_had_no_trash(void)
{
    for (uint16_t level = 1; level <= 2; level++) {
        begin();
        CU_ASSERT_EQUAL(REPLAY(level, meta_unlink, ROOT, ROOT_INODE, S("f")), 0);
        CU_ASSERT_EQUAL(m.fs->state.trash.names, level - 1);
        CU_ASSERT_NOT_EQUAL(fs_trash_keep_ms(m.fs), 0);
        end();
    }
}

static void level_2_left_no_work(void)
{
    static struct rec_chunk_slot slots[3000];
    constexpr uint32_t COUNT = sizeof slots / sizeof *slots;
    for (uint16_t level = 2; level <= 3; level++) {
        begin();
        uint32_t generation = inode_now().chunk_generation;
        for (uint32_t n = 0; n < COUNT; n++)
            slots[n] = (struct rec_chunk_slot){n, generation, .length = 1, .blocks = 1};
        CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, (uint64_t)COUNT * CHUNK_SIZE, INT64_MIN,
                              {.count = COUNT, .items = slots}, generation),
                        0);
        CU_ASSERT_EQUAL(REPLAY(level, meta_setattr, ROOT, file, .valid = SETATTR_SIZE), 0);
        CU_ASSERT_EQUAL(fs_has_leftovers(m.view), level == 3);
        CU_ASSERT_EQUAL(m.fs->state.garbage_count == COUNT, level == 2);
        end();
    }
}

static void client_level_3_had_no_tails(void)
{
    for (uint16_t level = 3; level <= 4; level++) {
        begin();
        uint32_t generation = inode_now().chunk_generation;
        struct rec_chunk_slot slot = {0, generation, .length = 1, .blocks = 1};
        struct rec_growth growth = {.epoch = first_shard(1)->epoch};
        CU_ASSERT_EQUAL(REPLAY(level, meta_commit, ROOT, file, 1, INT64_MIN,
                               {.count = 1, .items = &slot}, generation,
                               .unsynced = {.count = 1, .items = &growth}),
                        0);
        CU_ASSERT_EQUAL(inode_now().size, 1);
        CU_ASSERT_EQUAL(unflushed_state_of(m.view, file) != UNFLUSHED_NONE, level == 4);
        end();
    }
}

static void level_5_raised_no_epochs(void)
{
    uint64_t epochs[2];
    for (uint16_t level = 5; level <= 6; level++) {
        begin();
        CU_ASSERT_EQUAL(enlist(2, 1), 0);
        m.fs->table.unformed[3] = 1000;
        CU_ASSERT_EQUAL(REPLAY(level, shards_form, .layout = 2), 0);
        epochs[level - 5] = first_shard(2)->epoch;
        end();
    }
    CU_ASSERT(epochs[0] < 1000 && epochs[1] > 1000);
}

/* An accepted create would take the inode number of the next file. */
static void level_7_exempted_nobody(void)
{
    for (uint16_t level = 7; level <= 8; level++) {
        begin();
        uint64_t home = machine_make(&m, ROOT, ROOT_INODE, ".gateway", S_IFDIR | 0755);
        machine_make(&m, ROOT, home, "first", S_IFREG | 0644);
        CU_ASSERT_EQUAL(APPLY(&m, quota_change, .dir = home, .files = 1, .path = S("/.gateway"),
                              .is_paused = 1, .session_last = m.session),
                        0);
        uint64_t next = m.fs->state.inode_next;
        CU_ASSERT_EQUAL(REPLAY(level, meta_mkdir, ROOT, home, S("second"), 0755), 0);
        CU_ASSERT_EQUAL(m.fs->state.inode_next > next, level == 8);
        end();
    }
}

static void stops_if_a_newer_limit_refuses(void)
{
    begin();
    CU_ASSERT_EQUAL(REPLAY(7, meta_unlink, ROOT, ROOT_INODE, S("missing")), 0);
    CU_ASSERT_EQUAL(REPLAY(7, meta_unlink, ROOT, m.fs->state.inode_next, S("f")), -ERR_REFUSED);

    struct bytes unlink = {};
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    message_encode(
        &unlink, MESSAGE(meta_unlink, .caller = ROOT, .parent = ROOT_INODE, .name = S("missing")));
    struct rec_change change = {.code = MSG_meta_unlink, .body = bytes_slice(&unlink)};
    CU_ASSERT_EQUAL(REPLAY(7, meta_many, ROOT, .changes = {.count = 1, .items = &change}),
                    -ERR_REFUSED);
    bytes_release(&unlink);

    CU_ASSERT_EQUAL(REPLAY(8, cold_abort, .layout = 18), -ERR_REFUSED);
    CU_ASSERT_EQUAL(REPLAY(7, level_raise, .level = UINT8_MAX), -ERR_REFUSED);
    end();
}

CU_TestInfo migrate_tests[] = {{"level_1_had_no_trash", level_1_had_no_trash},
                               {"level_2_left_no_work", level_2_left_no_work},
                               {"client_level_3_had_no_tails", client_level_3_had_no_tails},
                               {"level_5_raised_no_epochs", level_5_raised_no_epochs},
                               {"level_7_exempted_nobody", level_7_exempted_nobody},
                               {"stops_if_a_newer_limit_refuses", stops_if_a_newer_limit_refuses},
                               CU_TEST_INFO_NULL};

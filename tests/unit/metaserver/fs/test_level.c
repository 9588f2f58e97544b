/* The level: it only rises, and a program stops at one that it cannot run at (R29). */
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    CU_ASSERT_EQUAL(fs_level(m.fs), 0);
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(fs_level(m.fs), this_program.level_max);
}

/* Of m.body. The entry is not applied, and the state stays before it. */
static void expect_stop(uint16_t code)
{
    struct fs_status after;
    bytes_clear(&m.envelope);
    fs_command_encode(&(struct fs_command){.code = code, .body = bytes_slice(&m.body)},
                      &m.envelope);
    CU_ASSERT_EQUAL_FATAL(fs_begin_batch(m.fs), 0);
    CU_ASSERT_EQUAL_FATAL(fs_apply(m.fs, m.index + 1, m.term, bytes_slice(&m.envelope), &m.result),
                          -ERR_VERSION);
    fs_get_status(m.fs, &after);
    CU_ASSERT(after.applied_index == m.index && fs_level(m.fs) <= this_program.level_max);
}

static void level_only_rises(void)
{
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, level_raise, .level = this_program.level_max), 0);
    CU_ASSERT_EQUAL(APPLY(&m, level_raise, .level = this_program.level_max - 1), -ERR_INVALID);
    CU_ASSERT_EQUAL(fs_level(m.fs), this_program.level_max);
    machine_stop(&m);
}

static void unknown_level_stops_the_program(void)
{
    begin();
    bytes_clear(&m.body);
    encode_level_raise(&m.body, &(struct msg_level_raise){.level = this_program.level_max + 1});
    expect_stop(MSG_level_raise);
    machine_stop(&m);
}

static void old_log_stops_the_program(void)
{
    machine_start(&m, kv_mem_create());
    for (uint16_t level = 0; level < this_program.level_min; level++) {
        bytes_clear(&m.body);
        encode_cluster_init(
            &m.body, &(struct msg_cluster_init){.copies = 1, .shard_count = 8, .level = level});
        expect_stop(MSG_cluster_init);
        CU_ASSERT_EQUAL(m.result.refused_level, level ? level : 1);
    }
    machine_stop(&m);
}

static void expect_refusal(void)
{
    struct err_text why = {""};
    struct fs *again;
    CHECK(fs_commit_batch(m.fs) == 0);
    CU_ASSERT_EQUAL_FATAL(fs_open(m.fs->kv, &again), -ERR_VERSION);
    fs_explain_version(m.fs->kv, &why);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "cairn upgrade finish"));
    CU_ASSERT_TRUE(fs_is_outdated(m.fs->kv));
    CHECK(fs_begin_batch(m.fs) == 0);
}

static void old_states_are_refused(void)
{
    begin();
    CHECK(fs_begin_batch(m.fs) == 0);
    m.fs->state.history.client_level = (uint16_t)(level_for_clients(this_program.level_min) - 1);
    expect_refusal();
    m.fs->state.history.client_level++;
    while (--m.fs->state.level > 0)
        if (m.fs->state.level < this_program.level_min)
            expect_refusal();
    machine_stop(&m);
}

/* A decoder may skip a field. A state machine may not: the field may change the result. */
static void unknown_field_stops_the_program(void)
{
    struct bytes inner = {0};
    begin();
    encode_meta_mkdir(&inner, &(struct msg_meta_mkdir){caller_of(&m, 0, 0), ROOT_INODE, S("d")});
    CU_ASSERT_EQUAL(fs_command_level(MSG_meta_mkdir, bytes_slice(&inner)), 1);
    put_u8(&inner, 1);
    bytes_clear(&m.body);
    bytes_append(&m.body, inner.data, inner.size);
    expect_stop(MSG_meta_mkdir);
    struct rec_change change = {.code = MSG_meta_mkdir, .body = bytes_slice(&inner)};
    bytes_clear(&m.body);
    encode_meta_many(&m.body, &(struct msg_meta_many){.changes = {.count = 1, .items = &change}});
    expect_stop(MSG_meta_many);
    bytes_release(&inner);
    machine_stop(&m);
}

static void releases_have_a_range_of_levels(void)
{
    const struct program_info first = {"1", 1, 1}, second = {"2", 1, 2}, third = {"3", 2, 3};
    CU_ASSERT(program_runs_at(&second, 1, NULL) == 0 && program_runs_at(&second, 2, NULL) == 0);
    CU_ASSERT_EQUAL(program_runs_at(&first, 2, NULL), -ERR_VERSION);
    CU_ASSERT_EQUAL(program_runs_at(&third, 1, NULL), -ERR_VERSION);
    CU_ASSERT_EQUAL(program_runs_at(&third, 0, NULL), 0);
    CU_ASSERT_EQUAL(program_may_call(&first, &second, 2, NULL), 0);
    CU_ASSERT_EQUAL(program_may_call(&first, &third, 2, NULL), -ERR_VERSION);
    CU_ASSERT_EQUAL(program_may_call(&third, &second, 1, NULL), -ERR_VERSION);
    CU_ASSERT_EQUAL(program_may_mount(&second, 2, NULL), 0);
    CU_ASSERT_EQUAL(program_may_mount(&second, 3, NULL), -ERR_VERSION); /* F19 */
    CU_ASSERT_STRING_EQUAL(program_of(S("1.0\033[2J\n"), 1, 1).release, "1.0?[2J?");
}

CU_TestInfo level_tests[] = {{"level_only_rises", level_only_rises},
                             {"unknown_level_stops_the_program", unknown_level_stops_the_program},
                             {"old_log_stops_the_program", old_log_stops_the_program},
                             {"old_states_are_refused", old_states_are_refused},
                             {"unknown_field_stops_the_program", unknown_field_stops_the_program},
                             {"releases_have_a_range_of_levels", releases_have_a_range_of_levels},
                             CU_TEST_INFO_NULL};

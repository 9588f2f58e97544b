/* A mount during an outage. A close waits for its own time limit, and not for that of a recall.
 * Cached pages go when the leases end. */
#include "client/core/clock.h"
#include "client/file/data.h"
#include "tests/unit/client/data_fixture.h"

static void set_chunkservers_silent(bool is_silent)
{
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = is_silent ? 100000 : 0;
}

/* Leaves a close that waits for the sync of the file's growth, and a recall behind it. */
static void begin_recalled_close(void)
{
    data_teardown();
    data_setup_with(0, 35000);
    data_be_mount();
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 500, 2), 0);
    struct file_data *fd = df.handle->file->data;
    fd->push = true;
    write_send(fd);
    while (fd->piece_count != 0)
        data_sleep_ms(1);
    set_chunkservers_silent(true);
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    data_begin();
    client_flush(df.handle, data_on_done, NULL);
    df.cluster->recalled = client_handle_inode(df.handle);
    data_sleep_ms(3000);
}

static void expect_saved(void)
{
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 500);
    set_chunkservers_silent(false);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* D36: a close promises no sync, so it has succeeded once it has committed. */
static void recall_ends_the_wait(void)
{
    begin_recalled_close();
    CU_ASSERT_EQUAL(data_wait(), 0);
    expect_saved();
}

static void close_waits_for_the_leader(void)
{
    begin_recalled_close();
    df.cluster->is_silent = true;
    df.client->cache.until_ms = 0;
    data_sleep_ms(20000);
    CU_ASSERT_EQUAL(df.pending, 1);
    df.cluster->is_silent = false;
    set_chunkservers_silent(false);
    CU_ASSERT_EQUAL(data_wait(), 0);
    expect_saved();
}

static bool has_invalidated;

static void note_inval(void *arg, uint64_t inode, const struct deleg_range *ranges, unsigned count)
{
    (void)ranges, (void)count;
    has_invalidated = true;
    client_invalidated(arg, inode);
}

/* L1: the leases end soon after their last reply if that was late, or if the host was suspended. */
static void pages_go_when_the_leases_end(void)
{
    data_be_mount();
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_on_inval(df.client, note_inval, df.client);
    df.cluster->is_silent = true;
    data_sleep_ms(300);
    CU_ASSERT_FALSE(has_invalidated);
    df.client->cache.until_ms = client_lease_ms();
    for (unsigned waited_ms = 0; !has_invalidated && waited_ms < 1000; waited_ms += 50)
        data_sleep_ms(50);
    CU_ASSERT_TRUE(has_invalidated);
    df.cluster->is_silent = false;
    client_release(df.handle);
}

CU_TestInfo tests_data_outage[] = {
    {"recall_ends_the_wait", recall_ends_the_wait},
    {"close_waits_for_the_leader", close_waits_for_the_leader},
    {"pages_go_when_the_leases_end", pages_go_when_the_leases_end},
    CU_TEST_INFO_NULL,
};

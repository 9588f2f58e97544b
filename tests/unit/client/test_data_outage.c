/* A mount during an outage. A close waits for its sync, even during a recall, and its timeout
 * drops nothing. Cached pages go when the leases end. */
#include "client/core/clock.h"
#include "client/file/data.h"
#include "tests/unit/client/data_fixture.h"

/* Leaves a close that waits for the sync of the file's growth, and a recall behind it. */
static void begin_recalled_close(void)
{
    data_teardown();
    data_setup_with(0, 35000);
    data_be_mount();
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 500, 2), 0);
    data_drain();
    df.cluster->defers_syncs = true;
    data_begin();
    client_flush(df.handle, data_on_done, NULL);
    df.cluster->recalled = client_handle_inode(df.handle);
    data_sleep_ms(30000);
    CU_ASSERT(df.pending == 1 && df.cluster->commits == 0);
    CU_ASSERT_EQUAL(df.cluster->claimed, DELEG_MODE_WRITE);
}

static void expect_saved(void)
{
    CU_ASSERT(df.cluster->files[2].size == 500 && df.cluster->commit_unsynced == 0);
    CU_ASSERT_EQUAL(df.cluster->claimed, DELEG_MODE_NONE);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* D36: the next host must not append behind bytes that a power cut can take. */
static void recall_waits_for_the_sync(void)
{
    begin_recalled_close();
    df.cluster->defers_syncs = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    data_sleep_ms(1000);
    expect_saved();
}

/* P6 */
static void late_close_drops_nothing(void)
{
    begin_recalled_close();
    CU_ASSERT_EQUAL(data_wait(), -ERR_UNAVAILABLE);
    CU_ASSERT(df.cluster->commits == 0 && client_handle_dirty(df.handle));
    df.cluster->defers_syncs = false;
    data_sleep_ms(2000);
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
    {"recall_waits_for_the_sync", recall_waits_for_the_sync},
    {"late_close_drops_nothing", late_close_drops_nothing},
    {"pages_go_when_the_leases_end", pages_go_when_the_leases_end},
    CU_TEST_INFO_NULL,
};

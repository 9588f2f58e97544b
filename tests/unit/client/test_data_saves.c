/* What is on the disks although the program has called no fsync of the file: each file that is
 * closed (D60), and all files after a syncfs or an unmount (D61). */
#include "client/file/data.h"
#include "tests/unit/client/data_fixture.h"

enum { INODE = 2, SIZE = 8192 };

static unsigned unsynced_chunks(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < FAKE_CHUNKS; i++)
        count += df.cluster->chunks[i].id.inode != 0 && df.cluster->chunks[i].unsynced;
    return count;
}

static void write_and_close(uint64_t offset)
{
    CU_ASSERT_EQUAL(data_write(offset, SIZE, 1), 0);
    data_drain(); /* a buffered write would carry the sync itself */
    CU_ASSERT_EQUAL(data_flush(), 0);
    client_release(df.handle);
}

static void create_synced(void)
{
    data_be_mount();
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, SIZE, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* ---- closes ---- */

static void open_with_truncate(void)
{
    data_open_for(INODE, OPEN_WRITE | OPEN_TRUNCATE);
}

/* A new file, an append, an overwrite, and a file that is truncated and written again. */
static void each_close_syncs(void)
{
    data_be_mount();
    data_create("a");
    write_and_close(0);
    CU_ASSERT_EQUAL(unsynced_chunks(), 0);
    data_open(INODE);
    write_and_close(SIZE);
    CU_ASSERT_EQUAL(unsynced_chunks(), 0);
    data_open(INODE);
    write_and_close(0);
    CU_ASSERT_EQUAL(unsynced_chunks(), 0);
    open_with_truncate();
    write_and_close(0);
    CU_ASSERT(unsynced_chunks() == 0 && df.cluster->files[INODE].size == SIZE);
}

static void release_syncs_what_a_mapping_wrote(void)
{
    create_synced();
    open_with_truncate();
    CU_ASSERT_EQUAL(data_truncate(SIZE), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(data_write(0, SIZE, 1), 0);
    client_release(df.handle);
    data_sleep_ms(100);
    CU_ASSERT(unsynced_chunks() == 0 && df.cluster->files[INODE].blocks > 0);
}

/* The truncate is at the leader, so the close must not return before the data is written. */
static void close_waits_for_a_private_rewrite(void)
{
    df.client->behind =
        (struct client_write_behind){.from = INODE, .next = 100, .end = 1000, .generation = 1};
    data_sleep_ms(2000);
    create_synced();
    open_with_truncate();
    write_and_close(0);
    CU_ASSERT(unsynced_chunks() == 0 && df.cluster->files[INODE].size == SIZE);
}

/* ---- the whole mount ---- */

static int sync_all(void)
{
    data_begin();
    client_sync_all(df.client, data_on_done, NULL);
    return data_wait();
}

static void set_servers_away(bool is_away)
{
    for (unsigned i = 0; i < FAKE_TARGETS; i++) {
        df.cluster->target[i].fail_status = -ERR_NO_LEASE;
        df.cluster->target[i].fail_count = is_away ? 100000 : 0;
    }
}

/* They stay open, and their bytes are on the chunkservers. */
static void write_files(unsigned count)
{
    data_be_mount();
    for (unsigned i = 0; i < count; i++) {
        data_create("a");
        CU_ASSERT_EQUAL(data_write(0, SIZE, 1), 0);
        data_drain();
    }
    CU_ASSERT_EQUAL(unsynced_chunks(), count);
}

/* An open file, one whose last close is under way, and one with unsent bytes. */
static void sync_all_syncs_each_file(void)
{
    write_files(2);
    df.cluster->defers_syncs = true;
    client_release(df.handle);
    data_create("unsent");
    df.cluster->defers_syncs = false;
    CU_ASSERT_EQUAL(data_write(0, SIZE, 1), 0);
    CU_ASSERT(sync_all() == 0 && unsynced_chunks() == 0);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT_EQUAL(df.cluster->files[INODE + i].size, SIZE);
    unsigned syncs = df.cluster->syncs;
    CU_ASSERT(sync_all() == 0 && df.cluster->syncs == syncs);
}

/* A syncfs must not cost more with each open file. A visit would wait at the closed gate. */
static void write_out_visits_no_clean_file(void)
{
    write_files(1);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    struct file_data *clean = df.handle->file->data;
    write_files(1);
    clean->gate_closed = true;
    data_begin();
    client_write_out(df.client, true, data_on_done, NULL);
    data_sleep_ms(100);
    CU_ASSERT(df.pending == 0 && list_empty(&clean->waiting));
    gate_open(clean);
    CU_ASSERT(data_wait() == 0 && unsynced_chunks() == 0);
    CU_ASSERT(list_empty(&df.client->data->dirty_files));
}

static void sync_all_outlasts_a_power_cut(void)
{
    write_files(2);
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
    CU_ASSERT(sync_all() == 0 && unsynced_chunks() == 0);
    CU_ASSERT(df.cluster->files[INODE].size == SIZE && df.cluster->files[INODE + 1].size == SIZE);
    CU_ASSERT_FALSE(client_take_directory_loss(df.client, ROOT_INODE));
}

/* P6: it fails in time while the chunkservers are away, and the next one makes up for it. */
static void sync_all_fails_without_servers(void)
{
    write_files(2);
    set_servers_away(true);
    uint64_t begun_ms = loop_now_ms();
    CU_ASSERT_NOT_EQUAL(sync_all(), 0);
    CU_ASSERT(loop_now_ms() < begun_ms + df.client->deadline_ms + 2000);
    CU_ASSERT_FALSE(client_take_directory_loss(df.client, ROOT_INODE));
    set_servers_away(false);
    CU_ASSERT(sync_all() == 0 && unsynced_chunks() == 0);
}

/* The root and the file keep the loss, because the caller may be unable to pass it on. */
static void sync_all_reports_a_loss_once(void)
{
    write_files(1);
    struct fake_target *head = fake_cluster_member(df.cluster, INODE, 0, 0);
    head->fail_status = -ERR_IO;
    head->fail_count = 1;
    CU_ASSERT_EQUAL(sync_all(), -ERR_IO);
    CU_ASSERT_EQUAL(sync_all(), 0);
    CU_ASSERT(client_take_directory_loss(df.client, ROOT_INODE));
    data_open(INODE);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    client_release(df.handle);
}

static void end_of_a_mount_syncs(void)
{
    write_files(2);
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
    CU_ASSERT(data_close() == 0 && unsynced_chunks() == 0);
    CU_ASSERT(df.cluster->files[INODE].size == SIZE && df.cluster->goodbyes == 1);
}

/* Its syncs are still under way when the client is freed. */
static void end_of_a_mount_fails_without_servers(void)
{
    write_files(2);
    set_servers_away(true);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_status = 0; /* no answer */
    CU_ASSERT(data_close() == -ERR_TIMEOUT && df.cluster->commits == 0);
    CU_ASSERT_EQUAL(df.cluster->goodbyes, 0); /* D40: the session must expire */
}

#define TESTS(T)                          \
    T(each_close_syncs)                   \
    T(release_syncs_what_a_mapping_wrote) \
    T(close_waits_for_a_private_rewrite)  \
    T(sync_all_syncs_each_file)           \
    T(write_out_visits_no_clean_file)     \
    T(sync_all_outlasts_a_power_cut)      \
    T(sync_all_fails_without_servers)     \
    T(sync_all_reports_a_loss_once)       \
    T(end_of_a_mount_syncs)               \
    T(end_of_a_mount_fails_without_servers)

CU_TestInfo tests_data_saves[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

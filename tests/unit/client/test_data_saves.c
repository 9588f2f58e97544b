/* What is on the disks although the program has called no fsync of the file: a file that is
 * truncated and written again (D60), and all files after an unmount (D61). */
#include "client/core/loss_bits.h"
#include "client/file/data.h"
#include "tests/unit/client/data_fixture.h"

enum { INODE = 2, SIZE = 8192 };

static const struct client_caller root;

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

/* ---- rewrites ---- */

static void open_with_truncate(void)
{
    data_open_for(INODE, OPEN_WRITE | OPEN_TRUNCATE);
}

static void truncate_the_handle(void)
{
    data_open(INODE);
    CU_ASSERT_EQUAL(data_truncate(0), 0);
}

static void truncate_by_name(void)
{
    data_begin();
    client_setattr(df.client, &root, INODE, NULL, &(struct client_setattr){.valid = SETATTR_SIZE},
                   data_on_attr, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    data_open(INODE);
}

/* A shell closes the descriptor that it has duplicated. */
static void close_a_duplicate(void)
{
    open_with_truncate();
    CU_ASSERT_EQUAL(data_flush(), 0);
}

static void close_and_open_again(void)
{
    close_a_duplicate();
    client_release(df.handle);
    data_sleep_ms(60000);
    data_open(INODE);
}

/* The first of several children writes a part, and exits. */
static void close_after_a_part(void)
{
    open_with_truncate();
    CU_ASSERT_EQUAL(data_write(0, 100, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
}

static void set_the_size_first(void)
{
    open_with_truncate();
    CU_ASSERT_EQUAL(data_truncate(SIZE), 0);
}

static void reserve_first(void)
{
    open_with_truncate();
    data_begin();
    client_fallocate(df.handle, &root, CLIENT_ALLOCATE, 0, SIZE, data_on_done, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
}

static void let_another_mount_truncate(void)
{
    fake_cluster_cut(df.cluster, INODE);
    df.cluster->recalled = INODE;
    data_recall_all();
    data_sleep_ms(2000);
    data_open(INODE);
}

static void close_syncs_each_rewrite(void)
{
    static void (*const ways[])(void) = {
        open_with_truncate, truncate_the_handle,  truncate_by_name,
        close_a_duplicate,  close_and_open_again, close_after_a_part,
        set_the_size_first, reserve_first,        let_another_mount_truncate,
    };
    create_synced();
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        ways[i]();
        write_and_close(0);
        CU_ASSERT_EQUAL(unsynced_chunks(), 0);
        CU_ASSERT_EQUAL(df.cluster->files[INODE].size, SIZE);
    }
}

/* `cp -p` sets the time before it closes, which commits the data without a sync. */
static void close_syncs_a_committed_rewrite(void)
{
    create_synced();
    open_with_truncate();
    CU_ASSERT_EQUAL(data_write(0, SIZE, 1), 0);
    data_begin();
    client_write_out(df.client, true, data_on_done, NULL);
    CU_ASSERT(data_wait() == 0 && unsynced_chunks() == 1);
    CU_ASSERT(data_flush() == 0 && unsynced_chunks() == 0);
    client_release(df.handle);
}

static void release_syncs_a_mapped_rewrite(void)
{
    create_synced();
    set_the_size_first();
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(data_write(0, SIZE, 1), 0);
    client_release(df.handle);
    data_sleep_ms(100);
    CU_ASSERT(unsynced_chunks() == 0 && df.cluster->files[INODE].blocks > 0);
}

/* The truncate is at the leader, so the close must not return before the data is written. */
static void close_waits_for_a_private_rewrite(void)
{
    df.client->behind = (struct client_write_behind){.from = INODE, .next = 100, .end = 1000};
    data_sleep_ms(2000);
    create_synced();
    open_with_truncate();
    write_and_close(0);
    CU_ASSERT(unsynced_chunks() == 0 && df.cluster->files[INODE].size == SIZE);
}

/* New files and appends stay cheap, also while a reader keeps a rewritten file open. */
static void other_closes_do_not_sync(void)
{
    data_be_mount();
    data_create("a");
    write_and_close(0);
    CU_ASSERT_EQUAL(unsynced_chunks(), 1);
    data_open_for(INODE, OPEN_READ);
    struct client_handle *reader = df.handle;
    fake_cluster_cut(df.cluster, INODE);
    df.cluster->chunks[0].unsynced = false;
    open_with_truncate();
    write_and_close(0);
    data_open(INODE);
    write_and_close(SIZE);
    data_sleep_ms(100);
    CU_ASSERT_EQUAL(unsynced_chunks(), 1);
    client_release(reader);
}

/* D11: the result of a close may be ignored, so the error stays for an fsync. */
static void close_reports_a_lost_rewrite(void)
{
    create_synced();
    open_with_truncate();
    CU_ASSERT_EQUAL(data_write(0, WINDOW_SIZE, 1), 0);
    data_sleep_ms(100);
    fake_cluster_power_cut(df.cluster, true);
    CU_ASSERT_EQUAL(data_flush(), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    client_release(df.handle);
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

/* As the mount does when it remembers too many (D52). */
static void replace_writes_by_a_loss_bit(uint64_t inode)
{
    struct client_file *f = file_get(df.client, inode);
    file_data_get(f)->chunks->items[0]->unsynced = false;
    file_drop(f);
    loss_bits_set_maybe_lost(df.client, inode, FAKE_COPIES, UINT64_MAX);
}

static void write_files(unsigned count)
{
    data_be_mount();
    for (unsigned i = 0; i < count; i++) {
        data_create("a");
        write_and_close(0);
    }
    CU_ASSERT_EQUAL(unsynced_chunks(), count);
}

/* A closed file, one without its delegation, one that only has a loss bit, and an open one. */
static void sync_all_syncs_each_file(void)
{
    write_files(3);
    df.cluster->recalled = INODE;
    data_sleep_ms(2000);
    replace_writes_by_a_loss_bit(INODE + 1);
    data_create("open");
    CU_ASSERT_EQUAL(data_write(0, SIZE, 1), 0);
    CU_ASSERT_EQUAL(sync_all(), 0);
    CU_ASSERT(unsynced_chunks() == 0 && df.cluster->files[INODE + 3].size == SIZE);
    unsigned syncs = df.cluster->syncs;
    CU_ASSERT(sync_all() == 0 && df.cluster->syncs == syncs);
    client_release(df.handle);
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
    fake_cluster_power_cut(df.cluster, true);
    CU_ASSERT_EQUAL(sync_all(), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(sync_all(), 0);
    CU_ASSERT(client_take_directory_loss(df.client, ROOT_INODE));
    data_open(INODE);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    client_release(df.handle);
}

static void end_of_a_mount_syncs(void)
{
    write_files(2);
    CU_ASSERT(data_close() == 0 && unsynced_chunks() == 0);
}

/* Its syncs are still under way when the client is freed. */
static void end_of_a_mount_fails_without_servers(void)
{
    write_files(2);
    set_servers_away(true);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_status = 0; /* no answer */
    df.client->deadline_ms = 60000;            /* longer than data_wait waits */
    CU_ASSERT(data_close() == -ERR_TIMEOUT && df.cluster->goodbyes == 1);
}

#define TESTS(T)                         \
    T(close_syncs_each_rewrite)          \
    T(close_syncs_a_committed_rewrite)   \
    T(release_syncs_a_mapped_rewrite)    \
    T(close_waits_for_a_private_rewrite) \
    T(other_closes_do_not_sync)          \
    T(close_reports_a_lost_rewrite)      \
    T(sync_all_syncs_each_file)          \
    T(sync_all_fails_without_servers)    \
    T(sync_all_reports_a_loss_once)      \
    T(end_of_a_mount_syncs)              \
    T(end_of_a_mount_fails_without_servers)

CU_TestInfo tests_data_saves[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

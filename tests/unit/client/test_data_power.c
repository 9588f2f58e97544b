/* The losses that remain around a power cut of the chunkservers: those of a tool, which keeps no
 * bytes, and those that a disk reports. Each is an error, and none is committed. What a mount does
 * about a power cut is in test_data_resend.c. */
#include "client/core/clock.h"
#include "client/file/data.h"
#include "tests/unit/client/data_fixture.h"

static void write_one(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 8192, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
}

/* The chunkservers have it, and the leader has not heard of it. */
static void write_uncommitted(uint64_t offset, uint32_t size)
{
    CU_ASSERT_EQUAL(data_write(offset, size, 2), 0);
    data_drain();
}

/* P1: what was written, and not synced, when all its servers lost power may be gone: a sync later
 * must not say that it is there. When only the processes died it is. And a close has synced. */
static void sync_after_a_power_cut(void)
{
    write_one();
    write_uncommitted(0, 4096);
    fake_cluster_power_cut(df.cluster, false);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    write_uncommitted(0, 4096);
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(data_fsync(), 0); /* told once */
    CU_ASSERT_EQUAL(data_write(0, 4096, 4), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    client_release(df.handle);
    data_sleep_ms(50);
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
    data_open(2);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT(data_read(0, 4096) == 0 && data_is_pattern(0, 4096, 4));
    client_release(df.handle);
}

/* Returns when the leader has the commit of an overwrite, whose fsync still waits for the sync. */
static void commit_before_the_sync(void)
{
    unsigned commits = df.cluster->commits;
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    data_send(); /* a buffered write would carry the sync itself */
    df.cluster->defers_syncs = true;
    data_begin();
    client_fsync(df.handle, data_on_done, NULL);
    while (df.pending > 0 && (df.cluster->commits == commits ||
                              df.handle->file->attr.version != df.cluster->files[2].version))
        data_sleep_ms(5);
    CU_ASSERT_EQUAL(df.pending, 1);
    df.cluster->defers_syncs = false;
}

/* P1: the commit's reply alone does not end the fsync. */
static void overwrite_commits_beside_its_sync(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_fsync(), 0);
    commit_before_the_sync();
    CU_ASSERT_EQUAL(data_wait(), 0);
    commit_before_the_sync();
    fake_cluster_power_cut(df.cluster, true);
    CU_ASSERT_EQUAL(data_wait(), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(data_read(0, 8192), 0);
    CU_ASSERT_EQUAL(df.read_size, 8192);
    client_release(df.handle);
}

static void on_mtime(void *ret_mtime_ns, int status, const struct wire_attr *attr)
{
    if (status == 0)
        *(int64_t *)ret_mtime_ns = attr->mtime_ns;
    data_on_attr(NULL, status, attr);
}

/* D70: the leader refuses the commit that an fsync has deferred. A backup must still see a new
 * mtime, also through the writer's own mount. */
static void refused_deferred_commit_leaves_a_new_mtime(void)
{
    data_be_mount();
    write_one();
    struct file_data *fd = df.handle->file->data;
    for (unsigned i = 0; i < 20 && !fd->mark.owes_time; i++) {
        CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
        CU_ASSERT_EQUAL(data_fsync(), 0);
    }
    CU_ASSERT_FATAL(fd->mark.owes_time);
    int64_t old_ns = df.cluster->files[2].mtime_ns, seen_ns = old_ns;
    df.cluster->commit_fails = -ERR_ACCESS;
    CU_ASSERT_EQUAL(data_flush(), -ERR_ACCESS);
    CU_ASSERT_FALSE(df.handle->file->dirty);
    CU_ASSERT_EQUAL(df.handle->file->attr.version, df.cluster->files[2].version);
    data_begin();
    client_getattr(df.client, &(struct client_caller){0}, 2, on_mtime, &seen_ns);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT(seen_ns > old_ns && seen_ns == df.cluster->files[2].mtime_ns);
    client_release(df.handle);
}

static int rename_a(uint32_t flags)
{
    data_begin();
    client_rename(df.client, &(struct client_caller){0}, ROOT_INODE, slice_str("a"), ROOT_INODE,
                  slice_str("b"), flags, data_on_attr, NULL);
    return data_wait();
}

/* D43. The fake leader refuses each rename that reaches it. */
static void rename_syncs_first(void)
{
    data_create("a");
    write_uncommitted(0, 8192);
    CU_ASSERT_EQUAL(rename_a(RENAME_FLAG_NOREPLACE), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(df.cluster->syncs, 0);
    CU_ASSERT_EQUAL(rename_a(0), -ERR_CROSS_DEVICE);
    CU_ASSERT(df.cluster->syncs == 1 && df.cluster->files[2].size == 8192);
    CU_ASSERT_EQUAL(rename_a(0), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(df.cluster->syncs, 1);
    write_uncommitted(0, 4096);
    data_recall_all(); /* the name must be looked up */
    fake_cluster_power_cut(df.cluster, true);
    CU_ASSERT_EQUAL(rename_a(0), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(rename_a(0), -ERR_FORGOTTEN); /* until a sync has reported it */
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(rename_a(0), -ERR_CROSS_DEVICE);
    client_release(df.handle);
}

static void on_seek(void *arg, int status, uint64_t offset)
{
    (void)offset;
    data_on_done(arg, status);
}

/* All copies of the file's chunks end there, as after a power cut. */
static void lose_end(uint32_t length)
{
    for (unsigned i = 0; i < FAKE_CHUNKS; i++)
        if (df.cluster->chunks[i].id.inode == 2 && df.cluster->chunks[i].length > length)
            df.cluster->chunks[i].length = length;
}

/* D8: what was committed and is not there is an error, until a truncate takes it away. */
static void lost_end_is_an_error(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_truncate(1 << 20), 0);
    client_release(df.handle);
    lose_end(5000);
    data_open(2);
    CU_ASSERT_EQUAL(data_read(0, 8192), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT_EQUAL(data_read(4096, 904), 0); /* a stream, which reads ahead */
    CU_ASSERT_EQUAL(data_read(4096, 905), -ERR_LOST_CHUNK);
    data_begin();
    client_seek(df.handle, 0, CLIENT_SEEK_HOLE, on_seek, NULL);
    CU_ASSERT_EQUAL(data_wait(), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(data_write(8192, 100, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(data_truncate(5000), 0);
    CU_ASSERT_EQUAL(data_write(8192, 100, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(data_read(0, 8292), 0);
    CU_ASSERT(data_is_pattern(0, 5000, 1) && data_is_zero(5000, 3192));
    client_release(df.handle);
}

/* D8: the same of a new chunk that the leader has not heard of. The file ends before it. */
static void lost_end_of_a_new_chunk(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, WINDOW_SIZE, 1), 0);
    while (df.handle->file->data->piece_count != 0)
        data_sleep_ms(1);
    lose_end(0);
    CU_ASSERT_EQUAL(data_write(WINDOW_SIZE, 100, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 0);
    client_release(df.handle);
}

static void recall_and_wait(void)
{
    df.cluster->recalled = client_handle_inode(df.handle);
    while (df.cluster->claimed != DELEG_MODE_NONE || df.handle->file->dirty)
        data_sleep_ms(1);
}

/* The file has that size, all of it can be read, and it can grow. */
static void expect_whole(uint32_t size)
{
    CU_ASSERT_EQUAL(df.cluster->files[2].size, size);
    CU_ASSERT_EQUAL(file_size(df.handle->file), size);
    CU_ASSERT_EQUAL(data_write(size, 100, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
    data_open(2);
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), 0);
    CU_ASSERT_EQUAL(df.read_size, size + 100);
    CU_ASSERT(data_is_pattern(size, 100, 3));
    client_release(df.handle);
}

/* D36: SQLite's journal. The fsync that reports the loss must not commit it. */
static void forgotten_chunk_is_not_committed(void)
{
    data_create("a");
    write_uncommitted(0, 8720);
    lose_end(0);
    fake_cluster_power_cut(df.cluster, true);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(df.cluster->slot_count[2], 0);
    expect_whole(0);
}

static void lose_growth(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_fsync(), 0);
    write_uncommitted(8192, 500);
    lose_end(8192);
    fake_cluster_power_cut(df.cluster, true);
}

/* D36: a log, whose loss is found by an fsync, or by the next write or read. */
static void forgotten_growth_is_taken_back(void)
{
    lose_growth();
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    expect_whole(8192);
}

static void refused_write_takes_growth_back(void)
{
    lose_growth();
    CU_ASSERT_EQUAL(data_write(8692, 500, 2), 0);
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    expect_whole(8192);
}

static void forgotten_growth_is_no_zeros(void)
{
    lose_growth();
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), -ERR_LOST_CHUNK);
    CU_ASSERT(data_read(0, 8192) == 0 && data_is_pattern(0, 8192, 1));
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    expect_whole(8192);
}

/* D36: growth, sent or not, an overwrite, and a stream. */
static void recall_syncs_all(void)
{
    data_be_mount();
    data_create("a");
    write_uncommitted(0, 8192);
    recall_and_wait();
    CU_ASSERT_EQUAL(data_write(8192, 100, 2), 0);
    recall_and_wait();
    CU_ASSERT_EQUAL(df.cluster->syncs, 2);
    CU_ASSERT_EQUAL(data_write(0, 100, 2), 0);
    recall_and_wait();
    CU_ASSERT_EQUAL(df.cluster->syncs, 3);
    for (unsigned i = 1; i <= 5; i++)
        CU_ASSERT_EQUAL(data_write((uint64_t)i << 20, 1 << 20, i), 0);
    recall_and_wait();
    CU_ASSERT(df.cluster->commits == 4 && df.cluster->commit_unsynced == 0);
    client_release(df.handle);
}

/* D36: the blackout outlasts the fsync. Neither that nor the close after it commits the loss. */
static void late_sync_commits_nothing(void)
{
    data_teardown();
    data_setup_with(0, 1500);
    lose_growth();
    data_silence_targets(true);
    df.cluster->is_silent = true;
    df.client->cache.until_ms = 0;
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    data_silence_targets(false);
    df.cluster->is_silent = false;
    CU_ASSERT_EQUAL(data_flush(), -ERR_FORGOTTEN);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    expect_whole(8192);
}

/* D36: the same while the leader is up. */
static void late_sync_leaves_the_leader_alone(void)
{
    data_teardown();
    data_setup_with(0, 1500);
    lose_growth();
    data_silence_targets(true);
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    data_silence_targets(false);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    expect_whole(8192);
}

static int append(uint32_t size, uint64_t seed)
{
    struct client_append place = {0};
    data_begin();
    client_append(df.handle, &place, data_pattern(size, seed), 0, size, data_on_done, NULL);
    return data_wait();
}

/* D36: a refused write has ended the file. What another program appends then stays. */
static void append_after_a_refused_write_stays(void)
{
    lose_growth();
    write_uncommitted(8692, 500);
    struct client_handle *first = df.handle;
    data_open(2);
    CU_ASSERT_EQUAL(append(100, 4), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 8292);
    client_release(df.handle);
    client_release(first);
}

/* The file ends at 8192, and its chunk has more. A write leaves a gap there. */
static void expect_zeros_in_gap(void)
{
    CU_ASSERT_EQUAL(file_size(df.handle->file), 8192);
    CU_ASSERT_EQUAL(data_write(9000, 100, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(data_read(8192, 808), 0);
    CU_ASSERT(data_is_zero(0, 808));
    CU_ASSERT_EQUAL(data_read(0, 8192), 0);
    CU_ASSERT(data_is_pattern(0, 8192, 1));
    client_release(df.handle);
}

/* The disk will fail the sync, although the bytes stay readable. */
static void grow_on_a_failing_disk(void)
{
    data_be_mount();
    write_one();
    write_uncommitted(8192, 500);
    struct fake_target *head = fake_cluster_member(df.cluster, 2, 0, 0);
    head->fail_status = -ERR_IO;
    head->fail_count = 1;
}

/* D36: the bytes have survived after all. They must not come back in a hole. */
static void growth_taken_back_is_no_hole_with_data(void)
{
    grow_on_a_failing_disk();
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    expect_zeros_in_gap();
}

/* D40: nor for the next writer. After a recall this mount knows no more than any other. */
static void next_writer_sees_no_growth_taken_back(void)
{
    grow_on_a_failing_disk();
    recall_and_wait();
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    expect_zeros_in_gap();
}

/* D40: the same for a write that arrived behind one that failed. */
static void next_writer_sees_nothing_behind_a_failed_write(void)
{
    data_be_mount();
    write_one();
    write_uncommitted(8500, 400);
    struct fake_target *head = fake_cluster_member(df.cluster, 2, 0, 0);
    head->fail_status = -ERR_FILE_TOO_BIG;
    head->fail_count = 1;
    write_uncommitted(8192, 100);
    recall_and_wait();
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    expect_zeros_in_gap();
}

/* D40: only a session that expires makes the next writer renew the file. */
static void mount_with_uncommitted_bytes_closes_no_session(void)
{
    data_be_mount();
    write_one();
    write_uncommitted(8192, 500);
    df.cluster->commit_fails = -ERR_NO_SPACE;
    client_release(df.handle);
    CU_ASSERT_EQUAL(data_close(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(df.cluster->goodbyes, 0);
}

static void remove_chunk(uint32_t index)
{
    for (unsigned i = 0; i < FAKE_CHUNKS; i++)
        if (df.cluster->chunks[i].id.inode == 2 && df.cluster->chunks[i].id.index == index)
            df.cluster->chunks[i].id.generation = UINT32_MAX;
}

/* D36: the loss of a whole new chunk is told once. */
static void vanished_chunk_is_told_once(void)
{
    data_create("a");
    write_uncommitted(0, 8720);
    remove_chunk(0);
    fake_cluster_power_cut(df.cluster, true);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_FORGOTTEN);
    expect_whole(0);
}

/* D36: a write makes a new chunk while the periodic commit waits for its sync. */
static void chunk_made_during_a_sync(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE - 1000, 500, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    write_uncommitted(CHUNK_SIZE - 500, 500);
    struct fake_target *head = fake_cluster_member(df.cluster, 2, 0, 0);
    head->fail_status = -ERR_BUSY;
    head->fail_count = 1;
    struct file_data *fd = df.handle->file->data;
    flush_start(fd, FLUSH_TIMED, client_deadline(df.client), flush_nobody_waits, NULL);
    write_uncommitted(CHUNK_SIZE, 500);
    while (!list_empty(&fd->flushes))
        data_sleep_ms(1);
    remove_chunk(1);
    fake_cluster_power_cut(df.cluster, true);
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(file_size(df.handle->file), CHUNK_SIZE);
    CU_ASSERT_EQUAL(append(100, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, CHUNK_SIZE + 100);
    client_release(df.handle);
}

/* D50 */
static void first_write_meets_remains(void)
{
    data_create("f");
    struct fake_target *head = fake_cluster_member(df.cluster, 2, 0, 0);
    head->fail_status = -ERR_BUSY;
    head->fail_count = 1000;
    CU_ASSERT_EQUAL(data_write(65536, 4096, 1), 0);
    data_begin();
    client_fsync(df.handle, data_on_done, NULL);
    data_sleep_ms(50);
    df.cluster->has_remains = true;
    fake_cluster_power_cut(df.cluster, true);
    head->fail_count = 0;
    CU_ASSERT_EQUAL(data_wait(), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(df.cluster->slot_count[2], 0);
    client_release(df.handle);
}

#define TESTS(T)                                      \
    T(sync_after_a_power_cut)                         \
    T(rename_syncs_first)                             \
    T(lost_end_is_an_error)                           \
    T(lost_end_of_a_new_chunk)                        \
    T(first_write_meets_remains)                      \
    T(forgotten_chunk_is_not_committed)               \
    T(forgotten_growth_is_taken_back)                 \
    T(refused_write_takes_growth_back)                \
    T(forgotten_growth_is_no_zeros)                   \
    T(recall_syncs_all)                               \
    T(overwrite_commits_beside_its_sync)              \
    T(refused_deferred_commit_leaves_a_new_mtime)     \
    T(late_sync_commits_nothing)                      \
    T(late_sync_leaves_the_leader_alone)              \
    T(append_after_a_refused_write_stays)             \
    T(growth_taken_back_is_no_hole_with_data)         \
    T(next_writer_sees_no_growth_taken_back)          \
    T(next_writer_sees_nothing_behind_a_failed_write) \
    T(mount_with_uncommitted_bytes_closes_no_session) \
    T(vanished_chunk_is_told_once)                    \
    T(chunk_made_during_a_sync)

CU_TestInfo tests_data_power[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

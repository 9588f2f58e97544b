/* One file, several clients, and errors in between: no client's data is lost silently. The other
 * client is the fake cluster. */
#include "client/core/table.h"
#include "client/file/data.h"
#include "client/file/map_load.h"
#include "tests/unit/client/data_fixture.h"
#include "client/core/clock.h"

static const struct client_caller root;

static void write_one(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
}

static bool is_byte(size_t at, size_t size, uint8_t byte)
{
    for (size_t i = 0; i < size; i++)
        if (df.read_data[at + i] != byte)
            return false;
    return df.read_size >= at + size;
}

/* What another client wrote where this one knew a hole is read, once its size was heard. */
static void holes_are_filled_by_others(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_truncate(3ull * CHUNK_SIZE), 0);
    CU_ASSERT_EQUAL(data_read(CHUNK_SIZE, 4096), 0);
    CU_ASSERT(data_is_zero(0, 4096));
    fake_cluster_write(df.cluster, 2, CHUNK_SIZE, 4096, 0x5a);
    data_recall_all();
    data_begin();
    client_getattr(df.client, &root, 2, data_on_attr, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_read(CHUNK_SIZE, 4096), 0);
    CU_ASSERT(is_byte(0, 4096, 0x5a));
    client_release(df.handle);
}

/* The syncs of chunks that two fsyncs cost, after another host has written two chunks. */
static unsigned syncs_after_others(bool is_clean)
{
    fake_cluster_write(df.cluster, 2, 0, 4096, 1);
    fake_cluster_write(df.cluster, 2, CHUNK_SIZE, 4096, 1);
    df.cluster->files[2].ctime_ns = client_time_ns(df.client) - 60000000000;
    df.cluster->clean_index = is_clean ? df.cluster->index : 0;
    data_sleep_ms(1000);
    df.cluster->clean_index = 0; /* as after an election */
    data_sleep_ms(1000);
    data_recall_all();
    data_open(2);
    unsigned syncs = df.cluster->syncs;
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
    return df.cluster->syncs - syncs;
}

/* P1: an fsync is for the file, whoever has written it. */
static void sync_is_for_others_too(void)
{
    data_create("a");
    client_release(df.handle);
    CU_ASSERT_EQUAL(syncs_after_others(false), 2); /* the disks do not flush */
    CU_ASSERT_EQUAL(syncs_after_others(true), 0);
}

static void on_read_size(void *arg, int status, const struct slice *pieces, unsigned count,
                         size_t size)
{
    (void)pieces, (void)count;
    *(size_t *)arg = size;
    data_on_done(NULL, status);
}

static void fail_targets(unsigned count)
{
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = count; /* no answer */
}

/* P11: the read waits for its shard, and another call brings the map with the cut. */
static void waiting_read_meets_a_cut(void)
{
    size_t size = 1;
    write_one();
    client_release(df.handle);
    data_recall_all();
    data_open(2);
    fail_targets(100000);
    data_begin();
    client_read(df.handle, 0, 4096, on_read_size, &size);
    data_sleep_ms(50);
    fake_cluster_power_cut(df.cluster, true);
    client_heard_table(df.client, df.cluster->table.version);
    df.cluster->keep_garbage = true;
    fake_cluster_cut(df.cluster, 2);
    df.cluster->cut_generation[2] = ++df.cluster->files[2].chunk_generation;
    data_sleep_ms(50);
    file_refresh(df.handle->file, client_deadline(df.client), flush_nobody_waits, NULL);
    data_sleep_ms(50);
    fail_targets(0);
    CU_ASSERT(data_wait() == 0 && size == 0);
    client_release(df.handle);
}

static void on_one(void *arg, int status)
{
    *(int *)arg = status;
    data_on_done(NULL, status);
}

/* Two threads sync one descriptor when its session is lost: both hear that data is. */
static void each_sync_tells_its_loss(void)
{
    int first = 1, second = 1;
    write_one();
    df.cluster->hold = true;
    CU_ASSERT_EQUAL(data_write(0, 4096, 9), 0);
    data_begin();
    client_fsync(df.handle, on_one, &first);
    data_begin();
    client_fsync(df.handle, on_one, &second);
    data_sleep_ms(20);
    session_lost(df.client, df.client->session.id);
    data_wait();
    CU_ASSERT(first == -ERR_IO && second == -ERR_IO);
    df.cluster->hold = false;
    data_sleep_ms(50);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* A write fails and is told while another thread writes behind it; written again, everything is in
 * the file. */
static void size_after_a_failed_write(void)
{
    write_one();
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_status = -ERR_NO_SPACE;
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_count = 1;
    CU_ASSERT_EQUAL(data_write(8192, 4096, 2), 0);
    data_begin();
    client_fsync(df.handle, data_on_done, NULL);
    data_begin();
    client_write(df.handle, 12288, data_pattern(4096, 4), 0, 4096, data_on_done, NULL);
    data_wait();
    CU_ASSERT_EQUAL(data_write(12288, 4096, 4), 0);
    CU_ASSERT_EQUAL(data_write(8192, 4096, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 16384);
    CU_ASSERT_EQUAL(data_read(8192, 8192), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 3) && data_is_pattern(4096, 4096, 4));
    client_release(df.handle);
}

/* P1: another thread's write fails while an fsync waits for the disks, and that fsync reports it.
 * What is written after the report must not be cut off with the failed write. */
static void writes_after_a_late_failure_stay(void)
{
    enum { MIB = 1 << 20 };
    int reported = 1;
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, MIB, 1), 0);
    data_send();
    df.cluster->defers_syncs = true;
    client_fsync(df.handle, on_one, &reported);
    data_sleep_ms(330); /* between two tries of the sync */
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_status = -ERR_IO;
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_count = 1;
    CU_ASSERT_EQUAL(data_write(MIB, MIB, 2), 0);
    data_sleep_ms(20);
    df.cluster->defers_syncs = false;
    data_begin();
    data_wait();
    CU_ASSERT_EQUAL(reported, -ERR_IO);
    CU_ASSERT_EQUAL(data_write(MIB, MIB, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 2 * MIB);
    CU_ASSERT(data_read(MIB, 4096) == 0 && data_is_pattern(0, 4096, 3));
    client_release(df.handle);
}

/* P6: each write of a mirror's round would otherwise wait a whole timeout for the next session. */
static void no_write_waits_after_the_only_session(void)
{
    write_one();
    df.client->has_one_session = true;
    session_lost(df.client, df.client->session.id);
    uint64_t begun_ms = loop_now_ms();
    CU_ASSERT_EQUAL(data_write(8192, 4096, 2), -ERR_NO_SESSION);
    CU_ASSERT(loop_now_ms() < begun_ms + 1000);
    client_release(df.handle);
}

/* D9: bytes that were never committed do not come back after a truncate. */
static void uncommitted_bytes_go_with_a_truncate(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 8192, 3), 0);
    data_sleep_ms(IDLE_SEND_MS + 200);
    session_lost(df.client, df.client->session.id);
    CU_ASSERT_EQUAL(data_flush(), -ERR_IO);
    client_release(df.handle);
    data_sleep_ms(50);
    data_open(2);
    CU_ASSERT_EQUAL(data_truncate(0), 0);
    CU_ASSERT_EQUAL(data_write(8192, 4096, 4), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(data_read(0, 8192), 0);
    CU_ASSERT(data_is_zero(0, 8192));
    client_release(df.handle);
}

/* D9: where the bytes behind the old end cannot be made zeros the writer hears of it. */
static void failed_gap_is_told(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4 << 20, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(data_truncate(1000), 0);
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_status = -ERR_IO;
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_count = 1;
    CU_ASSERT_EQUAL(data_write(3 << 20, 4096, 2), -ERR_IO);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 1000);
    client_release(df.handle);
}

static void append_one(struct client_append *append, uint64_t seed)
{
    data_begin();
    client_append(df.handle, append, data_pattern(4096, seed), 0, 4096, data_on_done, NULL);
}

/* Those that wait for a flush do not all go where the file ended when they came. */
static void appends_follow_each_other(void)
{
    struct client_append appends[3] = {{0}};
    write_one();
    df.cluster->hold = true;
    append_one(&appends[0], 2);
    CU_ASSERT_TRUE(appends[0].is_placed);
    data_begin();
    client_flush(df.handle, data_on_done, NULL);
    append_one(&appends[1], 3);
    append_one(&appends[2], 4);
    CU_ASSERT_FALSE(appends[1].is_placed);
    df.cluster->hold = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT_TRUE(appends[i].is_placed && appends[i].offset == 4096 * (i + 1));
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), 0);
    CU_ASSERT_EQUAL(df.read_size, 16384);
    for (unsigned i = 0; i < 4; i++)
        CU_ASSERT_TRUE(data_is_pattern(4096 * i, 4096, i + 1));
    client_release(df.handle);
}

/* The append of a killed program does not come after its death. */
static void unwanted_appends_are_not_done(void)
{
    struct client_append append = {0};
    int status = 1;
    write_one();
    df.cluster->hold = true;
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    data_begin();
    client_flush(df.handle, data_on_done, NULL);
    data_begin();
    client_append(df.handle, &append, data_pattern(4096, 3), 0, 4096, on_one, &status);
    append.is_unwanted = true;
    df.cluster->hold = false;
    (void)data_wait();
    CU_ASSERT_EQUAL(status, -ERR_CANCELLED);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 4096);
    client_release(df.handle);
}

#define TESTS(T)                             \
    T(holes_are_filled_by_others)            \
    T(sync_is_for_others_too)                \
    T(waiting_read_meets_a_cut)              \
    T(each_sync_tells_its_loss)              \
    T(size_after_a_failed_write)             \
    T(writes_after_a_late_failure_stay)      \
    T(no_write_waits_after_the_only_session) \
    T(uncommitted_bytes_go_with_a_truncate)  \
    T(failed_gap_is_told)                    \
    T(appends_follow_each_other)             \
    T(unwanted_appends_are_not_done)

CU_TestInfo tests_data_others[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

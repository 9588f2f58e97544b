/* The data path without faults: cost of operations, contents, order. */
#include <string.h>

#include "client/file/data.h"
#include "tests/unit/client/data_fixture.h"

static const struct client_caller root;

/* A new small file costs one chunk write and one commit, a new big one no more than one write per
 * MiB and one commit. */
static void small_file_costs_two_rpcs(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 5000, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->writes, 1);
    CU_ASSERT_EQUAL(df.cluster->commits, 1);
    CU_ASSERT_EQUAL(df.cluster->changes, 0);
    CU_ASSERT_FALSE(client_handle_dirty(df.handle));
    CU_ASSERT_EQUAL(data_read(0, 10000), 0);
    CU_ASSERT_EQUAL(df.read_size, 5000);
    CU_ASSERT(data_is_pattern(0, 5000, 1));
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 5000);
    client_release(df.handle);
}

/* 4 KiB writes of a stream leave as 1 MiB requests. */
static void small_writes_are_gathered(void)
{
    data_create("a");
    for (unsigned i = 0; i < 1024; i++)
        CU_ASSERT_EQUAL(data_write(i * 4096, 4096, i), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->writes, 4);
    CU_ASSERT_EQUAL(df.cluster->commits, 1);
    CU_ASSERT_EQUAL(data_read(0, 4 << 20), 0);
    for (unsigned i = 0; i < 1024; i += 37)
        CU_ASSERT(data_is_pattern(i * 4096, 4096, i));
    client_release(df.handle);
}

/* fsync of one dirty run is a write with SYNC and a commit; of more, syncs come before the commit
 * (P1). */
static void fsync_syncs_before_it_commits(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE - 8192, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->writes, 1);
    CU_ASSERT_EQUAL(df.cluster->changes, 0);
    CU_ASSERT_EQUAL(df.cluster->syncs, 1);
    CU_ASSERT_EQUAL(df.cluster->commits, 1);
    df.cluster->delay_ms = 10;
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE - 8192, 4096, 2), 0);
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE - 4096, 3 << 20, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->commit_unsynced, 0);
    CU_ASSERT_EQUAL(df.cluster->commit_early, 0);
    CU_ASSERT_EQUAL(df.cluster->changes, 2);
    CU_ASSERT_EQUAL(data_fsync(), 0); /* nothing new: nothing sent */
    CU_ASSERT_EQUAL(df.cluster->changes, 2);
    CU_ASSERT_EQUAL(df.cluster->commits, 2);
    client_release(df.handle);
}

/* P1: the one write of a small file carries the sync of its close. */
static void close_syncs_before_it_commits(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT(df.cluster->syncs == 1 && df.cluster->changes == 0);
    CU_ASSERT(df.cluster->commits == 1 && df.cluster->commit_unsynced == 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->syncs, 1);
    client_release(df.handle);
}

/* Reads see unsent data over stored data over holes. */
static void reads_see_unsent_writes(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 100000, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(data_write(5000, 3000, 2), 0);
    CU_ASSERT_EQUAL(data_write(150000, 3000, 3), 0);
    CU_ASSERT_EQUAL(data_read(5000, 3000), 0);
    CU_ASSERT(data_is_pattern(0, 3000, 2));
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), 0);
    CU_ASSERT_EQUAL(df.read_size, 153000);
    CU_ASSERT(data_is_pattern(5000, 3000, 2));
    CU_ASSERT(data_is_zero(100000, 50000));
    CU_ASSERT(data_is_pattern(150000, 3000, 3));
    CU_ASSERT_EQUAL(data_read((uint64_t)3 * CHUNK_SIZE, 4096), 0);
    CU_ASSERT_EQUAL(df.read_size, 0);
    client_release(df.handle);
}

/* Cut and grown again, a file shows zeros where old bytes were (D9). */
static void grown_file_shows_no_old_bytes(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 300000, 1), 0);
    CU_ASSERT_EQUAL(data_truncate(1000), 0);
    CU_ASSERT_EQUAL(data_truncate(200000), 0);
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), 0);
    CU_ASSERT_EQUAL(df.read_size, 200000);
    CU_ASSERT(data_is_pattern(0, 1000, 1));
    CU_ASSERT(data_is_zero(1000, 199000));
    CU_ASSERT_EQUAL(data_truncate(1000), 0);
    CU_ASSERT_EQUAL(data_write(250000, 10, 2), 0); /* a gap inside a window */
    CU_ASSERT_EQUAL(data_truncate(260000), 0);
    CU_ASSERT_EQUAL(data_truncate(1000), 0);
    CU_ASSERT_EQUAL(data_write(5 << 20, 10, 2), 0); /* a gap of its own operation */
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(data_read(0, 4 << 20), 0);
    CU_ASSERT(data_is_zero(1000, (4 << 20) - 1000));
    client_release(df.handle);
}

/* Punched ranges read as zeros and stay so; the size follows the mode. */
static void punched_ranges_are_zeros(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 2 << 20, 1), 0);
    data_begin();
    client_fallocate(df.handle, &root, CLIENT_PUNCH_HOLE, 5000, 100000, data_on_done, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    data_begin();
    client_fallocate(df.handle, &root, CLIENT_ZERO_RANGE, 2000000, 500000, data_on_done, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_read(0, 4 << 20), 0);
    CU_ASSERT_EQUAL(df.read_size, 2500000);
    CU_ASSERT(data_is_pattern(0, 5000, 1));
    CU_ASSERT(data_is_zero(5000, 100000));
    CU_ASSERT(data_is_zero(2000000, 500000));
    client_release(df.handle);
}

/* A sequential reader is served by 1 MiB requests made ahead; a random 4 KiB read asks for 4 KiB.
 */
static void sequential_reads_fetch_ahead(void)
{
    enum { SIZE = 16 << 20, PART = 128 << 10 };
    data_create("a");
    for (uint64_t at = 0; at < SIZE; at += 1 << 20)
        CU_ASSERT_EQUAL(data_write(at, 1 << 20, at), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    for (uint64_t at = 0; at < SIZE; at += PART)
        CU_ASSERT_EQUAL(data_read(at, PART), 0);
    CU_ASSERT(df.cluster->reads <= 22);
    unsigned before = df.cluster->reads;
    struct client_counters counters, after;
    client_counters(df.client, &counters);
    for (unsigned i = 0; i < 20; i++)
        CU_ASSERT_EQUAL(data_read((i * 7919 % 4000) * 4096, 4096), 0);
    client_counters(df.client, &after);
    CU_ASSERT(df.cluster->reads - before <= 20);
    CU_ASSERT(after.bytes_read - counters.bytes_read <= 20 * 4096);
    client_release(df.handle);
}

/* The budget holds writers back: never more than the budget and one request per writer is held. */
static void budget_holds_writers_back(void)
{
    data_teardown();
    data_setup_with(4 << 20, 8000);
    df.cluster->hold = true;
    data_create("a");
    for (unsigned i = 0; i < 8; i++) {
        data_begin();
        client_write(df.handle, (uint64_t)i << 20, data_pattern(1 << 20, i), 0, 1 << 20,
                     data_on_done, NULL);
    }
    CU_ASSERT_EQUAL(df.pending, 4);
    df.cluster->hold = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(data_read(0, 4 << 20), 0);
    CU_ASSERT(data_is_pattern(0, 1 << 20, 0));
    CU_ASSERT(data_is_pattern(3 << 20, 1 << 20, 3));
    client_release(df.handle);
}

/* Scattered bytes are little data and much work: each is a request, and those in one block go one
 * after the other. They must not pile up, or a close and other mounts wait for minutes. */
static void scattered_writers_are_held_back(void)
{
    enum { MORE = 10, STEP = 500, SIZE = 5 };
    df.cluster->hold = true;
    data_create("a");
    for (unsigned i = 0; i < PIECES_MAX + MORE; i++) {
        data_begin();
        client_write(df.handle, i * STEP, data_pattern(SIZE, i), 0, SIZE, data_on_done, NULL);
    }
    CU_ASSERT_EQUAL(df.pending, MORE);
    df.cluster->hold = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->overlaps, 0);
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), 0);
    for (unsigned i = 0; i < PIECES_MAX + MORE; i++)
        CU_ASSERT(data_is_pattern(i * STEP, SIZE, i));
    client_release(df.handle);
}

/* A head would refuse more, and their data would travel again. Other chunks do not wait. */
static void one_chunk_has_few_requests(void)
{
    enum { COUNT = 4 * CHUNK_FLYING_MAX, STEP = 5 * BLOCK_SIZE };
    data_create("a");
    df.cluster->hold = true;
    for (unsigned i = 0; i < COUNT; i++)
        CU_ASSERT_EQUAL(data_write(i * STEP, BLOCK_SIZE, i), 0);
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE, BLOCK_SIZE, 0), 0);
    data_sleep_ms(IDLE_SEND_MS + 300);
    CU_ASSERT_EQUAL(df.cluster->writes, CHUNK_FLYING_MAX + 1);
    df.cluster->hold = false;
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->writes, COUNT + 1);
    CU_ASSERT_EQUAL(df.cluster->commit_early, 0);
    for (unsigned i = 0; i < COUNT; i++) {
        CU_ASSERT_EQUAL(data_read(i * STEP, BLOCK_SIZE), 0);
        CU_ASSERT(data_is_pattern(0, BLOCK_SIZE, i));
    }
    client_release(df.handle);
}

/* P6: in an outage the buffer is empty after two time limits, however many requests it holds. */
static void scattered_writes_fail_together(void)
{
    enum { DEADLINE_MS = 2000 };
    data_teardown();
    data_setup_with(0, DEADLINE_MS);
    data_create("a");
    df.cluster->hold = true;
    for (unsigned i = 0; i < 10 * CHUNK_FLYING_MAX; i++)
        CU_ASSERT_EQUAL(data_write(i * 2 * BLOCK_SIZE, BLOCK_SIZE, i), 0);
    data_sleep_ms(IDLE_SEND_MS + 2 * DEADLINE_MS + 500);
    CU_ASSERT_EQUAL(df.client->data->piece_count, 0);
    df.cluster->hold = false;
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* L18: another mount would wait for all of it. Writers of other files go on. */
static void one_file_buffers_little(void)
{
    enum { MORE = 3, SIZE = 1 << 20 };
    data_create("b");
    struct client_handle *other = df.handle;
    data_create("a");
    df.cluster->hold = true;
    for (unsigned i = 0; i < FILE_BUFFERED_MAX / SIZE + MORE; i++) {
        data_begin();
        client_write(df.handle, i * SIZE, data_pattern(SIZE, i), 0, SIZE, data_on_done, NULL);
    }
    data_begin();
    client_write(other, 0, data_pattern(SIZE, 0), 0, SIZE, data_on_done, NULL);
    CU_ASSERT_EQUAL(df.pending, MORE);
    df.cluster->hold = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    client_release(df.handle);
    client_release(other);
}

/* Data of a writer that stops leaves within a second and is committed within five. */
static void idle_data_leaves(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(df.cluster->writes, 0);
    data_sleep_ms(1300);
    CU_ASSERT_EQUAL(df.cluster->writes, 1);
    CU_ASSERT_EQUAL(df.cluster->commits, 0);
    data_sleep_ms(4000);
    CU_ASSERT_EQUAL(df.cluster->commits, 1);
    CU_ASSERT_FALSE(client_handle_dirty(df.handle));
    client_release(df.handle);
}

/* P4: only such a write can go through the journal, and then needs no overwrite entry. */
static void buffered_overwrite_carries_its_sync(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 8192, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    unsigned syncs = df.cluster->syncs, changes = df.cluster->changes;
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_TRUE(df.cluster->syncs == syncs + 1 && df.cluster->changes == changes);
    client_release(df.handle);
}

#define TESTS(T)                           \
    T(small_file_costs_two_rpcs)           \
    T(small_writes_are_gathered)           \
    T(fsync_syncs_before_it_commits)       \
    T(close_syncs_before_it_commits)       \
    T(reads_see_unsent_writes)             \
    T(grown_file_shows_no_old_bytes)       \
    T(punched_ranges_are_zeros)            \
    T(sequential_reads_fetch_ahead)        \
    T(budget_holds_writers_back)           \
    T(scattered_writers_are_held_back)     \
    T(one_chunk_has_few_requests)          \
    T(scattered_writes_fail_together)      \
    T(buffered_overwrite_carries_its_sync) \
    T(one_file_buffers_little)             \
    T(idle_data_leaves)

CU_TestInfo tests_data[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

/* The data path with servers that fail: who is asked again, and what becomes an error. */
#include "client/core/table.h"
#include "client/file/data.h"
#include "client/file/flush.h"
#include "client/file/file.h"
#include "common/wire/details.h"
#include "tests/unit/client/data_fixture.h"

static void write_one(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 8192, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
}

/* A bad block is read from another replica, reported and counted (P4). */
static void bad_block_is_read_elsewhere(void)
{
    write_one();
    struct fake_target *a = fake_cluster_member(df.cluster, 2, 0, 0);
    struct fake_target *b = fake_cluster_member(df.cluster, 2, 0, 1);
    a->corrupt = true;
    CU_ASSERT_EQUAL(data_read(0, 8192), 0);
    CU_ASSERT(data_is_pattern(0, 8192, 1));
    a->corrupt = false;
    b->corrupt = true;
    CU_ASSERT_EQUAL(data_read(0, 8192), 0);
    CU_ASSERT(data_is_pattern(0, 8192, 1));
    CU_ASSERT_EQUAL(a->suspects + b->suspects, 1);
    a->corrupt = true;
    CU_ASSERT_EQUAL(data_read(0, 8192), -ERR_CORRUPT);
    data_sleep_ms(20);
    CU_ASSERT_EQUAL(a->suspects + b->suspects, 3);
    struct client_counters counters;
    client_counters(df.client, &counters);
    CU_ASSERT_EQUAL(counters.crc_errors, 3);
    client_release(df.handle);
}

/* A chunk that no replica has is an error, never zeros (D8); unless another client cut the file. */
static void lost_chunk_is_an_error(void)
{
    write_one();
    struct fake_target *a = fake_cluster_member(df.cluster, 2, 0, 0);
    struct fake_target *b = fake_cluster_member(df.cluster, 2, 0, 1);
    a->lost = true;
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    b->lost = true;
    CU_ASSERT_EQUAL(data_read(0, 4096), -ERR_LOST_CHUNK);
    a->lost = b->lost = false;
    fake_cluster_cut(df.cluster, 2);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT_EQUAL(df.read_size, 0);
    client_release(df.handle);
}

static void on_late_map(void *arg, int status)
{
    (void)arg;
    CU_ASSERT_EQUAL(status, 0);
}

/* The leader answers a refresh before a commit adds a chunk, and its reply comes after the
 * commit's. */
static void late_map_drops_no_chunk(void)
{
    data_be_mount();
    write_one();
    df.cluster->holds_map = true;
    file_refresh(file_find(df.client, 2), loop_now_ms() + 10000, on_late_map, NULL);
    data_sleep_ms(20);
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE, 4096, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    fake_cluster_send_map(df.cluster);
    data_sleep_ms(20);
    CU_ASSERT_EQUAL(data_read(CHUNK_SIZE, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 2));
    client_release(df.handle);
}

/* T9: others may take all the space that is freed. The program must then hear that the disk is
 * full. */
static void vain_wait_for_space_ends_with_enospc(void)
{
    write_one();
    struct fake_target *head = fake_cluster_member(df.cluster, 2, 0, 0);
    head->fail_status = -ERR_BUSY;
    head->fail_detail = DETAIL_AWAITS_SPACE;
    head->fail_count = UINT32_MAX;
    CU_ASSERT_EQUAL(data_write(8192, 4096, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    head->fail_count = 0;
    client_release(df.handle);
}

/* A full store is final, and each handle hears of it until it has synced (D11). */
static void full_store_is_told_once(void)
{
    write_one();
    struct client_handle *first = df.handle;
    data_open(2);
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_status = -ERR_NO_SPACE;
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_count = 1;
    CU_ASSERT_EQUAL(data_write(8192, 4096, 2), 0);
    CU_ASSERT_EQUAL(data_flush(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(data_flush(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 8192); /* nothing is promised behind it */
    client_release(df.handle);
    df.handle = first;
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* P4: the size still includes the append that a full disk has refused. */
static void dropped_growth_is_no_zeros(void)
{
    write_one();
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_status = -ERR_NO_SPACE;
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_count = 1;
    CU_ASSERT_EQUAL(data_write(8192, 4096, 2), 0);
    data_sleep_ms(2000); /* it is sent without a flush */
    CU_ASSERT_EQUAL(data_read(8192, 4096), -ERR_IO);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(data_read(8192, 4096), 0); /* beyond the end */
    client_release(df.handle);
}

/* A head that fell silent is replaced by a newer table; the write arrives once. */
static void write_follows_the_new_head(void)
{
    write_one();
    struct fake_target *head = fake_cluster_member(df.cluster, 2, 0, 0);
    head->fail_status = -ERR_NO_LEASE;
    head->fail_count = 1000;
    CU_ASSERT_EQUAL(data_write(0, 4096, 7), 0);
    data_begin();
    client_flush(df.handle, data_on_done, NULL);
    data_sleep_ms(300);
    CU_ASSERT_EQUAL(df.pending, 1);
    fake_cluster_drop_head(df.cluster, 2, 0);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 7));
    client_release(df.handle);
}

/* A write is under way to a server that never answers. As soon as the table says that it is down
 * the write goes to the next one, though nobody else asks the leader for anything. */
static void write_leaves_a_dead_head(void)
{
    write_one();
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_status = 0;
    fake_cluster_member(df.cluster, 2, 0, 0)->fail_count = 1000;
    CU_ASSERT_EQUAL(data_write(0, 4096, 7), 0);
    data_begin();
    client_fsync(df.handle, data_on_done, NULL);
    data_sleep_ms(100);
    CU_ASSERT_EQUAL(df.pending, 1);
    fake_cluster_drop_head(df.cluster, 2, 0);
    uint64_t begin = loop_now_ms();
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT(loop_now_ms() - begin < 4000); /* far below any limit of a single request */
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 7));
    client_release(df.handle);
}

/* One deadline for the whole call: neither the chunk's sync nor the commit after it begins anew. */
static void sync_has_one_deadline(void)
{
    data_teardown();
    data_setup_with(0, 1500);
    write_one();
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    data_drain();
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = 100000; /* no answer */
    df.cluster->commit_fails = -ERR_BUSY;
    uint64_t begin = loop_now_ms();
    CU_ASSERT_NOT_EQUAL(data_fsync(), 0);
    CU_ASSERT(loop_now_ms() - begin >= 1400 && loop_now_ms() - begin < 2800);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = 0;
    df.cluster->commit_fails = 0;
    unsigned syncs = df.cluster->syncs;
    CU_ASSERT_EQUAL(data_fsync(), 0); /* it has forgotten nothing */
    CU_ASSERT_EQUAL(df.cluster->syncs, syncs + 1);
    client_release(df.handle);
}

/* B14: what is under way when the time of a sync is over stays dirty, and the next one waits for
 * it. Here 8 of 12 MiB were sent first, and are given up; the rest has just begun. It must not
 * stay behind a hole (P11). */
static void check_the_rest(int (*first_call)(void))
{
    data_teardown();
    data_setup_with(0, 1500);
    data_create("a");
    df.cluster->hold = true;
    for (unsigned i = 0; i < 12; i++)
        CU_ASSERT_EQUAL(data_write((uint64_t)i << 20, 1 << 20, i), 0);
    uint64_t begin = loop_now_ms();
    CU_ASSERT_NOT_EQUAL(first_call(), 0);
    CU_ASSERT(loop_now_ms() - begin < 2800);
    CU_ASSERT(client_handle_dirty(df.handle));
    df.cluster->hold = false;
    CU_ASSERT_EQUAL(data_fsync() == 0, first_call == data_fsync); /* a close leaves the error */
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 0);
    CU_ASSERT_EQUAL(data_write(0, 1 << 20, 11), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), 0);
    CU_ASSERT(data_is_pattern(0, 1 << 20, 11));
    client_release(df.handle);
}

static void next_sync_waits_for_the_rest(void)
{
    check_the_rest(data_fsync);
    check_the_rest(data_flush);
}

/* A replica that does not answer is left for another one, once. */
static void silent_replica_is_left(void)
{
    write_one();
    for (unsigned i = 0; i < 2; i++) {
        fake_cluster_member(df.cluster, 2, 0, i)->fail_count = i == 0;
        fake_cluster_member(df.cluster, 2, 0, i)->fail_status = 0;
    }
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT_EQUAL(data_read(4096, 4096), 0);
    client_release(df.handle);
}

/* With nobody to answer an operation ends at its deadline (P6), and its error is sticky. */
static void deadline_is_kept(void)
{
    data_teardown();
    data_setup_with(0, 1500);
    write_one();
    for (unsigned i = 0; i < FAKE_TARGETS; i++) {
        df.cluster->target[i].fail_status = -ERR_NO_LEASE;
        df.cluster->target[i].fail_count = 100000;
    }
    uint64_t begin = loop_now_ms();
    CU_ASSERT_EQUAL(data_read(0, 4096), -ERR_UNAVAILABLE);
    CU_ASSERT(loop_now_ms() - begin >= 1400 && loop_now_ms() - begin < 2500);
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    begin = loop_now_ms();
    CU_ASSERT_EQUAL(data_flush(), -ERR_UNAVAILABLE);
    CU_ASSERT(loop_now_ms() - begin < 2500);
    CU_ASSERT_FALSE(client_handle_dirty(df.handle));
    client_release(df.handle);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = 0;
}

/* A killed process closes its file while the flush of its close is still under way: the flush ends
 * in peace. */
static void release_during_a_flush(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 8192, 1), 0);
    data_begin();
    client_flush(df.handle, data_on_done, NULL);
    CU_ASSERT_EQUAL(df.pending, 1);
    client_release(df.handle);
    CU_ASSERT_EQUAL(data_wait(), 0);
    data_open(2);
    CU_ASSERT_EQUAL(data_read(0, 8192), 0);
    CU_ASSERT(data_is_pattern(0, 8192, 1));
    client_release(df.handle);
}

/* Unflushed data of a lost session is an error, not a promise; the file goes on with the next
 * session (D28). */
static void lost_session_drops_data(void)
{
    write_one();
    df.cluster->hold = true;
    CU_ASSERT_EQUAL(data_write(0, 4096, 9), 0);
    data_begin();
    client_fsync(df.handle, data_on_done, NULL);
    data_sleep_ms(20);
    session_lost(df.client, df.client->session.id);
    CU_ASSERT_EQUAL(data_wait(), -ERR_IO);
    df.cluster->hold = false;
    data_sleep_ms(50);
    CU_ASSERT_EQUAL(data_write(0, 4096, 10), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 10));
    client_release(df.handle);
}

/* D11: a child's copy of the descriptor is closed, and nobody sees the result. The writer goes on
 * behind what is lost. */
static void close_leaves_the_error(void)
{
    write_one();
    df.cluster->hold = true;
    CU_ASSERT_EQUAL(data_write(8192, 1000, 2), 0);
    session_lost(df.client, df.client->session.id);
    df.cluster->hold = false;
    CU_ASSERT_EQUAL(data_flush(), -ERR_IO);
    CU_ASSERT_EQUAL(data_write(9192, 1000, 3), -ERR_IO);
    CU_ASSERT_EQUAL(data_flush(), -ERR_IO);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 8192);
    client_release(df.handle);
    data_open(2);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    CU_ASSERT_EQUAL(data_write(9192, 1000, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

static void expect_kept(uint64_t offset, uint64_t seed)
{
    client_release(df.handle);
    data_sleep_ms(50);
    data_open(2);
    CU_ASSERT_EQUAL(data_read(offset, 8192), 0);
    CU_ASSERT(data_is_pattern(0, 8192, seed));
}

/* L44: the file is committed when the leader has room again. */
static void commit_waits_for_room(void)
{
    write_one();
    df.cluster->commit_fails = -ERR_NO_SPACE;
    CU_ASSERT_EQUAL(data_write(8192, 500, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(data_truncate(0), -ERR_NO_SPACE); /* the commit would undo it */
    df.cluster->commit_fails = 0;
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 8692);
    client_release(df.handle);
}

/* P1: the metadata was full, or did not answer, when a new chunk was committed. What is written to
 * that chunk afterwards and flushed without an error is there, for others, too. */
static void check_failed_commit(int error)
{
    write_one();
    df.cluster->commit_fails = error;
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE, 8192, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), error);
    df.cluster->commit_fails = 0;
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE, 8192, 4), 0);
    CU_ASSERT_EQUAL(data_flush(), 0); /* as a close does */
    expect_kept(CHUNK_SIZE, 4);
    client_release(df.handle);
}

static void chunk_of_a_failed_commit(void)
{
    check_failed_commit(-ERR_NO_SPACE);
}

static void chunk_of_a_void_commit(void)
{
    check_failed_commit(-ERR_STALE_HANDLE);
}

/* P1, D28: the same with a session that was lost before the commit. */
static void chunk_of_a_lost_session(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE, 8192, 3), 0);
    data_sleep_ms(IDLE_SEND_MS + 200); /* it is written, and not committed */
    session_lost(df.client, df.client->session.id);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    data_sleep_ms(50);
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE, 8192, 4), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    expect_kept(CHUNK_SIZE, 4);
    client_release(df.handle);
}

static void on_read(void *arg, int status, const struct slice *pieces, unsigned count, size_t size)
{
    (void)pieces, (void)count, (void)size;
    data_on_done(arg, status);
}

/* D28: a tool's read of lost growth waits for a new map. It must not report the end of the file. */
static void lost_session_fails_a_read(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_write(8192, 500, 2), 0);
    data_drain();
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
    df.cluster->holds_map = true;
    data_begin();
    client_read(df.handle, 8192, 500, on_read, NULL);
    while (df.pending > 0 && df.cluster->holds_map)
        data_sleep_ms(1);
    CU_ASSERT_EQUAL_FATAL(df.pending, 1);
    session_lost(df.client, df.client->session.id);
    CU_ASSERT_EQUAL(data_wait(), -ERR_IO);
    fake_cluster_send_map(df.cluster);
    client_release(df.handle);
}

/* The file is given up while a chunkserver is zeroing a hole. */
static void an_abandoned_hole_fails(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_fsync(), 0);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = 100000; /* no answer */
    data_begin();
    client_fallocate(df.handle, &(struct client_caller){0}, CLIENT_PUNCH_HOLE, 0, 4096,
                     data_on_done, NULL);
    data_sleep_ms(50);
    CU_ASSERT_EQUAL(df.pending, 1);
    file_data_abandon(df.handle->file, -ERR_IO);
    CU_ASSERT_EQUAL(data_wait(), -ERR_IO);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = 0;
    client_release(df.handle);
}

/* P6: progress extends the deadline of a sync, but the sync still has one. */
static void sync_ends_after_its_last_progress(void)
{
    data_teardown();
    data_setup_with(0, 1500);
    write_one();
    df.cluster->hold = true;
    CU_ASSERT_EQUAL(data_write(0, 4096, 9), 0);
    data_begin();
    client_fsync(df.handle, data_on_done, NULL);
    struct file_data *fd = df.handle->file->data;
    struct flush *flush = CONTAINER_OF(fd->flushes.next, struct flush, node);
    fd->moved_ms = loop_now_ms() + 1000;
    loop_timer_start_ms(&flush->timer, 0); /* its first deadline */
    data_sleep_ms(50);
    CU_ASSERT(df.pending == 1 && loop_timer_is_running(&flush->timer));
    CU_ASSERT_NOT_EQUAL(data_wait(), 0);
    df.cluster->hold = false;
    client_release(df.handle);
}

/* A reader holds no lease that a move would recall. The old servers have forgotten the chunk. */
static void sync_follows_a_move(void)
{
    write_one();
    client_release(df.handle);
    data_open_for(2, OPEN_READ);
    fake_cluster_move(df.cluster, 2, 1);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* The mount has capacity for only one more request. */
static void queued_claims_get_their_turn(void)
{
    struct client_handle *handles[3];
    data_be_mount();
    for (unsigned i = 0; i < 3; i++) {
        data_create((char[]){(char)('a' + i), '\0'});
        handles[i] = df.handle;
    }
    session_lost(df.client, df.client->session.id);
    df.client->calls.count[META_DELEG] += CLIENT_DELEGS_MAX - 1;
    df.cluster->refuses_claims = true;
    for (unsigned i = 0; i < 3; i++) {
        data_begin();
        client_write(handles[i], 0, data_pattern(4096, i), 0, 4096, data_on_done, NULL);
    }
    data_sleep_ms(500);
    CU_ASSERT_FALSE(list_empty(&df.client->delegs.queued));
    df.cluster->refuses_claims = false;
    CU_ASSERT(data_wait() == 0 && df.worst == 0);
    df.client->calls.count[META_DELEG] -= CLIENT_DELEGS_MAX - 1;
    for (unsigned i = 0; i < 3; i++)
        client_release(handles[i]);
}

#define TESTS(T)                            \
    T(bad_block_is_read_elsewhere)          \
    T(late_map_drops_no_chunk)              \
    T(lost_chunk_is_an_error)               \
    T(dropped_growth_is_no_zeros)           \
    T(full_store_is_told_once)              \
    T(write_follows_the_new_head)           \
    T(write_leaves_a_dead_head)             \
    T(vain_wait_for_space_ends_with_enospc) \
    T(sync_has_one_deadline)                \
    T(next_sync_waits_for_the_rest)         \
    T(silent_replica_is_left)               \
    T(an_abandoned_hole_fails)              \
    T(sync_ends_after_its_last_progress)    \
    T(sync_follows_a_move)                  \
    T(queued_claims_get_their_turn)         \
    T(deadline_is_kept)                     \
    T(release_during_a_flush)               \
    T(close_leaves_the_error)               \
    T(lost_session_drops_data)              \
    T(lost_session_fails_a_read)            \
    T(commit_waits_for_room)                \
    T(chunk_of_a_void_commit)               \
    T(chunk_of_a_failed_commit)             \
    T(chunk_of_a_lost_session)

CU_TestInfo tests_data_faults[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

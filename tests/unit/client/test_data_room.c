/* The bounds of a mount's write buffer, which keeps each byte until it is durable. Writers wait at
 * a limit, and in an outage they time out, but no accepted byte is dropped (P6). */
#include "client/file/data.h"
#include "tests/unit/client/view.h"

constexpr uint64_t INODE = 2;
constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr uint64_t BUFFER_BYTES = 4 * MIB;
constexpr unsigned DEADLINE_MS = 2000;

static void mount_with(uint64_t buffer_bytes, unsigned deadline_ms)
{
    data_teardown();
    data_setup_with(buffer_bytes, deadline_ms);
    data_be_mount();
    data_create("a");
}

static uint64_t bytes_in_buffer(void)
{
    return df.client->data->buffered_bytes + df.client->data->kept_bytes;
}

static void streams_stay_within_the_buffer(void)
{
    constexpr unsigned FILES = 3;
    constexpr uint64_t FILE_BYTES = 6 * MIB;
    struct client_handle *handles[FILES];
    mount_with(BUFFER_BYTES, DEADLINE_MS);
    for (unsigned i = 0; i < FILES; i++) {
        data_create("b");
        handles[i] = df.handle;
    }
    uint64_t begun_ms = loop_now_ms();
    for (uint64_t at = 0; at < FILE_BYTES; at += MIB) {
        for (unsigned i = 0; i < FILES; i++) {
            df.handle = handles[i];
            CU_ASSERT_EQUAL(data_write(at, MIB, at), 0);
            CU_ASSERT(bytes_in_buffer() <= BUFFER_BYTES);
        }
    }
    CU_ASSERT(loop_now_ms() < begun_ms + IDLE_SEND_MS); /* no writer has waited for a timer */
    for (unsigned i = 0; i < FILES; i++) {
        df.handle = handles[i];
        CU_ASSERT(data_flush() == 0 && df.cluster->files[INODE + 1 + i].size == FILE_BYTES);
    }
    CU_ASSERT_EQUAL(bytes_in_buffer(), 0);
}

/* The sync begins long before the limit, and the stream goes on until it reaches that. */
static void one_file_keeps_little(void)
{
    data_be_mount();
    data_create("a");
    const struct file_data *fd = file_data_get(df.handle->file);
    struct buf *block = data_pattern(MIB, 1);
    uint64_t size = 0;
    df.cluster->defers_syncs = true;
    for (; df.pending == 0 && size <= FILE_KEPT_MAX + MIB; size += MIB) {
        CU_ASSERT_EQUAL(list_empty(&fd->flushes), size < FILE_KEPT_SYNC);
        data_begin();
        client_write(df.handle, size, buf_ref(block), 0, MIB, data_on_done, nullptr);
        data_drain();
        data_sleep_ms(1);
    }
    buf_unref(block);
    CU_ASSERT(df.pending == 1 && size == FILE_KEPT_MAX + 2 * MIB);
    CU_ASSERT(fd->kept_bytes == size && df.cluster->commits == 0);
    df.cluster->defers_syncs = false;
    CU_ASSERT(data_wait() == 0 && fd->kept_bytes <= FILE_KEPT_MAX);
    CU_ASSERT(data_flush() == 0 && df.cluster->files[INODE].size == size);
}

/* Each has a buffer and a record of its own, so a limit on their bytes would bound nothing. */
static void tiny_writes_count_as_blocks(void)
{
    constexpr uint64_t COUNT = 32;
    constexpr uint64_t STEP = 100;
    mount_with(4 * COUNT * BLOCK_SIZE, DEADLINE_MS);
    for (uint64_t i = 0; i < 8 * COUNT; i++) {
        CU_ASSERT_EQUAL(data_write(i * STEP, 1, i), 0);
        data_drain();
        if (i < COUNT)
            CU_ASSERT_EQUAL(bytes_in_buffer(), (i + 1) * BLOCK_SIZE);
        CU_ASSERT(bytes_in_buffer() <= 4 * COUNT * BLOCK_SIZE);
    }
    CU_ASSERT(df.cluster->commits >= 2);
    CU_ASSERT(data_flush() == 0 && bytes_in_buffer() == 0);
}

static void set_servers_away(bool is_away)
{
    for (unsigned i = 0; i < FAKE_TARGETS; i++) {
        df.cluster->target[i].fail_status = -ERR_NO_LEASE;
        df.cluster->target[i].fail_count = is_away ? UINT32_MAX : 0;
    }
}

static void fill_the_buffer(void)
{
    for (uint64_t at = 0; at < BUFFER_BYTES; at += MIB)
        CU_ASSERT_EQUAL(data_write(at, MIB, at), 0);
}

static void expect_stored(uint64_t size)
{
    CU_ASSERT(data_fsync() == 0 && df.cluster->files[INODE].size == size);
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
    for (uint64_t at = 0; at < size; at += MIB)
        CU_ASSERT(data_read(at, MIB) == 0 && data_is_pattern(0, MIB, at));
}

/* The write that times out is in the buffer already. A program that repeats it must not let the
 * buffer grow. */
static void an_outage_fails_only_the_writer(void)
{
    mount_with(BUFFER_BYTES, DEADLINE_MS);
    set_servers_away(true);
    fill_the_buffer();
    uint64_t begun_ms = loop_now_ms();
    CU_ASSERT_EQUAL(data_write(BUFFER_BYTES, MIB, BUFFER_BYTES), -ERR_TIMEOUT);
    uint64_t late_ms = loop_now_ms();
    CU_ASSERT(late_ms >= begun_ms + DEADLINE_MS && late_ms < begun_ms + DEADLINE_MS + 500);
    CU_ASSERT_EQUAL(data_write(BUFFER_BYTES + MIB, MIB, 0), -ERR_TIMEOUT);
    CU_ASSERT(loop_now_ms() == late_ms && bytes_in_buffer() == BUFFER_BYTES + MIB);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_TIMEOUT);
    CU_ASSERT_EQUAL(bytes_in_buffer(), BUFFER_BYTES + MIB);
    set_servers_away(false);
    expect_stored(BUFFER_BYTES + MIB);
    CU_ASSERT_EQUAL(data_write(0, MIB, 0), 0);
}

/* The kernel would not repeat it. */
static void a_write_back_outwaits_an_outage(void)
{
    mount_with(BUFFER_BYTES, DEADLINE_MS);
    CU_ASSERT_EQUAL(data_truncate(BUFFER_BYTES + MIB), 0);
    set_servers_away(true);
    fill_the_buffer();
    data_begin();
    client_write_back(df.handle, BUFFER_BYTES, data_pattern(MIB, BUFFER_BYTES), 0, MIB,
                      data_on_done, nullptr);
    data_sleep_ms(2 * DEADLINE_MS);
    CU_ASSERT_EQUAL(df.pending, 1);
    set_servers_away(false);
    CU_ASSERT_EQUAL(data_wait(), 0);
    expect_stored(BUFFER_BYTES + MIB);
}

/* The resend needs no space of its own. */
static void a_full_buffer_is_resent(void)
{
    mount_with(BUFFER_BYTES, DEADLINE_MS);
    df.cluster->defers_syncs = true;
    fill_the_buffer();
    data_begin();
    client_write(df.handle, BUFFER_BYTES, data_pattern(MIB, BUFFER_BYTES), 0, MIB, data_on_done,
                 nullptr);
    data_sleep_ms(200);
    CU_ASSERT_EQUAL(df.pending, 1);
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
    df.cluster->defers_syncs = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    expect_stored(BUFFER_BYTES + MIB);
}

/* The return of the lost delegation waits for the write-backs, and the resend for that return. */
static void a_lost_session_frees_write_backs(void)
{
    mount_with(BUFFER_BYTES, DEADLINE_MS);
    CU_ASSERT_EQUAL(data_truncate(BUFFER_BYTES + 2 * MIB), 0);
    set_servers_away(true);
    fill_the_buffer();
    for (uint64_t at = BUFFER_BYTES; at < BUFFER_BYTES + 2 * MIB; at += MIB) {
        data_begin();
        client_write_back(df.handle, at, data_pattern(MIB, at), 0, MIB, data_on_done, nullptr);
        if (at == BUFFER_BYTES) {
            CU_ASSERT_EQUAL(df.pending, 1);
            view_lose_session();
        }
        CU_ASSERT_EQUAL(df.pending, 0);
    }
    set_servers_away(false);
    expect_stored(BUFFER_BYTES + 2 * MIB);
}

#define TESTS(T)                        \
    T(streams_stay_within_the_buffer)   \
    T(one_file_keeps_little)            \
    T(tiny_writes_count_as_blocks)      \
    T(an_outage_fails_only_the_writer)  \
    T(a_write_back_outwaits_an_outage)  \
    T(a_lost_session_frees_write_backs) \
    T(a_full_buffer_is_resent)

CU_TestInfo tests_data_room[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

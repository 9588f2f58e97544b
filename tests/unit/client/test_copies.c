/* Numbers of copies: set at once, or by a job that copies a file's chunks into another table and
 * switches them; readers go on. */
#include <string.h>

#include "tests/unit/client/data_fixture.h"
#include "client/file/file.h"
#include "client/core/clock.h"
#include "client/core/table.h"

static const struct client_caller root;

static uint8_t copies_told;

static void on_copies(void *arg, int status, const struct wire_attr *attr, const char *detail)
{
    CU_ASSERT_PTR_NOT_NULL(detail);
    CU_ASSERT_EQUAL(attr != NULL, status == 0);
    copies_told = attr ? attr->layout : 0;
    data_on_done(arg, status);
}

static int set_copies(uint64_t inode, uint8_t copies)
{
    data_begin();
    client_change_copies(df.client, &root, inode, (struct layout_request){.copies = copies},
                         on_copies, NULL);
    return data_wait();
}

/* Two chunks with a hole between them, and one that is not full. */
static void write_parts(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 5000, 1), 0);
    CU_ASSERT_EQUAL(data_write(CHUNK_SIZE + 4096, 3000000, 2), 0);
    CU_ASSERT_EQUAL(data_write((uint64_t)3 * CHUNK_SIZE, 100, 3), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
}

static void expect_parts(void)
{
    CU_ASSERT_EQUAL(data_read(0, 1 << 20), 0);
    CU_ASSERT(data_is_pattern(0, 5000, 1));
    CU_ASSERT(data_is_zero(5000, (1 << 20) - 5000));
    CU_ASSERT_EQUAL(data_read(CHUNK_SIZE, 4 << 20), 0);
    CU_ASSERT(data_is_zero(0, 4096));
    CU_ASSERT(data_is_pattern(4096, 3000000, 2));
    CU_ASSERT_EQUAL(data_read((uint64_t)3 * CHUNK_SIZE, 4096), 0);
    CU_ASSERT_EQUAL(df.read_size, 100);
    CU_ASSERT(data_is_pattern(0, 100, 3));
}

/* Whoever has the file open with the old chunk map reads the new chunks when the old ones are gone;
 * so again and again. */
static void moves_are_read_through(void)
{
    write_parts();
    client_release(df.handle);
    data_open(2);
    expect_parts();
    for (unsigned round = 0; round < 4; round++) {
        uint8_t copies = round % 2 ? 2 : 3;
        CU_ASSERT_EQUAL(set_copies(2, copies), 0);
        CU_ASSERT_EQUAL(copies_told, copies);
        expect_parts();
    }
    CU_ASSERT_EQUAL(df.cluster->moves, 4);
    struct client_places places;
    client_places(df.handle, &places);
    CU_ASSERT(places.layout == 2 && places.copies_now == 2 && places.chunk_count == 3);
    CU_ASSERT(places.server_count >= 2 && places.server_count <= 3);
    CU_ASSERT_EQUAL(data_write(0, 4096, 9), 0); /* a writer of afterwards */
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(set_copies(2, 3), 0);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 9));
    client_release(df.handle);
}

/* The file has moved, and the table that it was in is gone: a reader with the old chunk map finds
 * out, without waiting for a table that nobody will form. */
static void tables_go_behind_a_reader(void)
{
    write_parts();
    client_release(df.handle);
    for (unsigned round = 0; round < 4; round++) {
        uint8_t copies = round % 2 ? 2 : 3;
        data_open(2);
        struct client_file *f = df.handle->file;
        CU_ASSERT_EQUAL(data_read(0, 4096), 0); /* it has the chunk map */
        CU_ASSERT_EQUAL(set_copies(2, copies), 0);
        file_map(f)->layout = 5 - copies; /* as another client, which nobody has told */
        CU_ASSERT_TRUE(shard_table_unform(&df.cluster->table, ++df.cluster->index, 5 - copies));
        client_heard_table(df.client, df.cluster->table.version);
        data_sleep_ms(100);
        uint64_t begun = loop_now_ms();
        expect_parts();
        CU_ASSERT_TRUE(loop_now_ms() - begun < 1000);
        client_release(df.handle);
    }
}

/* A caller that wants no job gets an error if the change needs one. A blocked job is cancelled: the
 * program that set the attribute waits for it, and nothing must change after its call has
 * failed. */
static void blocked_jobs_are_cancelled(void)
{
    write_parts();
    data_begin();
    client_set_copies(df.client, &root, 2, (struct layout_request){.copies = 3}, on_copies, NULL);
    CU_ASSERT_EQUAL(data_wait(), -ERR_NOT_EMPTY_STATE);
    df.cluster->is_blocked = true;
    CU_ASSERT_EQUAL(set_copies(2, 3), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(df.cluster->job_state, JOB_CANCELLED);
    CU_ASSERT_EQUAL(df.cluster->files[2].layout, 2);
    df.cluster->is_blocked = false;
    expect_parts();
    CU_ASSERT_EQUAL(set_copies(2, 3), 0);
    expect_parts();
    client_release(df.handle);
}

/* A file gets other copies while a reader keeps it open: a sync later has nothing to complain of.
 */
static void syncs_after_a_move(void)
{
    write_parts();
    struct client_handle *writer = df.handle;
    data_open_for(2, OPEN_READ);
    client_release(writer);
    data_sleep_ms(50);
    df.cluster->keep_garbage = true;
    CU_ASSERT_EQUAL(set_copies(2, 3), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    struct client_handle *reader = df.handle;
    data_open(2);
    CU_ASSERT_EQUAL(data_write(0, 4096, 9), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
    client_release(reader);
}

/* D12: a writer of whom the leader did not know (its session was lost) wrote to chunks that are
 * garbage: it is told, also when it met the new ones before its commit; what it writes after the
 * next open is right. */
static void unknown_writers_are_told(void)
{
    write_parts();
    for (unsigned round = 0; round < 2; round++) {
        df.cluster->keep_garbage = true;
        fake_cluster_move(df.cluster, 2, round ? 2 : 3);
        CU_ASSERT_EQUAL(data_write(0, 4096, 8), 0);
        if (round == 1) {
            data_begin();
            file_refresh(df.handle->file, client_deadline(df.client), data_on_done, NULL);
            CU_ASSERT_EQUAL(data_wait(), 0);
        }
        CU_ASSERT_EQUAL(data_flush(), -ERR_STALE_HANDLE);
        df.cluster->keep_garbage = false;
        client_release(df.handle);
        data_sleep_ms(50);
        data_open(2);
        CU_ASSERT_EQUAL(data_write(0, 4096, 20 + round), 0);
        CU_ASSERT_EQUAL(data_flush(), 0);
        client_release(df.handle);
        data_sleep_ms(50);
        data_open(2);
        CU_ASSERT_EQUAL(data_read(0, 4096), 0);
        CU_ASSERT(data_is_pattern(0, 4096, 20 + round));
    }
    client_release(df.handle);
}

/* A file without data changes at once; what is written then goes to the new table. */
static void empty_files_change_at_once(void)
{
    data_create("a");
    client_release(df.handle);
    CU_ASSERT_EQUAL(set_copies(2, 3), 0);
    CU_ASSERT_EQUAL(df.cluster->moves, 0);
    CHECK(shard_table_form(&df.cluster->table, ++df.cluster->index, 3) == 0);
    data_open(2);
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->chunks[0].copies, 3);
    client_release(df.handle);
}

static void count_call(void *arg, int status, const struct wire_attr *attr, const char *detail)
{
    (void)status, (void)attr, (void)detail;
    ++*(unsigned *)arg;
}

static unsigned calls;

/* A client that is closed while it waits for jobs tells whoever waits. */
static void closing_ends_waiting(void)
{
    write_parts();
    calls = 0;
    df.cluster->is_blocked = true;
    client_change_copies(df.client, &root, 2, (struct layout_request){.copies = 3}, count_call,
                         &calls);
    data_sleep_ms(100);
    client_change_copies(df.client, &root, 2, (struct layout_request){.copies = 3}, count_call,
                         &calls);
    CU_ASSERT_EQUAL(calls, 0);
    client_release(df.handle);
}

static void on_ping(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    (void)code, (void)body, (void)detail;
    data_on_done(arg, status);
}

/* Any user can make that many calls wait. The keep-alive is of the same kind as the ping. */
static void waiting_for_jobs_stops_no_other_call(void)
{
    enum { CHANGES = 16 * CLIENT_PLAIN_MAX };
    write_parts();
    calls = 0;
    df.cluster->is_out_of_jobs = true;
    for (unsigned i = 0; i < CHANGES; i++)
        client_change_copies(df.client, &root, 2, (struct layout_request){.copies = 3}, count_call,
                             &calls);
    data_sleep_ms(1000);
    uint64_t begun_ms = loop_now_ms();
    data_begin();
    client_leader_call(df.client, MSG_ping, slice_of("", 0), on_ping, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT(calls == 0 && loop_now_ms() < begun_ms + 100);
    client_release(df.handle);
}

#define TESTS(T)                  \
    T(moves_are_read_through)     \
    T(tables_go_behind_a_reader)  \
    T(blocked_jobs_are_cancelled) \
    T(syncs_after_a_move)         \
    T(unknown_writers_are_told)   \
    T(empty_files_change_at_once) \
    T(closing_ends_waiting)       \
    T(waiting_for_jobs_stops_no_other_call)

CU_TestInfo tests_copies[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

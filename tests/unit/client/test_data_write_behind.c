/* A close that is answered before its data is written (docs/internals/coherence.md, "Metadata
 * write-behind"), and chunkservers that do not take it. */
#include <unistd.h>

#include "client/api/page_cache.h"
#include "client/core/queue.h"
#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "common/net/bulk.h"
#include "tests/unit/client/data_fixture.h"

enum { DEADLINE_MS = 1500, WAIT_MS = 5, WAITS_MAX = 2000, LAST = 8192 };

static const struct client_caller root;

static void servers_fail(int status, unsigned count)
{
    for (unsigned i = 0; i < FAKE_TARGETS; i++) {
        df.cluster->target[i].fail_status = status;
        df.cluster->target[i].fail_count = count;
    }
}

/* All files are our own, and this one is open. */
static void create_one(unsigned deadline_ms)
{
    unsigned waits = 0;
    data_teardown();
    data_setup_with(0, deadline_ms);
    data_be_mount();
    df.client->behind =
        (struct client_write_behind){.from = 2, .next = 100, .end = 1000, .generation = 1};
    while (!df.client->behind.has_room && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    data_create("a");
}

/* And it is written and closed. */
static void close_one(unsigned deadline_ms, int status, unsigned count)
{
    create_one(deadline_ms);
    servers_fail(status, count);
    CU_ASSERT_EQUAL(data_write(0, WINDOW_SIZE, 1), 0); /* leaves at once */
    CU_ASSERT_EQUAL(data_write(WINDOW_SIZE, LAST, 2), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->commits, 0);
}

static void on_found(void *arg, int status, uint64_t offset)
{
    (void)offset;
    data_on_done(arg, status);
}

/* A chunk enters the map when its first write has ended. Until then it looks like a hole. */
static void unsent_data_is_no_hole(void)
{
    close_one(DEADLINE_MS, -ERR_NO_LEASE, 100000);
    for (unsigned i = 0; i < 2; i++) {
        data_begin();
        client_seek(df.handle, 0, i ? CLIENT_SEEK_HOLE : CLIENT_SEEK_DATA, on_found, NULL);
        CU_ASSERT_EQUAL(data_wait(), -ERR_TIMEOUT);
    }
    servers_fail(0, 0);
    df.client->deadline_ms = 20000;
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

/* L20: what was answered with success is not given up after the time of a call. */
static void contents_have_no_deadline(void)
{
    close_one(DEADLINE_MS, -ERR_NO_LEASE, 100000);
    client_release(df.handle);
    data_sleep_ms(DEADLINE_MS + 500);
    servers_fail(0, 0);
    df.client->deadline_ms = 20000;
    data_open(2);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, WINDOW_SIZE + LAST);
    CU_ASSERT_EQUAL(data_read(WINDOW_SIZE, LAST), 0);
    CU_ASSERT(data_is_pattern(0, LAST, 2));
    client_release(df.handle);
}

/* A close is in no hurry with its commit. But an fsync behind it is. */
static void only_who_waits_ends_the_pause(void)
{
    close_one(20000, 0, 0);
    loop_timer_start_ms(&df.client->queue.pause, 60000);
    uint64_t began_ms = loop_now_ms();
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT(loop_now_ms() < began_ms + 1000); /* other timers end the pause after seconds */
    CU_ASSERT_EQUAL(df.cluster->files[2].size, WINDOW_SIZE + LAST);
    client_release(df.handle);
    close_one(20000, 0, 0);
    client_release(df.handle);
    CU_ASSERT_EQUAL(df.client->queue.awaited, 0);
}

/* The file is dirty only because its renewal was put off, so no commit fills the close's place. */
static void a_renewal_waits_for_no_place(void)
{
    create_one(20000);
    CU_ASSERT_EQUAL(data_write(0, LAST, 1), 0);
    delegs_set_unclean(df.client, client_handle_inode(df.handle), true);
    df.cluster->setattr_fails = -ERR_NO_SPACE;
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    df.cluster->setattr_fails = 0;
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT(df.handle->file->is_promised);
    data_sleep_ms(500);
    CU_ASSERT_EQUAL(df.cluster->setattrs, 1);
    client_release(df.handle);
}

/* Another process is killed while the fsync's request waits behind the queue. */
static int sync_beside_a_kill(void)
{
    struct queued *place = NULL;
    queue_place(df.client, &place);
    data_begin();
    client_fsync(df.handle, data_on_done, NULL);
    for (unsigned i = 0; i < WAITS_MAX && list_empty(&df.client->calls.queued[META_CHANGE]); i++)
        data_sleep_ms(WAIT_MS);
    client_caller_died(df.client, 0);
    queue_leave(df.client, place);
    return data_wait();
}

/* L88: a kill ends only the waiting changes of programs, and not those that a flush needs. */
static void a_kill_fails_no_flush(void)
{
    create_one(20000);
    CU_ASSERT_EQUAL(data_write(0, LAST, 1), 0);
    delegs_set_unclean(df.client, client_handle_inode(df.handle), true);
    df.cluster->setattr_fails = -ERR_NO_SPACE;
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    df.cluster->setattr_fails = 0;
    CU_ASSERT_EQUAL(sync_beside_a_kill(), 0);
    CU_ASSERT_EQUAL(df.cluster->setattrs, 1);
    unflushed_note(file_map(df.handle->file));
    CU_ASSERT_EQUAL(sync_beside_a_kill(), 0);
    CU_ASSERT_EQUAL(file_map(df.handle->file)->unflushed_news, 0);
    client_release(df.handle);
}

static int reserve_block(uint64_t offset)
{
    data_begin();
    client_fallocate(df.handle, &root, CLIENT_ALLOCATE_KEEP_SIZE, offset, BLOCK_SIZE, data_on_done,
                     NULL);
    return data_wait();
}

/* S32: a commit that the leader refuses must not be in a batch, or all users of the mount lose
 * their session. A refused reservation leaves its chunks to the next commit. */
static void a_refusal_ends_no_session(void)
{
    create_one(20000);
    df.cluster->commit_fails = -ERR_FILE_TOO_BIG;
    CU_ASSERT_EQUAL(reserve_block(CHUNK_SIZE), -ERR_FILE_TOO_BIG);
    CU_ASSERT_EQUAL(data_write(0, LAST, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), -ERR_FILE_TOO_BIG);
    CU_ASSERT_FALSE(df.handle->file->is_promised);
    df.cluster->commit_fails = 0;
    client_release(df.handle);
}

static void an_export_refuses_huge_files_at_once(void)
{
    const uint64_t end = (uint64_t)16 << 40;
    create_one(20000);
    df.client->session.root = (uint64_t)1 << EXPORT_SHIFT;
    CU_ASSERT_EQUAL(data_write(end - 1, 2, 1), -ERR_FILE_TOO_BIG);
    CU_ASSERT_EQUAL(reserve_block(end), -ERR_FILE_TOO_BIG);
    CU_ASSERT_EQUAL(data_write(end - 1, 1, 1), 0);
    df.client->session.root = 0;
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
}

static void set_mode_of_root(void)
{
    data_begin();
    client_setattr(df.client, &root, ROOT_INODE, NULL,
                   &(struct client_setattr){.valid = SETATTR_MODE, .mode = 0700}, data_on_attr,
                   NULL);
}

/* `cp a b && rm a`, and chunkservers that are slow: a goes when b is there. */
static void names_wait_for_contents(void)
{
    close_one(20000, 0, 0);
    df.cluster->hold = true;
    set_mode_of_root();
    data_sleep_ms(1500);
    CU_ASSERT_EQUAL(df.cluster->setattrs + df.cluster->commits, 0);
    df.cluster->hold = false;
    (void)data_wait();
    CU_ASSERT(df.cluster->setattrs == 1 && df.cluster->commits == 1);
    client_release(df.handle);
}

/* relatime: what is read right behind such a close was read after the last change. */
static void a_read_behind_it_is_noted(void)
{
    struct wire_attr attr = {.inode = 2};
    close_one(20000, 0, 0);
    client_note_read(df.client, 2);
    client_newest_attr(df.client, &attr);
    CU_ASSERT(attr.atime_ns > attr.mtime_ns && attr.atime_ns > attr.ctime_ns);
    client_release(df.handle);
}

/* Until a server of the chunk is back, names go ahead. */
static void nobody_waits_for_the_dead(void)
{
    close_one(20000, -ERR_NO_LEASE, 100000);
    fake_cluster_stop(df.cluster);
    data_begin();
    client_sync(df.client, data_on_done, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(df.cluster->commits, 0);
    servers_fail(0, 0);
    fake_cluster_start(df.cluster, false);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, WINDOW_SIZE + LAST);
    client_release(df.handle);
}

/* A change that waits for such a close may remove the only other copy of what is lost. */
static void nothing_follows_lost_contents(void)
{
    close_one(8000, -ERR_NO_SPACE, 1);
    set_mode_of_root();
    CU_ASSERT_EQUAL(data_wait(), -ERR_IO);
    CU_ASSERT_EQUAL(df.cluster->setattrs, 0);
    uint64_t told = client_losses_told(df.client);
    CU_ASSERT_TRUE(client_has_lost(df.client, &told));
    client_release(df.handle);
}

/* `cp a b && sync b && rm a`: b was closed when its contents were lost. Who reads it meanwhile does
 * not take the news away. */
static void who_syncs_hears_of_lost_contents(void)
{
    close_one(8000, -ERR_NO_SPACE, 1);
    client_release(df.handle);
    while (df.client->inodes.file_count != 0)
        data_sleep_ms(WAIT_MS);
    data_open_for(2, OPEN_READ);
    CU_ASSERT_EQUAL(data_flush(), 0);
    client_release(df.handle);
    data_open_for(2, OPEN_READ);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(df.handle);
    CU_ASSERT_EQUAL(data_close(), -ERR_IO); /* what followed may be lost, too, and nobody asked */
}

/* P6: the close waits for as long as the chunkservers are away, but no call behind it does. */
static void later_writes_have_a_deadline(void)
{
    close_one(DEADLINE_MS, -ERR_NO_LEASE, 100000);
    uint64_t begun_ms = loop_now_ms();
    CU_ASSERT_EQUAL(data_write(2 * WINDOW_SIZE, LAST, 3), -ERR_TIMEOUT);
    CU_ASSERT(loop_now_ms() < begun_ms + DEADLINE_MS + COMMIT_MS);
    CU_ASSERT_EQUAL(data_flush(), -ERR_TIMEOUT);
    servers_fail(0, 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, WINDOW_SIZE + LAST);
    client_release(df.handle);
}

/* What is written behind a close leaves room for other writers, also when it is few bytes. */
static void a_close_waits_for_many_pieces(void)
{
    create_one(20000);
    for (unsigned i = 0; i < PIECES_MAX; i++)
        CU_ASSERT_EQUAL(data_write(i * 500, 5, i), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(df.cluster->commits, 1);
    client_release(df.handle);
}

static void run_slowly(struct bulk_job *job)
{
    (void)job;
    (void)usleep(500000);
}

static void ignore_job(struct bulk_job *job)
{
    (void)job;
}

static void a_short_write_stays_behind_crcs(void)
{
    struct bulk_job slow = {.kind = BULK_CRC, .run = run_slowly, .done = ignore_job};
    create_one(20000);
    CU_ASSERT_FATAL(bulk_is_worth(df.loop, BULK_CIPHER, WINDOW_SIZE)); /* starts the workers */
    bulk_start(df.loop, &slow);
    CU_ASSERT_EQUAL(data_write(0, WINDOW_SIZE, 1), 0);
    CU_ASSERT_EQUAL(data_write(WINDOW_SIZE, LAST, 2), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    data_sleep_ms(300);
    CU_ASSERT_EQUAL(df.client->counters.bytes_written, 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.client->counters.bytes_written, WINDOW_SIZE + LAST);
    client_release(df.handle);
}

#define TESTS(T)                            \
    T(contents_have_no_deadline)            \
    T(only_who_waits_ends_the_pause)        \
    T(a_close_waits_for_many_pieces)        \
    T(a_short_write_stays_behind_crcs)      \
    T(names_wait_for_contents)              \
    T(a_read_behind_it_is_noted)            \
    T(nobody_waits_for_the_dead)            \
    T(nothing_follows_lost_contents)        \
    T(a_renewal_waits_for_no_place)         \
    T(a_kill_fails_no_flush)                \
    T(who_syncs_hears_of_lost_contents)     \
    T(a_refusal_ends_no_session)            \
    T(an_export_refuses_huge_files_at_once) \
    T(unsent_data_is_no_hole)               \
    T(later_writes_have_a_deadline)

CU_TestInfo tests_data_write_behind[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

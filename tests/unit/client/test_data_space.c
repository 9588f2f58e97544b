/* What programs ask of a file's space: where data and holes are. */
#include "tests/unit/client/data_fixture.h"

#define CHUNK ((uint64_t)CHUNK_SIZE)

static uint64_t found;

static void on_found(void *arg, int status, uint64_t offset)
{
    found = offset;
    data_on_done(arg, status);
}

/* Where it is, or the error. */
static int64_t seek(enum client_seek what, uint64_t offset)
{
    data_begin();
    client_seek(df.handle, offset, what, on_found, NULL);
    int status = data_wait();
    return status == 0 ? (int64_t)found : status;
}

static int64_t data_from(uint64_t offset)
{
    return seek(CLIENT_SEEK_DATA, offset);
}

static int64_t hole_from(uint64_t offset)
{
    return seek(CLIENT_SEEK_HOLE, offset);
}

/* Data in the first chunk, in its last block, in the third chunk; the second one does not exist. */
static void holes_are_found(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_from(0), -ERR_NO_ADDRESS);
    CU_ASSERT_EQUAL(data_write(5000, 100, 1), 0); /* not flushed: counts all the same */
    CU_ASSERT_EQUAL(data_from(0), 4096);
    CU_ASSERT_EQUAL(hole_from(0), 0);
    CU_ASSERT_EQUAL(data_from(4500), 4500);
    CU_ASSERT_EQUAL(hole_from(4500), 5100);
    CU_ASSERT_EQUAL(data_write(CHUNK - 4096, 4096, 2), 0);
    CU_ASSERT_EQUAL(data_write(2 * CHUNK + (40 << 20), 8192, 3), 0);
    CU_ASSERT_EQUAL(data_truncate(4 * CHUNK + 1), 0);
    CU_ASSERT_EQUAL(hole_from(4500), 8192);
    CU_ASSERT_EQUAL(data_from(8192), CHUNK - 4096);
    CU_ASSERT_EQUAL(hole_from(CHUNK - 1), CHUNK);
    CU_ASSERT_EQUAL(data_from(CHUNK), 2 * CHUNK + (40 << 20));
    CU_ASSERT_EQUAL(hole_from(2 * CHUNK + (40 << 20)), 2 * CHUNK + (40 << 20) + 8192);
    CU_ASSERT_EQUAL(data_from(2 * CHUNK + (41 << 20)), -ERR_NO_ADDRESS);
    CU_ASSERT_EQUAL(hole_from(4 * CHUNK), 4 * CHUNK);
    CU_ASSERT_EQUAL(hole_from(4 * CHUNK + 1), -ERR_NO_ADDRESS);
    client_release(df.handle);
}

/* A file without holes has one, at its end, also where that is a chunk's. */
static void full_files_end_with_a_hole(void)
{
    data_create("a");
    for (uint64_t at = 0; at < CHUNK; at += 4 << 20)
        CU_ASSERT_EQUAL(data_write(at, 4 << 20, at), 0);
    CU_ASSERT_EQUAL(data_from(0), 0);
    CU_ASSERT_EQUAL(hole_from(0), CHUNK);
    CU_ASSERT_EQUAL(data_write(CHUNK, 100, 1), 0);
    CU_ASSERT_EQUAL(hole_from(1), CHUNK + 100);
    CU_ASSERT_EQUAL(data_from(CHUNK + 99), CHUNK + 99);
    client_release(df.handle);
}

/* What another client has written into a hole is data once its change was heard of; and a chunk
 * that it has cut is looked for in the file as it is now. */
static void others_fill_and_cut_holes(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_truncate(3 * CHUNK), 0);
    CU_ASSERT_EQUAL(data_from(4096), -ERR_NO_ADDRESS);
    fake_cluster_write(df.cluster, 2, CHUNK, 4096, 0x5a);
    data_recall_all();
    data_begin();
    client_getattr(df.client, &(struct client_caller){0}, 2, data_on_attr, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_from(4096), CHUNK);
    fake_cluster_cut(df.cluster, 2);
    CU_ASSERT_EQUAL(data_from(0), -ERR_NO_ADDRESS);
    client_release(df.handle);
}

static int ended;

static void on_ended(void *arg, int status, uint64_t offset)
{
    (void)arg, (void)offset;
    ended = status;
}

/* A question that no chunkserver answers ends with its client. */
static void seeks_end_with_the_client(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(8192, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        df.cluster->target[i].fail_count = 1000;
    ended = 1;
    client_seek(df.handle, 0, CLIENT_SEEK_DATA, on_ended, NULL);
    data_sleep_ms(20);
    CU_ASSERT_EQUAL(ended, 1);
    client_release(df.handle);
    (void)data_close();
    CU_ASSERT_NOT_EQUAL(ended, 1);
    CU_ASSERT_NOT_EQUAL(ended, 0);
}

static uint64_t blocks_seen;

static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    blocks_seen = attr ? attr->blocks : UINT64_MAX;
    data_on_attr(arg, status, attr);
}

static uint64_t blocks(void)
{
    data_begin();
    client_getattr(df.client, &(struct client_caller){0}, 2, on_attr, NULL);
    (void)data_wait();
    return blocks_seen;
}

static int allocate(enum client_fallocate_mode mode, uint64_t offset, uint64_t size)
{
    data_begin();
    client_fallocate(df.handle, &(struct client_caller){0}, mode, offset, size, data_on_done, NULL);
    return data_wait();
}

static int punch(uint64_t offset, uint64_t size)
{
    return allocate(CLIENT_PUNCH_HOLE, offset, size);
}

/* What `du` says and `tar -S` relies on: never 0 while there is data, also when it is only here;
 * never less than there is; and after each commit what the chunkservers have. */
static void blocks_are_counted(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_truncate(3 * CHUNK), 0);
    CU_ASSERT_EQUAL(blocks(), 0);
    CU_ASSERT_EQUAL(data_write(CHUNK + 5000, 100, 1), 0);
    CU_ASSERT_EQUAL(blocks(), 1);
    CU_ASSERT_EQUAL(data_write(CHUNK + 5100, 100, 1), 0);
    CU_ASSERT_TRUE(blocks() >= 1 && blocks() <= 2);
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_EQUAL(blocks(), 1);
    CU_ASSERT_EQUAL(data_write(CHUNK + 5000, 8192, 2), 0); /* an old chunk */
    CU_ASSERT_TRUE(blocks() >= 3);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(blocks(), 3);
    CU_ASSERT_EQUAL(punch(CHUNK, 8192), 0);
    CU_ASSERT_EQUAL(blocks(), 2);
    CU_ASSERT_EQUAL(punch(0, 3 * CHUNK), 0);
    CU_ASSERT_EQUAL(blocks(), 0);
    client_release(df.handle);
}

/* A file that is written from its begin to its end has no holes, whoever looks when. */
static void solid_files_are_as_long_as_their_blocks(void)
{
    data_create("a");
    for (uint64_t size = 0; size < 40000; size += 1000) {
        CU_ASSERT_EQUAL(data_write(size, 1000, size), 0);
        CU_ASSERT_EQUAL(blocks(), (size + 1000 + 4095) / 4096);
        if (size % 7000 == 0)
            CU_ASSERT_EQUAL(data_flush(), 0);
    }
    client_release(df.handle);
}

/* Each chunk of the range is asked for on its servers, and what there was in it stays. */
static void reservations_reach_the_servers(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 5000, 1), 0);
    CU_ASSERT_EQUAL(allocate(CLIENT_ALLOCATE, 0, 2 * CHUNK + 10), 0);
    CU_ASSERT_EQUAL(df.cluster->reserves, 3);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 2 * CHUNK + 10);
    CU_ASSERT_EQUAL(df.cluster->slot_count[2], 3);
    CU_ASSERT_EQUAL(blocks(), 2);
    CU_ASSERT_EQUAL(data_read(0, 8192), 0);
    CU_ASSERT(data_is_pattern(0, 5000, 1) && data_is_zero(5000, 3192));
    CU_ASSERT_EQUAL(data_write(CHUNK, 4096, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(allocate(CLIENT_ALLOCATE_KEEP_SIZE, 3 * CHUNK, 1), 0);
    CU_ASSERT_EQUAL(df.cluster->reserves, 4);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 2 * CHUNK + 10);
    CU_ASSERT_EQUAL(data_from(0), 0);
    CU_ASSERT_EQUAL(hole_from(0), 8192);
    client_release(df.handle);
}

/* Without room nothing has changed: neither the size nor which chunks the file has; and it can be
 * written to. */
static void nothing_is_promised_without_room(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_flush(), 0);
    df.cluster->is_full = true;
    CU_ASSERT_EQUAL(allocate(CLIENT_ALLOCATE, 0, 4 * CHUNK), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, 4096);
    CU_ASSERT_EQUAL(df.cluster->slot_count[2], 1);
    CU_ASSERT_EQUAL(df.cluster->releases, 3);
    CU_ASSERT_EQUAL(data_write(CHUNK + 1, 100, 2), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->slot_count[2], 2);
    CU_ASSERT_EQUAL(data_read(CHUNK, 101), 0);
    CU_ASSERT(data_is_pattern(1, 100, 2));
    client_release(df.handle);
}

/* T17: it would push out the trash. */
static void old_figures_start_no_reservation(void)
{
    data_create("a");
    df.cluster->stale_figures = 3;
    df.cluster->shows_no_space = true;
    CU_ASSERT_EQUAL(allocate(CLIENT_ALLOCATE, 0, 4 * CHUNK), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(df.cluster->reserves, 0);
    client_release(df.handle);
}

static unsigned commits_of_fdatasync(uint64_t offset)
{
    unsigned before = df.cluster->commits, syncs = df.cluster->syncs;
    CU_ASSERT_EQUAL(data_write(offset, 100, 1), 0);
    data_begin();
    client_fdatasync(df.handle, data_on_done, NULL);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT(df.cluster->syncs > syncs);
    return df.cluster->commits - before;
}

/* P1: the leader hears at once of all that it takes to read the bytes, and of the rest later. */
static void fdatasync_commits_what_has_grown(void)
{
    data_create("a");
    CU_ASSERT_EQUAL(commits_of_fdatasync(0), 1);
    CU_ASSERT_EQUAL(commits_of_fdatasync(0), 0);
    CU_ASSERT_EQUAL(commits_of_fdatasync(1), 1); /* the file */
    CU_ASSERT_EQUAL(data_truncate(2 * CHUNK), 0);
    CU_ASSERT_EQUAL(commits_of_fdatasync(9000), 1);  /* a chunk */
    CU_ASSERT_EQUAL(commits_of_fdatasync(CHUNK), 1); /* a new one */
    CU_ASSERT_EQUAL(commits_of_fdatasync(5000), 0);
    unsigned before = df.cluster->commits;
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->commits, before + 1);
    client_release(df.handle);
}

#define TESTS(T)                               \
    T(fdatasync_commits_what_has_grown)        \
    T(reservations_reach_the_servers)          \
    T(nothing_is_promised_without_room)        \
    T(old_figures_start_no_reservation)        \
    T(blocks_are_counted)                      \
    T(solid_files_are_as_long_as_their_blocks) \
    T(holes_are_found)                         \
    T(full_files_end_with_a_hole)              \
    T(others_fill_and_cut_holes)               \
    T(seeks_end_with_the_client)
CU_TestInfo tests_data_space[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

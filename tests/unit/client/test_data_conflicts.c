/* A mount drops the writes of a lost session if another host has changed the file (L90), or if they
 * relied on a lock (L39). That costs only this file, and its program gets an error. */
#include <string.h>

#include "client/file/data.h"
#include "tests/unit/client/view.h"

/* Each close reports the error until an fsync has. The file is as `view` says, and usable. */
static void expect_dropped(void)
{
    df.handle = view.handle;
    CU_ASSERT_EQUAL(data_flush(), -ERR_IO);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    view_expect_on_disks();
    view_expect_readable();
    df.worst = 0;
    view_write(view.size, 100);
    view_expect_saved();
}

/* ---- other hosts ---- */

static void write_elsewhere(uint32_t offset, uint32_t size)
{
    fake_cluster_renew(df.cluster, view.inode);
    fake_cluster_write(df.cluster, view.inode, VIEW_START + offset, size, 0x5a);
    memset(view.data + offset, 0x5a, size);
    view.size = offset + size > view.size ? offset + size : view.size;
}

/* The write stays in the buffer. `view` does not get it. */
static void write_in_vain(uint32_t offset)
{
    CU_ASSERT_EQUAL(data_write(VIEW_START + offset, 4000, view_next_seed()), 0);
}

/* L90: after an fdatasync of that host, the size and the time are as before. */
static void overwritten_file_is_not_resent(void)
{
    view_create_with(5000);
    view_write(5000, 4000);
    struct view other = view;
    view_create_with(5000);
    write_in_vain(0);
    view_lose_session();
    write_elsewhere(1000, 100);
    expect_dropped();
    view = other;
    view_expect_saved();
}

static void grown_file_is_not_resent(void)
{
    view_create_with(5000);
    write_in_vain(5000);
    data_drain();
    view_lose_session();
    write_elsewhere(5000, 100);
    expect_dropped();
}

static void append_follows_an_overwrite(void)
{
    view_create_with(5000);
    view_write(5000, 4000);
    view_lose_session();
    write_elsewhere(1000, 100);
    view_expect_saved();
}

static void truncated_file_is_not_resent(void)
{
    view_create_with(5000);
    view_write(5000, 4000);
    view_lose_session();
    fake_cluster_cut(df.cluster, view.inode);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    CU_ASSERT(data_fsync() == 0 && df.cluster->files[view.inode].size == 0);
    CU_ASSERT(data_read(0, 4096) == 0 && df.read_size == 0);
}

/* No name leads to the writes any more, so their program must hear of that. */
static void removed_file_is_not_resent(void)
{
    view_create_with(5000);
    write_in_vain(5000);
    view_lose_session();
    df.cluster->files[view.inode].nlink = 0;
    df.cluster->files[view.inode].version = ++df.cluster->index;
    expect_dropped();
}

/* L90: the mount has proven that the file was unchanged, but that was a session ago. */
static void each_session_needs_its_proof(void)
{
    view_create_with(5000);
    write_in_vain(0);
    df.cluster->setattr_fails = -ERR_BUSY;
    view_lose_session();
    AWAIT(view.handle->file->resend == RESEND_DUE);
    view_lose_session();
    write_elsewhere(1000, 100);
    df.cluster->setattr_fails = 0;
    expect_dropped();
}

/* L90: a session without a grant gives no newer base. */
static void old_base_outlasts_a_session(void)
{
    view_create_with(5000);
    write_in_vain(0);
    df.cluster->refuses_claims = true;
    view_lose_session();
    write_elsewhere(1000, 100);
    AWAIT(df.client->session.index_seen == df.cluster->index);
    view_lose_session();
    df.cluster->refuses_claims = false;
    expect_dropped();
}

static void write_back(struct buf *take_page)
{
    data_begin();
    client_write_back(view.handle, VIEW_START, take_page, 0, BLOCK_SIZE, data_on_done, nullptr);
    CU_ASSERT_EQUAL(data_wait(), 0);
}

/* The kernel has had the page since before the session ended. */
static void write_back_of_a_lost_session_is_sent(void)
{
    view_create_with(5000);
    view_lose_session();
    write_back(view_note_write(0, BLOCK_SIZE));
    view_expect_saved();
}

/* L16 */
static void write_back_overwrites_nothing_newer(void)
{
    view_create_with(5000);
    view_lose_session();
    write_elsewhere(1000, 100);
    write_back(data_pattern(BLOCK_SIZE, view_next_seed()));
    expect_dropped();
}

/* ---- locks ---- */

static void lock_file(void)
{
    const struct client_lock lock = {.kind = LOCK_FCNTL, .type = LOCK_EXCLUSIVE, .owner = 1};
    data_begin();
    client_lock(view.handle, &lock, false, data_on_done, nullptr);
    CU_ASSERT_EQUAL(data_wait(), 0);
}

/* L39: neither the buffered writes, nor a page that the kernel writes back. */
static void lost_lock_drops_the_writes(void)
{
    view_create_with(5000);
    lock_file();
    write_in_vain(0);
    data_open(view.inode);
    view_lose_session();
    data_begin();
    client_write_back(df.handle, VIEW_START, data_pattern(BLOCK_SIZE, view_next_seed()), 0,
                      BLOCK_SIZE, data_on_done, nullptr);
    CU_ASSERT_EQUAL(data_wait(), -ERR_IO);
    client_release(view.handle);
    view.handle = df.handle;
    expect_dropped();
}

static void note_question(void *ret_inode, const struct client_handle *h)
{
    CU_ASSERT_EQUAL(*(uint64_t *)ret_inode, 0);
    *(uint64_t *)ret_inode = client_handle_inode(h);
}

/* Loses the lock of another file, and returns while the dirty one awaits the verdict. */
static void await_verdict(void (*write_more)(void))
{
    static uint64_t asked;
    asked = 0;
    client_on_writers(df.client, note_question, &asked);
    view_create_with(100);
    lock_file();
    view_create_with(5000);
    write_more();
    unsigned writes = df.cluster->writes;
    view_lose_session();
    data_sleep_ms(2 * COMMIT_MS);
    CU_ASSERT(asked == view.inode && df.cluster->writes == writes);
}

static void write_start(void)
{
    view_write(0, 100);
}

static void write_start_in_vain(void)
{
    write_in_vain(0);
}

static void writer_without_a_lock_is_resent(void)
{
    await_verdict(write_start);
    client_judge_writers(df.client, view.inode, false);
    view_expect_saved();
}

/* L39: a lock file guards other files, too. */
static void writer_with_a_lost_lock_is_dropped(void)
{
    await_verdict(write_start_in_vain);
    client_judge_writers(df.client, view.inode, true);
    expect_dropped();
}

/* Its close has timed out, or it was killed. Nobody can tell whether it held the lock. */
static void writer_that_is_gone_counts_as_a_holder(void)
{
    static uint64_t asked;
    client_on_writers(df.client, note_question, &asked);
    view_create_with(100);
    lock_file();
    view_create_with(5000);
    write_in_vain(0);
    client_release(view.handle);
    view_lose_session();
    data_open(view.inode);
    view.handle = df.handle;
    CU_ASSERT(asked == 0 && data_fsync() == -ERR_IO);
    view_expect_on_disks();
}

/* The failed proof drops the file's last reference. */
static void closed_file_is_not_resent(void)
{
    view_create_with(5000);
    write_in_vain(0);
    client_release(view.handle);
    view_lose_session();
    write_elsewhere(1000, 100);
    AWAIT(!file_find(df.client, view.inode));
    view_expect_on_disks();
}

/* L44 */
static void resend_outwaits_full_metaservers(void)
{
    view_create_with(5000);
    view_write(0, 4000);
    df.cluster->setattr_fails = -ERR_NO_SPACE;
    view_lose_session();
    data_sleep_ms(2000);
    df.cluster->setattr_fails = 0;
    view_expect_saved();
}

#define TESTS(T)                              \
    T(overwritten_file_is_not_resent)         \
    T(grown_file_is_not_resent)               \
    T(append_follows_an_overwrite)            \
    T(truncated_file_is_not_resent)           \
    T(removed_file_is_not_resent)             \
    T(each_session_needs_its_proof)           \
    T(old_base_outlasts_a_session)            \
    T(write_back_of_a_lost_session_is_sent)   \
    T(write_back_overwrites_nothing_newer)    \
    T(lost_lock_drops_the_writes)             \
    T(writer_without_a_lock_is_resent)        \
    T(writer_that_is_gone_counts_as_a_holder) \
    T(closed_file_is_not_resent)              \
    T(resend_outwaits_full_metaservers)       \
    T(writer_with_a_lost_lock_is_dropped)

CU_TestInfo tests_data_conflicts[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

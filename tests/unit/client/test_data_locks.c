/* L49: a mount judges the locks of a file under its lock delegation (docs/internals/coherence.md,
 * "Lock delegations"). The fake leader grants every lock. */
#include "client/core/clock.h"
#include "client/core/queue.h"
#include "tests/unit/client/data_fixture.h"

enum { HOLDER = 1, OTHER = 2, MOMENT_MS = 500, TRIES = 20 };

static void start(uint64_t owner, enum lock_type type, uint64_t byte)
{
    struct client_lock lock = {
        .kind = LOCK_FCNTL, .type = type, .owner = owner, .first = byte, .last = byte};
    data_begin();
    client_lock(df.handle, &lock, false, data_on_done, NULL);
}

static int lock(uint64_t owner, enum lock_type type, uint64_t byte)
{
    start(owner, type, byte);
    return data_wait();
}

/* The mount has the delegation, and HOLDER has byte 0. */
static void take_delegation(void)
{
    data_be_mount();
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    data_sleep_ms(MOMENT_MS);
    for (unsigned i = 0; i < TRIES && !df.cluster->is_lock_delegated; i++)
        CU_ASSERT(lock(HOLDER, LOCK_NONE, 0) == 0 && lock(HOLDER, LOCK_EXCLUSIVE, 0) == 0);
    CU_ASSERT_TRUE(df.cluster->is_lock_delegated);
    df.cluster->locks = 0;
}

static void a_return_has_all_locks(void)
{
    take_delegation();
    CU_ASSERT_EQUAL(lock(OTHER, LOCK_SHARED, 0), -ERR_LOCKED);
    CU_ASSERT_EQUAL(lock(OTHER, LOCK_SHARED, 2), 0);
    CU_ASSERT_EQUAL(lock(OTHER, LOCK_SHARED, 4), 0);
    CU_ASSERT_EQUAL(lock(OTHER, LOCK_NONE, 4), 0);
    CU_ASSERT_EQUAL(df.cluster->locks, 0);
    df.cluster->recalled = client_handle_inode(df.handle);
    data_sleep_ms(MOMENT_MS);
    CU_ASSERT_FALSE(df.cluster->is_lock_delegated);
    CU_ASSERT_EQUAL(df.cluster->locks_returned, 2);
    client_release(df.handle);
}

/* Its session may have ended. */
static void an_unheard_mount_judges_no_lock(void)
{
    take_delegation();
    df.cluster->is_silent = true;
    data_sleep_ms((unsigned)(df.client->cache.until_ms - client_lease_ms()) + MOMENT_MS);
    start(OTHER, LOCK_SHARED, 2);
    data_sleep_ms(MOMENT_MS);
    CU_ASSERT(!df.cluster->is_lock_delegated && df.cluster->locks == 1);
    df.cluster->is_silent = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    client_release(df.handle);
}

/* What a program has changed under a lock is in the log before the lock is free. */
static void an_unlock_follows_the_queue(void)
{
    struct bytes body = {0};
    take_delegation();
    encode_meta_commit(&body, &(struct msg_meta_commit){.inode = client_handle_inode(df.handle)});
    df.cluster->commit_fails = -ERR_BUSY;
    queue_add(df.client, MSG_meta_commit, &body, (struct kept_queued){0});
    start(HOLDER, LOCK_NONE, 0);
    data_sleep_ms(MOMENT_MS);
    CU_ASSERT_EQUAL(df.pending, 1);
    df.cluster->commit_fails = 0;
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(df.cluster->locks, 0);
    client_release(df.handle);
}

#define TESTS(T)                       \
    T(a_return_has_all_locks)          \
    T(an_unheard_mount_judges_no_lock) \
    T(an_unlock_follows_the_queue)

CU_TestInfo tests_data_locks[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

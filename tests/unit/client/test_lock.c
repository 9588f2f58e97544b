/* L12: locks as a client takes them: waiting, giving up, what is unlocked without being asked for,
 * and what is lost with the session. */
#include <stdlib.h>

#include "tests/unit/client/fixture.h"
#include "client/file/file.h"

enum { MOMENT_MS = 50 };

static struct client_handle *open_file(const char *name)
{
    CU_ASSERT_EQUAL_FATAL(fx_create(ROOT_INODE, name), 0);
    return fx.opened.handle;
}

static void start(struct client_handle *h, enum lock_kind kind, enum lock_type type, bool waits)
{
    struct client_lock lock = {.kind = kind, .type = type, .owner = 7, .last = LOCK_END};
    client_lock(h, &lock, waits, fx_on_done, &fx);
}

static int take(struct client_handle *h, enum lock_kind kind, enum lock_type type)
{
    start(h, kind, type, false);
    return fx_wait();
}

/* fx_sleep_ms would take the callback for its own. */
static void let_run(unsigned ms)
{
    bool was_done = fx.done;
    fx_sleep_ms(ms);
    CU_ASSERT_FALSE(was_done);
}

static void waits_until_it_is_free(void)
{
    struct client_handle *h = open_file("f");
    fx.meta->is_locked = true;
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), -ERR_LOCKED);
    start(h, LOCK_FCNTL, LOCK_SHARED, true);
    let_run(MOMENT_MS);
    CU_ASSERT_PTR_NOT_NULL(fx.meta->lock_wait);
    CU_ASSERT_EQUAL(fx.meta->locks, 0);
    fake_meta_unlock(fx.meta);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.meta->locks, 1);
    client_release(h);
}

/* An interrupted waiter withdraws its request at the leader. */
static void interrupted(void)
{
    struct client_handle *h = open_file("f");
    fx.meta->is_locked = true;
    start(h, LOCK_FLOCK, LOCK_EXCLUSIVE, true);
    let_run(MOMENT_MS);
    client_lock_interrupt(fx.client, &fx);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_INTERRUPTED);
    fx_sleep_ms(MOMENT_MS);
    CU_ASSERT_PTR_NULL(fx.meta->lock_wait);
    fx.meta->is_locked = false;
    start(h, LOCK_FLOCK, LOCK_EXCLUSIVE, true);
    client_lock_interrupt(fx.client, &fx); /* too late: it has it */
    CU_ASSERT_EQUAL(fx_wait(), 0);
    client_release(h);
}

/* close(2) costs a message only for who has locked something. */
static void closing_unlocks(void)
{
    struct client_handle *h = open_file("f");
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), 0);
    client_unlock(h, LOCK_FCNTL, 8, fx_on_done, NULL); /* another process */
    CU_ASSERT_TRUE(fx.done && fx_wait() == 0 && fx.meta->unlocks == 0);
    client_unlock(h, LOCK_FCNTL, 7, fx_on_done, NULL);
    CU_ASSERT_TRUE(fx_wait() == 0 && fx.meta->unlocks == 1);
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), 0);
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_NONE), 0);
    client_unlock(h, LOCK_FCNTL, 7, fx_on_done, NULL);
    CU_ASSERT_TRUE(fx.done && fx_wait() == 0 && fx.meta->unlocks == 2);
    client_release(h);
}

/* What goes with a handle is free before this client asks for it again, however long that takes. */
static void releasing_unlocks_first(void)
{
    struct client_handle *old = open_file("f");
    CU_ASSERT_EQUAL(take(old, LOCK_FLOCK, LOCK_EXCLUSIVE), 0);
    CU_ASSERT_EQUAL(fx_open(client_handle_inode(old), OPEN_READ), 0);
    struct client_handle *h = fx.opened.handle;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_code = MSG_meta_lock;
    fx.meta->fail_count = UINT32_MAX;
    client_release(old);
    start(h, LOCK_FLOCK, LOCK_EXCLUSIVE, false);
    let_run(MOMENT_MS);
    fx.meta->fail_count = 0;
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_TRUE(fx.meta->locks == 2 && fx.meta->unlocks_before == 1);
    client_release(h);
}

/* flock to more than one has gives up what one has, as on a local file system: two that do so would
 * wait for each other. */
static void flock_gives_up_the_old_one(void)
{
    struct client_handle *h = open_file("f");
    CU_ASSERT_EQUAL(take(h, LOCK_FLOCK, LOCK_SHARED), 0);
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), 0);
    fx.meta->is_locked = true;
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_EXCLUSIVE), -ERR_LOCKED);
    CU_ASSERT_EQUAL(fx.meta->unlocks, 0);
    start(h, LOCK_FLOCK, LOCK_EXCLUSIVE, true);
    let_run(MOMENT_MS);
    CU_ASSERT_EQUAL(fx.meta->unlocks, 1);
    fake_meta_unlock(fx.meta);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    client_release(h);
}

/* A handle that has lost its lock cannot go on. A handle without a lock can, and so can a new
 * one. */
static void lost_with_the_session(void)
{
    struct client_handle *locked = open_file("f"), *other = open_file("g");
    CU_ASSERT_EQUAL(take(locked, LOCK_FCNTL, LOCK_SHARED), 0);
    fake_meta_expire(fx.meta);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "later"), -ERR_ASK_AGAIN); /* L39 */
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "later"), 0);
    CU_ASSERT_EQUAL(file_handle_check(locked, OPEN_READ), -ERR_IO);
    CU_ASSERT_EQUAL(take(locked, LOCK_FCNTL, LOCK_SHARED), -ERR_IO);
    CU_ASSERT_EQUAL(file_handle_check(other, OPEN_READ | OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(fx_open(client_handle_inode(locked), OPEN_READ), 0);
    CU_ASSERT_EQUAL(take(fx.opened.handle, LOCK_FCNTL, LOCK_SHARED), 0);
    client_release(fx.opened.handle);
    client_release(locked);
    client_release(other);
}

static int take_bytes(struct client_handle *h, enum lock_type type, uint64_t first, uint64_t last)
{
    struct client_lock lock = {
        .kind = LOCK_FCNTL, .type = type, .owner = 7, .first = first, .last = last};
    client_lock(h, &lock, false, fx_on_done, &fx);
    return fx_wait();
}

static unsigned lost_count(void)
{
    struct client_lost_lock *lost;
    unsigned count = client_lost_locks(fx.client, 0, &lost);
    free(lost);
    return count;
}

/* L38: a lock is lost until its last byte is given up. Then its handle works again. */
static void lost_until_given_up(void)
{
    struct client_handle *h = open_file("f"), *unlocked = open_file("g");
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_SHARED, 10, 19), 0);
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_EXCLUSIVE, 20, 29), 0);
    CU_ASSERT_EQUAL(take_bytes(unlocked, LOCK_SHARED, 10, 19), 0);
    CU_ASSERT_EQUAL(take_bytes(unlocked, LOCK_NONE, 10, 19), 0);
    session_lost(fx.client, fx.client->session.id);
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_NONE, 11, 28), 0);
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_NONE, 0, 10), 0);
    CU_ASSERT_EQUAL(lost_count(), 1);
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_NONE, 29, 29), -ERR_IO);
    CU_ASSERT_EQUAL(lost_count(), 0);
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_SHARED, 10, 19), 0);
    CU_ASSERT_EQUAL(file_handle_check(h, OPEN_READ), 0);
    client_release(h);
    client_release(unlocked);
}

/* L39: the next session would grant it, but the owner no longer has what it builds on. */
static void a_lock_builds_on_no_lost_one(void)
{
    struct client_handle *h = open_file("f");
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_SHARED, 10, 19), 0);
    fake_meta_expire(fx.meta);
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_EXCLUSIVE, 10, 19), -ERR_IO);
    CU_ASSERT_EQUAL(lost_count(), 1);
    client_release(h);
    CU_ASSERT_EQUAL(lost_count(), 0);
}

/* A lock request with an unknown outcome is undone as soon as a leader replies. */
static void unknown_fate(void)
{
    struct client_handle *h = open_file("f");
    fx.meta->mute = true;
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), -ERR_TIMEOUT);
    fx.meta->mute = false;
    CU_ASSERT_EQUAL(file_handle_check(h, OPEN_READ | OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), 0);
    CU_ASSERT_TRUE(fx.meta->unlocks_before == 1);
    client_release(h);
}

/* The unlock is tried for a day. A call that does not wait ends in time all the same. */
static void times_out_behind_an_unlock(void)
{
    struct client_handle *h = open_file("f");
    fx.meta->mute = true;
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), -ERR_TIMEOUT);
    CU_ASSERT_EQUAL(take(h, LOCK_FCNTL, LOCK_SHARED), -ERR_TIMEOUT);
    fx.meta->mute = false;
    client_release(h);
}

static void on_end(void *arg, int status)
{
    *(int *)arg = status;
}

/* A client that ends answers all who wait. */
static void ends_while_somebody_waits(void)
{
    int status = 0;
    struct client_lock lock = {.kind = LOCK_FLOCK, .type = LOCK_EXCLUSIVE, .last = LOCK_END};
    fx.meta->is_locked = true;
    client_lock(open_file("f"), &lock, true, on_end, &status);
    let_run(MOMENT_MS);
    client_close(fx.client, fx_on_done, NULL);
    fx.client = NULL;
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(status, -ERR_CANCELLED);
}

/* L39: a lock of another owner is under way while a lock in its file is lost. It is taken back, so
 * that the mount can judge its caller. */
static void under_way_at_a_loss(void)
{
    struct client_handle *h = open_file("f");
    struct client_lock other = {.kind = LOCK_FCNTL, .type = LOCK_SHARED, .owner = 8};
    CU_ASSERT_EQUAL(take_bytes(h, LOCK_SHARED, 10, 19), 0);
    fake_meta_expire(fx.meta);
    client_lock(h, &other, false, fx_on_done, &fx);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_ASK_AGAIN);
    client_lock(h, &other, false, fx_on_done, &fx);
    CU_ASSERT_TRUE(fx_wait() == 0 && fx.meta->unlocks == 1);
    client_release(h);
}

/* A new description has the owner id of a closed one, whose release comes late. */
static void overtaken_by_a_release(void)
{
    struct client_handle *old = open_file("f");
    CU_ASSERT_EQUAL(take(old, LOCK_FLOCK, LOCK_EXCLUSIVE), 0);
    CU_ASSERT_EQUAL(fx_open(client_handle_inode(old), OPEN_READ), 0);
    struct client_handle *h = fx.opened.handle;
    start(h, LOCK_FLOCK, LOCK_EXCLUSIVE, false);
    client_release(old);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_ASK_AGAIN);
    CU_ASSERT_EQUAL(take(h, LOCK_FLOCK, LOCK_EXCLUSIVE), 0);
    client_release(h);
}

#define TESTS(T)                    \
    T(overtaken_by_a_release)       \
    T(under_way_at_a_loss)          \
    T(waits_until_it_is_free)       \
    T(interrupted)                  \
    T(closing_unlocks)              \
    T(releasing_unlocks_first)      \
    T(flock_gives_up_the_old_one)   \
    T(lost_with_the_session)        \
    T(lost_until_given_up)          \
    T(a_lock_builds_on_no_lost_one) \
    T(unknown_fate)                 \
    T(times_out_behind_an_unlock)   \
    T(ends_while_somebody_waits)
CU_TestInfo tests_lock[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

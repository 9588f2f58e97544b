/* Each wait for an invalidation ends exactly once: by the kernel, by its limit, or with the mount.
 * The test plays the notifier. */
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/check.h"
#include "fuse/kernel/invalidate.h"
#include "fuse/kernel/notifier.h"
#include "tests/unit/fuse/test_fuse.h"

enum { NO_DEVICE = -1, INODE = 7, THREAD = 100, WAITING = 1, PATIENCE_MS = 10000 };

static struct loop *loop;
static struct invalidations *pending;
static int ends[2];

int __real_notifier_start(int device, int lifeline, const char *mount_point);
int __wrap_notifier_start(int device, int lifeline, const char *mount_point);
int __wrap_notifier_start(int device, int lifeline, const char *mount_point)
{
    return device == NO_DEVICE ? ends[0] : __real_notifier_start(device, lifeline, mount_point);
}

static void begin(void)
{
    struct invalidations_options options = {.device = NO_DEVICE, .mount_point = "/m"};
    loop = loop_create();
    CHECK(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends) == 0);
    CHECK(invalidations_create(loop, &options, &pending, NULL) == 0);
}

static void end(void)
{
    invalidations_destroy(pending);
    close(ends[1]);
    loop_destroy(loop);
}

static void on_done(void *arg, uint64_t inode, int status)
{
    int *result = arg;
    CU_ASSERT(*result == WAITING && inode == INODE);
    *result = status;
    loop_stop(loop);
}

static struct invalidate_wait into(int *result, unsigned limit_ms)
{
    *result = WAITING;
    return (struct invalidate_wait){on_done, result, limit_ms};
}

static void give_up(void *arg)
{
    loop_stop(arg);
}

static void run_to_a_callback(void)
{
    struct loop_timer patience;
    loop_timer_init(&patience, loop, give_up, loop);
    loop_timer_start_ms(&patience, PATIENCE_MS);
    loop_run(loop);
    loop_timer_stop(&patience);
}

static void kernel_acts(void)
{
    struct notice notice;
    CHECK(recv(ends[1], &notice, sizeof notice, MSG_DONTWAIT) == sizeof notice);
    CHECK(send(ends[1], &notice.id, sizeof notice.id, 0) == sizeof notice.id);
}

static void each_wait_ends_once(void)
{
    const struct deleg_range two[] = {{0, 10}, {8192, 9000}};
    int late, in_time, half_done;
    begin();
    invalidate_ranges(pending, INODE, NULL, 0, into(&late, 1));
    invalidate_size(pending, INODE, 5, into(&in_time, 0));
    invalidate_ranges(pending, INODE, two, 2, into(&half_done, 10 * PATIENCE_MS));
    run_to_a_callback();
    CU_ASSERT(late == -ERR_TIMEOUT && in_time == WAITING);
    for (unsigned i = 0; i < 3; i++)
        kernel_acts();
    run_to_a_callback();
    CU_ASSERT(in_time == 0 && half_done == WAITING);
    end();
    CU_ASSERT_EQUAL(half_done, -ERR_CANCELLED);
}

static void a_thread_awaits_its_name_once_more(void)
{
    int first, second, third;
    begin();
    invalidate_name(pending, INODE, 1, "old", THREAD, into(&first, 1));
    CU_ASSERT_FALSE(invalidate_await_name(pending, THREAD, into(&second, 1)));
    run_to_a_callback();
    CU_ASSERT_FALSE(invalidate_await_name(pending, THREAD + 1, into(&second, 1)));
    CU_ASSERT_TRUE(invalidate_await_name(pending, THREAD, into(&second, 1)));
    run_to_a_callback();
    CU_ASSERT_FALSE(invalidate_await_name(pending, THREAD, into(&third, 1)));
    end();
    CU_ASSERT(first == -ERR_TIMEOUT && second == -ERR_TIMEOUT && third == WAITING);
}

CU_TestInfo tests_invalidate[] = {
    {"each_wait_ends_once", each_wait_ends_once},
    {"a_thread_awaits_its_name_once_more", a_thread_awaits_its_name_once_more},
    CU_TEST_INFO_NULL};

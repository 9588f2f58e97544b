/* A barrier beside a deep queue of reads. sim-deleg checks it beside write-backs. */
#include "fuse/kernel/barrier.h"
#include "tests/unit/fuse/test_fuse.h"

enum { FILE_INODE = 5, OTHER_INODE = 6, SLOTS = 8, THREAD = 100, NOW_MS = 1000 };

static struct barriers barriers;
static uint64_t last_marker, last_unique;
static bool is_done;

static void act(void *arg, enum barrier_duty duty, uint64_t inode, uint64_t marker)
{
    (void)arg, (void)inode;
    last_marker = duty == BARRIER_MARK ? marker : last_marker;
    is_done = is_done || duty == BARRIER_DONE;
}

static struct barrier_request read_by(uint32_t thread)
{
    struct barrier_request request = {BARRIER_BACKGROUND, OTHER_INODE, ++last_unique, thread};
    barriers_on_request(&barriers, &request, NOW_MS);
    barriers_step(&barriers, NOW_MS);
    return request;
}

/* Only requests that one thread has in flight at once, behind the marker, prove anything. */
static void a_deep_queue_needs_no_pause(void)
{
    barriers_init(&barriers, act, NULL, 0);
    barriers_on_open(&barriers, FILE_INODE);
    for (unsigned i = 0; i < SLOTS; i++)
        (void)read_by(THREAD);
    CU_ASSERT_TRUE(barriers_begin(&barriers, FILE_INODE, NOW_MS));
    barriers_on_marker(&barriers, FILE_INODE, last_marker, SLOTS, NOW_MS);
    for (unsigned i = 0; i < 2 * BARRIER_STREAK; i++) {
        struct barrier_request synchronous = read_by(THREAD + 1);
        barriers_on_reply(&barriers, &synchronous, NOW_MS);
        (void)read_by(0);
    }
    for (unsigned i = 0; i < BARRIER_STREAK; i++) {
        CU_ASSERT_FALSE(is_done);
        (void)read_by(THREAD);
    }
    CU_ASSERT_TRUE(is_done);
    barriers_release(&barriers);
}

/* L72: the reads wait for another host, and that waits for this return. */
static void a_deadlock_ends(void)
{
    uint64_t now_ms = NOW_MS;
    is_done = false;
    barriers_init(&barriers, act, NULL, 0);
    barriers_on_open(&barriers, FILE_INODE);
    for (unsigned i = 0; i < SLOTS; i++)
        (void)read_by(THREAD);
    CU_ASSERT_TRUE(barriers_begin(&barriers, FILE_INODE, now_ms));
    for (; !is_done && now_ms < 2 * BARRIER_DEADLOCK_MS; now_ms += BARRIER_AGAIN_MS) {
        barriers_step(&barriers, now_ms);
        barriers_on_marker(&barriers, FILE_INODE, last_marker, SLOTS, now_ms);
    }
    CU_ASSERT(is_done && now_ms >= NOW_MS + BARRIER_DEADLOCK_MS);
    barriers_release(&barriers);
}

CU_TestInfo tests_barrier[] = {{"a_deep_queue_needs_no_pause", a_deep_queue_needs_no_pause},
                               {"a_deadlock_ends", a_deadlock_ends},
                               CU_TEST_INFO_NULL};

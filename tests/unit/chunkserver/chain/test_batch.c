/* Small writes that wait go to the store as one action (D48). */
#include "tests/unit/chunkserver/chain/fixture.h"
#include "tests/lib/tap.h"

#include "common/base/banned.h"

/* Write 1 is being stored; returns its action. Write n has the request n. */
static uint64_t begin(unsigned insync, const uint32_t *targets)
{
    view(1, insync, targets);
    client_write(1, 1, 1, CHUNK_WRITE_CREATE);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, false, 0, 0, false);
    return work_at(CHAIN_WORK_STORE_WRITE, 0).id;
}

static void writes(uint64_t first, uint64_t last)
{
    for (uint64_t n = first; n <= last; n++)
        client_write(n, 1, n, 0);
}

static struct chain_work store(void)
{
    return work_at(CHAIN_WORK_STORE_WRITE, 0);
}

static void stored(uint32_t joined, int status)
{
    step(&(struct chain_event){.kind = CHAIN_EVENT_DONE,
                               .u.done = {.id = store().id, .status = status, .joined = joined}});
}

/* At most 32, in order. Those that the store has not begun come again. */
static void waiting_writes_join(void)
{
    uint64_t first = begin(1, CHAIN_OF(SELF));
    writes(2, 40);
    done(first, 0);
    CU_ASSERT_EQUAL(store().joined, 31);
    CU_ASSERT_EQUAL_FATAL(work_count(CHAIN_WORK_JOINED), 31);
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_JOINED, 30).op, 33);
    stored(9, 0);
    CU_ASSERT_EQUAL(reply_of(11), 0);
    CU_ASSERT_EQUAL(reply_of(12), 1);
    CU_ASSERT_EQUAL(store().op, 12);
    stored(store().joined, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_REPLY), 29);
    CU_ASSERT_EQUAL(chain_busy_count(core), 0);
}

static void only_plain_writes_join(void)
{
    uint64_t first = begin(1, CHAIN_OF(SELF));
    writes(2, 3);
    client_write(4, 1, 4, CHUNK_WRITE_SYNC);
    writes(5, 6);
    client_change(7, 1, 7, CHANGE_TRUNCATE);
    writes(8, 8);
    done(first, 0);
    CU_ASSERT_EQUAL(store().joined, 1);
    stored(1, 0);
    CU_ASSERT_TRUE(store().sync);
    CU_ASSERT_EQUAL(store().joined, 0);
    stored(0, 0);
    CU_ASSERT_EQUAL(store().joined, 1);
}

/* A sync does not wait for later writes. */
static void no_write_joins_across_a_sync(void)
{
    uint64_t first = begin(1, CHAIN_OF(SELF));
    writes(2, 3);
    client_change(4, 1, 4, CHANGE_SYNC);
    writes(5, 7);
    done(first, 0);
    CU_ASSERT_EQUAL(store().joined, 1);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_SYNC), 0);
    stored(1, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_SYNC), 1);
    CU_ASSERT_EQUAL(store().joined, 2);
}

/* The only copy acknowledges the writes before the failure, and no others. */
static void failure_in_a_batch_alone(void)
{
    uint64_t first = begin(1, CHAIN_OF(SELF));
    writes(2, 5);
    done(first, 0);
    stored(2, -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(reply_of(2), 0);
    CU_ASSERT_EQUAL(reply_of(3), 0);
    CU_ASSERT_EQUAL(reply_of(4), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(reply_of(5), -ERR_NO_SPACE);
}

/* With others in sync the member reports itself, and tries again from the failed write on. */
static void failure_in_a_batch_is_reported(void)
{
    uint64_t first = begin(2, CHAIN_OF(SELF, 3));
    writes(2, 5);
    done(first, 0);
    stored(2, -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_REPORT, 0).report, REPORT_OUT_OF_SYNC);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_WRITE), 0);
    tick(200);
    CU_ASSERT_EQUAL(store().op, 4);
    CU_ASSERT_EQUAL(store().joined, 1);
}

#define TESTS(T)                    \
    T(waiting_writes_join)          \
    T(only_plain_writes_join)       \
    T(no_write_joins_across_a_sync) \
    T(failure_in_a_batch_alone)     \
    T(failure_in_a_batch_is_reported)

extern CU_TestInfo batch_tests[];
CU_TestInfo batch_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

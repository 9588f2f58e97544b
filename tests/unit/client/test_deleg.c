/* A mount's delegation on a file: the order of the steps that return it. sim-deleg checks it
 * together with other mounts. */
#include "client/pure/deleg.h"
#include "tests/unit/client/test_client.h"

static struct deleg t;
static uint64_t now_ms;

static bool call(enum deleg_kind kind, uint64_t offset, uint64_t size)
{
    bool reads = kind == DELEG_READ || kind == DELEG_SIZE;
    struct deleg_call call = {.kind = kind,
                              .needs = reads ? DELEG_MODE_READ : DELEG_MODE_WRITE,
                              .offset = offset,
                              .end = offset + size};
    bool may = deleg_may_run(&t, &call);
    if (may)
        deleg_ran(&t, &call, now_ms);
    return may;
}

/* The next duty, and the time when it came. The kernel needs no barrier. */
static enum deleg_duty next(uint8_t needs)
{
    for (unsigned i = 0; i < 10; i++) {
        enum deleg_duty duty = deleg_next(&t, needs, now_ms);
        if (duty == DELEG_BARRIER) {
            deleg_passed_barrier(&t, false);
            continue;
        }
        if (duty != DELEG_NOTHING)
            return duty;
        uint64_t wake_ms = deleg_wake_ms(&t, needs);
        if (wake_ms == 0)
            break;
        now_ms = wake_ms > now_ms ? wake_ms : now_ms;
    }
    return DELEG_NOTHING;
}

static void begin(uint8_t mode)
{
    t = (struct deleg){.mode = DELEG_MODE_NONE};
    now_ms = 1000;
    CU_ASSERT_FALSE(call(DELEG_READ, 0, 1));
    CU_ASSERT_EQUAL(next(mode), DELEG_REQUEST);
    CU_ASSERT_EQUAL(t.mode_requested, mode);
    deleg_granted(&t, mode, now_ms);
    CU_ASSERT_EQUAL(next(DELEG_MODE_NONE), DELEG_NOTHING);
}

static void is_returning(void)
{
    struct deleg_range ranges[DELEG_RANGES];
    begin(DELEG_MODE_WRITE);
    CU_ASSERT_TRUE(call(DELEG_READ, 100, 10));
    CU_ASSERT_TRUE(
        call(DELEG_WRITE, DELEG_PAGE * 9, 100)); /* of a part the kernel believes nothing */
    deleg_recalled(&t);
    uint64_t asked_ms = now_ms;
    CU_ASSERT_EQUAL(next(DELEG_MODE_NONE), DELEG_INVAL);
    CU_ASSERT_TRUE(now_ms >= asked_ms + DELEG_QUIET_MS && now_ms < asked_ms + DELEG_MOST_MS);
    CU_ASSERT_EQUAL_FATAL(deleg_ranges(&t, NULL, 0, ranges), 1);
    CU_ASSERT_EQUAL(ranges[0].from, 0);
    CU_ASSERT_EQUAL(ranges[0].end, DELEG_PAGE);
    CU_ASSERT_EQUAL(deleg_wake_ms(&t, DELEG_MODE_NONE), 0); /* L37 */
    CU_ASSERT_FALSE(call(DELEG_READ, 0, 1));
    CU_ASSERT_EQUAL(deleg_wake_ms(&t, DELEG_MODE_READ), now_ms + DELEG_BLOCKED_MS);
    CU_ASSERT_TRUE(call(DELEG_WRITEBACK, 0, DELEG_PAGE)); /* L5 */
    deleg_invalidated(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_WRITE_OUT);
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_NOTHING);
    deleg_written(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_REQUEST);
    CU_ASSERT_EQUAL(t.mode, DELEG_MODE_NONE);
    CU_ASSERT_EQUAL(t.mode_requested, DELEG_MODE_READ);
    deleg_recalled(&t); /* L3: about what was given back with the claim */
    deleg_granted(&t, DELEG_MODE_READ, now_ms);
    CU_ASSERT_EQUAL(next(DELEG_MODE_NONE), DELEG_NOTHING);
}

/* The return of a closed file waits for no program, but still invalidates its pages. */
static void closed_file_needs_no_pause(void)
{
    begin(DELEG_MODE_WRITE);
    CU_ASSERT_TRUE(call(DELEG_READ, 0, 1));
    now_ms += DELEG_QUIET_MS;
    uint64_t asked_ms = now_ms;
    t.is_closed = true;
    deleg_recalled(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_NONE), DELEG_INVAL);
    CU_ASSERT_EQUAL(now_ms, asked_ms);
}

/* L4, L24: a page that is locked stops the invalidation, until all that waits has run. */
static void blocked(void)
{
    struct deleg_range ranges[DELEG_RANGES];
    begin(DELEG_MODE_READ);
    CU_ASSERT_TRUE(call(DELEG_READ, 0, 1));
    deleg_recalled(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_INVAL);
    (void)deleg_ranges(&t, NULL, 0, ranges);
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_RUN);
    deleg_ran(&t, &(struct deleg_call){.kind = DELEG_READ, .needs = DELEG_MODE_READ, .end = 1},
              now_ms);
    deleg_invalidated(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_INVAL); /* it may have come behind the first one */
    (void)deleg_ranges(&t, NULL, 0, ranges);
    deleg_invalidated(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_WRITE_OUT);
}

/* The kernel may ask once more for the end of a cut file. But others do not wait for ever. */
static void calls_run_on_after_a_cut(void)
{
    begin(DELEG_MODE_READ);
    deleg_recalled(&t);
    uint64_t asked_ms = now_ms;
    for (; now_ms <= asked_ms + DELEG_TRUNCATE_MS; now_ms++) {
        CU_ASSERT_TRUE(call(DELEG_READ, 0, 1));
        deleg_shortened(&t, now_ms);
        CU_ASSERT_EQUAL(deleg_next(&t, DELEG_MODE_NONE, now_ms), DELEG_NOTHING);
    }
    CU_ASSERT_FALSE(call(DELEG_READ, 0, 1));
    CU_ASSERT_EQUAL(next(DELEG_MODE_READ), DELEG_INVAL);
}

static void locked_pages_stay(void)
{
    const uint64_t page = DELEG_PAGE;
    const struct deleg_range waiting[] = {{page * 2, page * 3}, {page * 8 + 1, page * 30}};
    struct deleg_range ranges[DELEG_RANGES + 2];
    begin(DELEG_MODE_READ);
    CU_ASSERT_TRUE(call(DELEG_READ, page * 20, page * 20));
    CU_ASSERT_TRUE(call(DELEG_READ, 0, page * 5));
    CU_ASSERT_EQUAL_FATAL(deleg_ranges(&t, waiting, 2, ranges), 3);
    CU_ASSERT_TRUE(ranges[0].from == 0 && ranges[0].end == page * 2);
    CU_ASSERT_TRUE(ranges[1].from == page * 3 && ranges[1].end == page * 5);
    CU_ASSERT_TRUE(ranges[2].from == page * 30 && ranges[2].end == page * 40);
    CU_ASSERT_EQUAL(deleg_ranges(&t, waiting, 2, ranges), 0);
}

/* A file is never opened for writing while only reading is ours. */
static void from_reading_to_writing(void)
{
    begin(DELEG_MODE_READ);
    deleg_opened(&t, DELEG_MODE_WRITE); /* nobody else has it */
    CU_ASSERT_TRUE(call(DELEG_CHANGE, 0, 0));
    begin(DELEG_MODE_READ);
    deleg_opened(&t, DELEG_MODE_READ);
    CU_ASSERT_FALSE(call(DELEG_CHANGE, 0, 0));
    CU_ASSERT_EQUAL(next(DELEG_MODE_WRITE), DELEG_WRITE_OUT);
    deleg_opened(&t, DELEG_MODE_WRITE); /* too late */
    deleg_written(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_WRITE), DELEG_REQUEST);
    CU_ASSERT_EQUAL(t.mode, DELEG_MODE_NONE);
}

/* An append goes past the kernel's pages. Others may have read the one where the file ended. */
static void appends_drop_the_last_page(void)
{
    struct deleg_range ranges[DELEG_RANGES];
    begin(DELEG_MODE_WRITE);
    CU_ASSERT_TRUE(call(DELEG_CHANGE, 100, 5000));
    CU_ASSERT_FALSE(deleg_may_be_cached(&t, 0, 6000));
    CU_ASSERT_TRUE(call(DELEG_READ, 5000, 100));
    CU_ASSERT_TRUE(deleg_may_be_cached(&t, 5100, 5200));
    CU_ASSERT_FALSE(deleg_may_be_cached(&t, 2 * DELEG_PAGE, 3 * DELEG_PAGE));
    deleg_recalled(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_NONE), DELEG_INVAL);
    (void)deleg_ranges(&t, NULL, 0, ranges);
    CU_ASSERT_TRUE(deleg_may_be_cached(&t, 5100, 5200));
    deleg_invalidated(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_NONE), DELEG_WRITE_OUT);
    CU_ASSERT_FALSE(deleg_may_be_cached(&t, 5100, 5200));
}

/* Returns the number of direct writes up to the one that clears. */
static unsigned write_until_clearing(struct deleg_range *ret_range)
{
    for (unsigned count = 1; count < 1000; count++) {
        *ret_range = (struct deleg_range){DELEG_PAGE, DELEG_PAGE + 1};
        if (deleg_begin_clearing(&t, ret_range))
            return count;
    }
    return 0;
}

/* Direct writes stop paying for pages that were read long ago. */
static void direct_writes_clear_the_cache(void)
{
    struct deleg_range range = {0, 1};
    begin(DELEG_MODE_WRITE);
    CU_ASSERT_TRUE(call(DELEG_READ, 0, 2 * DELEG_PAGE));
    CU_ASSERT_FALSE(deleg_begin_clearing(&t, &range));
    CU_ASSERT_TRUE(call(DELEG_WRITE, 9 * DELEG_PAGE, DELEG_PAGE));
    CU_ASSERT_EQUAL(write_until_clearing(&range), DELEG_DROPS);
    CU_ASSERT(range.from == 0 && range.end == 10 * DELEG_PAGE);
    CU_ASSERT_TRUE(deleg_may_be_cached(&t, 0, 1)); /* D49: other writes wait for the end */
    deleg_cleared(&t);
    CU_ASSERT_FALSE(deleg_may_be_cached(&t, 0, 10 * DELEG_PAGE));
    CU_ASSERT_TRUE(call(DELEG_READ, 0, 2 * DELEG_PAGE));
    CU_ASSERT_EQUAL(write_until_clearing(&range), 2 * DELEG_DROPS);
    deleg_recalled(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_NONE), DELEG_INVAL); /* and so does a return */
}

/* D49: the invalidation may have passed the page already. */
static void read_during_a_clearing_counts(void)
{
    struct deleg_range range;
    begin(DELEG_MODE_WRITE);
    CU_ASSERT_TRUE(call(DELEG_READ, 0, 2 * DELEG_PAGE));
    CU_ASSERT_EQUAL(write_until_clearing(&range), DELEG_DROPS);
    CU_ASSERT_TRUE(call(DELEG_READ, 0, DELEG_PAGE));
    CU_ASSERT_EQUAL(write_until_clearing(&range), 0); /* one at a time */
    deleg_cleared(&t);
    CU_ASSERT_TRUE(deleg_may_be_cached(&t, 0, 1));
}

/* L68. Another thread's write-backs must not hold the calls for ever. */
static void calls_wait_while_pages_are_written_back(void)
{
    begin(DELEG_MODE_WRITE);
    CU_ASSERT_TRUE(call(DELEG_READ, 0, 1));
    deleg_recalled(&t);
    CU_ASSERT_EQUAL(next(DELEG_MODE_WRITE), DELEG_INVAL);
    uint64_t end_ms = now_ms + DELEG_WRITING_BACK_MOST_MS;
    bool has_run = false;
    for (; now_ms < end_ms && !has_run; now_ms += DELEG_BLOCKED_MS) {
        CU_ASSERT_TRUE(call(DELEG_WRITEBACK, 0, DELEG_PAGE));
        has_run = deleg_next(&t, DELEG_MODE_WRITE, now_ms) != DELEG_NOTHING;
    }
    CU_ASSERT_FALSE(has_run);
    CU_ASSERT_EQUAL(deleg_next(&t, DELEG_MODE_WRITE, now_ms), DELEG_RUN);
}

CU_TestInfo tests_deleg[] = {
    {"calls_wait_while_pages_are_written_back", calls_wait_while_pages_are_written_back},
    {"direct_writes_clear_the_cache", direct_writes_clear_the_cache},
    {"read_during_a_clearing_counts", read_during_a_clearing_counts},
    {"is_returning", is_returning},
    {"closed_file_needs_no_pause", closed_file_needs_no_pause},
    {"blocked", blocked},
    {"calls_run_on_after_a_cut", calls_run_on_after_a_cut},
    {"locked_pages_stay", locked_pages_stay},
    {"from_reading_to_writing", from_reading_to_writing},
    {"appends_drop_the_last_page", appends_drop_the_last_page},
    CU_TEST_INFO_NULL};

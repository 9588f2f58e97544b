/* A mount's turn with a file: in which order it is given back. sim-turns shows that it is right
 * together with others. */
#include "common/client/turn.h"
#include "tests/unit/common/client/test_client.h"

static struct turn t;
static uint64_t now_ms;

static bool call(enum turn_kind kind, uint64_t offset, uint64_t size)
{
    bool reads = kind == TURN_READ || kind == TURN_SIZE;
    struct turn_call call = {.kind = kind,
                             .needs = reads ? HOLD_READ : HOLD_WRITE,
                             .offset = offset,
                             .end = offset + size};
    bool may = turn_may_run(&t, &call);
    if (may)
        turn_ran(&t, &call, now_ms);
    return may;
}

/* The next duty, and the time when it came. */
static enum turn_duty next(uint8_t needs)
{
    for (unsigned i = 0; i < 10; i++) {
        enum turn_duty duty = turn_next(&t, needs, now_ms);
        if (duty != TURN_NOTHING)
            return duty;
        uint64_t wake_ms = turn_wake_ms(&t);
        if (wake_ms == 0)
            break;
        now_ms = wake_ms > now_ms ? wake_ms : now_ms;
    }
    return TURN_NOTHING;
}

static void begin(uint8_t hold)
{
    t = (struct turn){.hold = HOLD_NONE};
    now_ms = 1000;
    CU_ASSERT_FALSE(call(TURN_READ, 0, 1));
    CU_ASSERT_EQUAL(next(hold), TURN_CLAIM);
    CU_ASSERT_EQUAL(t.hold_claimed, hold);
    turn_granted(&t, hold, now_ms);
    CU_ASSERT_EQUAL(next(HOLD_NONE), TURN_NOTHING);
}

static void gives_back(void)
{
    struct turn_range ranges[TURN_RANGES];
    begin(HOLD_WRITE);
    CU_ASSERT_TRUE(call(TURN_READ, 100, 10));
    CU_ASSERT_TRUE(
        call(TURN_WRITE, TURN_PAGE * 9, 100)); /* of a part the kernel believes nothing */
    turn_asked_back(&t);
    uint64_t asked_ms = now_ms;
    CU_ASSERT_EQUAL(next(HOLD_NONE), TURN_SWEEP);
    CU_ASSERT_TRUE(now_ms >= asked_ms + TURN_QUIET_MS && now_ms < asked_ms + TURN_MOST_MS);
    CU_ASSERT_EQUAL_FATAL(turn_ranges(&t, NULL, 0, ranges), 1);
    CU_ASSERT_EQUAL(ranges[0].from, 0);
    CU_ASSERT_EQUAL(ranges[0].end, TURN_PAGE);
    CU_ASSERT_FALSE(call(TURN_READ, 0, 1));
    CU_ASSERT_TRUE(call(TURN_WRITEBACK, 0, TURN_PAGE)); /* L5 */
    turn_swept(&t);
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_WRITE_OUT);
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_NOTHING);
    turn_written(&t);
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_CLAIM);
    CU_ASSERT_EQUAL(t.hold, HOLD_NONE);
    CU_ASSERT_EQUAL(t.hold_claimed, HOLD_READ);
    turn_asked_back(&t); /* L3: about what was given back with the claim */
    turn_granted(&t, HOLD_READ, now_ms);
    CU_ASSERT_EQUAL(next(HOLD_NONE), TURN_NOTHING);
}

/* L4, L24: a page that is locked stops the sweep, until all that waits has run. */
static void blocked(void)
{
    struct turn_range ranges[TURN_RANGES];
    begin(HOLD_READ);
    CU_ASSERT_TRUE(call(TURN_READ, 0, 1));
    turn_asked_back(&t);
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_SWEEP);
    (void)turn_ranges(&t, NULL, 0, ranges);
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_RUN);
    turn_ran(&t, &(struct turn_call){.kind = TURN_READ, .needs = HOLD_READ, .end = 1}, now_ms);
    turn_swept(&t);
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_SWEEP); /* it may have come behind the first one */
    (void)turn_ranges(&t, NULL, 0, ranges);
    turn_swept(&t);
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_WRITE_OUT);
}

/* The kernel may ask once more for the end of a cut file. But others do not wait for ever. */
static void calls_run_on_after_a_cut(void)
{
    begin(HOLD_READ);
    turn_asked_back(&t);
    uint64_t asked_ms = now_ms;
    for (; now_ms <= asked_ms + TURN_CUT_MS; now_ms++) {
        CU_ASSERT_TRUE(call(TURN_READ, 0, 1));
        turn_shortened(&t, now_ms);
        CU_ASSERT_EQUAL(turn_next(&t, HOLD_NONE, now_ms), TURN_NOTHING);
    }
    CU_ASSERT_FALSE(call(TURN_READ, 0, 1));
    CU_ASSERT_EQUAL(next(HOLD_READ), TURN_SWEEP);
}

static void locked_pages_stay(void)
{
    const uint64_t page = TURN_PAGE;
    const struct turn_range waiting[] = {{page * 2, page * 3}, {page * 8 + 1, page * 30}};
    struct turn_range ranges[TURN_RANGES + 2];
    begin(HOLD_READ);
    CU_ASSERT_TRUE(call(TURN_READ, page * 20, page * 20));
    CU_ASSERT_TRUE(call(TURN_READ, 0, page * 5));
    CU_ASSERT_EQUAL_FATAL(turn_ranges(&t, waiting, 2, ranges), 3);
    CU_ASSERT_TRUE(ranges[0].from == 0 && ranges[0].end == page * 2);
    CU_ASSERT_TRUE(ranges[1].from == page * 3 && ranges[1].end == page * 5);
    CU_ASSERT_TRUE(ranges[2].from == page * 30 && ranges[2].end == page * 40);
    CU_ASSERT_EQUAL(turn_ranges(&t, waiting, 2, ranges), 0);
}

/* A file is never opened for writing while only reading is ours. */
static void from_reading_to_writing(void)
{
    begin(HOLD_READ);
    turn_opened(&t, HOLD_WRITE); /* nobody else has it */
    CU_ASSERT_TRUE(call(TURN_CHANGE, 0, 0));
    begin(HOLD_READ);
    turn_opened(&t, HOLD_READ);
    CU_ASSERT_FALSE(call(TURN_CHANGE, 0, 0));
    CU_ASSERT_EQUAL(next(HOLD_WRITE), TURN_WRITE_OUT);
    turn_opened(&t, HOLD_WRITE); /* too late */
    turn_written(&t);
    CU_ASSERT_EQUAL(next(HOLD_WRITE), TURN_CLAIM);
    CU_ASSERT_EQUAL(t.hold, HOLD_NONE);
}

/* An append goes past the kernel's pages. Others may have read the one where the file ended. */
static void appends_drop_the_last_page(void)
{
    struct turn_range ranges[TURN_RANGES];
    begin(HOLD_WRITE);
    CU_ASSERT_TRUE(call(TURN_CHANGE, 100, 5000));
    CU_ASSERT_FALSE(turn_may_be_cached(&t, 0, 6000));
    CU_ASSERT_TRUE(call(TURN_READ, 5000, 100));
    CU_ASSERT_TRUE(turn_may_be_cached(&t, 5100, 5200));
    CU_ASSERT_FALSE(turn_may_be_cached(&t, 2 * TURN_PAGE, 3 * TURN_PAGE));
    turn_asked_back(&t);
    CU_ASSERT_EQUAL(next(HOLD_NONE), TURN_SWEEP);
    (void)turn_ranges(&t, NULL, 0, ranges);
    CU_ASSERT_TRUE(turn_may_be_cached(&t, 5100, 5200));
    turn_swept(&t);
    CU_ASSERT_EQUAL(next(HOLD_NONE), TURN_WRITE_OUT);
    CU_ASSERT_FALSE(turn_may_be_cached(&t, 5100, 5200));
}

CU_TestInfo tests_turn[] = {{"gives_back", gives_back},
                            {"blocked", blocked},
                            {"calls_run_on_after_a_cut", calls_run_on_after_a_cut},
                            {"locked_pages_stay", locked_pages_stay},
                            {"from_reading_to_writing", from_reading_to_writing},
                            {"appends_drop_the_last_page", appends_drop_the_last_page},
                            CU_TEST_INFO_NULL};

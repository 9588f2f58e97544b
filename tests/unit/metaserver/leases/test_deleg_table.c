/* Files take turns: who is granted what, and when (L6, L16, L18). */
#include "common/base/err.h"
#include "metaserver/leases/deleg_table.h"
#include "tests/unit/metaserver/leases/test_leases.h"

enum { A = 1, B = 2, C = 3, FILE_1 = 100, FILE_2 = 101 };

static struct deleg_table *c;
static uint64_t now_ms;

static void ask(struct deleg_claim *claim, uint64_t session, uint64_t inode, uint8_t mode)
{
    *claim = (struct deleg_claim){
        .session = session, .inode = inode, .mode = mode, .is_open = mode != DELEG_MODE_NONE};
    deleg_table_add(c, claim, now_ms);
}

/* Nobody else has been answered. */
static void answered(struct deleg_claim *claim, uint8_t mode)
{
    CU_ASSERT_PTR_EQUAL(deleg_table_next_answer(c), claim);
    CU_ASSERT_EQUAL(claim->mode, mode);
}

static void nobody_answered(void)
{
    CU_ASSERT_PTR_NULL(deleg_table_next_answer(c));
}

/* And nobody else. */
static void asked_back(uint64_t session)
{
    uint64_t who = 0, inode = 0;
    CU_ASSERT_TRUE(deleg_table_next_recall(c, &who, &inode));
    CU_ASSERT_EQUAL(who, session);
    CU_ASSERT_FALSE(deleg_table_next_recall(c, &who, &inode));
}

static bool must_end(uint64_t session, uint64_t heard_ms, uint64_t moved_ms, uint64_t at_ms)
{
    struct holder_progress progress = {.heard_ms = heard_ms, .moved_ms = moved_ms};
    return deleg_table_must_end(c, session, progress, at_ms);
}

static void start(void)
{
    now_ms = 1000;
    c = deleg_table_create(1);
}

static void stop(void)
{
    deleg_table_destroy(c);
}

static void turns(void)
{
    struct deleg_claim a, b, third;
    start();
    ask(&a, A, FILE_1, DELEG_MODE_READ);
    answered(&a, DELEG_MODE_READ);
    ask(&b, B, FILE_1, DELEG_MODE_READ);
    answered(&b, DELEG_MODE_READ);
    ask(&third, C, FILE_2, DELEG_MODE_WRITE); /* another file */
    answered(&third, DELEG_MODE_WRITE);
    ask(&third, C, FILE_1, DELEG_MODE_WRITE);
    ask(&a, A, FILE_1, DELEG_MODE_READ); /* gives back, and waits behind */
    asked_back(B);
    nobody_answered();
    ask(&b, B, FILE_1, DELEG_MODE_NONE);
    answered(&b, DELEG_MODE_NONE);
    answered(&third, DELEG_MODE_WRITE);
    asked_back(C);
    ask(&third, C, FILE_1, DELEG_MODE_WRITE);
    answered(&a, DELEG_MODE_READ);
    nobody_answered();
    stop();
}

/* An open takes what is free, and does not push in. */
static void opens(void)
{
    struct deleg_claim b, third;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_READ), DELEG_MODE_READ);
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_READ), DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_take(c, B, FILE_1, DELEG_MODE_READ), DELEG_MODE_NONE);
    ask(&b, B, FILE_1, DELEG_MODE_READ);
    asked_back(A);
    ask(&third, A, FILE_1, DELEG_MODE_NONE);
    answered(&third, DELEG_MODE_NONE);
    answered(&b, DELEG_MODE_READ);
    ask(&third, C, FILE_1, DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_READ), DELEG_MODE_NONE);
    deleg_table_drop(c, C, now_ms);
    answered(&third, DELEG_MODE_NONE);
    stop();
}

static void silent_or_slow(void)
{
    struct deleg_claim a, b;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_2, DELEG_MODE_READ), DELEG_MODE_READ);
    CU_ASSERT_FALSE(must_end(A, 0, 0, 1000000)); /* nobody waits */
    ask(&a, B, FILE_1, DELEG_MODE_READ);
    ask(&b, C, FILE_2, DELEG_MODE_WRITE);
    CU_ASSERT_FALSE(must_end(A, now_ms, 0, now_ms + HOLDER_SILENT_MS - 1));
    nobody_answered();
    CU_ASSERT_TRUE(must_end(A, now_ms, 0, now_ms + HOLDER_SILENT_MS));
    answered(
        &b,
        DELEG_MODE_WRITE); /* what it has read is old now; what it has written may be on its way */
    nobody_answered();
    uint64_t heard_ms = now_ms + HOLDER_SLOW_MS - 1;
    CU_ASSERT_FALSE(must_end(A, heard_ms, 0, heard_ms));
    CU_ASSERT_TRUE(must_end(A, heard_ms, 0, heard_ms + 1));
    uint64_t stuck_ms = heard_ms + HOLDER_SLOW_MS; /* its writes have made progress meanwhile */
    CU_ASSERT_FALSE(must_end(A, stuck_ms - 1, heard_ms, stuck_ms - 1));
    CU_ASSERT_TRUE(must_end(A, stuck_ms, heard_ms, stuck_ms));
    deleg_table_drop(c, A, heard_ms);
    answered(&a, DELEG_MODE_READ);
    stop();
}

static void new_leader(void)
{
    struct deleg_claim a, b;
    start();
    deleg_table_add_unknown(c, B, 0, false);
    deleg_table_add_unknown(c, C, 0, false);
    ask(&a, A, FILE_1, DELEG_MODE_WRITE);
    ask(&b, B, FILE_2, DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_NONE);
    CU_ASSERT_EQUAL(deleg_table_made(c, A, FILE_1 + 2), DELEG_MODE_WRITE);
    nobody_answered();
    deleg_table_drop(c, C, now_ms);
    answered(&b, DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_made(c, A, FILE_2), DELEG_MODE_NONE);
    nobody_answered();
    deleg_table_drop(c, B, now_ms);
    answered(&a, DELEG_MODE_WRITE);
    stop();
}

/* S31 */
static void unknown_session_holds_up_only_its_own(void)
{
    const uint64_t inside = (uint64_t)7 << EXPORT_SHIFT | FILE_1;
    struct deleg_claim a, b;
    start();
    deleg_table_add_unknown(c, C, 7, true);
    ask(&a, A, FILE_1, DELEG_MODE_WRITE);
    answered(&a, DELEG_MODE_WRITE);
    ask(&b, B, inside, DELEG_MODE_READ);
    answered(&b, DELEG_MODE_READ);
    CU_ASSERT_FALSE(deleg_table_awaits_unknown(c, C));
    ask(&b, B, inside, DELEG_MODE_WRITE);
    nobody_answered();
    CU_ASSERT_TRUE(deleg_table_awaits_unknown(c, C));
    deleg_table_drop(c, C, now_ms);
    answered(&b, DELEG_MODE_WRITE);
    stop();
}

/* A named delegation blocks only its file, and naming it again gains no time (S30). */
static void still_returning(void)
{
    const struct deleg_held held[] = {{FILE_1, DELEG_MODE_WRITE}, {FILE_2, DELEG_MODE_WRITE}};
    struct deleg_claim first, second;
    start();
    deleg_table_add_unknown(c, B, 0, false);
    deleg_table_add_unknown(c, C, 0, false);
    ask(&first, A, FILE_1, DELEG_MODE_READ);
    ask(&second, A, FILE_2, DELEG_MODE_READ);
    CU_ASSERT_TRUE(deleg_table_drop_but(c, B, held, 1, now_ms));
    asked_back(B);
    CU_ASSERT_FALSE(deleg_table_drop_but(c, C, held, 1, now_ms));
    nobody_answered();
    deleg_table_drop(c, C, now_ms);
    answered(&second, DELEG_MODE_READ);
    CU_ASSERT_TRUE(deleg_table_drop_but(c, B, held, 2, now_ms + 20000));
    CU_ASSERT_FALSE(deleg_table_may_have_open(c, B, FILE_2));
    CU_ASSERT_EQUAL(deleg_table_wanted_since(c, B), now_ms);
    deleg_table_assert(c);
    nobody_answered();
    deleg_table_drop(c, B, now_ms + 20000);
    answered(&first, DELEG_MODE_READ);
    stop();
}

/* S30 */
static void progress_has_an_end(void)
{
    struct deleg_claim b;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    ask(&b, B, FILE_1, DELEG_MODE_READ);
    asked_back(A);
    uint64_t end_ms = deleg_table_wanted_since(c, A) + HOLDER_LONGEST_MS;
    CU_ASSERT_FALSE(must_end(A, end_ms - 1, end_ms - 1, end_ms - 1));
    CU_ASSERT_TRUE(must_end(A, end_ms, end_ms, end_ms));
    deleg_table_drop(c, A, end_ms);
    answered(&b, DELEG_MODE_READ);
    stop();
}

/* L44 */
static void a_full_leader_stops_the_clock(void)
{
    struct deleg_claim b;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    ask(&b, B, FILE_1, DELEG_MODE_READ);
    asked_back(A);
    uint64_t room_ms = now_ms + 10ull * HOLDER_LONGEST_MS;
    struct holder_progress p = {.heard_ms = room_ms, .blocked_ms = room_ms};
    CU_ASSERT_FALSE(deleg_table_must_end(c, A, p, room_ms));
    CU_ASSERT_TRUE(deleg_table_must_end(c, A, p, room_ms + HOLDER_SILENT_MS));

    p.heard_ms = room_ms + HOLDER_SLOW_MS - 1;
    CU_ASSERT_FALSE(deleg_table_must_end(c, A, p, p.heard_ms));
    CU_ASSERT_TRUE(deleg_table_must_end(c, A, p, p.heard_ms + 1));

    p.heard_ms = p.moved_ms = room_ms + HOLDER_LONGEST_MS - 1;
    CU_ASSERT_FALSE(deleg_table_must_end(c, A, p, p.heard_ms));
    CU_ASSERT_TRUE(deleg_table_must_end(c, A, p, p.heard_ms + 1));
    deleg_table_drop(c, A, p.heard_ms + 1);
    answered(&b, DELEG_MODE_READ);
    stop();
}

/* Who asks again after a second without a sign of life keeps its place, and has it once. */
static void asked_again(void)
{
    struct deleg_claim a, b, older, newer;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    ask(&older, B, FILE_1, DELEG_MODE_WRITE);
    asked_back(A);
    ask(&b, C, FILE_1, DELEG_MODE_WRITE);
    ask(&newer, B, FILE_1, DELEG_MODE_WRITE);
    answered(&older, DELEG_MODE_NONE);
    ask(&a, A, FILE_1, DELEG_MODE_NONE);
    answered(&a, DELEG_MODE_NONE);
    answered(&newer, DELEG_MODE_WRITE);
    nobody_answered();
    stop();
}

/* What was granted under an old number, and not said yet. */
static void dropped_before_the_answer(void)
{
    struct deleg_claim a, b;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    ask(&b, B, FILE_1, DELEG_MODE_WRITE);
    ask(&a, A, FILE_1, DELEG_MODE_NONE);
    deleg_table_drop(c, B, now_ms);
    CU_ASSERT_EQUAL(deleg_table_take(c, C, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    answered(&a, DELEG_MODE_NONE);
    answered(&b, DELEG_MODE_NONE);
    stop();
}

/* L25: a hold outlives the open file, so whoever has one is asked when the last name is gone. */
static void who_has_it_open(void)
{
    struct deleg_claim a, b;
    uint64_t who, inode;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_take(c, B, FILE_1, DELEG_MODE_READ), DELEG_MODE_NONE);
    deleg_table_opened(c, C, FILE_1, false);
    for (uint64_t session = A; session <= C; session++)
        CU_ASSERT_TRUE(deleg_table_may_have_open(c, session, FILE_1));
    CU_ASSERT_FALSE(deleg_table_may_have_open(c, A, FILE_2));
    deleg_table_ask_all(c, FILE_1, B, now_ms);
    CU_ASSERT_TRUE(deleg_table_next_recall(c, &who, &inode) && who == A && inode == FILE_1);
    CU_ASSERT_TRUE(deleg_table_next_recall(c, &who, &inode) && who == C);
    CU_ASSERT_FALSE(deleg_table_next_recall(c, &who, &inode));
    CU_ASSERT_FALSE(must_end(A, now_ms, 0, now_ms + HOLDER_SLOW_MS)); /* nobody waits */
    ask(&a, A, FILE_1, DELEG_MODE_NONE);
    answered(&a, DELEG_MODE_NONE);
    b = (struct deleg_claim){.session = C, .inode = FILE_1, .is_open = true};
    deleg_table_add(c, &b, now_ms);
    answered(&b, DELEG_MODE_NONE);
    CU_ASSERT_FALSE(deleg_table_may_have_open(c, A, FILE_1));
    CU_ASSERT_TRUE(deleg_table_may_have_open(c, C, FILE_1));
    /* What is only read is taken back from who is silent, but it has it open all the same. */
    CU_ASSERT_EQUAL(deleg_table_take(c, C, FILE_1, DELEG_MODE_READ), DELEG_MODE_READ);
    ask(&a, A, FILE_1, DELEG_MODE_WRITE);
    CU_ASSERT_FALSE(must_end(C, now_ms, 0, now_ms + HOLDER_SILENT_MS));
    answered(&a, DELEG_MODE_WRITE);
    CU_ASSERT_TRUE(deleg_table_may_have_open(c, C, FILE_1));
    deleg_table_forget(c, FILE_1);
    CU_ASSERT_FALSE(deleg_table_may_have_open(c, C, FILE_1));
    stop();
}

/* While its chunks are copied the leader holds a file; nobody's session ends for that. */
static void reserved(void)
{
    struct deleg_claim a;
    start();
    deleg_table_opened(c, B, FILE_2, true);
    CU_ASSERT_EQUAL(deleg_table_pin(c, FILE_2, now_ms), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_2, DELEG_MODE_WRITE),
                    DELEG_MODE_WRITE); /* a tool bars no mount */
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_pin(c, FILE_1, now_ms), -ERR_BUSY);
    asked_back(A);
    CU_ASSERT_EQUAL(deleg_table_pin(c, FILE_1, now_ms), -ERR_BUSY);
    CU_ASSERT_FALSE(must_end(A, 0, 0, now_ms + HOLDER_SLOW_MS));
    ask(&a, A, FILE_1, DELEG_MODE_NONE);
    answered(&a, DELEG_MODE_NONE);
    CU_ASSERT_EQUAL(deleg_table_pin(c, FILE_1, now_ms), 0);
    CU_ASSERT_EQUAL(deleg_table_pin(c, FILE_1, now_ms), 0);
    CU_ASSERT_EQUAL(deleg_table_take(c, B, FILE_1, DELEG_MODE_READ), DELEG_MODE_READ);
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_NONE);
    deleg_table_drop(c, B, now_ms);
    ask(&a, A, FILE_1, DELEG_MODE_WRITE);
    asked_back(0);
    nobody_answered();
    deleg_table_unpin(c, FILE_1, now_ms);
    answered(&a, DELEG_MODE_WRITE);
    stop();
}

/* A mount that writes all the time asks again as it returns its delegation. */
static void barred(void)
{
    struct deleg_claim a;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    deleg_table_bar(c, FILE_1, now_ms + 10);
    CU_ASSERT_EQUAL(deleg_table_pin(c, FILE_1, now_ms), -ERR_BUSY);
    asked_back(A);
    ask(&a, A, FILE_1, DELEG_MODE_WRITE);
    CU_ASSERT_EQUAL(deleg_table_pin(c, FILE_1, now_ms), 0);
    deleg_table_end_bars(c, now_ms + 9);
    CU_ASSERT_FALSE(deleg_table_has_news(c));
    deleg_table_end_bars(c, now_ms + 10);
    asked_back(0);
    deleg_table_unpin(c, FILE_1, now_ms);
    answered(&a, DELEG_MODE_WRITE);
    stop();
}

/* L36: a mount ignores a recall while its request waits. */
static void asked_while_it_waits(void)
{
    struct deleg_claim a, b;
    start();
    CU_ASSERT_EQUAL(deleg_table_take(c, A, FILE_1, DELEG_MODE_WRITE), DELEG_MODE_WRITE);
    ask(&b, B, FILE_1, DELEG_MODE_READ);
    asked_back(A);
    deleg_table_ask_all(c, FILE_1, A, now_ms);
    asked_back(B);
    ask(&a, A, FILE_1, DELEG_MODE_WRITE);
    answered(&b, DELEG_MODE_READ);
    asked_back(B);
    ask(&b, B, FILE_1, DELEG_MODE_NONE);
    answered(&b, DELEG_MODE_NONE);
    answered(&a, DELEG_MODE_WRITE);
    stop();
}

CU_TestInfo tests_claims[] = {
    {"turns", turns},
    {"opens", opens},
    {"asked_again", asked_again},
    {"dropped_before_the_answer", dropped_before_the_answer},
    {"silent_or_slow", silent_or_slow},
    {"new_leader", new_leader},
    {"unknown_session_holds_up_only_its_own", unknown_session_holds_up_only_its_own},
    {"still_returning", still_returning},
    {"progress_has_an_end", progress_has_an_end},
    {"a_full_leader_stops_the_clock", a_full_leader_stops_the_clock},
    {"who_has_it_open", who_has_it_open},
    {"asked_while_it_waits", asked_while_it_waits},
    {"reserved", reserved},
    {"barred", barred},
    CU_TEST_INFO_NULL};

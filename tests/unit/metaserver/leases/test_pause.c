/* Q1, Q3: the coordinator of a pause and two participants, message by message. */
#include "client/pure/participant.h"
#include "metaserver/leases/pause.h"
#include "tests/unit/metaserver/leases/test_leases.h"

enum { ONE = 1, TWO = 2, LATE = 3, NOW_MS = 1000, NEXT_TERM = 1 << 20 };

static struct pause leader;
static struct participant clients[LATE + 1]; /* by session */

void pause_setup(void)
{
    pause_init(&leader, 0);
    pause_join(&leader, ONE);
    pause_join(&leader, TWO);
    for (unsigned session = ONE; session <= LATE; session++)
        clients[session] = (struct participant){.epoch = 0};
    pause_begin(&leader, NOW_MS);
}

void pause_teardown(void)
{
    pause_release(&leader);
}

/* A reply, and the next keep-alive. Returns its vote. */
static struct pause_word exchange(uint64_t session, enum backlog backlog)
{
    participant_hear(&clients[session], pause_tell(&leader, session), 0);
    struct pause_word vote = participant_vote(&clients[session], backlog);
    (void)pause_hear(&leader, session, vote);
    return vote;
}

/* Both clients have heard of the second phase, and neither has voted in it. */
static void prepare(void)
{
    (void)exchange(ONE, BACKLOG_SMALL);
    (void)exchange(TWO, BACKLOG_SMALL);
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS), PAUSE_ANNOUNCE);
    (void)exchange(ONE, BACKLOG_SMALL);
    (void)exchange(TWO, BACKLOG_SMALL);
    CU_ASSERT(participant_is_blocked(&clients[ONE]) && participant_is_blocked(&clients[TWO]));
}

static void a_commit_waits_for_each_backlog(void)
{
    prepare();
    (void)exchange(ONE, BACKLOG_NONE);
    (void)exchange(ONE, BACKLOG_NONE); /* a repeated vote counts once */
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS), PAUSE_WAIT);
    (void)exchange(TWO, BACKLOG_NONE);
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS), PAUSE_COMMIT);
    CU_ASSERT_EQUAL(pause_next(&leader, UINT64_MAX), PAUSE_WAIT); /* it may be committed */
    (void)exchange(ONE, BACKLOG_NONE);
    CU_ASSERT_TRUE(participant_is_blocked(&clients[ONE]));
    pause_end(&leader);
    (void)exchange(ONE, BACKLOG_NONE);
    CU_ASSERT_FALSE(participant_is_in_pause(&clients[ONE]));
}

static void a_silent_client_blocks_no_other(void)
{
    (void)exchange(ONE, BACKLOG_NONE);
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS), PAUSE_WAIT);
    (void)exchange(TWO, BACKLOG_LARGE); /* that is no vote */
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS + PAUSE_CAN_COMMIT_MS - 1), PAUSE_WAIT);
    (void)exchange(ONE, BACKLOG_NONE);
    CU_ASSERT_FALSE(participant_is_blocked(&clients[ONE]));
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS + PAUSE_CAN_COMMIT_MS), PAUSE_ABORT);
}

static void a_late_vote_aborts(void)
{
    prepare();
    (void)exchange(ONE, BACKLOG_NONE);
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS + PAUSE_PREPARE_MS - 1), PAUSE_WAIT);
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS + PAUSE_PREPARE_MS), PAUSE_ABORT);
}

/* Neither one of an earlier pause, nor one of an earlier phase. */
static void an_old_vote_does_not_count(void)
{
    struct pause_word of_first_phase = exchange(TWO, BACKLOG_NONE);
    prepare();
    CU_ASSERT_TRUE(pause_hear(&leader, TWO, of_first_phase));
    CU_ASSERT_FALSE(pause_has_voted(&leader, TWO));
    struct pause_word of_first_pause = exchange(TWO, BACKLOG_NONE);
    pause_end(&leader);
    pause_begin(&leader, NOW_MS);
    (void)exchange(TWO, BACKLOG_LARGE); /* it has missed the end of the first */
    CU_ASSERT_EQUAL(clients[TWO].voted, PAUSE_NONE);
    prepare();
    CU_ASSERT_TRUE(pause_hear(&leader, TWO, of_first_pause));
    CU_ASSERT_FALSE(pause_has_voted(&leader, TWO));
}

static void sessions_come_and_go(void)
{
    prepare();
    (void)exchange(ONE, BACKLOG_NONE);
    pause_join(&leader, LATE);
    pause_leave(&leader, ONE);
    pause_leave(&leader, TWO);
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS), PAUSE_WAIT);
    (void)exchange(LATE, BACKLOG_NONE);
    CU_ASSERT_EQUAL(pause_next(&leader, NOW_MS), PAUSE_COMMIT);
}

static void a_new_leader_ends_the_pause(void)
{
    prepare();
    struct pause_word vote = exchange(ONE, BACKLOG_NONE);
    pause_release(&leader);
    pause_init(&leader, NEXT_TERM);
    pause_join(&leader, ONE);
    CU_ASSERT_TRUE(pause_hear(&leader, ONE, vote)); /* the reply leaves at once */
    (void)exchange(ONE, BACKLOG_NONE);
    CU_ASSERT_FALSE(participant_is_in_pause(&clients[ONE]));
}

static void a_commit_ends_the_epoch(void)
{
    struct participant *p = &clients[ONE];
    participant_hear(p, (struct pause_word){0}, 7);
    CU_ASSERT(participant_trusts(p, 7) && !participant_trusts(p, 6));
    participant_hear(p, (struct pause_word){0}, 0); /* the session is lost */
    CU_ASSERT_FALSE(participant_trusts(p, 6));
}

#define TESTS(T)                       \
    T(a_commit_waits_for_each_backlog) \
    T(a_silent_client_blocks_no_other) \
    T(a_late_vote_aborts)              \
    T(an_old_vote_does_not_count)      \
    T(sessions_come_and_go)            \
    T(a_new_leader_ends_the_pause)     \
    T(a_commit_ends_the_epoch)

CU_TestInfo tests_pause[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

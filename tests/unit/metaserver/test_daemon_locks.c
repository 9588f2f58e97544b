/* L12: who waits for a lock, at a real leader: woken in order, taken back, over a change of leader,
 * behind a client that is silent, in a circle. */
#include "metaserver/leases/deleg_table.h"
#include "tests/unit/metaserver/daemon_fixture.h"

enum { SOON_MS = 500, MOMENT_MS = 200 };

static struct client_session one, two, three;
static uint64_t file, waits;

static int lock(struct client_session *s, uint64_t owner, enum lock_type type, uint64_t first,
                uint64_t last)
{
    struct bytes body = {0};
    ENCODE(meta_lock, &body, .caller = caller_of(s, true), .inode = file, .owner = owner,
           .kind = LOCK_FCNTL, .type = (uint8_t)type, .first = first, .last = last);
    return ask(MSG_meta_lock, &body)->status;
}

static uint64_t ask_for(struct client_session *s, uint64_t owner, enum lock_type type,
                        uint64_t first, uint64_t last, uint64_t wait, struct answer *answer)
{
    struct bytes body = {0};
    ENCODE(meta_lock_find, &body, .caller = caller_of(s, false), .inode = file, .owner = owner,
           .kind = LOCK_FCNTL, .type = (uint8_t)type, .first = first, .last = last, .wait = wait);
    *answer = (struct answer){.is_done = false};
    ask_async_elsewhere(MSG_meta_lock_find, &body, answer);
    return wait;
}

static uint64_t wait_for(struct client_session *s, uint64_t owner, enum lock_type type,
                         struct answer *answer)
{
    return ask_for(s, owner, type, 0, 9, ++waits, answer);
}

static bool is_done_within(const struct answer *a, unsigned ms)
{
    for (uint64_t end = loop_now_ms() + ms; !a->is_done && loop_now_ms() < end;)
        pause_ms(5);
    return a->is_done;
}

static int end_of(struct answer *a)
{
    bytes_release(&a->body);
    return a->status;
}

static void stay_alive(void)
{
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(session_alive(&two, false, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(session_alive(&three, false, NULL, 0, NULL), 0);
}

/* Waiters are answered in order, and none is overtaken. A lock that the first does not take goes to
 * the others. */
static void in_order(void)
{
    struct answer second, third;
    session_begin(&one);
    session_begin(&two);
    session_begin(&three);
    CU_ASSERT_EQUAL(file_create(&one, "locked", &file), 0);
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_SHARED, 9, 9), -ERR_LOCKED);
    wait_for(&two, 1, LOCK_EXCLUSIVE, &second);
    wait_for(&three, 1, LOCK_EXCLUSIVE, &third);
    CU_ASSERT_FALSE(is_done_within(&second, MOMENT_MS));
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_NONE, 0, LOCK_END), 0);
    CU_ASSERT_TRUE(is_done_within(&second, SOON_MS));
    CU_ASSERT_EQUAL(end_of(&second), 0);
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_EXCLUSIVE, 0, 9), -ERR_LOCKED); /* it is promised */
    CU_ASSERT_FALSE(third.is_done);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_NONE, 0, 9), 0);
    CU_ASSERT_TRUE(is_done_within(&third, SOON_MS));
    CU_ASSERT_EQUAL(end_of(&third), 0);
    wait_for(&two, 1, LOCK_EXCLUSIVE, &second); /* the third one never comes */
    CU_ASSERT_TRUE(is_done_within(&second, 3000));
    CU_ASSERT_EQUAL(end_of(&second), 0);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_NONE, 0, 9), 0);
}

/* A waiter that gives up does not delay the later ones. */
static void taken_back(void)
{
    struct answer second, third, leaves;
    stay_alive();
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    uint64_t number = wait_for(&two, 1, LOCK_EXCLUSIVE, &second);
    wait_for(&three, 1, LOCK_EXCLUSIVE, &third);
    ask_for(&two, 1, LOCK_NONE, 0, 9, number, &leaves);
    CU_ASSERT_TRUE(is_done_within(&leaves, SOON_MS) && is_done_within(&second, SOON_MS));
    CU_ASSERT_EQUAL(end_of(&leaves), 0);
    CU_ASSERT_EQUAL(end_of(&second), -ERR_CANCELLED);
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_NONE, 0, 9), 0);
    CU_ASSERT_TRUE(is_done_within(&third, SOON_MS));
    CU_ASSERT_EQUAL(end_of(&third), 0);
    CU_ASSERT_EQUAL(lock(&three, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    CU_ASSERT_EQUAL(lock(&three, 1, LOCK_NONE, 0, 9), 0);
}

/* One has bytes 0 to 4 and two has 5 to 9, and each wants the other's. Owners of one client, too.
 */
static void circle(void)
{
    struct answer first, second;
    stay_alive();
    for (unsigned round = 0; round < 2; round++) {
        struct client_session *other = round == 0 ? &two : &one;
        CU_ASSERT_EQUAL(lock(&one, 1, LOCK_EXCLUSIVE, 0, 4), 0);
        CU_ASSERT_EQUAL(lock(other, 2, LOCK_EXCLUSIVE, 5, 9), 0);
        wait_for(&one, 1, LOCK_EXCLUSIVE, &first);
        CU_ASSERT_FALSE(is_done_within(&first, MOMENT_MS));
        wait_for(other, 2, LOCK_SHARED, &second);
        CU_ASSERT_TRUE(is_done_within(&second, SOON_MS));
        CU_ASSERT_EQUAL(end_of(&second), -ERR_DEADLOCK);
        CU_ASSERT_FALSE(first.is_done);
        CU_ASSERT_EQUAL(lock(other, 2, LOCK_NONE, 0, 9), 0);
        CU_ASSERT_TRUE(is_done_within(&first, SOON_MS));
        CU_ASSERT_EQUAL(end_of(&first), 0);
        CU_ASSERT_EQUAL(lock(&one, 1, LOCK_NONE, 0, 9), 0);
    }
}

/* Locks and those who wait outlive the leader. */
static void new_leader(void)
{
    struct answer second;
    stay_alive();
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    wait_for(&two, 1, LOCK_EXCLUSIVE, &second);
    CU_ASSERT_FALSE(is_done_within(&second, MOMENT_MS));
    daemons_change_leader();
    stay_alive();
    CU_ASSERT_EQUAL(lock(&three, 1, LOCK_SHARED, 0, 0), -ERR_LOCKED);
    CU_ASSERT_FALSE(second.is_done);
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_NONE, 0, 9), 0);
    CU_ASSERT_TRUE(is_done_within(&second, 5000));
    CU_ASSERT_EQUAL(end_of(&second), 0);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_NONE, 0, 9), 0);
}

/* Nobody waits for a client that is dead longer than for what it was leased: 5 s, not 30. */
static void silent_holder(void)
{
    struct answer second;
    stay_alive();
    CU_ASSERT_EQUAL(lock(&one, 1, LOCK_EXCLUSIVE, 0, 9), 0);
    wait_for(&two, 1, LOCK_EXCLUSIVE, &second);
    uint64_t begun = loop_now_ms();
    while (!is_done_within(&second, 1000) && loop_now_ms() < begun + 20000) {
        CU_ASSERT_EQUAL(session_alive(&two, false, NULL, 0, NULL), 0);
        CU_ASSERT_EQUAL(session_alive(&three, false, NULL, 0, NULL), 0);
    }
    CU_ASSERT_TRUE(second.is_done && loop_now_ms() >= begun + 4000);
    CU_ASSERT_EQUAL(end_of(&second), 0);
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_EXCLUSIVE, 0, 9), 0);
}

/* A mount that is heard, and never returns its lock delegation, loses its session. */
static void stuck_judge(void)
{
    struct bytes body = {0};
    CU_ASSERT_EQUAL(file_create(&two, "delegated", &file), 0);
    ENCODE(meta_lock_take, &body, .caller = caller_of(&two, true), .inode = file);
    CU_ASSERT_EQUAL_FATAL(ask(MSG_meta_lock_take, &body)->status, 0);
    uint64_t begun = loop_now_ms();
    int status;
    while ((status = lock(&three, 1, LOCK_SHARED, 0, 0)) == -ERR_BUSY &&
           loop_now_ms() < begun + 2 * HOLDER_SLOW_MS) {
        (void)session_alive(&two, false, NULL, 0, NULL);
        CU_ASSERT_EQUAL(session_alive(&three, false, NULL, 0, NULL), 0);
        pause_ms(MOMENT_MS);
    }
    CU_ASSERT_EQUAL(status, 0);
    CU_ASSERT_TRUE(loop_now_ms() >= begun + HOLDER_SLOW_MS);
    CU_ASSERT_EQUAL(session_alive(&two, false, NULL, 0, NULL), -ERR_NO_SESSION);
}

/* L65: a lock waits for a silent mount's leases. The unlock that takes it back must wait, too. */
static void unlock_keeps_its_place(void)
{
    struct client_session silent = {.keeps = 1};
    struct answer answers[2] = {0};
    struct bytes body = {0};
    session_begin(&one);
    session_begin(&two);
    session_begin(&silent);
    CU_ASSERT_EQUAL(file_create(&one, "overtaken", &file), 0);
    daemons_change_leader();
    for (unsigned i = 0; i < 2; i++) {
        struct wire_caller caller = caller_of(&one, true);
        caller.lowest_unanswered -= i;
        ENCODE(meta_lock, &body, .caller = caller, .inode = file, .owner = 1, .kind = LOCK_FCNTL,
               .type = i == 0 ? LOCK_EXCLUSIVE : LOCK_NONE);
        ask_async(MSG_meta_lock, &body, &answers[i]);
    }
    CU_ASSERT_FALSE(is_done_within(&answers[0], SOON_MS));
    for (unsigned i = 0; i < 2; i++) {
        wait_answer(&answers[i]);
        CU_ASSERT_EQUAL(end_of(&answers[i]), 0);
    }
    CU_ASSERT_EQUAL(session_alive(&one, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(lock(&two, 1, LOCK_EXCLUSIVE, 0, 0), 0);
    ENCODE(session_close, &body, .session = silent.id);
    (void)ask(MSG_session_close, &body);
}

#define TESTS(T)              \
    T(in_order)               \
    T(taken_back)             \
    T(circle)                 \
    T(new_leader)             \
    T(silent_holder)          \
    T(stuck_judge)            \
    T(unlock_keeps_its_place) \
    T(own_no_more)            \
    T(listed_all_the_same)

/* L24: a mount that has not given back all files to a new leader says already what is not its own
 * any more: another one may have to write to that, to give back what it has. */
static void own_no_more(void)
{
    static struct client_session keeper = {.keeps = 1}, other;
    static struct answer changed;
    struct msg_meta_numbers_r r;
    struct bytes body = {0};
    session_begin(&keeper);
    session_begin(&other);
    ENCODE(meta_numbers, &body, .caller = caller_of(&keeper, true));
    struct answer *a = ask(MSG_meta_numbers, &body);
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(meta_numbers_r, a, &r) == 0);
    ENCODE(meta_mkdir, &body, .caller = caller_of(&keeper, true), .parent = ROOT_INODE,
           .name = slice_str("given"), .mode = 0755, .number = r.first);
    CU_ASSERT_EQUAL(ask(MSG_meta_mkdir, &body)->status, 0);
    daemons_change_leader();
    ENCODE(meta_setattr, &body, .caller = caller_of(&other, true), .inode = r.first,
           .valid = SETATTR_MODE, .mode = 0700);
    ask_async(MSG_meta_setattr, &body, &changed);
    while (!changed.is_done && a->status == 0) {
        ENCODE(session_alive, &body, .session = keeper.id, .leased = 1,
               .private_from = r.first + 1);
        a = ask(MSG_session_alive, &body);
        pause_ms(50);
    }
    CU_ASSERT_TRUE(a->status == 0 && changed.status == 0);
    ENCODE(session_close, &body, .session = keeper.id);
    CU_ASSERT_EQUAL(ask(MSG_session_close, &body)->status, 0);
    bytes_release(&changed.body);
}

/* While a mount gives up one thing after the other, without a pause, others get their listings. */
static void listed_all_the_same(void)
{
    enum { UNDER_WAY = 64, PATIENCE_MS = 5000 };
    static struct client_session keeper = {.keeps = 1}, other;
    static struct answer said[UNDER_WAY], list;
    struct msg_meta_numbers_r r;
    struct msg_session_alive_r alive;
    struct bytes body = {0};
    session_begin(&other);
    session_begin(&keeper);
    ENCODE(meta_numbers, &body, .caller = caller_of(&keeper, true));
    struct answer *a = ask(MSG_meta_numbers, &body);
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(meta_numbers_r, a, &r) == 0);
    ENCODE(session_alive, &body, .session = keeper.id);
    a = ask(MSG_session_alive, &body);
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(session_alive_r, a, &alive) == 0);
    for (unsigned i = 0; i < UNDER_WAY; i++)
        said[i].is_done = true;
    uint64_t begun = loop_now_ms();
    unsigned count = 0;
    for (; !list.is_done && loop_now_ms() < begun + PATIENCE_MS; count++) {
        if (count == UNDER_WAY) {
            ENCODE(meta_readdir, &body, .caller = caller_of(&other, false), .inode = ROOT_INODE,
                   .bytes_max = 128 << 10);
            ask_async_elsewhere(MSG_meta_readdir, &body, &list);
        }
        wait_answer(&said[count % UNDER_WAY]);
        ENCODE(session_alive, &body, .session = keeper.id, .leased = alive.leased, .reclaim = 1,
               .private_from = r.first + 1 + count);
        ask_async(MSG_session_alive, &body, &said[count % UNDER_WAY]);
    }
    CU_ASSERT_TRUE(list.is_done && list.status == 0);
    (void)printf("# listed after %u\n", count - UNDER_WAY);
    ENCODE(session_close, &body, .session = keeper.id);
    CU_ASSERT_EQUAL(ask(MSG_session_close, &body)->status, 0);
    wait_answer(&list);
    for (unsigned i = 0; i < UNDER_WAY; i++) {
        wait_answer(&said[i]);
        bytes_release(&said[i].body);
    }
    bytes_release(&list.body);
}

CU_TestInfo daemon_lock_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

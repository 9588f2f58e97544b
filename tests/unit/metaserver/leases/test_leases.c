/* The table of what clients keep: who must give what back before a change. */
#include <stdlib.h>
#include <string.h>

#include "metaserver/leases/leases.h"
#include "tests/unit/metaserver/leases/test_leases.h"

enum { A = 1, B = 2, C = 3, X = 100, Y = 101, MAX = 64 };

static struct leases *l;
static uint64_t now_ms;

/* A client that does as it should. `now_ms` is one clock for all. */
static struct client {
    uint64_t connection, leased;
    uint32_t recalls_done;
    unsigned recalled; /* with the last answer */
} clients[4];

static void hear(unsigned who)
{
    struct msg_session_alive_r r = {.leased = 0};
    leases_answer(l, who, &r);
    clients[who].leased = r.leased;
    clients[who].recalls_done = r.recall_count;
    clients[who].recalled = r.recalls.count;
}

/* True when the leader answers at once. */
static bool say(unsigned who)
{
    struct msg_session_alive m = {
        .session = who, .leased = clients[who].leased, .recalls_done = clients[who].recalls_done};
    return leases_on_alive(l, &m, clients[who].connection, now_ms);
}

static void join(unsigned who)
{
    clients[who].connection += 10;
    while (say(who))
        hear(who);
}

static void start(bool is_known)
{
    now_ms = 10000;
    memset(clients, 0, sizeof clients);
    l = leases_create(1ull << 32, MAX);
    for (unsigned who = A; who <= C; who++)
        leases_session_began(l, who, is_known, now_ms);
}

static void start_joined(void)
{
    start(true);
    for (unsigned who = A; who <= C; who++)
        join(who);
}

static void stop(void)
{
    leases_destroy(l);
}

static uint64_t asked(unsigned who)
{
    return leases_asked(l, who, clients[who].connection);
}

static bool leasing_since(unsigned who, uint64_t inode, uint64_t since)
{
    return leases_grant(l,
                        &(struct leases_answer){.session = who,
                                                .connection = clients[who].connection,
                                                .inodes = &inode,
                                                .count = 1,
                                                .since = since},
                        now_ms);
}

static bool lease(unsigned who, uint64_t inode)
{
    return leasing_since(who, inode, asked(who));
}

static const uint64_t x = X, y = Y;

static struct leases_change change_of(unsigned who, const uint64_t *inode)
{
    return (struct leases_change){.session = who, .inodes = inode, .count = 1};
}

/* The only holder of a lease changes the inode without any recall. */
static void own_is_free(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    CU_ASSERT_TRUE(lease(A, X));
    CU_ASSERT_TRUE(lease(B, Y));
    CU_ASSERT_TRUE(leases_begin(l, &change));
    CU_ASSERT_EQUAL(leases_next_asked(l), 0);
    CU_ASSERT_TRUE(leasing_since(A, X, LEASES_IN_ORDER));
    leases_end(l, &change, now_ms);
    CU_ASSERT_TRUE(lease(B, X));
    stop();
}

static void others_give_back(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    CU_ASSERT_TRUE(lease(A, X) && lease(B, X) && lease(C, X));
    CU_ASSERT_FALSE(leases_begin(l, &change));
    CU_ASSERT_EQUAL(leases_next_asked(l), B);
    CU_ASSERT_EQUAL(leases_next_asked(l), C);
    CU_ASSERT_EQUAL(leases_next_asked(l), 0);
    hear(B);
    hear(C);
    CU_ASSERT_EQUAL(clients[B].recalled, 1);
    CU_ASSERT_FALSE(say(B));
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    CU_ASSERT_FALSE(say(C));
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &change);
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    CU_ASSERT_FALSE(lease(B, X));
    leases_end(l, &change, now_ms);
    /* L6: the next change shall not wait for who only looks. */
    CU_ASSERT_FALSE(lease(B, X));
    CU_ASSERT_TRUE(lease(A, X));
    now_ms += LEASES_QUIET_MS;
    CU_ASSERT_TRUE(lease(B, X));
    stop();
}

/* A changes X, which B may have leased. True if B gets a recall. It completes that at once. */
static bool recalls_b(uint32_t narrow, bool caches_entries)
{
    struct leases_change change = change_of(A, &x);
    change.narrow = narrow;
    bool recalls = !leases_begin(l, &change);
    hear(B);
    struct msg_session_alive alive = {.session = B,
                                      .leased = clients[B].leased,
                                      .recalls_done = clients[B].recalls_done,
                                      .caches_entries = caches_entries};
    (void)leases_on_alive(l, &alive, clients[B].connection, now_ms);
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), recalls ? &change : NULL);
    leases_end(l, &change, now_ms);
    now_ms += LEASES_QUIET_MS;
    return recalls;
}

/* L78: a lease outlasts narrow recalls while the client's kernel caches entries under it. */
static void entries_keep_the_lease(void)
{
    start_joined();
    CU_ASSERT_TRUE(lease(B, X) && recalls_b(1, true));
    CU_ASSERT_TRUE(recalls_b(1, false));
    CU_ASSERT_FALSE(recalls_b(1, true));
    CU_ASSERT_TRUE(lease(B, X) && recalls_b(0, true));
    CU_ASSERT_FALSE(recalls_b(0, false));
    stop();
}

/* L3: a recall that is not carried out yet, an answer of before it. */
static void crossing(void)
{
    start_joined();
    struct leases_change first = change_of(A, &x), second = change_of(A, &y);
    CU_ASSERT_TRUE(lease(B, X) && lease(B, Y));
    struct client before = clients[B];
    CU_ASSERT_FALSE(leases_begin(l, &first));
    hear(B);
    CU_ASSERT_FALSE(leases_begin(l, &second));
    CU_ASSERT_TRUE(say(B)); /* there is more for it */
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &first);
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    hear(B);
    struct client now = clients[B];
    clients[B] = before;
    CU_ASSERT_TRUE(say(B));
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    clients[B] = now;
    CU_ASSERT_TRUE(say(B)); /* it begins anew */
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    hear(B);
    CU_ASSERT_FALSE(say(B));
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &second);
    stop();
}

/* A client that needs some time for a recall says so, and hears meanwhile what else is wanted. Who
 * never gets ready with it begins anew. */
static void slow_recalls(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    CU_ASSERT_TRUE(lease(B, X));
    CU_ASSERT_FALSE(leases_begin(l, &change));
    hear(B);
    struct client done = clients[B];
    clients[B].recalls_done = 0;
    CU_ASSERT_TRUE(say(B));
    leases_recall_contents(l, B, Y);
    hear(B);
    CU_ASSERT_EQUAL(clients[B].recalled, 2);
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    clients[B] = done;
    CU_ASSERT_TRUE(say(B));
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &change);
    for (unsigned i = 0; i < 1000 && clients[B].leased == done.leased; i++) {
        hear(B);
        clients[B].recalls_done = done.recalls_done;
        CU_ASSERT_TRUE(say(B));
    }
    CU_ASSERT_TRUE(clients[B].leased > done.leased);
    stop();
}

/* S30: it is never silent for long, and does one recall with each keep-alive. */
static void recalls_cannot_be_stretched(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    CU_ASSERT_TRUE(lease(B, X));
    for (unsigned i = 0; i < 100; i++)
        leases_recall_contents(l, B, Y);
    CU_ASSERT_FALSE(leases_begin(l, &change));
    uint64_t end_ms = now_ms + 30000;
    hear(B);
    for (clients[B].recalls_done = 1; now_ms < end_ms; clients[B].recalls_done++) {
        now_ms += LEASES_SILENT_MS / 2;
        (void)say(B);
        leases_tick(l, now_ms);
    }
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &change);
    stop();
}

/* L15: what was read may be older than a change that has ended since. */
static void late_answers(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    uint64_t before = asked(B);
    CU_ASSERT_TRUE(leases_begin(l, &change));
    CU_ASSERT_FALSE(lease(B, X));
    leases_end(l, &change, now_ms);
    CU_ASSERT_FALSE(leasing_since(B, X, before));
    CU_ASSERT_FALSE(leasing_since(A, X, before));
    CU_ASSERT_TRUE(leasing_since(B, Y, before));
    CU_ASSERT_TRUE(lease(B, X));
    stop();
}

/* The answer to a change is not kept when another one's is behind it. */
static void changes_of_two(void)
{
    start_joined();
    struct leases_change of_a = change_of(A, &x), of_b = change_of(B, &x);
    CU_ASSERT_TRUE(leases_begin(l, &of_a));
    CU_ASSERT_TRUE(leases_begin(l, &of_b));
    leases_end(l, &of_a, now_ms);
    CU_ASSERT_FALSE(leasing_since(A, X, LEASES_IN_ORDER));
    leases_end(l, &of_b, now_ms);
    CU_ASSERT_TRUE(leasing_since(B, X, LEASES_IN_ORDER));
    stop();
}

/* Two moves over each other's names, and one behind them. */
static void names_take_turns(void)
{
    start_joined();
    uint64_t a = leases_name(X, slice_str("a")), b = leases_name(X, slice_str("b"));
    CU_ASSERT_TRUE(a != b && a != leases_name(Y, slice_str("a")));
    struct leases_change ab = {.session = A, .names = {a, b}}, ba = {.session = B, .names = {b, a}},
                         last = {.session = A, .names = {a, a}}, free = {.names = {0, b + 1}};
    CU_ASSERT_TRUE(leases_queue(l, &ab));
    CU_ASSERT_FALSE(leases_queue(l, &ba));
    CU_ASSERT_FALSE(leases_queue(l, &last));
    CU_ASSERT_TRUE(leases_queue(l, &free));
    CU_ASSERT_TRUE(leases_end(l, &ab, now_ms));
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &ba);
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    CU_ASSERT_TRUE(leases_end(l, &ba, now_ms));
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &last);
    CU_ASSERT_FALSE(leases_end(l, &last, now_ms));
    CU_ASSERT_TRUE(leases_queue(l, &ab));
    stop();
}

static void silent_clients(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    CU_ASSERT_TRUE(lease(B, X));
    CU_ASSERT_FALSE(leases_begin(l, &change));
    hear(B);
    now_ms += LEASES_SILENT_MS - 1;
    (void)say(A);
    leases_tick(l, now_ms);
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    now_ms++;
    leases_tick(l, now_ms);
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &change);
    leases_end(l, &change, now_ms);
    now_ms += LEASES_QUIET_MS;
    CU_ASSERT_FALSE(lease(B, X)); /* it has to forget first */
    uint64_t old = clients[B].leased;
    join(B);
    CU_ASSERT_NOT_EQUAL(clients[B].leased, old);
    CU_ASSERT_TRUE(lease(B, X));
    stop();
}

/* A new connection does not say that the old memory is gone; the new number does. */
static void new_connection(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    CU_ASSERT_TRUE(lease(B, X));
    uint64_t old = clients[B].leased;
    clients[B].connection += 10;
    CU_ASSERT_FALSE(lease(B, Y));
    CU_ASSERT_TRUE(say(B));
    hear(B);
    CU_ASSERT_TRUE(clients[B].leased > old);
    CU_ASSERT_FALSE(lease(B, Y));
    CU_ASSERT_FALSE(leases_begin(l, &change));
    CU_ASSERT_FALSE(say(B));
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &change);
    CU_ASSERT_TRUE(lease(B, Y));
    stop();
}

/* L2: nobody knows what the last leader leased. */
static void new_leader(void)
{
    start(false);
    struct leases_change of_a = change_of(A, &x), of_b = change_of(B, &y), late = change_of(A, &y);
    CU_ASSERT_FALSE(leases_begin(l, &of_a));
    CU_ASSERT_FALSE(leases_begin(l, &of_b));
    join(C);
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    join(B);
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &of_a); /* its own client learns of it */
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    CU_ASSERT_TRUE(leases_begin(l, &late));
    now_ms += LEASES_SILENT_MS;
    leases_tick(l, now_ms);
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &of_b);
    stop();
}

/* Ends and closes: nobody waits for who is gone, nor for who says that it keeps nothing. */
static void ends(void)
{
    start_joined();
    struct leases_change change = change_of(A, &x);
    CU_ASSERT_TRUE(lease(B, X) && lease(C, X));
    CU_ASSERT_FALSE(leases_begin(l, &change));
    leases_session_ended(l, B);
    CU_ASSERT_PTR_NULL(leases_next_ready(l));
    clients[C].leased = 0;
    CU_ASSERT_TRUE(say(C));
    CU_ASSERT_PTR_EQUAL(leases_next_ready(l), &change);
    CU_ASSERT_FALSE(lease(C, Y));
    stop();
}

/* L10: who keeps most begins anew, and then there is room again. */
static void bounded(void)
{
    start_joined();
    unsigned again = 0;
    for (uint64_t inode = 1; inode <= 100 * MAX; inode++) {
        CU_ASSERT_TRUE(leases_count(l) <= MAX);
        (void)lease(inode % 8 ? B : C, inode);
        for (uint64_t who; (who = leases_next_asked(l)) != 0;) {
            hear((unsigned)who);
            CU_ASSERT_FALSE(say((unsigned)who));
            again++;
        }
    }
    CU_ASSERT_TRUE(again > 100 && again < 300);
    stop();
}

static CU_TestInfo tests[] = {{"own_is_free", own_is_free},
                              {"others_give_back", others_give_back},
                              {"entries_keep_the_lease", entries_keep_the_lease},
                              {"crossing", crossing},
                              {"slow_recalls", slow_recalls},
                              {"recalls_cannot_be_stretched", recalls_cannot_be_stretched},
                              {"late_answers", late_answers},
                              {"changes_of_two", changes_of_two},
                              {"names_take_turns", names_take_turns},
                              {"silent_clients", silent_clients},
                              {"new_connection", new_connection},
                              {"new_leader", new_leader},
                              {"ends", ends},
                              {"bounded", bounded},
                              CU_TEST_INFO_NULL};

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {{"leases", NULL, NULL, NULL, NULL, tests},
                             {"claims", NULL, NULL, NULL, NULL, tests_claims},
                             {"pause", NULL, NULL, pause_setup, pause_teardown, tests_pause},
                             CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}

/* B20, B21: bulk calls wait for room, and a slow call keeps its time while it makes progress. The
 * server stands for a slow link by answering late. The drills of sim-cluster have real ones. */
#include "tests/unit/common/net/fixture.h"

enum { MIB = 1 << 20 };

static uint64_t bulk_call(struct rpc_peer *peer, uint16_t code, unsigned patience_ms,
                          struct outcome *outcome)
{
    struct rpc_call_options options = {.code = code,
                                       .deadline_ms = loop_now_ms() + patience_ms,
                                       .is_patient = true,
                                       .bulk_bytes = MIB};
    return rpc_call(peer, &options, on_outcome, outcome);
}

static void answer_oldest(void)
{
    rpc_reply(f.held[0], CODE_HOLD, slice_of(NULL, 0), NULL, 0);
    for (unsigned i = 1; i < f.held_count; i++)
        f.held[i - 1] = f.held[i];
    f.held_count--;
}

/* One reply in 800 ms: the last call waits eight times its time limit. */
static void slow_link_has_few_calls_in_flight(void)
{
    struct outcome bulk = {0}, small = {0};
    fixture_serve(NULL);
    struct rpc_peer *peer = fixture_peer();
    for (unsigned i = 0; i < 20; i++)
        (void)bulk_call(peer, CODE_HOLD, 2000, &bulk);
    uint64_t last = bulk_call(peer, CODE_HOLD, 2000, &bulk);
    (void)call(peer, CODE_ECHO, "overtakes", 100, &small);
    for (unsigned i = 0; i < 20; i++) {
        run_for_ms(800);
        CU_ASSERT_FATAL(f.held_count > 0 && f.held_count <= 3);
        answer_oldest();
        if (i == 10)
            CU_ASSERT(rpc_cancel(peer, last));
    }
    CU_ASSERT(wait_for(&bulk.good, 20));
    CU_ASSERT(small.good == 1 && f.served == 21);
    rpc_peer_destroy(peer);
}

static void stuck_calls_do_not_block_others(void)
{
    struct outcome stuck = {0}, other = {0};
    fixture_serve(NULL);
    struct rpc_peer *peer = fixture_peer();
    (void)bulk_call(peer, CODE_BULK, 60000, &other);
    CU_ASSERT(wait_for(&other.good, 1));
    for (unsigned i = 0; i < 64; i++)
        (void)bulk_call(peer, CODE_HOLD, 60000, &stuck);
    (void)bulk_call(peer, CODE_BULK, 60000, &other);
    run_for_ms(1500);
    CU_ASSERT_EQUAL(other.good, 2);
    rpc_peer_destroy(peer);
}

static void held_calls_end_with_the_connection(void)
{
    struct outcome bulk = {0};
    fixture_serve(NULL);
    struct rpc_peer *peer = fixture_peer();
    for (unsigned i = 0; i < 8; i++)
        (void)bulk_call(peer, CODE_HOLD, 60000, &bulk);
    run_for_ms(100);
    rpc_peer_reset(peer, "it is down");
    CU_ASSERT(bulk.count == 8 && bulk.status == -ERR_CLOSED && f.served < 8);
    rpc_peer_destroy(peer);
}

/* Returns when a call ends that the server never answers, beside others that take `others_ms`. */
static uint64_t hung_call_ms(unsigned others_ms)
{
    struct outcome hung = {0}, others = {0};
    struct rpc_peer *peer = fixture_peer();
    uint64_t began_ms = loop_now_ms();
    (void)bulk_call(peer, CODE_HOLD, 5000, &hung);
    run_for_ms(50);
    while (hung.count == 0 && loop_now_ms() < began_ms + 20000) {
        (void)call(peer, CODE_HOLD, "", 5000, &others);
        run_for_ms(others_ms);
        rpc_reply(f.held[--f.held_count], CODE_HOLD, slice_of(NULL, 0), NULL, 0);
    }
    CU_ASSERT_EQUAL(hung.status, -ERR_TIMEOUT);
    rpc_peer_destroy(peer);
    return loop_now_ms() - began_ms;
}

static void later_replies_are_no_progress(void)
{
    fixture_serve(NULL);
    CU_ASSERT(hung_call_ms(50) < 5100);
    CU_ASSERT(hung_call_ms(600) < 8500);
}

/* The server works on the first call for three times its limit. Two more calls are held. */
static void a_report_is_progress_of_its_call(void)
{
    struct outcome reported = {0}, hung = {0}, held = {0};
    fixture_serve(NULL);
    struct rpc_peer *peer = fixture_peer();
    (void)bulk_call(peer, CODE_HOLD, 2000, &reported);
    (void)bulk_call(peer, CODE_HOLD, 2000, &hung);
    (void)bulk_call(peer, CODE_HOLD, 60000, &held);
    uint64_t last = bulk_call(peer, CODE_HOLD, 2000, &held);
    for (unsigned i = 0; i < 60; i++) {
        run_for_ms(100);
        CU_ASSERT_FATAL(f.held_count > 0);
        rpc_request_progress(f.held[0]);
    }
    CU_ASSERT(reported.count == 0 && hung.status == -ERR_TIMEOUT);
    CU_ASSERT(held.count == 0 && rpc_call_is_held(peer, last));
    answer_oldest();
    CU_ASSERT(wait_for(&reported.good, 1));
    rpc_peer_destroy(peer);
}

#define TESTS(T)                          \
    T(slow_link_has_few_calls_in_flight)  \
    T(stuck_calls_do_not_block_others)    \
    T(held_calls_end_with_the_connection) \
    T(later_replies_are_no_progress)      \
    T(a_report_is_progress_of_its_call)

static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

CU_SuiteInfo suite_flow = {"net/flow", NULL, NULL, fixture_setup_plain, fixture_teardown, tests};

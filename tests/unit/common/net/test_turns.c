/* S48: client keys share a server's time. The clock is virtual, so each request only says what it
 * has cost. */
#include "tests/unit/common/net/fixture.h"

enum { COST_US = 1000, CONNECTIONS = 2 };

/* Keeps `depth` requests in progress on each connection, or sends one every `every_ms`. */
struct client {
    struct rpc_identity who;
    struct line {
        struct client *client;
        struct rpc_peer *peer;
        unsigned replies;
    } lines[CONNECTIONS];
    unsigned every_ms;
    struct loop_timer pause;
    uint64_t sent_us, longest_us;
};

static void dispatch(void *arg, struct rpc_request *request)
{
    (void)arg;
    rpc_request_charge(request, COST_US);
    rpc_reply(request, request->code, slice_of(NULL, 0), NULL, 0);
}

static void on_reply(void *arg, struct rpc_reply *reply);

static void send_on(void *arg)
{
    struct line *line = arg;
    line->client->sent_us = loop_now_us();
    (void)rpc_call(line->peer, &(struct rpc_call_options){.code = CODE_SINK}, on_reply, line);
}

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct line *line = arg;
    struct client *c = line->client;
    if (reply->status != 0)
        return;
    line->replies++;
    if (loop_now_us() - c->sent_us > c->longest_us)
        c->longest_us = loop_now_us() - c->sent_us;
    if (c->every_ms == 0)
        send_on(line);
    else
        loop_timer_start_ms(&c->pause, c->every_ms);
}

static void give_key(struct client *c)
{
    struct uuid id = key_client_make();
    struct key key = key_of_client(tls_key(f.tls), &id);
    *c = (struct client){.who = f.client_identity};
    c->who.tls = tls_create(&key);
}

static void start(struct client *c, unsigned connections, unsigned depth, unsigned every_ms)
{
    c->every_ms = every_ms;
    loop_timer_init(&c->pause, f.loop, send_on, &c->lines[0]);
    for (unsigned i = 0; i < connections; i++) {
        c->lines[i] =
            (struct line){c, fixture_peer_with((struct rpc_peer_options){.identity = &c->who}), 0};
        for (unsigned k = 0; k < depth; k++)
            send_on(&c->lines[i]);
    }
}

static void stop(struct client *c)
{
    loop_timer_stop(&c->pause);
    for (unsigned i = 0; i < CONNECTIONS; i++) {
        if (c->lines[i].peer)
            rpc_peer_destroy(c->lines[i].peer);
        c->lines[i].peer = NULL;
    }
}

/* The percentage of the next second that it takes. */
static unsigned share_of(struct client *c)
{
    c->lines[0].replies = c->lines[1].replies = 0;
    run_for_ms(1000);
    return (c->lines[0].replies + c->lines[1].replies) * COST_US / 10000;
}

static struct client flood, other;

static void begin_flood(void)
{
    fixture_serve(&(struct rpc_server_options){.dispatch = dispatch, .shares_time = true});
    give_key(&flood);
    give_key(&other);
    start(&flood, CONNECTIONS, 32, 0);
    run_for_ms(1000);
}

static void end(void)
{
    stop(&flood);
    stop(&other);
    tls_destroy(flood.who.tls);
    tls_destroy(other.who.tls);
}

static void a_flood_yields_only_while_others_work(void)
{
    begin_flood();
    CU_ASSERT(share_of(&flood) > 80);
    start(&other, 1, 1, 10);
    run_for_ms(100);
    other.longest_us = 0;
    unsigned share = share_of(&flood);
    CU_ASSERT(share >= 2 && share <= 4);
    CU_ASSERT(flood.lines[0].replies >= 8 && flood.lines[1].replies >= 8);
    CU_ASSERT(other.longest_us < COST_US);
    stop(&other);
    run_for_ms(1100);
    CU_ASSERT(share_of(&flood) > 80);
    end();
}

static void a_rare_request_costs_a_flood_little(void)
{
    begin_flood();
    start(&other, 1, 1, 800);
    run_for_ms(1000); /* its handshake counts, too */
    CU_ASSERT(share_of(&flood) > 60);
    end();
}

static void reconnecting_gains_nothing(void)
{
    begin_flood();
    start(&other, 1, 1, 10);
    stop(&flood);
    run_for_ms(2000);
    start(&flood, CONNECTIONS, 32, 0);
    CU_ASSERT(share_of(&flood) < 8);
    end();
}

static void a_key_that_has_calmed_down_gets_its_share_back(void)
{
    begin_flood();
    start(&other, 1, 1, 10);
    stop(&flood);
    run_for_ms(6000);
    start(&flood, 1, 1, 2);
    CU_ASSERT(share_of(&flood) > 25);
    end();
}

static void busy_clients_are_not_throttled(void)
{
    fixture_serve(&(struct rpc_server_options){.dispatch = dispatch, .shares_time = true});
    give_key(&flood);
    give_key(&other);
    start(&flood, 1, 1, 2);
    start(&other, 1, 1, 2);
    run_for_ms(2000);
    CU_ASSERT(share_of(&flood) > 25 && share_of(&other) > 25);
    end();
}

static void two_floods_share_the_server(void)
{
    begin_flood();
    start(&other, CONNECTIONS, 32, 0);
    run_for_ms(2500);
    CU_ASSERT(share_of(&flood) > 40 && share_of(&other) > 40);
    end();
}

#define TESTS(T)                                      \
    T(a_flood_yields_only_while_others_work)          \
    T(a_rare_request_costs_a_flood_little)            \
    T(reconnecting_gains_nothing)                     \
    T(a_key_that_has_calmed_down_gets_its_share_back) \
    T(busy_clients_are_not_throttled)                 \
    T(two_floods_share_the_server)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
extern CU_SuiteInfo suite_turns;
CU_SuiteInfo suite_turns = {"net/turns", NULL, NULL, fixture_setup, fixture_teardown, tests};

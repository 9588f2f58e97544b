/* Connections that break on the way: what was given up never arrives, and another server carries
 * them. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/net/conn.h"
#include "common/net/relay.h"
#include "common/net/sock.h"
#include "tests/unit/common/net/fixture.h"

static int hello_as(uint64_t caller, uint64_t number)
{
    struct msg_hello hello = {.level_min = this_program.level_min,
                              .level_max = this_program.level_max,
                              .cluster = f.client_identity.cluster,
                              .role = ROLE_CLIENT,
                              .caller = caller,
                              .number = number};
    struct bytes body = {0};
    int fd = raw_connect();
    encode_hello(&body, &hello);
    struct bytes frame = raw_frame(MSG_hello, 1, bytes_slice(&body), 0);
    raw_send(fd, frame.data, frame.size);
    bytes_release(&body);
    bytes_release(&frame);
    return fd;
}

/* B1: a newer connection ends the older one of the same caller, with the half request in it. A
 * hello that comes late is of an older connection, and is not let in. Others are left alone. */
static void newer_connection_ends_the_older(void)
{
    fixture_serve(NULL);
    struct bytes request = raw_frame(CODE_ECHO, 2, slice_str("an old write"), 0);
    int other = hello_as(8, 1), first = hello_as(7, 1);
    raw_send(first, request.data, request.size - 4);
    CU_ASSERT(wait_for(&f.connected, 2));
    int second = hello_as(7, 2);
    CU_ASSERT_TRUE(raw_is_closed(first, 3000));
    int late = hello_as(7, 1);
    CU_ASSERT_TRUE(raw_is_closed(late, 3000));
    CU_ASSERT_EQUAL(f.served, 0);
    CU_ASSERT_EQUAL(f.connected, 3);
    raw_send(second, request.data, request.size);
    raw_send(other, request.data, request.size);
    CU_ASSERT(wait_for(&f.served, 2));
    bytes_release(&request);
    (void)close(first), (void)close(second), (void)close(late), (void)close(other);
}

/* P8: the caller's id of a connection without a hello is still 0. No hello may end it. */
static void no_hello_ends_strangers(void)
{
    fixture_serve(NULL);
    int early = raw_connect(), other = hello_as(8, 1);
    CU_ASSERT(wait_for(&f.connected, 1));
    int hostile = hello_as(0, 1);
    CU_ASSERT(wait_for(&f.connected, 2));
    CU_ASSERT_FALSE(raw_is_closed(early, 100));
    (void)close(early), (void)close(other), (void)close(hostile);
}

static void on_message(void *arg, struct conn_message *message)
{
    (void)arg, (void)message;
}

static void on_closed(void *arg, int status, const char *why)
{
    (void)arg, (void)status, (void)why;
}

/* B1: what the other end has not taken when a caller gives up is thrown away by the kernel, too. */
static void given_up_is_aborted(void)
{
    static const struct conn_owner owner = {.message = on_message, .closed = on_closed};
    struct sock_address address;
    struct conn_options options = {.owner = &owner, .aborts = true};
    int listener, fd, reader;
    CHECK(sock_parse("127.0.0.1:0", &address, NULL) == 0);
    CHECK(sock_listen(&address, &listener, NULL) == 0 && sock_local(listener, &address) == 0);
    CHECK(sock_connect(&address, NULL, &fd, NULL) == 0);
    run_for_ms(20);
    CHECK(sock_accept(listener, &reader, &address) == 0);
    struct conn *conn = conn_create(f.loop, transport_plain(fd), &options);
    struct buf *data = buf_create(4 << 20);
    struct net_slice part = {.buf = data, .size = 4 << 20};
    memset(data->data, 1, part.size);
    for (unsigned i = 0; i < 4; i++)
        conn_send(conn, &(struct frame_header){.code = CODE_SINK}, slice_str(""), &part, 1);
    run_for_ms(50); /* until the kernel's buffers are full: nobody reads */
    conn_destroy(conn);
    ssize_t size;
    while ((size = recv(reader, data->data, part.size, 0)) > 0)
        ;
    CU_ASSERT(size < 0 && errno == ECONNRESET);
    buf_unref(data);
    (void)close(reader), (void)close(listener);
}

/* ---- a third server ---- */

static struct rpc_server *helper;
static struct rpc_identity helper_identity;
static unsigned relayed, direct, silent;

static void refuse_all(void *arg, struct rpc_request *request)
{
    (void)arg;
    rpc_reply_error(request, -ERR_NOT_SUPPORTED, "only carries", NULL);
}

/* It knows node 1, which is the test's server. */
static int find(void *arg, uint32_t node, char ret_address[SOCK_TEXT_SIZE])
{
    (void)arg;
    (void)snprintf(ret_address, SOCK_TEXT_SIZE, "%s", rpc_server_address(f.server));
    return node == 1 ? 0 : -ERR_NO_ENTRY;
}

static void start_helper(void)
{
    struct rpc_server_options o = {.address = "127.0.0.1:0",
                                   .identity = &helper_identity,
                                   .dispatch = refuse_all,
                                   .find = find,
                                   .encrypt = f.encrypt};
    helper_identity = f.server_identity;
    helper_identity.node = 2;
    relayed = direct = silent = 0;
    CHECK(rpc_server_create(f.loop, &o, &helper, NULL) == 0);
}

static unsigned helpers(void *arg, struct rpc_peer *peer,
                        char ret_addresses[ROUTE_HELPERS_MAX][SOCK_TEXT_SIZE])
{
    (void)arg, (void)peer;
    (void)snprintf(ret_addresses[0], SOCK_TEXT_SIZE, "%s", rpc_server_address(helper));
    return 1;
}

static void on_route(void *arg, struct rpc_peer *peer, enum rpc_route_event event, const char *via)
{
    (void)arg, (void)peer;
    silent += event == RPC_ROUTE_SILENT;
    direct += event == RPC_ROUTE_DIRECT;
    relayed += event == RPC_ROUTE_RELAYED && strcmp(via, rpc_server_address(helper)) == 0;
}

static struct rpc_peer *peer_to(const char *address)
{
    return fixture_peer_with((struct rpc_peer_options){
        .address = address, .role = ROLE_META, .node = 1, .helpers = helpers, .route = on_route});
}

/* Nobody answers at the address that is known. After a second of silence a third server carries the
 * connection, with much data both ways; requests that waited did not fail meanwhile. */
static void goes_round_a_broken_path(void)
{
    struct sock_address address;
    char text[SOCK_TEXT_SIZE];
    int dead;
    CHECK(sock_parse("127.0.0.1:0", &address, NULL) == 0);
    CHECK(sock_listen(&address, &dead, NULL) == 0 && sock_local(dead, &address) == 0);
    sock_format(&address, text);
    fixture_serve(NULL);
    start_helper();
    struct rpc_peer *peer = peer_to(text);
    struct outcome o = {0};
    uint64_t begin_ms = loop_now_ms();
    (void)call(peer, CODE_ECHO, "round", 0, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    CU_ASSERT_EQUAL(o.good, 1);
    CU_ASSERT(loop_now_ms() - begin_ms < 4000); /* B11 */
    CU_ASSERT_EQUAL(relayed, 1);
    CU_ASSERT_EQUAL(rpc_peer_remote(peer)->node, 1);
    for (unsigned i = 0; i < 20; i++)
        (void)call(peer, CODE_BULK, "much", 0, &o);
    CU_ASSERT(wait_for(&o.count, 21));
    CU_ASSERT_EQUAL(o.good, 21);
    /* B1: it gives up, and the far end hears of it. */
    unsigned gone = f.disconnected;
    rpc_peer_destroy(peer);
    CU_ASSERT(wait_for(&f.disconnected, gone + 1));
    rpc_server_destroy(helper);
    (void)close(dead);
}

/* S10: the same with a key. After the hello with the helper, in clear or not, TLS begins anew with
 * the far end. */
static void goes_round_with_a_key(void)
{
    struct key key = key_make();
    f.tls = f.server_identity.tls = f.client_identity.tls = tls_create(&key);
    goes_round_a_broken_path();
    fixture_stop_server();
    f.encrypt = ENCRYPT_ALWAYS;
    goes_round_a_broken_path();
}

/* B3: a server that is busy reads no more of this connection, and answers others at once. No other
 * way is better then, and the requests stay where they are. */
static void busy_server_is_not_left(void)
{
    fixture_serve(&(struct rpc_server_options){.requests_per_connection = 1});
    start_helper();
    struct rpc_peer *peer = peer_to(rpc_server_address(f.server));
    struct outcome o = {0};
    (void)call(peer, CODE_HOLD, "first", 0, &o);
    CU_ASSERT(wait_for(&f.held_count, 1));
    uint64_t generation = rpc_peer_generation(peer);
    (void)call(peer, CODE_ECHO, "second", 0, &o);
    CU_ASSERT(wait_for(&silent, 1));
    run_for_ms(1500);
    CU_ASSERT_EQUAL(relayed, 0);
    CU_ASSERT_EQUAL(rpc_peer_generation(peer), generation);
    CU_ASSERT_EQUAL(o.count, 0);
    rpc_peer_destroy(peer);
    rpc_server_destroy(helper);
}

/* B10: only to servers of this cluster, by number; who is refused may go on asking. */
static void relays_only_to_known_servers(void)
{
    fixture_serve(NULL);
    start_helper();
    struct rpc_peer *peer =
        fixture_peer_with((struct rpc_peer_options){.address = rpc_server_address(helper)});
    struct bytes body = {0};
    struct outcome o = {0};
    encode_reach(&body, &(struct msg_reach){.node = 3});
    struct rpc_call_options reach = {.code = MSG_reach, .body = bytes_slice(&body)};
    (void)rpc_call(peer, &reach, on_outcome, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    CU_ASSERT_EQUAL(o.status, -ERR_NO_ENTRY);
    (void)call(peer, CODE_ECHO, "still here", 0, &o);
    CU_ASSERT(wait_for(&o.count, 2));
    CU_ASSERT_EQUAL(o.status, -ERR_NOT_SUPPORTED);
    bytes_release(&body);
    rpc_peer_destroy(peer);
    rpc_server_destroy(helper);
}

/* B10: one caller does not get all places. */
static void relays_so_many_of_each(void)
{
    struct rpc_peer *peers[RELAYS_EACH_MAX + 1];
    struct bytes body = {0};
    struct outcome o = {0};
    fixture_serve(NULL);
    start_helper();
    encode_reach(&body, &(struct msg_reach){.node = 1});
    struct rpc_call_options reach = {.code = MSG_reach, .body = bytes_slice(&body)};
    for (unsigned i = 0; i <= RELAYS_EACH_MAX; i++) {
        peers[i] =
            fixture_peer_with((struct rpc_peer_options){.address = rpc_server_address(helper)});
        (void)rpc_call(peers[i], &reach, on_outcome, &o);
        CU_ASSERT(wait_for(&o.count, i + 1));
        CU_ASSERT_EQUAL(o.status, i < RELAYS_EACH_MAX ? 0 : -ERR_LIMIT);
    }
    for (unsigned i = 0; i <= RELAYS_EACH_MAX; i++)
        rpc_peer_destroy(peers[i]);
    bytes_release(&body);
    rpc_server_destroy(helper);
}

#define TESTS(T)                       \
    T(relays_so_many_of_each)          \
    T(no_hello_ends_strangers)         \
    T(newer_connection_ends_the_older) \
    T(goes_round_a_broken_path)        \
    T(goes_round_with_a_key)           \
    T(busy_server_is_not_left)         \
    T(relays_only_to_known_servers)

static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

CU_SuiteInfo suite_paths = {"net/paths", NULL, NULL, fixture_setup_plain, fixture_teardown, tests};

/* What a reset does to full buffers is the kernel's matter. */
static CU_TestInfo kernel_tests[] = {{"given_up_is_aborted", given_up_is_aborted},
                                     CU_TEST_INFO_NULL};
CU_SuiteInfo suite_abort = {"net/abort",      NULL,        NULL, fixture_setup_plain,
                            fixture_teardown, kernel_tests};

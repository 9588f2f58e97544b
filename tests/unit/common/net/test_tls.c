/* Who has a key gets in and is understood, whatever the network does to the bytes; nobody else. */
#define _GNU_SOURCE /* memmem */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/net/sock.h"
#include "common/net/tls.h"
#include "common/net/tls_internal.h"
#include "tests/unit/common/net/fixture.h"

/* ---- who gets in ---- */

static int ask_with(struct tls *tls, uint8_t role, char ret_why[200])
{
    struct rpc_identity who = f.client_identity;
    struct outcome o = {0};
    who.tls = tls;
    who.role = role;
    struct rpc_peer *peer = fixture_peer_with((struct rpc_peer_options){.identity = &who});
    (void)call(peer, CODE_ECHO, "secret", 5000, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    (void)snprintf(ret_why, 200, "%.190s", o.detail);
    rpc_peer_destroy(peer);
    return o.status;
}

/* Another cluster's key, one that claims this cluster, one of a client that was not derived here,
 * and none at all: both ends say why, and nothing is served. */
static void strangers_stay_out(void)
{
    char why[200];
    struct key other = key_make(), liar = key_make(), forged = key_make();
    liar.cluster = forged.cluster = tls_key(f.tls)->cluster;
    forged.client = uuid_make();
    struct tls *tls[] = {tls_create(&other), tls_create(&liar), tls_create(&forged), NULL};
    fixture_serve(NULL);
    for (unsigned i = 0; i < 4; i++) {
        int status = ask_with(tls[i], ROLE_CLIENT, why);
        CU_ASSERT_EQUAL(status, tls[i] ? -ERR_WRONG_CLUSTER : -ERR_UNREACHABLE);
        if (tls[i])
            CU_ASSERT_PTR_NOT_NULL(strstr(why, "does not accept this host's key"));
        CU_ASSERT(wait_for(&f.rejected, i + 1));
        CU_ASSERT_EQUAL(f.last_status, -ERR_WRONG_CLUSTER);
        CU_ASSERT_PTR_NOT_NULL(strstr(f.last_why, i == 0 ? "another cluster" : "did not present"));
        tls_destroy(tls[i]);
    }
    CU_ASSERT_EQUAL(f.served + f.connected, 0);
    CU_ASSERT_EQUAL(ask_with(f.tls, ROLE_CLIENT, why), 0);
}

/* With a client's key one is this client, and no server. What it may ask for as an operator, the
 * metaservers judge. */
static void client_keys_make_no_servers(void)
{
    char why[200];
    struct uuid id = uuid_make();
    struct key key = key_of_client(tls_key(f.tls), &id);
    struct tls *tls = tls_create(&key);
    fixture_serve(NULL);
    CU_ASSERT_EQUAL(ask_with(tls, ROLE_CLIENT, why), 0);
    CU_ASSERT_EQUAL(memcmp(&f.last_client, &id, sizeof id), 0);
    CU_ASSERT_EQUAL(ask_with(tls, ROLE_ADMIN, why), 0);
    for (uint8_t role = ROLE_META; role <= ROLE_CHUNK; role++)
        CU_ASSERT_NOT_EQUAL(ask_with(tls, role, why), 0);
    CU_ASSERT_EQUAL(f.served, 2);
    tls_destroy(tls);
}

/* A caller without X25519, as in FIPS mode, gets in. So does any caller at such a server. */
static void one_end_may_lack_x25519(void)
{
    char why[200], group[] = "P-256";
    struct tls *plain = tls_create(tls_key(f.tls)), *strict = tls_create(tls_key(f.tls));
    CHECK(SSL_CTX_set1_groups_list(strict->context, group) == 1);
    fixture_serve(NULL);
    CU_ASSERT_EQUAL(ask_with(strict, ROLE_CLIENT, why), 0);
    CHECK(SSL_CTX_set1_groups_list(f.tls->context, group) == 1);
    CU_ASSERT_EQUAL(ask_with(plain, ROLE_CLIENT, why), 0);
    tls_destroy(plain);
    tls_destroy(strict);
}

/* S21 */
static void one_client_cannot_take_all_connections(void)
{
    enum { MANY = 256 };
    struct rpc_peer *peers[MANY];
    struct outcome o = {0};
    char why[200];
    struct uuid ids[] = {key_client_make(), key_client_make()};
    struct key keys[] = {key_of_client(tls_key(f.tls), &ids[0]),
                         key_of_client(tls_key(f.tls), &ids[1])};
    struct tls *tls[] = {tls_create(&keys[0]), tls_create(&keys[1])};
    struct rpc_identity who = f.client_identity;
    who.tls = tls[0];
    fixture_serve(NULL);
    for (unsigned i = 0; i < MANY; i++) {
        peers[i] = fixture_peer_with((struct rpc_peer_options){.identity = &who});
        (void)call(peers[i], CODE_ECHO, "x", 20000, &o);
        CU_ASSERT(wait_for(&o.count, i + 1));
    }
    CU_ASSERT_EQUAL(o.status, 0);
    CU_ASSERT_NOT_EQUAL(ask_with(tls[0], ROLE_CLIENT, why), 0);
    CU_ASSERT_EQUAL(ask_with(tls[1], ROLE_CLIENT, why), 0);
    for (unsigned i = 0; i < MANY; i++)
        rpc_peer_destroy(peers[i]);
    tls_destroy(tls[0]);
    tls_destroy(tls[1]);
}

/* S21: a quarter of what all requests may hold, over all its connections. The rest comes later. */
static void one_client_cannot_take_all_memory(void)
{
    enum { EACH = 10, ROOM = 12, OWN = ROOM / 4 };
    struct outcome o = {0};
    struct net_slice payload = {f.bulk, 0, 1 << 20};
    struct rpc_call_options options = {.code = CODE_HOLD, .payload = &payload, .payload_count = 1};
    struct rpc_peer *peers[4]; /* two of each client */
    struct rpc_identity who[2] = {f.client_identity, f.client_identity};
    fixture_serve(&(struct rpc_server_options){.request_bytes_max = ROOM << 20});
    for (unsigned i = 0; i < 2; i++) {
        struct uuid id = key_client_make();
        struct key key = key_of_client(tls_key(f.tls), &id);
        who[i].tls = tls_create(&key);
    }
    for (unsigned i = 0; i < 4; i++) {
        peers[i] = fixture_peer_with((struct rpc_peer_options){.identity = &who[i / 2]});
        for (unsigned j = 0; j < EACH; j++)
            (void)rpc_call(peers[i], &options, on_outcome, &o);
        CU_ASSERT(wait_for(&f.held_count, OWN * (i / 2 + 1)));
        run_for_ms(50);
        CU_ASSERT_EQUAL(f.held_count, OWN * (i / 2 + 1));
    }
    rpc_peer_destroy(peers[3]); /* what it has sent is still here, and still counts */
    run_for_ms(50);
    CU_ASSERT_EQUAL(f.held_count, 2 * OWN);
    unsigned ended = o.count;
    for (int round = 0; round < 2000 && o.count < 4 * EACH; round++) {
        for (unsigned i = 0; i < f.held_count; i++)
            rpc_reply(f.held[i], CODE_HOLD, slice_of(NULL, 0), NULL, 0);
        f.held_count = 0;
        run_for_ms(2);
    }
    CU_ASSERT_EQUAL(o.good, 4 * EACH - ended);
    for (unsigned i = 0; i < 3; i++)
        rpc_peer_destroy(peers[i]);
    for (unsigned i = 0; i < 2; i++)
        tls_destroy(who[i].tls);
}

/* Asks with a join line that ends so many seconds after this host's own time. */
static int ask_with_line(int64_t left_s, uint8_t role, char ret_why[200])
{
    struct uuid id = key_joiner(NULL, (uint64_t)(wall_now_ns() / 1000000000 + left_s));
    struct key key = key_of_client(tls_key(f.tls), &id);
    struct tls *tls = tls_create(&key);
    int status = ask_with(tls, role, ret_why);
    tls_destroy(tls);
    return status;
}

/* S14: it opens the metaservers to a tool, and nothing after its end, even if the server's own
 * clock is behind. */
static void join_lines_end(void)
{
    enum { DAY_S = 24 * 3600 };
    char why[200];
    fixture_serve(NULL);
    for (uint8_t role = ROLE_CLIENT; role <= ROLE_CHUNK; role++) {
        CU_ASSERT_EQUAL(ask_with_line(DAY_S, role, why) == 0, role == ROLE_ADMIN);
        CU_ASSERT_NOT_EQUAL(ask_with_line(-1, role, why), 0);
    }
    CU_ASSERT_EQUAL(ask_with_line(-1, ROLE_ADMIN, why), -ERR_WRONG_CLUSTER);
    CU_ASSERT_PTR_NOT_NULL(strstr(why, "has expired"));
    CU_ASSERT_EQUAL(ask_with_line(3 * DAY_S, ROLE_ADMIN, why), -ERR_WRONG_CLUSTER);
    CU_ASSERT_PTR_NOT_NULL(strstr(why, "in the future"));

    wall_follow(wall_now_ns() + INT64_C(2000000000) * DAY_S);
    CU_ASSERT_EQUAL(ask_with_line(DAY_S, ROLE_ADMIN, why), -ERR_WRONG_CLUSTER);
    CU_ASSERT_PTR_NOT_NULL(strstr(why, "has expired"));
    wall_follow(wall_now_ns());
    CU_ASSERT_EQUAL(f.served, 1);
}

/* ---- another key, while everything runs ---- */

/* One key or two, as they are given: what tls_take says. */
static int give(struct tls *tls, const struct key *first, const struct key *second)
{
    char text[KEYS_TEXT_SIZE];
    struct keys keys = {.first = *first};
    if (second)
        keys.second = *second;
    keys_format(&keys, text);
    return tls_take(tls, slice_str(text), NULL);
}

static bool has(const struct tls *tls, const struct key *first, const struct key *second)
{
    struct keys wanted = {.first = *first}, now = tls_keys(tls);
    if (second)
        wanted.second = *second;
    return keys_equal(&wanted, &now);
}

static void both_keys_open_until_one_ends(void)
{
    char why[200];
    struct uuid id = key_client_make();
    struct key old = *tls_key(f.tls), new = key_make_next(&old), third = key_make_next(&old);
    struct key old_client = key_of_client(&old, &id), new_client = key_of_client(&new, &id);
    struct tls *server = tls_create(&old),
               *tls[] = {tls_create(&old), tls_create(&new), tls_create(&old_client),
                         tls_create(&new_client), tls_create(&third)};
    f.server_identity.tls = server;
    fixture_serve(NULL);
    for (unsigned i = 0; i < 5; i++)
        CU_ASSERT_EQUAL(ask_with(tls[i], ROLE_CLIENT, why) == 0, i == 0 || i == 2);
    CU_ASSERT_EQUAL(give(server, &third, &old), 0); /* of an attempt that was broken off */
    CU_ASSERT_EQUAL(give(server, &new, &old), 0);
    for (unsigned i = 0; i < 5; i++)
        CU_ASSERT_EQUAL(ask_with(tls[i], ROLE_CLIENT, why) == 0, i != 4);
    CU_ASSERT_EQUAL(give(server, &new, NULL), 0);
    for (unsigned i = 0; i < 5; i++)
        CU_ASSERT_EQUAL(ask_with(tls[i], ROLE_CLIENT, why) == 0, i == 1 || i == 3);
    CU_ASSERT_EQUAL(ask_with(tls[0], ROLE_CLIENT, why), -ERR_WRONG_CLUSTER); /* S16 */
    CU_ASSERT_PTR_NOT_NULL(strstr(why, "was changed, or is from another cluster); to rejoin"));
    for (unsigned i = 0; i < 5; i++)
        tls_destroy(tls[i]);
    fixture_stop_server();
    tls_destroy(server);
}

/* Of two changes at a time one comes to its end, and nothing opens again. */
static void keys_follow_each_other(void)
{
    struct key a = *tls_key(f.tls), b = key_make_next(&a), c = key_make_next(&a),
               other = key_make(), client = key_of_client(&b, &(struct uuid){{1}});
    struct tls *tls = tls_create(&a);
    CU_ASSERT_EQUAL(give(tls, &b, NULL), -ERR_REFUSED); /* others have only the first */
    CU_ASSERT_EQUAL(give(tls, &other, &a), -ERR_REFUSED);
    CU_ASSERT_EQUAL(give(tls, &client, &a), -ERR_REFUSED);
    CU_ASSERT_EQUAL(tls_take(tls, slice_str("cairn1-server-12"), NULL), -ERR_CONFIG);
    CU_ASSERT_TRUE(has(tls, &a, NULL));
    CU_ASSERT_EQUAL(give(tls, &b, &a), 0);
    CU_ASSERT_EQUAL(give(tls, &c, &a), 0); /* a concurrent change */
    CU_ASSERT_EQUAL(give(tls, &b, NULL), -ERR_REFUSED);
    CU_ASSERT_TRUE(has(tls, &c, &a));
    CU_ASSERT_EQUAL(give(tls, &c, NULL), 0);
    CU_ASSERT_EQUAL(give(tls, &c, &a), 0); /* asked again: it has ended here */
    CU_ASSERT_EQUAL(give(tls, &b, &a), -ERR_REFUSED);
    CU_ASSERT_TRUE(has(tls, &c, NULL));
    CU_ASSERT_EQUAL(give(tls, &b, &c), 0);   /* the next change, */
    CU_ASSERT_EQUAL(give(tls, &c, NULL), 0); /* and a late word of the one before */
    CU_ASSERT_TRUE(has(tls, &b, &c));
    tls_destroy(tls);
}

/* Connections of the old key end at both ends, also those in clear; those of the new one go on. */
static void connections_end_with_their_key(void)
{
    static const enum net_encrypt ways[] = {ENCRYPT_ALWAYS, ENCRYPT_NO};
    for (unsigned i = 0; i < 2; i++) {
        struct key old = *tls_key(f.tls), new = key_make_next(&old);
        struct tls *server = tls_create(&old), *thief = tls_create(&old),
                   *honest = tls_create(&new);
        struct rpc_identity who[] = {f.client_identity, f.client_identity};
        struct rpc_peer *peers[2];
        struct outcome o[2] = {{0}, {0}};
        who[0].tls = thief;
        who[1].tls = honest;
        CU_ASSERT_EQUAL(give(server, &new, &old), 0);
        f.server_identity.tls = server;
        f.encrypt = ways[i];
        fixture_serve(NULL);
        for (unsigned j = 0; j < 2; j++) {
            peers[j] = fixture_peer_with((struct rpc_peer_options){.identity = &who[j]});
            (void)call(peers[j], CODE_ECHO, "x", 5000, &o[j]);
            CU_ASSERT(wait_for(&o[j].good, 1));
        }
        unsigned served = f.served, generation = (unsigned)rpc_peer_generation(peers[1]);
        CU_ASSERT_EQUAL(give(server, &new, NULL), 0);
        for (unsigned j = 0; j < 2; j++) {
            (void)call(peers[j], CODE_ECHO, "x", 5000, &o[j]);
            CU_ASSERT(wait_for(&o[j].count, 2));
        }
        CU_ASSERT_NOT_EQUAL(o[0].status, 0);
        CU_ASSERT_EQUAL(o[1].status, 0);
        CU_ASSERT_EQUAL(f.served, served + 1);
        CU_ASSERT_EQUAL(rpc_peer_generation(peers[1]), generation);
        rpc_peer_destroy(peers[0]);
        rpc_peer_destroy(peers[1]);
        fixture_stop_server();
        tls_destroy(server);
        tls_destroy(thief);
        tls_destroy(honest);
    }
}

/* A caller with two keys is served by who has only one of them, and no call fails for that. When
 * that is the new one, the old one ends here, too. */
static void callers_find_the_key_that_opens(void)
{
    char why[200];
    struct key old = *tls_key(f.tls), new = key_make_next(&old), other = key_make();
    const struct key *servers[] = {&old, &new, &other};
    struct tls *caller = tls_create(&old);
    CU_ASSERT_EQUAL(give(caller, &new, &old), 0);
    for (unsigned i = 0; i < 3; i++) {
        struct tls *server = tls_create(servers[i]);
        f.server_identity.tls = server;
        fixture_serve(NULL);
        CU_ASSERT_EQUAL(ask_with(caller, ROLE_CLIENT, why), i < 2 ? 0 : -ERR_WRONG_CLUSTER);
        CU_ASSERT_TRUE(has(caller, &new, i == 0 ? &old : NULL));
        fixture_stop_server();
        tls_destroy(server);
    }
    tls_destroy(caller);
}

static int tell(struct rpc_peer *peer, const struct keys *keys, bool is_first)
{
    char text[KEYS_TEXT_SIZE];
    struct outcome o = {0};
    struct bytes body = {0};
    keys_format(keys, text);
    encode_take_keys(&body, &(struct msg_take_keys){.keys = slice_str(text), .is_first = is_first});
    (void)rpc_call(peer,
                   &(struct rpc_call_options){.code = MSG_take_keys, .body = bytes_slice(&body)},
                   on_outcome, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    bytes_release(&body);
    return o.status;
}

/* The whole way: a tool tells a server, which writes the keys down before it says yes. S15: only
 * clients that were connected get their new keys; a client cannot give keys to a server. */
static void servers_keep_what_they_take(void)
{
    char path[] = "/tmp/cairn-test-key-XXXXXX";
    struct uuid id = key_client_make();
    struct key old = *tls_key(f.tls), client_key = key_of_client(&old, &id);
    struct keys keys = {.first = key_make_next(&old), .second = old}, there;
    struct tls *client_tls = tls_create(&client_key);
    struct rpc_identity tool = f.client_identity, client = f.client_identity;
    struct outcome o = {0};
    int status, fd = mkstemp(path);
    CHECK(fd >= 0 && close(fd) == 0 && unlink(path) == 0 && key_write(path, &old, NULL) == 0);
    tls_keep_in(f.tls, f.loop, path);
    struct tls *server = f.tls, *tool_tls = tls_create(&old);
    tool.role = client.role = ROLE_ADMIN;
    tool.tls = tool_tls;
    client.tls = client_tls;
    fixture_serve(NULL);
    struct rpc_peer *peers[] = {fixture_peer_with((struct rpc_peer_options){.identity = &tool}),
                                fixture_peer_with((struct rpc_peer_options){.identity = &client})};
    CU_ASSERT_EQUAL(tell(peers[1], &keys, true), -ERR_REFUSED);
    CU_ASSERT_EQUAL(tell(peers[0], &keys, true), -ERR_BUSY);
    while ((status = tell(peers[0], &keys, false)) == -ERR_BUSY)
        ;
    CU_ASSERT_EQUAL(status, 0);
    CU_ASSERT(keys_read(path, &there, NULL) == 0 && keys_equal(&there, &keys));
    (void)call(peers[1], CODE_ECHO, "x", 5000, &o);
    CU_ASSERT(wait_for(&o.good, 1) && f.last_gets_key);
    rpc_peer_destroy(peers[1]);
    peers[1] = fixture_peer_with((struct rpc_peer_options){.identity = &client});
    (void)call(peers[1], CODE_ECHO, "x", 5000, &o);
    CU_ASSERT(wait_for(&o.good, 2) && !f.last_gets_key);

    /* A disk that takes nothing: the key stays. */
    CHECK(unlink(path) == 0);
    keys = (struct keys){.first = keys.first};
    while ((status = tell(peers[0], &keys, false)) == -ERR_BUSY)
        ;
    CU_ASSERT_EQUAL(status, -ERR_IO);
    CU_ASSERT_TRUE(has(server, &keys.first, &old));
    rpc_peer_destroy(peers[0]);
    rpc_peer_destroy(peers[1]);
    tls_destroy(tool_tls);
    tls_destroy(client_tls);
}

/* S16: who was away has joined again, and what runs there finds the key in the file. */
static void who_is_refused_looks_again(void)
{
    char path[] = "/tmp/cairn-test-key-XXXXXX", why[200];
    struct key old = *tls_key(f.tls), new = key_make_next(&old);
    struct keys keys = {.first = new};
    struct tls *server = tls_create(&new), *caller = tls_create(&old);
    int fd = mkstemp(path);
    CHECK(fd >= 0 && close(fd) == 0 && unlink(path) == 0 && key_write(path, &old, NULL) == 0);
    tls_keep_in(caller, f.loop, path);
    f.server_identity.tls = server;
    fixture_serve(NULL);
    CU_ASSERT_EQUAL(ask_with(caller, ROLE_CLIENT, why), -ERR_WRONG_CLUSTER);
    CHECK(keys_replace(path, &keys, NULL) == 0);
    CU_ASSERT_EQUAL(ask_with(caller, ROLE_CLIENT, why), 0);
    CHECK(unlink(path) == 0);
    fixture_stop_server();
    tls_destroy(server);
    tls_destroy(caller);
}

/* A server without TLS finds nobody who talks to it. */
static void clients_ask_for_the_key(void)
{
    char why[200];
    f.server_identity.tls = NULL;
    fixture_serve(NULL);
    CU_ASSERT_NOT_EQUAL(ask_with(f.tls, ROLE_CLIENT, why), 0);
    CU_ASSERT_EQUAL(f.served, 0);
}

/* ---- bytes ---- */

static void exchange(struct rpc_peer *peer, unsigned count)
{
    static struct outcome o;
    struct net_slice payload = {f.bulk, 0, 1 << 20};
    struct rpc_call_options options = {
        .code = CODE_ECHO, .body = slice_str("body"), .payload = &payload, .payload_count = 1};
    o = (struct outcome){0};
    for (unsigned i = 0; i < count; i++) {
        payload.offset = i * 7919;
        payload.size = (1 << 20) - payload.offset;
        (void)rpc_call(peer, &options, on_outcome, &o);
    }
    CU_ASSERT(wait_for(&o.good, count));
    CU_ASSERT_EQUAL(o.payload_crc, checksum_crc32(0, f.bulk->data + payload.offset, payload.size));
}

/* S5: keys are renewed while data flows, each way. */
static void sending_keys_are_renewed(void)
{
    tls_renew_after(f.tls, 3);
    fixture_serve(NULL);
    struct rpc_peer *peer = fixture_peer();
    exchange(peer, 20);
    rpc_peer_destroy(peer);
}

/* S17, S18: after the hellos nothing is encrypted where both ends agree on it, and all is
 * understood. */
static void in_clear_after_the_hello(void)
{
    static const enum net_encrypt ways[] = {ENCRYPT_YES, ENCRYPT_NO};
    for (unsigned i = 0; i < 2; i++) {
        f.encrypt = ways[i];
        fixture_serve(NULL);
        struct rpc_peer *peer = fixture_peer();
        exchange(peer, 20);
        exchange(peer, 1);
        rpc_peer_destroy(peer);
        fixture_stop_server();
    }
}

/* ---- a network in between ---- */

/* Stands between a caller and the server, hands on so many bytes at a time, and remembers them. */
struct wire {
    struct loop_timer timer;
    int listen_fd, caller, server;
    size_t step;
    uint64_t passed, flip_at; /* bytes to the server; which one to change, 0 = none */
    bool has_secret;          /* "secret" went over the wire as it is */
    char address[SOCK_TEXT_SIZE];
};

static bool pass(struct wire *w, int from, int to, bool is_up)
{
    uint8_t data[4096];
    ssize_t size = recv(from, data, w->step, MSG_DONTWAIT);
    if (size <= 0)
        return size < 0;
    if (is_up && w->flip_at > w->passed && w->flip_at <= w->passed + (uint64_t)size)
        data[w->flip_at - w->passed - 1] ^= 1;
    if (is_up)
        w->passed += (uint64_t)size;
    w->has_secret = w->has_secret || memmem(data, (size_t)size, "secret", 6) != NULL;
    return send(to, data, (size_t)size, MSG_NOSIGNAL) == size;
}

static void on_wire(void *arg)
{
    struct wire *w = arg;
    if (w->caller < 0) {
        w->caller = accept4(w->listen_fd, NULL, NULL, 0);
        w->server = w->caller < 0 ? -1 : raw_connect();
    }
    for (int i = 0; w->caller >= 0 && i < 64; i++)
        if (!pass(w, w->caller, w->server, true) || !pass(w, w->server, w->caller, false)) {
            (void)close(w->caller);
            (void)close(w->server);
            w->caller = w->server = -1;
        }
    loop_timer_start_ms(&w->timer, 1);
}

static void wire_open(struct wire *w, size_t step)
{
    struct sock_address at;
    *w = (struct wire){.caller = -1, .server = -1, .step = step};
    CHECK(sock_parse("127.0.0.1:0", &at, NULL) == 0 && sock_listen(&at, &w->listen_fd, NULL) == 0);
    CHECK(sock_local(w->listen_fd, &at) == 0);
    sock_format(&at, w->address);
    loop_timer_init(&w->timer, f.loop, on_wire, w);
    loop_timer_start_ms(&w->timer, 0);
}

static void wire_close(struct wire *w)
{
    loop_timer_stop(&w->timer);
    (void)close(w->listen_fd);
    if (w->caller >= 0)
        (void)close(w->caller);
    if (w->server >= 0)
        (void)close(w->server);
}

static int ask_over(struct wire *w)
{
    struct outcome o = {0};
    struct rpc_peer *peer = fixture_peer_with((struct rpc_peer_options){.address = w->address});
    (void)call(peer, CODE_ECHO, "secret", 8000, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    rpc_peer_destroy(peer);
    return o.status;
}

/* S3: all arrives, however the bytes are cut. And through a port map nothing is in clear, though
 * both ends are on loopback addresses. */
static void pieces_and_port_maps(void)
{
    static const size_t steps[] = {1, 5, 21, 4096};
    f.encrypt = ENCRYPT_YES;
    fixture_serve(NULL);
    for (unsigned i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct wire w;
        wire_open(&w, steps[i]);
        CU_ASSERT_EQUAL(ask_over(&w), 0);
        CU_ASSERT_FALSE(w.has_secret);
        wire_close(&w);
    }
}

/* With `encrypt = no` it would be found: the wire does see what is in clear. */
static void wires_see_what_is_in_clear(void)
{
    struct wire w;
    f.encrypt = ENCRYPT_NO;
    fixture_serve(NULL);
    wire_open(&w, 4096);
    CU_ASSERT_EQUAL(ask_over(&w), 0);
    CU_ASSERT_TRUE(w.has_secret);
    wire_close(&w);
}

/* One bit changed anywhere on the way: the request is not served, and the next one is. */
static void changed_bytes_are_noticed(void)
{
    struct wire w;
    fixture_serve(NULL);
    wire_open(&w, 4096);
    CU_ASSERT_EQUAL(ask_over(&w), 0);
    uint64_t all = w.passed;
    wire_close(&w);
    unsigned served = f.served;
    for (uint64_t at = 1; at <= all; at += 13) {
        wire_open(&w, 4096);
        w.flip_at = at;
        CU_ASSERT_NOT_EQUAL(ask_over(&w), 0);
        wire_close(&w);
    }
    CU_ASSERT_EQUAL(f.served, served);
    wire_open(&w, 4096);
    CU_ASSERT_EQUAL(ask_over(&w), 0);
    wire_close(&w);
}

/* Half a handshake, then silence: closed in time, without the processor's help. */
static void half_a_handshake_is_closed(void)
{
    fixture_serve(&(struct rpc_server_options){.hello_timeout_ms = 100});
    int fd = raw_connect();
    raw_send(fd, "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 11);
    CU_ASSERT_TRUE(raw_is_closed(fd, 3000));
    CU_ASSERT_EQUAL(f.rejected, 1);
    CU_ASSERT_EQUAL(f.last_status, -ERR_TIMEOUT);
    (void)close(fd);
}

#define TESTS(T)                              \
    T(strangers_stay_out)                     \
    T(client_keys_make_no_servers)            \
    T(one_client_cannot_take_all_connections) \
    T(one_client_cannot_take_all_memory)      \
    T(one_end_may_lack_x25519)                \
    T(join_lines_end)                         \
    T(both_keys_open_until_one_ends)          \
    T(keys_follow_each_other)                 \
    T(connections_end_with_their_key)         \
    T(callers_find_the_key_that_opens)        \
    T(servers_keep_what_they_take)            \
    T(who_is_refused_looks_again)             \
    T(clients_ask_for_the_key)                \
    T(sending_keys_are_renewed)               \
    T(in_clear_after_the_hello)               \
    T(pieces_and_port_maps)                   \
    T(wires_see_what_is_in_clear)             \
    T(changed_bytes_are_noticed)              \
    T(half_a_handshake_is_closed)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
extern CU_SuiteInfo suite_tls;
CU_SuiteInfo suite_tls = {"net/tls", NULL, NULL, fixture_setup, fixture_teardown, tests};

/* Who may ask for what, and whom a caller talks to. */
#include <string.h>

#include "tests/unit/common/net/fixture.h"

/* S8: each request of the protocol, by each role: served exactly where the table says so. */
static void each_request_by_each_role(void)
{
    enum { ROLES = ROLE_CHUNK };
    struct rpc_identity who[ROLES];
    struct rpc_peer *peers[ROLES];
    fixture_serve(NULL);
    for (unsigned i = 0; i < ROLES; i++) {
        who[i] = f.client_identity;
        who[i].role = (uint8_t)(i + 1);
        peers[i] = fixture_peer_with((struct rpc_peer_options){.identity = &who[i]});
    }
    for (uint16_t code = 0; (code = msg_next_code(code)) != 0;) {
        for (unsigned i = 0; i < ROLES; i++) {
            struct outcome o = {0};
            unsigned served = f.served;
            if (code == MSG_hello || code == MSG_ping || code == MSG_reach || code == MSG_take_keys)
                continue; /* of the connection: test_hostile.c, test_paths.c, test_tls.c */
            (void)call(peers[i], code, "", 5000, &o);
            CU_ASSERT_FATAL(wait_for(&o.count, 1));
            bool may = msg_may_send(code, who[i].role);
            CU_ASSERT_EQUAL(o.status, may ? 0 : -ERR_REFUSED);
            CU_ASSERT_EQUAL(f.served, served + may);
        }
    }
    for (unsigned i = 0; i < ROLES; i++)
        rpc_peer_destroy(peers[i]);
}

/* A role that does not exist may not even say hello. */
static void unknown_roles_are_closed(void)
{
    static const uint8_t roles[] = {0, ROLE_CHUNK + 1, 255};
    fixture_serve(NULL);
    for (unsigned i = 0; i < sizeof roles; i++) {
        struct rpc_identity who = f.client_identity;
        struct outcome o = {0};
        who.role = roles[i];
        struct rpc_peer *peer = fixture_peer_with((struct rpc_peer_options){.identity = &who});
        (void)call(peer, CODE_ECHO, "", 5000, &o);
        CU_ASSERT(wait_for(&o.count, 1));
        CU_ASSERT_EQUAL(o.status, -ERR_UNREACHABLE);
        rpc_peer_destroy(peer);
    }
    CU_ASSERT_EQUAL(f.served, 0);
}

static int ask(struct rpc_peer_options options)
{
    struct outcome o = {0};
    struct rpc_peer *peer = fixture_peer_with(options);
    (void)call(peer, CODE_ECHO, "", 5000, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    if (o.status)
        CU_ASSERT_PTR_NOT_NULL(strstr(o.detail, "metaserver 1 replies at this address"));
    rpc_peer_destroy(peer);
    return o.status;
}

/* S11: an address that belongs to another server now, or leads back to the caller, gets no request.
 */
static void only_the_wanted_one_is_asked(void)
{
    struct rpc_identity self = f.server_identity;
    fixture_serve(NULL);
    CU_ASSERT_EQUAL(ask((struct rpc_peer_options){.role = ROLE_META, .node = 1}), 0);
    CU_ASSERT_EQUAL(ask((struct rpc_peer_options){.role = ROLE_META}), 0);
    CU_ASSERT_EQUAL(f.served, 2);
    CU_ASSERT_EQUAL(ask((struct rpc_peer_options){.role = ROLE_META, .node = 2}), -ERR_UNREACHABLE);
    CU_ASSERT_EQUAL(ask((struct rpc_peer_options){.role = ROLE_CHUNK, .node = 1}),
                    -ERR_UNREACHABLE);
    CU_ASSERT_EQUAL(ask((struct rpc_peer_options){.identity = &self}), -ERR_UNREACHABLE);
    CU_ASSERT_EQUAL(f.served, 2);
}

#define TESTS(T)                 \
    T(each_request_by_each_role) \
    T(unknown_roles_are_closed)  \
    T(only_the_wanted_one_is_asked)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
extern CU_SuiteInfo suite_roles;
CU_SuiteInfo suite_roles = {"net/roles", NULL, NULL, fixture_setup, fixture_teardown, tests};

/* Measures the link to one target (link.h): empty calls for the round trip, and then large requests
 * and large replies for the two rates. No disk takes part. The calls begin small and double in
 * size, so that a slow link does not take much longer than a fast one. */
#include "tools/bench/link.h"

#include <string.h>
#include <unistd.h>

#include "common/base/latency.h"
#include "common/net/rpc_client.h"
#include "common/net/tls.h"
#include "common/wire/codec.h"

#include "common/base/banned.h"

enum {
    PIECE_MIN = 64 << 10,
    PIECE_MAX = 4 << 20, /* what a frame carries */
    PINGS = 20,
    CALL_MS = 10000,
    GREETING_MS = 3000, /* a target learns of a new session with its next heartbeat */
    PAUSE_MS = 100,
};

enum direction { SEND, RECEIVE };

struct link {
    struct loop *loop;
    struct rpc_peer *peer;
    uint64_t session;
    struct buf *zeros; /* PIECE_MAX of them */
    int status;        /* of the last call */
};

static void read_session(struct blocking_call *call, struct client *c, void *arg)
{
    *(uint64_t *)arg = client_session(c);
    blocking_done(call, 0);
}

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct link *l = arg;
    l->status = reply->status;
    loop_stop(l->loop);
}

/* One call that carries `size` bytes. Returns true if it has succeeded. */
static bool carry(struct link *l, enum direction direction, uint32_t size)
{
    struct bytes body = {0};
    struct net_slice piece = {l->zeros, 0, size};
    message_encode(&body, MESSAGE(bench_client, .session = l->session,
                                  .reply_bytes = direction == RECEIVE ? size : 0));
    struct rpc_call_options call = {.code = MSG_bench_client,
                                    .body = bytes_slice(&body),
                                    .payload = &piece,
                                    .payload_count = direction == SEND ? 1 : 0,
                                    .deadline_ms = loop_now_ms() + CALL_MS};
    (void)rpc_call(l->peer, &call, on_reply, l);
    loop_run(l->loop);
    bytes_release(&body);
    return l->status == 0;
}

static uint32_t measure_round_trip(struct link *l)
{
    struct latencies all = {.count = 0};
    uint64_t end_ms = loop_now_ms() + GREETING_MS;
    while (!carry(l, RECEIVE, 0) && loop_now_ms() < end_ms)
        (void)usleep(PAUSE_MS * 1000);
    while (l->status == 0 && all.count < PINGS) {
        uint64_t began_us = loop_now_us();
        (void)carry(l, RECEIVE, 0);
        latencies_add(&all, loop_now_us() - began_us);
    }
    return latencies_percentile(&all, 50);
}

static uint64_t measure_rate(struct link *l, enum direction direction, uint32_t ms)
{
    uint64_t began_us = loop_now_us(), bytes = 0;
    uint32_t size = PIECE_MIN;
    while (l->status == 0 && loop_now_us() - began_us < (uint64_t)ms * 1000) {
        (void)carry(l, direction, size);
        bytes += size;
        size = size < PIECE_MAX ? 2 * size : size;
    }
    return bytes * 1000000 / (loop_now_us() - began_us + 1);
}

int bench_link(const struct link_ends *ends, uint32_t ms, struct link_figures *ret)
{
    struct link l = {.loop = loop_create(), .zeros = buf_create(PIECE_MAX)};
    struct rpc_identity identity = {
        .role = ROLE_CLIENT, .tls = tls_create(ends->key), .client = ends->key->client};
    struct rpc_peer_options options = {
        .address = ends->address, .identity = &identity, .role = ROLE_CHUNK, .node = ends->target};
    memset(l.zeros->data, 0, PIECE_MAX);
    (void)blocking_run(ends->client, read_session, &l.session);
    l.peer = rpc_peer_create(l.loop, &options);
    ret->round_trip_us = measure_round_trip(&l);
    ret->send_rate = measure_rate(&l, SEND, ms);
    ret->receive_rate = measure_rate(&l, RECEIVE, ms);
    rpc_peer_destroy(l.peer);
    tls_destroy(identity.tls);
    loop_destroy(l.loop);
    buf_unref(l.zeros);
    return l.status;
}

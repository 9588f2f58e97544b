/* The route of a connection: direct, or relayed by a third server (relay.h). A short race chooses
 * it. All connections of rpc_client.h follow the same rules:
 *
 *   - While a call is pending, a sign of life is a received byte, or a sent byte that the peer's
 *     kernel has acknowledged (B8). After 0.5 s without one the client pings the server. After 1 s
 *     the server counts as silent.
 *   - The client then races 64 KiB there and back over new connections: directly, and through two
 *     other servers. The current connection stays until another has won (B6). The direct route wins
 *     unless a relay is three times as fast.
 *   - Each pair runs at most one race in 5 s (B9). If no route is fast, the server is the cause,
 *     and the route stays.
 *   - A relayed connection retries the direct route after 10 s, 20 s, ... 10 min, also when idle.
 *
 * Internal to rpc_client; runs on its loop. */
#ifndef CAIRN_NET_ROUTE_H
#define CAIRN_NET_ROUTE_H

#include "common/net/loop.h"
#include "common/net/rpc_client.h"
#include "common/net/sock.h"

struct race;

struct route {
    struct rpc_peer *peer;
    struct loop_timer look;   /* runs while a call is pending, or the route is relayed */
    uint64_t since_ms;        /* since when calls are pending */
    uint64_t looked_ms;       /* when `look` last ran meanwhile */
    uint64_t tried_ms;        /* start of this attempt to connect */
    uint64_t taken;           /* bytes that the peer's kernel has acknowledged */
    uint64_t taken_ms;        /* when `taken` last grew */
    bool is_asked, is_told;   /* pinged; reported as silent */
    char via[SOCK_TEXT_SIZE]; /* the relay's address; "" = direct */
    bool is_relayed;          /* the relay has accepted */
    uint32_t node;            /* of the last direct hello; 0 = a relay goes to its leader */
    uint64_t raced_ms, direct_at_ms;
    unsigned direct_ms; /* the pause before the direct route is retried */
    struct race *race;
};

void route_init(struct route *route, struct rpc_peer *peer);
void route_release(struct route *route);
/* Starts watching for signs of life. Call it when a call or an attempt to connect begins. */
void route_watch(struct route *route);
/* An attempt to connect has failed. Drops the relay, if any, so that the next attempt is direct. */
void route_failed(struct route *route);

#endif

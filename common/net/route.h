/* Which way a connection takes: directly, or carried on by a third server (relay.h), which is found
 * by a small race. For all connections of rpc_client.h the same rule:
 *
 *   - While something is under way, a sign of life is a byte that came, or one of ours that the
 * other kernel took (B8). Without one for half a second the server is pinged, after a whole one it
 * is silent.
 *   - Then 64 KiB go there and back over new connections: directly, and through two other servers.
 *     The present connection stays until another has won (B6); directly is preferred unless a third
 *     server is three times as quick.
 *   - One race in 5 s for each pair (B9). If nobody is quick it is the server, and nothing changes.
 *   - The direct way is tried again after 10 s, 20 s, ... 10 min.
 *
 * Inside of rpc_client; on its loop. */
#ifndef CAIRN_NET_ROUTE_H
#define CAIRN_NET_ROUTE_H

#include "common/net/loop.h"
#include "common/net/rpc_client.h"
#include "common/net/sock.h"

struct race;

struct route {
    struct rpc_peer *peer;
    struct loop_timer look;   /* runs while something is under way */
    uint64_t since_ms;        /* something is under way since then, */
    uint64_t tried_ms;        /* and this attempt to connect */
    uint64_t taken;           /* bytes of ours that the other kernel has, */
    uint64_t taken_ms;        /* and when these grew last */
    bool is_asked, is_told;   /* pinged; called silent */
    char via[SOCK_TEXT_SIZE]; /* who carries it; "" = nobody */
    bool is_relayed;          /* he has said that he does */
    uint64_t raced_ms, direct_at_ms;
    unsigned direct_ms; /* the pause before the direct way is tried again */
    struct race *race;
};

void route_init(struct route *route, struct rpc_peer *peer);
void route_release(struct route *route);
/* A call or an attempt to connect begins. */
void route_watch(struct route *route);
/* An attempt to connect has failed: not by him again. */
void route_failed(struct route *route);

#endif

/* Watches a connection for signs of life, and races other routes against it (route.h).
 *
 * While calls are pending, on_look runs every LOOK_MS. It pings a quiet server (`is_asked`),
 * starts races, and reports silence once (`is_told`). `since_ms` is when this watch began; 0
 * means that no call is pending.
 *
 * A race has one *leg* for each route. race_begin starts the legs, on_leg notes their results,
 * and `decide` chooses when the race's timer fires. A race has one of three causes: silence, a
 * retry of the direct route (due at `direct_at_ms`, after a pause of `direct_ms`), or
 * rpc_peer_suspect_route.
 *
 * `via` is the address of the relay, or "" for the direct route. A relay is told the number of
 * the wanted server. For a metaserver that is `node`, as learned from the last direct hello. If
 * it is 0, the relay connects to its leader instead. */
#include "common/net/route.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/rpc_client_internal.h"
#include "common/wire/codec.h"
#include "common/base/banned.h"

enum {
    LOOK_MS = 200,
    ASK_MS = 500,
    SILENT_MS = 1000,
    RACE_MS = 1000,       /* a leg that takes longer has failed */
    RACE_PAUSE_MS = 5000, /* between races, which add load to a busy server (B9) */
    RACE_SIZE = 64 << 10,
    QUICKER = 3,    /* a relay must be this many times faster, or routes would flap (B6) */
    AHEAD_MS = 50,  /* and be ahead by at least this */
    SLOW_MS = 300,  /* or by this, in a race that rpc_peer_suspect_route started */
    FRESH_MS = 500, /* a newer connection may lead to a new leader that is still catching up */
    DIRECT_MIN_MS = 10000,
    DIRECT_MAX_MS = 600000,
    LEGS_MAX = 1 + ROUTE_HELPERS_MAX,
};

/* One candidate route in a race, with its own connection. */
struct leg {
    struct race *race;
    struct rpc_peer *rpc;
    bool is_there;
};

struct race {
    struct route *route;
    struct leg legs[LEGS_MAX]; /* the first one goes directly */
    unsigned count, running;
    uint64_t began_ms;
    bool is_route_suspect; /* started by rpc_peer_suspect_route, not by silence */
    struct loop_timer timer;
};

static bool is_waiting(const struct rpc_peer *peer)
{
    return peer->sent.count + peer->held.count + peer->waiting.count > 0;
}

static void tell(struct route *route, enum rpc_route_event event)
{
    const struct rpc_peer_options *o = &route->peer->options;
    if (o->route)
        o->route(o->arg, route->peer, event, route->via);
}

/* Notes bytes that the peer's kernel has acknowledged as a sign of life. Else a long transfer would
 * look like silence (B8). Returns true if TCP is retransmitting. */
static bool look_at_socket(struct route *route, uint64_t now_ms)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    memset(&info, 0, sizeof info);
    int fd = conn_fd(route->peer->conn);
    if (fd < 0 || getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0)
        return false;
    /* Acknowledged bytes count only while more bytes wait. After the last byte a reply must
     * come, at least to the ping. */
    bool is_more = info.tcpi_unacked > 0 || conn_queued_bytes(route->peer->conn) > 0;
    if (info.tcpi_bytes_acked != route->taken && is_more)
        route->taken_ms = now_ms;
    route->taken = info.tcpi_bytes_acked;
    return info.tcpi_retransmits > 0;
}

/* ---- changing the route ---- */

/* Reconnects over this route. Each change to a relay doubles the pause before the direct route
 * is retried, unless the last change was long ago. */
static void change_to(struct route *route, const char *via)
{
    uint64_t now_ms = loop_now_ms();
    if (via[0]) {
        bool was_long_good = now_ms > route->direct_at_ms + DIRECT_MAX_MS;
        route->direct_ms =
            was_long_good || !route->direct_ms ? DIRECT_MIN_MS : route->direct_ms * 2;
        if (route->direct_ms > DIRECT_MAX_MS)
            route->direct_ms = DIRECT_MAX_MS;
    }
    route->direct_at_ms = now_ms + route->direct_ms;
    bool is_other = strcmp(route->via, via) != 0;
    (void)snprintf(route->via, sizeof route->via, "%s", via);
    if (is_other)
        tell(route, via[0] ? RPC_ROUTE_RELAYED : RPC_ROUTE_DIRECT);
    peer_again(route->peer, via[0] ? "no reply; switched to a relay through another server"
                                   : "no reply; reconnected");
}

void route_failed(struct route *route)
{
    if (route->via[0] == '\0')
        return;
    route->via[0] = '\0';
    route->raced_ms = 0; /* the next silence starts a race at once */
}

/* ---- the race ---- */

static void race_end(struct race *race)
{
    loop_timer_stop(&race->timer);
    race->route->race = NULL;
    race->running = 0;
    for (unsigned i = 0; i < race->count; i++)
        rpc_peer_destroy(race->legs[i].rpc); /* may call on_leg once more */
    free(race);
}

/* True if the current connection has shown a sign of life after `since_ms`. */
static bool is_back(struct route *route, uint64_t since_ms)
{
    if (route->peer->state != PEER_UP)
        return false;
    (void)look_at_socket(route, loop_now_ms());
    return conn_heard_ms(route->peer->conn) > since_ms || route->taken_ms > since_ms;
}

/* Ends the race. The winner is the first leg in the list that has succeeded, so the direct route
 * is preferred. The connection moves to the winner if:
 * - that leads from a relay back to the direct route; or
 * - the route was suspect, and the winner is another route; or
 * - the route was not suspect, and the present connection has been silent throughout the race. */
static void decide(struct race *race)
{
    struct route *route = race->route;
    const struct leg *best = NULL;
    char via[SOCK_TEXT_SIZE] = "";
    for (unsigned i = race->count; i-- > 0;) {
        if (race->legs[i].is_there)
            best = &race->legs[i];
        if (race->legs[i].rpc->route.node == 0)
            route->node = 0; /* the leg knows no such number: ask for the leader */
    }
    if (best)
        (void)snprintf(via, sizeof via, "%s", best->rpc->route.via);
    bool is_route_suspect = race->is_route_suspect;
    uint64_t began_ms = race->began_ms;
    race_end(race);
    bool is_other = best && strcmp(route->via, via) != 0;
    bool goes_back = is_other && via[0] == '\0';
    if (goes_back || (is_other && is_route_suspect) ||
        (best && !is_route_suspect && !is_back(route, began_ms)))
        change_to(route, via);
    else if (route->via[0]) /* stay with the relay, and retry the direct route later */
        route->direct_at_ms =
            loop_now_ms() + (route->direct_ms *= route->direct_ms < DIRECT_MAX_MS ? 2 : 1);
}

static void on_race_over(void *arg)
{
    decide(arg);
}

static void on_leg(void *arg, struct rpc_reply *reply)
{
    struct leg *leg = arg;
    struct race *race = leg->race;
    if (race->running == 0)
        return; /* race_end is cancelling the legs */
    race->running--;
    leg->is_there = reply->status == 0;
    /* A successful direct leg ends the race at once. A successful relay leaves the direct leg
     * time until `until_ms`. For example, a relay that took 40 ms wins after 120 ms. */
    uint64_t took_ms = loop_now_ms() - race->began_ms;
    uint64_t until_ms = took_ms + (race->is_route_suspect ? SLOW_MS : AHEAD_MS);
    if (until_ms < took_ms * QUICKER)
        until_ms = took_ms * QUICKER;
    if (race->running == 0 || (leg == race->legs && leg->is_there))
        loop_timer_start_ms(&race->timer, 0); /* not from inside of a leg's own call */
    else if (leg->is_there && race->began_ms + until_ms < race->timer.expires_ms)
        loop_timer_start_at_ms(&race->timer, race->began_ms + until_ms);
}

struct rpc_peer *rpc_peer_try(struct loop *loop, const struct rpc_peer_options *whom,
                              const char *via, rpc_reply_fn *fn, void *arg)
{
    struct rpc_peer_options options = {.address = whom->address,
                                       .identity = whom->identity,
                                       .role = whom->role,
                                       .node = whom->node,
                                       .connect_timeout_ms = RACE_MS};
    struct rpc_peer *peer = rpc_peer_create(loop, &options);
    struct buf *block = buf_create(RACE_SIZE);
    struct net_slice data = {.buf = block, .size = RACE_SIZE};
    struct rpc_call_options call = {.code = MSG_ping,
                                    .payload = &data,
                                    .payload_count = 1,
                                    .deadline_ms = loop_now_ms() + RACE_MS};
    memset(block->data, 0, RACE_SIZE);
    (void)snprintf(peer->route.via, sizeof peer->route.via, "%s", via);
    (void)rpc_call(peer, &call, fn, arg);
    buf_unref(block);
    return peer;
}

static void start_leg(struct race *race, const char *via)
{
    struct rpc_peer *peer = race->route->peer;
    struct leg *leg = &race->legs[race->count++];
    struct rpc_peer_options whom = peer->options;
    whom.address = peer->address;
    leg->race = race;
    leg->rpc = rpc_peer_try(peer->loop, &whom, via, on_leg, leg);
    leg->rpc->source = peer->source;
    leg->rpc->route.node = race->route->node;
    race->running++;
}

static void race_begin(struct route *route, bool only_direct)
{
    const struct rpc_peer_options *o = &route->peer->options;
    char helpers[ROUTE_HELPERS_MAX][SOCK_TEXT_SIZE];
    unsigned count = only_direct ? 0 : o->helpers(o->arg, route->peer, helpers);
    struct race *race = xcalloc(1, sizeof *race);
    race->route = route;
    race->began_ms = route->raced_ms = loop_now_ms();
    route->race = race;
    loop_timer_init(&race->timer, route->peer->loop, on_race_over, race);
    loop_timer_start_ms(&race->timer, RACE_MS);
    start_leg(race, "");
    for (unsigned i = 0; i < count; i++)
        start_leg(race, helpers[i]);
}

/* ---- signs of life ---- */

static uint64_t last_sign_ms(struct route *route)
{
    uint64_t last_ms = route->since_ms;
    if (route->peer->state != PEER_UP)
        return route->tried_ms > last_ms ? route->tried_ms : last_ms;
    uint64_t heard_ms = conn_heard_ms(route->peer->conn);
    if (heard_ms > last_ms)
        last_ms = heard_ms;
    return route->taken_ms > last_ms ? route->taken_ms : last_ms;
}

/* True if the server is silent in a way that another route may cure: there is no connection, TCP
 * is retransmitting, or the route is relayed. A server that is merely busy or stopped still
 * acknowledges bytes, and then no other route is better. But a relay also acknowledges bytes
 * that the server never sees. */
static bool is_route_broken(struct route *route, uint64_t now_ms)
{
    bool is_stuck = route->peer->state != PEER_UP || look_at_socket(route, now_ms) || route->via[0];
    return is_stuck && is_waiting(route->peer) && now_ms >= last_sign_ms(route) + SILENT_MS;
}

static void send_ping(struct route *route)
{
    route->is_asked = true; /* no call awaits the reply; its arrival is the sign of life */
    (void)peer_send_frame(route->peer, UINT64_MAX, MSG_ping, slice_of(NULL, 0), NULL, 0);
}

/* An idle connection tries the direct route, too. Else its relay would go on reporting a broken
 * path long after the repair. */
static void look_idle(struct route *route, uint64_t now_ms)
{
    route->since_ms = 0;
    if (route->via[0] == '\0' || route->peer->state == PEER_IDLE)
        return;
    if (!route->race && now_ms >= route->direct_at_ms)
        race_begin(route, true);
    loop_timer_start_at_ms(&route->look, route->race ? now_ms + RACE_MS : route->direct_at_ms);
}

static void on_look(void *arg)
{
    struct route *route = arg;
    struct rpc_peer *peer = route->peer;
    uint64_t now_ms = loop_now_ms();
    bool is_trying = peer->state == PEER_CONNECTING || peer->state == PEER_HELLO;
    if (!is_waiting(peer)) {
        look_idle(route, now_ms);
        return;
    }
    loop_timer_start_ms(&route->look, LOOK_MS);
    /* After a stall of this process, the silence says nothing about the server (B17). */
    if (now_ms >= route->looked_ms + LOOK_MS + ASK_MS)
        route->since_ms = now_ms;
    route->looked_ms = now_ms;
    if (peer->state == PEER_UP) {
        (void)look_at_socket(route, now_ms);
        flow_look(peer, now_ms);
    }
    uint64_t silent_ms = now_ms - last_sign_ms(route);
    if (silent_ms < ASK_MS)
        route->is_asked = route->is_told = false;
    else if (peer->state == PEER_UP && !route->is_asked)
        send_ping(route);
    bool may_race = peer->options.helpers && !route->race;
    if (may_race && now_ms >= route->raced_ms + RACE_PAUSE_MS &&
        (is_trying || peer->state == PEER_UP) && is_route_broken(route, now_ms))
        race_begin(route, false);
    else if (may_race && route->via[0] && now_ms >= route->direct_at_ms)
        race_begin(route, true);
    if (silent_ms >= SILENT_MS && !route->is_told) {
        route->is_told = true;
        tell(route, RPC_ROUTE_SILENT); /* last: it may cancel all calls */
    }
}

void rpc_peer_suspect_route(struct rpc_peer *peer)
{
    struct route *route = &peer->route;
    CHECK_OBJ(peer, RPC_PEER_MAGIC);
    if (!peer->options.helpers || route->race || route->via[0] ||
        loop_now_ms() < route->raced_ms + RACE_PAUSE_MS)
        return;
    race_begin(route, false);
    route->race->is_route_suspect = true;
}

void rpc_peer_not_leader(struct rpc_peer *peer)
{
    CHECK_OBJ(peer, RPC_PEER_MAGIC);
    const struct route *route = &peer->route;
    bool is_to_leader = route->via[0] && !peer->options.node && !route->node;
    if (peer->state == PEER_UP && is_to_leader && loop_now_ms() >= route->tried_ms + FRESH_MS)
        peer_again(peer, "was relayed to a former leader");
}

void route_watch(struct route *route)
{
    if (route->since_ms != 0)
        return;
    route->since_ms = route->looked_ms = loop_now_ms();
    route->is_asked = route->is_told = false;
    loop_timer_start_ms(&route->look, LOOK_MS);
}

void rpc_peer_watch_again(struct rpc_peer *peer)
{
    CHECK_OBJ(peer, RPC_PEER_MAGIC);
    if (!peer->route.is_told)
        return;
    peer->route.since_ms = 0;
    route_watch(&peer->route);
}

void route_init(struct route *route, struct rpc_peer *peer)
{
    route->peer = peer;
    loop_timer_init(&route->look, peer->loop, on_look, route);
}

void route_release(struct route *route)
{
    loop_timer_stop(&route->look);
    if (route->race)
        race_end(route->race);
}

/* Fits the calls of a connection to the speed of its link. There are two rules.
 *
 * The window (B20). Bulk calls in flight carry about as many bytes as the connection completes in a
 * second. Further ones are held at the caller. Other calls overtake them, and a held call that is
 * cancelled costs nothing. If no bulk call moves, the link is not what they wait for, so the window
 * opens: calls that are stuck at the server must not block the others.
 *
 * Progress (B21). A call that has waited for half a second makes progress while
 *   - its request, or an earlier one, is still on its way to the server, and that takes bytes;
 *   - its reply is arriving, or the server reports that it is getting the data (progress_r);
 *   - the reply to another slow call is arriving, unless that was sent over 2 s later; or
 *   - it is held, and any of this is true of a call in flight, or a bulk call completes.
 * So a call that the server leaves alone makes no progress, however busy the connection is.
 *
 * Internal to rpc_client; runs on its loop. */
#ifndef CAIRN_NET_FLOW_H
#define CAIRN_NET_FLOW_H

#include <stdint.h>

struct rpc_peer;
struct call_slot;

struct flow {
    uint64_t window_bytes, flying_bytes;
    uint64_t completed_bytes; /* of all bulk calls that were answered */
    uint64_t took_ms;         /* the last of them */
    uint64_t moved_ms;        /* when a bulk call last moved */
    /* Of the last look, and since. */
    uint64_t looked_ms;
    uint64_t looked_bytes; /* completed_bytes */
    uint64_t taken_bytes;  /* conn_taken_bytes */
    uint64_t ahead_ms;     /* when the oldest slow call with a reply was sent; UINT64_MAX = none */
    bool has_report;       /* the server has reported the progress of a call */
};

/* For each new connection, which has no calls yet. */
void flow_init(struct flow *flow);
/* True if one more bulk call may be sent. */
bool flow_has_room(const struct flow *flow);
/* The call's frame has been queued on the connection. */
void flow_on_sent(struct rpc_peer *peer, struct call_slot *slot);
/* The server has answered the call, with success or not. */
void flow_on_reply(struct flow *flow, const struct call_slot *slot, bool is_success);
/* The server has reported that the call makes progress. */
void flow_on_report(struct flow *flow, struct call_slot *slot);
/* Call it several times a second while the connection is up and has calls. */
void flow_look(struct rpc_peer *peer, uint64_t now_ms);

#endif

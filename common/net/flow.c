/* The window of a connection's bulk calls, and the progress of its slow calls (flow.h).
 *
 * A *slot* is one call. A *bulk* call moves much data (`bulk_bytes` is not 0), and a *slow* call
 * has waited for SLOW_MS. The *window* limits `flying_bytes`, the sum over the bulk calls that
 * are sent and unanswered. A *look* is one run of flow_look. It compares the counters with those
 * of the last look (`looked_ms`, `looked_bytes`, `taken_bytes`), to see what has moved since. */
#include "common/net/flow.h"

#include "common/base/clamp.h"
#include "common/net/rpc_client_internal.h"
#include "common/base/banned.h"

enum {
    HORIZON_MS = 1000,    /* covers the round trip and a flush, and is far below all time limits */
    WINDOW_MIN = 1 << 20, /* one request of the largest usual size */
    WINDOW_FIRST = 2 << 20, /* a fast link triples it with each round trip */
    WINDOW_MAX = 256 << 20, /* a server admits no more (RPC_REQUEST_BYTES) */
    QUIET_MS = 200,         /* the least time without movement that opens the window */
    SLOW_MS = 500,          /* no call on a fast link waits so long for its bytes */
    OVERTAKE_MS = 2000,     /* a server's workers reorder replies, but not by more than this */
    LONGEST_MS = 600000,    /* P6: after so long in flight a call makes no more progress */
};

/* ---- the window ---- */

void flow_init(struct flow *flow)
{
    *flow = (struct flow){
        .window_bytes = WINDOW_FIRST, .took_ms = HORIZON_MS / 2, .ahead_ms = UINT64_MAX};
}

bool flow_has_room(const struct flow *flow)
{
    return flow->flying_bytes < flow->window_bytes;
}

static void set_window(struct flow *flow, uint64_t bytes)
{
    flow->window_bytes = clamp_u64(bytes, WINDOW_MIN, WINDOW_MAX);
}

void flow_on_sent(struct rpc_peer *peer, struct call_slot *slot)
{
    struct flow *flow = &peer->flow;
    slot->sent_ms = loop_now_ms();
    slot->end_bytes = conn_total_bytes(peer->conn);
    slot->completed_bytes = flow->completed_bytes;
    if (flow->flying_bytes == 0)
        flow->moved_ms = slot->sent_ms;
    flow->flying_bytes += slot->bulk_bytes;
}

/* Adapts the window after a bulk call has succeeded. `fits` is what the connection completes in
 * HORIZON_MS, at the rate that it had while this call was in flight. For example, 4 MiB in 2 s
 * give a window of 2 MiB. The window grows by at most twice the size of the call. A quick call
 * may have been alone on the link, so it never narrows the window. */
static void measure(struct flow *flow, const struct call_slot *slot, uint64_t now_ms)
{
    flow->completed_bytes += slot->bulk_bytes;
    flow->moved_ms = now_ms;
    flow->took_ms = now_ms - slot->sent_ms + 1;
    uint64_t fits = (flow->completed_bytes - slot->completed_bytes) * HORIZON_MS / flow->took_ms;
    uint64_t most = flow->window_bytes + 2 * (uint64_t)slot->bulk_bytes;
    if (flow->took_ms > HORIZON_MS || fits > flow->window_bytes)
        set_window(flow, fits < most ? fits : most);
}

/* ---- progress ---- */

/* Notes that the reply to this call is arriving. `ahead_ms` is the earliest time at which a slow
 * call with such a reply was sent, since the last look; UINT64_MAX means none. The replies to
 * other calls may be queued behind that reply. */
static void note_arrival(struct flow *flow, const struct call_slot *slot, uint64_t now_ms)
{
    if (now_ms >= slot->sent_ms + SLOW_MS && slot->sent_ms < flow->ahead_ms)
        flow->ahead_ms = slot->sent_ms;
}

void flow_on_reply(struct flow *flow, const struct call_slot *slot, bool is_success)
{
    uint64_t now_ms = loop_now_ms();
    note_arrival(flow, slot, now_ms);
    if (is_success && slot->bulk_bytes > 0)
        measure(flow, slot, now_ms);
}

/* Notes a reply that is incomplete, but has received more bytes since the last look. */
static void note_partial_reply(struct rpc_peer *peer, uint64_t now_ms)
{
    struct flow *flow = &peer->flow;
    uint64_t id, began_ms;
    if (conn_heard_ms(peer->conn) < flow->looked_ms ||
        !conn_is_receiving(peer->conn, &id, &began_ms))
        return;
    const struct call_slot *slot = calls_find_sent(peer, id);
    flow->moved_ms = now_ms;
    if (slot)
        note_arrival(flow, slot, now_ms);
    else if (began_ms < flow->looked_ms) /* its call was cancelled: all wait behind it */
        flow->ahead_ms = 0;
}

/* Tells the caller of a slow call that it makes progress, and gives a patient call its whole
 * time again. */
static void note_progress(struct call_slot *slot, uint64_t now_ms)
{
    if (now_ms < slot->called_ms + SLOW_MS)
        return;
    if (slot->patience_ms != 0)
        slot->deadline_ms = now_ms + slot->patience_ms;
    if (slot->progress)
        slot->progress(slot->arg);
}

void flow_on_report(struct flow *flow, struct call_slot *slot)
{
    uint64_t now_ms = loop_now_ms();
    if (now_ms >= slot->sent_ms + LONGEST_MS)
        return;
    flow->has_report = true;
    if (slot->bulk_bytes > 0)
        flow->moved_ms = now_ms;
    note_progress(slot, now_ms);
}

void flow_look(struct rpc_peer *peer, uint64_t now_ms)
{
    struct flow *flow = &peer->flow;
    uint64_t taken_bytes = conn_taken_bytes(peer->conn);
    note_partial_reply(peer, now_ms);
    /* The held calls make progress whenever the calls in flight do. */
    bool has_moved = flow->has_report || flow->ahead_ms != UINT64_MAX ||
                     flow->completed_bytes > flow->looked_bytes;
    for (uint32_t i = peer->sent.first; i != NO_SLOT; i = peer->slots[i].next) {
        struct call_slot *slot = &peer->slots[i];
        /* Bytes count from the start of the connection: the request ends at `end_bytes`, and the
         * peer has acknowledged `taken_bytes`. The request is leaving if it was not fully
         * acknowledged at the last look, and the peer has taken more bytes since. */
        bool is_leaving = taken_bytes > flow->taken_bytes && slot->end_bytes > flow->taken_bytes;
        bool is_behind = flow->ahead_ms < slot->sent_ms + OVERTAKE_MS;
        if (is_leaving && slot->end_bytes > taken_bytes && slot->bulk_bytes > 0)
            flow->moved_ms = now_ms;
        bool is_slow = now_ms >= slot->sent_ms + SLOW_MS;
        has_moved = has_moved || (is_leaving && is_slow);
        if (((is_leaving && is_slow) || is_behind) && now_ms < slot->sent_ms + LONGEST_MS)
            note_progress(slot, now_ms);
    }
    if (has_moved)
        for (uint32_t i = peer->held.first; i != NO_SLOT; i = peer->slots[i].next)
            note_progress(&peer->slots[i], now_ms);
    /* No bulk call has moved for a while, so the calls in flight wait for the server, and not
     * for the link. Open the window for the held calls. */
    if (peer->held.count > 0 && now_ms >= flow->moved_ms + QUIET_MS + 2 * flow->took_ms) {
        set_window(flow, 2 * flow->flying_bytes);
        loop_defer_schedule(&peer->release);
    }
    flow->looked_ms = now_ms;
    flow->looked_bytes = flow->completed_bytes;
    flow->taken_bytes = taken_bytes;
    flow->ahead_ms = UINT64_MAX;
    flow->has_report = false;
}

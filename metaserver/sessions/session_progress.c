/* Tells a client how far its session has come, so that it notices if its virtual machine was
 * reverted or cloned, and would use sequence numbers twice (L76). The reply has the sequence
 * number and the CRC of the session's newest change, the highest log index that the client has
 * reported, and the bytes that it has written.
 *
 * The client judges, because only it knows what it has sent since it asked. So a late or
 * repeated message cannot end a sound session.
 *
 * A clone that has missed nothing passes the check, and its original still runs. So a check closes
 * the session's previous connection. Then only one of the two can send changes, and the other one
 * must check again, and finds them. */
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

/* Remembers the newest change that this leader has received from the session, applied or not. */
void sessions_note_change(struct metaserver *m, const struct rpc_request *request)
{
    struct wire_in in = wire_in_of(request->body);
    struct wire_caller caller;
    if (!fs_has_caller(request->code) || !get_caller(&in, &caller))
        return;
    struct session_state *s = session_find(m, caller.session);
    if (!s || caller.sequence <= s->top_sequence || !sessions_may_use(m, request))
        return;
    s->top_sequence = caller.sequence;
    s->top_crc = msg_change_crc(request->body);
}

/* A sound client has already left that connection. */
static void close_previous_connection(struct metaserver *m, struct session_state *s,
                                      uint64_t connection)
{
    uint64_t previous = s->checked_connection != 0 ? s->checked_connection : s->connection;
    if (previous != 0 && previous != connection)
        rpc_server_disconnect(m->server, previous);
    s->checked_connection = connection;
}

/* Replies with the newer of the last applied change and the last received one. Runs only when
 * this node is sure to lead, because a deposed leader may not know the newest changes. */
static void on_progress_sure(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_session_progress ask;
    struct msg_session_progress_r r;
    int status = decode_session_progress(take_request->body, &ask);
    struct session_state *s = status == 0 ? session_find(m, ask.session) : NULL;
    if (status == 0 && (!s || fs_session_progress(meta_view(m), s->id, &r) != 0))
        status = -ERR_NO_SESSION;
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    close_previous_connection(m, s, take_request->remote->connection);
    if (s->top_sequence >= r.sequence) {
        r.sequence = s->top_sequence;
        r.crc = s->top_crc;
    }
    r.index_seen = s->index_seen;
    r.write_bytes = s->figures.load.write_bytes;
    rpc_answer(take_request, MESSAGE_OF(session_progress_r, &r));
}

void sessions_on_progress(struct metaserver *m, struct rpc_request *take_request)
{
    /* The request counts as a sign of life, because the client's keep-alive waits behind it. */
    if (take_request->body.size >= sizeof(uint64_t))
        session_note_alive(m, load_u64(take_request->body.data));
    if (raft_driver_may_read(m->driver))
        on_progress_sure(m, take_request);
    else
        meta_await_sure(m, take_request, on_progress_sure);
}

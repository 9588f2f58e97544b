/* The state machine of one metadata operation. Pure: the driver (client/core/meta_call.c) reports
 * events and carries out the returned duties.
 *
 * rpc_leader finds the leader, and resends the same bytes after a lost connection. This layer
 * handles a missing or lost session, a busy leader, and the deadline.
 *
 *   NEW -> STALLED   there is no session; the operation waits for one
 *       -> SENT      rpc_leader has the request
 *   SENT -> PAUSED   the leader is busy; after a pause the same sequence is sent again
 *        -> STALLED  the session is lost and the request did not run; it moves to the next session
 *   any -> DONE
 *
 * A change ends with -ERR_IO if its session is lost and it may have run. The metaservers no longer
 * have its reply (R22, R23). */
#ifndef CAIRN_CLIENT_PURE_OP_H
#define CAIRN_CLIENT_PURE_OP_H

#include <stdint.h>

enum op_state { OP_NEW, OP_STALLED, OP_SENT, OP_PAUSED, OP_DONE };

enum op_event_kind {
    OP_EV_START,
    OP_EV_REPLY, /* from rpc_leader */
    OP_EV_TIMER, /* wake_at_ms has come */
    OP_EV_SESSION_UP,
    OP_EV_CANCEL, /* ends the operation with `status` */
};

struct op_event {
    enum op_event_kind kind;
    uint64_t now_ms;
    bool session_up; /* the client has a session now */
    int status;      /* for REPLY and CANCEL */
    bool is_remote;  /* the status comes from the server */
    bool sent_once;  /* the request was sent once, on one connection to one leader */
};

enum op_todo {
    OP_SEND = 1u << 0,      /* send in the current session; within a session the sequence stays */
    OP_WAIT = 1u << 1,      /* deliver OP_EV_TIMER at wake_at_ms */
    OP_TELL_LOST = 1u << 2, /* report that the request's session is lost */
    OP_FINISH = 1u << 3,    /* finish with op->status */
};

struct client_op {
    enum op_state state;
    bool is_change;
    unsigned sends;
    unsigned pause_ms;
    uint64_t deadline_ms, wake_at_ms;
    int status;             /* of the last reply; in OP_DONE the result */
    uint64_t held_until_ms; /* it waits for credit of other clients until then; or 0 */
};

void op_init(struct client_op *op, bool is_change, uint64_t deadline_ms);
/* Handles one event, and returns a set of enum op_todo. Must not be called in OP_DONE. */
unsigned op_step(struct client_op *op, const struct op_event *ev);

#endif

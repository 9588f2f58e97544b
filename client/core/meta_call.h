/* One metadata rpc: drives op.c over rpc_leader, with sequence numbers, sessions and limits.
 *
 * A caller embeds struct meta_call, fills `body` with the encoded request and starts it; `fn` runs
 * once, never from inside meta_call_start. Requests whose first field is a wire_caller get session,
 * sequence and lowest_unanswered written into the encoded body at every send. */
#ifndef CAIRN_CLIENT_CORE_META_CALL_H
#define CAIRN_CLIENT_CORE_META_CALL_H

#include "client/core/state.h"
#include "client/pure/op.h"
#include "common/base/bytes.h"

struct meta_call;
/* reply is NULL when none was received. The call may be freed in here. */
typedef void meta_call_fn(struct meta_call *call, int status, struct rpc_reply *reply);

struct meta_call {
    struct list node;
    struct client *c;
    enum meta_call_kind kind;
    uint16_t code;
    uint64_t deadline_ms; /* of what it is a part of; 0 = it is a call of its own */
    struct bytes body;    /* released when the call ends */
    struct op op;
    struct loop_timer timer;
    uint64_t session, sequence; /* of the last send */
    uint64_t asked_in;          /* the session when it was started; 0 = there was none */
    uint64_t rpc_id;            /* 0 = none under way */
    uint64_t leader_changes;    /* of the session struct, when it was sent */
    bool leader_known;          /* when it was sent */
    bool started;
    uint64_t after; /* it waits until so many queued changes are answered; UINT64_MAX: some of them
                       are lost, and it ends */
    meta_call_fn *fn;
};

/* body must be filled. Over the maximum of its kind it waits in the order of the starts, and also
 * behind queued changes that it must not overtake (queue.h); the deadline counts from now on. */
void meta_call_start(struct meta_call *call, struct client *c, enum meta_call_kind kind,
                     uint16_t code, meta_call_fn *fn);
/* It ends with -ERR_CANCELLED, from inside this function. */
void meta_call_cancel(struct meta_call *call);

void meta_calls_init(struct client *c);
/* Queued changes are answered: what waited for them begins. */
void meta_calls_go_on(struct client *c);
/* Some are lost: changes that waited for them may be built on them, and end with -ERR_IO. */
void meta_calls_stop_behind(struct client *c);
void meta_calls_session_up(struct client *c);
/* False when their callbacks have started others. */
bool meta_calls_cancel_all(struct client *c);

/* A copy of the caller that outlives the call; caller_release frees its groups. */
struct client_caller caller_keep(const struct client_caller *who);
void caller_release(struct client_caller *kept);

#endif

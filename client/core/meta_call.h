/* One metadata rpc: drives client/pure/op.c over rpc_leader, with sequence numbers, sessions and
 * limits.
 *
 * A caller embeds struct meta_call, fills `body` with the encoded request and starts it. `fn` runs
 * once, never from inside meta_call_start. If the request's first field is a wire_caller, each send
 * writes session, sequence and lowest_unanswered into the encoded body. */
#ifndef CAIRN_CLIENT_CORE_META_CALL_H
#define CAIRN_CLIENT_CORE_META_CALL_H

#include "client/core/state.h"
#include "client/pure/op.h"
#include "common/base/bytes.h"

struct meta_call;
struct queued;
/* reply is NULL when none was received. The call may be freed in here. */
typedef void meta_call_fn(struct meta_call *call, int status, struct rpc_reply *reply);

struct meta_call {
    struct list node;
    struct client *c;
    enum meta_call_kind kind;
    uint16_t code;
    uint64_t deadline_ms; /* of the enclosing call; 0 = the call has its own */
    struct bytes body;    /* released when the call ends */
    struct client_op op;
    struct loop_timer timer;
    uint64_t session, sequence; /* of the last send */
    uint64_t asked_in;          /* the session when it was started; 0 = there was none */
    uint64_t lock_losses;       /* of the client, when the operation began; the caller sets it */
    uint64_t rpc_id;            /* 0 = none under way */
    bool started;
    bool ends_with_session; /* the caller sets it; a commit or a batch always does */
    bool stands_alone;      /* the caller sets it: the loss of earlier changes does not fail it */
    bool is_by_handle;      /* the caller sets it: a user may have chosen the inode's number */
    /* The caller sets it: a place in the queue that cannot be filled before this call has ended.
     * The call waits only for the entries before it, so its reply may lack later changes. Or NULL.
     */
    const struct queued *passed_place;
    uint64_t began_us;
    /* The call waits until this many queued changes have a reply. UINT64_MAX = some of them are
     * lost, and the call fails. */
    uint64_t after;
    meta_call_fn *fn;
};

/* body must be filled. Over the maximum of its kind it waits in the order of the starts, and also
 * behind queued changes that it must not overtake (queue.h); the deadline counts from now on. */
void meta_call_start(struct meta_call *call, struct client *c, enum meta_call_kind kind,
                     uint16_t code, meta_call_fn *fn);
/* It ends with -ERR_CANCELLED, from inside this function. */
void meta_call_cancel(struct meta_call *call);

void meta_calls_init(struct client *c);
/* Starts the calls that waited for queued changes which now have a reply. */
void meta_calls_resume(struct client *c);
/* Queued changes are lost. Fails the changes that waited for them with -ERR_IO, because they may
 * depend on them. */
void meta_calls_stop_behind(struct client *c);
void meta_calls_session_up(struct client *c);
/* The lowest sequence of this session whose reply is awaited, or else the next one. */
uint64_t meta_calls_lowest_unanswered(const struct client *c);
/* False when their callbacks have started others. */
bool meta_calls_cancel_all(struct client *c);

/* A copy of the caller that outlives the call; caller_release frees its groups. */
struct client_caller caller_keep(const struct client_caller *who);
void caller_release(struct client_caller *kept);

#endif

/* Changes whose callers have their answer, on their way to the leader: in their order, many in one
 * message, one message at a time (docs/internals/coherence.md). All other changes wait until those
 * before them are answered (meta_call.c). */
#ifndef CAIRN_CLIENT_CORE_QUEUE_H
#define CAIRN_CLIENT_CORE_QUEUE_H

#include "client/core/state.h"
#include "common/base/bytes.h"

enum { QUEUE_MAX = 4096 }; /* when it is full, nothing is answered early */

struct queued;
/* `index`: the entry of the log with this change, if status is 0. */
typedef void queued_fn(void *arg, int status, uint64_t index);

void queue_init(struct client *c);
/* The client is closing. */
void queue_release(struct client *c);
static inline bool queue_has_room(const struct client *c)
{
    return c->queue.added - c->queue.answered < QUEUE_MAX;
}

/* True if the mount may acknowledge a change before the leader has it. */
bool queue_may_add(const struct client *c);
/* The body's wire_caller has neither session nor numbers. When the change is lost, who syncs these
 * files hears of it (file_lost); 0 = none. */
void queue_add(struct client *c, uint16_t code, struct bytes *take_body, uint64_t file,
               uint64_t replaced);
/* A place for a change that is not known yet: what is added later waits for it. *ret_place is NULL
 * again when it is filled, left, or gone with the session. */
void queue_place(struct client *c, struct queued **ret_place);
/* `time_ns`: when it happened, as programs were told. `done` runs when the leader has answered, or
 * with an error when the session is lost. */
void queue_fill(struct client *c, struct queued *place, uint16_t code, int64_t time_ns,
                struct bytes *take_body, queued_fn *done, void *arg);
void queue_leave(struct client *c, struct queued *place);

/* Somebody waits for what is in it now. Else changes gather for some ms before they are sent. */
void queue_hurry(struct client *c);
/* `done` runs when all that is in it now is answered; at once when it is empty. 0 = no deadline:
 * the changes themselves have none. */
void queue_wait(struct client *c, uint64_t deadline_ms, client_done_fn *done, void *arg);
/* Something that was answered with success cannot be done. Changes that wait for what is in the
 * queue may be built on it: they end with -ERR_IO. */
void queue_lost(struct client *c);
/* For what was answered with success: L20. */
uint64_t queue_deadline(void);
/* The session has ended: nothing of it can be told any more. */
void queue_abandon(struct client *c, int status);

#endif

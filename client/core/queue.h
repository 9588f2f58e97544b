/* The queue of metadata write-behind: acknowledged changes that the leader does not have yet. They
 * leave in order, many in one message, one message at a time (docs/internals/coherence.md). Every
 * other change waits for the replies to those before it (meta_call.c). */
#ifndef CAIRN_CLIENT_CORE_QUEUE_H
#define CAIRN_CLIENT_CORE_QUEUE_H

#include "client/core/kept.h"
#include "client/core/state.h"
#include "common/base/bytes.h"

enum { QUEUE_MAX = 4096 }; /* write-behind pauses while the queue is full */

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
/* Queues a change. The body's wire_caller has neither session nor numbers. If the change is lost,
 * an fsync of these inodes reports it. */
void queue_add(struct client *c, uint16_t code, struct bytes *take_body, struct kept_queued inodes);
/* A place for a change that is not known yet: what is added later waits for it. *ret_place is NULL
 * again when it is filled, left, or gone with the session. */
void queue_place(struct client *c, struct queued **ret_place);
/* Fills a place. `time_ns` is the time of the change, as programs have seen it. `done` runs at the
 * leader's reply, or with an error if the session is lost. */
void queue_fill(struct client *c, struct queued *place, uint16_t code, int64_t time_ns,
                struct bytes *take_body, queued_fn *done, void *arg);
/* If the place is needed, the change that needs it is taken back, and counts as lost. */
void queue_leave(struct client *c, struct queued *place);
/* Rewrites the body of a queued change into one that does no harm, and that leaves the later
 * changes valid. Returns the new code. */
typedef uint16_t queue_take_back_fn(struct client *c, struct bytes *body);
/* The change that was added last must not take effect unless the place is filled. The place no
 * longer expires. */
void queue_need(struct client *c, struct queued *place, queue_take_back_fn *take_back);
bool queue_is_needed(const struct queued *place); /* false for NULL */
/* The number of entries that were added before it. */
uint64_t queue_position(const struct queued *place);
/* True if the queue has waited long for a place: its chunkservers may be down. */
bool queue_is_slow(const struct client *c);

/* Calls `each` for the inodes that the unanswered changes name. */
void queue_each_inode(const struct client *c, bool (*each)(void *arg, uint64_t *inode), void *arg);

/* Sends the queued changes without delay, because a caller waits. Otherwise they gather for some
 * ms. */
void queue_hurry(struct client *c);
/* `done` runs when all changes queued so far have a reply; at once if the queue is empty. Deadline
 * 0 = none: the changes themselves have none. */
void queue_wait(struct client *c, uint64_t deadline_ms, client_done_fn *done, void *arg);
/* Records the loss of an acknowledged change. Changes that wait for the queue may depend on it, so
 * they end with -ERR_IO. */
void queue_lost(struct client *c);
/* The next fsync of this directory reports a loss. Does nothing for inode 0. */
void queue_directory_lost(struct client *c, uint64_t inode);
/* The deadline for acknowledged changes: practically never (L20). */
uint64_t queue_deadline(void);
/* Drops all queued changes, because the session has ended. */
void queue_abandon(struct client *c, int status);

#endif

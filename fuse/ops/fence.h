/* The fence around processes that have lost a lock (L38; docs/internals/coherence.md, "Lost
 * locks").
 *
 * While the client has no lost lock, every request passes at once. Otherwise a request that could
 * do harm waits until a worker has looked up its process (holder.h), and a holder is refused.
 *
 * A request may have passed before the loss, and still wait in the client. The client then ends it
 * with -ERR_ASK_AGAIN (L39). So the fence keeps each request until its reply, and treats such a one
 * like a new one. On the loop. */
#ifndef CAIRN_FUSE_OPS_FENCE_H
#define CAIRN_FUSE_OPS_FENCE_H

#include <sys/uio.h>

#include "fuse/ops/state.h"

/* Gets a request that lies in `block`, never from inside another request. A WRITE may take a
 * reference to the block. */
typedef void fence_fn(struct mount *m, struct buf *block, const uint8_t *request, size_t size);

/* `process` carries out a request that has waited. `fail` refuses one whose process has lost a
 * lock. */
struct fence *fence_create(struct mount *m, fence_fn *process, fence_fn *fail);
/* Call it when the connection to the kernel has ended. Waits for the worker. */
void fence_destroy(struct fence *f);

/* False if the fence has taken a copy of the request. It refuses or processes it later. */
bool fence_lets_pass(struct fence *f, const uint8_t *request, size_t size);
/* The write-back of a mapped page names no process, only a descriptor. True if the thread that
 * opened it has lost a lock, or is the main thread of a process that has. */
bool fence_refuses_write_back(const struct fence *f, const struct client_handle *h);
/* Keeps a request that has no reply yet. `block` contains it and no longer changes, so that a
 * reference is enough; NULL = the fence makes a copy. */
void fence_keep(struct fence *f, struct buf *block, const uint8_t *request, size_t size);
/* Call it with each reply. True if the request begins again, and the kernel must not get this
 * reply. */
bool fence_takes_reply(struct fence *f, const struct iovec *reply);

/* True if no request is without a reply, but waits for locks and the REPLACE_IOCTL. A successor can
 * run these again. */
bool fence_is_at_rest(const struct fence *f);
/* Writes them to the ledger. */
void fence_hand_over(const struct fence *f);

#endif

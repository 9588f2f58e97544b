/* The lock filter refuses requests of processes that have lost a lock (L38;
 * docs/internals/coherence.md, "Lost locks").
 *
 * While the client has no lost lock, every request passes at once. Otherwise a request that could
 * do harm waits until a worker has looked up its process (holder.h), and a holder is refused.
 *
 * A request may have passed before the loss, and still wait in the client. The client then ends it
 * with -ERR_ASK_AGAIN (L39). So the lock filter keeps each request until its reply, and treats such
 * a one like a new one. On the loop. */
#ifndef CAIRN_FUSE_OPS_LOCK_FILTER_H
#define CAIRN_FUSE_OPS_LOCK_FILTER_H

#include "fuse/ops/state.h"

/* Gets a request that lies in `block`, never from inside another request. A WRITE may take a
 * reference to the block. */
typedef void lock_filter_fn(struct mount *m, struct buf *block, const uint8_t *request,
                            size_t size);

/* `process` carries out a request that has waited. `fail` refuses one whose process has lost a
 * lock. */
struct lock_filter *lock_filter_create(struct mount *m, lock_filter_fn *process,
                                       lock_filter_fn *fail);
/* The mount has ended. The client, which may still write its files, gets its last answers. */
void lock_filter_stop(struct lock_filter *f);
/* Call it when the connection to the kernel has ended. Waits for the worker. */
void lock_filter_destroy(struct lock_filter *f);

/* False if the lock filter has taken a copy of the request. It refuses or processes it later. */
bool lock_filter_lets_pass(struct lock_filter *f, const uint8_t *request, size_t size);
/* The write-back of a mapped page names no process, only a descriptor. True if the thread that
 * opened it has lost a lock, or is the main thread of a process that has. */
bool lock_filter_refuses_write_back(const struct lock_filter *f, const struct client_handle *h);
/* Keeps a request that has no reply yet. `block` contains it and no longer changes, so that a
 * reference is enough; NULL = the lock filter makes a copy. */
void lock_filter_keep(struct lock_filter *f, struct buf *block, const uint8_t *request,
                      size_t size);
/* Call it for each reply, with its errno value or 0. True if the request begins again, and the
 * kernel must not get this reply. */
bool lock_filter_takes_reply(struct lock_filter *f, uint64_t unique, int error);

/* True if no request is without a reply, but waits for locks and the REPLACE_IOCTL. A successor can
 * run these again. */
bool lock_filter_is_at_rest(const struct lock_filter *f);
/* Writes them to the ledger. */
void lock_filter_hand_over(const struct lock_filter *f);

#endif

/* Sends replies from a worker thread, because the kernel may block them (L71).
 *
 * The reply to an asynchronous direct read marks the program's buffer as dirty, and locks its pages
 * for that. The buffer may be a mapped file of this mount. An invalidation keeps such a page locked
 * until its write-back has a reply, so the loop must not wait for the lock. On the loop. */
#ifndef CAIRN_FUSE_KERNEL_SIDE_REPLIES_H
#define CAIRN_FUSE_KERNEL_SIDE_REPLIES_H

#include <sys/uio.h>

#include "common/net/loop.h"

struct side_replies;

/* Called on the loop when the kernel has taken a reply, or has refused it. */
typedef void side_reply_sent_fn(void *arg, void *tag);

/* `device` is borrowed. The thread starts with the first reply. */
struct side_replies *side_replies_create(struct loop *loop, int device, side_reply_sent_fn *sent,
                                         void *arg);
/* Waits until all replies are sent. */
void side_replies_destroy(struct side_replies *take_replies);

/* Copies the message, and sends it soon. `tag` is passed to the callback. */
void side_replies_send(struct side_replies *s, const struct iovec *message, int count, void *tag);
bool side_replies_are_pending(const struct side_replies *s);

#endif

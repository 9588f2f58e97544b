/* Workers copy the replies to large reads into the kernel (common/net/bulk.h).
 *
 * The client takes a read for answered when its callback returns. So the kernel must get such a
 * reply before all that the mount says later (L79): whoever sends another reply or an invalidation
 * first calls bulk_replies_await. Only the replies to full reads may overtake each other. That is
 * harmless, because each only fills pages that the kernel has set aside for it. A short reply would
 * also change the kernel's size of the file. An invalidation of attributes only need not wait,
 * because a full reply changes no attribute that it drops. On the loop. */
#ifndef CAIRN_FUSE_KERNEL_BULK_REPLIES_H
#define CAIRN_FUSE_KERNEL_BULK_REPLIES_H

#include <sys/uio.h>

#include "client/api/client.h"
#include "fuse/kernel/side_replies.h"

struct bulk_replies {
    struct loop *loop;
    struct client *client;
    int device; /* borrowed */
    side_reply_sent_fn *sent;
    void *arg;
    struct list running;
};

/* The caller has set all fields but `running`. */
void bulk_replies_init(struct bulk_replies *b);
/* Sends all replies, and runs their callbacks. */
void bulk_replies_release(struct bulk_replies *b);

/* Call it inside the client_read_fn whose pieces follow the header in `message`. True if a worker
 * will send it; `tag` is then passed to the callback. False: the caller must send it. */
bool bulk_replies_take(struct bulk_replies *b, const struct iovec *message, int count, void *tag);
/* When it returns, the kernel has all replies that were taken on this loop. */
void bulk_replies_await(struct loop *loop);

#endif

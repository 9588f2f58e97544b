/* Sends the replies to large reads from workers, without a copy of their bytes. */
#include "fuse/kernel/bulk_replies.h"

#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>

#include "client/api/page_cache.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/bulk.h"

#include "common/base/banned.h"

struct bulk_reply {
    struct bulk_job job;
    struct list node; /* bulk_replies.running; for the loop, like the next two */
    struct bulk_replies *replies;
    void *tag;
    int device, count;
    struct fuse_out_header header;
    struct iovec message[1 + CLIENT_READ_PIECES_MAX];
    struct buf *bufs[CLIENT_READ_PIECES_MAX]; /* references that keep the pieces valid */
    unsigned buf_count;
};

/* It fails only if the request or the connection is gone. */
static void run(struct bulk_job *job)
{
    const struct bulk_reply *reply = CONTAINER_OF(job, struct bulk_reply, job);
    (void)!writev(reply->device, reply->message, reply->count);
}

static void on_sent(struct bulk_job *job)
{
    struct bulk_reply *reply = CONTAINER_OF(job, struct bulk_reply, job);
    list_remove(&reply->node);
    for (unsigned i = 0; i < reply->buf_count; i++)
        buf_unref(reply->bufs[i]);
    reply->replies->sent(reply->replies->arg, reply->tag);
    free(reply);
}

bool bulk_replies_take(struct bulk_replies *b, const struct iovec *message, int count, void *tag)
{
    const struct fuse_out_header *header = message[0].iov_base;
    if (!bulk_is_worth(b->loop, BULK_REPLY, header->len))
        return false;
    CHECK(count <= 1 + CLIENT_READ_PIECES_MAX && message[0].iov_len == sizeof *header);
    struct bulk_reply *reply = xmalloc(sizeof *reply);
    *reply = (struct bulk_reply){.job = {.kind = BULK_REPLY, .run = run, .done = on_sent},
                                 .replies = b,
                                 .tag = tag,
                                 .device = b->device,
                                 .count = count,
                                 .header = *header};
    reply->buf_count = client_keep_pieces(b->client, reply->bufs);
    if (reply->buf_count == 0) {
        free(reply);
        return false;
    }
    memcpy(reply->message, message, (size_t)count * sizeof *message);
    reply->message[0].iov_base = &reply->header;
    list_append(&b->running, &reply->node);
    bulk_start(b->loop, &reply->job);
    return true;
}

void bulk_replies_await(struct loop *loop)
{
    bulk_await(loop, BULK_REPLY);
}

void bulk_replies_init(struct bulk_replies *b)
{
    list_init(&b->running);
}

void bulk_replies_release(struct bulk_replies *b)
{
    bulk_replies_await(b->loop);
    LIST_EACH_OF(struct bulk_reply, reply, &b->running, node) {
        bulk_cancel(&reply->job);
        on_sent(&reply->job);
    }
}

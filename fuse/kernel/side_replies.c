/* Sends replies from a worker thread. */
#include "fuse/kernel/side_replies.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"

#include "common/base/banned.h"

struct side_replies {
    struct work_pool *pool; /* the kernel bounds its queue */
    int device;
    side_reply_sent_fn *sent;
    void *arg;
};

struct side_reply {
    struct work work;
    const struct side_replies *s;
    void *tag;
    size_t size;
    char message[];
};

struct side_replies *side_replies_create(struct loop *loop, int device, side_reply_sent_fn *sent,
                                         void *arg)
{
    struct side_replies *s = xmalloc(sizeof *s);
    *s = (struct side_replies){work_pool_create(loop, 1, UINT_MAX), device, sent, arg};
    return s;
}

void side_replies_destroy(struct side_replies *take_replies)
{
    work_pool_destroy(take_replies->pool);
    free(take_replies);
}

/* It fails only if the request or the connection is gone. */
static void run(struct work *work)
{
    const struct side_reply *reply = CONTAINER_OF(work, struct side_reply, work);
    work->status = write(reply->s->device, reply->message, reply->size) < 0 ? -ERR_IO : 0;
}

static void on_sent(struct work *work)
{
    struct side_reply *reply = CONTAINER_OF(work, struct side_reply, work);
    reply->s->sent(reply->s->arg, reply->tag);
    free(reply);
}

void side_replies_send(struct side_replies *s, const struct iovec *message, int count, void *tag)
{
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += message[i].iov_len;
    struct side_reply *reply = xmalloc(sizeof *reply + size);
    *reply = (struct side_reply){.work = {.run = run, .done = on_sent}, .s = s, .tag = tag};
    for (int i = 0; i < count; reply->size += message[i++].iov_len)
        if (message[i].iov_len > 0)
            memcpy(reply->message + reply->size, message[i].iov_base, message[i].iov_len);
    CHECK(work_submit(s->pool, &reply->work) == 0);
}

bool side_replies_are_pending(const struct side_replies *s)
{
    return work_pool_pending(s->pool) > 0;
}

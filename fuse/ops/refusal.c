/* Buffered writes that fail. */
#include "fuse/ops/refusal.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "fuse/kernel/invalidate.h"

#include "common/base/banned.h"

/* The write itself keeps its last page locked until the reply, if that page was not cached and is
 * only partly written. The invalidation then cannot end first, and need not: no program can read
 * that page. The kernel does not tell which case it is, so the reply waits this long at most. */
enum { LOCKED_MS = 100 };

struct refusal {
    struct list node; /* mount.refusals */
    struct loop_timer timer;
    fuse_req_t req; /* NULL: it has its reply */
    int status;
};

static void reply(void *arg)
{
    struct refusal *r = arg;
    loop_timer_stop(&r->timer);
    if (r->req)
        fuse_reply_err(r->req, err_errno(r->status));
    r->req = NULL;
}

static void on_invalidated(void *take_refusal)
{
    struct refusal *r = take_refusal;
    reply(r);
    list_remove(&r->node);
    free(r);
}

void refusal_start(struct mount *m, fuse_req_t req, uint64_t inode, struct deleg_range written,
                   int status)
{
    struct refusal *r = xcalloc(1, sizeof *r);
    r->req = req;
    r->status = status;
    list_append(&m->refusals, &r->node);
    loop_timer_init(&r->timer, m->loop, reply, r);
    loop_timer_start_ms(&r->timer, LOCKED_MS);
    invalidate_ranges(m->invalidations, inode, &written, 1, on_invalidated, r);
}

void refusals_end(struct mount *m)
{
    LIST_EACH(node, &m->refusals)
        on_invalidated(CONTAINER_OF(node, struct refusal, node));
}

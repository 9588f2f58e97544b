/* Lets the new chunks of a bulk copy share flushes. A worker that writes and flushes in one go
 * keeps the writes behind it out of that flush. So when many wait, the flush goes to the end of the
 * queue. The action ends only after it, and until then the core starts no other change of the
 * chunk. */
#include "chunkserver/target/private.h"
#include "common/base/banned.h"

enum { CROWD = 8 }; /* works; with fewer, a second hand-over to a worker costs more than it saves */

static void flush(struct work *work)
{
    struct store_action *a = CONTAINER_OF(work, struct store_action, work);
    uint64_t began_us = loop_now_us();
    work->status = store_sync(a->cs->store, &a->item.chunk);
    housekeeping_worked(a->cs, began_us);
}

static void on_written(struct work *work)
{
    struct store_action *a = CONTAINER_OF(work, struct store_action, work);
    work->run = flush;
    work->done = a->flushed;
    if (work->status == 0 && !a->cs->closing && work_submit(a->cs->pool, work) == 0)
        return;
    if (work->status == 0)
        work->status = -ERR_BUSY;
    work->done(work);
}

void late_flush_arrange(struct store_action *a)
{
    struct chain_work *w = &a->item;
    if (w->kind != CHAIN_WORK_STORE_WRITE || !w->sync || !w->create ||
        work_pool_pending(a->cs->pool) < CROWD)
        return;
    w->sync = false;
    a->flushed = a->work.done;
    a->work.done = on_written;
}

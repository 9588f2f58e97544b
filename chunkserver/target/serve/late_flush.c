/* Lets the new chunks of a bulk copy share flushes. A write that creates a chunk and asks for a
 * flush is normally one work. But a worker that writes and flushes in one go keeps the writes
 * behind it out of that flush. So when many works wait, such a write is split in two:
 *
 *   1. late_flush_arrange clears its `sync` flag, and saves its callback in a->flushed.
 *   2. After the write, on_written submits the same work again, as a flush at the end of the queue.
 *   3. After the flush, on_flushed calls the saved callback.
 *
 * So the write is still acknowledged only after its flush. Until then the chain starts no other
 * change of the chunk. */
#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/banned.h"

enum { CROWD = 8 }; /* works; with fewer, a second hand-over to a worker costs more than it saves */

/* With so many late flushes under way, one syncfs serves them all. A syncfs delays every other
 * flush of the disk, so a few programs that call fsync must not cause it. */
enum { SHARED_FROM = 32 };

static void flush_by(struct work *work, int (*sync)(struct store *, const struct chunk_id *))
{
    struct store_action *a = CONTAINER_OF(work, struct store_action, work);
    uint64_t began_us = loop_now_us();
    work->status = sync(a->dt->store, &a->item.chunk);
    housekeeping_worked(a->dt, began_us);
}

static void flush_alone(struct work *work)
{
    flush_by(work, store_commit);
}

static void flush_shared(struct work *work)
{
    flush_by(work, store_sync_shared);
}

static void on_flushed(struct work *work)
{
    struct store_action *a = CONTAINER_OF(work, struct store_action, work);
    CHECK(a->dt->late_flushes > 0);
    a->dt->late_flushes--;
    a->flushed(work);
}

static void on_written(struct work *work)
{
    struct store_action *a = CONTAINER_OF(work, struct store_action, work);
    work->run = a->dt->late_flushes >= SHARED_FROM ? flush_shared : flush_alone;
    work->done = on_flushed;
    if (work->status == 0 && !a->dt->closing && work_submit(a->dt->pool, work) == 0)
        return;
    if (work->status == 0)
        work->status = -ERR_BUSY;
    on_flushed(work);
}

void late_flush_arrange(struct store_action *a)
{
    struct chain_work *w = &a->item;
    if (w->kind != CHAIN_WORK_STORE_WRITE || !w->sync || !w->create ||
        work_pool_pending(a->dt->pool) < CROWD)
        return;
    w->sync = false;
    a->dt->late_flushes++;
    a->flushed = a->work.done;
    a->work.done = on_written;
}

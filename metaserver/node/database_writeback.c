/* Paces the write-back of the database, which shares its disk with the log.
 *
 * The database is never flushed while in use. Left alone, the kernel gathers gigabytes of dirty
 * pages and then queues them at once. An fsync of the log waits behind them for seconds, and every
 * change with it. So a worker writes them out early, one small piece at a time.
 *
 * The worker also locks the database in memory. A stream through the page cache evicts its pages,
 * and the loop would then read them one by one, behind that stream, and miss its heartbeats. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/locked_file.h"
#include "common/base/memory.h"
#include "common/base/log.h"
#include "common/base/write_out.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"
#include "metaserver/node/metaserver.h"

#include "common/base/banned.h"

enum {
    PIECE_BYTES = 2 << 20,  /* all that an fsync of the log finds in the disk's queue */
    PASS_MS = 2000,         /* between passes; each writes a busy page once more */
    SMALL_BYTES = 64 << 20, /* a smaller database cannot fill the queue for long */
    LOCKED_MAX = 1 << 30,   /* as LimitMEMLOCK of the service; and an eighth of the memory */
};

struct writeback {
    const struct metaserver *m; /* the worker reads only its options */
    struct work_pool *pool;
    struct work work;
    uint64_t index, bytes; /* of the database when the last pass began */
    /* The earliest time of the next pass. UINT64_MAX while a pass runs, and after an error. */
    uint64_t next_ms;
    atomic_bool is_cancelled;
    bool locks;
    int error;                 /* an errno; the worker's while a pass runs */
    struct locked_file locked; /* the worker's */
};

static void run(struct work *work)
{
    struct writeback *w = CONTAINER_OF(work, struct writeback, work);
    int fd = meta_open_database_file(w->m);
    if (fd < 0)
        return; /* a checkpoint is being installed */
    /* Lock what the file has grown by, and then write its dirty pages out. */
    while (!w->is_cancelled && locked_file_extend(&w->locked, fd, PIECE_BYTES))
        continue;
    uint64_t end = w->bytes < SMALL_BYTES ? 0 : w->bytes;
    for (uint64_t at = 0; at < end && !w->is_cancelled && w->error == 0; at += PIECE_BYTES)
        w->error = write_out(fd, at, PIECE_BYTES, true);
    if (w->error != 0) /* the kernel reports it only once, so the next start would not hear of it */
        meta_distrust_database();
    (void)close(fd);
}

static void done(struct work *work)
{
    struct writeback *w = CONTAINER_OF(work, struct writeback, work);
    w->next_ms = w->error == 0 ? loop_now_ms() + PASS_MS : UINT64_MAX;
    if (w->error != 0)
        log_error("meta.database", "why=\"%s\": cannot write %s; the next start rebuilds it",
                  strerror(w->error), w->m->database);
}

void writeback_tick(struct metaserver *m)
{
    struct writeback *w = m->writeback;
    struct fs_status now;
    fs_get_status(m->fs, &now);
    if (loop_now_ms() < w->next_ms || now.applied_index == w->index ||
        (now.store_bytes < SMALL_BYTES && !w->locks))
        return;
    w->index = now.applied_index;
    w->bytes = now.store_bytes;
    if (work_submit(w->pool, &w->work) == 0)
        w->next_ms = UINT64_MAX;
}

struct writeback *writeback_create(const struct metaserver *m)
{
    struct writeback *w = xcalloc(1, sizeof *w);
    w->m = m;
    uint64_t share = memory_limit_bytes() / 8;
    w->locked.size_max = share < LOCKED_MAX ? (size_t)share : LOCKED_MAX;
    w->locks = share > 0;
    w->pool = work_pool_create(m->loop, 1, 1);
    w->work = (struct work){.run = run, .done = done};
    return w;
}

bool writeback_destroy(struct writeback *w)
{
    if (!w)
        return true;
    w->is_cancelled = true;
    work_pool_destroy(w->pool);
    locked_file_release(&w->locked);
    bool is_good = w->error == 0;
    free(w);
    return is_good;
}

/* Makes all writes of this client durable, for an unmount or a sync of the whole mount (D61).
 *
 * 1. client_write_out flushes and commits all dirty files.
 * 2. on_written_out lists the files that may have unsynced writes (unsynced.c): those of which only
 *    a loss bit remains, the closed ones that the client remembers (`aging`), and the open ones.
 * 3. Each file gets its chunk map, if it has none, and then an fsync. FILES_MAX run at a time.
 *
 * The chunkservers flush in the background meanwhile, and such files are skipped. So even a long
 * list ends within seconds. */
#include <stdlib.h>

#include "client/core/clock.h"
#include "client/core/loss_bits.h"
#include "client/core/queue.h"
#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "client/file/flush.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { FILES_MAX = 64 }; /* under way: a quarter of CLIENT_CHANGES_MAX, so other calls get theirs */

struct sync_all {
    struct client *c;
    struct bytes inodes; /* uint64_t: the files that are left; the last one is next */
    unsigned running;
    bool is_starting;
    uint64_t deadline_ms;
    int status; /* the first error */
    client_done_fn *done;
    void *arg;
};

struct file_sync {
    struct sync_all *all;
    struct client_file *file; /* a reference */
};

/* Keeps the first error, and skips the remaining files after a timeout. The kernel and umount(8)
 * may drop the error, so the root directory also keeps a loss for its next fsync. */
static void note_status(struct sync_all *all, int status)
{
    if (status != 0 && !is_late(status))
        queue_directory_lost(all->c, ROOT_INODE);
    if (all->status == 0)
        all->status = status;
    if (is_late(status) || all->c->closing)
        all->inodes.size = 0;
}

static void start_more(struct sync_all *all);

static void on_synced(void *arg, int status)
{
    struct file_sync *sync = arg;
    struct sync_all *all = sync->all;
    struct client_file *f = sync->file;
    /* After a timeout the chunks may be synced, but the leader has not heard so, and can still cut
     * the file. The loss bit makes the next try find the file. */
    if (is_late(status) && file_map(f)->unflushed_news != 0 && !all->c->closing)
        loss_bits_set_maybe_lost(all->c, f->inode, file_map(f)->layout,
                                 all->c->data->flush_round.number);
    file_drop(f);
    free(sync);
    CHECK(all->running > 0);
    all->running--;
    note_status(all, status);
    start_more(all);
}

/* No program misses the data of a removed file after an unmount. */
static void on_map_loaded(void *arg, int status)
{
    struct file_sync *sync = arg;
    bool is_removed = status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE ||
                      (status == 0 && sync->file->attr.nlink == 0);
    if (status != 0 || is_removed)
        on_synced(sync, is_removed ? 0 : status);
    else
        file_data_flush(sync->file, FLUSH_FSYNC, sync->all->deadline_ms, on_synced, sync);
}

static void start_file(struct sync_all *all, uint64_t inode)
{
    struct file_sync *sync = xmalloc(sizeof *sync);
    *sync = (struct file_sync){.all = all, .file = file_get(all->c, inode)};
    all->running++;
    if (chunk_map_is_loaded(file_map(sync->file)) || delegs_reopen(sync->file))
        on_map_loaded(sync, 0);
    else
        file_refresh(sync->file, all->deadline_ms, on_map_loaded, sync);
}

/* A sync may end at once and call this function again. `is_starting` prevents that recursion. */
static void start_more(struct sync_all *all)
{
    if (all->is_starting)
        return;
    all->is_starting = true;
    while (all->inodes.size > 0 && all->running < FILES_MAX) {
        all->inodes.size -= sizeof(uint64_t);
        uint64_t inode = load_u64(all->inodes.data + all->inodes.size);
        if (unsynced_has(all->c, inode))
            start_file(all, inode);
    }
    all->is_starting = false;
    if (all->running > 0)
        return;
    CHECK(all->inodes.size == 0);
    all->done(all->arg, all->status);
    bytes_release(&all->inodes);
    free(all);
}

static void add_inode(void *arg, uint64_t inode)
{
    struct sync_all *all = arg;
    uint8_t number[sizeof inode];
    store_u64(number, inode);
    bytes_append(&all->inodes, number, sizeof number);
}

/* The newest files go first, because the chunkservers are about to flush the oldest anyway. */
static void on_written_out(void *arg, int status)
{
    struct sync_all *all = arg;
    struct client *c = all->c;
    loss_bits_each_maybe_lost(c, add_inode, all);
    LIST_EACH_OF(struct inode_writes, w, &c->inodes.aging, node)
        add_inode(all, w->owner->number);
    LIST_EACH_OF(struct client_file, f, &c->inodes.files, node)
        if (f->data && f->data->chunks->count > 0)
            add_inode(all, f->inode);
    all->deadline_ms = client_deadline(c);
    note_status(all, status);
    start_more(all);
}

void client_sync_all(struct client *c, client_done_fn *done, void *arg)
{
    struct sync_all *all = xmalloc(sizeof *all);
    *all = (struct sync_all){.c = c, .done = done, .arg = arg};
    client_write_out(c, true, on_written_out, all);
}

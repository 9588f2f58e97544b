/* The sync of one chunk within a flush, and what its failure means for the file. */
#include <stdlib.h>

#include "client/file/flush.h"
#include "client/file/map_load.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct chunk_sync {
    struct list node;    /* flush->syncs */
    struct flush *flush; /* NULL: cancelled during a refresh, whose callback frees it */
    bool is_refreshing;
    struct chunk_state was; /* before the sync, like the next */
    uint32_t length;
    struct chunk_io io;
};

/* The next sync is for these writes, too. */
static void put_back(const struct chunk_sync *sync)
{
    const struct client_file *f = sync->flush->f;
    struct chunk_state *state = chunk_state_get(sync->flush->fd->chunks, sync->was.index);
    chunk_state_unsynced(state, sync->io.layout, sync->io.since_epoch);
    state->is_forgotten = state->is_forgotten || unsynced_is_forgotten(f->c, f->inode, &sync->was);
}

static void sync_failed(const struct chunk_sync *sync, int status)
{
    struct flush *flush = sync->flush;
    const struct chunk_io *io = &sync->io;
    struct chunk_state *state = chunk_state_get(flush->fd->chunks, io->id.index);
    bool is_forgotten = status == -ERR_FORGOTTEN;
    bool is_growth_lost = state->is_growing && (is_forgotten ? state->grown_epoch < io->forgot_epoch
                                                             : status == -ERR_LOST_CHUNK);
    /* An ordered flush leaves the loss of older writes to the fsync that asks for them. */
    bool is_for_fsync = is_forgotten && !is_growth_lost && !is_fsync(flush->kind);
    if (!is_forgotten || is_for_fsync) /* else no other sync brings it back */
        put_back(sync);
    if (is_late(status))
        flush->late = status;
    else if (!is_for_fsync)
        file_fail(flush->f, status);
    if (is_growth_lost) {
        flush_end_file(flush->fd, growth_take_back(flush->fd, state));
        file_tell_dropped(flush->f, status);
        file_discard_pages(flush->f);
    }
}

static void sync_end(struct chunk_sync *sync, int status)
{
    struct chunk_io *io = &sync->io;
    struct flush *flush = sync->flush;
    CHECK(flush->stage >= FLUSH_SYNC && flush->sync_count > 0);
    /* A deleted chunk was truncated away, or copied to other servers and is stable there. But a
     * copy does not know what its source had lost (D42). */
    if (status == 0 || status == -ERR_STALE_HANDLE)
        status = unsynced_is_forgotten(io->c, io->inode, &sync->was) ? -ERR_FORGOTTEN : 0;
    struct chunk_state *state = chunk_state_get(flush->fd->chunks, io->id.index);
    if (status == 0 || (status == -ERR_FORGOTTEN && state->unflushed_epoch >= io->forgot_epoch))
        unflushed_synced(flush->fd, state, sync->length);
    if (status != 0)
        sync_failed(sync, status);
    list_remove(&sync->node);
    flush->sync_count--;
    free(sync);
    flush_sync_more(flush);
}

/* The servers do not know the chunk, and remember a delete only for a while. It is no loss if the
 * file has got another one in its place, or if it is sealed: only a flushed chunk is (E5). */
static void on_refreshed(void *arg, int status)
{
    struct chunk_sync *sync = arg;
    if (!sync->flush) {
        free(sync);
        return;
    }
    const struct client_file *f = sync->flush->f;
    if (status == 0) {
        struct chunk_place place = file_locate(f, (uint64_t)sync->io.id.index * CHUNK_SIZE);
        bool is_replaced = place.exists && !chunk_id_equal(&place.id, &sync->io.id);
        status = is_replaced || chunk_place_is_sealed(&place) ? -ERR_STALE_HANDLE : -ERR_LOST_CHUNK;
    }
    sync_end(sync, status);
}

static void on_synced(struct chunk_io *io, int status)
{
    struct chunk_sync *sync = CONTAINER_OF(io, struct chunk_sync, io);
    struct client_file *f = sync->flush->f;
    sync->is_refreshing = status == -ERR_LOST_CHUNK;
    if (sync->is_refreshing)
        file_refresh(f, io->deadline_ms, on_refreshed, sync);
    else
        sync_end(sync, status);
}

void flush_sync_chunk(struct flush *flush, uint32_t index)
{
    struct client_file *f = flush->f;
    struct chunk_state *state = chunk_state_get(flush->fd->chunks, index);
    struct chunk_place place = file_locate(f, (uint64_t)index * CHUNK_SIZE);
    CHECK(flush->stage >= FLUSH_SYNC && flush->fd->flushes.next == &flush->node);
    state->unsynced = false;
    if (!place.exists && unsynced_is_forgotten(f->c, f->inode, state))
        file_fail(f, -ERR_FORGOTTEN); /* the leader has cut it off */
    if (!place.exists)
        return;
    if (chunk_place_is_sealed(&place) && !unsynced_is_forgotten(f->c, f->inode, state)) { /* E5 */
        unflushed_synced(flush->fd, state,
                         chunk_map_length(file_map(f), index, place.id.generation));
        return;
    }
    struct chunk_sync *sync = xcalloc(1, sizeof *sync);
    sync->flush = flush;
    sync->was = *state;
    sync->length = chunk_map_length(file_map(f), index, place.id.generation);
    sync->io = (struct chunk_io){
        .c = f->c,
        .kind = CHUNK_IO_CHANGE,
        .change = CHANGE_SYNC,
        .outlives_session = true, /* if the file is dirty, the session's end cancels the flush */
        .inode = f->inode,
        .id = place.id,
        .layout = place.layout,
        .since_epoch = state->unsynced_layout == place.layout ? state->unsynced_epoch : UINT64_MAX,
        .deadline_ms = flush->deadline_ms,
        .done = on_synced,
    };
    list_append(&flush->syncs, &sync->node);
    flush->sync_count++;
    chunk_io_start(&sync->io);
}

void flush_cancel_syncs(struct flush *flush)
{
    while (!list_empty(&flush->syncs)) {
        struct chunk_sync *sync = CONTAINER_OF(flush->syncs.next, struct chunk_sync, node);
        chunk_io_cancel(&sync->io);
        put_back(sync);
        list_remove(&sync->node);
        flush->sync_count--;
        sync->flush = NULL;
        if (!sync->is_refreshing)
            free(sync);
    }
    CHECK(flush->sync_count == 0);
}

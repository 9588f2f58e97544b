/* The sync of one chunk within a flush (flush.c), and what its failure means for the file.
 *
 * A sync moves the chunk's `unsynced_epoch` to `syncing_epoch`, so a write that comes meanwhile
 * makes the chunk unsynced again. If the shard has had a power cut since that epoch, the writes are
 * *forgotten*: they may be lost. The outcomes are:
 * - Success, or the chunk has been deleted: nothing is left to do.
 * - The servers do not know the chunk: a new chunk map shows whether it has moved or is lost.
 * - A timeout: the chunk is unsynced again, and the flush is late.
 * - Forgotten writes: a mount sends them again (resend.c). A tool gets an error.
 * - Any other error: the file gets it, and loses the chunk's uncommitted growth. */
#include <stdlib.h>

#include "client/file/flush.h"
#include "client/file/map_load.h"
#include "client/file/resend.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct chunk_sync {
    struct list node;    /* flush->syncs */
    struct flush *flush; /* NULL: cancelled during a refresh, whose callback frees it */
    bool is_refreshing;
    uint32_t length; /* of the chunk when the sync began */
    struct chunk_io io;
};

static struct chunk_state *state_of(const struct chunk_sync *sync)
{
    return chunk_state_get(&sync->flush->fd->chunks, sync->io.id.index);
}

static void leave_flush(struct chunk_sync *sync)
{
    CHECK(sync->flush->stage >= FLUSH_SYNC && sync->flush->sync_count > 0);
    state_of(sync)->syncing_epoch = 0;
    list_remove(&sync->node);
    sync->flush->sync_count--;
}

static void sync_failed(const struct chunk_sync *sync, int status)
{
    struct flush *flush = sync->flush;
    struct chunk_state *state = state_of(sync);
    /* No later sync can bring forgotten writes back, so a reported loss is final. */
    if (status != -ERR_FORGOTTEN)
        chunk_state_unsynced(state, sync->io.since_epoch);
    if (is_late(status)) {
        flush->late = status;
        return;
    }
    file_fail(flush->f, status);
    if (state->has_grown) {
        flush_take_back(flush->fd, state);
        file_tell_dropped(flush->f, status);
    }
    file_discard_pages(flush->f);
}

static void sync_end(struct chunk_sync *sync, int status)
{
    struct flush *flush = sync->flush;
    struct client_file *f = flush->f;
    struct chunk_state *state = state_of(sync);
    /* The chunk was deleted, by a truncate or after a synced copy to other servers. */
    if (status == -ERR_STALE_HANDLE)
        status = 0;
    if (status == -ERR_FORGOTTEN && client_is_mount(f->c) && !state->is_unkept) {
        if (f->dirty) {
            resend_after_power_cut(f); /* which cancels this sync */
            return;
        }
        status = 0; /* only a reservation was unsynced */
    }
    if (status == 0) {
        chunk_state_synced(state, sync->length,
                           chunk_map_length(file_map(f), state->index, sync->io.id.generation));
        write_note_progress(flush->fd);
    } else {
        sync_failed(sync, status);
    }
    state->is_unkept = state->is_unkept && is_late(status);
    leave_flush(sync);
    free(sync);
    flush_sync_more(flush);
}

/* The servers did not know the chunk, and they remember a delete only for a while. The chunk is not
 * lost if the new map has another chunk in its place, or shows it as sealed: only a flushed chunk
 * can be sealed (E5). */
static void on_refreshed(void *arg, int status)
{
    struct chunk_sync *sync = arg;
    if (!sync->flush) {
        free(sync);
        return;
    }
    const struct client_file *f = sync->flush->f;
    sync->is_refreshing = false;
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
    if (!is_late(status) && io->since_epoch < io->forgot_epoch)
        status = -ERR_FORGOTTEN; /* that also explains a missing chunk */
    sync->is_refreshing = status == -ERR_LOST_CHUNK;
    if (sync->is_refreshing)
        file_refresh(f, io->deadline_ms, on_refreshed, sync);
    else
        sync_end(sync, status);
}

void flush_sync_chunk(struct flush *flush, uint32_t index)
{
    struct client_file *f = flush->f;
    struct chunk_state *state = chunk_state_get(&flush->fd->chunks, index);
    struct chunk_place place = file_locate(f, (uint64_t)index * CHUNK_SIZE);
    uint64_t epoch = state->unsynced_epoch;
    CHECK(flush->stage >= FLUSH_SYNC && flush->fd->flushes.next == &flush->node);
    state->unsynced_epoch = 0;
    /* A later write may have synced the chunk. A sealed one was flushed before (E5). */
    if (epoch == 0 || !place.exists || chunk_place_is_sealed(&place))
        return;
    state->syncing_epoch = epoch;
    struct chunk_sync *sync = xcalloc(1, sizeof *sync);
    sync->flush = flush;
    sync->length = chunk_map_length(file_map(f), index, place.id.generation);
    sync->io = (struct chunk_io){
        .c = f->c,
        .kind = CHUNK_IO_CHANGE,
        .change = CHANGE_SYNC,
        .outlives_session = true, /* if the file is dirty, the session's end cancels the sync */
        .inode = f->inode,
        .id = place.id,
        .layout = place.layout,
        .since_epoch = epoch,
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
        chunk_state_unsynced(state_of(sync), sync->io.since_epoch);
        leave_flush(sync);
        sync->flush = NULL;
        if (!sync->is_refreshing)
            free(sync);
    }
    CHECK(flush->sync_count == 0);
}

/* The sync of one chunk within a flush (flush.c), and what its failure means for the file.
 *
 * A sync clears the chunk's `unsynced` mark when it starts, so a write that comes meanwhile sets
 * the mark again. It names the shard's epoch at the oldest unsynced write. If the shard has had a
 * power cut since, its `forgot_epoch` is higher, and the writes are *forgotten*: they may be lost.
 * The outcomes are:
 * - Success, or the chunk has been deleted: nothing is left to do, unless the writes are forgotten.
 * - The servers do not know the chunk: a new chunk map shows whether it has moved or is lost.
 * - A timeout: the chunk is unsynced again, and the flush is late.
 * - Forgotten writes: the file gets an error, once.
 * - Any other error: the file gets it, and the chunk is unsynced again.
 *
 * If the lost writes include uncommitted growth, the file is also shortened to end before it. */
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
    struct chunk_state was; /* the chunk's state and length when the sync began */
    uint32_t length;
    struct chunk_io io;
};

/* Leaves the writes of this sync to the next one. */
static void mark_unsynced_again(const struct chunk_sync *sync)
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
    /* Of forgotten writes, a flush that is no fsync reports only lost growth. It leaves the others
     * to the next fsync. */
    bool is_left_to_fsync = is_forgotten && !is_growth_lost && !is_fsync(flush->kind);
    /* No later sync can bring forgotten writes back, so a reported loss is final. */
    if (!is_forgotten || is_left_to_fsync)
        mark_unsynced_again(sync);
    if (is_late(status))
        flush->late = status;
    else if (!is_left_to_fsync)
        file_fail(flush->f, status);
    if (is_growth_lost) {
        flush_end_file(flush->fd, growth_take_back(flush->fd, state));
        file_tell_dropped(flush->f, status);
        file_discard_pages(flush->f);
    }
    /* The lost chunk has left the file, so the next fsync has nothing to sync or to report. */
    if (status == -ERR_LOST_CHUNK && is_fsync(flush->kind) &&
        !file_locate(flush->f, (uint64_t)state->index * CHUNK_SIZE).exists)
        state->unsynced = false;
}

static void sync_end(struct chunk_sync *sync, int status)
{
    struct chunk_io *io = &sync->io;
    struct flush *flush = sync->flush;
    CHECK(flush->stage >= FLUSH_SYNC && flush->sync_count > 0);
    /* ERR_STALE_HANDLE: the chunk was deleted, by a truncate or after a synced copy to other
     * servers. That is a success. But a copy does not know what its source had lost, so the client
     * checks the epochs itself (D42). */
    if (status == 0 || status == -ERR_STALE_HANDLE)
        status = unsynced_is_forgotten(io->c, io->inode, &sync->was) ? -ERR_FORGOTTEN : 0;
    struct chunk_state *state = chunk_state_get(flush->fd->chunks, io->id.index);
    /* Growth that came after the power cut is stable now, even if older writes are lost. */
    if (status == 0 || (status == -ERR_FORGOTTEN && state->unflushed_epoch >= io->forgot_epoch))
        unflushed_synced(flush->fd, state, sync->length);
    if (status != 0)
        sync_failed(sync, status);
    list_remove(&sync->node);
    flush->sync_count--;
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
    /* A sealed chunk was flushed before, so it needs no sync. But a power cut before that must
     * still be reported (E5). */
    if (chunk_place_is_sealed(&place) && !unsynced_is_forgotten(f->c, f->inode, state)) {
        unflushed_synced(flush->fd, state,
                         chunk_map_length(file_map(f), index, place.id.generation));
        return;
    }
    struct chunk_sync *sync = xcalloc(1, sizeof *sync);
    sync->flush = flush;
    sync->was = *state;
    sync->length = chunk_map_length(file_map(f), index, place.id.generation);
    /* Epochs of different layouts cannot be compared. UINT64_MAX is never below a forgot_epoch. */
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
        mark_unsynced_again(sync);
        list_remove(&sync->node);
        flush->sync_count--;
        sync->flush = NULL;
        if (!sync->is_refreshing)
            free(sync);
    }
    CHECK(flush->sync_count == 0);
}

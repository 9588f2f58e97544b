/* Growth of chunks that is neither synced nor committed (D36).
 *
 * If such growth is committed, a power cut makes the leader cut it off again. A close accepts that
 * risk for speed. But a database or a log does not expect its file to shrink while it is open. So
 * the commit of an open file is *ordered*: flush.c first syncs the chunks that have grown, like
 * ext4's data=ordered. And growth that is known to be lost before its commit is *taken back*.
 *
 * A chunk `is_growing` from its first such write until a commit covers all its length. `grown_from`
 * is its length before that growth, and `grown_epoch` is its shard's epoch at the first write. */
#include "client/file/data.h"
#include "client/file/deleg_driver.h"

#include "common/base/banned.h"

/* More growth between two commits is a stream. Another mount would wait too long for its sync. */
enum { ORDERED_MAX = 4 << 20 };

static uint64_t start_of(const struct chunk_state *state)
{
    return (uint64_t)state->index * CHUNK_SIZE;
}

static uint32_t length_of(const struct file_data *fd, const struct chunk_state *state)
{
    return chunk_map_length(file_map(fd->f), state->index, state->generation);
}

/* A write was acknowledged without a sync. Call it before the chunk map has the new length. */
void growth_note(struct file_data *fd, struct chunk_state *state, const struct chunk_io *write)
{
    uint32_t length = length_of(fd, state);
    if (write->offset + write->length <= length)
        return;
    unflushed_begin(state, length, write->version_epoch);
    if (state->is_growing)
        return;
    state->is_growing = true;
    state->grown_from = length;
    state->grown_epoch = write->version_epoch;
}

/* The bytes by which writes and running resizes have raised the file's size, and that are not
 * committed. */
uint64_t flush_owed_bytes(const struct client_file *f)
{
    uint64_t bytes = f->growth - f->growth_told;
    if (f->data)
        LIST_EACH(node, &f->data->resizes)
            bytes += CONTAINER_OF(node, struct resize, node)->growth;
    return bytes;
}

uint64_t growth_bytes(const struct file_data *fd)
{
    uint64_t bytes = 0;
    CHUNK_STATES_EACH(state, fd->chunks)
        if (state->is_growing && length_of(fd, state) > state->grown_from)
            bytes += length_of(fd, state) - state->grown_from;
    return bytes;
}

/* True if the growth, with all buffered data, is small enough for an ordered commit. */
bool growth_is_ordered(const struct file_data *fd)
{
    return growth_bytes(fd) + fd->buffered_bytes <= ORDERED_MAX;
}

/* A commit of this file size is sent. The growth below it can no longer be taken back. */
void growth_committed(struct file_data *fd, uint64_t size)
{
    CHUNK_STATES_EACH(state, fd->chunks) {
        if (!state->is_growing)
            continue;
        if (start_of(state) + length_of(fd, state) <= size)
            state->is_growing = false;
        else if (start_of(state) + state->grown_from < size)
            state->grown_from = (uint32_t)(size - start_of(state));
    }
}

/* The chunk's servers have lost its unsynced writes. Removes the chunk if this client has created
 * it and not committed it (`made`), or else shortens it to its committed length. Returns the offset
 * at which the file must end, or UINT64_MAX if the chunk had not grown. */
uint64_t growth_take_back(struct file_data *fd, struct chunk_state *state)
{
    bool was_growing = state->is_growing;
    state->is_growing = false;
    /* A commit must still report unsynced growth that lies before the part that is taken back. */
    state->is_unflushed = state->is_unflushed && !state->made &&
                          (!was_growing || state->unflushed_from < state->grown_from);
    if (state->made || was_growing) /* the servers may still have bytes behind the new end */
        delegs_set_unclean(fd->f->c, fd->f->inode, true);
    if (state->made) {
        chunk_state_unmake(fd, state); /* the next write creates it again */
        state->unsynced = false;
        return start_of(state);
    }
    if (!was_growing)
        return UINT64_MAX;
    chunk_map_shorten(file_map(fd->f), state->index, state->grown_from);
    return start_of(state) + state->grown_from;
}

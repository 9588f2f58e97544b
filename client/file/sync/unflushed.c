/* The client's part of unflushed tails: growth that is committed before it is synced. The leader
 * cuts it off if a power cut may have taken it (docs/internals/power-cuts.md).
 *
 * So a commit must report such growth, or a power cut would leave a file whose end cannot be read.
 * And an fsync must tell the leader when it has made the growth stable, or the leader could cut
 * synced bytes (D44).
 *
 * Terms, for the state of one chunk:
 * - `unsynced`: it has had any write since its last sync, also an overwrite.
 * - `is_unflushed`: it has grown beyond the length `unflushed_from`, and neither a sync nor a
 *   commit has covered that growth. `unflushed_epoch` is the shard's epoch at the oldest such
 *   write.
 * - A shard's `forgot_epoch` is the epoch that began after its last power cut, or 0. Unsynced
 *   writes of lower epochs count as lost. `forgot_sum` is its sum over all shards, so it changes
 *   with any such loss.
 *
 * Example: a chunk has 10,000 synced bytes, and a write in epoch 7 appends 3,000. It is now
 * unflushed from 10,000. A close commits the length 13,000, and reports (10,000, epoch 7). That
 * clears `is_unflushed`, because the leader now has the tail, and sets `unflushed_news` in the
 * chunk map. A later fsync syncs the chunk, sees `unflushed_news`, and sends meta_synced. */
#include "client/core/meta_op.h"
#include "client/core/table.h"
#include "client/file/data.h"
#include "common/ring/ring.h"
#include "common/ring/shard_table.h"

#include "common/base/banned.h"

static uint32_t length_of(const struct file_data *fd, const struct chunk_state *state)
{
    return chunk_map_length(file_map(fd->f), state->index, state->generation);
}

/* ---- growth that the leader does not know ---- */

/* The chunk grows from `length` on, without a sync. Earlier unflushed growth keeps its start and
 * its epoch. */
void unflushed_begin(struct chunk_state *state, uint32_t length, uint64_t epoch)
{
    if (state->is_unflushed)
        return;
    state->is_unflushed = true;
    state->unflushed_from = length;
    state->unflushed_epoch = epoch;
}

/* The growth up to `length` is synced or reported. The chunk stays unflushed only if it is
 * longer. */
static void settle(const struct file_data *fd, struct chunk_state *state, uint32_t length)
{
    state->is_unflushed = state->is_unflushed && length_of(fd, state) > length;
    state->unflushed_from = length > state->unflushed_from ? length : state->unflushed_from;
}

/* A sync has succeeded that began when the chunk had this length. Growth beyond it stays unflushed
 * if writes that came meanwhile are unsynced, and takes their epoch. */
void unflushed_synced(const struct file_data *fd, struct chunk_state *state, uint32_t length)
{
    settle(fd, state, length);
    state->is_unflushed =
        state->is_unflushed && state->unsynced; /* else later writes had their own sync */
    state->unflushed_epoch = state->unsynced_epoch;
}

/* The leader has accepted a commit of these slots. It takes no length beyond the file's size. */
void unflushed_committed(const struct file_data *fd, const struct commit_slots *slots)
{
    for (const struct rec_chunk_slot *slot = slots->items; slot < slots->items + slots->count;
         slot++) {
        uint64_t start = (uint64_t)slot->index * CHUNK_SIZE;
        uint64_t end = offset_clamp(fd->f->attr.size, start, start + slot->length);
        settle(fd, chunk_state_get(fd->chunks, slot->index), (uint32_t)(end - start));
    }
}

/* The file is clean, so no growth is left to report. */
void unflushed_forget(const struct file_data *fd)
{
    CHUNK_STATES_EACH(state, fd->chunks)
        state->is_unflushed = false;
}

/* True if a power cut has taken uncommitted growth in this range of the file. */
bool unflushed_is_lost(const struct file_data *fd, uint64_t offset, uint64_t end)
{
    const struct client_file *f = fd->f;
    const struct shard_table *table = client_shard_table(f->c);
    if (!f->dirty || f->c->table.forgot_sum == 0)
        return false;
    CHUNK_STATES_EACH(state, fd->chunks) {
        uint64_t start = (uint64_t)state->index * CHUNK_SIZE;
        if (!state->is_unflushed || end <= start + state->unflushed_from ||
            offset >= start + length_of(fd, state))
            continue;
        uint32_t shard = ring_shard_of_chunk(f->inode, state->index, table->shard_count);
        if (state->unflushed_epoch <
            shard_table_chain(table, file_map(f)->layout, shard).forgot_epoch)
            return true;
    }
    return false;
}

/* ---- what the leader has ---- */

/* Records that the leader may have a new unflushed tail of the file. The counter skips 0, which
 * means none. An fsync resets it only if it has not changed since the syncs began (flush.c). */
void unflushed_note(struct chunk_map *map)
{
    map->unflushed_news += map->unflushed_news == UINT32_MAX ? 2 : 1;
}

/* True if the leader may have cut the file, or is about to: the file has an unflushed tail, and
 * some shard has lost writes since the chunk map was loaded. */
bool unflushed_may_be_cut(const struct client_file *f)
{
    return file_map(f)->unflushed_news != 0 && file_map(f)->forgot_sum != f->c->table.forgot_sum;
}

static void finish_synced(struct meta_op *op, int status, struct rpc_reply *reply)
{
    (void)reply;
    op->fn.done(op->arg, status);
}

/* Tells the leader that the commits up to this version of the file are stable. `generation` is that
 * of the chunk map when the syncs began: the leader refuses if it has cut the file since. */
void unflushed_tell_synced(struct client_file *f, uint64_t version, uint32_t generation,
                           uint64_t deadline_ms, client_done_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(f->c, finish_synced, arg);
    op->fn.done = done;
    op->file = file_hold(f);
    encode_meta_synced(
        &op->call.body,
        &(struct msg_meta_synced){.inode = f->inode, .version = version, .generation = generation});
    op->call.deadline_ms = deadline_ms;
    meta_op_start(op, META_CHANGE, MSG_meta_synced);
}

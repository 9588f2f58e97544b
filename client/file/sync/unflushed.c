/* The client's part in the unsynced writes of mounts of the previous release, which commit before
 * they sync. The leader keeps such growth as an *unflushed tail*, and cuts it off if a power cut
 * may have taken it (docs/internals/power-cuts.md).
 *
 * An fsync covers those writes, too. So it syncs all chunks of a file that has changed lately, and
 * then tells the leader, which could otherwise cut synced bytes (D44). */
#include "client/core/meta_op.h"
#include "client/file/data.h"

#include "common/base/banned.h"

/* The counter skips 0, which means none. An fsync resets it only if it has not changed since the
 * syncs began (flush.c). */
void unflushed_note(struct chunk_map *map)
{
    map->unflushed_news += map->unflushed_news == UINT32_MAX ? 2 : 1;
}

bool unflushed_may_exist(const struct client_file *f)
{
    return file_map(f)->may_be_unsynced || file_map(f)->unflushed_news != 0;
}

bool unflushed_may_be_cut(const struct client_file *f)
{
    return file_map(f)->unflushed_news != 0 && file_map(f)->forgot_sum != f->c->table.forgot_sum;
}

/* The epoch UINT64_MAX never counts as forgotten. */
void unflushed_cover(struct file_data *fd)
{
    struct chunk_map *map = file_map(fd->f);
    for (uint32_t i = 0; map->may_be_unsynced && i < map->count; i++)
        chunk_state_unsynced(chunk_state_get(&fd->chunks, map->slots[i].index), UINT64_MAX);
    map->may_be_unsynced = false;
}

static void finish_synced(struct meta_op *op, int status, struct rpc_reply *reply)
{
    (void)reply;
    op->fn.done(op->arg, status);
}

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

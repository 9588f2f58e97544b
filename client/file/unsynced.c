/* Remembers which chunks of closed files this client wrote and never synced, so that fsync through
 * a later open (`sync FILE`) makes them stable too, or reports that a power cut has taken them.
 * It forgets them when their servers have had the time to flush by themselves. */
#include <stdlib.h>

#include "client/core/table.h"
#include "client/file/data.h"
#include "common/ring/ring.h"
#include "common/ring/shard_table.h"

#include "common/base/banned.h"

enum {
    FILES_MAX = 65536, /* more: the oldest are forgotten, and only that background flush is left */
    GAP_MS = 3000,     /* between two keep-alives: beyond it, our shard table may be old */
};

struct unsynced_file {
    struct list node; /* data->unsynced_order, oldest first */
    uint64_t inode, until_ms;
    unsigned count;
    struct {
        uint32_t index;
        uint8_t copies;
        uint64_t epoch;
    } chunk[];
};

static void forget(struct client_data *data, struct unsynced_file *u)
{
    map_remove(&data->unsynced, u->inode);
    list_remove(&u->node);
    free(u);
}

/* D33: time alone proves no flush. The servers may have lost power, or may still be down. */
static bool has_outlived(const struct shard_table *table, const struct unsynced_file *u)
{
    for (unsigned i = 0; i < u->count && table->version != 0; i++) {
        uint32_t shard = ring_shard_of_chunk(u->inode, u->chunk[i].index, table->shard_count);
        struct chain_view chain = shard_table_chain(table, u->chunk[i].copies, shard);
        if (chain.insync_count == 0) /* its table is gone: the file was copied, and synced */
            continue;
        if (u->chunk[i].epoch < chain.forgot_epoch ||
            shard_table_target(table, chain.member[0])->state != TARGET_UP)
            return false;
    }
    return true;
}

void unsynced_heard(struct client *c)
{
    struct client_data *data = c->data;
    uint64_t now_ms = loop_now_ms();
    if (now_ms > data->heard_ms + GAP_MS)
        data->heard_since_ms = now_ms;
    data->heard_ms = now_ms;
    while (now_ms >= data->heard_since_ms + data->unsynced_ms &&
           !list_empty(&data->unsynced_order)) {
        struct unsynced_file *u =
            CONTAINER_OF(data->unsynced_order.next, struct unsynced_file, node);
        if (u->until_ms > now_ms)
            return;
        if (has_outlived(client_shard_table(c), u)) {
            forget(data, u);
            continue;
        }
        u->until_ms = now_ms + data->unsynced_ms;
        list_remove(&u->node);
        list_append(&data->unsynced_order, &u->node);
    }
}

void unsynced_keep(struct file_data *fd)
{
    struct client_data *data = fd->f->c->data;
    struct unsynced_file *u = calloc(1, sizeof *u + fd->chunks.count * sizeof u->chunk[0]);
    CHECK(u);
    MAP_EACH(e, &fd->chunks) {
        const struct chunk_state *state = e->value;
        if (!state->unsynced)
            continue;
        u->chunk[u->count].index = state->index;
        u->chunk[u->count].copies = state->unsynced_copies;
        u->chunk[u->count++].epoch = state->unsynced_epoch;
    }
    if (u->count == 0) {
        free(u);
        return;
    }
    u->inode = fd->f->inode;
    u->until_ms = loop_now_ms() + data->unsynced_ms;
    struct unsynced_file *before = map_get(&data->unsynced, u->inode);
    if (before)
        forget(data, before);
    map_put(&data->unsynced, u->inode, u);
    list_append(&data->unsynced_order, &u->node);
    if (data->unsynced.count > FILES_MAX)
        forget(data, CONTAINER_OF(data->unsynced_order.next, struct unsynced_file, node));
}

bool unsynced_known(const struct client_file *f)
{
    return f->chunks_unsynced || map_get(&f->c->data->unsynced, f->inode) != NULL;
}

/* The client cannot know which chunks another mount has written, nor in which epoch. */
void unsynced_of_others(struct file_data *fd)
{
    struct client_file *f = fd->f;
    size_t cursor = 0;
    for (struct map_entry *e; f->chunks_unsynced && (e = map_next(&f->chunks, &cursor)) != NULL;) {
        struct chunk_state *state = chunk_state_get(fd, (uint32_t)e->key);
        if (!state->unsynced)
            chunk_state_unsynced(state, f->chunks_copies, UINT64_MAX);
    }
    f->chunks_unsynced = false;
}

void unsynced_restore(struct file_data *fd)
{
    struct client_data *data = fd->f->c->data;
    struct unsynced_file *u = map_get(&data->unsynced, fd->f->inode);
    if (!u)
        return;
    for (unsigned i = 0; i < u->count; i++)
        chunk_state_unsynced(chunk_state_get(fd, u->chunk[i].index), u->chunk[i].copies,
                             u->chunk[i].epoch);
    forget(data, u);
}

void unsynced_release(struct client_data *data)
{
    while (!list_empty(&data->unsynced_order))
        forget(data, CONTAINER_OF(data->unsynced_order.next, struct unsynced_file, node));
    map_release(&data->unsynced);
}

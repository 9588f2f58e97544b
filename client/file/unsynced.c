/* Remembers which chunks of closed files this client wrote and never synced, so that fsync through
 * a later open (`sync FILE`) makes them stable too. Only for as long as a chunkserver may take to
 * flush by itself. */
#include <stdlib.h>

#include "client/file/data.h"

#include "common/base/banned.h"

enum {
    FILES_MAX = 65536, /* more: the oldest are forgotten, and only that background flush is left */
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

static void forget_old(struct client_data *data, uint64_t now_ms)
{
    while (!list_empty(&data->unsynced_order)) {
        struct unsynced_file *u =
            CONTAINER_OF(data->unsynced_order.next, struct unsynced_file, node);
        if (u->until_ms > now_ms && data->unsynced.count <= FILES_MAX)
            return;
        forget(data, u);
    }
}

void unsynced_keep(struct file_data *fd)
{
    struct client_data *data = fd->f->c->data;
    struct unsynced_file *u = calloc(1, sizeof *u + fd->chunks.count * sizeof u->chunk[0]);
    size_t cursor = 0;
    CHECK(u);
    for (struct map_entry *e; (e = map_next(&fd->chunks, &cursor)) != NULL;) {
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
    uint64_t now_ms = loop_now_ms();
    u->inode = fd->f->inode;
    u->until_ms = now_ms + CLIENT_UNSYNCED_MS;
    struct unsynced_file *before = map_get(&data->unsynced, u->inode);
    if (before)
        forget(data, before);
    map_put(&data->unsynced, u->inode, u);
    list_append(&data->unsynced_order, &u->node);
    forget_old(data, now_ms);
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

/* Sends the buffered writes of files to the chunkservers, and handles the replies.
 *
 * A *piece* is a range of written bytes in the buffer. A *window* has the pieces of one aligned MiB
 * of a file (write_buf.c). A *request* takes a run of adjacent pieces out of one window. Normally
 * only data that reaches the end of its window is sent. `push` makes a file send all its pieces:
 * for a flush, after a second without a write, or when the buffer is full.
 *
 * The bytes in flight ("flying") are limited, for one file and for the whole client. At the limit
 * no request starts. Each reply to a file makes it send more. A file that has no request in flight,
 * and so expects no reply, waits in `senders`.
 *
 * The program was usually already told that its write has succeeded. So a mount's request has no
 * deadline, and its pieces are kept after the reply, in case a power cut takes them (resend.c). A
 * request that the servers refuse permanently drops its data, and leaves an error for the next
 * close or fsync (note_failure).
 *
 * `moved_ms` is the time at which the file's writes last made progress. The deadline of a flush
 * counts from it, so that a slow link causes no timeout (B21). */
#include <stdlib.h>

#include "client/core/queue.h"
#include "client/file/resend.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* Removes the chunk from the file, if this client has created it and has not committed it. */
void chunk_state_unmake(struct file_data *fd, struct chunk_state *state)
{
    if (state->made)
        chunk_map_unmake(file_map(fd->f), state->index);
    state->made = false;
}

/* Lets each file in `senders` try again, in order. `has_moved`: a request has succeeded. That
 * counts as progress for the waiting files too, or their flushes would time out behind the data of
 * other files (B21). */
static void resume_senders(struct client_data *data, bool has_moved)
{
    struct list round;
    uint64_t now_ms = loop_now_ms();
    list_take_all(&round, &data->senders);
    while (!list_empty(&round)) {
        struct file_data *fd = CONTAINER_OF(round.next, struct file_data, sender_node);
        list_remove(&fd->sender_node);
        if (has_moved)
            fd->moved_ms = now_ms;
        write_send(fd);
    }
}

/* Resumes the writers and files that wait for either limit. */
void write_send_others(struct client_data *data)
{
    write_room_wake(data);
    resume_senders(data, false);
}

/* ---- the end of a request ---- */

/* Its pieces have been kept or freed. */
static void free_request(struct write_request *r)
{
    CHECK(r->io.state == CHUNK_IO_ENDED && r->window->fd->request_count > 0);
    CHECK(list_empty(&r->pieces));
    list_remove(&r->node);
    r->window->fd->request_count--;
    free(r);
}

static void add_flying(struct write_request *r)
{
    struct file_data *fd = r->window->fd;
    struct client_data *data = fd->f->c->data;
    uint64_t bytes = r->io.length;
    struct chunk_state *state = chunk_state_get(&fd->chunks, r->io.id.index);
    fd->flying_bytes += bytes;
    data->flying_bytes += bytes;
    state->flying++;
    state->creating += (r->io.flags & CHUNK_WRITE_CREATE) != 0;
}

static void subtract_flying(struct write_request *r)
{
    struct file_data *fd = r->window->fd;
    struct client_data *data = fd->f->c->data;
    uint64_t bytes = r->io.length;
    struct chunk_state *state = chunk_state_get(&fd->chunks, r->io.id.index);
    CHECK(state->flying > 0 && fd->flying_bytes >= bytes && data->flying_bytes >= bytes);
    fd->flying_bytes -= bytes;
    data->flying_bytes -= bytes;
    state->flying--;
    state->creating -= (r->io.flags & CHUNK_WRITE_CREATE) != 0;
}

static uint64_t file_offset(const struct write_request *r)
{
    return (uint64_t)r->io.id.index * CHUNK_SIZE + r->io.offset;
}

/* True if this write has made all changes of its chunk stable. Each replica stores a chunk's
 * changes in the order of their versions, and a sync flushes the whole chunk. Requests can overtake
 * each other, so the write must be the last one in flight, and have the highest version (D73). And
 * all must be of one epoch, or a power cut may lie between them. */
static bool has_synced_chunk(const struct write_request *r, const struct chunk_state *state)
{
    struct chunk_version version = {r->io.version_epoch, r->io.version_seq};
    if (!(r->io.flags & CHUNK_WRITE_SYNC) || state->flying != 0 || state->syncing_epoch != 0)
        return false;
    bool is_newest = chunk_version_compare(&version, &state->written) > 0;
    bool is_one_epoch = state->unsynced_epoch == version.epoch && r->io.tries == 1;
    return state->unsynced_epoch == 0 || (is_newest && is_one_epoch);
}

/* Records an acknowledged write in the chunk's state, for the next sync and commit, and in the
 * chunk map, for reads. */
static void note_success(struct write_request *r, struct chunk_state *state)
{
    struct file_data *fd = r->window->fd;
    struct chunk_map *map = file_map(fd->f);
    uint32_t end = r->io.offset + r->io.length;
    state->blocks = r->io.blocks;
    state->blocks_new = true;
    state->generation = r->io.id.generation;
    if (r->io.flags & CHUNK_WRITE_CREATE) {
        state->made = true;
        if (!file_locate(fd->f, file_offset(r)).exists)
            chunk_map_make(map, state->index, state->generation);
    }
    uint32_t length = chunk_map_length(map, state->index, state->generation);
    if (end > length) {
        fd->f->dirty_has_grown = true;
        chunk_state_grows(state, length);
        chunk_map_extend(map, state->index, state->generation, end);
        length = end;
    }
    if (has_synced_chunk(r, state)) {
        state->unsynced_epoch = 0;
        chunk_state_synced(state, length, length);
    } else {
        chunk_state_unsynced(state, r->io.version_epoch);
    }
    struct chunk_version version = {r->io.version_epoch, r->io.version_seq};
    if (chunk_version_compare(&version, &state->written) > 0)
        state->written = version;
}

/* The request's data is lost. `fail_floor` is the lowest offset of a failed write, or UINT64_MAX.
 * The next flush commits no growth beyond it, because the lost bytes would read as zeros. A failure
 * at or beyond `dirty_end` does not count: the file already ends before it, and new appends must
 * stay. */
static void note_failure(struct write_request *r, struct chunk_state *state, int status)
{
    struct file_data *fd = r->window->fd;
    struct client_file *f = fd->f;
    uint64_t offset = file_offset(r);
    bool is_first_failure = fd->fail_floor == UINT64_MAX && offset < f->dirty_end;
    bool is_chunk_lost = status == -ERR_LOST_CHUNK || (state->made && status == -ERR_STALE_HANDLE);
    if (is_chunk_lost && (state->made || state->has_grown))
        flush_take_back(fd, state); /* earlier writes to the chunk are lost, too */
    /* This error reports a power cut as well. A sync that did so again would drop later appends. */
    if (is_chunk_lost && state->unsynced_epoch != 0 && state->unsynced_epoch < r->io.forgot_epoch)
        state->unsynced_epoch = r->io.forgot_epoch;
    if (is_first_failure)
        file_tell_dropped(f, status);
    file_fail(f, status);
    file_discard_pages(f); /* the kernel's pages still show the lost data */
    if (offset < fd->fail_floor && offset < f->dirty_end)
        fd->fail_floor = offset;
}

/* A failure may come from what a power cut has left of the write's first try. And a reply may be
 * older than the shard table that has shown the cut. */
static bool has_met_power_cut(const struct write_request *r, const struct chunk_state *state,
                              int status)
{
    bool spans_cut = r->io.first_epoch < r->io.forgot_epoch;
    return (status != 0 && spans_cut) || resend_is_forgotten(r->window->fd->f, state);
}

static void request_end(struct write_request *r, int status)
{
    struct window *w = r->window;
    struct file_data *fd = w->fd;
    struct client_file *f = file_hold(fd->f);
    struct client_data *data = f->c->data;
    struct chunk_state *state = chunk_state_get(&fd->chunks, r->io.id.index);
    uint64_t offset = file_offset(r);
    bool is_mount = client_is_mount(f->c) && !f->c->closing;
    if (status == 0)
        write_note_progress(fd);
    if (status == 0 && !file_is_stranded(f))
        note_success(r, state);
    bool must_resend = is_mount && (file_is_stranded(f) || has_met_power_cut(r, state, status));
    if (status != 0 && !must_resend)
        note_failure(r, state, status);
    read_ahead_drop(fd, offset, offset + r->io.length);
    if (is_mount && (status == 0 || must_resend))
        write_buf_keep_run(w, &r->pieces);
    else
        write_buf_end_run(w, &r->pieces);
    free_request(r);
    window_tidy(w);
    if (must_resend) {
        resend_after_power_cut(f);
        resend_resume(fd);
    }
    resume_senders(data, status == 0); /* first, or busy files would keep the capacity */
    write_send(fd);
    flush_resume(fd);
    write_room_note_kept(fd);
    file_drop(f);
    write_send_others(data);
}

/* D50: true if this write was to create its chunk, and a retry has succeeded on what a power cut
 * left of the first try: a chunk without a header. The server then reports all blocks as used, and
 * treats them as lost. The write must fail, so that no commit makes them part of the file. */
static bool has_met_damaged_chunk(const struct write_request *r)
{
    return r->io.first_epoch < r->io.forgot_epoch && r->io.blocks == CHUNK_BLOCK_COUNT &&
           !file_locate(r->window->fd->f, file_offset(r)).exists;
}

static void on_written(struct chunk_io *io, int status)
{
    struct write_request *r = CONTAINER_OF(io, struct write_request, io);
    subtract_flying(r);
    request_end(r, status == 0 && has_met_damaged_chunk(r) ? -ERR_LOST_CHUNK : status);
}

static void on_progress(struct chunk_io *io)
{
    CONTAINER_OF(io, struct write_request, io)->window->fd->moved_ms = loop_now_ms();
}

/* ---- a new request ---- */

static void fill_slices(struct write_request *r)
{
    uint64_t offset = file_offset(r);
    r->io.slice_count = 0;
    LIST_EACH_OF(const struct piece, p, &r->pieces, node) {
        CHECK(p->offset == offset && r->io.slice_count < NET_SLICES_MAX);
        offset += p->size;
        r->io.slices[r->io.slice_count++] = (struct net_slice){
            .buf = p->buf,
            .offset = (uint32_t)p->at,
            .size = p->size,
        };
    }
}

static bool has_unsent(const struct file_data *fd, uint32_t chunk)
{
    LIST_EACH_OF(const struct window, w, &fd->windows_unsent, node)
        if (w->index / (CHUNK_SIZE / WINDOW_SIZE) == chunk && !list_empty(&w->pieces))
            return true;
    return false;
}

/* The first write to a chunk that is not in the map creates it. All requests that race to create it
 * must name the same generation. */
static void start_request(struct write_request *r)
{
    struct file_data *fd = r->window->fd;
    struct client_file *f = fd->f;
    const struct piece *first = CONTAINER_OF(r->pieces.next, struct piece, node);
    const struct piece *last = CONTAINER_OF(r->pieces.previous, struct piece, node);
    struct chunk_place place = file_locate(f, first->offset);
    struct chunk_state *state = chunk_state_get(&fd->chunks, place.id.index);
    if (!place.exists)
        place.id.generation = state->creating ? state->generation : f->attr.chunk_generation;
    state->generation = place.id.generation;
    r->io = (struct chunk_io){
        .c = f->c,
        .kind = CHUNK_IO_WRITE,
        .inode = f->inode,
        .id = place.id,
        .layout = place.layout,
        .offset = place.offset,
        .length = (uint32_t)(last->offset + last->size - first->offset),
        .deadline_ms = client_is_mount(f->c) ? queue_deadline() : 0,
        .done = on_written,
        .progress = on_progress,
    };
    r->io.flags = place.exists ? 0 : CHUNK_WRITE_CREATE;
    if (fd->syncs_last && !has_unsent(fd, place.id.index))
        r->io.flags |= CHUNK_WRITE_SYNC;
    fill_slices(r);
    add_flying(r);
    chunk_io_start(&r->io);
}

static bool may_send(const struct file_data *fd)
{
    return fd->flying_bytes < FILE_FLYING_MAX && fd->f->c->data->flying_bytes < ALL_FLYING_MAX;
}

/* The head refuses too many requests for one chunk, and a refused request has carried its data in
 * vain. But after a failed write there is no such limit. Otherwise the remaining requests would go
 * out in batches, and each batch would wait for a timeout of its own. */
static bool chunk_may_send(const struct window *w)
{
    if (w->fd->fail_floor != UINT64_MAX)
        return true;
    uint32_t index = (uint32_t)(w->index / (CHUNK_SIZE / WINDOW_SIZE));
    return chunk_state_get(&w->fd->chunks, index)->flying < CHUNK_FLYING_MAX;
}

static void send_window(struct window *w)
{
    struct file_data *fd = w->fd;
    struct list pieces;
    while (may_send(fd) && chunk_may_send(w) && write_buf_take_run(w, fd->push, &pieces)) {
        struct write_request *r = xcalloc(1, sizeof *r);
        r->window = w;
        list_init(&r->pieces);
        while (!list_empty(&pieces)) {
            struct list *node = pieces.next;
            list_remove(node);
            list_append(&r->pieces, node);
        }
        list_append(&w->requests, &r->node);
        fd->request_count++;
        start_request(r);
    }
    window_tidy(w);
}

/* Starts as many requests for the file as the limits allow. */
void write_send(struct file_data *fd)
{
    struct client *c = fd->f->c;
    if (c->closing || c->session.id == 0 || file_is_stranded(fd->f) ||
        !list_empty(&fd->closer_node))
        return;
    if (fd->push)
        LIST_EACH(node, &fd->windows_unsent) {
            if (!may_send(fd))
                break;
            send_window(CONTAINER_OF(node, struct window, node));
        }
    else
        LIST_EACH(node, &fd->windows_full) {
            if (!may_send(fd))
                break;
            send_window(CONTAINER_OF(node, struct window, full_node));
        }
    if (list_empty(&fd->windows_unsent))
        fd->push = fd->syncs_last = false;
    else if (c->data->flying_bytes >= ALL_FLYING_MAX && fd->flying_bytes == 0 &&
             list_empty(&fd->sender_node))
        list_append(&c->data->senders, &fd->sender_node);
}

void write_send_cancel(struct file_data *fd)
{
    MAP_EACH(e, &fd->windows) {
        struct window *w = e->value;
        LIST_EACH_OF(struct write_request, r, &w->requests, node) {
            subtract_flying(r);
            chunk_io_cancel(&r->io);
            write_buf_keep_run(w, &r->pieces);
            free_request(r);
        }
    }
    list_remove(&fd->sender_node);
    CHECK(fd->request_count == 0 && fd->flying_bytes == 0);
}

/* Drops all buffered data of the file, cancels its requests, and fails its waiting writers. */
void write_send_abandon(struct file_data *fd, int status)
{
    write_send_cancel(fd);
    write_buf_drop_all(fd);
    CHECK(fd->windows.count == 0 && fd->buffered_bytes == 0 && fd->kept_bytes == 0);
    write_room_abandon(fd, status);
}

/* Fetches from chunkservers: what reads need now, and what a sequential reader will need.
 *
 * A *fetch* is one request for whole blocks within a *window*, an aligned MiB of the file. Reads
 * share fetches, and `readers` counts their references. A fetch that has more than its first read
 * needs is `cached`, from its start on, so that later reads find it. It leaves the cache when reads
 * have taken all its bytes, when its range changes, when it fails, or when the cache needs the
 * space. It is freed when it is neither cached nor referenced.
 *
 * Each file tracks one sequential *stream*. The client reads as far ahead as the stream has come so
 * far, within AHEAD_FIRST and AHEAD_MAX. So after 2 MiB of sequential reads it fetches the next 2
 * MiB, and any read elsewhere resets the stream. */
#include <stdlib.h>

#include "client/file/data.h"
#include "common/base/clamp.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/core/tail.h"

#include "common/base/banned.h"

enum {
    FETCHES_MAX = 64,        /* cached per file */
    AHEAD_FIRST = 128 << 10, /* a stream is trusted with as much as it has read ... */
    AHEAD_MAX = 8 << 20,     /* ... between these */
    STREAM_SLACK = 4 << 20,  /* the kernel's read-ahead sends parts of this much at once, in any
                                order (read_ahead_kb) */
    STREAM_READ = 64 << 10,  /* reads this large get the slack; smaller ones must follow exactly */
    START_READ = 128 << 10,  /* a first read of the first bytes this large is a stream */
};

/* ---- life of a fetch ---- */

static void fetch_free(struct fetch *fetch)
{
    CHECK(fetch->readers == 0 && !fetch->cached);
    chunk_io_cancel(&fetch->io);
    list_remove(&fetch->node);
    buf_unref(fetch->io.data);
    free(fetch);
}

void fetch_unref(struct fetch *fetch)
{
    if (--fetch->readers == 0 && !fetch->cached)
        fetch_free(fetch);
}

static void uncache(struct fetch *fetch)
{
    struct client_data *data = fetch->fd->f->c->data;
    if (!fetch->cached)
        return;
    fetch->cached = false;
    list_remove(&fetch->lru_node);
    data->fetched_bytes -= fetch->size;
    fetch->fd->fetch_count--;
    if (fetch->readers == 0)
        fetch_free(fetch);
}

/* Frees cache space for a fetch of `size` bytes. */
static bool make_room(struct file_data *fd, uint32_t size)
{
    struct client *c = fd->f->c;
    struct client_data *data = c->data;
    LIST_EACH(node, &data->fetched) {
        if (data->fetched_bytes + size <= c->read_ahead_bytes)
            break;
        struct fetch *oldest = CONTAINER_OF(node, struct fetch, lru_node);
        if (oldest->ready && oldest->readers == 0)
            uncache(oldest);
    }
    return data->fetched_bytes + size <= c->read_ahead_bytes && fd->fetch_count < FETCHES_MAX;
}

/* A read has taken `size` bytes. Once all bytes within the file are taken, no read will come
 * again. */
void fetch_served(struct fetch *fetch, uint32_t size)
{
    uint64_t file_end = file_size(fetch->fd->f);
    uint64_t useful = file_end > fetch->offset ? file_end - fetch->offset : 0;
    fetch->served += size;
    if (fetch->served >= (useful < fetch->size ? useful : fetch->size))
        uncache(fetch);
}

static void on_fetched(struct chunk_io *io, int status)
{
    struct fetch *fetch = CONTAINER_OF(io, struct fetch, io);
    struct client_file *f = file_hold(fetch->fd->f);
    fetch->ready = true;
    fetch->readers++;
    if (status != 0)
        uncache(fetch);
    while (!list_empty(&fetch->waiters)) {
        struct list *node = fetch->waiters.next;
        list_remove(node);
        read_segment_ready(segment_of_waiter(node), status);
    }
    fetch_unref(fetch);
    file_drop(f);
}

/* ---- finding and starting ---- */

/* Returns the cached fetch that covers `offset`. If there is none, it lowers `*ret_next` to the
 * start of the next cached fetch. It also drops fetches that are out of date. */
static struct fetch *find_cached(struct file_data *fd, uint64_t offset, uint64_t *ret_next)
{
    uint32_t generation = file_locate(fd->f, offset).id.generation;
    LIST_EACH_OF(struct fetch, fetch, &fd->fetches, node) {
        if (!fetch->cached || fetch->io.id.generation != generation)
            continue;
        /* The fetch reaches beyond the file's former end, and the file has grown since. */
        if (fetch->file_end < fetch->offset + fetch->size && file_size(fd->f) > fetch->file_end) {
            uncache(fetch);
            continue;
        }
        if (fetch->offset <= offset && offset < fetch->offset + fetch->size)
            return fetch;
        if (fetch->offset > offset && fetch->offset < *ret_next)
            *ret_next = fetch->offset;
    }
    return NULL;
}

static uint64_t block_up(uint64_t at)
{
    return (at + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
}

static struct fetch *fetch_start(struct file_data *fd, uint64_t offset, uint64_t end, bool keep,
                                 uint64_t deadline_ms)
{
    struct client_file *f = fd->f;
    struct chunk_place place = file_locate(f, offset);
    CHECK(place.exists);
    uint64_t stop = block_up(end);
    struct fetch *fetch = xcalloc(1, sizeof *fetch);
    fetch->fd = fd;
    fetch->offset = offset;
    fetch->size = (uint32_t)(stop - offset);
    fetch->file_end = file_size(f);
    list_init(&fetch->waiters);
    list_init(&fetch->lru_node);
    list_append(&fd->fetches, &fetch->node);
    if (keep && make_room(fd, fetch->size)) {
        fetch->cached = true;
        list_append(&f->c->data->fetched, &fetch->lru_node);
        f->c->data->fetched_bytes += fetch->size;
        fd->fetch_count++;
    }
    fetch->io = (struct chunk_io){
        .c = f->c,
        .kind = CHUNK_IO_READ,
        .inode = f->inode,
        .id = place.id,
        .layout = place.layout,
        .cold = place.cold,
        .packed = place.packed,
        .offset = place.offset,
        .length = fetch->size,
        .unwanted = (uint32_t)(stop - end),
        .map_may_be_stale = true,
        .deadline_ms = deadline_ms,
        .done = on_fetched,
    };
    chunk_io_start(&fetch->io);
    return fetch;
}

static uint64_t window_end(uint64_t at)
{
    return (at / WINDOW_SIZE + 1) * WINDOW_SIZE;
}

/* Returns a referenced fetch that covers `offset`, which lies in no hole. A new fetch stops at the
 * end of the window, or at the next cached fetch. It is cached if `generous_end` extends it beyond
 * `end`. */
struct fetch *read_ahead_fetch(struct file_data *fd, uint64_t offset, uint64_t end,
                               uint64_t generous_end, uint64_t deadline_ms)
{
    uint64_t stop = window_end(offset);
    struct fetch *fetch = find_cached(fd, offset, &stop);
    if (!fetch) {
        bool keep = generous_end > end;
        uint64_t from = offset / BLOCK_SIZE * BLOCK_SIZE;
        uint64_t wanted = keep ? block_up(generous_end) : end;
        fetch = fetch_start(fd, from, wanted < stop ? wanted : stop, keep, deadline_ms);
    }
    fetch->readers++;
    return fetch;
}

/* Starts cached fetches for the parts of [from, until) that have none, as far as the cache has
 * space. */
void read_ahead_run(struct file_data *fd, uint64_t from, uint64_t until)
{
    struct client *c = fd->f->c;
    uint64_t at = block_up(from), size = block_up(file_size(fd->f));
    uint64_t end = block_up(until) < size ? block_up(until) : size;
    bool is_long = until - from >= WINDOW_SIZE;
    while (at < end && fd->fetch_count < FETCHES_MAX) {
        struct chunk_place place = file_locate(fd->f, at);
        if (!place.exists) {
            at += place.length;
            continue;
        }
        uint64_t stop = window_end(at);
        const struct fetch *fetch = find_cached(fd, at, &stop);
        if (fetch) {
            at = fetch->offset + fetch->size;
            continue;
        }
        if (stop > end) {
            /* Few large requests rather than many small ones: the rest comes with a later read. */
            if (is_long && end != size)
                break;
            stop = end;
        }
        if (!make_room(fd, (uint32_t)(stop - at)) || c->closing)
            break;
        (void)fetch_start(fd, at, stop, true, client_deadline(c));
        at = stop;
    }
}

/* Records a read of [offset, end). True if it continues the stream, or begins one: the caller
 * should then fetch up to `*ret_until`. */
bool read_ahead_note(struct file_data *fd, uint64_t offset, uint64_t end, uint64_t *ret_until)
{
    uint64_t size = end - offset, slack = size >= STREAM_READ ? STREAM_SLACK : 0;
    uint64_t next = fd->stream_next, file_end = file_size(fd->f);
    bool follows = slack == 0 ? offset == next && next != 0
                              : offset <= next + slack && end + slack >= next && next != 0;
    if (follows || (offset == 0 && size >= START_READ)) {
        fd->stream_bytes += size;
        fd->stream_next = end > next || !follows ? end : next;
    } else {
        fd->stream_bytes = 0;
        fd->stream_next = end;
        return false;
    }
    uint64_t ahead = clamp_u64(fd->stream_bytes, AHEAD_FIRST, AHEAD_MAX);
    uint64_t until = fd->stream_next + ahead;
    *ret_until = until < file_end ? until : file_end;
    return true;
}

/* If one fetch has the whole file, keeps its bytes beyond the close (core/tail.h). They are
 * current, because each change and the end of the delegation drop the fetch. */
void read_ahead_keep(struct client_file *f)
{
    uint64_t size = file_size(f), next = size;
    if (!f->data || f->dirty || file_data_is_busy(f) || size == 0 ||
        !client_has_deleg(f->c, f->inode))
        return;
    const struct fetch *fetch = find_cached(f->data, 0, &next);
    if (fetch && fetch->ready && fetch->io.data_size >= size)
        tail_fetched(f, slice_of(fetch->io.data->data, size));
}

/* ---- dropping ---- */

void read_ahead_drop(struct file_data *fd, uint64_t offset, uint64_t end)
{
    if (fd->fetch_count == 0)
        return;
    LIST_EACH_OF(struct fetch, fetch, &fd->fetches, node) {
        if (fetch->cached && fetch->offset < end && offset < fetch->offset + fetch->size)
            uncache(fetch);
    }
}

void read_ahead_abandon(struct file_data *fd)
{
    read_ahead_drop(fd, 0, UINT64_MAX);
    fd->stream_next = fd->stream_bytes = 0;
    CHECK(list_empty(&fd->fetches));
}

/* Serves one read of a file.
 *
 * 1. begin divides the range into *segments*. Each comes from the newest source that has its bytes:
 *    a buffered write, the file's *tail* (its last bytes, if the client still has them:
 *    core/tail.h), a hole, or a *fetch* from a chunkserver (read_ahead.c). Segments keep references
 *    to their buffers, so the read sees every earlier write, whatever happens to that write
 *    meanwhile.
 * 2. The read waits for its fetches (read_segment_ready).
 * 3. finish decides whether the result can be trusted. If not, the read fetches
 *    the chunk map again, and returns to step 1. Missing data is an error, never zeros.
 * 4. end_read replies.
 *
 * Two mechanisms serve the kernel's page cache:
 * - The kernel learns of another mount's truncate from a short reply, and takes the size from only
 *   one of them. So an empty reply waits for short replies at lower offsets (goes_before).
 * - The kernel repeats a failed read-ahead at once, for the one page that its program needs. That
 *   *retry* gets only a short deadline, or the program would wait for two timeouts.
 *
 * A *cut* is the leader's truncation of a file whose unflushed tail a power cut has taken. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/api/page_cache.h"
#include "client/core/clock.h"
#include "client/core/tail.h"
#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "client/file/resend.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { EMPTY_WAIT_MS = 10 };    /* on a busy machine a thread waits for a processor for some ms */
enum { RETRY_WINDOW_MS = 250 }; /* the kernel repeats a read as soon as its program runs */

struct segment {
    struct list node;   /* read->segments, in order */
    struct list waiter; /* fetch->waiters */
    struct read *read;
    uint64_t offset;
    uint32_t size;
    struct fetch *fetch; /* NULL: buf, or zeros when that is NULL too */
    struct buf *buf;
    size_t at;
};

struct read {
    struct list node;      /* fd->reads */
    struct client_file *f; /* a reference */
    uint64_t offset, end;
    struct list segments;
    unsigned pending; /* segments that wait, and one while it is being set up */
    int status;
    bool refreshed, refreshing, abandoned;
    bool is_for_pages; /* of the kernel */
    bool is_plain_end; /* beyond any size that the kernel has known, so it shows no truncate */
    bool is_retry;
    bool may_be_bad_ahead; /* a bad block has failed a fetch that had more than this read needs */
    bool is_short;         /* the file ends before all that was asked for */
    struct loop_timer timer;
    struct chunk_misses misses;
    bool is_map_old;     /* a hole, in a map from before the last change that was heard of */
    uint64_t forgot_sum; /* of the shard table when it began; changes with each power cut */
    bool began_at_loss;  /* its end was lost by then, or may have been */
    uint64_t deadline_ms;
    client_read_fn *done;
    void *arg;
};

static void drop_segments(struct read *r)
{
    LIST_EACH_OF(struct segment, s, &r->segments, node) {
        list_remove(&s->waiter);
        list_remove(&s->node);
        if (s->fetch)
            fetch_unref(s->fetch);
        buf_unref(s->buf);
        free(s);
    }
}

static void free_read(struct read *r)
{
    struct client_file *f = r->f;
    list_remove(&r->node);
    loop_timer_stop(&r->timer);
    drop_segments(r);
    free(r);
    file_drop(f);
}

/* ---- the deadline ---- */

/* Sets the deadline of a new read. A read of one page before `retry_until_ms` counts as a retry. */
void read_set_deadline(struct data_call *call)
{
    uint64_t now_ms = loop_now_ms();
    call->deadline_ms = client_deadline(call->f->c);
    call->is_retry = now_ms < file_data_get(call->f)->retry_until_ms && delegs_fills_pages(call) &&
                     call->size <= (size_t)sysconf(_SC_PAGESIZE);
    if (call->is_retry && call->deadline_ms > now_ms + READ_GRACE_MS)
        call->deadline_ms = now_ms + READ_GRACE_MS;
}

/* Returns the status to report for a failed read. After a temporary error it expects the kernel's
 * retry. A retry that fails, too, reports the error of the first read. */
int read_note_failure(struct file_data *fd, bool is_retry, int status)
{
    bool is_damage = status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK;
    if (err_retry(status) == RETRY_NEVER || is_damage)
        return status;
    if (!is_retry) {
        fd->retry_until_ms = loop_now_ms() + RETRY_WINDOW_MS;
        fd->retry_status = status;
    }
    return fd->retry_status;
}

/* ---- the reply ---- */

static void fail(const struct read *r, int status)
{
    r->done(r->arg, read_note_failure(r->f->data, r->is_retry, status), NULL, 0, 0);
}

struct slice_list {
    struct slice *slices;
    unsigned count, capacity;
};

static void add_slice(struct slice_list *p, const uint8_t *data, size_t size)
{
    if (size == 0)
        return;
    if (p->count > 0) {
        struct slice *last = &p->slices[p->count - 1];
        if (last->data + last->size == data) {
            last->size += size;
            return;
        }
    }
    if (p->count == p->capacity) {
        p->capacity = p->capacity ? p->capacity * 2 : 16;
        struct slice *more = xrealloc(p->slices, p->capacity * sizeof *more);
        p->slices = more;
    }
    p->slices[p->count++] = slice_of(data, size);
}

static void add_zeros(struct client_data *data, struct slice_list *p, uint64_t size)
{
    while (size > 0) {
        size_t part = size < ZERO_SIZE ? (size_t)size : ZERO_SIZE;
        add_slice(p, data->zeros->data, part);
        size -= part;
    }
}

/* A fetch has fewer bytes than were asked for if the rest was never written. That reads as
 * zeros. */
static void add_segment(struct slice_list *p, const struct segment *s)
{
    struct client_data *data = s->read->f->c->data;
    if (s->fetch) {
        const struct chunk_io *io = &s->fetch->io;
        uint64_t at = s->offset - s->fetch->offset;
        uint64_t have = at < io->data_size ? io->data_size - at : 0;
        uint64_t take = have < s->size ? have : s->size;
        if (take > 0)
            add_slice(p, io->data->data + at, (size_t)take);
        add_zeros(data, p, s->size - take);
        fetch_served(s->fetch, s->size);
    } else if (s->buf) {
        add_slice(p, s->buf->data + s->at, s->size);
    } else {
        add_zeros(data, p, s->size);
    }
}

/* Copies the pieces together if there are more than a reply may have. */
static void answer(struct read *r)
{
    struct slice_list p = {0};
    size_t size = (size_t)(r->end - r->offset);
    LIST_EACH(node, &r->segments)
        add_segment(&p, CONTAINER_OF(node, struct segment, node));
    struct client_data *data = r->f->c->data;
    data->answering = p.count <= CLIENT_READ_PIECES_MAX ? r : NULL;
    if (data->answering) {
        r->done(r->arg, 0, p.slices, p.count, size);
    } else {
        struct buf *flat = buf_create(size);
        size_t at = 0;
        for (unsigned i = 0; i < p.count; i++) {
            memcpy(flat->data + at, p.slices[i].data, p.slices[i].size);
            at += p.slices[i].size;
        }
        struct slice whole = slice_of(flat->data, size);
        r->done(r->arg, 0, &whole, 1, size);
        buf_unref(flat);
    }
    data->answering = NULL;
    free(p.slices);
}

/* Only fetched bytes and zeros are sure not to change. A buffered write or a tail may. */
unsigned client_keep_pieces(struct client *c, struct buf *ret_bufs[CLIENT_READ_PIECES_MAX])
{
    const struct read *r = c->data->answering;
    unsigned count = 0;
    if (!r)
        return 0;
    ret_bufs[count++] = c->data->zeros;
    LIST_EACH_OF(const struct segment, s, &r->segments, node) {
        if (s->buf || count == CLIENT_READ_PIECES_MAX)
            return 0;
        if (s->fetch && s->fetch->io.data)
            ret_bufs[count++] = s->fetch->io.data;
    }
    for (unsigned i = 0; i < count; i++)
        (void)buf_ref(ret_bufs[i]);
    return count;
}

/* Of all reads in flight, the kernel takes the size from only one short reply. That must be the one
 * with the lowest offset. So an empty reply waits for those reads, for others that may still
 * arrive, and until the kernel has their replies. */
static bool goes_before(const struct read *r, const struct read *other)
{
    return r->is_for_pages && r->is_short && r->offset < other->offset;
}

static void end_read(struct read *r)
{
    list_remove(&r->node);
    if (r->is_short)
        LIST_EACH_OF(struct read, other, &r->f->data->reads, node) {
            if (goes_before(r, other) && loop_timer_is_running(&other->timer))
                loop_timer_start_ms(&other->timer, EMPTY_WAIT_MS);
        }
    if (r->status == 0)
        answer(r);
    else
        fail(r, r->status);
    free_read(r);
}

static void on_empty_timer(void *arg)
{
    struct read *r = arg;
    LIST_EACH(node, &r->f->data->reads) {
        if (goes_before(CONTAINER_OF(node, struct read, node), r)) {
            loop_timer_start_ms(&r->timer, EMPTY_WAIT_MS);
            return;
        }
    }
    end_read(r);
}

static void begin(struct read *r);

static void on_refreshed(void *arg, int status)
{
    struct read *r = arg;
    r->refreshing = false;
    if (r->abandoned) {
        free_read(r);
    } else if (status != 0) {
        fail(r, status);
        free_read(r);
    } else {
        begin(r);
    }
}

/* True if the read may have seen bytes that a power cut has torn (P11). The present state is not
 * enough to tell: while the read waited for its shard, another call may have loaded the map with
 * the cut. */
static bool may_have_met_cut(const struct read *r)
{
    bool has_met_loss = r->began_at_loss || r->forgot_sum != r->f->c->table.forgot_sum;
    return has_met_loss || unflushed_may_be_cut(r->f);
}

/* Step 3. A lost chunk is reported only if a map that was fetched after the miss still names the
 * same chunks (chunk_misses_add). `refreshing` is set while a refresh holds the read. */
static void finish(struct read *r)
{
    bool may_have_moved =
        r->status == -ERR_LOST_CHUNK && !(r->refreshed && chunk_misses_add(&r->misses));
    if (may_have_moved || (r->may_be_bad_ahead && !r->refreshed) || may_have_met_cut(r) ||
        (r->status == 0 && r->is_map_old && !r->refreshed)) {
        /* Try again with a new map. The chunk may have moved; the bad block may lie only in what
         * was fetched ahead; the leader may have cut the file; or another client may have written
         * where the old map has a hole or a frozen chunk. */
        r->refreshed = r->refreshing = true;
        drop_segments(r);
        file_refresh(r->f, r->deadline_ms, on_refreshed, r);
        return;
    }
    if (r->is_for_pages && r->end == r->offset && !r->is_plain_end)
        loop_timer_start_ms(&r->timer, EMPTY_WAIT_MS);
    else
        end_read(r);
}

struct segment *segment_of_waiter(struct list *node)
{
    return CONTAINER_OF(node, struct segment, waiter);
}

void read_segment_ready(struct segment *s, int status)
{
    struct read *r = s->read;
    list_remove(&s->waiter);
    if (status != 0)
        r->status = status;
    uint64_t blocks = (s->offset + s->size - 1) / BLOCK_SIZE - s->offset / BLOCK_SIZE + 1;
    r->may_be_bad_ahead |= status == -ERR_CORRUPT && s->fetch->size > blocks * BLOCK_SIZE;
    if (--r->pending == 0)
        finish(r);
}

/* ---- the request ---- */

static struct segment *segment_new(struct read *r, uint64_t offset, uint64_t size)
{
    struct segment *s = xcalloc(1, sizeof *s);
    s->read = r;
    s->offset = offset;
    s->size = (uint32_t)size;
    list_init(&s->waiter);
    list_append(&r->segments, &s->node);
    return s;
}

/* Adds segments for [offset, end), which is not buffered here and lies in one window (1 MiB). A new
 * fetch may read ahead up to `generous_end`. */
static void add_stored(struct read *r, uint64_t offset, uint64_t end, uint64_t generous_end)
{
    struct chunk_place place = file_locate(r->f, offset);
    if (!place.exists ||
        file_is_frozen_at(r->f, place)) /* a writer would have made another chunk */
        r->is_map_old = r->is_map_old || file_map_is_old(r->f);
    if (!place.exists) {
        (void)segment_new(r, offset, end - offset);
        return;
    }
    while (offset < end) {
        struct fetch *fetch =
            read_ahead_fetch(r->f->data, offset, end, generous_end, r->deadline_ms);
        uint64_t stop = fetch->offset + fetch->size < end ? fetch->offset + fetch->size : end;
        struct segment *s = segment_new(r, offset, stop - offset);
        s->fetch = fetch;
        fetch->io.map_may_be_stale = fetch->io.map_may_be_stale && !r->refreshed;
        if (!fetch->ready) {
            list_append(&fetch->waiters, &s->waiter);
            r->pending++;
        }
        offset = stop;
    }
}

/* Adds segments for [offset, end), which is not buffered here. A stranded file has all its bytes
 * beyond the committed end in the buffer. Its chunks may still have truncated bytes there. */
static void add_unbuffered(struct read *r, uint64_t offset, uint64_t end, uint64_t generous_end)
{
    uint64_t hole = file_is_stranded(r->f) ? offset_clamp(r->f->attr.size, offset, end) : end;
    if (offset < hole)
        add_stored(r, offset, hole, generous_end);
    if (hole < end)
        (void)segment_new(r, hole, end - hole);
}

/* Returns from where on the file's tail serves a read into the page cache; else r->end. */
static uint64_t tail_offset(const struct read *r)
{
    const struct tail *t = r->f->owner->tail;
    if (!t || !r->is_for_pages || r->end <= t->offset || r->end > t->end)
        return r->end;
    return r->offset > t->offset ? r->offset : t->offset;
}

/* The kernel caches what it reads, so the tail is dropped once its last byte has been read. */
static void add_tail(struct read *r, uint64_t offset)
{
    const struct tail *t = r->f->owner->tail;
    struct segment *s = segment_new(r, offset, r->end - offset);
    s->buf = buf_ref(t->buf);
    s->at = (size_t)(offset - t->offset);
    if (r->end == t->end)
        tail_drop(r->f->c, r->f->inode);
}

/* True if the read reaches uncommitted growth beyond a failed write (`fail_floor`). The next flush
 * takes that growth back. Until then the size includes it, and it would read as zeros. */
static bool reaches_dropped_growth(const struct read *r, const struct file_data *fd)
{
    return r->end > r->offset && r->end > fd->fail_floor && r->end > r->f->attr.size;
}

static void begin(struct read *r)
{
    struct client_file *f = r->f;
    struct file_data *fd = file_data_get(f);
    uint64_t size = file_size(f), until = 0, at = r->offset;
    if (r->end > size) {
        r->end = size > r->offset ? size : r->offset;
        r->is_short = true;
    }
    if (reaches_dropped_growth(r, fd)) {
        r->status = -ERR_IO;
        end_read(r);
        return;
    }
    r->status = 0;
    r->is_map_old = false;
    r->forgot_sum = f->c->table.forgot_sum;
    r->began_at_loss = unflushed_may_be_cut(f);
    r->pending = 1;
    if (r->refreshed)
        chunk_misses_try(&r->misses, file_map(f));
    /* A second try fetches only its own blocks, because the damage may lie in the read-ahead. */
    if (r->refreshed)
        read_ahead_drop(fd, r->offset, r->end);
    else if (r->end > r->offset && fd->f->c->read_ahead_bytes > 1)
        (void)read_ahead_note(fd, r->offset, r->end, &until);
    for (uint64_t end = tail_offset(r); at < end;) {
        struct stretch stretch;
        write_buf_look(fd, at, end, &stretch);
        uint64_t stop = at + stretch.size;
        if (stretch.buf) {
            struct segment *s = segment_new(r, at, stretch.size);
            s->buf = buf_ref(stretch.buf);
            s->at = stretch.at;
        } else {
            add_unbuffered(r, at, stop, until);
        }
        at = stop;
    }
    if (at < r->end)
        add_tail(r, at);
    else if (until > r->end)
        read_ahead_run(fd, r->end, until);
    if (--r->pending == 0)
        finish(r);
}

/* Starts a read that has passed the gate. */
void read_start(const struct data_call *call)
{
    struct read *r = xcalloc(1, sizeof *r);
    *r = (struct read){.f = file_hold(call->f),
                       .offset = call->offset,
                       .end = call->offset + call->size,
                       .is_for_pages = delegs_fills_pages(call),
                       .is_plain_end = delegs_is_beyond_known_end(call),
                       .is_retry = call->is_retry,
                       .deadline_ms = call->deadline_ms,
                       .done = call->read_done,
                       .arg = call->arg};
    if (r->end < r->offset)
        r->end = UINT64_MAX;
    list_init(&r->segments);
    loop_timer_init(&r->timer, r->f->c->loop, on_empty_timer, r);
    list_append(&file_data_get(r->f)->reads, &r->node);
    begin(r);
}

/* Fails all reads of the file. One that waits for a refresh is freed by that
 * callback. */
void read_abandon(struct file_data *fd, int status)
{
    while (!list_empty(&fd->reads)) {
        struct read *r = CONTAINER_OF(fd->reads.next, struct read, node);
        list_remove(&r->node);
        r->done(r->arg, status, NULL, 0, 0);
        r->abandoned = true;
        if (!r->refreshing)
            free_read(r);
    }
}

/* The write buffer of a file.
 *
 * A *piece* is a range of written bytes, and refers to a buffer. A *window* has the pieces of one
 * aligned MiB of the file, in three layers. From the newest to the oldest, these are the unsent
 * ones in `pieces`, the sent ones in its `requests`, and the acknowledged ones, which a mount has
 * `kept` until a flush has made them durable. The first and the last layer are sorted, and a new
 * piece replaces the bytes that it overlaps there. Example: a write of [40, 60) into the piece
 * [0, 100) leaves three pieces, [0, 40), [40, 60) and [60, 100).
 *
 * A large write keeps its caller's buffer. A small one is copied into a *gather buffer*, whose free
 * `room` takes the small writes that follow it.
 *
 * A *run* is a series of adjacent pieces that becomes one request (write_send.c). A window is
 * *full* if its last piece reaches its end; the data that ends there is then sent without waiting
 * for more. `is_flying` marks the blocks of the requests in flight. A run that touches one of them
 * must wait, so the writes to a block take effect in order. */
#include <stdlib.h>
#include <string.h>

#include "client/file/data.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

static void count_bytes(struct file_data *fd, int64_t more)
{
    fd->buffered_bytes += (uint64_t)more;
    fd->f->c->data->buffered_bytes += (uint64_t)more;
}

/* Adds the piece to the counts of its layer, or with a `sign` of -1 takes it out. */
static void count_piece(struct file_data *fd, const struct piece *piece, int64_t sign)
{
    struct client_data *data = fd->f->c->data;
    if (piece->cost != 0) {
        CHECK(sign > 0 || fd->kept_bytes >= piece->cost);
        fd->kept_bytes += (uint64_t)(sign * piece->cost);
        data->kept_bytes += (uint64_t)(sign * piece->cost);
        return;
    }
    CHECK(sign > 0 || (fd->piece_count > 0 && fd->buffered_bytes >= piece->size));
    count_bytes(fd, sign * piece->size);
    fd->piece_count += (unsigned)sign;
    data->piece_count += (unsigned)sign;
}

/* Takes the reference to `like.buf`. */
static struct piece *piece_new(struct file_data *fd, struct piece like)
{
    struct piece *piece = xmalloc(sizeof *piece);
    *piece = like;
    list_init(&piece->node);
    count_piece(fd, piece, 1);
    return piece;
}

static void piece_free(struct file_data *fd, struct piece *piece)
{
    count_piece(fd, piece, -1);
    list_remove(&piece->node);
    buf_unref(piece->buf);
    free(piece);
}

/* A kept piece keeps its cost, because it still holds all of its buffer. */
static void piece_cut_size(struct file_data *fd, struct piece *piece, uint32_t size)
{
    CHECK(size > 0 && size < piece->size);
    if (piece->cost == 0)
        count_bytes(fd, (int64_t)size - piece->size);
    piece->size = size;
    piece->room = 0;
}

static struct window *window_get(struct file_data *fd, uint64_t index)
{
    struct window *w = map_get(&fd->windows, index);
    if (w)
        return w;
    w = xcalloc(1, sizeof *w);
    w->fd = fd;
    w->index = index;
    list_init(&w->pieces);
    list_init(&w->requests);
    list_init(&w->kept);
    list_init(&w->kept_node);
    list_init(&w->node);
    list_init(&w->full_node);
    map_put(&fd->windows, index, w);
    return w;
}

/* Takes the window out of the lists to which it no longer belongs, and frees it if it is empty. */
void window_tidy(struct window *w)
{
    struct file_data *fd = w->fd;
    if (list_empty(&w->pieces))
        list_remove(&w->node);
    if (!write_buf_is_full(w))
        list_remove(&w->full_node);
    if (list_empty(&fd->windows_unsent))
        list_remove(&fd->unsent_node);
    if (list_empty(&w->kept))
        list_remove(&w->kept_node);
    if (list_empty(&fd->windows_kept))
        list_remove(&fd->keeper_node);
    if (!list_empty(&w->pieces) || !list_empty(&w->requests) || !list_empty(&w->kept))
        return;
    CHECK(!memchr(w->is_flying, 1, sizeof w->is_flying));
    map_remove(&fd->windows, w->index);
    free(w);
}

/* Takes [from, end) out of a layer. Returns the node before which new data belongs. */
static struct list *remove_range(struct file_data *fd, struct list *layer, uint64_t from,
                                 uint64_t end)
{
    /* From the back: a stream appends. */
    struct list *node = layer->previous, *place = layer;
    while (node != layer) {
        struct piece *p = CONTAINER_OF(node, struct piece, node);
        struct list *previous = node->previous;
        /* The piece lies before the range, lies after it, begins before it, ends after it, or lies
         * within it. */
        uint64_t p_end = p->offset + p->size;
        if (p_end <= from)
            break;
        if (p->offset >= end) {
            place = node;
        } else if (p->offset < from) {
            if (p_end > end) {
                struct piece *tail =
                    piece_new(fd, (struct piece){.offset = end,
                                                 .size = (uint32_t)(p_end - end),
                                                 .buf = buf_ref(p->buf),
                                                 .at = p->at + (size_t)(end - p->offset),
                                                 .cost = p->cost != 0 ? (uint32_t)(p_end - end) : 0,
                                                 .kept_at = p->kept_at});
                list_insert_before(node->next, &tail->node);
                place = &tail->node;
            }
            piece_cut_size(fd, p, (uint32_t)(from - p->offset));
            break;
        } else if (p_end > end) {
            uint32_t cut_size = (uint32_t)(end - p->offset);
            uint32_t room = p->room;
            piece_cut_size(fd, p, p->size - cut_size);
            p->room = room;
            p->offset += cut_size;
            p->at += cut_size;
            place = node;
        } else {
            CHECK(from <= p->offset && p_end <= end); /* the new data replaces all of it */
            piece_free(fd, p);
        }
        node = previous;
    }
    return place;
}

/* True if the data is worth copying. Otherwise a few bytes would pin a whole receive buffer, or use
 * up one of a request's slices. */
static bool is_small(const struct buf *buf, uint32_t size)
{
    return size < GATHER_SIZE / 8 || (size < GATHER_SIZE && buf->capacity / 4 > size);
}

/* Copies the data to the end of the piece `last`, if it is adjacent and has room. */
static bool append_copy(struct file_data *fd, struct piece *last, uint64_t offset,
                        const struct buf *buf, size_t at, uint32_t size)
{
    if (!last || last->offset + last->size != offset || last->room < size)
        return false;
    CHECK(last->at + last->size + size <= last->buf->capacity);
    memcpy(last->buf->data + last->at + last->size, buf->data + at, size);
    last->size += size;
    last->room -= size;
    count_bytes(fd, size);
    return true;
}

/* Data that `continues` a piece is probably part of a stream, so it gets a large gather buffer. */
static struct piece *copy_small(struct file_data *fd, bool continues, uint64_t offset,
                                const struct buf *buf, size_t at, uint32_t size)
{
    size_t capacity = continues ? GATHER_SIZE : (size + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    struct buf *gather = buf_create(capacity);
    memcpy(gather->data, buf->data + at, size);
    return piece_new(fd, (struct piece){.offset = offset,
                                        .size = size,
                                        .room = (uint32_t)(capacity - size),
                                        .buf = gather});
}

static void note_unsent(struct window *w)
{
    struct file_data *fd = w->fd;
    if (list_empty(&w->node))
        list_append(&fd->windows_unsent, &w->node);
    if (list_empty(&w->full_node) && write_buf_is_full(w))
        list_append(&fd->windows_full, &w->full_node);
    if (list_empty(&fd->unsent_node))
        list_append(&fd->f->c->data->unsent_files, &fd->unsent_node);
}

static void put_in_window(struct file_data *fd, uint64_t offset, struct buf *buf, size_t at,
                          uint32_t size)
{
    struct window *w = window_get(fd, offset / WINDOW_SIZE);
    struct list *place = remove_range(fd, &w->pieces, offset, offset + size);
    struct piece *before = NULL, *piece;
    if (place->previous != &w->pieces)
        before = CONTAINER_OF(place->previous, struct piece, node);
    CHECK(!before || before->offset + before->size <= offset);
    CHECK(place == &w->pieces || CONTAINER_OF(place, struct piece, node)->offset >= offset + size);
    bool small = is_small(buf, size);
    if (!small || !append_copy(fd, before, offset, buf, at, size)) {
        bool continues = before && before->offset + before->size == offset;
        if (small)
            piece = copy_small(fd, continues, offset, buf, at, size);
        else
            piece = piece_new(
                fd, (struct piece){.offset = offset, .size = size, .buf = buf_ref(buf), .at = at});
        list_insert_before(place, &piece->node);
    }
    note_unsent(w);
}

/* Buffers a write. It copies the data, or takes its own references to `buf`. */
void write_buf_put(struct file_data *fd, uint64_t offset, struct buf *buf, size_t at, uint64_t size)
{
    while (size > 0) {
        uint64_t room = WINDOW_SIZE - offset % WINDOW_SIZE;
        uint32_t part = (uint32_t)(size < room ? size : room);
        put_in_window(fd, offset, buf, at, part);
        offset += part;
        at += part;
        size -= part;
    }
}

/* ---- looking ---- */

/* The piece that covers `offset`; else *ret_next = where the next one begins, if that is nearer. */
static const struct piece *find_in(const struct list *pieces, uint64_t offset, uint64_t *ret_next)
{
    LIST_EACH_OF(const struct piece, p, pieces, node) {
        if (p->offset + p->size <= offset)
            continue;
        if (p->offset <= offset)
            return p;
        if (p->offset < *ret_next)
            *ret_next = p->offset;
        break;
    }
    return NULL;
}

/* Describes the bytes from `offset` on, up to the next change of their source, and at most up to
 * `end`. `ret->buf` is NULL if they are not buffered. The newest layer comes first. */
void write_buf_look(struct file_data *fd, uint64_t offset, uint64_t end, struct stretch *ret)
{
    uint64_t window_end = (offset / WINDOW_SIZE + 1) * WINDOW_SIZE;
    uint64_t next = end < window_end ? end : window_end;
    const struct window *w = map_get(&fd->windows, offset / WINDOW_SIZE);
    const struct piece *p = NULL;
    *ret = (struct stretch){0};
    if (w) {
        p = find_in(&w->pieces, offset, &next);
        if (!p) {
            LIST_EACH_OF(const struct write_request, r, &w->requests, node) {
                if ((p = find_in(&r->pieces, offset, &next)) != NULL)
                    break;
            }
        }
        if (!p)
            p = find_in(&w->kept, offset, &next);
    }
    if (p) {
        ret->buf = p->buf;
        ret->at = p->at + (size_t)(offset - p->offset);
        if (p->offset + p->size < next)
            next = p->offset + p->size;
    }
    ret->size = next - offset;
}

/* ---- taking out ---- */

/* The blocks of its window that a run touches. */
struct blocks {
    size_t first, count;
};

static struct blocks blocks_of(const struct piece *first, const struct piece *last)
{
    size_t from = first->offset % WINDOW_SIZE / BLOCK_SIZE;
    size_t to = (last->offset + last->size - 1) % WINDOW_SIZE / BLOCK_SIZE;
    CHECK(first->offset / WINDOW_SIZE == (last->offset + last->size - 1) / WINDOW_SIZE &&
          from <= to);
    return (struct blocks){from, to - from + 1};
}

/* The run that begins with `first`: its last piece. */
static struct piece *run_end(const struct window *w, struct piece *first)
{
    struct piece *last = first;
    unsigned count = 1;
    while (count < NET_SLICES_MAX && last->node.next != &w->pieces) {
        struct piece *next = CONTAINER_OF(last->node.next, struct piece, node);
        if (next->offset != last->offset + last->size)
            break;
        last = next;
        count++;
    }
    return last;
}

bool write_buf_is_full(const struct window *w)
{
    if (list_empty(&w->pieces))
        return false;
    const struct piece *last = CONTAINER_OF(w->pieces.previous, struct piece, node);
    return last->offset + last->size == (w->index + 1) * WINDOW_SIZE;
}

/* Where the contiguous data that reaches the window's end begins. */
static struct list *full_run(const struct window *w)
{
    struct list *node = w->pieces.previous;
    const struct piece *first = CONTAINER_OF(node, struct piece, node);
    while (node->previous != &w->pieces) {
        const struct piece *before = CONTAINER_OF(node->previous, struct piece, node);
        if (before->offset + before->size != first->offset)
            break;
        node = node->previous;
        first = before;
    }
    return node;
}

static void move_pieces(struct piece *first, struct piece *last, struct list *pieces)
{
    for (struct list *n = &first->node, *stop = last->node.next; n != stop;) {
        struct list *next = n->next;
        list_remove(n);
        list_append(pieces, n);
        n = next;
    }
}

/* Moves the first run that may be sent now to `ret_pieces`, and marks its blocks as in flight.
 * Without `push`, only the data that reaches the window's end may be sent. False if there is no
 * such run. */
bool write_buf_take_run(struct window *w, bool push, struct list *ret_pieces)
{
    list_init(ret_pieces);
    if (!push && !write_buf_is_full(w))
        return false; /* without a look at the pieces: there may be hundreds that wait */
    for (struct list *node = push ? w->pieces.next : full_run(w); node != &w->pieces;) {
        struct piece *first = CONTAINER_OF(node, struct piece, node);
        struct piece *last = run_end(w, first);
        struct blocks blocks = blocks_of(first, last);
        if (!memchr(w->is_flying + blocks.first, 1, blocks.count)) {
            memset(w->is_flying + blocks.first, 1, blocks.count);
            move_pieces(first, last, ret_pieces);
            return true;
        }
        node = last->node.next;
    }
    return false;
}

static void unblock_run(struct window *w, const struct list *pieces)
{
    struct blocks blocks = blocks_of(CONTAINER_OF(pieces->next, struct piece, node),
                                     CONTAINER_OF(pieces->previous, struct piece, node));
    CHECK(!memchr(w->is_flying + blocks.first, 0, blocks.count));
    memset(w->is_flying + blocks.first, 0, blocks.count);
}

static void free_pieces(struct file_data *fd, struct list *pieces)
{
    LIST_EACH(node, pieces)
        piece_free(fd, CONTAINER_OF(node, struct piece, node));
}

/* The run's request has ended. Frees its pieces, and its blocks may be sent again. */
void write_buf_end_run(struct window *w, struct list *pieces)
{
    unblock_run(w, pieces);
    free_pieces(w->fd, pieces);
}

void write_buf_drop_all(struct file_data *fd)
{
    write_buf_release(fd, UINT64_MAX);
    LIST_EACH_OF(struct window, w, &fd->windows_unsent, node) {
        free_pieces(fd, &w->pieces);
        window_tidy(w);
    }
}

/* ---- kept pieces ---- */

/* A kept piece may stay for seconds, so it must not hold a buffer that is far larger. */
static void keep_piece(struct window *w, struct piece *piece)
{
    struct file_data *fd = w->fd;
    uint32_t cost = piece->size > BLOCK_SIZE ? piece->size : BLOCK_SIZE;
    if (piece->buf->capacity / 4 > cost) {
        struct buf *copy = buf_create(piece->size);
        memcpy(copy->data, piece->buf->data + piece->at, piece->size);
        buf_unref(piece->buf);
        piece->buf = copy;
        piece->at = 0;
    }
    list_remove(&piece->node);
    count_piece(fd, piece, -1);
    piece->room = 0;
    piece->cost = cost;
    piece->kept_at = fd->write_count;
    count_piece(fd, piece, 1);
    list_insert_before(remove_range(fd, &w->kept, piece->offset, piece->offset + piece->size),
                       &piece->node);
}

void write_buf_keep_run(struct window *w, struct list *pieces)
{
    unblock_run(w, pieces);
    LIST_EACH(node, pieces)
        keep_piece(w, CONTAINER_OF(node, struct piece, node));
    if (list_empty(&w->kept_node))
        list_append(&w->fd->windows_kept, &w->kept_node);
}

void write_buf_release(struct file_data *fd, uint64_t write_count)
{
    LIST_EACH_OF(struct window, w, &fd->windows_kept, kept_node) {
        LIST_EACH_OF(struct piece, piece, &w->kept, node)
            if (piece->kept_at <= write_count)
                piece_free(fd, piece);
        window_tidy(w);
    }
}

void write_buf_cut_kept(struct file_data *fd, uint64_t end)
{
    LIST_EACH_OF(struct window, w, &fd->windows_kept, kept_node) {
        (void)remove_range(fd, &w->kept, end, UINT64_MAX);
        window_tidy(w);
    }
}

void write_buf_unkeep(struct file_data *fd)
{
    CHECK(fd->request_count == 0);
    LIST_EACH_OF(struct window, w, &fd->windows_kept, kept_node) {
        LIST_EACH_OF(const struct piece, newer, &w->pieces, node)
            (void)remove_range(fd, &w->kept, newer->offset, newer->offset + newer->size);
        LIST_EACH_OF(struct piece, piece, &w->kept, node) {
            list_remove(&piece->node);
            count_piece(fd, piece, -1);
            piece->cost = 0;
            count_piece(fd, piece, 1);
            list_insert_before(
                remove_range(fd, &w->pieces, piece->offset, piece->offset + piece->size),
                &piece->node);
        }
        note_unsent(w);
        window_tidy(w);
    }
    CHECK(fd->kept_bytes == 0);
}

static uint64_t first_in(const struct list *layer, uint64_t lowest)
{
    uint64_t first =
        list_empty(layer) ? UINT64_MAX : CONTAINER_OF(layer->next, struct piece, node)->offset;
    return first < lowest ? first : lowest;
}

uint64_t write_buf_first_offset(const struct file_data *fd)
{
    uint64_t lowest = UINT64_MAX;
    MAP_EACH(e, &fd->windows) {
        const struct window *w = e->value;
        lowest = first_in(&w->kept, first_in(&w->pieces, lowest));
    }
    return lowest;
}

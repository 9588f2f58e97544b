/* Makes the file `to` equal to the file `from`, and sends only what differs (struct patch in
 * transfer.h). It resumes a large copy, and updates the files of a mirror. With `only_compares`
 * it writes nothing, and returns COPY_DIFFERS at the first difference.
 *
 * A chunk consists of *spans* of 1 MiB, and a span of *pieces* of 16 KiB. One request gets the
 * hashes of all pieces of a span. Each chunk takes two steps, in which several tasks work on its
 * spans:
 *
 * 1. compare_span fetches the hashes of both files, and decides what each block needs.
 * 2. send_span does that work for each *run* of blocks with the same need.
 *
 * A piece is skipped only if both hashes are known and equal, and if it ends within the file,
 * because a chunk may have old bytes behind the end. So the last piece is always fetched. It is
 * written only if it differs, because a write would make a clone copy its whole chunk.
 *
 * If `to` has a hole for a whole span, and the source seems to have no holes (`is_dense`), all
 * blocks must be sent anyway. The span is then *guessed*: the source is not asked for its
 * hashes. If holes matter (`minds_holes`) and a block of zeros arrives, the span is compared
 * after all.
 *
 * The *window* limits the bytes that all tasks have requested and not yet received. It follows
 * what the link has delivered in WINDOW_MS. For example, at 1 MiB/s it settles at about 2 MiB. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

enum {
    SPANS = CHUNK_SIZE / SPAN_BYTES,
    SPANS_AT_ONCE = 16,
    PIECE_BYTES = SPAN_PIECE_BLOCKS * BLOCK_SIZE,
    WINDOW_MIN = 256 << 10,
    WINDOW_MAX = 64 << 20,
    WINDOW_MS = 2000, /* a broken link wastes what is under way */
    SYNC_MS = 5000,   /* a kill wastes what is not committed */
    MAY_BE_HOLE = 1,  /* a result of send_run, besides 0 and errors */
};

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- the window ---- */

static uint64_t window_limit(const struct window *w)
{
    return w->limit < WINDOW_MIN ? WINDOW_MIN : smaller(w->limit, WINDOW_MAX);
}

static void window_enter(struct bulk_copy *c, size_t size)
{
    while (c->window.flying > 0 && c->window.flying + size > window_limit(&c->window))
        task_line_wait(c->tasks, &c->window.line);
    c->window.flying += size;
}

/* Every WINDOW_MS the limit is set from the measured rate. In between it can only grow, to the
 * bytes that have arrived since. */
static void window_leave(struct bulk_copy *c, size_t size)
{
    struct window *w = &c->window;
    uint64_t now_ms = loop_now_ms();
    CHECK(w->flying >= size);
    w->flying -= size;
    w->moved += size;
    if (now_ms >= w->since_ms + WINDOW_MS) {
        w->limit = w->moved * WINDOW_MS / (now_ms - w->since_ms);
        w->moved = 0;
        w->since_ms = now_ms;
    } else if (w->moved > w->limit) {
        w->limit = w->moved;
    }
    task_line_call(&w->line);
}

/* Reads into a new buffer, within the window and the rate limit. c->over is the error that has
 * stopped the whole copy. `is_unread` tells the caller that this file has caused the error. */
int patch_read(struct bulk_copy *c, struct side_file *from, uint64_t at, size_t size,
               struct buf **ret_block)
{
    size_t got = 0;
    window_enter(c, size);
    struct buf *block = buf_create(size);
    int status = c->over ? c->over : from->side->ops->read(from, at, size, block, &got);
    window_leave(c, size);
    from->is_unread |= status != 0 && status != c->over;
    if (status == 0 && got < size)
        status = COPY_CHANGED;
    if (status != 0) {
        buf_unref(block);
        return status;
    }
    copy_pace(c, size);
    *ret_block = block;
    return 0;
}

/* ---- the spans of one chunk, several at a time ---- */

enum block_work {
    BLOCK_STAYS,
    BLOCK_IS_SENT,    /* read from the source, and written */
    BLOCK_IS_FETCHED, /* read from the source, and written only if it differs */
    BLOCK_IS_PUNCHED, /* the source has a hole there */
};

struct chunk_work {
    struct patch *p;
    uint64_t at;           /* the offset of the chunk */
    uint64_t next;         /* both files have a hole from the end of the chunk up to here */
    unsigned count, taken; /* its spans, and those that a task has begun in this step */
    unsigned running;      /* the tasks that help the owner */
    int (*step)(struct chunk_work *w, unsigned span);
    int status;
    struct task *owner;
    uint8_t blocks[SPANS][SPAN_BLOCKS]; /* enum block_work */
    bool is_guessed[SPANS];             /* the source was not asked for its holes */
};

static void take_spans(struct chunk_work *w)
{
    while (w->status == 0 && w->taken < w->count) {
        int status = w->p->c->over ? w->p->c->over : w->step(w, w->taken++);
        w->status = w->status ? w->status : status;
    }
}

static void run_helper(void *arg)
{
    struct chunk_work *w = arg;
    take_spans(w);
    if (--w->running == 0)
        task_wake(w->owner);
}

static int run_step(struct chunk_work *w, int (*step)(struct chunk_work *w, unsigned span))
{
    w->step = step;
    w->taken = 0;
    for (; w->running + 1 < smaller(w->count, SPANS_AT_ONCE); w->running++)
        task_start(w->p->c->tasks, run_helper, w);
    take_spans(w);
    while (w->running > 0)
        task_wait(w->p->c->tasks);
    CHECK(w->status != 0 || w->taken == w->count); /* no span was left out */
    return w->status;
}

/* ---- 1. comparing ---- */

static int fetch_hashes(struct patch *p, struct side_file *f, uint64_t at,
                        struct span_hashes *ret_hashes, uint64_t *ret_next)
{
    window_enter(p->c, PIECE_BYTES); /* for the server's work, rather than for the reply */
    int status = f->side->ops->hashes(f, at, ret_hashes, ret_next);
    window_leave(p->c, PIECE_BYTES);
    f->is_unread |= status != 0;
    return status;
}

static int compare_span(struct chunk_work *w, unsigned span)
{
    static const struct span_hashes hole;
    struct patch *p = w->p;
    uint64_t at = w->at + (uint64_t)span * SPAN_BYTES, left = p->size - at;
    uint64_t wanted_next = at + SPAN_BYTES, had_next = UINT64_MAX;
    struct span_hashes wanted, had = hole;
    CHECK(!p->to->is_unclean); /* or a hole may hide bytes */
    int status = p->is_empty ? 0 : fetch_hashes(p, p->to, at, &had, &had_next);
    /* A span that `to` cannot read is sent whole. */
    if (p->repairs && (status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK)) {
        span_set_unknown(&had);
        had_next = at + SPAN_BYTES;
        status = 0;
    }
    span_set_unknown(&wanted);
    bool needs_all = left < PIECE_BYTES || memcmp(&had, &hole, sizeof had) == 0;
    w->is_guessed[span] = needs_all && p->is_dense && !p->only_compares;
    memset(w->blocks[span], BLOCK_STAYS, SPAN_BLOCKS);
    if (status == 0 && !w->is_guessed[span])
        status = fetch_hashes(p, p->from, at, &wanted, &wanted_next);
    if (status != 0)
        return status;
    for (uint32_t block = 0; block < SPAN_BLOCKS && (uint64_t)block * BLOCK_SIZE < left; block++) {
        uint32_t piece = block / SPAN_PIECE_BLOCKS;
        bool is_last = (piece + 1ul) * PIECE_BYTES > left;
        if (!is_last &&
            span_pieces_match(&wanted.pieces[piece], &had.pieces[piece], p->minds_holes))
            continue;
        bool may_be_equal = is_last && span_has_data(&had, block) && !had.pieces[piece].is_unknown;
        if (span_has_data(&wanted, block))
            w->blocks[span][block] = may_be_equal ? BLOCK_IS_FETCHED : BLOCK_IS_SENT;
        else if (span_has_data(&had, block))
            w->blocks[span][block] = BLOCK_IS_PUNCHED;
    }
    if (span + 1 == w->count)
        w->next = smaller(wanted_next, had_next);
    return 0;
}

/* ---- 2. sending ---- */

/* Compares the bytes themselves, because a hash may be unknown, or include bytes behind the end. */
static int check_run(struct patch *p, uint64_t at, size_t size)
{
    struct buf *wanted = NULL, *had = NULL;
    int status = patch_read(p->c, p->from, at, size, &wanted);
    if (status == 0)
        status = patch_read(p->c, p->to, at, size, &had);
    if (status == 0 && memcmp(wanted->data, had->data, size) != 0)
        status = COPY_DIFFERS;
    buf_unref(wanted);
    buf_unref(had);
    return status;
}

bool patch_has_zeros(const uint8_t *data, size_t size)
{
    static const uint8_t zeros[BLOCK_SIZE];
    for (size_t at = 0; at < size; at += BLOCK_SIZE)
        if (memcmp(data + at, zeros, (size_t)smaller(BLOCK_SIZE, size - at)) == 0)
            return true;
    return false;
}

static bool has_bytes(struct side_file *f, uint64_t at, const struct buf *wanted, size_t size)
{
    struct buf *had = buf_create(size);
    size_t got = 0;
    bool has = f->side->ops->read(f, at, size, had, &got) == 0 && got == size &&
               memcmp(had->data, wanted->data, size) == 0;
    buf_unref(had);
    return has;
}

/* Returns MAY_BE_HOLE if the run is guessed, and has a block of zeros. */
static int send_run(struct patch *p, enum block_work work, uint64_t at, size_t whole_size,
                    bool is_guessed)
{
    size_t size = (size_t)smaller(whole_size, p->size - at);
    struct buf *block;
    if (work == BLOCK_STAYS)
        return 0;
    CHECK(at < p->size && at % BLOCK_SIZE == 0);
    if (p->only_compares)
        return check_run(p, at, size);
    if (work == BLOCK_IS_PUNCHED)
        return p->to->side->ops->punch(p->to, at, whole_size);
    int status = patch_read(p->c, p->from, at, size, &block);
    if (status == 0 && is_guessed && p->minds_holes && patch_has_zeros(block->data, size)) {
        buf_unref(block);
        return MAY_BE_HOLE;
    }
    if (status == 0 && work == BLOCK_IS_FETCHED && has_bytes(p->to, at, block, size)) {
        buf_unref(block);
        return 0;
    }
    return status != 0 ? status : p->to->side->ops->write(p->to, at, block, size);
}

static int send_span(struct chunk_work *w, unsigned span)
{
    struct patch *p = w->p;
    const uint8_t *blocks = w->blocks[span];
    uint64_t at = w->at + (uint64_t)span * SPAN_BYTES;
    int status = 0;
    for (uint32_t first = 0, end; status == 0 && first < SPAN_BLOCKS; first = end) {
        uint64_t most = window_limit(&p->c->window) / 4 / BLOCK_SIZE;
        for (end = first + 1;
             end < SPAN_BLOCKS && blocks[end] == blocks[first] && end - first < most;)
            end++;
        status = send_run(p, blocks[first], at + (uint64_t)first * BLOCK_SIZE,
                          (size_t)(end - first) * BLOCK_SIZE, w->is_guessed[span]);
        /* `is_dense` came from the file's count of blocks, which may be too high. Get the
         * source's hashes, and repeat from this run. */
        if (status == MAY_BE_HOLE) {
            p->is_dense = false;
            status = compare_span(w, span);
            end = first;
        }
    }
    if (status == 0)
        p->c->counts.bytes_done += smaller(SPAN_BYTES, p->size - at);
    if (status != 0 || p->only_compares || loop_now_ms() < p->synced_ms + SYNC_MS)
        return status;
    p->synced_ms = loop_now_ms();
    return p->to->side->ops->finish(p->to, p->size);
}

/* Patches the chunks from `at` up to `end`, and skips those that are a hole in both files. */
int patch_range(struct patch *p, uint64_t at, uint64_t end)
{
    struct chunk_work *w = xmalloc(sizeof *w);
    int status = 0;
    CHECK(at % CHUNK_SIZE == 0);
    CHECK(p->from != p->to);
    CHECK(p->only_compares || p->to->end == p->size);
    end = smaller(end, p->size);
    p->synced_ms = p->synced_ms ? p->synced_ms : loop_now_ms();
    for (p->reached = at; status == 0 && p->reached < end;) {
        uint64_t stop = smaller(p->reached + CHUNK_SIZE, p->size);
        *w = (struct chunk_work){.p = p,
                                 .at = p->reached,
                                 .count =
                                     (unsigned)((stop - p->reached + SPAN_BYTES - 1) / SPAN_BYTES),
                                 .owner = task_self(p->c->tasks)};
        CHECK(w->count > 0 && w->count <= SPANS);
        status = run_step(w, compare_span);
        if (status == 0)
            status = run_step(w, send_span);
        if (status != 0)
            break;
        uint64_t next = w->next >= end ? end : w->next / CHUNK_SIZE * CHUNK_SIZE;
        p->reached = next > stop ? next : stop;
        p->c->counts.bytes_done += p->reached - stop;
    }
    free(w);
    return status;
}

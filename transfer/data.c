/* Copies and compares the contents of open files, and enforces the rate limit (copy.h).
 *
 * Within one cluster, a file is cloned as far as possible. The rest is copied in *stretches* of
 * one chunk each. Several tasks (coroutines) take stretches at once, so that the load spreads
 * over the servers. A stretch is read and written in *pieces* of SIDE_PIECE bytes. Holes are
 * skipped, and pieces of zeros become holes.
 *
 * A comparison reads both files, except between two clusters, where the servers hash the data.
 *
 * A failed read sets `is_unread` in its file, so that the caller can tell which side has failed.
 * c->over is the error that has stopped the whole run, or 0. */
#include <string.h>

#include "common/base/check.h"
#include "common/base/chunk.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

enum {
    STRETCHES_AT_ONCE = 8,
    PACE_AHEAD_US = 100000, /* allowed lead over the limit; saves a sleep per piece */
    PACE_LOOK_MS = 200,     /* longest sleep, so that a signal is noticed */
    COMMIT_MS = 30000,      /* a killed copy of a large file is resumed from its last commit */
};

/* ---- the limit ---- */

/* Counts `bytes` against the rate limit, and sleeps as long as the limit requires. c->paced_us
 * is the time at which the limit allows all bytes that were counted so far. */
void copy_pace(struct bulk_copy *c, uint64_t bytes)
{
    if (c->options.bytes_per_second == 0)
        return;
    uint64_t now = loop_now_us();
    if (c->paced_us < now)
        c->paced_us = now;
    c->paced_us += (uint64_t)((double)bytes * 1e6 / (double)c->options.bytes_per_second);
    uint64_t mine = c->paced_us; /* other tasks advance paced_us while this one sleeps */
    while (!c->over && (now = loop_now_us()) + PACE_AHEAD_US < mine) {
        uint64_t ms = (mine - now - PACE_AHEAD_US) / 1000 + 1;
        task_sleep_ms(c->tasks, ms < PACE_LOOK_MS ? ms : PACE_LOOK_MS);
    }
}

/* ---- copying ---- */

/* One file that is being copied, shared by its tasks. */
struct span {
    struct bulk_copy *c;
    struct side_file *from, *to;
    uint64_t size, next; /* where the next stretch begins */
    uint64_t committed_ms;
    bool has_holes;
    int status;
    unsigned running; /* the tasks that help the owner */
    struct task *owner;
};

static bool is_zero(const uint8_t *data, size_t size)
{
    return data[0] == 0 && memcmp(data, data + 1, size - 1) == 0;
}

/* Returns a new buffer, or NULL if all bytes are zero. COPY_CHANGED: the file has become
 * shorter. */
int copy_read_piece(struct side_file *from, uint64_t at, size_t size, struct buf **ret_block)
{
    CHECK(size > 0 && size <= SIDE_PIECE);
    struct buf *block = buf_create(size);
    size_t got = 0;
    int status = from->side->ops->read(from, at, size, block, &got);
    from->is_unread |= status != 0;
    if (status == 0 && got < size)
        status = COPY_CHANGED; /* it was longer when it was opened */
    bool has_data = status == 0 && !is_zero(block->data, size);
    if (status == 0)
        *ret_block = has_data ? block : NULL;
    if (!has_data)
        buf_unref(block);
    return status;
}

/* Returns COPY_CHANGED if the open source no longer matches its entry. */
int copy_check_unchanged(const struct node *from)
{
    struct entry after;
    const struct entry *now = &from->entry;
    int status = from->file->side->ops->look_again(from->file, &after);
    if (status == 0 && (after.size != now->size || after.mtime_ns != now->mtime_ns ||
                        after.ctime_ns != now->ctime_ns))
        status = COPY_CHANGED;
    return status;
}

static int copy_piece(struct span *s, uint64_t at, size_t size)
{
    struct buf *block = NULL;
    CHECK(at < s->size && size <= s->size - at);
    int status = copy_read_piece(s->from, at, size, &block);
    if (status == 0 && s->c->over)
        status = s->c->over;
    if (status != 0 || !block)
        buf_unref(block);
    else
        status = s->to->side->ops->write(s->to, at, block, size);
    if (status == 0) {
        s->c->counts.bytes_done += size;
        copy_pace(s->c, size);
    }
    if (status != 0 || loop_now_ms() < s->committed_ms + COMMIT_MS)
        return status;
    s->committed_ms = loop_now_ms();
    /* With the size 0, `finish` only commits what has been written. */
    return s->to->side->ops->finish(s->to, 0);
}

/* The source has a hole up to the offset `data`. Skips the stretches that lie wholly in it. */
static void skip_stretches(struct span *s, uint64_t data)
{
    uint64_t next = (data < s->size ? data : s->size) / CHUNK_SIZE * CHUNK_SIZE;
    if (next <= s->next)
        return;
    s->c->counts.bytes_done += next - s->next;
    s->next = next;
}

static int copy_range(struct span *s, uint64_t at, uint64_t end)
{
    int status = 0;
    while (at < end && status == 0 && s->status == 0) {
        uint64_t data = at, hole = end;
        if (s->has_holes)
            status = s->from->side->ops->next_data(s->from, at, s->size, &data, &hole);
        s->from->is_unread |= status != 0;
        if (status == 0)
            skip_stretches(s, data);
        data = data < end ? data : end;
        hole = hole < end ? hole : end;
        s->c->counts.bytes_done += data - at;
        for (at = data; at < hole && status == 0 && s->status == 0;) {
            size_t size = hole - at < SIDE_PIECE ? (size_t)(hole - at) : SIDE_PIECE;
            status = copy_piece(s, at, size);
            at += size;
        }
    }
    return status;
}

static void copy_stretches(struct span *s)
{
    while (s->status == 0 && s->next < s->size) {
        uint64_t at = s->next, left = s->size - at;
        uint64_t stretch = left < CHUNK_SIZE ? left : CHUNK_SIZE;
        s->next += stretch;
        int status = copy_range(s, at, at + stretch);
        if (s->status == 0)
            s->status = status;
    }
}

static void run_helper(void *arg)
{
    struct span *s = arg;
    copy_stretches(s);
    if (--s->running == 0)
        task_wake(s->owner);
}

/* Clones as much as the cluster allows; to->end tells how much. */
static int clone_data(struct bulk_copy *c, struct side_file *from, struct side_file *to,
                      uint64_t size)
{
    int status = 0;
    if (!to->side->ops->clone || from->side->client != to->side->client || size < CLONE_BYTES_MIN)
        return 0;
    while (status == 0 && to->end < size)
        status = c->over ? c->over : to->side->ops->clone(from, to, size - to->end);
    c->counts.bytes_done += to->end;
    return status == -ERR_NOT_SUPPORTED ? 0 : status;
}

/* Copies entry->size bytes into a new, empty file. */
int copy_data(struct bulk_copy *c, struct side_file *from, struct side_file *to,
              const struct entry *entry)
{
    CHECK(to->end == 0); /* zeros are not written, so old bytes would stay */
    int status = clone_data(c, from, to, entry->size);
    uint64_t cloned = to->end;
    if (status == 0 && to->side->ops->reserve)
        status = to->side->ops->reserve(to, entry->size);
    if (status != 0)
        return status;
    struct span s = {.c = c,
                     .from = from,
                     .to = to,
                     .size = entry->size,
                     .next = cloned,
                     .committed_ms = loop_now_ms(),
                     .has_holes = entry->stored < entry->size,
                     .owner = task_self(c->tasks)};
    uint64_t stretches = (entry->size - cloned + CHUNK_SIZE - 1) / CHUNK_SIZE;
    for (; s.running + 1 < stretches && s.running + 1 < STRETCHES_AT_ONCE; s.running++)
        task_start(c->tasks, run_helper, &s);
    copy_stretches(&s);
    while (s.running > 0)
        task_wait(c->tasks);
    CHECK(s.status != 0 || s.next >= s.size);
    return s.status;
}

/* ---- comparing ---- */

/* One of two files that are compared, and the range with data that was found in it last. */
struct compared {
    struct side_file *file;
    struct buf *block;
    uint64_t begin, end;
};

/* Moves *at over what is a hole in both files. It stops at the last byte, because the end of a file
 * that is too short looks like a hole. */
static int skip_holes(struct compared both[2], uint64_t size, uint64_t *at)
{
    uint64_t data = size - 1;
    for (struct compared *f = both; f < both + 2; f++) {
        int status = *at < f->end
                         ? 0
                         : f->file->side->ops->next_data(f->file, *at, size, &f->begin, &f->end);
        f->file->is_unread |= status != 0;
        if (status != 0)
            return status;
        data = f->begin < data ? f->begin : data;
    }
    *at = data > *at ? data : *at;
    return 0;
}

static int compare_piece(struct compared both[2], uint64_t at, size_t size)
{
    for (struct compared *f = both; f < both + 2; f++) {
        size_t got = 0;
        int status = f->file->side->ops->read(f->file, at, size, f->block, &got);
        f->file->is_unread |= status != 0;
        if (status != 0 || got != size)
            return status != 0 ? status : COPY_DIFFERS;
    }
    return memcmp(both[0].block->data, both[1].block->data, size) == 0 ? 0 : COPY_DIFFERS;
}

static bool has_size(const struct side_file *f, uint64_t size)
{
    return f->opened.size >= size || f->end >= size;
}

static int compare_hashes(struct bulk_copy *c, struct side_file *one, struct side_file *other,
                          uint64_t size)
{
    struct patch p = {.c = c, .from = one, .to = other, .size = size, .only_compares = true};
    int status = patch_range(&p, 0, size);
    c->counts.bytes_done -= p.reached < c->counts.bytes_done ? p.reached : 0; /* none was copied */
    return status == COPY_CHANGED ? COPY_DIFFERS : status;
}

/* Compares the first `size` bytes; a hole equals zeros. Returns 0, COPY_DIFFERS, or a read
 * error. */
int copy_compare(struct bulk_copy *c, struct side_file *one, struct side_file *other, uint64_t size)
{
    if (copy_is_between_clusters(one->side, other->side) && has_size(one, size) &&
        has_size(other, size))
        return compare_hashes(c, one, other, size);
    struct compared both[2] = {{.file = one, .block = buf_create(SIDE_PIECE)},
                               {.file = other, .block = buf_create(SIDE_PIECE)}};
    int status = 0;
    for (uint64_t at = 0; at < size && status == 0; at += SIDE_PIECE) {
        if (size - at > SIDE_PIECE) /* for one piece, a read is as cheap as a seek */
            status = skip_holes(both, size, &at);
        size_t want = size - at < SIDE_PIECE ? (size_t)(size - at) : SIDE_PIECE;
        if (status == 0)
            status = compare_piece(both, at, want);
        if (status == 0 && c->over)
            status = c->over;
        copy_pace(c, want);
    }
    buf_unref(both[0].block);
    buf_unref(both[1].block);
    return status;
}

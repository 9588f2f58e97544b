/* Runs the operations that need a file for themselves. Each is a struct resize, and the file's gate
 * (gate.c) is closed from its start to its end. The kinds are:
 * - TRUNCATE, and GROW and ZERO: a fallocate that may extend the file, and one that may not.
 * - Preconditions of a call at the gate: GAP zeroes the gap before a write beyond the end, RENEW
 *   raises the chunk generation, and MAP loads the chunk map.
 * - COW and CLONE, which continue in cow.c and clone.c after step 1.
 *
 * The steps, of which each kind skips those that it does not need:
 * 1. Flush the earlier writes (resize_start, on_flushed), unless it prepares their resend.
 * 2. Zero the requested range and the gap on the chunkservers, and sync that (zero_begin,
 * zero_more).
 * 3. Reserve disk space (reserve.c).
 * 4. Tell the leader (resize_tell_leader).
 * 5. After a truncate, trim the chunk that has the new end (trim_begin).
 * 6. Call back, and open the gate (resize_finish).
 *
 * The *gap* is the range between the old end and a higher new one. It must read as zeros, but a
 * chunk of an older generation may still have bytes there (D9). Example: a truncate from 9,000 to
 * 5,000 bytes raises the file's generation, and trims the chunk only to the block boundary at
 * 8,192. If the file then grows to 7,000, step 2 zeroes [5,000, 7,000).
 *
 * Two kinds of fallocate count as writes of no bytes: they only make the file dirty, and the next
 * flush commits them. Zeros beyond the end need none of the steps. A small reservation in existing
 * chunks that keeps the size commits nothing in steps 1 and 4, but still has its space on all
 * replicas when it ends.
 *
 * `r->status` has the first error. `at_leader` is set while a request to the leader is under way.
 * Such a request cannot be cancelled, so its callback frees a resize that was abandoned
 * meanwhile. */
#include <stdlib.h>

#include "client/file/resize.h"
#include "client/file/deleg_driver.h"
#include "client/file/resend.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/core/meta_call.h"
#include "client/file/attr.h"

#include "common/base/banned.h"

enum {
    TRIM_MS = 2000, /* the truncate has already succeeded, so its trim waits only briefly */
};

struct resize *resize_new(struct file_data *fd, enum resize_kind kind,
                          const struct client_caller *who)
{
    struct resize *r = xcalloc(1, sizeof *r);
    r->fd = fd;
    r->kind = kind;
    r->who = caller_keep(who);
    list_init(&r->node);
    list_init(&r->changes);
    loop_timer_init(&r->timer, fd->f->c->loop, NULL, r);
    return r;
}

static void resize_free(struct resize *r)
{
    loop_timer_stop(&r->timer);
    caller_release(&r->who);
    free(r);
}

static void call_back(struct resize *r, int status, const struct wire_attr *attr)
{
    if (r->done)
        r->done(r->arg, status, attr);
    else
        r->done_plain(r->arg, status);
}

/* Fails a resize that has not started. */
void resize_refuse(struct resize *r, int status)
{
    call_back(r, status, NULL);
    resize_free(r);
}

void resize_finish(struct resize *r, int status, const struct wire_attr *attr)
{
    struct file_data *fd = r->fd;
    struct client_file *f = r->f;
    uint64_t abandons = fd->abandons;
    CHECK(list_empty(&r->changes) && !r->at_leader && !r->abandoned);
    list_remove(&r->node);
    read_ahead_drop(fd, 0, UINT64_MAX);
    call_back(r, status, attr);
    resize_free(r);
    if (f->data == fd && fd->abandons == abandons)
        gate_open(fd);
    file_drop(f);
}

bool resize_has_lost_deleg(const struct resize *r)
{
    return client_is_mount(r->f->c) && r->sessions_lost != r->f->c->counters.sessions_lost;
}

struct chunk_change *chunk_change_new(struct resize *r, struct chunk_place place, chunk_io_fn *done)
{
    struct chunk_change *change = xcalloc(1, sizeof *change);
    change->resize = r;
    change->io = (struct chunk_io){
        .c = r->f->c,
        .inode = r->f->inode,
        .id = place.id,
        .layout = place.layout,
        .deadline_ms = r->deadline_ms,
        .done = done,
    };
    list_append(&r->changes, &change->node);
    r->change_count++;
    return change;
}

void chunk_change_free(struct chunk_change *change)
{
    list_remove(&change->node);
    CHECK(change->resize->change_count > 0);
    change->resize->change_count--;
    free(change);
}

/* ---- a fallocate that counts as a write ---- */

/* True if the size may rise to r->size as by a write: the mount has the write delegation, and all
 * bytes beyond the end are zeros. They may not be after a truncate or a failed write (D72). */
static bool may_act_as_write(const struct resize *r)
{
    const struct client_file *f = r->fd->f;
    bool has_failed_write = r->fd->fail_floor != UINT64_MAX || delegs_is_unclean(f->c, f->inode);
    return client_is_mount(f->c) && !has_failed_write && !resize_meets_old_bytes(f, r->size);
}

/* A new chunk needs the commit, which keeps it from counting as dead. So does a new size, which
 * other hosts must see at once (P3). A range of WINDOW_SIZE lies in at most two chunks. */
static bool is_small_reservation(const struct resize *r)
{
    if (r->reserve_end == 0 || r->reserve_end - r->reserve_from > WINDOW_SIZE)
        return false;
    bool has_chunks =
        file_locate(r->f, r->reserve_from).exists && file_locate(r->f, r->reserve_end - 1).exists;
    bool keeps_size = r->size <= r->f->attr.size;
    return has_chunks && keeps_size && !r->fd->is_commit_due && may_act_as_write(r);
}

static void make_dirty(const struct resize *r, uint64_t from, uint64_t end)
{
    struct client_handle writer = {
        .uid = r->who.uid, .gid = r->who.gid, .marks = r->who.flags & CALLER_FOR_NFS_USER};
    CHECK(!delegs_was_lost(r->fd->f->c, r->fd->f->inode)); /* L16 */
    file_data_dirty(r->fd, &writer, from, end);
}

/* Gives the file its new size and time. The reserved range within that size counts as written.
 * A reservation is no overwrite, so each sync commits it. */
static void act_as_write(const struct resize *r)
{
    uint64_t end = r->size;
    if (r->kind != RESIZE_GROW)
        end = offset_clamp(r->reserve_end, 0, file_size(r->fd->f));
    uint64_t from = r->reserve_end != 0 ? offset_clamp(r->reserve_from, 0, end) : end;
    make_dirty(r, from, end);
    if (r->reserve_end != 0)
        r->fd->f->dirty_has_grown = true;
}

bool resize_try_locally(struct resize *r)
{
    bool only_zeroes = r->kind == RESIZE_GROW && r->reserve_end == 0;
    if (!only_zeroes || r->zero_from < file_size(r->fd->f) || !may_act_as_write(r))
        return false;
    read_ahead_drop(r->fd, file_size(r->fd->f), UINT64_MAX);
    act_as_write(r);
    call_back(r, 0, NULL);
    resize_free(r);
    return true;
}

/* ---- the leader's part ---- */

bool resize_is_abandoned(struct resize *r)
{
    r->at_leader = false;
    if (!r->abandoned)
        return false;
    file_drop(r->f);
    resize_free(r);
    return true;
}

/* D87: a request that has timed out may still take effect, until the leader applies a later change
 * of this session. So the file becomes unclean, and its next change waits for a renewal and a new
 * map. It also becomes dirty, so that no other mount gets it before that renewal. */
void resize_note_reply(const struct resize *r, int status)
{
    struct client_file *f = r->f;
    if (status == 0 || err_retry(status) == RETRY_NEVER)
        return;
    f->may_lack_slots = true;
    if (!client_is_mount(f->c) || resize_has_lost_deleg(r))
        return;
    delegs_set_unclean(f->c, f->inode, true);
    make_dirty(r, 0, 0);
}

static bool trim_begin(struct resize *r, const struct wire_attr *attr);

/* The leader has truncated the file. Chunks beyond the new end need no sync or commit any more, and
 * with a new generation the file is no longer unclean. */
static void on_size_set(void *arg, int status, const struct wire_attr *attr)
{
    struct resize *r = arg;
    if (resize_is_abandoned(r))
        return;
    resize_note_reply(r, status);
    if (status == 0) {
        uint64_t cut = (attr->size + CHUNK_SIZE - 1) / CHUNK_SIZE;
        CHUNK_STATES_EACH(state, &r->fd->chunks)
            if (state->index >= cut)
                chunk_state_reset(state);
    }
    if (status == 0 && attr->chunk_generation != r->attr.chunk_generation)
        delegs_set_unclean(r->f->c, r->f->inode, false);
    if (status == 0 && attr->size == 0) /* a program that rewrites the file misses nothing */
        (void)client_inode_take_error(r->f);
    if (status != 0 || !trim_begin(r, attr))
        resize_finish(r, status, attr);
}

static void on_renewed(void *arg, int status, const struct wire_attr *attr)
{
    struct resize *r = arg;
    if (resize_is_abandoned(r))
        return;
    if (status == 0)
        delegs_set_unclean(r->f->c, r->f->inode, false);
    resize_finish(r, status != 0 && resize_has_lost_deleg(r) ? -ERR_ASK_AGAIN : status, attr);
}

static void on_committed(void *arg, int status)
{
    struct resize *r = arg;
    if (resize_is_abandoned(r))
        return;
    resize_note_reply(r, status);
    /* All was flushed before, and nothing was written since: the commit has named every new one. */
    if (status == 0 && r->reserve_end != 0)
        CHUNK_STATES_EACH(state, &r->fd->chunks)
            state->made = false;
    resize_finish(r, status, NULL);
}

void resize_tell_leader(struct resize *r)
{
    struct client_file *f = r->f;
    CHECK(list_empty(&r->changes) && !r->at_leader); /* D46: the zeros come first */
    if (r->status != 0 || resize_has_lost_deleg(r)) {
        resize_finish(r, r->status != 0 ? r->status : -ERR_ASK_AGAIN, NULL);
    } else if (r->kind == RESIZE_TRUNCATE) {
        r->at_leader = true;
        r->attr = f->attr;
        file_set_size(f, &r->who, r->size, r->by_handle, r->deadline_ms, on_size_set, r);
    } else if (r->kind == RESIZE_RENEW) {
        r->at_leader = true;
        file_renew(f, &r->who, r->by_handle, r->deadline_ms, on_renewed, r);
    } else if (r->is_like_write) {
        act_as_write(r);
        resize_finish(r, 0, NULL);
    } else if (r->commits) {
        r->at_leader = true;
        f->writer_uid = r->who.uid;
        f->writer_gid = r->who.gid;
        f->writer_marks = r->who.flags & CALLER_FOR_NFS_USER;
        struct commit_slots slots =
            commit_slots_take(r->fd, SLOTS_TOUCHED | (r->reserve_end != 0 ? SLOTS_MADE : 0u));
        file_commit(f, r->size, client_time_ns(f->c), &slots, r->deadline_ms, on_committed, r);
        commit_slots_release(&slots);
    } else {
        resize_finish(r, 0, NULL);
    }
}

/* ---- trimming the chunk with the new end ---- */

/* If the trim fails, bytes stay beyond the end, where no read reaches them. */
static void on_trimmed(struct chunk_io *io, int status)
{
    struct chunk_change *change = CONTAINER_OF(io, struct chunk_change, io);
    struct resize *r = change->resize;
    if (status == 0 && io->kind == CHUNK_IO_CHANGE) {
        struct chunk_state *state = chunk_state_get(&r->fd->chunks, io->id.index);
        state->generation = io->id.generation;
        state->blocks = io->blocks;
        state->blocks_new = true;
    }
    chunk_change_free(change);
    resize_finish(r, 0, &r->attr);
}

/* Trims the chunk, but only at the version that was just read, because the request may arrive after
 * later writes (D9). It trims at a block boundary, so no block is rewritten. It never extends the
 * chunk, which would hide a loss (D8). If the chunk has no bytes beyond the end, it zeroes that
 * range instead, which frees reserved space. */
static void on_version_known(struct chunk_io *io, int status)
{
    struct chunk_change *asked = CONTAINER_OF(io, struct chunk_change, io);
    struct resize *r = asked->resize;
    uint32_t end = (uint32_t)(r->size % CHUNK_SIZE + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    bool has_bytes = io->chunk_length > end;
    buf_unref(io->data);
    if (status != 0 || io->version.epoch == 0 || resize_has_lost_deleg(r)) {
        on_trimmed(io, status);
        return;
    }
    CHECK(r->kind == RESIZE_TRUNCATE && end >= r->size % CHUNK_SIZE && end > 0 && end < CHUNK_SIZE);
    struct chunk_change *trim = chunk_change_new(r, file_locate(r->f, r->size), on_trimmed);
    trim->io.id = io->id; /* the version is of this chunk, even if the map has changed */
    trim->io.kind = CHUNK_IO_CHANGE;
    trim->io.change = has_bytes ? CHANGE_TRUNCATE : CHANGE_ZERO; /* else there are reservations */
    trim->io.offset = has_bytes ? 0 : end;
    trim->io.length = has_bytes ? end : CHUNK_SIZE - end;
    trim->io.version = io->version;
    chunk_change_free(asked);
    chunk_io_start(&trim->io);
}

/* Starts the trim, after the leader has set the new size in `attr`. It first reads the chunk's
 * version. False if there is nothing to trim, or if the chunk is frozen. A tool does not trim,
 * because it has no delegation. */
static bool trim_begin(struct resize *r, const struct wire_attr *attr)
{
    struct chunk_place place = file_locate(r->f, r->size);
    uint64_t end = (r->size + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    bool has_shrunk =
        r->attr.size > end || (r->attr.size >= r->size && r->attr.blocks > attr->blocks);
    if (!client_is_mount(r->f->c) || !has_shrunk || end % CHUNK_SIZE == 0 || !place.exists ||
        file_is_frozen_at(r->f, place))
        return false;
    r->attr = *attr;
    r->deadline_ms = loop_now_ms() + TRIM_MS;
    struct chunk_change *ask = chunk_change_new(r, place, on_version_known);
    ask->io.kind = CHUNK_IO_READ;
    ask->io.flags = CHUNK_READ_CRCS;
    ask->io.length = BLOCK_SIZE;
    chunk_io_start(&ask->io);
    return true;
}

/* ---- zeros ---- */

static void zero_more(struct resize *r);

static void on_zeros_synced(struct chunk_io *io, int status)
{
    struct chunk_change *sync = CONTAINER_OF(io, struct chunk_change, io);
    struct resize *r = sync->resize;
    if (status == -ERR_FORGOTTEN) /* step 2 begins again */
        r->next_chunk = r->first_chunk;
    else if (status != 0 && status != -ERR_STALE_HANDLE && r->status == 0)
        r->status = status;
    chunk_change_free(sync);
    zero_more(r);
}

/* D46: the zeros are on the disks before the call ends, and before the file grows over them. Else a
 * power cut would bring back what a program has removed. */
static void sync_zeros(struct resize *r, const struct chunk_io *zero)
{
    struct chunk_place place = {.id = zero->id, .layout = zero->layout};
    struct chunk_io *io = &chunk_change_new(r, place, on_zeros_synced)->io;
    io->kind = CHUNK_IO_CHANGE;
    io->change = CHANGE_SYNC;
    io->since_epoch = zero->version_epoch;
    chunk_io_start(io);
}

static void on_zeroed(struct chunk_io *io, int status)
{
    struct chunk_change *zero = CONTAINER_OF(io, struct chunk_change, io);
    struct resize *r = zero->resize;
    /* A missing chunk may have moved, so step 2 is repeated once with a new map. A chunk that is
     * deleted even then needs no zeros. */
    if ((status == -ERR_LOST_CHUNK || status == -ERR_STALE_HANDLE) && !r->refreshed)
        r->is_map_old = true;
    else if (status != 0 && status != -ERR_STALE_HANDLE && r->status == 0)
        r->status = status;
    if (status == 0) {
        struct chunk_state *state = chunk_state_get(&r->fd->chunks, io->id.index);
        state->generation = io->id.generation;
        state->blocks = io->blocks;
        state->blocks_new = true;
        sync_zeros(r, io);
    }
    chunk_change_free(zero);
    zero_more(r);
}

/* True if a truncate or a dead writer may have left bytes in the chunk beyond the file's end. A
 * chunk of the file's present generation has only what was written since. */
static bool may_have_old_bytes(const struct client_file *f, struct chunk_place place)
{
    return place.exists && (place.has_origin || place.id.generation != f->attr.chunk_generation);
}

/* Zeroes the chunk's part of the requested range. In a truncated chunk it also zeroes the gap up to
 * the new size. */
static void zero_chunk(struct resize *r, uint64_t start)
{
    struct chunk_place place = file_locate(r->f, start);
    uint64_t from = offset_clamp(r->zero_from, start, start + CHUNK_SIZE);
    uint64_t end = offset_clamp(r->zero_end, start, start + CHUNK_SIZE);
    if (r->gap_from != UINT64_MAX && may_have_old_bytes(r->f, place)) {
        uint64_t gap = offset_clamp(r->gap_from, start, start + CHUNK_SIZE);
        from = end <= from || gap < from ? gap : from;
        end = offset_clamp(r->size, start, start + CHUNK_SIZE);
    }
    if (!place.exists || end <= from)
        return;
    /* A frozen chunk must never change (F2). The gate copies such chunks first, but has seen
     * another size or map. So the call starts again. */
    if (file_is_frozen_at(r->f, place)) {
        r->status = -ERR_ASK_AGAIN;
        return;
    }
    /* Only what the program has asked for, or what lies between the old and the new end. */
    CHECK(from >= r->gap_from || (from >= r->zero_from && from < r->zero_end));
    CHECK(end <= r->zero_end || (r->gap_from != UINT64_MAX && end <= r->size));
    struct chunk_change *zero = chunk_change_new(r, place, on_zeroed);
    zero->io.kind = CHUNK_IO_CHANGE;
    zero->io.change = CHANGE_ZERO;
    zero->io.offset = (uint32_t)(from - start);
    zero->io.length = (uint32_t)(end - from);
    chunk_io_start(&zero->io);
}

/* Once more from the start, with the chunks as they are now: zeros do no harm twice. */
static void on_map_again(void *arg, int status)
{
    struct resize *r = arg;
    if (resize_is_abandoned(r))
        return;
    if (r->status == 0)
        r->status = status;
    r->next_chunk = r->first_chunk;
    zero_more(r);
}

/* Keeps up to CHANGES_MAX requests for zeros in flight, and starts the next step after the last. */
static void zero_more(struct resize *r)
{
    if (resize_has_lost_deleg(r))
        r->status = -ERR_ASK_AGAIN;
    while (r->status == 0 && r->next_chunk < r->end_chunk && r->change_count < CHANGES_MAX)
        zero_chunk(r, (uint64_t)r->next_chunk++ * CHUNK_SIZE);
    if (r->change_count != 0)
        return;
    if (r->is_map_old && r->status == 0) {
        r->is_map_old = false;
        r->refreshed = r->at_leader = true;
        file_refresh(r->f, r->deadline_ms, on_map_again, r);
    } else if (r->status == 0 && r->reserve_end != 0) {
        reserve_begin(r);
    } else {
        resize_tell_leader(r);
    }
}

/* Where the gap begins. Nothing of a stranded file's growth is on the servers. */
static uint64_t stored_size(const struct client_file *f)
{
    return file_is_stranded(f) ? f->attr.size : file_size(f);
}

/* True if growth to `size` has a gap that must be zeroed. */
bool resize_meets_old_bytes(const struct client_file *f, uint64_t size)
{
    uint64_t old = stored_size(f);
    if (size <= old)
        return false;
    for (uint64_t index = old / CHUNK_SIZE; index * CHUNK_SIZE < size; index++)
        if (may_have_old_bytes(f, file_locate(f, index * CHUNK_SIZE)))
            return true;
    return false;
}

static void on_map_loaded(void *arg, int status);

/* Step 2. It finds the chunks to visit. `gap_from` is the old end, or UINT64_MAX if no gap needs
 * zeros. No write may be in flight, because it could arrive after the zeros (B14). */
static void zero_begin(struct resize *r)
{
    uint64_t old = stored_size(r->f), from = r->zero_from, end = r->zero_end;
    CHECK(r->fd->request_count == 0 && (r->fd->buffered_bytes == 0 || file_is_stranded(r->f)));
    r->gap_from = UINT64_MAX;
    if (r->kind == RESIZE_MAP) {
        r->at_leader = true;
        file_refresh(r->f, r->deadline_ms, on_map_loaded, r);
        return;
    }
    if (r->kind != RESIZE_ZERO && resize_meets_old_bytes(r->f, r->size)) {
        CHECK(r->zero_end == 0 || r->zero_end == r->size); /* so no data lies between the two */
        r->gap_from = old;
        from = end <= from || old < from ? old : from;
        end = r->size;
    }
    if (end > from) {
        r->first_chunk = r->next_chunk = (uint32_t)(from / CHUNK_SIZE);
        r->end_chunk = (uint32_t)((end - 1) / CHUNK_SIZE) + 1;
    }
    zero_more(r);
}

static void on_map_loaded(void *arg, int status)
{
    struct resize *r = arg;
    if (resize_is_abandoned(r))
        return;
    r->status = status;
    if (status == 0 && r->f->may_lack_slots && !resize_has_lost_deleg(r)) {
        r->f->may_lack_slots = false;
        file_discard_pages(r->f); /* the kernel may still have what a late truncate has removed */
    }
    resize_tell_leader(r);
}

static void begin(struct resize *r)
{
    if (r->kind == RESIZE_COW)
        cow_begin(r);
    else if (r->kind == RESIZE_CLONE)
        clone_begin(r);
    else
        zero_begin(r);
}

static void on_flushed(void *arg, int status)
{
    struct resize *r = arg;
    if (r->fd->abandons != r->abandons)
        return; /* resize_abandon comes next */
    if (file_is_stranded(r->f)) {
        resize_finish(r, -ERR_ASK_AGAIN, NULL);
        return;
    }
    r->deadline_ms = flush_deadline(r->fd, r->deadline_ms);
    if (r->is_like_write && (status != 0 || !is_small_reservation(r))) {
        r->is_like_write = false;
        flush_start(r->fd, FLUSH_STEP, r->deadline_ms, on_flushed, r);
        return;
    }
    /* A failed flush stops the resize in three cases. Its writes may still be in flight or be sent
     * again, and could arrive after the resize (B14). Or the file would grow over the remains of a
     * failed write (D40). */
    bool shows_failed =
        status != 0 && r->size > file_size(r->f) && delegs_is_unclean(r->f->c, r->f->inode);
    /* Or its commit is still due, and would undo the truncate by bringing the old size back
     * (L44). */
    bool awaits_commit = status != 0 && r->kind == RESIZE_TRUNCATE && r->f->dirty;
    bool has_writes = r->fd->windows.count != 0 && !r->is_like_write;
    bool makes_generation = r->kind == RESIZE_COW || r->kind == RESIZE_CLONE;
    if (has_writes || shows_failed || awaits_commit) {
        CHECK(status != 0);
        r->status = status;
        resize_tell_leader(r);
    } else if (makes_generation && r->f->dirty) { /* which would void a later commit */
        resize_finish(r, status != 0 ? status : -ERR_IO, NULL);
    } else {
        begin(r); /* any other error of the flush is kept with the file */
    }
}

/* Step 1. The caller has closed the gate. Takes ownership of `r`. */
void resize_start(struct resize *r, uint64_t deadline_ms)
{
    CHECK(r->fd->gate_closed);
    r->deadline_ms = deadline_ms;
    r->f = file_hold(r->fd->f);
    r->abandons = r->fd->abandons;
    r->sessions_lost = r->f->c->counters.sessions_lost;
    r->is_like_write = is_small_reservation(r);
    list_append(&r->fd->resizes, &r->node);
    read_ahead_drop(r->fd, 0, UINT64_MAX);
    if (file_is_stranded(r->f))
        begin(r);
    else
        flush_start(r->fd, r->is_like_write ? FLUSH_DRAIN : FLUSH_STEP, deadline_ms, on_flushed, r);
}

/* Cancels the file's resizes, and fails them with `status`. The caller opens the gate. */
void resize_abandon(struct file_data *fd, int status)
{
    while (!list_empty(&fd->resizes)) {
        struct resize *r = CONTAINER_OF(fd->resizes.next, struct resize, node);
        list_remove(&r->node);
        while (!list_empty(&r->changes)) {
            struct chunk_change *zero = CONTAINER_OF(r->changes.next, struct chunk_change, node);
            chunk_io_cancel(&zero->io);
            list_remove(&zero->node);
            free(zero);
        }
        call_back(r, status, NULL);
        r->abandoned = true; /* freed at the leader's reply, or now */
        if (r->at_leader)
            continue;
        file_drop(r->f);
        resize_free(r);
    }
}

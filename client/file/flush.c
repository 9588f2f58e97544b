/* Flushes a file, for a close, an fsync or a recall, or on the client's own initiative. A flush
 * passes these stages:
 *
 * 1. DATA: it sends all buffered writes, and waits for their replies. New writes wait at the gate
 *    (gate.c) meanwhile, so the stage ends. The flush then notes the size and time that it will
 *    commit (flush_resume). All flushes in this stage leave it together.
 * 2. QUEUED: it waits until it is the file's first flush. Only that one goes further.
 * 3. SYNC: it makes chunks stable on the chunkservers' disks (start_syncs, flush_sync.c).
 * 4. COMMIT: it gives the leader the size, the time and the new chunks (commit).
 * 5. It ends (finish), and frees the kept pieces that it has made durable. The file is clean if all
 *    is committed, and no write came after stage 1.
 *
 * DRAIN skips stages 3 and 4. After a pure overwrite they run in parallel, and FDATASYNC omits
 * stage 4. So does FSYNC while the file has a mark (mark.c). If the file is stranded (resend.c),
 * its flushes return to stage 1.
 *
 * A flush can fail in two ways. If it is `late`, a stage has timed out: nothing is dropped, and the
 * next flush tries again (B14). Any other failure loses data, and is kept as the file's error
 * (file_fail), which raises `error_count`.
 *
 * Terms: `write_count` counts the writes that the file has accepted, and `committed_count` is its
 * value at the last commit. A chunk is `made` if this client has created it and not committed it. A
 * file is *unclean* if its chunks may have bytes beyond its end. `unflushed_news` is not 0 if the
 * leader may have an unflushed tail of the file. `f->place` is a position that is reserved for the
 * file's commit in the write-behind queue. */
#include <stdlib.h>

#include "client/core/clock.h"
#include "client/core/kept.h"
#include "client/core/queue.h"
#include "client/core/tail.h"
#include "client/file/attr.h"
#include "client/file/deleg_driver.h"
#include "client/file/flush.h"
#include "client/file/map_load.h"
#include "client/file/resend.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    SYNCS_MAX = 16,              /* chunk syncs under way per file */
    SYNCS_LAST_PIECES_MAX = 256, /* for more, one round trip is not worth the search for the last */
    LATE_MS = 50,   /* a flush times out after its writes, so that it reports their error */
    LAST_MS = 1000, /* the least time for a commit, even if failed writes have used it all */
};

static void advance(struct file_data *fd);

static void flush_free(struct flush *flush)
{
    struct client_file *f = flush->f;
    loop_timer_stop(&flush->timer);
    CHECK(list_empty(&flush->node) && list_empty(&flush->syncs));
    free(flush->todo);
    commit_slots_release(&flush->slots);
    free(flush);
    file_drop(f);
}

static void flush_end(struct flush *flush, int status)
{
    list_remove(&flush->node);
    flush->done(flush->arg, status);
    flush_free(flush);
}

/* ---- a stranded file ---- */

static void rewind_flush(struct flush *flush)
{
    struct file_data *fd = flush->fd;
    fd->flushes_of_data -= flush->stage == FLUSH_DATA;
    if (flush->kind == FLUSH_STEP || flush->kind == FLUSH_DRAIN) {
        flush_end(flush, -ERR_ASK_AGAIN);
        return;
    }
    free(flush->todo);
    commit_slots_release(&flush->slots);
    flush->todo = NULL;
    flush->slots = (struct commit_slots){0};
    flush->todo_count = flush->todo_next = 0;
    flush->is_void = flush->has_committed = flush->has_renewed = flush->stays_dirty = false;
    flush->late = 0;
    flush->stage = FLUSH_DATA;
    fd->flushes_of_data++;
    loop_timer_start_at_ms(&flush->timer, flush_deadline(fd, flush->deadline_ms) + LATE_MS);
}

/* Takes the flushes one by one from the file, because the end of a step may start another. */
void flush_rewind(struct file_data *fd)
{
    struct list all;
    list_take_all(&all, &fd->flushes);
    LIST_EACH_OF(struct flush, flush, &all, node)
        flush_cancel_syncs(flush);
    while (!list_empty(&all)) {
        struct flush *flush = CONTAINER_OF(all.next, struct flush, node);
        list_remove(&flush->node);
        list_append(&fd->flushes, &flush->node);
        if (flush->stage == FLUSH_COMMIT)
            flush->is_void = true;
        else
            rewind_flush(flush);
    }
}

bool flush_is_at_leader(const struct file_data *fd)
{
    LIST_EACH_OF(const struct flush, flush, &fd->flushes, node)
        if (flush->stage == FLUSH_COMMIT)
            return true;
    return false;
}

/* The first step at each reply of the leader. True if the reply no longer matters. */
static bool is_outdated(struct flush *flush)
{
    if (flush->abandoned) {
        flush_free(flush);
        return true;
    }
    if (!flush->is_void)
        return false;
    struct file_data *fd = flush->fd;
    struct client_file *f = file_hold(flush->f);
    rewind_flush(flush);
    resend_resume(fd);
    file_drop(f);
    return true;
}

/* ---- commit ---- */

static bool has_made_chunks(const struct file_data *fd)
{
    CHUNK_STATES_EACH(state, &fd->chunks)
        if (state->made)
            return true;
    return false;
}

/* True if the leader has not applied the request, but may apply a later one: after a timeout, or
 * when the metaservers are full (L44). The file stays dirty, and the next flush asks again. */
static bool is_put_off(int leader_status)
{
    return is_late(leader_status) || leader_status == -ERR_NO_SPACE;
}

static void finish(struct flush *flush);
static void renew(struct flush *flush);

/* No program repeats this request after -ERR_ASK_AGAIN, so the flush does (L88). */
static void on_renewed(void *arg, int status, const struct wire_attr *attr)
{
    struct flush *flush = arg;
    (void)attr;
    if (is_outdated(flush))
        return;
    if (status == -ERR_ASK_AGAIN) {
        renew(flush);
        return;
    }
    if (status == 0)
        delegs_set_unclean(flush->f->c, flush->f->inode, false);
    else if (is_put_off(status))
        flush->late = status;
    finish(flush);
}

/* Raises the chunk generation of an unclean file, which makes each later writer zero a gap before
 * it extends the file (D40). Only this mount knows that the file is unclean. So the file stays
 * dirty until the reply, which delays the return of its delegation. */
static void renew(struct flush *flush)
{
    struct client_file *f = flush->f;
    struct client_caller writer = {
        .uid = f->writer_uid, .gid = f->writer_gid, .flags = f->writer_marks};
    flush->has_renewed = true;
    flush->stage = FLUSH_COMMIT;
    file_renew(f, &writer, true, client_deadline(f->c), on_renewed, flush);
}

/* Any other error means that the file or the session is gone. */
static void on_unmarked(void *arg, int status)
{
    struct flush *flush = arg;
    if (is_outdated(flush))
        return;
    if (is_put_off(status))
        flush->late = status;
    else
        mark_forget(flush->fd);
    finish(flush);
}

static uint64_t leader_deadline(const struct flush *flush)
{
    uint64_t last_ms = loop_now_ms() + LAST_MS;
    return flush->deadline_ms > last_ms ? flush->deadline_ms : last_ms;
}

static bool has_committed_all(const struct flush *flush)
{
    const struct file_data *fd = flush->fd;
    return !flush->late && !flush->stays_dirty && fd->write_count == flush->write_count &&
           fd->piece_count == 0 && flush->f->dirty;
}

/* If the map has not come, the next fsync is refused, and asks for it again. */
static void on_cut_seen(void *arg, int)
{
    struct flush *flush = arg;
    if (!is_outdated(flush))
        finish(flush);
}

/* True for an fsync that reports a power cut, for which the leader may also cut the file. The
 * leader refuses each sync that names a generation from before that cut, so the next fsync would
 * report the same loss. Therefore this one fetches the chunk map, which comes only after the cut.
 */
static bool must_see_cut(const struct flush *flush)
{
    const struct client_file *f = flush->f;
    return is_fsync(flush->kind) && !flush->has_refreshed &&
           f->error_count != flush->errors_before && f->error == -ERR_FORGOTTEN &&
           file_map(f)->unflushed_news != 0;
}

/* The last step. `is_last`: the flush has covered every write, so the file becomes clean. */
static void finish(struct flush *flush)
{
    struct file_data *fd = flush->fd;
    if (!flush->late && flush->kind != FLUSH_DRAIN) {
        /* P1: these bytes are on the disks, and the leader has all that is needed to read them. */
        CHECK(!file_is_stranded(flush->f) && flush->todo && flush->todo_next == flush->todo_count);
        CHECK(fd->committed_count == flush->write_count || flush->stays_dirty);
        write_buf_release(fd, flush->write_count);
    }
    if (must_see_cut(flush)) {
        flush->has_refreshed = true;
        flush->stage = FLUSH_COMMIT;
        file_refresh(flush->f, leader_deadline(flush), on_cut_seen, flush);
        return;
    }
    mark_note_flush(flush);
    bool is_last = has_committed_all(flush) && !mark_stays(flush);
    CHECK(fd->flushes.next == &flush->node && flush->sync_count == 0);
    CHECK(flush->late || flush->todo_next == flush->todo_count);
    if (is_last && !flush->has_renewed && delegs_is_unclean(flush->f->c, flush->f->inode) &&
        !has_made_chunks(fd)) {
        renew(flush);
        return;
    }
    if (is_last && mark_may_exist(flush->f)) {
        flush->stage = FLUSH_COMMIT;
        mark_remove(fd, leader_deadline(flush), on_unmarked, flush);
        return;
    }
    struct client_file *f = file_hold(flush->f);
    bool failed = f->error_count != flush->errors_before;
    uint64_t abandons = fd->abandons;
    CHECK(!is_last || fd->committed_count == fd->write_count);
    CHECK(!is_last || fd->windows.count == 0);
    if (is_last)
        file_data_clean(fd);
    chunk_states_tidy(&fd->chunks);
    list_remove(&flush->node);
    if (!flush->late) /* else the file's timer tries again */
        write_room_note_kept(fd);
    flush_end(flush, failed ? f->error : flush->late);
    if (fd->abandons == abandons)
        advance(fd);
    if (!f->c->closing)
        write_room_wake(f->c->data);
    file_drop(f);
}

/* The leader has heard of the fsync, and has ended the file's unflushed tails. A tail that was
 * reported after the syncs began still counts. */
static void note_leader_knows_sync(const struct flush *flush)
{
    CHECK(is_fsync(flush->kind) && flush->sync_count == 0 && flush->todo_next == flush->todo_count);
    if (file_map(flush->f)->unflushed_news == flush->unflushed_news)
        file_map(flush->f)->unflushed_news = 0;
}

static void on_committed(void *arg, int status)
{
    struct flush *flush = arg;
    struct file_data *fd = flush->fd;
    if (is_outdated(flush))
        return;
    CHECK(flush->stage == FLUSH_COMMIT && !flush->has_committed);
    if (is_put_off(status)) {
        flush->late = status;
    } else if (status != 0) {
        file_tell_dropped(flush->f, status);
        file_fail(flush->f, status);
    }
    /* The commit can never succeed: the leader has refused its chunks as stale, or has cut the
     * file. */
    bool is_void = status == -ERR_STALE_HANDLE || status == -ERR_FORGOTTEN;
    if (is_void)
        file_data_forget_made(flush->f);
    if (status == -ERR_FORGOTTEN) /* its chunks have bytes behind the file's end */
        delegs_set_unclean(flush->f->c, flush->f->inode, true);
    for (unsigned i = 0; i < flush->slots.count; i++) {
        const struct rec_chunk_slot *slot = &flush->slots.items[i];
        /* Unless the commit is void, the next one names the chunk again (`blocks_new`). Otherwise
         * later writes to the chunk would be lost together with this commit (P1). */
        struct chunk_state *state = chunk_state_get(&fd->chunks, slot->index);
        CHECK(!is_void || !state->made); /* or the next write would go to a refused chunk */
        if (status == 0 && state->generation == slot->generation)
            state->made = false;
        else if (status != 0 && !is_void)
            state->blocks_new = true;
        /* The leader takes no length beyond the file's size, so the next commit repeats it. */
        if ((uint64_t)state->index * CHUNK_SIZE + slot->length > flush->f->attr.size)
            state->blocks_new = true;
    }
    mark_note_commit(fd, status);
    fd->is_commit_open = is_late(status);
    if (!is_put_off(status))
        fd->committed_count = flush->write_count;
    if (status == 0) {
        flush->f->blocks_told = flush->blocks_written;
        flush->f->growth_told = flush->growth;
    }
    if (status == 0 && flush->slots.is_synced)
        note_leader_knows_sync(flush);
    flush->has_committed = true;
    if (flush->sync_count > 0)
        flush->stage = FLUSH_SYNC;
    else
        finish(flush);
}

static bool has_synced_all(const struct flush *flush)
{
    return is_fsync(flush->kind) && flush->sync_count == 0 && !flush->late &&
           flush->f->error_count == flush->errors_before;
}

static void on_told_synced(void *arg, int status)
{
    struct flush *flush = arg;
    if (is_outdated(flush))
        return;
    if (is_put_off(status))
        flush->late = status;
    else if (status != 0)
        file_fail(flush->f, status);
    else
        note_leader_knows_sync(flush);
    finish(flush);
}

/* Ends a flush that sends no commit. If the file has an unflushed tail, a successful fsync must
 * still tell the leader, which could otherwise cut off synced bytes (D44). */
static void finish_uncommitted(struct flush *flush)
{
    if (flush->f->place) /* nothing will fill it, and the flush's requests would wait behind it */
        queue_leave(flush->f->c, flush->f->place);
    if (flush->unflushed_news == 0 || !has_synced_all(flush)) {
        finish(flush);
        return;
    }
    flush->stage = FLUSH_COMMIT;
    CHECK(list_empty(&flush->syncs) && flush->todo_next == flush->todo_count);
    unflushed_tell_synced(flush->f, flush->version, flush->generation, leader_deadline(flush),
                          on_told_synced, flush);
}

bool flush_is_overwrite(const struct flush *flush)
{
    const struct client_file *f = flush->f;
    return f->dirty && !f->dirty_has_grown && flush->size <= f->attr.size && f->attr.blocks > 0 &&
           !flush->late && f->error_count == flush->errors_before && !has_made_chunks(flush->fd);
}

/* After an overwrite, fdatasync leaves the times and st_blocks to the file's timer. But in a series
 * of them, the timer may never find the file idle. */
static bool needs_no_commit(const struct flush *flush)
{
    return flush->kind == FLUSH_FDATASYNC && flush_is_overwrite(flush) && !flush->fd->is_commit_due;
}

/* True if the leader has answered recently enough for the client's leases to be valid. */
static bool has_leader(const struct flush *flush)
{
    return client_lease_ms() < flush->f->c->cache.until_ms;
}

/* True if the fsync leaves its commit to the file's timer. Without a leader it commits, because the
 * session may have ended. */
static bool defers_commit(const struct flush *flush)
{
    bool has_news = flush->write_count != flush->fd->committed_count;
    return has_news && mark_may_defer(flush) && flush_is_overwrite(flush) && has_leader(flush);
}

/* Stage 4. D36: after a sync that has timed out, nothing is committed. */
static void commit(struct flush *flush)
{
    struct file_data *fd = flush->fd;
    CHECK(fd->flushes.next == &flush->node && !flush->has_committed);
    CHECK(flush->stage == FLUSH_QUEUED || flush->stage == FLUSH_SYNC);
    CHECK(flush->sync_count == 0 || !has_made_chunks(fd)); /* P1 */
    loop_timer_stop(&flush->timer);
    bool is_deferred = flush->sync_count == 0 && defers_commit(flush);
    if (is_deferred)
        mark_defer(flush);
    flush->stays_dirty = flush->late || needs_no_commit(flush) || is_deferred;
    if (flush->stays_dirty) {
        finish_uncommitted(flush);
        return;
    }
    bool has_news = flush->write_count != fd->committed_count;
    flush->stage = FLUSH_COMMIT;
    fd->is_commit_due = false;
    flush->slots = commit_slots_take(fd, SLOTS_MADE | (has_news ? SLOTS_TOUCHED : 0u));
    if (!has_news && flush->slots.count == 0) {
        finish_uncommitted(flush);
        return;
    }
    flush->slots.is_synced = has_synced_all(flush);
    CHECK(!flush->slots.is_synced || flush->todo_next == flush->todo_count);
    mark_prepare_commit(flush);
    /* A rename that is queued behind the place relies on all of the file. So after a loss, leaving
     * the place takes the rename back (D63), and the commit goes out alone. */
    if (queue_is_needed(flush->f->place) && flush->f->error_count != flush->errors_before)
        queue_leave(flush->f->c, flush->f->place);
    if (flush->f->place)
        fd->queued_count = flush->write_count;
    fd->is_commit_open = true;
    file_commit(flush->f, flush->size, flush->mtime_ns, &flush->slots, leader_deadline(flush),
                on_committed, flush);
}

/* ---- sync ---- */

/* The data from `end` on is lost. Lowers the file's size, so that no later flush
 * commits the lost range. The servers may still have bytes there, so the file is unclean. */
static void end_file(struct file_data *fd, uint64_t end)
{
    struct client_file *f = fd->f;
    if (f->dirty_end > end && f->dirty_end > f->attr.size)
        delegs_set_unclean(f->c, f->inode, true);
    if (f->dirty_end > end)
        f->dirty_end = end;
    write_buf_cut_kept(fd, file_size(f));
    tail_drop(f->c, f->inode);
}

void flush_take_back(struct file_data *fd, struct chunk_state *state)
{
    uint64_t start = (uint64_t)state->index * CHUNK_SIZE;
    delegs_set_unclean(fd->f->c, fd->f->inode, true);
    if (state->made)
        state->unsynced_epoch = 0;
    else if (state->has_grown)
        chunk_map_shorten(file_map(fd->f), state->index, state->synced_length);
    chunk_state_unmake(fd, state); /* the next write creates it again */
    state->has_grown = false;
    end_file(fd, start);
    LIST_EACH_OF(struct flush, flush, &fd->flushes, node)
        flush->size = flush->size < start ? flush->size : start;
}

/* True if the commit may run in parallel with the syncs. The disks of chunkservers and metaservers
 * then work at the same time. */
static bool may_commit_early(const struct flush *flush)
{
    return flush->kind != FLUSH_FDATASYNC && flush_is_overwrite(flush) && !flush->f->place &&
           flush->write_count != flush->fd->committed_count && flush->unflushed_news == 0;
}

void flush_sync_more(struct flush *flush)
{
    while (flush->todo_next < flush->todo_count && flush->sync_count < SYNCS_MAX)
        flush_sync_chunk(flush, flush->todo[flush->todo_next++]);
    if (flush->stage == FLUSH_COMMIT || (flush->has_committed && flush->sync_count > 0))
        return;
    if (flush->has_committed)
        finish(flush);
    else if (flush->sync_count == 0 || (may_commit_early(flush) && !defers_commit(flush)))
        commit(flush);
}

/* Stage 3. It notes what the syncs will cover, and lists their chunks in `todo`. An fsync also
 * covers chunks that other mounts may have left unsynced. */
static void start_syncs(struct flush *flush)
{
    struct file_data *fd = flush->fd;
    flush->stage = FLUSH_SYNC;
    flush->unflushed_news = client_is_read_only(fd->f->c) ? 0 : file_map(fd->f)->unflushed_news;
    flush->generation = file_map(fd->f)->generation;
    flush->version = flush->f->attr.version;
    if (is_fsync(flush->kind))
        unflushed_cover(fd);
    flush->todo = xcalloc(fd->chunks.count + 1, sizeof *flush->todo);
    CHUNK_STATES_EACH(state, &fd->chunks)
        if (state->unsynced_epoch != 0)
            flush->todo[flush->todo_count++] = state->index;
    flush_sync_more(flush);
}

/* ---- stages ---- */

/* Moves the first flush on from stage 2. */
static void advance(struct file_data *fd)
{
    if (list_empty(&fd->flushes))
        return;
    struct flush *first = CONTAINER_OF(fd->flushes.next, struct flush, node);
    if (first->stage != FLUSH_QUEUED)
        return;
    loop_timer_stop(&first->timer);
    if (first->kind == FLUSH_DRAIN) {
        first->stays_dirty = true;
        finish(first);
    } else {
        start_syncs(first);
    }
}

/* Ends stage 1 for all flushes, if no write is buffered or in flight any more. */
void flush_resume(struct file_data *fd)
{
    if (fd->piece_count != 0 || fd->flushes_of_data == 0 || file_is_stranded(fd->f))
        return;
    fd->flushes_of_data = 0;
    CHECK(fd->request_count == 0 && fd->flying_bytes == 0 && list_empty(&fd->windows_unsent));
    /* `fail_floor` is the lowest offset of a failed write. Uncommitted growth ends there, or the
     * lost bytes would read as zeros. Writes from now on are not affected. */
    if (fd->fail_floor < fd->f->dirty_end)
        end_file(fd, fd->fail_floor);
    fd->fail_floor = UINT64_MAX;
    LIST_EACH_OF(struct flush, flush, &fd->flushes, node) {
        if (flush->stage != FLUSH_DATA)
            continue;
        flush->stage = FLUSH_QUEUED;
        flush->deadline_ms = flush_deadline(fd, flush->deadline_ms);
        loop_timer_start_at_ms(&flush->timer, flush->deadline_ms + LATE_MS);
        flush->write_count = fd->write_count;
        flush->blocks_written = fd->f->blocks_written;
        flush->growth = fd->f->growth;
        flush->size = fd->f->dirty_end;
        flush->mtime_ns = fd->f->dirty ? fd->f->dirty_mtime_ns : INT64_MIN;
    }
    struct client_file *f = file_hold(fd->f);
    advance(fd);
    if (f->data)
        gate_resume(f->data);
    file_drop(f);
}

/* Extends a deadline to one full timeout after the last progress of the file's writes. Much data on
 * a slow link is no stall. */
uint64_t flush_deadline(const struct file_data *fd, uint64_t deadline_ms)
{
    uint64_t moved_ms = fd->moved_ms + fd->f->c->deadline_ms;
    return moved_ms > deadline_ms ? moved_ms : deadline_ms;
}

/* The flush's timer. In stages 1 and 2 the flush times out, unless its writes still make
 * progress. */
static void on_late(void *arg)
{
    struct flush *flush = arg;
    struct file_data *fd = flush->fd;
    CHECK(flush->stage == FLUSH_QUEUED || (flush->stage == FLUSH_DATA && fd->flushes_of_data > 0));
    bool is_data = flush->stage == FLUSH_DATA;
    uint64_t deadline_ms = flush_deadline(fd, flush->deadline_ms);
    if (is_data && deadline_ms > flush->deadline_ms) {
        flush->deadline_ms = deadline_ms;
        loop_timer_start_at_ms(&flush->timer, deadline_ms + LATE_MS);
        return;
    }
    struct client_file *f = file_hold(flush->f);
    bool tells_failure = is_data && is_fsync(flush->kind) && fd->fail_floor != UINT64_MAX;
    /* A write has failed, and this fsync reports an error now. If the file has grown, appends
     * beyond the failed write may still succeed, and would leave zeros before them (P11). So
     * another flush takes over: it keeps new writes waiting until it has ended the file at the
     * failure. */
    if (tells_failure && f->dirty_end > f->attr.size)
        flush_start(fd, FLUSH_FDATASYNC, client_deadline(f->c), flush_nobody_waits, NULL);
    else if (tells_failure)
        fd->fail_floor = UINT64_MAX; /* what is written from now on stays */
    if (is_data)
        fd->flushes_of_data--;
    flush_end(flush, -ERR_TIMEOUT);
    if (f->data)
        gate_resume(f->data);
    file_drop(f);
}

/* Starts a flush, and keeps a reference to the file until `done`. The last write to each chunk
 * carries that chunk's sync (`syncs_last`). That saves a round trip, and a small overwrite can then
 * go through the journal, so that no power cut can tear it. */
void flush_start(struct file_data *fd, enum flush_kind kind, uint64_t deadline_ms,
                 client_done_fn *done, void *arg)
{
    struct client_file *f = fd->f;
    struct flush *flush = xcalloc(1, sizeof *flush);
    *flush = (struct flush){
        .fd = fd,
        .f = file_hold(f),
        .kind = kind == FLUSH_PROGRAM_FSYNC ? FLUSH_FSYNC : kind,
        .may_leave_mark = kind == FLUSH_TIMED || kind == FLUSH_PROGRAM_FSYNC,
        .deadline_ms = deadline_ms,
        .errors_before = f->error_count,
        .done = done,
        .arg = arg,
    };
    list_init(&flush->syncs);
    loop_timer_init(&flush->timer, f->c->loop, on_late, flush);
    loop_timer_start_at_ms(&flush->timer, deadline_ms + LATE_MS);
    if (!list_empty(&fd->flushes) && done != flush_nobody_waits)
        queue_hurry(f->c); /* an earlier flush's commit may wait in the write-behind queue */
    list_append(&fd->flushes, &flush->node);
    fd->flushes_of_data++;
    if (fd->piece_count != 0) {
        fd->push = true;
        fd->syncs_last = kind != FLUSH_DRAIN && fd->piece_count <= SYNCS_LAST_PIECES_MAX;
        write_send(fd);
    }
    flush_resume(fd);
}

/* Ends all flushes of the file with `status`. */
void flush_abandon(struct file_data *fd, int status)
{
    fd->flushes_of_data = 0;
    while (!list_empty(&fd->flushes)) {
        struct flush *flush = CONTAINER_OF(fd->flushes.next, struct flush, node);
        flush_cancel_syncs(flush);
        list_remove(&flush->node);
        flush->done(flush->arg, status);
        if (flush->stage == FLUSH_COMMIT)
            flush->abandoned = true; /* freed at the commit's reply */
        else
            flush_free(flush);
    }
}

/* ---- growth that the leader does not know ---- */

/* Starts to commit the file's writes, unless a flush or resize is under way. It bypasses the gate,
 * because a call there may wait for a pause, and the pause waits for this commit (Q2). */
void flush_dirty(struct client_file *f)
{
    struct file_data *fd = f->data;
    if (f->dirty && list_empty(&fd->flushes) && list_empty(&fd->resizes))
        flush_start(fd, FLUSH_TIMED, client_deadline(f->c), flush_nobody_waits, NULL);
}

/* The same, but only if writes have raised the size since the last commit. */
void flush_growth(struct client_file *f)
{
    if (f->growth != f->growth_told)
        flush_dirty(f);
}

uint64_t flush_owed_bytes(const struct client_file *f)
{
    uint64_t bytes = f->growth - f->growth_told;
    if (f->data)
        LIST_EACH(node, &f->data->resizes)
            bytes += CONTAINER_OF(node, struct resize, node)->growth;
    return bytes;
}

/* Flush, fsync and commit: data acknowledged, then stable, then size and chunks committed.
 *
 * A flush goes through the stages DATA, SYNC, COMMIT. Those in DATA share it; beyond it one flush
 * at a time works and the next finds what it did done. Writes that are asked for while a flush is
 * in DATA wait, so that it ends and knows which size it commits. The fsync of an
 * overwrite commits while its syncs are under way. */
#include <stdlib.h>

#include "client/core/clock.h"
#include "client/core/kept.h"
#include "client/core/queue.h"
#include "client/core/tail.h"
#include "client/file/attr.h"
#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum flush_stage { FLUSH_DATA, FLUSH_QUEUED, FLUSH_SYNC, FLUSH_COMMIT };

enum {
    SYNCS_MAX = 16,    /* chunk syncs under way per file */
    LATE_MS = 50,      /* what the data itself says about its end comes first */
    LAST_MS = 1000,    /* data that failed has used up the time: what did arrive is committed */
    RECALL_MS = 10000, /* for a sync that a recall waits for: the leader's patience is 30 s (L18) */
};

struct flush {
    struct list node; /* fd->flushes */
    struct file_data *fd;
    struct client_file *f; /* a reference */
    enum flush_stage stage;
    enum flush_kind kind;
    bool abandoned;
    bool is_for_recall;
    bool has_renewed;
    bool has_committed; /* the commit has its reply */
    bool stays_dirty;   /* it has left the commit to the next one */
    int late; /* a stage timed out: nothing is lost, the next flush starts it again (B14) */
    uint64_t deadline_ms;    /* of the whole call */
    struct loop_timer timer; /* until its own requests keep that deadline */
    uint64_t errors_before;  /* f->error_count */
    uint64_t write_count, blocks_written, growth, size;
    int64_t mtime_ns;
    struct list syncs;
    unsigned sync_count;
    uint32_t *todo;
    unsigned todo_count, todo_next;
    struct commit_slots slots;
    client_done_fn *done;
    void *arg;
};

struct chunk_sync {
    struct list node; /* flush->syncs */
    struct flush *flush;
    struct chunk_state was; /* before the sync */
    struct chunk_io io;
};

static void advance(struct file_data *fd);

static void flush_free(struct flush *flush)
{
    struct client_file *f = flush->f;
    loop_timer_stop(&flush->timer);
    free(flush->todo);
    free(flush->slots.items);
    free(flush);
    file_drop(f);
}

static void flush_end(struct flush *flush, int status)
{
    list_remove(&flush->node);
    flush->done(flush->arg, status);
    flush_free(flush);
}

/* ---- commit ---- */

static void add_slot(const struct client_file *f, struct chunk_state *state, unsigned wanted,
                     struct commit_slots *slots)
{
    if (state->made && state->is_growing && state->grown_from == 0 && (wanted & SLOTS_EARLIER))
        return;
    slots->items[slots->count++] = (struct rec_chunk_slot){
        .index = state->index,
        .generation = state->generation,
        .blocks = state->blocks,
        .length = chunk_map_length(file_map(f), state->index, state->generation),
    };
    state->blocks_new = false; /* so no chunk is in both parts */
}

struct commit_slots flush_slots(struct file_data *fd, unsigned wanted)
{
    struct commit_slots slots = {.items = xcalloc(fd->chunks->count + 1, sizeof *slots.items)};
    CHUNK_STATES_EACH(state, fd->chunks)
        if (state->made && (wanted & SLOTS_MADE))
            add_slot(fd->f, state, wanted, &slots);
    slots.added_count = slots.count;
    CHUNK_STATES_EACH(state, fd->chunks)
        if (state->blocks_new && (wanted & SLOTS_TOUCHED))
            add_slot(fd->f, state, wanted, &slots);
    return slots;
}

static bool has_made(const struct file_data *fd)
{
    CHUNK_STATES_EACH(state, fd->chunks)
        if (state->made)
            return true;
    return false;
}

static bool is_late(int status)
{
    return status != 0 && err_retry(status) == RETRY_LATER;
}

/* L44: also a leader without room has done nothing. The file stays dirty, and the next flush asks
 * again. */
static bool is_put_off(int leader_status)
{
    return is_late(leader_status) || leader_status == -ERR_NO_SPACE;
}

static void finish(struct flush *flush);

static void on_renewed(void *arg, int status, const struct wire_attr *attr)
{
    struct flush *flush = arg;
    (void)attr;
    if (flush->abandoned) {
        flush_free(flush);
        return;
    }
    if (status == 0)
        delegs_set_unclean(flush->f->c, flush->f->inode, false);
    else if (is_put_off(status))
        flush->late = status;
    finish(flush);
}

/* D40: chunks may have bytes behind the file's end, and only this mount knows. A new generation
 * makes each later writer zero a gap. The file stays dirty until then, which holds up a recall. */
static void renew(struct flush *flush)
{
    struct client_file *f = flush->f;
    struct client_caller writer = {.uid = f->writer_uid, .gid = f->writer_gid};
    flush->has_renewed = true;
    flush->stage = FLUSH_COMMIT;
    file_renew(f, &writer, true, client_deadline(f->c), on_renewed, flush);
}

static void finish(struct flush *flush)
{
    struct file_data *fd = flush->fd;
    bool is_last = !flush->late && !flush->stays_dirty && fd->write_count == flush->write_count &&
                   fd->piece_count == 0 && flush->f->dirty;
    if (is_last && !flush->has_renewed && delegs_is_unclean(flush->f->c, flush->f->inode) &&
        !has_made(fd)) {
        renew(flush);
        return;
    }
    struct client_file *f = file_hold(flush->f);
    bool failed = f->error_count != flush->errors_before;
    uint64_t abandons = fd->abandons;
    if (is_last)
        file_data_clean(fd);
    else if (!f->dirty)
        keep_inode(f->c, f->inode); /* its chunks are synced */
    flush_end(flush, failed ? f->error : flush->late);
    if (f->data == fd && fd->abandons == abandons)
        advance(fd);
    file_drop(f);
}

static void on_committed(void *arg, int status)
{
    struct flush *flush = arg;
    struct file_data *fd = flush->fd;
    if (flush->abandoned) {
        flush_free(flush);
        return;
    }
    if (is_put_off(status)) {
        flush->late = status;
    } else if (status != 0) {
        file_tell_dropped(flush->f, status);
        file_fail(flush->f, status);
    }
    if (status == -ERR_STALE_HANDLE)
        file_data_forget_made(flush->f);
    for (unsigned i = 0; i < flush->slots.count; i++) {
        const struct rec_chunk_slot *slot = &flush->slots.items[i];
        /* After any other error the next commit tells of the chunk again: what is written to it
         * from now on must not be lost with what was (P1). */
        struct chunk_state *state = chunk_state_get(fd->chunks, slot->index);
        if (status == 0 && state->generation == slot->generation)
            state->made = false;
        else if (status != 0 && status != -ERR_STALE_HANDLE)
            state->blocks_new = true;
        /* The leader takes no length beyond the size. */
        if ((uint64_t)state->index * CHUNK_SIZE + slot->length > flush->f->attr.size)
            state->blocks_new = true;
    }
    if (!is_put_off(status))
        fd->committed_count = flush->write_count;
    if (status == 0) {
        flush->f->blocks_told = flush->blocks_written;
        flush->f->growth_told = flush->growth;
    }
    flush->has_committed = true;
    if (flush->sync_count > 0)
        flush->stage = FLUSH_SYNC;
    else
        finish(flush);
}

/* P1: neither the file nor a chunk has grown, and all went well. The leader has what it takes to
 * read them, so the order of sync and commit does not matter. */
static bool is_overwrite(const struct flush *flush)
{
    const struct client_file *f = flush->f;
    return f->dirty && !f->dirty_has_grown && flush->size <= f->attr.size && f->attr.blocks > 0 &&
           !flush->late && f->error_count == flush->errors_before && !has_made(flush->fd);
}

/* Times and st_blocks follow with the next commit. */
static bool needs_no_commit(const struct flush *flush)
{
    return flush->kind == FLUSH_FDATASYNC && is_overwrite(flush);
}

static bool is_recalled(const struct file_data *fd)
{
    LIST_EACH(node, &fd->flushes)
        if (CONTAINER_OF(node, struct flush, node)->is_for_recall)
            return true;
    return false;
}

/* D36: the chunkservers are silent, perhaps without power. Only a close or a recall cannot wait for
 * them. If the leader is silent, too, a commit would help neither, and could arrive at any time. */
static bool must_not_commit(const struct flush *flush)
{
    bool is_awaited = flush->kind == FLUSH_CLOSE || is_recalled(flush->fd);
    bool has_leader = client_lease_ms() < flush->f->c->cache.until_ms;
    return flush->late && !(is_awaited && has_leader) && growth_bytes(flush->fd) > 0;
}

static void commit(struct flush *flush)
{
    struct file_data *fd = flush->fd;
    loop_timer_stop(&flush->timer);
    fd->is_sync_late = must_not_commit(flush);
    flush->stays_dirty = fd->is_sync_late || needs_no_commit(flush);
    if (flush->stays_dirty) {
        finish(flush);
        return;
    }
    bool has_news = flush->write_count != fd->committed_count;
    uint64_t last_ms = loop_now_ms() + LAST_MS;
    flush->stage = FLUSH_COMMIT;
    growth_committed(fd, flush->size > flush->f->attr.size ? flush->size : flush->f->attr.size);
    unsigned wanted = SLOTS_MADE | (has_news ? SLOTS_TOUCHED : 0u);
    if (fd->write_count != flush->write_count)
        wanted |= SLOTS_EARLIER;
    flush->slots = flush_slots(fd, wanted);
    if (!has_news && flush->slots.count == 0) {
        finish(flush);
        return;
    }
    if (flush->f->place)
        fd->queued_count = flush->write_count;
    file_commit(flush->f, flush->size, flush->mtime_ns, &flush->slots,
                flush->deadline_ms > last_ms ? flush->deadline_ms : last_ms, on_committed, flush);
}

/* ---- sync ---- */

static void sync_more(struct flush *flush);

static bool is_fsync(enum flush_kind kind)
{
    return kind == FLUSH_FSYNC || kind == FLUSH_FDATASYNC;
}

void flush_end_file(struct file_data *fd, uint64_t end)
{
    if (fd->f->dirty_end > end)
        fd->f->dirty_end = end;
    LIST_EACH_OF(struct flush, flush, &fd->flushes, node) {
        flush->size = flush->size < end ? flush->size : end;
    }
}

/* The next sync is for these writes, too. */
static void put_back(const struct chunk_sync *sync)
{
    const struct client_file *f = sync->flush->f;
    struct chunk_state *state = chunk_state_get(sync->flush->fd->chunks, sync->was.index);
    chunk_state_unsynced(state, sync->io.copies, sync->io.since_epoch);
    state->is_forgotten = state->is_forgotten || unsynced_is_forgotten(f->c, f->inode, &sync->was);
}

static void sync_failed(const struct chunk_sync *sync, int status)
{
    struct flush *flush = sync->flush;
    const struct chunk_io *io = &sync->io;
    struct chunk_state *state = chunk_state_get(flush->fd->chunks, io->id.index);
    bool is_forgotten = status == -ERR_FORGOTTEN;
    bool is_growth_lost = state->is_growing && (is_forgotten ? state->grown_epoch < io->forgot_epoch
                                                             : status == -ERR_LOST_CHUNK);
    /* An ordered flush leaves the loss of older writes to the fsync that asks for them. */
    bool is_for_fsync = is_forgotten && !is_growth_lost && !is_fsync(flush->kind);
    if (!is_forgotten || is_for_fsync) /* else no other sync brings it back */
        put_back(sync);
    if (is_late(status))
        flush->late = status;
    else if (!is_for_fsync)
        file_fail(flush->f, status);
    if (is_growth_lost) {
        flush_end_file(flush->fd, growth_take_back(flush->fd, state));
        file_tell_dropped(flush->f, status);
        file_discard_pages(flush->f);
    }
}

static void on_synced(struct chunk_io *io, int status)
{
    struct chunk_sync *sync = CONTAINER_OF(io, struct chunk_sync, io);
    struct flush *flush = sync->flush;
    /* A deleted chunk was truncated away, or copied to other servers and is stable there. But a
     * copy does not know what its source had lost (D42). */
    if (status == 0 || status == -ERR_STALE_HANDLE)
        status = unsynced_is_forgotten(io->c, io->inode, &sync->was) ? -ERR_FORGOTTEN : 0;
    if (status != 0)
        sync_failed(sync, status);
    list_remove(&sync->node);
    flush->sync_count--;
    free(sync);
    sync_more(flush);
}

static void sync_chunk(struct flush *flush, uint32_t index)
{
    struct client_file *f = flush->f;
    struct chunk_state *state = chunk_state_get(flush->fd->chunks, index);
    struct chunk_place place = file_locate(f, (uint64_t)index * CHUNK_SIZE);
    state->unsynced = false;
    if (!place.exists)
        return;
    struct chunk_sync *sync = xcalloc(1, sizeof *sync);
    sync->flush = flush;
    sync->was = *state;
    sync->io = (struct chunk_io){
        .c = f->c,
        .kind = CHUNK_IO_CHANGE,
        .change = CHANGE_SYNC,
        .inode = f->inode,
        .id = place.id,
        .copies = place.copies,
        .since_epoch = state->unsynced_copies == place.copies ? state->unsynced_epoch : UINT64_MAX,
        .deadline_ms = flush->deadline_ms,
        .done = on_synced,
    };
    list_append(&flush->syncs, &sync->node);
    flush->sync_count++;
    chunk_io_start(&sync->io);
}

/* The disks of chunkservers and metaservers then work at the same time. */
static bool may_commit_early(const struct flush *flush)
{
    return flush->kind == FLUSH_FSYNC && is_overwrite(flush) && growth_bytes(flush->fd) == 0 &&
           flush->write_count != flush->fd->committed_count;
}

static void sync_more(struct flush *flush)
{
    while (flush->todo_next < flush->todo_count && flush->sync_count < SYNCS_MAX)
        sync_chunk(flush, flush->todo[flush->todo_next++]);
    if (flush->stage == FLUSH_COMMIT || (flush->has_committed && flush->sync_count > 0))
        return;
    if (flush->has_committed)
        finish(flush);
    else if (flush->sync_count == 0 || may_commit_early(flush))
        commit(flush);
}

static void cancel_syncs(struct flush *flush)
{
    while (!list_empty(&flush->syncs)) {
        struct chunk_sync *sync = CONTAINER_OF(flush->syncs.next, struct chunk_sync, node);
        chunk_io_cancel(&sync->io);
        put_back(sync);
        list_remove(&sync->node);
        flush->sync_count--;
        free(sync);
    }
}

/* To hold up a recall any longer would cost the session, with all its locks and unsent data. */
static void on_sync_slow(struct flush *flush)
{
    if (!is_recalled(flush->fd)) {
        loop_timer_start_ms(&flush->timer, RECALL_MS);
        return;
    }
    cancel_syncs(flush);
    flush->late = -ERR_TIMEOUT;
    commit(flush);
}

static void sync_all(struct flush *flush)
{
    struct file_data *fd = flush->fd;
    flush->stage = FLUSH_SYNC;
    if (is_fsync(flush->kind))
        unsynced_of_others(fd);
    else
        loop_timer_start_ms(&flush->timer, RECALL_MS);
    flush->todo = xcalloc(fd->chunks->count + 1, sizeof *flush->todo);
    CHUNK_STATES_EACH(state, fd->chunks)
        if (state->unsynced && (state->is_growing || is_fsync(flush->kind)))
            flush->todo[flush->todo_count++] = state->index;
    sync_more(flush);
}

/* ---- stages ---- */

static void advance(struct file_data *fd)
{
    if (list_empty(&fd->flushes))
        return;
    struct flush *first = CONTAINER_OF(fd->flushes.next, struct flush, node);
    if (first->stage != FLUSH_QUEUED)
        return;
    loop_timer_stop(&first->timer);
    if (first->kind != FLUSH_CLOSE || fd->is_sync_late)
        sync_all(first);
    else
        commit(first);
}

void flush_check(struct file_data *fd)
{
    if (fd->piece_count != 0 || fd->flushes_of_data == 0)
        return;
    fd->flushes_of_data = 0;
    /* Nothing behind a write that failed is said to be there. What is written from now on is. */
    if (fd->fail_floor < fd->f->dirty_end) {
        if (fd->f->dirty_end > fd->f->attr.size)
            delegs_set_unclean(fd->f->c, fd->f->inode, true);
        fd->f->dirty_end = fd->fail_floor;
        tail_drop(fd->f->c, fd->f->inode);
    }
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
        gate_check(f->data);
    file_drop(f);
}

uint64_t flush_deadline(const struct file_data *fd, uint64_t deadline_ms)
{
    uint64_t moved_ms = fd->moved_ms + fd->f->c->deadline_ms;
    return moved_ms > deadline_ms ? moved_ms : deadline_ms;
}

static void on_late(void *arg)
{
    struct flush *flush = arg;
    struct file_data *fd = flush->fd;
    if (flush->stage == FLUSH_SYNC) {
        on_sync_slow(flush);
        return;
    }
    bool is_data = flush->stage == FLUSH_DATA;
    uint64_t deadline_ms = flush_deadline(fd, flush->deadline_ms);
    if (is_data && deadline_ms > flush->deadline_ms) {
        flush->deadline_ms = deadline_ms;
        loop_timer_start_at_ms(&flush->timer, deadline_ms + LATE_MS);
        return;
    }
    struct client_file *f = file_hold(flush->f);
    if (is_data)
        fd->flushes_of_data--;
    if (is_data && is_fsync(flush->kind))
        fd->fail_floor = UINT64_MAX; /* it is told now */
    flush_end(flush, -ERR_TIMEOUT);
    if (f->data)
        gate_check(f->data);
    file_drop(f);
}

/* A guess of is_overwrite before the writes have their replies. */
static bool ends_in_old_bytes(const struct client_file *f)
{
    if (f->dirty_end == 0 || f->dirty_end > f->attr.size)
        return false;
    struct chunk_id id = file_locate(f, f->dirty_end - 1).id;
    return (f->dirty_end - 1) % CHUNK_SIZE < chunk_map_length(file_map(f), id.index, id.generation);
}

void flush_start(struct file_data *fd, enum flush_kind kind, uint64_t deadline_ms,
                 client_done_fn *done, void *arg)
{
    struct client_file *f = fd->f;
    struct flush *flush = xcalloc(1, sizeof *flush);
    bool is_for_recall = kind == FLUSH_RECALL;
    if (kind == FLUSH_ORDERED || is_for_recall)
        kind = file_has_writer(f) && growth_is_ordered(fd) ? FLUSH_ORDERED : FLUSH_CLOSE;
    bool syncs_data = is_fsync(kind) || (kind == FLUSH_ORDERED && f->dirty_end > f->attr.size);
    if (kind == FLUSH_FSYNC && ends_in_old_bytes(f))
        syncs_data = false; /* the commit waits for the write, and so would wait for its sync */
    *flush = (struct flush){
        .fd = fd,
        .f = file_hold(f),
        .kind = kind,
        .is_for_recall = is_for_recall,
        .deadline_ms = deadline_ms,
        .errors_before = f->error_count,
        .done = done,
        .arg = arg,
    };
    list_init(&flush->syncs);
    loop_timer_init(&flush->timer, f->c->loop, on_late, flush);
    loop_timer_start_at_ms(&flush->timer, deadline_ms + LATE_MS);
    if (!list_empty(&fd->flushes) && done != flush_nobody_waits)
        queue_hurry(f->c); /* the commit of the one before may be there */
    list_append(&fd->flushes, &flush->node);
    fd->flushes_of_data++;
    if (fd->piece_count != 0) {
        fd->push = true;
        fd->sync_next = syncs_data && write_buf_is_one_run(fd);
        write_send(fd);
    }
    flush_check(fd);
}

void flush_abandon(struct file_data *fd, int status)
{
    fd->flushes_of_data = 0;
    while (!list_empty(&fd->flushes)) {
        struct flush *flush = CONTAINER_OF(fd->flushes.next, struct flush, node);
        cancel_syncs(flush);
        list_remove(&flush->node);
        flush->done(flush->arg, status);
        if (flush->stage == FLUSH_COMMIT)
            flush->abandoned = true; /* freed at the commit's reply */
        else
            flush_free(flush);
    }
}

/* ---- growth that the leader does not know ---- */

uint64_t flush_owed_bytes(const struct client_file *f)
{
    uint64_t bytes = f->growth - f->growth_told;
    if (f->data)
        LIST_EACH(node, &f->data->resizes)
            bytes += CONTAINER_OF(node, struct resize, node)->growth;
    return bytes;
}

/* Bypasses the gate: a call there may wait for the pause that waits for this commit (Q2). */
void flush_dirty(struct client_file *f)
{
    struct file_data *fd = f->data;
    if (f->dirty && list_empty(&fd->flushes) && list_empty(&fd->resizes))
        flush_start(fd, FLUSH_ORDERED, client_deadline(f->c), flush_nobody_waits, NULL);
}

void flush_growth(struct client_file *f)
{
    if (f->growth != f->growth_told)
        flush_dirty(f);
}

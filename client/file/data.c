/* The entry points of the data path, except writes (write.c), and the life of a file's struct
 * file_data. data.h lists the other files of the data path.
 *
 * Reads, flushes, truncates and fallocates are checked here, and then go to the file's gate
 * (gate.c), which orders them.
 *
 * A file is *dirty* from its first write until all is synced and committed. It then holds a
 * reference to itself, so it outlives its handles, and two timers run: one sends unsent data after
 * a second without a write, and one commits every 5 s. To *abandon* a file is to drop its unflushed
 * data and fail all its calls. */
#include "client/core/queue.h"
#include "client/core/tail.h"
#include "client/file/deleg_driver.h"
#include "client/file/resend.h"
#include "common/base/xalloc.h"

#include <stdlib.h>
#include <string.h>

#include "client/core/clock.h"

#include "common/base/banned.h"

/* ---- of the client ---- */

static void on_retry_time(void *arg)
{
    gate_retry_all(arg, 0, 0);
}

void client_data_create(struct client *c)
{
    struct client_data *data = xcalloc(1, sizeof *data);
    data->c = c;
    list_init(&data->senders);
    list_init(&data->unsent_files);
    list_init(&data->dirty_files);
    list_init(&data->keepers);
    list_init(&data->closers);
    loop_timer_init(&data->closers_timer, c->loop, close_behind_on_timer, data);
    loop_timer_init(&data->room_timer, c->loop, write_room_on_timer, data);
    list_init(&data->room_waiters);
    list_init(&data->fetched);
    list_init(&data->retrying);
    loop_timer_init(&data->retry_timer, c->loop, on_retry_time, c);
    chunk_peers_create(c);
    data->zeros = buf_create(ZERO_SIZE);
    memset(data->zeros->data, 0, ZERO_SIZE);
    c->data = data;
}

static void cancel_file(struct client_file *f, void *arg)
{
    (void)arg;
    file_data_abandon(f, -ERR_CANCELLED);
}

void client_data_destroy(struct client *c)
{
    struct client_data *data = c->data;
    files_each(c, cancel_file, NULL); /* reads in flight keep references to their files */
    chunk_peers_destroy(c);
    CHECK(data->buffered_bytes == 0 && data->piece_count == 0 && data->flying_bytes == 0 &&
          data->fetched_bytes == 0 && data->kept_bytes == 0);
    CHECK(list_empty(&data->retrying));
    loop_timer_stop(&data->retry_timer);
    loop_timer_stop(&data->room_timer);
    loop_timer_stop(&data->closers_timer);
    buf_unref(data->zeros);
    free(data);
    c->data = NULL;
}

/* ---- of a file ---- */

/* No write has come for IDLE_SEND_MS, so all unsent data leaves (`push`). Nothing can leave without
 * a session. If a tool has had none for a whole timeout, since `stalled_ms`, its data is
 * dropped. */
static void on_idle(void *arg)
{
    struct file_data *fd = arg;
    struct client_file *f = file_hold(fd->f);
    struct client *c = f->c;
    uint64_t now_ms = loop_now_ms();
    bool no_session = c->session.id == 0 && !client_is_mount(c);
    if (!no_session)
        fd->stalled_ms = 0;
    else if (fd->stalled_ms == 0)
        fd->stalled_ms = now_ms;
    if (no_session && now_ms - fd->stalled_ms >= c->deadline_ms) {
        file_tell_dropped(f, -ERR_TIMEOUT);
        file_fail(f, -ERR_TIMEOUT);
        file_data_abandon(f, -ERR_TIMEOUT);
    } else {
        fd->push = true;
        write_send(fd);
        flush_resume(fd);
        if (f->data && !list_empty(&fd->windows_unsent))
            loop_timer_start_ms(&fd->idle_timer, IDLE_SEND_MS);
    }
    file_drop(f);
}

/* P6: a resend has no deadline, and neither has the flush of a close that has returned. So in an
 * outage the calls that wait for them must time out by themselves. */
static void fail_held_calls(struct file_data *fd)
{
    bool holds_calls = file_is_stranded(fd->f) || (fd->flushes_of_data != 0 && !fd->gate_closed);
    if (!holds_calls || !client_is_mount(fd->f->c) || loop_now_ms() < flush_deadline(fd, 0))
        return;
    struct client_file *f = file_hold(fd->f);
    gate_fail(fd, -ERR_TIMEOUT);
    gate_resume(fd);
    file_drop(f);
}

/* If the file is busy, the next call that could defer its commit sends it instead. */
static void on_commit_time(void *arg)
{
    struct file_data *fd = arg;
    bool is_busy = fd->gate_closed || !list_empty(&fd->flushes);
    fd->is_commit_due = is_busy;
    loop_timer_start_ms(&fd->commit_timer,
                        is_busy && fd->mark.owes_time ? MARK_COMMIT_MS : COMMIT_MS);
    if (is_busy)
        fail_held_calls(fd);
    else
        flush_start(fd, FLUSH_TIMED, client_deadline(fd->f->c), flush_nobody_waits, NULL);
}

/* Returns the file's data, which it creates if necessary. */
struct file_data *file_data_get(struct client_file *f)
{
    if (f->data)
        return f->data;
    struct file_data *fd = xcalloc(1, sizeof *fd);
    fd->f = f;
    fd->fail_floor = UINT64_MAX;
    map_init(&fd->windows, prng_next(&f->c->prng));
    struct list *lists[] = {
        &fd->windows_unsent, &fd->windows_full, &fd->sender_node, &fd->dirty_node,
        &fd->flushes,        &fd->waiting,      &fd->resizes,     &fd->reads,
        &fd->fetches,        &fd->seeks,        &fd->retry_node,  &fd->clones,
        &fd->windows_kept,   &fd->unsent_node,  &fd->keeper_node, &fd->closer_node};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        list_init(lists[i]);
    loop_timer_init(&fd->idle_timer, f->c->loop, on_idle, fd);
    loop_timer_init(&fd->commit_timer, f->c->loop, on_commit_time, fd);
    loop_timer_init(&fd->resend_timer, f->c->loop, resend_on_timer, fd);
    f->data = fd;
    return fd;
}

void file_data_release(struct client_file *f)
{
    struct file_data *fd = f->data;
    if (!fd)
        return;
    CHECK(!fd->held && fd->piece_count == 0 && fd->windows.count == 0 && list_empty(&fd->flushes) &&
          list_empty(&fd->waiting) && list_empty(&fd->reads));
    read_ahead_abandon(fd);
    chunk_states_release(&fd->chunks);
    loop_timer_stop(&fd->resend_timer);
    list_remove(&fd->retry_node);
    list_remove(&fd->closer_node);
    loop_timer_stop(&fd->idle_timer);
    loop_timer_stop(&fd->commit_timer);
    map_release(&fd->windows);
    free(fd);
    f->data = NULL;
}

/* A write was accepted. */
void file_data_dirty(struct file_data *fd, const struct client_handle *h, uint64_t offset,
                     uint64_t end)
{
    file_wrote(fd->f, h, offset, end);
    fd->write_count++;
    if (!fd->held) {
        fd->held = true;
        file_hold(fd->f);
        list_append(&fd->f->c->data->dirty_files, &fd->dirty_node);
        loop_timer_start_ms(&fd->commit_timer, COMMIT_MS);
    }
    loop_timer_start_ms(&fd->idle_timer, IDLE_SEND_MS);
}

/* Every write is committed or given up. */
void file_data_clean(struct file_data *fd)
{
    CHECK(!mark_may_exist(fd->f) && !file_is_stranded(fd->f) && fd->windows.count == 0);
    loop_timer_stop(&fd->idle_timer);
    loop_timer_stop(&fd->commit_timer);
    fd->fail_floor = UINT64_MAX;
    fd->committed_count = fd->write_count;
    fd->is_commit_due = fd->is_commit_open = false;
    list_remove(&fd->dirty_node);
    file_cleaned(fd->f);
    if (fd->held) {
        fd->held = false;
        file_drop(fd->f); /* the caller has a reference, too */
    }
}

bool file_data_is_busy(const struct client_file *f)
{
    const struct file_data *fd = f->data;
    return fd &&
           (fd->piece_count > 0 || fd->request_count > 0 || !list_empty(&fd->flushes) ||
            !list_empty(&fd->waiting) || !list_empty(&fd->resizes) || !list_empty(&fd->clones));
}

bool file_may_be_unsynced(const struct client *c, uint64_t inode)
{
    const struct client_inode *owner = client_inode_find(c, inode);
    const struct client_file *f = owner ? owner->file : NULL;
    return (owner && owner->map.unflushed_news != 0) || (f && (f->dirty || file_data_is_busy(f)));
}

void file_data_forget_read(struct client_file *f)
{
    tail_drop(f->c, f->inode);
    if (f->data)
        read_ahead_drop(f->data, 0, UINT64_MAX);
}

void file_data_forget_made(struct client_file *f)
{
    if (!f->data)
        return;
    CHUNK_STATES_EACH(state, &f->data->chunks)
        chunk_state_unmake(f->data, state);
}

/* `abandons` tells callbacks that are still under way that their operation has been ended. */
void file_data_abandon(struct client_file *f, int status)
{
    struct file_data *fd = f->data;
    if (!fd) {
        file_cleaned(f);
        return;
    }
    file_hold(f);
    fd->abandons++;
    f->resend = RESEND_NONE;
    list_remove(&fd->closer_node);
    tail_drop(f->c, f->inode);
    struct list waiting;
    list_take_all(&waiting, &fd->waiting);
    write_send_abandon(fd, status);
    read_ahead_drop(fd, 0, UINT64_MAX);
    mark_forget(fd);
    file_data_clean(fd);
    flush_abandon(fd, status);
    CHUNK_STATES_EACH(state, &fd->chunks)
        if (state->has_grown)
            flush_take_back(fd, state);
    resize_abandon(fd, status);
    read_abandon(fd, status);
    seek_abandon(fd, status);
    clone_abandon(fd, status);
    read_ahead_abandon(fd);
    fd->gate_closed = false;
    list_remove(&fd->retry_node);
    while (!list_empty(&waiting)) {
        struct data_call *call = CONTAINER_OF(waiting.next, struct data_call, node);
        list_remove(&call->node);
        gate_end_call(call, status);
    }
    if (!f->c->closing)
        write_send_others(f->c->data); /* the buffer has space for other writers */
    delegs_resume(f->c, f->inode); /* the return of the delegation may have waited for this data */
    file_drop(f);
}

/* ---- calls ---- */

static void submit_read(struct client_handle *h, struct data_call *call)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    uint32_t enough = OPEN_READ | OPEN_EXECUTE;
    int status = call->size > CLIENT_IO_MAX ? -ERR_INVALID : file_handle_check(h, enough);
    if (status != 0) {
        call->read_done(call->arg, status, NULL, 0, 0);
        return;
    }
    call->kind = CALL_READ;
    call->f = h->file;
    read_set_deadline(call);
    gate_submit(call);
}

void client_read(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                 void *arg)
{
    struct data_call call = {.offset = offset, .size = size, .read_done = done, .arg = arg};
    submit_read(h, &call);
}

void client_read_direct(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                        void *arg)
{
    struct data_call call = {
        .offset = offset, .size = size, .is_direct = true, .read_done = done, .arg = arg};
    submit_read(h, &call);
}

void client_await_size(struct client *c, uint64_t inode, client_done_fn *done, void *arg)
{
    if (client_is_open(c, inode))
        gate_submit(&(struct data_call){.kind = CALL_SIZE,
                                        .f = file_find(c, inode),
                                        .deadline_ms = client_deadline(c),
                                        .done = done,
                                        .arg = arg});
    else
        done(arg, 0);
}

struct handle_flush {
    struct client_handle *h;
    bool sync;
    client_done_fn *done;
    void *arg;
};

static void end_handle_flush(void *arg, int status)
{
    struct handle_flush *hf = arg;
    int error = file_take_error(hf->h, hf->sync);
    /* If another flush of this handle has already taken the file's error, `status` still reports
     * the failure of this one. */
    hf->done(hf->arg, error != 0 ? error : status);
    file_handle_drop(hf->h);
    free(hf);
}

static void on_handle_flushed(void *arg, int status)
{
    struct handle_flush *hf = arg;
    struct client *c = hf->h->file->c;
    if (hf->sync && status == 0 && !c->closing)
        queue_wait(c, client_deadline(c), end_handle_flush, hf); /* its name and attributes, too */
    else
        end_handle_flush(hf, status);
}

/* `is_sync`: the program has asked for a sync, so the file's error counts as reported. */
static void flush_handle(struct client_handle *h, enum flush_kind kind, bool is_sync,
                         client_done_fn *done, void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    struct handle_flush *hf = xmalloc(sizeof *hf);
    *hf = (struct handle_flush){.h = h, .sync = is_sync, .done = done, .arg = arg};
    file_handle_hold(h);
    file_data_flush(h->file, kind, client_deadline(h->file->c), on_handle_flushed, hf);
}

void client_flush(struct client_handle *h, client_done_fn *done, void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    if (!(h->flags & OPEN_WRITE) || close_behind(h)) {
        done(arg, 0);
        return;
    }
    flush_handle(h, FLUSH_CLOSE, false, done, arg);
}

void client_fsync(struct client_handle *h, client_done_fn *done, void *arg)
{
    flush_handle(h, FLUSH_PROGRAM_FSYNC, true, done, arg);
}

void client_fdatasync(struct client_handle *h, client_done_fn *done, void *arg)
{
    flush_handle(h, FLUSH_FDATASYNC, true, done, arg);
}

/* Flushes a file without a handle. A clean file needs no flush for a close. It needs one for a sync
 * only if it may have unsynced chunks. */
void file_data_flush(struct client_file *f, enum flush_kind kind, uint64_t deadline_ms,
                     client_done_fn *done, void *arg)
{
    bool waits = f->data && gate_must_wait(f->data, CALL_FLUSH);
    if (!waits && !f->dirty && (kind == FLUSH_CLOSE || (!f->data && !unflushed_may_exist(f)))) {
        done(arg, 0);
        return;
    }
    gate_submit(&(struct data_call){.kind = CALL_FLUSH,
                                    .f = f,
                                    .deadline_ms = deadline_ms,
                                    .flush = kind,
                                    .done = done,
                                    .arg = arg});
}

/* ---- all files ---- */

struct write_out {
    struct client *c;
    unsigned pending;
    int status;
    client_done_fn *done;
    void *arg;
};

static void on_written_out(void *arg, int status)
{
    struct write_out *w = arg;
    if (w->status == 0)
        w->status = status;
    if (--w->pending > 0)
        return;
    w->done(w->arg, w->status);
    free(w);
}

/* Flushes the dirty files, and waits for the write-behind queue. The queue alone is not enough,
 * because metadata goes ahead of slow data. Files that are open for writing count only
 * `with_open`. */
void client_write_out(struct client *c, bool with_open, client_done_fn *done, void *arg)
{
    struct bytes files = {0};
    struct write_out *w = xmalloc(sizeof *w);
    *w = (struct write_out){.pending = 1, .done = done, .arg = arg};
    LIST_EACH_OF(struct file_data, fd, &c->data->dirty_files, dirty_node) {
        if (!with_open && !fd->f->is_promised && file_has_writer(fd->f))
            continue;
        struct client_file *f = file_hold(fd->f); /* callbacks close files */
        bytes_append(&files, (const void *)&f, sizeof(struct client_file *));
        w->pending++;
    }
    for (size_t at = 0; at < files.size; at += sizeof(struct client_file *)) {
        struct client_file *f;
        memcpy((void *)&f, files.data + at, sizeof(struct client_file *));
        file_data_flush(f, FLUSH_CLOSE, client_deadline(c), on_written_out, w);
        file_drop(f);
    }
    bytes_release(&files);
    client_sync(c, on_written_out, w);
}

/* The kernel and umount(8) may drop the error, so the root also keeps a loss for its next fsync. */
static void on_synced_all(void *arg, int status)
{
    struct write_out *w = arg;
    if (status != 0 && err_retry(status) != RETRY_LATER)
        queue_directory_lost(w->c, ROOT_INODE);
    on_written_out(w, status);
}

void client_sync_all(struct client *c, client_done_fn *done, void *arg)
{
    struct write_out *w = xmalloc(sizeof *w);
    *w = (struct write_out){.c = c, .pending = 1, .done = done, .arg = arg};
    client_write_out(c, true, on_synced_all, w);
}

/* ---- truncate: see resize.c ---- */

void resize_submit(struct resize *resize, uint64_t deadline_ms)
{
    gate_submit(&(struct data_call){
        .kind = CALL_RESIZE, .f = resize->fd->f, .deadline_ms = deadline_ms, .resize = resize});
}

void file_data_truncate(struct client_file *f, const struct client_caller *who, uint64_t size,
                        bool by_handle, uint64_t deadline_ms, client_attr_fn *done, void *arg)
{
    struct resize *resize = resize_new(file_data_get(f), RESIZE_TRUNCATE, who);
    resize->size = size;
    resize->by_handle = by_handle;
    resize->done = done;
    resize->arg = arg;
    resize_submit(resize, deadline_ms);
}

void client_truncate(struct client_handle *h, const struct client_caller *who, uint64_t size,
                     client_attr_fn *done, void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    int status = size > CLIENT_FILE_SIZE_MAX ? -ERR_FILE_TOO_BIG : file_handle_check(h, OPEN_WRITE);
    if (status != 0)
        done(arg, status, NULL);
    else
        file_data_truncate(h->file, who, size, true, client_deadline(h->file->c), done, arg);
}

void client_fallocate(struct client_handle *h, const struct client_caller *who,
                      enum client_fallocate_mode mode, uint64_t offset, uint64_t size,
                      client_done_fn *done, void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    bool reserves = mode == CLIENT_ALLOCATE || mode == CLIENT_ALLOCATE_KEEP_SIZE;
    uint64_t end_max = reserves ? write_end_max(h->file->c) : CLIENT_FILE_SIZE_MAX;
    int status = 0;
    if (size == 0)
        status = -ERR_INVALID;
    else if (size > end_max || offset > end_max - size)
        status = -ERR_FILE_TOO_BIG;
    else if (mode < CLIENT_ALLOCATE || mode > CLIENT_ZERO_RANGE_KEEP_SIZE)
        status = -ERR_NOT_SUPPORTED;
    else
        status = file_handle_check(h, OPEN_WRITE);
    if (status != 0) {
        done(arg, status);
        return;
    }
    bool grows = mode == CLIENT_ALLOCATE || mode == CLIENT_ZERO_RANGE;
    struct resize *resize =
        resize_new(file_data_get(h->file), grows ? RESIZE_GROW : RESIZE_ZERO, who);
    resize->by_handle = true;
    resize->size = grows ? offset + size : 0;
    if (reserves) {
        resize->reserve_from = offset;
        resize->reserve_end = offset + size;
    } else {
        resize->zero_from = offset;
        resize->zero_end = offset + size;
    }
    resize->commits = true;
    resize->done_plain = done;
    resize->arg = arg;
    resize_submit(resize, client_deadline(h->file->c));
}

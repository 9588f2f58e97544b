/* The data of one file: its life, the order of its operations. */
#include "client/file/data.h"
#include "common/base/xalloc.h"
#include "client/file/deleg_driver.h"
#include "client/ops/write_behind.h"
#include "client/core/queue.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/banned.h"

enum { OVER_MS = 500 }; /* a claim may end so long before its deadline (op.c) */

/* ---- of the client ---- */

void client_data_create(struct client *c)
{
    struct client_data *data = xcalloc(1, sizeof *data);
    data->c = c;
    data->next_op = prng_next(&c->prng) >> 16; /* a session that is taken over starts elsewhere */
    list_init(&data->senders);
    list_init(&data->dirty_files);
    list_init(&data->room_waiters);
    list_init(&data->fetched);
    list_init(&data->unsynced_order);
    map_init(&data->unsynced, prng_next(&c->prng));
    chunk_peers_init(&data->peers, c);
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
    files_each(c, cancel_file, NULL); /* reads that are still under way hold their files */
    chunk_peers_release(&data->peers);
    CHECK(data->buffered_bytes == 0 && data->piece_count == 0 && data->flying_bytes == 0 &&
          data->fetched_bytes == 0);
    unsynced_release(data);
    buf_unref(data->zeros);
    free(data);
    c->data = NULL;
}

/* ---- of a file ---- */

static void on_idle(void *arg)
{
    struct file_data *fd = arg;
    struct client_file *f = file_hold(fd->f);
    struct client *c = f->c;
    uint64_t now_ms = loop_now_ms();
    bool no_session = c->session.id == 0;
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
        flush_check(fd);
        if (f->data && !list_empty(&fd->windows_unsent))
            loop_timer_start_ms(&fd->idle_timer, IDLE_SEND_MS);
    }
    file_drop(f);
}

static void on_commit_time(void *arg)
{
    struct file_data *fd = arg;
    loop_timer_start_ms(&fd->commit_timer, COMMIT_MS);
    if (!fd->gate_closed && list_empty(&fd->flushes))
        flush_start(fd, FLUSH_CLOSE, client_deadline(fd->f->c), flush_nobody_waits, NULL);
}

struct file_data *file_data_get(struct client_file *f)
{
    if (f->data)
        return f->data;
    struct file_data *fd = xcalloc(1, sizeof *fd);
    fd->f = f;
    fd->fail_floor = UINT64_MAX;
    map_init(&fd->windows, prng_next(&f->c->prng));
    map_init(&fd->chunks, prng_next(&f->c->prng));
    struct list *lists[] = {
        &fd->windows_unsent, &fd->windows_full, &fd->sender_node, &fd->dirty_node, &fd->flushes,
        &fd->waiting,        &fd->resizes,      &fd->reads,       &fd->fetches,    &fd->seeks};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        list_init(lists[i]);
    loop_timer_init(&fd->idle_timer, f->c->loop, on_idle, fd);
    loop_timer_init(&fd->commit_timer, f->c->loop, on_commit_time, fd);
    f->data = fd;
    unsynced_restore(fd);
    return fd;
}

void file_data_release(struct client_file *f)
{
    struct file_data *fd = f->data;
    size_t cursor = 0;
    if (!fd)
        return;
    CHECK(!fd->held && fd->piece_count == 0 && fd->windows.count == 0 && list_empty(&fd->flushes) &&
          list_empty(&fd->waiting) && list_empty(&fd->reads));
    read_ahead_abandon(fd);
    unsynced_keep(fd);
    loop_timer_stop(&fd->idle_timer);
    loop_timer_stop(&fd->commit_timer);
    for (struct map_entry *e; (e = map_next(&fd->chunks, &cursor)) != NULL;)
        free(e->value);
    map_release(&fd->chunks);
    map_release(&fd->windows);
    free(fd);
    f->data = NULL;
}

void file_data_dirty(struct file_data *fd, const struct client_handle *h, uint64_t offset,
                     uint64_t end)
{
    file_wrote(fd->f, h, offset, end);
    fd->write_count++;
    if (!fd->held) {
        fd->held = true;
        file_hold(fd->f);
        loop_timer_start_ms(&fd->commit_timer, COMMIT_MS);
    }
    loop_timer_start_ms(&fd->idle_timer, IDLE_SEND_MS);
}

void file_data_clean(struct file_data *fd)
{
    loop_timer_stop(&fd->idle_timer);
    loop_timer_stop(&fd->commit_timer);
    fd->fail_floor = UINT64_MAX;
    fd->committed_count = fd->write_count;
    file_cleaned(fd->f);
    if (fd->held) {
        fd->held = false;
        file_drop(fd->f); /* the caller holds it too */
    }
}

bool file_data_is_busy(const struct client_file *f)
{
    const struct file_data *fd = f->data;
    return fd && (fd->piece_count > 0 || fd->request_count > 0 || !list_empty(&fd->flushes) ||
                  !list_empty(&fd->waiting) || !list_empty(&fd->resizes));
}

void file_data_forget_read(struct client_file *f)
{
    if (f->data)
        read_ahead_drop(f->data, 0, UINT64_MAX);
}

void file_data_forget_made(struct client_file *f)
{
    size_t cursor = 0;
    if (!f->data)
        return;
    for (struct map_entry *e; (e = map_next(&f->data->chunks, &cursor)) != NULL;)
        chunk_state_unmake(f->data, e->value);
}

/* ---- the gate ---- */

static bool must_wait(const struct file_data *fd, enum call_kind kind)
{
    if (fd->gate_closed || !list_empty(&fd->waiting))
        return true;
    return fd->flushes_of_data != 0 && (kind == CALL_WRITE || kind == CALL_RESIZE);
}

void gate_refuse(const struct data_call *call, int status)
{
    if (call->kind == CALL_READ)
        call->read_done(call->arg, status, NULL, 0, 0);
    else if (call->kind == CALL_RESIZE)
        resize_refuse(call->resize, status);
    else
        call->done(call->arg, status);
    buf_unref(call->buf);
}

static void run_call(struct data_call *call)
{
    struct file_data *fd = file_data_get(call->f);
    delegs_ran(call);
    if (call->has_waited) /* for others: its own time begins now */
        call->deadline_ms = client_deadline(call->f->c);
    if (resize_renews(fd, call))
        return;
    switch (call->kind) {
    case CALL_READ:
        if (delegs_is_asked_anew(call))
            call->read_done(call->arg, -ERR_IO, NULL, 0, 0);
        else
            read_start(call);
        return;
    case CALL_WRITE:
        write_run(call);
        return;
    case CALL_FLUSH:
        flush_start(fd, call->flush, call->deadline_ms, call->done, call->arg);
        return;
    case CALL_RESIZE:
        if (delegs_was_lost(call->f->c, call->f->inode)) {
            resize_refuse(call->resize, -ERR_IO);
            return;
        }
        gate_close(fd);
        resize_start(call->resize, call->deadline_ms);
        return;
    case CALL_SIZE:
    case CALL_OPEN:
        call->done(call->arg, 0);
        return;
    }
    UNREACHABLE("call %d", call->kind);
}

static bool overtakes(const struct file_data *fd, const struct data_call *call)
{
    return !fd->gate_closed && fd->flushes_of_data == 0 && delegs_overtakes(call);
}

void gate_submit(struct data_call *call)
{
    struct file_data *fd = file_data_get(call->f);
    struct client *c = call->f->c;
    uint64_t inode = call->f->inode;
    bool is_next = !must_wait(fd, call->kind) || overtakes(fd, call);
    if (is_next && delegs_may_run(call)) {
        file_hold(call->f);
        run_call(call);
        file_drop(call->f);
        return;
    }
    struct data_call *copy = xmalloc(sizeof *copy);
    *copy = *call;
    copy->has_waited = !delegs_may_run(call);
    file_hold(copy->f);
    list_append(&fd->waiting, &copy->node);
    delegs_check(c, inode);
}

static void run_waiting(struct data_call *call)
{
    struct client_file *f = call->f;
    list_remove(&call->node);
    run_call(call);
    file_drop(f);
    free(call);
}

static bool is_held_up(const struct file_data *fd, const struct data_call *call)
{
    return fd->gate_closed ||
           (fd->flushes_of_data != 0 && (call->kind == CALL_WRITE || call->kind == CALL_RESIZE));
}

/* In order, but for what holds up nobody. */
static struct data_call *next_call(const struct file_data *fd)
{
    bool is_first = true;
    LIST_EACH(node, &fd->waiting)
    {
        struct data_call *call = CONTAINER_OF(node, struct data_call, node);
        if (!is_held_up(fd, call) && (is_first || delegs_overtakes(call)) && delegs_may_run(call))
            return call;
        is_first = false;
    }
    return NULL;
}

void gate_check(struct file_data *fd)
{
    struct client_file *f = file_hold(fd->f);
    for (struct data_call *call; (call = next_call(fd)) != NULL;)
        run_waiting(call);
    file_drop(f);
}

void gate_run(struct file_data *fd, uint8_t hold)
{
    struct client_file *f = file_hold(fd->f);
    struct list all;
    list_take_all(&all, &fd->waiting);
    while (!list_empty(&all)) {
        struct data_call *call = CONTAINER_OF(all.next, struct data_call, node);
        bool writes = call->kind != CALL_READ && call->kind != CALL_SIZE;
        if (is_held_up(fd, call) || (writes && hold != DELEG_MODE_WRITE)) {
            list_remove(&call->node);
            list_append(&fd->waiting, &call->node);
        } else {
            run_waiting(call);
        }
    }
    file_drop(f);
}

void gate_close(struct file_data *fd)
{
    CHECK(!fd->gate_closed);
    fd->gate_closed = true;
}

void gate_open(struct file_data *fd)
{
    struct client_file *f = file_hold(fd->f);
    fd->gate_closed = false;
    gate_check(fd);
    delegs_check(f->c, f->inode);
    file_drop(f);
}

static void end_call(struct data_call *call, int status)
{
    gate_refuse(call, status);
    file_drop(call->f);
    free(call);
}

void gate_fail(struct file_data *fd, int status)
{
    struct client_file *f = file_hold(fd->f);
    bool may_pass = err_retry(status) != RETRY_NEVER;
    uint64_t over_ms = loop_now_ms() + OVER_MS;
    struct list all;
    list_init(&all);
    LIST_EACH(node, &fd->waiting)
    {
        const struct data_call *call = CONTAINER_OF(node, struct data_call, node);
        if (call->kind == CALL_FLUSH || (may_pass && call->deadline_ms > over_ms))
            continue;
        list_remove(node);
        list_append(&all, node);
    }
    while (!list_empty(&all)) {
        struct data_call *call = CONTAINER_OF(all.next, struct data_call, node);
        list_remove(&call->node);
        end_call(call, status);
    }
    file_drop(f);
}

void file_data_abandon(struct client_file *f, int status)
{
    struct file_data *fd = f->data;
    if (!fd) {
        file_cleaned(f);
        return;
    }
    file_hold(f);
    fd->abandons++;
    struct list waiting;
    list_take_all(&waiting, &fd->waiting);
    write_send_abandon(fd, status);
    read_ahead_drop(fd, 0, UINT64_MAX);
    file_data_clean(fd);
    flush_abandon(fd, status);
    resize_abandon(fd, status);
    read_abandon(fd, status);
    seek_abandon(fd, status);
    read_ahead_abandon(fd);
    fd->gate_closed = false;
    while (!list_empty(&waiting)) {
        struct data_call *call = CONTAINER_OF(waiting.next, struct data_call, node);
        list_remove(&call->node);
        end_call(call, status);
    }
    if (!f->c->closing)
        write_send_others(f->c->data); /* there is room for what others write */
    delegs_check(f->c, f->inode);      /* its turn may have waited for what was to be written */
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
    call->deadline_ms = client_deadline(h->file->c);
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
    /* Another flush of this handle may have told the error: of what this one was for, it is told
     * again. */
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

static void flush_handle(struct client_handle *h, enum flush_kind kind, client_done_fn *done,
                         void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    struct handle_flush *hf = xmalloc(sizeof *hf);
    *hf = (struct handle_flush){.h = h, .sync = kind != FLUSH_CLOSE, .done = done, .arg = arg};
    file_handle_hold(h);
    file_data_flush(h->file, kind, client_deadline(h->file->c), on_handle_flushed, hf);
}

void client_flush(struct client_handle *h, client_done_fn *done, void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    if (!(h->flags & OPEN_WRITE) || write_behind_close(h)) {
        done(arg, 0);
        return;
    }
    flush_handle(h, FLUSH_CLOSE, done, arg);
}

void client_fsync(struct client_handle *h, client_done_fn *done, void *arg)
{
    flush_handle(h, FLUSH_FSYNC, done, arg);
}

void client_fdatasync(struct client_handle *h, client_done_fn *done, void *arg)
{
    flush_handle(h, FLUSH_FDATASYNC, done, arg);
}

void file_data_flush(struct client_file *f, enum flush_kind kind, uint64_t deadline_ms,
                     client_done_fn *done, void *arg)
{
    bool waits = f->data && must_wait(f->data, CALL_FLUSH);
    if (!waits && !f->dirty && (kind == FLUSH_CLOSE || (!f->data && !unsynced_known(f)))) {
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

/* ---- truncate: see resize.c ---- */

static void submit_resize(struct resize *resize, uint64_t deadline_ms)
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
    submit_resize(resize, deadline_ms);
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
    int status = 0;
    if (size == 0)
        status = -ERR_INVALID;
    else if (size > CLIENT_FILE_SIZE_MAX || offset > CLIENT_FILE_SIZE_MAX - size)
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
    if (mode == CLIENT_ALLOCATE || mode == CLIENT_ALLOCATE_KEEP_SIZE) {
        resize->reserve_from = offset;
        resize->reserve_end = offset + size;
    } else {
        resize->zero_from = offset;
        resize->zero_end = offset + size;
    }
    resize->commits = true;
    resize->done_plain = done;
    resize->arg = arg;
    submit_resize(resize, client_deadline(h->file->c));
}

/* Writes and appends. submit_write checks a call, and passes it to the file's gate (gate.c), which
 * orders it. The gate then calls write_run, which puts the data into the write buffer. The caller
 * gets its reply as soon as the buffer is within its limits, without waiting for the chunkservers.
 *
 * A *write-back* is the kernel's write of a page that a program has changed through a mapping. No
 * program sees its result, so its failure is kept as the file's error. Each call owns its buffer,
 * also if it fails. */
#include <stdlib.h>

#include "client/core/kept.h"
#include "client/core/tail.h"
#include "client/file/deleg_driver.h"
#include "client/file/resend.h"

#include "client/core/clock.h"
#include "common/base/check.h"

#include "common/base/banned.h"

uint64_t write_end_max(const struct client *c)
{
    return client_is_bound(c) ? CLIENT_FILE_SIZE_MAX / 4 : CLIENT_FILE_SIZE_MAX;
}

/* P1: the next flush ends the file at a failed write, and no error says so again. If the handle has
 * nothing left to report, that flush must therefore come before its next write. */
static void end_file_at_failure(const struct client_handle *h)
{
    struct client_file *f = h->file;
    if (f->data && f->data->fail_floor != UINT64_MAX && f->data->flushes_of_data == 0 &&
        h->errors_told == f->error_count)
        file_data_flush(f, FLUSH_FDATASYNC, client_deadline(f->c), flush_nobody_waits, NULL);
}

static void submit_write(const struct client_handle *h, struct data_call *call,
                         client_done_fn *done, void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    int status = 0;
    if (call->size == 0 || call->size > CLIENT_IO_MAX)
        status = -ERR_INVALID;
    else if (call->offset > write_end_max(h->file->c) - call->size)
        status = -ERR_FILE_TOO_BIG;
    else if (!call->is_writeback && h->file->data && write_is_stalled(h->file->data))
        status = -ERR_TIMEOUT;
    else
        status = file_handle_check(h, OPEN_WRITE);
    if (status != 0) {
        buf_unref(call->buf);
        done(arg, status);
        return;
    }
    call->kind = CALL_WRITE;
    call->done = done;
    call->arg = arg;
    call->f = h->file;
    call->deadline_ms = client_deadline(h->file->c);
    call->uid = h->uid;
    call->gid = h->gid;
    call->marks = h->marks;
    call->errors_told = h->errors_told;
    /* A write-back that has missed the return of its delegation could overwrite another mount's
     * data (L66). */
    if (delegs_is_late(call)) {
        file_fail_write_back(call->f, -ERR_IO);
        buf_unref(call->buf);
        done(arg, -ERR_IO);
        return;
    }
    end_file_at_failure(h);
    gate_submit(call);
}

void client_write(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                  size_t size, client_done_fn *done, void *arg)
{
    struct data_call call = {.offset = offset, .size = size, .at = at, .buf = take_block};
    submit_write(h, &call, done, arg);
}

void client_write_direct(struct client_handle *h, uint64_t offset, struct buf *take_block,
                         size_t at, size_t size, client_done_fn *done, void *arg)
{
    struct data_call call = {
        .offset = offset, .size = size, .at = at, .buf = take_block, .is_direct = true};
    submit_write(h, &call, done, arg);
}

void client_write_back(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                       size_t size, client_done_fn *done, void *arg)
{
    struct data_call call = {
        .offset = offset, .size = size, .at = at, .buf = take_block, .is_writeback = true};
    submit_write(h, &call, done, arg);
}

void client_drop_write_back(const struct client_handle *h)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    file_fail_write_back(h->file, -ERR_IO);
}

void client_append(struct client_handle *h, struct client_append *append, struct buf *take_block,
                   size_t at, size_t size, client_done_fn *done, void *arg)
{
    append->is_placed = false;
    struct data_call call = {.append = append,
                             .offset = append->offset,
                             .size = size,
                             .at = at,
                             .buf = take_block,
                             .is_direct = append->is_direct};
    submit_write(h, &call, done, arg);
}

/* An append gets its offset only when it runs, because only then is the file's size certain. */
static int place_append(struct data_call *call)
{
    struct client_append *a = call->append;
    call->offset = file_size(call->f);
    if (a->is_unwanted || call->offset > write_end_max(call->f->c) - call->size)
        return a->is_unwanted ? -ERR_CANCELLED : -ERR_FILE_TOO_BIG;
    a->offset = call->offset;
    a->is_placed = true;
    return 0;
}

/* A write-back must never extend the file. The kernel writes a page up to the size that it knows,
 * but another mount may have truncated the file. Returns false if nothing is left. */
static bool clip_writeback(struct data_call *call)
{
    uint64_t end = file_size(call->f);
    if (call->offset >= end)
        return false;
    if (call->size > end - call->offset)
        call->size = (size_t)(end - call->offset);
    return true;
}

void write_run(struct data_call *call)
{
    struct client_file *f = call->f;
    struct file_data *fd = file_data_get(f);
    struct client_handle writer = {.uid = call->uid, .gid = call->gid, .marks = call->marks};
    CHECK(!fd->gate_closed && (fd->flushes_of_data == 0 || file_is_stranded(f)));
    int status = call->append ? place_append(call) : 0;
    if (status != 0 || (call->is_writeback && !clip_writeback(call))) {
        buf_unref(call->buf);
        call->done(call->arg, status);
        return;
    }
    uint64_t end = call->offset + call->size;
    CHECK(call->offset < end && end <= CLIENT_FILE_SIZE_MAX);
    CHECK(!call->is_writeback || end <= file_size(f));
    tail_write(f, file_size(f), call->offset, slice_of(call->buf->data + call->at, call->size));
    write_buf_put(fd, call->offset, call->buf, call->at, call->size);
    buf_unref(call->buf);
    file_data_dirty(fd, &writer, call->offset, end);
    if (call->is_writeback && !f->has_write_backs) {
        f->has_write_backs = true;
        keep_inode(f->c, f->inode);
    }
    if (delegs_was_lost(f->c, f->inode) && !file_is_stranded(f))
        resend_after_lost_session(f); /* L16: it could overwrite newer data */
    read_ahead_drop(fd, call->offset, end);
    write_send(fd);
    write_room_wait(call);
}

/* A data path for the tests of the metadata side. */
#include "tests/unit/client/fake_data.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "client/file/resend.h"
#include "client/file/deleg_driver.h"
#include "client/core/clock.h"
#include "client/file/attr.h"

enum { FILES = 4096 };

static struct {
    uint8_t *data;
    size_t size;
} contents[FILES];

static _Atomic int next_write_status;

void fake_data_fail_write(int status)
{
    next_write_status = status;
}

void fake_data_reset(void)
{
    for (unsigned i = 0; i < FILES; i++) {
        free(contents[i].data);
        contents[i].data = NULL;
        contents[i].size = 0;
    }
}

static void grow(uint64_t inode, size_t size)
{
    if (contents[inode].size >= size)
        return;
    contents[inode].data = realloc(contents[inode].data, size);
    CHECK(contents[inode].data);
    memset(contents[inode].data + contents[inode].size, 0, size - contents[inode].size);
    contents[inode].size = size;
}

void fake_data_put(uint64_t inode, const char *text)
{
    CHECK(inode < FILES && strlen(text) <= contents[inode].size);
    memcpy(contents[inode].data, text, strlen(text));
}

void client_data_create(struct client *c)
{
    c->data = NULL;
}

bool file_may_be_unsynced(const struct client *, uint64_t)
{
    return false;
}

bool mark_may_exist(const struct client_file *f)
{
    (void)f;
    return false;
}

bool mark_is_idle(const struct client_file *f)
{
    (void)f;
    return false;
}

void mark_confirm(struct file_data *fd)
{
    (void)fd;
}

void resend_table_changed(struct client *)
{
}

void resend_note_base(struct client_file *)
{
}

bool resend_has_base(const struct client_file *)
{
    return false;
}

void resend_after_lost_session(struct client_file *f)
{
    UNREACHABLE("file %p", (void *)f);
}

void resend_give_up(struct client_file *f, int status)
{
    file_tell_dropped(f, status);
    file_fail(f, status);
    file_discard_pages(f);
    file_cleaned(f);
}

void client_data_destroy(struct client *c)
{
    (void)c;
}

void file_data_release(struct client_file *f)
{
    (void)f;
}

void file_data_abandon(struct client_file *f, int status)
{
    (void)status;
    file_cleaned(f);
}

bool file_data_is_busy(const struct client_file *f)
{
    (void)f;
    return false;
}

void file_data_forget_read(struct client_file *f)
{
    (void)f;
}

struct flushing {
    struct client_file *file;
    uint64_t end;
    client_done_fn *done;
    void *arg;
};

static void on_commit(void *arg, int status)
{
    struct flushing *flushing = arg;
    struct client_file *f = flushing->file;
    if (status != 0 && f->dirty)
        file_fail(f, status);
    if (f->dirty_end == flushing->end)
        file_cleaned(f);
    flushing->done(flushing->arg, status);
    file_drop(f);
    free(flushing);
}

void file_data_flush(struct client_file *f, enum flush_kind kind, uint64_t deadline_ms,
                     client_done_fn *done, void *arg)
{
    (void)kind;
    if (!f->dirty) {
        done(arg, 0);
        return;
    }
    struct flushing *flushing = calloc(1, sizeof *flushing);
    CHECK(flushing);
    *flushing = (struct flushing){file_hold(f), f->dirty_end, done, arg};
    struct commit_slots none = {.items = &(struct rec_chunk_slot){0}};
    file_commit(f, f->dirty_end, f->dirty_mtime_ns, &none, deadline_ms, on_commit, flushing);
}

void file_data_truncate(struct client_file *f, const struct client_caller *who, uint64_t size,
                        bool by_handle, uint64_t deadline_ms, client_attr_fn *done, void *arg)
{
    if (f->dirty)
        file_cleaned(f);
    if (size < contents[f->inode].size)
        contents[f->inode].size = size;
    file_set_size(f, who, size, by_handle, deadline_ms, done, arg);
}

void client_read(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                 void *arg)
{
    static const uint8_t zeros[CLIENT_IO_MAX];
    struct client_file *f = h->file;
    uint64_t end = file_size(f);
    if (offset >= end)
        size = 0;
    else if (size > end - offset)
        size = end - offset;
    size_t held = contents[f->inode].size > offset ? contents[f->inode].size - offset : 0;
    if (held > size)
        held = size;
    struct slice pieces[2] = {
        slice_of(held != 0 ? contents[f->inode].data + offset : zeros, held),
        slice_of(zeros, size - held),
    };
    done(arg, 0, pieces, 2, size);
}

void client_write(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                  size_t size, client_done_fn *done, void *arg)
{
    int status = atomic_exchange(&next_write_status, 0);
    if (status == 0) {
        grow(h->file->inode, offset + size);
        memcpy(contents[h->file->inode].data + offset, take_block->data + at, size);
        file_wrote(h->file, h, offset, offset + size);
    }
    buf_unref(take_block);
    done(arg, status);
}

void client_append(struct client_handle *h, struct client_append *append, struct buf *take_block,
                   size_t at, size_t size, client_done_fn *done, void *arg)
{
    append->offset = file_size(h->file);
    append->is_placed = true;
    client_write(h, append->offset, take_block, at, size, done, arg);
}

struct reporting {
    struct client_handle *handle;
    bool is_sync;
    client_done_fn *done;
    void *arg;
};

static void on_flushed(void *arg, int status)
{
    struct reporting *r = arg;
    (void)status;
    r->done(r->arg, file_take_error(r->handle, r->is_sync));
    free(r);
}

static void flush(struct client_handle *h, bool is_sync, client_done_fn *done, void *arg)
{
    struct reporting *r = calloc(1, sizeof *r);
    CHECK(r);
    *r = (struct reporting){h, is_sync, done, arg};
    file_data_flush(h->file, FLUSH_CLOSE, client_deadline(h->file->c), on_flushed, r);
}

void client_flush(struct client_handle *h, client_done_fn *done, void *arg)
{
    flush(h, false, done, arg);
}

void client_fsync(struct client_handle *h, client_done_fn *done, void *arg)
{
    flush(h, true, done, arg);
}

void client_truncate(struct client_handle *h, const struct client_caller *who, uint64_t size,
                     client_attr_fn *done, void *arg)
{
    file_data_truncate(h->file, who, size, true, client_deadline(h->file->c), done, arg);
}

void client_clone(struct client_handle *from, struct client_handle *to,
                  const struct client_caller *who, uint64_t offset, uint64_t size,
                  const bool *is_unwanted, client_clone_fn *done, void *arg)
{
    (void)from, (void)to, (void)who, (void)offset, (void)size, (void)is_unwanted;
    done(arg, -ERR_NOT_SUPPORTED, 0);
}

void client_fallocate(struct client_handle *h, const struct client_caller *who,
                      enum client_fallocate_mode mode, uint64_t offset, uint64_t size,
                      client_done_fn *done, void *arg)
{
    (void)h, (void)who, (void)mode, (void)offset, (void)size;
    done(arg, -ERR_NOT_SUPPORTED);
}

void client_seek(struct client_handle *h, uint64_t offset, enum client_seek what,
                 client_seek_fn *done, void *arg)
{
    (void)h, (void)offset, (void)what;
    done(arg, -ERR_NOT_SUPPORTED, 0);
}

/* ---- turns: every file is ours alone ---- */

void delegs_init(struct client *c)
{
    (void)c;
}

void delegs_release(struct client *c)
{
    (void)c;
}

void delegs_opened(struct client *c, uint64_t inode, uint8_t deleg_mode, bool is_counted)
{
    (void)c, (void)inode, (void)deleg_mode, (void)is_counted;
}

void delegs_set_unclean(struct client *c, uint64_t inode, bool is_unclean)
{
    (void)c, (void)inode, (void)is_unclean;
}

bool client_has_deleg(const struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
    return true;
}

bool delegs_reopen(struct client_file *f)
{
    (void)f;
    return false;
}

bool delegs_is_closing(const struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
    return false;
}

void delegs_closed(const struct client_file *f)
{
    (void)f;
}

void delegs_removed(struct client *c, uint64_t inode, bool is_said)
{
    (void)c, (void)inode, (void)is_said;
}

bool client_size_is_news(struct client *c, uint64_t inode, uint64_t *ret_size)
{
    (void)c, (void)inode;
    *ret_size = 0;
    return false;
}

void client_attr_replaced(struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
}

void client_size_told(struct client *c, uint64_t inode, uint64_t size)
{
    (void)c, (void)inode, (void)size;
}

bool delegs_may_be_revoked(const struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
    return false;
}

void delegs_look_for_silence(struct client *c)
{
    (void)c;
}

void delegs_watch_silence(struct client *c)
{
    (void)c;
}

bool delegs_block_writers(const struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
    return false;
}

bool delegs_may_show(const struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
    return true;
}

void delegs_recalled(struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
}

void delegs_recall_all(struct client *c, bool was_silent)
{
    (void)c, (void)was_silent;
}

void delegs_return_idle(struct client *c, uint64_t idle_ms)
{
    (void)c, (void)idle_ms;
}

bool delegs_allow_set(const struct client *c)
{
    (void)c;
    return true;
}

struct wire_list delegs_list_held(const struct client *, struct bytes *)
{
    return (struct wire_list){0};
}

void gate_submit(struct data_call *call)
{
    call->done(call->arg, 0);
}

void client_invalidated(struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
}

void client_size_is_stale(struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
}

void client_passed_barrier(struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
}

void client_run_held(struct client *c, uint64_t inode, bool only_truncate)
{
    (void)c, (void)inode, (void)only_truncate;
}

void client_return_deleg(struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
}

void client_read_direct(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                        void *arg)
{
    client_read(h, offset, size, done, arg);
}

void client_write_direct(struct client_handle *h, uint64_t offset, struct buf *take_block,
                         size_t at, size_t size, client_done_fn *done, void *arg)
{
    client_write(h, offset, take_block, at, size, done, arg);
}

void client_write_back(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                       size_t size, client_done_fn *done, void *arg)
{
    client_write(h, offset, take_block, at, size, done, arg);
}

void client_drop_write_back(const struct client_handle *h)
{
    (void)h;
}

void client_fdatasync(struct client_handle *h, client_done_fn *done, void *arg)
{
    client_fsync(h, done, arg);
}

struct file_data *file_data_get(struct client_file *f)
{
    return f->data;
}

void read_ahead_run(struct file_data *fd, uint64_t from, uint64_t until)
{
    (void)fd, (void)from, (void)until;
}

bool flush_is_queued(const struct client_file *f)
{
    (void)f;
    return false;
}

void flush_hold_queue(struct client_file *f, queue_take_back_fn *take_back)
{
    (void)f, (void)take_back;
}

void read_ahead_keep(struct client_file *f)
{
    (void)f;
}

void client_await_size(struct client *c, uint64_t inode, client_done_fn *done, void *arg)
{
    (void)c, (void)inode;
    done(arg, 0);
}

bool client_size_precedes_pages(struct client *c, uint64_t inode, uint64_t *ret_size)
{
    (void)c, (void)inode, (void)ret_size;
    return false;
}

bool client_take_old_end(struct client *c, uint64_t inode, uint64_t offset,
                         struct deleg_range *ret_page)
{
    (void)c, (void)inode, (void)offset, (void)ret_page;
    return false;
}

bool client_may_be_cached(const struct client *c, uint64_t inode, uint64_t from, uint64_t end)
{
    (void)c, (void)inode, (void)from, (void)end;
    return true;
}

bool client_begin_clearing(struct client *c, uint64_t inode, struct deleg_range *range)
{
    (void)c, (void)inode, (void)range;
    return false;
}

void client_cleared(struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
}

/* What the client calls below a quota, or in a pause. The fake metaserver has neither. */

void gate_retry_all(struct client *c, uint64_t inode, int status)
{
    (void)c, (void)inode, (void)status;
}

uint64_t flush_owed_bytes(const struct client_file *f)
{
    UNREACHABLE("file %p", (const void *)f);
}

void flush_dirty(struct client_file *f)
{
    UNREACHABLE("file %p", (void *)f);
}

void flush_growth(struct client_file *f)
{
    UNREACHABLE("file %p", (void *)f);
}

void write_send_others(struct client_data *data)
{
    (void)data;
}

void write_room_wake(struct client_data *data)
{
    (void)data;
}

void client_judge_writers(struct client *c, uint64_t inode, bool has_lost_lock)
{
    (void)c, (void)inode, (void)has_lost_lock;
}

/* No fake file has data to write. */
void client_write_out(struct client *c, bool, client_done_fn *done, void *arg)
{
    client_sync(c, done, arg);
}

void client_sync_all(struct client *c, client_done_fn *done, void *arg)
{
    client_sync(c, done, arg);
}

void close_behind_hurry(struct client *c)
{
    (void)c;
}

bool write_buffer_is_small(const struct client_data *data)
{
    (void)data;
    return true;
}

bool delegs_are_sure(const struct client *c)
{
    (void)c;
    return true;
}

bool delegs_is_alone(const struct client *c, uint64_t inode)
{
    (void)c, (void)inode;
    return false;
}

unsigned client_keep_pieces(struct client *c, struct buf *ret_bufs[CLIENT_READ_PIECES_MAX])
{
    (void)c, (void)ret_bufs;
    return 0;
}

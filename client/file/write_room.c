/* The limits of the write buffer, for one file and for the whole client. A write above a limit is
 * buffered all the same, but its caller waits in `room_waiters` for the callback.
 *
 * Unsent pieces leave when they are pushed. Kept pieces leave only with a flush, so one starts when
 * a file has kept FILE_KEPT_SYNC, and in all files when they have kept half of the buffer.
 *
 * A caller waits for one timeout after the last progress. Its bytes stay, so from then on further
 * writes are refused while the buffer is *stalled*. */
#include <stdlib.h>

#include "client/core/clock.h"
#include "client/file/resend.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct room_waiter {
    struct list node;
    struct file_data *fd; /* has a reference to its file */
    struct loop_timer timer;
    client_done_fn *done;
    void *arg;
};

static uint64_t bytes_max(const struct client *c)
{
    bool is_small =
        participant_is_in_pause(&c->pause) && c->write_buffer_bytes > PAUSE_BUFFERED_MAX;
    return is_small ? PAUSE_BUFFERED_MAX : c->write_buffer_bytes;
}

static bool is_full(const struct client_data *data)
{
    return data->buffered_bytes + data->kept_bytes > bytes_max(data->c) ||
           data->piece_count > PIECES_MAX;
}

static bool is_file_full(const struct file_data *fd)
{
    return fd->buffered_bytes > FILE_BUFFERED_MAX || fd->kept_bytes > FILE_KEPT_MAX;
}

/* Each waiting write is already in the buffer, which may so exceed the limit by its size. */
bool write_buffer_is_small(const struct client_data *data)
{
    uint64_t most = PAUSE_BUFFERED_MAX;
    LIST_EACH(node, &data->room_waiters)
        most += CLIENT_IO_MAX;
    return data->buffered_bytes + data->kept_bytes <= most;
}

bool write_must_wait(const struct file_data *fd)
{
    return is_full(fd->f->c->data) || is_file_full(fd);
}

bool write_is_stalled(const struct file_data *fd)
{
    const struct client_data *data = fd->f->c->data;
    return (fd->is_stalled && is_file_full(fd)) || (data->is_stalled && is_full(data));
}

void write_note_progress(struct file_data *fd)
{
    struct client_data *data = fd->f->c->data;
    fd->moved_ms = data->moved_ms = loop_now_ms();
    fd->is_stalled = data->is_stalled = false;
}

/* ---- flushes that make room ---- */

static bool keeps_too_much(const struct client_data *data)
{
    return data->kept_bytes > bytes_max(data->c) / 2;
}

void write_room_note_kept(struct file_data *fd)
{
    struct client_data *data = fd->f->c->data;
    if (fd->kept_bytes == 0 || !list_empty(&fd->flushes))
        return;
    bool is_due = fd->kept_bytes >= FILE_KEPT_SYNC;
    if (is_due) {
        list_remove(&fd->keeper_node);
        list_prepend(&data->keepers, &fd->keeper_node);
    } else if (list_empty(&fd->keeper_node)) {
        list_append(&data->keepers, &fd->keeper_node);
    }
    if ((is_due || keeps_too_much(data)) && !loop_timer_is_running(&data->room_timer))
        loop_timer_start_ms(&data->room_timer, 0);
}

/* A file that is busy returns to `keepers` at the end of its next flush. */
void write_room_on_timer(void *arg)
{
    struct client_data *data = arg;
    while (!list_empty(&data->keepers)) {
        struct file_data *fd = CONTAINER_OF(data->keepers.next, struct file_data, keeper_node);
        if (fd->kept_bytes < FILE_KEPT_SYNC && !keeps_too_much(data))
            return;
        list_remove(&fd->keeper_node);
        struct client_file *f = file_hold(fd->f);
        flush_dirty(f);
        file_drop(f);
    }
}

/* ---- writers that wait ---- */

static void end_waiter(struct room_waiter *take_waiter, int status)
{
    list_remove(&take_waiter->node);
    loop_timer_stop(&take_waiter->timer);
    take_waiter->done(take_waiter->arg, status);
    file_drop(take_waiter->fd->f);
    free(take_waiter);
}

/* The first waiter whose file has buffer space; nullptr = none. */
static struct room_waiter *next_waiter(const struct client_data *data)
{
    LIST_EACH_OF(struct room_waiter, waiter, &data->room_waiters, node) {
        if (!is_file_full(waiter->fd))
            return waiter;
    }
    return nullptr;
}

void write_room_wake(struct client_data *data)
{
    while (!is_full(data) && next_waiter(data))
        end_waiter(next_waiter(data), 0);
    if (keeps_too_much(data) && !list_empty(&data->keepers))
        loop_timer_start_ms(&data->room_timer, 0);
}

static void on_waiter_late(void *arg)
{
    struct room_waiter *waiter = arg;
    struct file_data *fd = waiter->fd;
    struct client_data *data = fd->f->c->data;
    uint64_t moved_ms =
        is_file_full(fd) || fd->moved_ms > data->moved_ms ? fd->moved_ms : data->moved_ms;
    if (loop_now_ms() < moved_ms + data->c->deadline_ms) {
        loop_timer_start_at_ms(&waiter->timer, moved_ms + data->c->deadline_ms);
        return;
    }
    fd->is_stalled = is_file_full(fd);
    data->is_stalled = is_full(data);
    end_waiter(waiter, -ERR_TIMEOUT);
}

/* It pushes this file, or all files if the client's limit is exceeded. The kernel does not repeat a
 * write-back, so that waits without a deadline.
 *
 * An unproven file gets room only after its delegation is returned, and that return waits for these
 * callers. So they do not wait. They bring only pages that the kernel has already. */
void write_room_wait(const struct data_call *call)
{
    struct file_data *fd = call->f->data;
    struct client *c = call->f->c;
    if (!write_must_wait(fd) || fd->f->resend == RESEND_UNPROVEN) {
        call->done(call->arg, 0);
        return;
    }
    struct room_waiter *waiter = xmalloc(sizeof *waiter);
    *waiter = (struct room_waiter){.fd = fd, .done = call->done, .arg = call->arg};
    file_hold(fd->f);
    list_append(&c->data->room_waiters, &waiter->node);
    loop_timer_init(&waiter->timer, c->loop, on_waiter_late, waiter);
    if (client_is_mount(c) && !call->is_writeback)
        loop_timer_start_at_ms(&waiter->timer, client_deadline(c));
    LIST_EACH_OF(struct file_data, other, &c->data->unsent_files, unsent_node) {
        if (other != fd && !is_full(c->data))
            continue;
        other->push = true;
        write_send(other);
    }
}

void write_room_abandon(struct file_data *fd, int status)
{
    LIST_EACH_OF(struct room_waiter, waiter, &fd->f->c->data->room_waiters, node)
        if (waiter->fd == fd)
            end_waiter(waiter, status); /* the caller has a reference to the file, too */
}

/* The close of a new private file returns before its flush. The file is then *promised*: no program
 * would see a timeout, so the flush gets no deadline. Its commit gets a *place* in the write-behind
 * queue, so that later changes wait for it.
 *
 * Each such file needs a sync, and a disk shares one flush among the syncs that reach it together.
 * So after one close, the following *closers* gather for a moment, and send their bytes at once. */
#include "client/core/kept.h"
#include "client/core/queue.h"
#include "client/file/resend.h"

#include "common/base/banned.h"

/* The limit of bytes written after close. Other clients wait for them. */
constexpr uint64_t BEHIND_MAX = 4 << 20;
constexpr unsigned BEHIND_PIECES_MAX = PIECES_MAX / 2;
constexpr uint64_t GATHER_MS = 10;

void close_behind_on_timer(void *arg)
{
    struct client_data *data = arg;
    if (!list_empty(&data->closers))
        loop_timer_start_ms(&data->closers_timer, GATHER_MS);
    data->closers_bytes = data->closers_count = 0;
    while (!list_empty(&data->closers)) {
        struct file_data *fd = CONTAINER_OF(data->closers.next, struct file_data, closer_node);
        list_remove(&fd->closer_node);
        write_send(fd);
    }
}

void close_behind_hurry(struct client *c)
{
    if (c->data && !list_empty(&c->data->closers))
        loop_timer_start_ms(&c->data->closers_timer, 0);
}

/* Half of what may be behind gathers while the other half is on its way. */
static void gather(struct file_data *fd)
{
    struct client *c = fd->f->c;
    struct client_data *data = c->data;
    if (!loop_timer_is_running(&data->closers_timer)) {
        loop_timer_start_ms(&data->closers_timer, GATHER_MS);
        return;
    }
    list_append(&data->closers, &fd->closer_node);
    data->closers_bytes += fd->buffered_bytes;
    if (data->closers_bytes >= BEHIND_MAX / 2 || ++data->closers_count >= BEHIND_PIECES_MAX / 2)
        close_behind_hurry(c);
}

static void on_closed_behind(void *arg, int status)
{
    struct client_file *f = arg;
    (void)status; /* kept with file_fail, or it is tried again */
    if (f->place)
        queue_leave(f->c, f->place);
    file_drop(f);
}

/* True if the leader may refuse the file's next commit for its chunks (S32). That would end the
 * session if the commit were in a batch (L8). A refused reservation leaves such chunks. */
static bool may_be_refused(const struct client_file *f)
{
    enum { CHUNKS_MAX = 1024 };
    if (f->data->chunks.count > CHUNKS_MAX)
        return true;
    CHUNK_STATES_EACH(state, &f->data->chunks)
        if (state->made && (uint64_t)state->index * CHUNK_SIZE >= file_size(f))
            return true;
    return false;
}

/* Starts the flush of a new, private file, and returns true: close need not wait for it.
 * Not for a file without a name: it may be gone at the leader before its last commit, which would
 * be refused then. Not for a marked file: it may have no commit to fill its place, and the removal
 * of the mark would wait behind that place. Not for a file of a later generation: it may have been
 * truncated, and its old contents are gone already (D60). */
bool close_behind(struct client_handle *h)
{
    struct client_file *f = h->file;
    struct client *c = f->c;
    if (!queue_may_add(c) || !inode_is_made_here(c, f->inode) || f->attr.nlink == 0 || !f->dirty)
        return false;
    if (f->attr.chunk_generation != c->behind.generation)
        return false;
    bool has_error = f->error_count != h->errors_told;
    bool is_flushing = f->place || !list_empty(&f->data->flushes) || file_is_stranded(f);
    bool is_buffer_large =
        c->data->buffered_bytes > BEHIND_MAX || c->data->piece_count > BEHIND_PIECES_MAX;
    if (has_error || is_flushing || is_buffer_large || mark_may_exist(f) || may_be_refused(f))
        return false;
    if (gate_must_wait(f->data, CALL_FLUSH))
        return false; /* a write at the gate may need credit, whose request waits for the queue */
    queue_place(c, &f->place);
    f->is_promised = true;
    keep_inode(c, f->inode);
    gather(f->data);
    file_data_flush(f, FLUSH_CLOSE, queue_deadline(), on_closed_behind, file_hold(f));
    return true;
}

/* ---- a rename behind the sync of a close ---- */

/* True if a rename may be queued behind the close of this file, without waiting for its sync. That
 * needs its commit in the write-behind queue, or a place for it. */
bool flush_is_queued(const struct client_file *f)
{
    const struct file_data *fd = f->data;
    if (!fd || !f->is_promised || list_empty(&fd->flushes) || !list_empty(&fd->waiting) ||
        !list_empty(&fd->resizes) || file_is_stranded(f))
        return false;
    if (f->place)
        return !queue_is_slow(f->c) && !queue_is_needed(f->place);
    return fd->queued_count == fd->write_count;
}

/* Call it after queueing such a rename. The queue takes it back if the commit does not come (D63).
 */
void flush_hold_queue(struct client_file *f, queue_take_back_fn *take_back)
{
    if (f->place)
        queue_need(f->c, f->place, take_back);
}

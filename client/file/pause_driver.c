/* The driver of a pause: sends the leader what the client has acknowledged, and then votes. */
#include "client/file/pause_driver.h"

#include "client/core/queue.h"
#include "client/file/data.h"

#include "common/base/banned.h"

void pause_driver_reset(struct client *c, uint64_t epoch)
{
    participant_hear(&c->pause, (struct pause_word){0}, epoch);
}

static void commit_file(struct client_file *f, void *arg)
{
    (void)arg;
    (f->c->pause.holds_writes ? flush_dirty : flush_growth)(f);
}

void pause_driver_hear(struct client *c, const struct msg_session_alive_r *r)
{
    bool was_in_pause = participant_is_in_pause(&c->pause);
    participant_hear(&c->pause, (struct pause_word){r->pause, r->phase}, r->quota_epoch);
    c->pause.holds_writes = r->holds_writes != 0;
    if (r->snapshot_epoch > c->pause.snapshot_epoch)
        c->pause.snapshot_epoch = r->snapshot_epoch;
    if (participant_is_blocked(&c->pause)) {
        files_each(c, commit_file, NULL);
        queue_hurry(c);
    } else if (was_in_pause) {
        write_send_others(c->data); /* the buffer may be large again */
        gate_retry_all(c, 0, 0);
    }
}

/* F13: a thaw changes no byte, and may take longer than the pause. */
static bool is_changing(const struct client_file *f)
{
    if (f->data)
        LIST_EACH_OF(const struct resize, r, &f->data->resizes, node)
            if (r->kind != RESIZE_THAW)
                return true;
    return f->dirty;
}

static enum backlog backlog_of(const struct client *c)
{
    if (!write_buffer_is_small(c->data))
        return BACKLOG_LARGE;
    LIST_EACH_OF(const struct client_file, f, &c->inodes.files, node)
        if (c->pause.holds_writes ? is_changing(f) : flush_owed_bytes(f) != 0)
            return BACKLOG_SMALL;
    return c->queue.added == c->queue.answered ? BACKLOG_NONE : BACKLOG_SMALL;
}

struct pause_word pause_driver_vote(struct client *c)
{
    struct participant *p = &c->pause;
    return participant_is_in_pause(p) ? participant_vote(p, backlog_of(c)) : (struct pause_word){0};
}

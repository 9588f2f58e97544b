/* The client's part in a pause (pause_driver.h). The leader announces each phase in the reply to a
 * keep-alive, and the client votes in a later keep-alive.
 *
 * 1. Can-commit: the client shrinks its write buffer, and votes when that is small.
 * 2. Prepare: the client is *blocked*, so the gates hold new work back. It commits its *backlog*,
 *    which is what it has acknowledged and the leader does not have, and votes when none is left.
 * 3. The pause ends, and the calls that have waited continue.
 *
 * A pause for a quota concerns only growth. A pause for a snapshot (`holds_writes`) concerns every
 * change of contents.
 *
 * A file that hangs must not stop a pause of an unrelated directory (F23). So a client with a
 * backlog lists the inodes in it, and votes for all others (`vote_but`). The leader accepts that
 * vote if none of the listed inodes lies below its directory. */
#include "client/file/pause_driver.h"

#include "client/core/clock.h"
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
    if (r->snapshot_epoch > c->pause.snapshot_epoch) {
        c->pause.snapshot_epoch = r->snapshot_epoch;
        (void)attr_cache_recall(&c->cache, SNAP_DIRS_KEY, client_lease_ms()); /* new times */
    }
    if (!was_in_pause && participant_is_in_pause(&c->pause))
        write_room_wake(c->data); /* the buffer is small now, so kept bytes must leave */
    if (participant_is_blocked(&c->pause)) {
        files_each(c, commit_file, NULL);
        queue_hurry(c);
    } else if (was_in_pause) {
        write_send_others(c->data); /* the buffer may be large again */
        gate_retry_all(c, 0, 0);
    }
}

/* True if the file has a change of contents that the leader does not know. A copy-on-write does not
 * count, because it changes no byte, and may take longer than the pause (F13). Neither does a
 * reservation that only waits or is giving up (`is_idle`). */
static bool is_changing(const struct client_file *f)
{
    if (f->data)
        LIST_EACH_OF(const struct resize, r, &f->data->resizes, node)
            if (r->kind != RESIZE_COW && !r->is_idle)
                return true;
    return f->dirty;
}

/* True if the file has uncommitted growth, apart from that of an idle reservation. */
static bool is_growing(const struct client_file *f)
{
    uint64_t bytes = flush_owed_bytes(f);
    if (f->data)
        LIST_EACH_OF(const struct resize, r, &f->data->resizes, node)
            bytes -= r->is_idle ? r->growth : 0;
    return bytes != 0;
}

static bool has_backlog(const struct client_file *f)
{
    return f->c->pause.holds_writes ? is_changing(f) : is_growing(f);
}

static enum backlog backlog_of(const struct client *c)
{
    if (!write_buffer_is_small(c->data))
        return BACKLOG_LARGE;
    LIST_EACH_OF(const struct client_file, f, &c->inodes.files, node)
        if (has_backlog(f))
            return BACKLOG_SMALL;
    return c->queue.added == c->queue.answered ? BACKLOG_NONE : BACKLOG_SMALL;
}

struct pause_word pause_driver_vote(struct client *c)
{
    struct participant *p = &c->pause;
    return participant_is_in_pause(p) ? participant_vote(p, backlog_of(c)) : (struct pause_word){0};
}

/* ---- a vote for all but some inodes (F23) ---- */

static bool add_unsent(void *set, uint64_t *inode)
{
    (void)map_put(set, *inode, set);
    return true;
}

void pause_driver_fill(struct client *c, struct msg_session_alive *alive, struct bytes *list)
{
    struct participant *p = &c->pause;
    struct pause_word vote = pause_driver_vote(c);
    struct map set;
    alive->pause = vote.id;
    alive->vote = vote.phase;
    if (vote.phase == p->heard.phase)
        return;
    map_init(&set, p->heard.id);
    LIST_EACH_OF(struct client_file, f, &c->inodes.files, node)
        if (has_backlog(f))
            (void)add_unsent(&set, &(uint64_t){f->inode});
    queue_each_inode(c, add_unsent, &set);
    if (set.count <= PAUSE_UNSENT_MAX) {
        LIST_EACH_OF(struct client_file, f, &c->inodes.files, node)
            f->is_left_out = has_backlog(f);
        MAP_EACH(e, &set)
            put_rec_inode_ref(list, &(struct rec_inode_ref){.inode = e->key});
        p->has_voted_but = participant_is_blocked(p);
        alive->vote_but = p->heard.phase;
        alive->unsent = (struct wire_list){.count = (uint32_t)set.count, .raw = bytes_slice(list)};
    }
    map_release(&set);
}

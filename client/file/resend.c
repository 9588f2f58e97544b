/* Sends a mount's writes again. The buffer has each byte until it is synced and committed. If the
 * servers may have lost some, the file is *stranded*: it sends nothing, and its flushes go back to
 * their first stage. It stays dirty, so programs keep reading what they have written.
 *
 * 1. After a lost session, the file is UNPROVEN. The mount returns the lost delegation, asks for a
 *    new one, and compares the file with its *base* (client/pure/resend_base.h). If another host
 *    has changed it, the writes are dropped with an error. A power cut needs no such proof.
 * 2. The resend is DUE. It waits for the file's requests, and then prepares the chunks as the gate
 *    does for a new write. A new generation voids the chunks that were not committed, whatever is
 *    left of them. The map is loaded again, because a commit may have had no reply. Frozen chunks
 *    are copied, and the bytes beyond the committed end are zeroed.
 * 3. All kept pieces become unsent, and the flushes go on. */
#include "client/file/resend.h"

#include "client/core/clock.h"
#include "client/core/table.h"
#include "client/file/deleg_driver.h"
#include "common/base/check.h"
#include "common/ring/ring.h"
#include "common/ring/shard_table.h"

#include "common/base/banned.h"

constexpr uint64_t AGAIN_MS = 200; /* after a step that has failed */

/* From here on nothing counts as written. */
static void strand(struct client_file *f, enum resend_state state)
{
    struct file_data *fd = f->data;
    CHECK(client_is_mount(f->c) && f->dirty);
    file_hold(f);
    f->resend = state;
    f->may_lack_slots = true;
    fd->is_gap_zeroed = false;
    loop_timer_start_ms(&fd->resend_timer, 0); /* no step begins from the callbacks below */
    delegs_set_unclean(f->c, f->inode, true);
    file_data_forget_read(f);
    file_data_forget_made(f);
    if (state == RESEND_UNPROVEN)
        write_send_cancel(fd);
    flush_rewind(fd);
    CHUNK_STATES_EACH(chunk, &fd->chunks) {
        if (chunk->is_unkept)
            file_fail(f, -ERR_FORGOTTEN);
        chunk_state_reset(chunk);
    }
    /* The steps need the leader, and would wait behind this place in the queue. A needed place must
     * stay, so they pass that one (meta_call.h). */
    if (f->place && !queue_is_needed(f->place))
        queue_leave(f->c, f->place);
    if (state == RESEND_UNPROVEN)
        write_room_abandon(fd, 0); /* see write_room_wait */
    file_drop(f);
}

void resend_give_up(struct client_file *f, int status)
{
    const struct file_data *fd = f->data;
    bool owes_only_time = fd->windows.count == 0 && f->growth == f->growth_told;
    file_hold(f);
    f->base = (struct resend_base){};
    if (!owes_only_time) {
        file_tell_dropped(f, status);
        file_fail(f, status);
        file_discard_pages(f);
    }
    file_data_forget_made(f);
    file_data_abandon(f, owes_only_time && client_is_mount(f->c) ? -ERR_ASK_AGAIN : status);
    file_drop(f);
}

/* ---- power cuts ---- */

bool resend_is_forgotten(const struct client_file *f, const struct chunk_state *state)
{
    const struct shard_table *table = client_shard_table(f->c);
    uint32_t shard = ring_shard_of_chunk(f->inode, state->index, table->shard_count);
    return chunk_state_is_forgotten(
        state, shard_table_chain(table, file_map(f)->layout, shard).forgot_epoch);
}

void resend_after_power_cut(struct client_file *f)
{
    if (!file_is_stranded(f))
        strand(f, RESEND_DUE);
}

static void check_file(struct client_file *f, void *)
{
    if (!f->dirty)
        return;
    CHUNK_STATES_EACH(state, &f->data->chunks) {
        if (resend_is_forgotten(f, state)) {
            resend_after_power_cut(f);
            return;
        }
    }
}

void resend_table_changed(struct client *c)
{
    const struct shard_table *table = client_shard_table(c);
    uint64_t sum = 0;
    LAYOUT_EACH(layout)
        for (uint32_t i = 0; table->shards[layout] && i < table->shard_count; i++)
            sum += table->shards[layout][i].forgot_epoch;
    bool is_news = sum != c->table.forgot_sum;
    c->table.forgot_sum = sum;
    if (is_news && client_is_mount(c))
        files_each(c, check_file, nullptr);
}

/* ---- lost sessions ---- */

static uint64_t newest_index_heard(const struct client_file *f)
{
    uint64_t index = f->c->session.index_seen;
    index = f->c->queue.index > index ? f->c->queue.index : index;
    return f->attr.version > index ? f->attr.version : index;
}

/* A delegation that an earlier session has lost proves nothing, so that base stays. */
void resend_note_base(struct client_file *f)
{
    const struct client *c = f->c;
    if (f->resend == RESEND_UNPROVEN || delegs_was_lost(c, f->inode))
        return;
    f->base = (struct resend_base){};
    if (!delegs_can_write(c, f->inode) && !file_is_stranded(f))
        return;
    f->base = (struct resend_base){.index = newest_index_heard(f),
                                   .size = f->attr.size,
                                   .mtime_ns = f->attr.mtime_ns,
                                   .generation = f->attr.chunk_generation,
                                   .promotion = c->session.promotion,
                                   .has_name = f->attr.nlink > 0,
                                   .may_have_committed = f->data && f->data->is_commit_open};
}

bool resend_has_base(const struct client_file *f)
{
    return f->base.index != 0;
}

void resend_after_lost_session(struct client_file *f)
{
    CHECK(resend_has_base(f));
    mark_forget(f->data);
    strand(f, RESEND_UNPROVEN);
}

void resend_on_request(struct client_file *f)
{
    if (file_is_stranded(f))
        f->resend = RESEND_UNPROVEN;
}

void resend_on_grant(struct client_file *f, const struct wire_attr *attr)
{
    if (!file_is_stranded(f))
        return;
    uint64_t first_offset = write_buf_first_offset(f->data);
    if (!resend_base_holds(&f->base, attr, f->c->session.promotion, first_offset)) {
        resend_give_up(f, -ERR_IO); /* may free the file */
        return;
    }
    f->resend = RESEND_DUE;
    delegs_set_unclean(f->c, f->inode, true);
}

void client_judge_writers(struct client *c, uint64_t inode, bool has_lost_lock)
{
    struct client_file *f = file_find(c, inode);
    if (!f || f->verdicts_due == 0)
        return;
    f->verdicts_due--;
    if (file_is_stranded(f) && has_lost_lock)
        resend_give_up(f, -ERR_IO);
    else if (file_is_stranded(f))
        loop_timer_start_ms(&f->data->resend_timer, 0);
}

/* ---- the steps ---- */

static void on_step_ended(void *arg, int status)
{
    struct file_data *fd = arg;
    struct client_file *f = fd->f;
    if (status == 0 || !file_is_stranded(f))
        return;
    /* An unclean file has asked the leader, and full metaservers may have refused that (L44). */
    bool is_put_off = status == -ERR_NO_SPACE && delegs_is_unclean(f->c, f->inode);
    bool may_pass = err_retry(status) == RETRY_LATER || status == -ERR_ASK_AGAIN || is_put_off ||
                    f->resend == RESEND_UNPROVEN;
    fd->is_gap_zeroed = false;
    fd->resend_failure = may_pass ? 0 : status;
    loop_timer_start_ms(&fd->resend_timer, may_pass ? AGAIN_MS : 0);
}

static bool meets_frozen(const struct client_file *f, uint32_t *ret_index)
{
    const struct chunk_map *map = file_map(f);
    MAP_EACH(e, &f->data->windows)
        if (chunk_map_find_frozen(map, f->attr.frozen_below, e->key * WINDOW_SIZE,
                                  (e->key + 1) * WINDOW_SIZE, ret_index))
            return true;
    return chunk_map_find_frozen(map, f->attr.frozen_below, f->attr.size, f->dirty_end, ret_index);
}

/* nullptr if the chunks are ready. */
static struct resize *next_step(struct file_data *fd)
{
    struct client_file *f = fd->f;
    const struct client_caller writer = {
        .uid = f->writer_uid, .gid = f->writer_gid, .flags = f->writer_marks};
    struct resize *r = nullptr;
    uint32_t index = 0;
    if (delegs_is_unclean(f->c, f->inode) ||
        f->owner->writable_epoch < f->c->pause.snapshot_epoch) {
        r = resize_new(fd, RESIZE_RENEW, &writer);
        r->by_handle = true;
    } else if (f->may_lack_slots) {
        r = resize_new(fd, RESIZE_MAP, &writer);
    } else if (meets_frozen(f, &index)) {
        r = resize_new(fd, RESIZE_COW, &writer);
        r->cow.index = index;
    } else if (!fd->is_gap_zeroed && resize_meets_old_bytes(f, f->dirty_end)) {
        r = resize_new(fd, RESIZE_GAP, &writer);
        r->size = f->dirty_end;
        fd->is_gap_zeroed = true;
    }
    return r;
}

static void send_again(struct file_data *fd)
{
    struct client_file *f = fd->f;
    /* L90: only under a delegation that has been the mount's since the proof. */
    CHECK(f->resend == RESEND_DUE && !delegs_was_lost(f->c, f->inode) && fd->request_count == 0);
    f->resend = RESEND_NONE;
    f->base = (struct resend_base){};
    f->dirty_generation = file_map(f)->generation;
    f->dirty_has_grown = true; /* so that no sync omits the commit */
    f->c->counters.data_repeats++;
    file_data_forget_read(f);
    write_buf_unkeep(fd);
    fd->write_count++;
    fd->push = true;
    write_send(fd);
    flush_resume(fd);
    flush_dirty(f);
    loop_timer_start_ms(&fd->resend_timer, 0); /* calls and a return may have waited */
}

void resend_resume(struct file_data *fd)
{
    struct client_file *f = fd->f;
    if (f->resend != RESEND_DUE || f->c->closing || loop_timer_is_running(&fd->resend_timer))
        return;
    bool is_busy = fd->gate_closed || fd->request_count != 0 || flush_is_at_leader(fd);
    if (is_busy || f->verdicts_due != 0 || !delegs_can_write(f->c, f->inode))
        return;
    struct resize *r = next_step(fd);
    if (!r) {
        send_again(fd);
        return;
    }
    r->done_plain = on_step_ended;
    r->arg = fd;
    fd->gate_closed = true;
    resize_start(r, client_deadline(f->c));
}

void resend_on_timer(void *arg)
{
    struct file_data *fd = arg;
    struct client_file *f = file_hold(fd->f);
    int failure = fd->resend_failure;
    fd->resend_failure = 0;
    if (failure != 0 && file_is_stranded(f))
        resend_give_up(f, failure);
    gate_resume(fd);
    delegs_resume(f->c, f->inode);
    file_drop(f);
}

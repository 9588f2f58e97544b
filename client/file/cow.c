/* Gives a file its own copy of a frozen chunk (docs/internals/snapshots.md, "Copy-on-write"). It
 * runs as a struct resize: the file's gate is closed, and the file is flushed.
 *
 * 1. meta_cow makes the leader raise the file's chunk generation (ask_leader).
 * 2. A *reader*, a target that can read the frozen chunk, copies it under that generation (copy).
 * 3. meta_cow with `is_copied` makes the file's slot name the copy.
 *
 * on_reply handles both replies of the leader, and ends when the slot is not frozen. A failed copy
 * returns to step 1, which turns the half copy into garbage, and then tries the next reader. If the
 * copy does not fit, the client asks the leader to unfreeze the chunk *in place*, which succeeds
 * only if nothing shares it any more. A chunk with another file's number stays frozen even then,
 * but its copy frees it, and so may use the disks' reserve.
 *
 * A copy that keeps failing may wait for an offline server until its deadline. Other mounts must
 * not wait as long for the delegation, so the copy-on-write then *yields*: it ends unfinished, and
 * starts again under the next delegation (F33). It does so only after a reply of the leader. */
#include "client/core/clock.h"
#include "client/file/deleg_driver.h"
#include "client/file/resize.h"
#include "common/base/check.h"

#include "common/base/banned.h"

enum { AGAIN_MS = 250 }; /* after each reader has had a try */

/* ---- the leader changes slots ---- */

/* Sends meta_cow, or meta_clone for clone.c. */
void slots_request(struct resize *r, struct wire_message message, meta_finish_fn *finish)
{
    struct meta_op *op = meta_op_new(r->f->c, finish, r);
    op->inode = r->f->inode;
    op->file = file_hold(r->f);
    op->call.ends_with_session = true;
    CHECK(!r->at_leader && list_empty(&r->changes)); /* no copy is under way */
    r->at_leader = true;
    message_encode(&op->call.body, message);
    meta_op_start(op, META_CHANGE, message.code);
}

/* Puts the slots and attributes of the reply into the file, and returns the request's status. */
int slots_receive(const struct meta_op *op, int status, const struct rpc_reply *reply)
{
    struct client_file *f = op->file;
    struct msg_meta_open_r r;
    if (status == 0)
        status =
            reply->code == MSG_meta_open_r ? decode_meta_open_r(reply->body, &r) : -ERR_PROTOCOL;
    if (status == 0)
        status = chunk_map_update(file_map(f), &r.chunks, r.attr.chunk_generation);
    if (status == 0) {
        file_absorb(f->c, &r.attr, op->leased_at);
        file_note_writable(f, r.writable_epoch);
    } else if (!reply || !reply->is_remote || err_retry(status) != RETRY_NEVER) {
        /* The outcome is unknown: the request may still change slots, and raise the generation. */
        f->may_lack_slots = true;
        delegs_set_unclean(f->c, f->inode, true);
    }
    return status;
}

/* ---- the copy-on-write ---- */

static meta_finish_fn on_reply;

static void ask_leader(struct resize *r, bool is_copied)
{
    CHECK(!is_copied || (r->cow.tries > 0 && r->status == 0));
    if (resize_has_lost_deleg(r))
        resize_finish(r, -ERR_ASK_AGAIN, NULL);
    else
        slots_request(r,
                      MESSAGE(meta_cow, .inode = r->f->inode, .index = r->cow.index,
                              .generation = r->cow.generation, .is_copied = is_copied,
                              .was_cold = r->cow.cold_layout != 0, .in_place = r->cow.is_in_place),
                      on_reply);
}

static void on_rested(void *arg)
{
    ask_leader(arg, false);
}

/* A finished copy counts as progress (F13). It counts as written bytes, so that the leader keeps
 * waiting for a recalled delegation, and the calls behind it get a new deadline. */
static void note_progress(struct resize *r, uint32_t bytes)
{
    struct client *c = r->f->c;
    c->counters.bytes_written += bytes;
    r->fd->moved_ms = loop_now_ms();
    LIST_EACH_OF(struct data_call, call, &r->fd->waiting, node)
        call->deadline_ms = client_deadline(c);
}

/* True when each reader has had a try, and so has the copy that keeps damaged blocks (F6). */
static bool has_tried_all(const struct resize *r, uint8_t layout)
{
    return r->cow.tries > layout_copies(layout);
}

/* `r->status` is set only when no further copy will be tried. Even then the leader is asked first,
 * so that it frees the half copy (F14). */
static void on_copied(struct chunk_io *io, int status)
{
    struct chunk_change *change = CONTAINER_OF(io, struct chunk_change, io);
    struct resize *r = change->resize;
    bool is_damaged = status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT;
    bool is_final = err_retry(status) == RETRY_NEVER && status != -ERR_IO;
    r->cow.tries++;
    bool must_rest = has_tried_all(r, io->layout);
    if (status == 0)
        note_progress(r, io->length);
    else if (is_final || loop_now_ms() >= r->deadline_ms)
        r->status = is_final || is_damaged ? status : -ERR_UNAVAILABLE;
    r->cow.damaged = is_damaged ? r->cow.damaged + 1 : 0;
    chunk_change_free(change);
    if (status != 0 && r->status == 0 && must_rest)
        loop_timer_start_ms(&r->timer, AGAIN_MS);
    else
        ask_leader(r, status == 0);
}

/* A damaged block must not make the chunk unwritable. So after each reader has reported damage, the
 * copy keeps that block as lost (F6). */
static void copy(struct resize *r, struct chunk_place place)
{
    uint64_t start = (uint64_t)r->cow.index * CHUNK_SIZE;
    struct chunk_io *io = &chunk_change_new(r, place, on_copied)->io;
    CHECK(place.exists && !r->cow.is_in_place && r->cow.damaged <= r->cow.tries);
    io->kind = CHUNK_IO_COW;
    io->length = (uint32_t)(offset_clamp(r->f->attr.size, start, start + CHUNK_SIZE) - start);
    io->new_generation = r->cow.generation = file_map(r->f)->updated_generation;
    /* If the chunk has moved, earlier tries have only met its deleted copies. That is no damage
     * (E3). */
    if (r->cow.cold_layout != place.cold.layout || r->cow.bundle != place.packed.bundle)
        r->cow.damaged = 0;
    r->cow.cold_layout = place.cold.layout;
    r->cow.bundle = place.packed.bundle;
    io->cold = place.cold;
    io->packed = place.packed;
    io->frees_source = r->cow.frees_source;
    io->turn = r->cow.index + r->cow.tries;
    io->keeps_damage = r->cow.damaged >= layout_copies(chunk_place_table(&place));
    chunk_io_start(io);
}

static void on_reply(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct resize *r = op->arg;
    struct msg_meta_open_r told = {0};
    status = slots_receive(op, status, reply);
    if (resize_is_abandoned(r))
        return;
    if (status != 0 && resize_has_lost_deleg(r))
        status = -ERR_ASK_AGAIN;
    if (status == 0 && (decode_meta_open_r(reply->body, &told) != 0 || told.chunks.count == 0))
        status = -ERR_STALE_HANDLE; /* a tool has truncated the file */
    struct chunk_place place = file_locate(r->f, (uint64_t)r->cow.index * CHUNK_SIZE);
    bool is_frozen = status == 0 && file_is_frozen_at(r->f, place);
    if (is_frozen && r->cow.is_in_place) {
        r->cow.is_in_place = false;
        r->cow.frees_source = true;
        r->status = 0;
    }
    if (is_frozen && r->status == 0) {
        if (has_tried_all(r, place.layout) && gate_yield(r))
            resize_finish(r, 0, NULL);
        else
            copy(r, place);
    } else if (is_frozen && r->status == -ERR_NO_SPACE && !r->cow.frees_source) {
        r->cow.is_in_place = true;
        r->cow.generation = 0;
        ask_leader(r, false);
    } else {
        bool has_failed = r->status != 0 && !(r->cow.is_in_place && status == 0 && !is_frozen);
        resize_finish(r, has_failed ? r->status : status, NULL);
    }
}

void cow_begin(struct resize *r)
{
    CHECK(r->kind == RESIZE_COW && r->fd->request_count == 0);
    CHECK(!r->f->dirty || r->f->resend != RESEND_NONE);
    r->deadline_ms = r->cow.deadline_ms != 0 ? r->cow.deadline_ms : client_deadline(r->f->c);
    loop_timer_init(&r->timer, r->f->c->loop, on_rested, r);
    ask_leader(r, false);
}

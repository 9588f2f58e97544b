/* The step of fallocate (resize.c) that gives a range disk space, on all copies or not at all.
 *
 * 1. For more than one chunk's worth, it first asks the leader for the free space ("room"), so that
 *    a hopeless reservation does not start (ask_room, on_room). These figures come from heartbeats,
 *    and lag behind. So unless the range surely fits, it asks again for up to ROOM_WAIT_MS.
 * 2. It sends a reservation for each chunk, which creates and syncs it if necessary (reserve_more).
 * 3. After a failure it releases the chunks that it has created (release_new_chunks).
 * 4. resize_tell_leader commits the new chunks, or reports the error.
 *
 * In steps 1 and 3 the reservation `is_idle`: it does not change the file, so a pause need not wait
 * for it. */
#include "client/core/clock.h"
#include "client/file/deleg_driver.h"
#include "client/file/resize.h"

#include "common/base/banned.h"

enum {
    ROOM_WAIT_MS = 4000, /* freed space shows in the figures within a few seconds */
    ROOM_AGAIN_MS = 250,
    MEASURED_MS = 300, /* a heartbeat carries a measurement of about this age */
};
/* Spare space that recent writes are unlikely to have taken, besides 0.1% of the cluster. */
#define ROOM_MARGIN ((uint64_t)4 << 30)

static void on_released(struct chunk_io *io, int status)
{
    struct chunk_change *change = CONTAINER_OF(io, struct chunk_change, io);
    struct resize *r = change->resize;
    (void)status; /* if this fails, the chunk is later deleted as one that no file has */
    chunk_change_free(change);
    if (r->change_count == 0)
        resize_tell_leader(r);
}

/* After a failed reservation, the chunks created for it leave the file and release their space.
 * Older chunks keep what they got. */
static void release_new_chunks(struct resize *r)
{
    r->is_idle = true;
    CHUNK_STATES_EACH(state, &r->fd->chunks) {
        if (!state->reserved_new)
            continue;
        chunk_state_reset(state);
        chunk_map_unmake(file_map(r->f), state->index);
        struct chunk_place place = file_locate(r->f, (uint64_t)state->index * CHUNK_SIZE);
        place.id.generation = state->generation;
        struct chunk_change *change = chunk_change_new(r, place, on_released);
        change->io.kind = CHUNK_IO_WRITE;
        /* A reservation without a range releases the chunk's space. */
        change->io.flags = CHUNK_WRITE_RESERVE;
        chunk_io_start(&change->io);
    }
    if (r->change_count == 0)
        resize_tell_leader(r);
}

static void reserve_more(struct resize *r);
static void on_reserved(struct chunk_io *io, int status);

static void reserve_chunk(struct resize *r, uint32_t index, bool is_again)
{
    uint64_t start = (uint64_t)index * CHUNK_SIZE;
    struct chunk_place place = file_locate(r->f, start);
    if (!place.exists)
        place.id.generation = r->f->attr.chunk_generation;
    struct chunk_change *change = chunk_change_new(r, place, on_reserved);
    change->is_again = is_again;
    change->io.kind = CHUNK_IO_WRITE;
    change->io.flags =
        CHUNK_WRITE_RESERVE | (place.exists ? 0u : CHUNK_WRITE_CREATE | CHUNK_WRITE_SYNC);
    uint64_t from = offset_clamp(r->reserve_from, start, start + CHUNK_SIZE) - start;
    uint64_t end = offset_clamp(r->reserve_end, start, start + CHUNK_SIZE) - start;
    change->io.reserve_first = (uint32_t)(from / BLOCK_SIZE);
    change->io.reserve_end = (uint32_t)((end + BLOCK_SIZE - 1) / BLOCK_SIZE);
    chunk_io_start(&change->io);
}

/* A reply without `reserved` does not prove that all copies have the space. The request is then
 * repeated once, and a second such reply counts as a lack of space. */
static void on_reserved(struct chunk_io *io, int status)
{
    struct chunk_change *change = CONTAINER_OF(io, struct chunk_change, io);
    struct resize *r = change->resize;
    struct chunk_state *state = chunk_state_get(&r->fd->chunks, io->id.index);
    bool is_unsure = status == 0 && !io->reserved;
    if (status == 0) {
        chunk_state_unsynced(state, io->version_epoch);
        state->generation = io->id.generation;
        state->blocks = io->blocks;
        state->blocks_new = true;
    }
    if (status == 0 && (io->flags & CHUNK_WRITE_CREATE) && !state->made) {
        state->made = state->reserved_new = true;
        chunk_map_make(file_map(r->f), state->index, state->generation);
    }
    /* D50: a retry may have met a chunk that a power cut has left without a header. */
    if ((io->flags & CHUNK_WRITE_CREATE) && io->first_epoch < io->forgot_epoch && r->status == 0) {
        delegs_set_unclean(r->f->c, r->f->inode, true);
        r->status = client_is_mount(r->f->c) ? -ERR_ASK_AGAIN : -ERR_FORGOTTEN;
    }
    bool ask_again = is_unsure && !change->is_again;
    chunk_change_free(change);
    if (ask_again && r->status == 0)
        reserve_chunk(r, state->index, true);
    else if (r->status == 0)
        r->status = is_unsure ? -ERR_NO_SPACE : status;
    reserve_more(r);
}

/* A number that changes with each pause that is committed. */
static uint64_t epochs_of(const struct client *c)
{
    return c->pause.epoch + c->pause.snapshot_epoch;
}

/* True if the reservation must start again at the gate. A pause does not wait for a long or idle
 * reservation (F23), and after a pause the gate's checks of quota and frozen chunks are out of
 * date. */
static bool meets_pause(const struct resize *r)
{
    const struct client *c = r->f->c;
    bool is_long = r->is_idle || r->end_chunk - r->next_chunk > CHANGES_MAX;
    return is_long && client_is_mount(c) &&
           (participant_is_blocked(&c->pause) || (r->is_idle && r->epochs != epochs_of(c)));
}

static void reserve_more(struct resize *r)
{
    if (r->status == 0 && meets_pause(r))
        r->status = -ERR_ASK_AGAIN;
    r->is_idle = false;
    while (r->status == 0 && r->next_chunk < r->end_chunk && r->change_count < CHANGES_MAX)
        reserve_chunk(r, r->next_chunk++, false);
    if (r->change_count != 0)
        return;
    if (r->status != 0)
        release_new_chunks(r);
    else
        resize_tell_leader(r);
}

/* Free space is known from heartbeats, so it may not count the latest writes. True if it does, or
 * if `spare` is more than they can have taken. */
static bool is_room_sure(const struct resize *r, const struct client_statfs *statfs, uint64_t spare)
{
    return r->room_asked_ms >= r->room_first_ms + statfs->age_ms + MEASURED_MS ||
           spare > ROOM_MARGIN + statfs->bytes_total / 1000;
}

/* Disks are down, and the leader does not know their space. That must not pass for a full cluster
 * (D68), so the reservation asks again until its deadline. */
static void await_disks(struct resize *r)
{
    r->room_first_ms = loop_now_ms();
    if (loop_now_ms() + ROOM_AGAIN_MS < r->room_deadline_ms)
        loop_timer_start_ms(&r->timer, ROOM_AGAIN_MS);
    else
        resize_finish(r, -ERR_UNAVAILABLE, NULL);
}

/* A reservation that cannot succeed does not start: it would take all free space for a while, and
 * cause a purge of the trash (T17). The file's own blocks count as free, because they may lie in
 * the range. */
static void on_room(void *arg, int status, const struct client_statfs *statfs)
{
    struct resize *r = arg;
    if (resize_is_abandoned(r))
        return;
    if (status != 0) {
        resize_finish(r, status, NULL);
        return;
    }
    uint64_t wanted = r->reserve_end - r->reserve_from;
    uint64_t room = statfs->room[layout_index(file_map(r->f)->layout)];
    if (room == ROOM_UNKNOWN) {
        await_disks(r);
        return;
    }
    room += r->f->attr.blocks * BLOCK_SIZE;
    bool fits = wanted <= room;
    if (!(fits && is_room_sure(r, statfs, room - wanted)) &&
        r->room_asked_ms < r->room_first_ms + ROOM_WAIT_MS) {
        loop_timer_start_ms(&r->timer, ROOM_AGAIN_MS);
        return;
    }
    if (!fits || resize_has_lost_deleg(r))
        r->status = fits ? -ERR_ASK_AGAIN : -ERR_NO_SPACE;
    reserve_more(r);
}

static void ask_room(void *arg)
{
    struct resize *r = arg;
    r->at_leader = true;
    r->is_idle = client_is_mount(r->f->c);
    r->room_asked_ms = loop_now_ms();
    client_statfs(r->f->c, NULL, 0, on_room, r);
}

void reserve_begin(struct resize *r)
{
    loop_timer_init(&r->timer, r->f->c->loop, ask_room, r);
    CHUNK_STATES_EACH(state, &r->fd->chunks)
        state->reserved_new = false; /* left over from an abandoned reservation */
    r->next_chunk = (uint32_t)(r->reserve_from / CHUNK_SIZE);
    r->end_chunk = (uint32_t)((r->reserve_end - 1) / CHUNK_SIZE) + 1;
    r->room_first_ms = loop_now_ms();
    r->room_deadline_ms = client_deadline(r->f->c);
    r->epochs = epochs_of(r->f->c);
    if (r->reserve_end - r->reserve_from <= CHUNK_SIZE)
        reserve_more(r);
    else
        ask_room(r);
}

/* Ends the wait of step 1: the next figures decide. */
void reserve_hurry(struct file_data *fd)
{
    LIST_EACH_OF(struct resize, r, &fd->resizes, node)
        r->room_first_ms = 0;
}
